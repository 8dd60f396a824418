#!/usr/bin/env bash
# Runs every tier on one commit, records each outcome, and continues where it was stopped.
#
#   build/test-everything.sh [--list] [PART]...     (default: all; "long" means each long-TIER)
#
# All of it takes many hours, so it is cut into parts, and a part that has passed on this commit is
# not run again.  A failure does not keep the other parts from running.  --list runs nothing.  Both
# forms end with a table of the parts, and with status 0 only if each has passed on this commit.
#
# The record gets a line when a part has ended, so a part that was interrupted has none.

. "$(dirname "${BASH_SOURCE[0]}")/common.sh"
. "$PGRAFT_ROOT/build/test-tiers.sh"
cd "$PGRAFT_ROOT"

readonly PASSES=artifacts/passes
readonly RECORD=$PASSES/record.txt
readonly ALL_PARTS=(ci "${RELEASE_TIERS[@]/#/release-}" hosts-{bookworm,trixie} containers-{compose,kubernetes}
    arm64 outside-{suites,extensions,sanitizers} downloads year chaos "${LONG_TIERS[@]/#/long-}" mutations)

# With one of these, a part would run fewer tests, or test another build than this commit's.
unset MAKEFLAGS MFLAGS MAKELEVEL TIER LIVES STEPS RELEASES MAJORS ARM64 TESTS PACKAGE PGRAFT_{,OLD_,NEW_}PACKAGE \
    PGRAFT_TIME_LIMITS PGRAFT_YEAR_{OPERATIONS,MOMENTS,PLAN}

# set of tests, arguments of build/test.sh...
run_tests()
{
    build/test-tools.sh "$1" && build/setup.sh && build/test.sh "--$1" "${@:2}"
}

run_part()
{
    case $1 in
        ci) .ci/run ;;
        release-*) run_tests release --tier "${1#*-}" ;;
        hosts-*) make test-hosts RELEASES="${1#*-}" ;;
        containers-*) make test-containers LISTS="${1#*-}" ;;
        arm64 | downloads | outside-*) make "test-${1#*-}" ;;
        year) run_tests long A_year_of_random_operations ;;
        chaos) make chaos SECONDS=3600 OPTIONS='--database sync --poolers 2' ;;
        # The random year is among the long tests, and has had its hour already.
        long-*) PGRAFT_YEAR_OPERATIONS=8 PGRAFT_YEAR_MOMENTS=3 run_tests long --tier "${1#*-}" ;;
        mutations) make mutations ;;
    esac
}

# part, its status, its log: prints the outcome and the counts.  A tier that cannot run on this
# machine skips its tests and ends with 0, which is no pass.  Only chaos counts nothing.
outcome_of()
{
    local counts passed skipped outcome=passed
    counts=$(grep -aE '^[0-9]+ passed, [0-9]+ failed, [0-9]+ skipped$' "$3" | tail -n 1) || :
    read -r passed _ _ _ skipped _ <<<"$counts"
    if [ "$2" -ne 0 ]; then
        outcome=FAILED
    elif [ "$1" != chaos ] && ((passed == 0 || skipped > $(expected_skips "$3"))); then
        outcome=SKIPPED
    fi
    printf '%s\n' "$outcome${counts:+ ($counts)}"
}

# part: its last line for this commit, or else its last line for any.
line_of()
{
    awk -v part="$1" -v commit="$COMMIT" '$1 == part { last = $0; if ($2 == commit) own = $0 }
        END { print own ? own : last }' "$RECORD"
}

has_passed()
{
    local commit outcome
    read -r _ commit _ _ outcome _ <<<"$(line_of "$1")"
    [ "$commit $outcome" = "$COMMIT passed" ]
}

run_and_record()
{
    local log=$PASSES/$1.log began=$SECONDS status=0 outcome
    say "== $1: running; its output goes to $log"
    run_part "$1" >"$log" 2>&1 </dev/null 9>&- || status=$?
    [ "$(clean_commit)" = "$COMMIT" ] || die "the tree has changed while $1 ran, so its outcome is not recorded"
    outcome=$(outcome_of "$1" "$status" "$log")
    printf '%s %s %s %d %s\n' "$1" "$COMMIT" "$(date -u +%FT%RZ)" $((SECONDS - began)) "$outcome" >>"$RECORD"
    say "== $1: $outcome"
}

list_parts()
{
    local part commit ended seconds outcome passes=0
    for part in "$@"; do
        read -r _ commit ended seconds outcome <<<"$(line_of "$part")"
        case $commit in
            '') printf '%-22s not run\n' "$part" ;;
            "$COMMIT") printf '%-22s %s on %.8s, %s, %d s\n' "$part" "$outcome" "$commit" "$ended" "$seconds" ;;
            *) printf '%-22s not run on this commit; %s on %.8s\n' "$part" "${outcome%% *}" "$commit" ;;
        esac
        ! has_passed "$part" || passes=$((passes + 1))
    done
    printf '%d of %d parts have passed on %.8s.\n' "$passes" $# "$COMMIT"
    [ "$passes" -eq $# ]
}

choose_parts()
{
    local name part before
    [ $# -gt 0 ] || parts=("${ALL_PARTS[@]}")
    for name in "$@"; do
        before=${#parts[@]}
        for part in "${ALL_PARTS[@]}"; do
            [[ $part- != "$name"-* ]] || parts+=("$part")
        done
        [ ${#parts[@]} -gt "$before" ] || die "there is no part $name, only: ${ALL_PARTS[*]}"
    done
}

main()
{
    local part only_lists=
    local -a parts=()
    [ "${1:-}" != --list ] || { only_lists=yes && shift; }
    choose_parts "$@"
    COMMIT=$(clean_commit)
    mkdir -p "$PASSES"
    exec 9>>"$RECORD"
    if [ -z "$only_lists" ]; then
        flock -n 9 || die "another run is at work in this tree; --list shows how far it is"
        trap 'die "stopped; the same command continues with the part that was running"' INT
        for part in "${parts[@]}"; do
            has_passed "$part" || run_and_record "$part"
        done
    fi
    list_parts "${parts[@]}"
}

main "$@"
