# shellcheck shell=bash
# What tiers found, for build/test.sh.  Lanes are processes of their own, so each tier leaves files in
# RESULTS: TIER.count with its passed, failed and skipped tests, TIER.failures with a line for each
# failure, TIER.time with its seconds.  A tier without a count has failed.

readonly RESULTS=$PGRAFT_ROOT/artifacts/results

# How many of the slowest tests are named at the end.
readonly SLOWEST=10

forget_results()
{
    local tier
    mkdir -p "$RESULTS"
    for tier in "$@"; do
        rm -f "$RESULTS/$tier".{count,failures,time,xml,txt,unfinished}
    done
}

# tier, passed, failed, skipped
set_count()
{
    printf '%d %d %d\n' "$2" "$3" "$4" >"$RESULTS/$1.count"
}

# tier, text
add_failure()
{
    printf '%s\n' "$2" >>"$RESULTS/$1.failures"
}

# An attribute of the summary element of xunit's report; nothing when there is
# no report.
attribute()
{
    [ -f "$1" ] || return 0
    sed -n "s/.*<assembly [^>]*[ ]$2=\"\([0-9]*\)\".*/\1/p" "$1" | head -n 1
}

# tier, status.  A run that ends badly without naming a failed test (a crash, a class that
# does not load) counts as one failure.
count_project()
{
    local tier=$1 status=$2 report=$RESULTS/$1.xml pass fail skip errors
    pass=$(attribute "$report" passed)
    fail=$(attribute "$report" failed)
    skip=$(attribute "$report" skipped)
    errors=$(attribute "$report" errors)
    fail=$((${fail:-0} + ${errors:-0}))
    if [ "$fail" -eq 0 ] && { [ "$status" -ne 0 ] || [ -z "$pass" ]; }; then
        fail=1
        add_failure "$tier" "$tier ended with $status"
    fi
    [ ! -f "$report" ] ||
        awk -f "$PGRAFT_ROOT/build/test-failures.awk" "$report" >>"$RESULTS/$tier.failures"
    set_count "$tier" "${pass:-0}" "$fail" "${skip:-0}"
}

# tier, status.  The script's own last line says what it counted.
count_script()
{
    local tier=$1 status=$2 fail=1 line
    line=$(tail -n 1 "$RESULTS/$tier.txt")
    if [[ $line =~ ^([0-9]+)\ passed,\ ([0-9]+)\ failed,\ ([0-9]+)\ skipped$ ]]; then
        fail=${BASH_REMATCH[2]}
        [ "$status" -eq 0 ] || [ "$fail" -gt 0 ] || fail=1
        set_count "$tier" "${BASH_REMATCH[1]}" "$fail" "${BASH_REMATCH[3]}"
    fi
    [ "$fail" -gt 0 ] || return 0
    add_failure "$tier" "$tier ended with $status; see $RESULTS/$tier.txt"
    awk '/\[FAIL\]$/ { getline message; print $0 substr(message, 1, 300) } /^(FAIL|not ok)/' \
        "$RESULTS/$tier.txt" >>"$RESULTS/$tier.failures"
}

count_of()
{
    cat "$RESULTS/$1.count" 2>/dev/null || echo 0 1 0
}

tell_tier()
{
    { count_of "$1"; cat "$RESULTS/$1.time" 2>/dev/null || :; } | xargs | awk -v tier="$1" \
        '{ printf "== %s: %d passed, %d failed, %d skipped, %d s, %d s of processor time\n",
            tier, $1, $2, $3, $4, $5 + $6 }' >&2
}

# Seconds and names of the slowest tests of these tiers.
name_slowest()
{
    local tier
    for tier in "$@"; do
        [ ! -f "$RESULTS/$tier.xml" ] || { grep -o '<test [^>]*>' "$RESULTS/$tier.xml" || :; } |
            sed -n 's/.* name="\([^"]*\)".* time="\([0-9.]*\)".*/\2\t\1/p'
    done | sort -rn | sed 's/\\*&quot;/"/g; s/&lt;/</g; s/&gt;/>/g; s/&amp;/\&/g' |
        awk -F '\t' -v most="$SLOWEST" 'NR <= most { printf "slow: %4.0f s  %s\n", $1, $2 }' >&2
}

# Fails when a test of these tiers has, or none ran.
sum_up()
{
    local tier pass fail skip passed=0 failed=0 skipped=0
    name_slowest "$@"
    for tier in "$@"; do
        [ $# -eq 1 ] || tell_tier "$tier"
        read -r pass fail skip < <(count_of "$tier")
        passed=$((passed + pass)) failed=$((failed + fail)) skipped=$((skipped + skip))
    done
    say "== in all: $SECONDS s"

    # Last, where a log that is cut off still shows them.
    for tier in "$@"; do
        [ ! -f "$RESULTS/$tier.failures" ] || sed 's/^/FAILED: /' "$RESULTS/$tier.failures" >&2
    done
    printf '%d passed, %d failed, %d skipped\n' "$passed" "$failed" "$skipped"
    [ "$failed" -eq 0 ] && [ "$passed" -gt 0 ]
}
