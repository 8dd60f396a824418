#!/usr/bin/env bash
# Builds what the tests need, runs them and sums up.
#
#   build/test.sh [--everyday | --slow | --release | --long] [--tier NAME]... [--filter QUERY]
#   build/test.sh [--long] TEST...
#   TIER="NAME..." build/test.sh         (or TIER=everyday, slow, release, long)
#
# --everyday (the default) and --slow are the two halves of the tests of each change, --release their
# repetitions, --long what takes many minutes and measures; build/test-tiers.sh says what belongs to
# each.  A tier that is named runs whole, but for its long tests, unless one of these is given too.
# --filter runs only test classes that match (xunit's wildcards), one after the other.
# TEST is the name of a test class or of a test, its beginning, or CLASS.TEST; its tier is looked up, and
# it runs whatever its category.
#
# There are two lanes.  Tiers with timers run one after the other, and mostly wait.  Builds and the
# other tiers take the processor time that those leave, and at the end both lanes.  With --long
# nothing runs beside anything.
#
# The last line is `N passed, N failed, N skipped`.  Ends non-zero when a test failed, a tier broke, or
# nothing ran.

. "$(dirname "${BASH_SOURCE[0]}")/common.sh"
. "$PGRAFT_ROOT/build/test-tiers.sh"
. "$PGRAFT_ROOT/build/test-results.sh"

readonly CONFIGURATION=Release

# Analyzers double the time of a build.  The tier `verify` runs them in a build of its own, unless
# PGRAFT_ANALYZE=1 has had them run in the build of the tests, which is less work in all.
export RunAnalyzers=false
unset PGRAFT_IS_ANALYZED

# A test is named when it has run for so long.  If it hangs, its tier ends after limit_of_tier.
readonly SLOW_TEST_SECONDS=300

# How many classes of a tier two cores bear side by side.
declare -rA AT_ONCE=([engine]=6 [cluster]=4 [cli]=4 [chaos]=2 [upgrade]=2)

# Files of tests go there if it has so much room.
readonly MEMORY=/dev/shm MEMORY_KB=$((4 * 1024 * 1024))

# What `timeout` ends with.
readonly TIMED_OUT=124

tiers=()
set_of_tests=
filters=()
is_by_name=
background=
scratch=
in_memory=
is_solution_built=

# Whoever ends a server waits until it has been waited for. That is the business of the machine's
# first process, and in some containers it attends to it once a second.
waiter=()
! command -v tini >/dev/null || waiter=(tini -s --)

# More than a tier takes on two cores that it has to itself; none for the long tests.
limit_of_tier()
{
    case $set_of_tests,$1 in
        long,*) echo 0 ;;
        *,engine | *,server | *,abi | *,regress) echo 900 ;;
        *) echo 3000 ;;
    esac
}

# name, command...: runs it for whichever lane asks first, and prints what it printed.
once()
{
    local name=$1
    shift
    (
        flock 9
        if [ ! -f "$scratch/$name.status" ]; then
            local status=0 began=$SECONDS
            "$@" >"$scratch/$name.out" 2>"$RESULTS/$name.log" </dev/null 9>&- || status=$?
            echo "$status" >"$scratch/$name.status"
            [ "$status" -eq 0 ] || cat "$scratch/$name.out" "$RESULTS/$name.log" >&2
            say "== $name: ended with $status, $((SECONDS - began)) s"
        fi
        cat "$scratch/$name.out"
        return "$(cat "$scratch/$name.status")"
    ) 9>"$scratch/$name.lock"
}

# One native build leaves a core idle for a third of its time.
stage_this_release()
{
    [ -z "$is_solution_built" ] || nice make -C "$PGRAFT_ROOT" -j2 LIBRARIES_BUILT=1 PG_CONFIG="$PG_CONFIG" >&2 || return
    nice "$PGRAFT_ROOT/build/stage.sh"
}

stage_release()
{
    once "stage-$1" nice "$PGRAFT_ROOT/build/stage-$1.sh"
}

# Tiers with real servers share one private PostgreSQL.
needs_stage()
{
    [ "$set_of_tests,$1" != everyday,cli ] && is_among "$1" abi regress cli cluster chaos upgrade versions hosts slice packages build
}

