#!/usr/bin/env bash
# Makes the source archive of the last commit, as PGXN takes it: a zip file with
# one folder, and META.json at its top.  It builds like the checkout.
#
#	build/package-dist.sh
#
# Prints the archive's name as its only line on standard output.

. "$(dirname "${BASH_SOURCE[0]}")/common.sh"
cd "$PGRAFT_ROOT"

main()
{
    local version name
    [ -e .git ] || die "the archive is made from a commit, and $PGRAFT_ROOT is not a git checkout"
    [ -z "$(git status --porcelain)" ] ||
        say "dist: what is not committed is not in the archive"
    version=$(git show HEAD:VERSION | tr -d '[:space:]')
    name=pgraft-$version
    mkdir -p artifacts/dist
    git show HEAD:build/META.json.in | sed "s/@SEMVER@/$version/" >artifacts/dist/META.json
    git archive --format=zip --prefix="$name/" --add-file=artifacts/dist/META.json \
        -o "artifacts/$name.zip" HEAD
    printf '%s\n' "$PGRAFT_ROOT/artifacts/$name.zip"
}

main "$@"
