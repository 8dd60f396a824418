#!/usr/bin/env bash
# Makes a second private PostgreSQL beside the staged one, in which pgraft is what
# the next release could be: protocol and data versions one higher, version 1.5,
# an update script for the extension.  For the tests of upgrades.
#
#	build/stage-next.sh
#
# To be run after build/stage.sh, whose files of PostgreSQL it shares by hard
# links.  What pgraft is built to lies below artifacts/next and is built anew only
# when a source changed.  Prints the copy's bin directory as its only line on
# standard output.

. "$(dirname "${BASH_SOURCE[0]}")/common.sh"

[ -n "${PGRAFT_STAGE:-}" ] || PGRAFT_STAGE=$PGRAFT_ROOT/artifacts/stage
readonly NEXT_STAGE=$PGRAFT_STAGE-next
readonly RELEASE=$PGRAFT_ROOT/tests/PgRaft.Upgrade.Tests/NextRelease

install_next()
{
    local extension
    extension=$NEXT_STAGE$("$PG_CONFIG" --sharedir)/extension
    say "stage-next: installing the next release"
    make -C "$PGRAFT_ROOT" --no-print-directory install NEXT=1 \
        DESTDIR="$NEXT_STAGE" PG_CONFIG="$PG_CONFIG" >&2
    install -m 644 "$RELEASE/pgraft--1.4--1.5.sql" "$extension/"
    sed -i "s/^default_version = .*/default_version = '1.5'/" "$extension/pgraft.control"
    chmod -R a+rX "$NEXT_STAGE"
}

main()
{
    "$PGRAFT_ROOT/build/stage.sh" --share "$NEXT_STAGE"
    install_next
    printf '%s%s\n' "$NEXT_STAGE" "$("$PG_CONFIG" --bindir)"
}

main "$@"
