# shellcheck shell=bash
# Which tests there are, which of them `make test` runs and which `make test-all`, and what may run
# beside what.  To be sourced after common.sh; does nothing by itself.
#
# A tier is a test project, tests/PgRaft.NAME.Tests, by its lower-case name, or a script,
# tests/NAME/run.sh.  Of the tier `cluster`, `make test` runs the cases in tests/everyday.txt; of the
# others, all without the trait Category=slow.  `make test-all` runs the rest, and the other tiers.
# Of that rest, `make test-release` takes over what has Category=release in one of RELEASE_TIERS: more
# seeds or sizes, and the rarer cases of what seldom changes.  Only `make test-long` runs the tests
# with Category=long.

# In each lane, tiers run in this order.
readonly EVERYDAY_TIERS=(regress abi unit cli engine server cluster)
readonly SLOW_TIERS=(unit engine server cluster cli chaos upgrade versions hosts slice packages build verify)
readonly RELEASE_TIERS=(unit engine cluster chaos upgrade versions packages)
readonly LONG_TIERS=(unit engine cluster cli chaos)

# These have no timer that a busy processor could make late, and run in a lane of their own beside the
# others.  Those run one after the other: their members elect a new leader when they wait too long.
# shellcheck disable=SC2034
readonly BACKGROUND_TIERS=(regress abi unit packages build verify)

# On two cores, builds included.
# shellcheck disable=SC2034
readonly EVERYDAY_MINUTES=5
# shellcheck disable=SC2034
readonly SLOW_MINUTES=55
# shellcheck disable=SC2034
readonly RELEASE_MINUTES=40

# word, list...
is_among()
{
    [[ " ${*:2} " == *" $1 "* ]]
}

# Which set of tests the variable TIER asks for; the given one without it; "named" for names of tiers.
chosen_set()
{
    case ${TIER:-} in
        '') printf '%s\n' "$1" ;;
        everyday | slow | release | long) printf '%s\n' "$TIER" ;;
        *) printf 'named\n' ;;
    esac
}

# set: the names of its tiers.
tiers_of()
{
    case $1 in
        everyday) printf '%s\n' "${EVERYDAY_TIERS[@]}" ;;
        slow) printf '%s\n' "${SLOW_TIERS[@]}" ;;
        release) printf '%s\n' "${RELEASE_TIERS[@]}" ;;
        long) printf '%s\n' "${LONG_TIERS[@]}" ;;
        named) xargs -n 1 <<<"$TIER" ;;
    esac
}

# The test project of a tier; fails when there is none.
project_of_tier()
{
    local project name
    case $1 in
        unit) name=core ;;
        engine) name=consensus ;;
        *) name=$1 ;;
    esac
    for project in "$PGRAFT_ROOT"/tests/PgRaft.*.Tests; do
        project=${project##*/}
        if [ "${project,,}" = "pgraft.$name.tests" ]; then
            printf '%s\n' "$project"
            return
        fi
    done
    return 1
}

# The tier of a test project.
tier_of_project()
{
    local name=${1#PgRaft.}
    name=${name%.Tests}
    case $name in
        Core) printf 'unit\n' ;;
        Consensus) printf 'engine\n' ;;
        *) printf '%s\n' "${name,,}" ;;
    esac
}

# The script of a tier; fails when there is none.
script_of_tier()
{
    local script=$PGRAFT_ROOT/tests/$1/run.sh
    [ "$1" != verify ] || script=$PGRAFT_ROOT/build/verify.sh
    [ -x "$script" ] && printf '%s\n' "$script"
}

# set, tier: the arguments of the tier's script, a word a line.  Without any, a script runs all its tests.
arguments_of_tier()
{
    case $1,$2 in
        slow,versions | slow,hosts) printf '%s\n' --core ;;
        slow,packages) printf '%s\n' rpm ;;
        release,packages) printf '%s\n' package clone archive ;;
    esac
}

# file: the tests that it lists, each by its class and the beginning of its name.
listed_tests()
{
    sed 's/ *#.*//; /^$/d' "$1"
}

# option, file: that option of xunit for each of them, a word a line.
options_for_listed()
{
    listed_tests "$2" | sed "s/.*/$1\n*.&*/"
}

# log: how many of its skipped tests have a good reason.  The first two reasons are of tests for another
# version of PostgreSQL.  The third is of a test that needs an image in Docker, which no tier builds.
expected_skips()
{
    grep -acE "(decode from 16|(works|exists) from 19) on|it can be the standby's own|Docker has no pgraft:" "$1" || :
}