# Gets what a tier needs besides its own project.
prepare_tier()
{
    local -a arguments
    needs_stage "$1" || return 0
    PGRAFT_BINDIR=$(once stage stage_this_release) || return
    export PGRAFT_BINDIR
    case $1 in
        upgrade)
            [ "$set_of_tests" = slow ] || PGRAFT_NEXT_BINDIR=$(stage_release next) || return
            [ "$set_of_tests" = release ] || PGRAFT_PREVIOUS_BINDIR=$(stage_release previous) || return
            export PGRAFT_NEXT_BINDIR PGRAFT_PREVIOUS_BINDIR
            ;;
        versions)
            mapfile -t arguments < <(arguments_of_tier "$set_of_tests" versions)
            once stage-versions nice "$PGRAFT_ROOT/tests/versions/run.sh" ${arguments[@]+"${arguments[@]}"} --stage >/dev/null
            ;;
    esac
}

# project, whether with analyzers
build_project()
{
    RunAnalyzers=$2 DOTNET_TieredPGO=0 dotnet build "$PGRAFT_ROOT/$1" -c "$CONFIGURATION" --nologo -v quiet \
        >"$RESULTS/building.log" 2>&1
}

# What was last compiled without them is compiled again.  If they find something, the tests are built
# and run all the same, and the tier `verify` tells it.
build_with_analyzers()
{
    [ -n "${PGRAFT_ANALYZE:-}" ] && [ "$1" = PgRaft.sln ] && build_project "$1" true || return
    export PGRAFT_IS_ANALYZED=yes
}

# All together build in a third of the time, and no project is built while another lane builds.
build_tests()
{
    local tier project
    local -a projects=()
    for tier in "${tiers[@]}"; do
        if project=$(project_of_tier "$tier"); then
            projects+=("tests/$project")
        elif [ "$tier" = versions ]; then
            projects+=(tests/PgRaft.Cluster.Tests tests/PgRaft.Upgrade.Tests tests/PgRaft.Cli.Tests)
        elif [ "$tier" = slice ]; then
            projects+=(tests/PgRaft.{Core,Consensus,Cluster,Chaos}.Tests)
        fi
    done
    [ ${#projects[@]} -le 2 ] || projects=(PgRaft.sln) is_solution_built=yes
    for project in ${projects[@]+"${projects[@]}"}; do
        say "== building $project"
        build_with_analyzers "$project" || build_project "$project" false ||
            { cat "$RESULTS/building.log" >&2 && return 1; }
    done
    say "== built: $SECONDS s"
}

# Projects are built mostly one after the other, which leaves a core for the shim.  A failure is told
# by the stage, which builds what is missing.
build_tests_and_shim()
{
    local tier status=0
    for tier in "${tiers[@]}"; do
        if needs_stage "$tier"; then
            make -C "$PGRAFT_ROOT" shim PG_CONFIG="$PG_CONFIG" >/dev/null 2>&1 &
            break
        fi
    done
    build_tests || status=$?
    wait
    return "$status"
}

# tier: which of its tests are run, and how many at once, a word a line, for xunit.
options_of_tier()
{
    if [ -n "$is_by_name" ]; then
        printf '%s\n' -parallelMode none -showLiveOutput
        return
    fi
    case $set_of_tests,$1 in
        # Live, because what they measure is told by tests that pass.
        long,*)
            printf '%s\n' -trait Category=long -trait Category=timed -parallelMode none -showLiveOutput
            return
            ;;
        everyday,cluster) options_for_listed -method "$PGRAFT_ROOT/tests/everyday.txt" ;;
        slow,cluster) options_for_listed -method- "$PGRAFT_ROOT/tests/everyday.txt" ;;
        everyday,*) printf '%s\n' -trait- Category=slow ;;
        slow,*) ! is_among "$1" "${EVERYDAY_TIERS[@]}" || printf '%s\n' -trait Category=slow ;;
    esac

    # A row of a theory can be chosen by its trait only if the rows are listed before the run.
    ! is_among "$1" "${RELEASE_TIERS[@]}" || case $set_of_tests in
        slow) printf '%s\n' -preEnumerateTheories -trait- Category=release ;;
        release) printf '%s\n' -preEnumerateTheories -trait Category=release ;;
    esac
    printf '%s\n' -trait- Category=long
    [ -z "${AT_ONCE[$1]:-}" ] || [ ${#filters[@]} -gt 0 ] ||
        printf '%s\n' -parallelMode collections -maxThreads "${AT_ONCE[$1]}"
}

# tier, command...
run_limited()
{
    local tier=$1
    local -a command=(timeout --kill-after=10 "$(limit_of_tier "$1")" ${waiter[@]+"${waiter[@]}"})
    shift

    # Not those with servers, which have deadlines.
    ! is_among "$tier" unit verify || command+=(nice)

    # A flush of one test would hold up the members of all others.  A case of each feature, the server,
    # upgrades and all that measures have a real disk.
    case $set_of_tests,$tier in
        long,* | everyday,cluster | *,server | *,upgrade | *,hosts | *,packages | *,build | *,verify) ;;
        *) [ -z "$in_memory" ] || command+=(env "TMPDIR=$in_memory") ;;
    esac
    "${command[@]}" "$@" </dev/null 2>&1
}

