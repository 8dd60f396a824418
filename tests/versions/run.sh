#!/usr/bin/env bash
# Proves pgraft on the major versions of PostgreSQL that the other tests do not run on.
#
#   tests/versions/run.sh [VERSION]...     (default: all supported ones but PG_CONFIG's)
#   tests/versions/run.sh --core           14 and 18 with fewer tests; for the others the shim is only compiled
#   tests/versions/run.sh [--core] --stage only installs them, and builds the shim for each
#
# On each: the shim builds without a warning, a private copy of PostgreSQL loads it, the SQL tier is
# green, and so are the tests on real servers that are marked with the category `versions`.  With
# --core, those of core.txt run instead.  Then members of several versions form one cluster, and one
# of them is upgraded with pg_upgrade.  Last, `pgraft upgrade` takes clusters to the newest version,
# from the oldest and from the one before it.
#
# Two versions at a time, because most of a test is waiting.  With PGRAFT_BINDIR the core library and the
# test projects must be built.  What each version printed is in
# artifacts/results/versions-VERSION.txt, and shown where something failed.  The
# last line is `N passed, N failed, N skipped`.

. "$(dirname "${BASH_SOURCE[0]}")/../../build/common.sh"
. "$PGRAFT_ROOT/build/test-tiers.sh"

readonly SUPPORTED=(14 15 16 17 18 19) CORE_VERSIONS=(18 14)
readonly AT_ONCE=2 CLASSES_AT_ONCE=2
readonly LIMIT_SECONDS=1200
readonly RESULTS=$PGRAFT_ROOT/artifacts/results
readonly LAST_LINE='^([0-9]+) passed, ([0-9]+) failed, ([0-9]+) skipped$'
readonly XUNIT_LINE='Total: ([0-9]+), Errors: ([0-9]+), Failed: ([0-9]+), Skipped: ([0-9]+), Not Run: ([0-9]+)'

is_core=
passed=0
failed=0
skipped=0

report_of()
{
    printf '%s/versions-%s.txt\n' "$RESULTS" "$1"
}

main_version()
{
    "$PG_CONFIG" --version | sed 's/[^0-9]*\([0-9]*\).*/\1/'
}

# Those that take longest first.
other_versions()
{
    local -a versions=("${SUPPORTED[@]}")
    [ -z "$is_core" ] || versions=("${CORE_VERSIONS[@]}")
    printf '%s\n' "${versions[@]}" | sort -rn | grep -vx "$(main_version)"
}

# Builds the shim for each of those versions that is not run, which counts as one test.  Nothing is optimized,
# because that would take most of the time.
compile_remaining()
{
    local version config
    for version in $(printf '%s\n' "${SUPPORTED[@]}" | grep -vxF "$(main_version && other_versions)"); do
        {
            config=$("$PGRAFT_ROOT/build/postgres.sh" "$version") &&
                COPT='-O0 -g0 -U_FORTIFY_SOURCE' make -s -j"$AT_ONCE" -C "$PGRAFT_ROOT" shim PG_CONFIG="$config" \
                    SHIM_DIR="$PGRAFT_ROOT/artifacts/shim/unoptimized-$version" &&
                echo '1 passed, 0 failed, 0 skipped'
        } >"$(report_of "$version")" 2>&1 || :
        count_results "$version" 1
    done
}

build_once()
{
    local project
    [ -z "${PGRAFT_BINDIR:-}" ] || return 0
    make -C "$PGRAFT_ROOT" --no-print-directory core
    for project in PgRaft.Cluster.Tests PgRaft.Upgrade.Tests PgRaft.Cli.Tests; do
        dotnet build "$PGRAFT_ROOT/tests/$project" -c Release --nologo -v quiet
    done
}

# project, options...: runs tests on the servers that the environment names.
run_tests()
{
    local project=$1
    shift
    timeout --foreground --kill-after=10 "$LIMIT_SECONDS" \
        "$PGRAFT_ROOT/tests/$project/bin/Release/net11.0/$project" -noLogo -noColor \
        -parallelMode collections -maxThreads "$CLASSES_AT_ONCE" "$@" </dev/null
}

# The report's line `staged: BINDIR` tells where the private copy is.
stage_version()
{
    PG_CONFIG=$("$PGRAFT_ROOT/build/postgres.sh" "$1") || return
    export PG_CONFIG PGRAFT_STAGE=$PGRAFT_STAGE-versions/$1

    # The same code and the same warnings; symbols for a debugger would only take time.
    PGRAFT_BINDIR=$(COPT=${COPT:--g0} "$PGRAFT_ROOT/build/stage.sh") || return
    export PGRAFT_BINDIR
    printf 'staged: %s\n' "$PGRAFT_BINDIR"
}

# Which tests on real servers run, a word a line, for xunit.
chosen_cases()
{
    if [ -z "$is_core" ]; then
        printf '%s\n' -trait Category=versions
        return
    fi
    options_for_listed -method "$PGRAFT_ROOT/tests/versions/core.txt"
}

test_version()
{
    local -a cases
    mapfile -t cases < <(chosen_cases)
    stage_version "$1" || return
    "$PGRAFT_ROOT/tests/regress/run.sh" || :
    run_tests PgRaft.Cluster.Tests "${cases[@]}" -trait- Category=long
}

