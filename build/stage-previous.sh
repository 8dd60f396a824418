#!/usr/bin/env bash
# Makes a further private PostgreSQL beside the staged one, in which pgraft is the
# previous release, built from its commit.  For the tests of upgrades.
#
#	build/stage-previous.sh [--build-only]
#
# To be run after build/stage.sh, whose files of PostgreSQL it shares by hard
# links; --build-only needs no stage.  The release's tree and what is built from it
# stay below artifacts/previous.  Prints the copy's bin directory as its only line on
# standard output; nothing if git does not have the commit, as in a source archive.

. "$(dirname "${BASH_SOURCE[0]}")/common.sh"

[ -n "${PGRAFT_STAGE:-}" ] || PGRAFT_STAGE=$PGRAFT_ROOT/artifacts/stage

# Release 1.3.
readonly COMMIT=fee974db3beff0ab55d649a3cff52e502990977f
readonly TREE=$PGRAFT_ROOT/artifacts/previous/$COMMIT
readonly PREVIOUS_STAGE=$PGRAFT_STAGE-previous

has_commit()
{
    git -C "$PGRAFT_ROOT" cat-file -e "$COMMIT^{commit}" 2>/dev/null
}

# Only what its Makefile needs to build and install.  A tree that is there is whole.  Without its
# global.json it is built by today's SDK, for the older runtime that it names.
unpack()
{
    [ ! -d "$TREE" ] || return 0
    rm -rf -- "$PGRAFT_ROOT/artifacts/previous"
    mkdir -p "$TREE.new"
    git -C "$PGRAFT_ROOT" archive "$COMMIT" -- . ':!tests' ':!docs' ':!docker' ':!global.json' |
        tar -x -C "$TREE.new"
    mv "$TREE.new" "$TREE"
}

# Not optimised, as the stand-in for the next release.
make_previous()
{
    RunAnalyzers=false MAKEFLAGS='' make -C "$TREE" --no-print-directory \
        CORE_OPTIONS='-p:Optimize=false -p:DebugType=none' COPT='-O0 -g0 -w' \
        PG_CONFIG="$(command -v "$PG_CONFIG" | xargs -d '\n' realpath -s)" "$@" >&2
}

main()
{
    if ! has_commit; then
        say "stage-previous: git does not have the commit $COMMIT; the tests that need it are skipped"
        return
    fi
    unpack
    say "stage-previous: building the previous release"
    make_previous all
    [ "${1:-}" != --build-only ] || return 0
    "$PGRAFT_ROOT/build/stage.sh" --share "$PREVIOUS_STAGE"
    make_previous install DESTDIR="$PREVIOUS_STAGE"
    chmod -R a+rX "$PREVIOUS_STAGE"
    printf '%s%s\n' "$PREVIOUS_STAGE" "$("$PG_CONFIG" --bindir)"
}

main "$@"