run_project()
{
    local tier=$1 project=$2 status=0 name
    local -a options
    mapfile -t options < <(options_of_tier "$tier")
    run_limited "$tier" "$PGRAFT_ROOT/tests/$project/bin/$CONFIGURATION/net11.0/$project" -noLogo -noColor \
        -reporter verbose -longRunning "$SLOW_TEST_SECONDS" \
        "${options[@]}" ${filters[@]+"${filters[@]}"} -result-xml "$RESULTS/$tier.xml" |
        awk -v tier="$tier" -v unfinished="$RESULTS/$tier.unfinished" \
            -f "$PGRAFT_ROOT/build/test-progress.awk" >&2 || status=$?
    if [ "$status" -eq "$TIMED_OUT" ]; then
        add_failure "$tier" "$tier did not end within its time"
        while read -r name; do
            add_failure "$tier" "$name (had not ended)"
        done <"$RESULTS/$tier.unfinished"
    fi
    count_project "$tier" "$status"
}

run_script()
{
    local status=0
    local -a arguments
    mapfile -t arguments < <(arguments_of_tier "$set_of_tests" "$1")
    run_limited "$1" "$2" ${arguments[@]+"${arguments[@]}"} | tee "$RESULTS/$1.txt" >&2 || status=$?
    count_script "$1" "$status"
}

run_tests_of()
{
    local project script
    say "== $1: running"
    if project=$(project_of_tier "$1"); then
        run_project "$1" "$project"
    elif script=$(script_of_tier "$1"); then
        run_script "$1" "$script"
    else
        add_failure "$1" "there is no tier $1"
    fi
}

run_tier()
{
    local TIMEFORMAT='%R %U %S'
    if prepare_tier "$1"; then
        (time run_tests_of "$1" 2>&3) 3>&2 2>"$RESULTS/$1.time" || :
    else
        add_failure "$1" "what $1 needs cannot be built"
    fi
    tell_tier "$1"
}

runs_in_background()
{
    [ "$set_of_tests" != long ] && is_among "$1" "${BACKGROUND_TIERS[@]}"
}

# Unless the other lane has begun it.
run_background_tier()
{
    if runs_in_background "$1" && mkdir "$scratch/$1.begun" 2>/dev/null; then
        run_tier "$1"
    fi
}

# First what the other lane will wait for.  A failure there is told by the tier.
run_background_lane()
{
    local tier
    for tier in "${tiers[@]}"; do
        prepare_tier "$tier" || :
    done
    for tier in "${tiers[@]}"; do
        run_background_tier "$tier"
    done
}

# In place of waiting for the stage: the other lane's tiers that need none.
run_until_staged()
{
    local tier
    for tier in "${tiers[@]}"; do
        [ -f "$scratch/stage.status" ] || needs_stage "$tier" || run_background_tier "$tier"
    done
}

