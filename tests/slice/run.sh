#!/usr/bin/env bash
# Runs a minute or two of what CI otherwise leaves out, so that those tests do not decay between releases.
#
#   tests/slice/run.sh [COMMIT]      (default: this tree's)
#
# The commit chooses the slice: a class of `make test-release`, or a chaos run with a new seed.  Mutations
# are left out, because a test can hang for ten minutes without its guard.
#
# The test projects must be built, and PGRAFT_BINDIR must name the stage, as `make test-all TIER=slice` has it.
# The last line is `N passed, N failed, N skipped`.

. "$(dirname "${BASH_SOURCE[0]}")/../../build/common.sh"
. "$PGRAFT_ROOT/build/test-results.sh"
cd "$PGRAFT_ROOT" || exit

readonly KINDS=(release_class release_class release_class chaos)

# number: prints one of the input's lines.
choose()
{
    LC_ALL=C sort -u | awk -v number="$1" '{ line[NR - 1] = $0 } END { if (NR) print line[number % NR]; else exit 1 }'
}

# project, options of xunit...
release_tests()
{
    "tests/$1/bin/Release/net11.0/$1" -noLogo -noColor -preEnumerateTheories \
        -trait Category=release -trait- Category=long "${@:2}"
}

# The tests of upgrades are left out, because they need a build of the next release.
release_classes()
{
    local project
    for project in PgRaft.{Core,Consensus,Cluster,Chaos}.Tests; do
        release_tests "$project" -list classes | grep "^$project\." || return
    done
}

# A class may have only tests for another version of PostgreSQL, which it skips.  Then the next one runs too.
run_release_class()
{
    local classes class number=$1 status=0 passed=0 failed=0 skipped=0 skips
    classes=$(release_classes)
    while ((passed + failed == 0 && number < $1 + $(wc -l <<<"$classes"))); do
        class=$(choose "$number" <<<"$classes")
        say "== slice: $class of make test-release"
        forget_results sliced
        release_tests "${class%%.Tests.*}.Tests" -class "$class" -result-xml "$RESULTS/sliced.xml" || status=$?
        count_project sliced "$status"
        read -r passed failed skips < <(count_of sliced)
        skipped=$((skipped + skips)) number=$((number + 1))
    done
    printf '%d passed, %d failed, %d skipped\n' "$passed" "$failed" "$skipped"
    return "$status"
}

run_chaos()
{
    local options
    options=$(printf -- '--database %s\n' async strict sync\ --{witness,consumers,poolers\ 2,replicas\ 1} | choose "$1")
    say "== slice: make chaos SECONDS=30 SEED=$1 OPTIONS='$options'"
    # shellcheck disable=SC2086
    tests/PgRaft.Chaos/bin/Release/net11.0/PgRaft.Chaos --seconds 30 --seed "$1" $options
    echo '1 passed, 0 failed, 0 skipped'
}

main()
{
    local commit=${1:-$(build/version.sh --commit)} number
    read -r number _ < <(cksum <<<"${commit:0:8}")
    "run_${KINDS[number % ${#KINDS[@]}]}" $((number / ${#KINDS[@]}))
}

main "$@"