# name, parts: adds up what the report of that name says; a part without a result has failed.
count_results()
{
    local name=$1 missing=$2 report line good=0 bad=0 left=0
    report=$(report_of "$name")
    while read -r line; do
        if [[ $line =~ $LAST_LINE ]]; then
            good=$((good + BASH_REMATCH[1]))
            bad=$((bad + BASH_REMATCH[2]))
            left=$((left + BASH_REMATCH[3]))
        elif [[ $line =~ $XUNIT_LINE ]]; then
            good=$((good + BASH_REMATCH[1] - BASH_REMATCH[3] - BASH_REMATCH[4] - BASH_REMATCH[5]))
            bad=$((bad + BASH_REMATCH[2] + BASH_REMATCH[3]))
            left=$((left + BASH_REMATCH[4]))
        else
            continue
        fi
        missing=$((missing - 1))
    done <"$report"
    bad=$((bad + missing))
    if [ "$bad" -eq 0 ]; then
        grep -aF -A 1 '[SKIP]' "$report" >&2 || :
    else
        cat "$report" >&2
    fi
    say "== $name: $good passed, $bad failed, $left skipped"
    passed=$((passed + good))
    failed=$((failed + bad))
    skipped=$((skipped + left))
}

# Each version in a process group of its own, which is ended as a whole when the run is interrupted.
end_all()
{
    local job
    for job in $(jobs -p); do
        kill -- "-$job" 2>/dev/null || :
    done
    wait
    remove_temporary_stage
}

test_versions()
{
    local version
    set -m
    for version in "$@"; do
        while [ "$(jobs -pr | wc -l)" -ge "$AT_ONCE" ]; do
            wait -n || :
        done
        say "== $version: running"
        test_version "$version" >"$(report_of "$version")" 2>&1 </dev/null &
    done
    wait
    for version in "$@"; do
        count_results "$version" 2
    done
}

# Debian 12's does not know the newer versions.  The tests copy the file, and its user may not see this tree.
stage_newest_pgbackrest()
{
    local copy=$PGRAFT_STAGE-versions/newest
    [ -z "${PGRAFT_PGBACKREST:-}" ] || return 0
    cp -aT "$PGRAFT_ROOT/artifacts/tools/newest" "$copy"
    export PGRAFT_PGBACKREST=$copy/pgbackrest
    printf '#!/bin/sh\nexec %q "$@"\n' "$copy/bin/pgbackrest" | install /dev/stdin "$PGRAFT_PGBACKREST"
}

# version, options of xunit...: to the newest version, from that one if it is among the others, or else from the oldest.
test_upgrade_from()
{
    local older from
    older=$(xargs -n 1 <<<"$PGRAFT_BINDIRS" | sort -n | sed '$d')
    from=$(grep "^$1=" <<<"$older" || head -n 1 <<<"$older")
    PGRAFT_BINDIR=${from#*=} run_tests PgRaft.Cli.Tests -explicit only "${@:2}" ${is_core:+-trait- Category=long}
}

# Members of several versions in one cluster, which takes three with the one the other tests run on.
test_together()
{
    local version bindir
    PGRAFT_BINDIR=${PGRAFT_BINDIR:-$("$PGRAFT_ROOT/build/stage.sh")} || return
    PGRAFT_BINDIRS=$(main_version)=$PGRAFT_BINDIR
    for version in "$@"; do
        bindir=$(sed -n 's/^staged: //p' "$(report_of "$version")")
        PGRAFT_BINDIRS+=${bindir:+ $version=$bindir}
    done
    export PGRAFT_BINDIR PGRAFT_BINDIRS
    run_tests PgRaft.Upgrade.Tests -explicit only -class '*MajorVersionTests' \
        ${is_core:+-preEnumerateTheories -trait- Category=release} || :
    [ -n "$is_core" ] || stage_newest_pgbackrest

    # Both come from conda-forge.  A newer minor release of Debian's can have catalogs that an older one of
    # the next version does not take.
    test_upgrade_from "${SUPPORTED[-2]}" -class '*.MajorUpgradeTests' -class '*.UpgradedDataTests' || :
    [ -n "$is_core" ] ||
        test_upgrade_from "${SUPPORTED[0]}" -class '*.LinkedUpgradeTests' -class '*.FollowTests' -class '*.EarlierMajorTests'
}

main()
{
    local version
    if [ "${1:-}" = --core ]; then
        is_core=yes
        shift
    fi
    local -a versions=("$@")
    [ $# -gt 0 ] || mapfile -t versions < <(other_versions)
    mkdir -p "$RESULTS"
    choose_stage
    trap end_all EXIT
    if [ "${1:-}" = --stage ]; then
        for version in $(other_versions); do
            (MAKEFLAGS=-j$AT_ONCE stage_version "$version")
        done
        compile_remaining
        return
    fi
    export DOTNET_TieredPGO=0 DOTNET_ThreadPool_UnfairSemaphoreSpinLimit=0
    export PGRAFT_TIME_LIMITS=${PGRAFT_TIME_LIMITS:-off}
    build_once >&2
    compile_remaining
    test_versions "${versions[@]}"
    if [ ${#versions[@]} -ge 2 ]; then
        say "== together: running"
        test_together "${versions[@]}" >"$(report_of together)" 2>&1 || :
        count_results together "$([ -n "$is_core" ] && echo 2 || echo 3)"
    fi
    printf '%d passed, %d failed, %d skipped\n' "$passed" "$failed" "$skipped"
    [ "$failed" -eq 0 ] && [ "$passed" -gt 0 ]
}

main "$@"