run_lanes()
{
    local tier
    set -m
    run_background_lane </dev/null &
    background=$!
    set +m
    [ "$set_of_tests" != long ] || wait
    for tier in "${tiers[@]}"; do
        ! runs_in_background "$tier" || continue
        ! needs_stage "$tier" || run_until_staged
        run_tier "$tier"
    done
    for tier in $(printf '%s\n' "${tiers[@]}" | tac); do
        run_background_tier "$tier"
    done
    wait
    background=
}

# Children first: `timeout` makes a process group of its own.
end_tree()
{
    local child
    for child in $(ps -o pid= --ppid "$1"); do
        end_tree "$child"
    done
    kill "$1" 2>/dev/null || :
}

make_scratch()
{
    scratch=$(mktemp -d)
    if [ -z "${TMPDIR:-}" ] && [ -w "$MEMORY" ] && ! findmnt -no OPTIONS "$MEMORY" | grep -qw noexec &&
        [ "$(df -Pk "$MEMORY" | awk 'NR == 2 { print $4 }')" -ge "$MEMORY_KB" ]; then
        in_memory=$(mktemp -d "$MEMORY/t.XXXX")
        chmod 1777 "$in_memory"
    fi
}

finish()
{
    if [ -n "$background" ]; then
        kill -STOP -- "-$background" 2>/dev/null || :
        end_tree "$background"
        kill -CONT -- "-$background" 2>/dev/null || :
        wait
    fi
    rm -rf -- "$scratch" ${in_memory:+"$in_memory"}
    [ -z "$PGRAFT_STAGE_IS_TEMPORARY" ] || rm -rf -- "$PGRAFT_STAGE-previous"
    remove_temporary_stage
}

# name: chooses the tests whose class or own name begins so, and the tiers that have them.
choose_by_name()
{
    local project found=
    is_by_name=yes
    filters+=(-method "*.$1*")
    for project in "$PGRAFT_ROOT"/tests/PgRaft.*.Tests; do
        if grep -rqE --include='*.cs' --exclude-dir={bin,obj} "$(declaration_of "$1")" "$project"; then
            found=$(tier_of_project "${project##*/}")
            is_among "$found" ${tiers[@]+"${tiers[@]}"} || tiers+=("$found")
        fi
    done
    [ -n "$found" ] || die "no test and no test class has a name that begins with $1"
}

# name: a pattern for the line that declares such a test or class.  Of CLASS.TEST it takes the class.
declaration_of()
{
    printf 'public (\\w+ )*(class|void|Task) %s\n' "${1%%.*}"
}

parse_options()
{
    while [ $# -gt 0 ]; do
        case $1 in
            --everyday | --slow | --release | --long) set_of_tests=${1#--} ;;
            --tier)
                tiers+=("${2:?--tier needs a name}")
                shift
                ;;
            --filter)
                filters+=(-class "${2:?--filter needs a class}")
                shift
                ;;
            -*) die "unknown option $1" ;;
            *) choose_by_name "$1" ;;
        esac
        shift
    done
}

choose_tests()
{
    if [ ${#tiers[@]} -gt 0 ]; then
        set_of_tests=${set_of_tests:-named}
    else
        set_of_tests=$(chosen_set "${set_of_tests:-everyday}")
        mapfile -t tiers < <(tiers_of "$set_of_tests")
    fi
}

main()
{
    parse_options "$@"
    choose_tests
    [ "$set_of_tests" = long ] || export PGRAFT_TIME_LIMITS=${PGRAFT_TIME_LIMITS:-off}

    # Profiles for the compiler and threads that spin cost more than they save in so short a run, of a
    # test or of a build.
    [ "$set_of_tests" = long ] || export DOTNET_TieredPGO=0 DOTNET_ThreadPool_UnfairSemaphoreSpinLimit=0
    forget_results "${tiers[@]}"
    choose_stage
    make_scratch
    trap finish EXIT
    if ! build_tests_and_shim; then
        say "FAILED: the tests do not build"
        printf '0 passed, 1 failed, 0 skipped\n'
        return 1
    fi
    run_lanes
    sum_up "${tiers[@]}"
}

main "$@"
