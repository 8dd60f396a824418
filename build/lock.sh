#!/usr/bin/env bash
# Compares the NuGet packages of the core or the program with build/packages.lock.
#
#   build/lock.sh ASSETS      checks a project.assets.json; each native build does this
#   build/lock.sh --update    writes the lock, after a change to build/Packages.props
#
# NuGet's own lock files also hold the processor, and the tools that the SDK adds.  They would end
# the build on another processor, and with each other patch of the SDK.

. "$(dirname "${BASH_SOURCE[0]}")/common.sh"

readonly LOCK=$PGRAFT_ROOT/build/packages.lock

# assets files: the name, version and content hash of each package, without the SDK's tools.
resolved_packages()
{
    cat -- "$@" | tr -d ' \t\r\n' | grep -oE '"[^"]+":\{"sha512":"[^"]+"' |
        awk -F '"' '$2 !~ /Microsoft\.(DotNet\.ILCompiler|NET\.ILLink\.Tasks)\// { sub("/", " ", $2); print $2, $6 }' |
        LC_ALL=C sort -u
}

check()
{
    local packages others
    packages=$(resolved_packages "$1") || die "$1 names no package"
    others=$(grep -vixFf <(tr -d '\r' <"$LOCK") <<<"$packages") || return 0
    say "$others"
    die "these packages are not in build/packages.lock with that version and content. If you have changed" \
        "build/Packages.props, run build/lock.sh --update. If not, your source of packages has delivered other files."
}

update()
{
    local project packages
    for project in Native Cli; do
        dotnet restore "$PGRAFT_ROOT/src/PgRaft.$project" --nologo -v quiet
    done
    packages=$(resolved_packages "$PGRAFT_ROOT"/src/PgRaft.{Native,Cli}/obj/project.assets.json)
    printf '%s\n' '# The NuGet packages of the core and the program. "build/lock.sh --update" writes this file.' \
        "$packages" >"$LOCK"
}

case ${1:-} in
    '') die "name a project.assets.json, or --update" ;;
    --update) update ;;
    *) check "$1" ;;
esac
