#!/usr/bin/env bash
# Proof that the guards are tested: takes each one out, in a copy of the tree, and demands that each
# of its tests fails. Before that the tests must pass with every guard in place.
#
#   run.sh [PART]...              only guards with one of the parts in their names; "hazard N" is all
#                                 guards against that hazard of docs/develop/consensus.md
#   run.sh --build DIR [PART]...  only builds their tests, in a new directory
#   run.sh --run DIR [PART]...    tries the guards there, except those that an earlier run has caught
#   run.sh --check                builds nothing: each text that is taken out is where it is meant
#                                 to be, each test exists, and docs/develop/consensus.md and
#                                 mutations.txt name the same hazards
#
# A test that fails mostly waits for its deadline, so AT_ONCE guards (default 4) are tried side by side.
# DIR/logs has the output of each test, to see that it fails for the right reason.
# mutations.txt says what is taken out, and how to write that down.
set -euo pipefail
shopt -s nullglob

top=$(cd "$(dirname "$0")/../.." && pwd)
readonly top AT_ONCE=${AT_ONCE:-4}
. "$top/tests/mutations/guards.sh"
. "$top/tests/mutations/building.sh"

# A test hangs if it needs this many times its seconds with all guards in place, and the margin.
readonly HANG_FACTOR=5 HANG_MARGIN_SECONDS=180
readonly IN_PLACE_LIMIT_SECONDS=3600

work=''

projects_of() {
    local test
    for test in "$@"; do
        project_of "$test"
        echo
    done | sort -u
}

# tests...: the options of xunit that choose them, a word a line.
filters_of() {
    printf '%s\n' "${@#*/}" | sed 's/Tests$/&.*/; s/^/-method\n*./'
}

# A method that is named runs even if it is an explicit one.
explicit_of() {
    [[ $1 == *Tests ]] && echo off || echo on
}

# seconds, library of tests, options of xunit... Ctrl-C does not reach the process group that timeout
# makes, so the test is told to end with the shell that waits for it. It also ends with timeout, which
# does not pass on a signal that comes right after its fork.
run_tests() {
    setpriv --pdeathsig TERM timeout --kill-after=10 "$1" \
        setpriv --pdeathsig TERM dotnet "$2" -noLogo -noColor "${@:3}" </dev/null 2>&1 &
    wait $!
}

# report, test: prints the seconds that it took, and fails unless it has run and passed.
seconds_of() {
    grep -o '<test [^>]*>' "$1" | grep -E " (method=\"|type=\"[^\"]*\.)${2#*/}\"" |
        sed 's/.* result="\([^"]*\)" time="\([^"]*\)".*/\1 \2/' |
        awk '{ count[$1]++; sum += $2 } END { print int(sum); exit !count["Pass"] || count["Fail"] }'
}

# project, whether explicit tests run. Each test that passes gets a file in DIR/passed, with its seconds.
run_in_place() {
    local test seconds report=$work/logs/in-place-$1-$2
    local -a due=() filters
    for test in $(printf '%s\n' "${chosen_tests[@]}" | sort -u); do
        [[ -f $work/passed/${test/\//.} || "$(project_of "$test") $(explicit_of "$test")" != "$*" ]] || due+=("$test")
    done
    [[ ${#due[@]} -gt 0 ]] || return 0
    mapfile -t filters < <(filters_of "${due[@]}")
    : >"$report.xml"
    run_tests "$IN_PLACE_LIMIT_SECONDS" "$(output_of "$1")/$1.dll" "${filters[@]}" -explicit "$2" \
        -parallelMode collections -maxThreads "$AT_ONCE" -result-xml "$report.xml" >"$report.log" ||
        grep -aF -A 3 '[FAIL]' "$report.log" || :
    for test in "${due[@]}"; do
        ! seconds=$(seconds_of "$report.xml" "$test") || echo "$seconds" >"$work/passed/${test/\//.}"
    done
}

# the guard's directory: gives it a PostgreSQL of its own, with its shim or its program.
use_own_stage() {
    cp -al "$work/stage" "$1/"
    PGRAFT_BINDIR=$1${PGRAFT_BINDIR#"$work"}
    [[ ! -f $1/pgraft ]] || ln -f "$1/pgraft" "$PGRAFT_BINDIR/"
    [[ ! -f $1/pgraft.so ]] || ln -f "$1/pgraft.so" "$("$PGRAFT_BINDIR/pg_config" --pkglibdir)/"
}

# the guard's directory, test, log. The copy lies beside the original, where the tests find their files.
passes_without() {
    local project copy library status=0
    local -a filters
    project=$(project_of "$2")
    copy=$(output_of "$project")-${1##*/}
    cp -alfT "$(output_of "$project")" "$copy"
    for library in "$1"/*.dll; do
        ln -f "$library" "$copy/"
    done
    mapfile -t filters < <(filters_of "$2")
    PGRAFT_MUTATED=$1 run_tests $(($(<"$work/passed/${2/\//.}") * HANG_FACTOR + HANG_MARGIN_SECONDS)) \
        "$copy/$project.dll" "${filters[@]}" -explicit "$(explicit_of "$2")" -stopOnFail >"$3" || status=$?
    rm -r "$copy"
    return "$status"
}

# log: why the test failed, in a few words.
reason() {
    local text
    text=$(grep -a -A 1 -m 1 '\[FAIL\]' "$1" | sed -n '2s/^ *//p')
    printf '%.200s' "${text:-it did not end in time, or crashed}"
}

# One line for a guard, one for each of its tests: they must fail. It needs a process of its own.
try() {
    local guard=$1 k own log verdict=caught why=''
    own=$work/guards/$(number_of "$guard")
    rm -rf "$own" && mkdir "$own"
    build_without "$guard" "$own" >"$own/build.log" 2>&1 ||
        verdict=BROKEN why=": $(grep -m 1 error "$own/build.log" || echo 'it cannot be built')"
    [[ ! -f $own/pgraft && ! -f $own/pgraft.so ]] || use_own_stage "$own"
    for k in "${!tests[@]}"; do
        [[ ${test_guard[k]} -eq $guard && $verdict == caught ]] || continue
        log=$work/logs/${own##*/}-${tests[k]#*/}.log
        if [[ ! -f $work/passed/${tests[k]/\//.} ]]; then
            verdict=BROKEN why=": ${tests[k]} does not pass with all guards in place"
        elif passes_without "$own" "${tests[k]}" "$log"; then
            verdict=SURVIVED why=": ${tests[k]} passes without it"
        else
            why+=$'\n'"          ${tests[k]}: $(reason "$log")"
        fi
    done
    rm -r "$own"
    printf '%-9s %s%s\n' "$verdict" "${names[guard]}" "$why" | tee "$work/verdicts/${own##*/}"
}

is_caught() {
    grep -qs '^caught' "$work/verdicts/$(number_of "$1")"
}

is_chosen() {
    local name=$1 closes=$2 part
    shift 2
    [[ $# -gt 0 ]] || return 0
    for part in "$@"; do
        [[ $name != *"$part"* && " hazard ${closes// / hazard } " != *" $part "* ]] || return 0
    done
    return 1
}

guards=() chosen_tests=()
choose() {
    local i k
    for i in "${!names[@]}"; do
        is_chosen "${names[i]}" "${hazards[i]}" "$@" || continue
        guards+=("$i")
        for k in "${!tests[@]}"; do
            [[ ${test_guard[k]} -ne $i ]] || chosen_tests+=("${tests[k]}")
        done
    done
    [[ ${#guards[@]} -gt 0 ]] || { echo "no such guard" >&2; return 1; }
}

run_all() {
    local i project passed=0
    export PGRAFT_BINDIR DOTNET_TieredPGO=0 DOTNET_ThreadPool_UnfairSemaphoreSpinLimit=0
    [[ ! -f $work/bindir ]] || PGRAFT_BINDIR=$(<"$work/bindir")
    for project in $(projects_of "${chosen_tests[@]}"); do
        run_in_place "$project" on
        run_in_place "$project" off
    done

    # A job would ignore Ctrl-C, and give a verdict on a test that was interrupted.
    trap 'jobs -pr | xargs -r kill; exit 1' INT TERM
    for i in "${guards[@]}"; do
        ! is_caught "$i" || continue
        while [[ $(jobs -pr | wc -l) -ge $AT_ONCE ]]; do
            wait -n || :
        done
        try "$i" &
    done
    wait
    for i in "${guards[@]}"; do
        ! is_caught "$i" || passed=$((passed + 1))
    done
    echo "$passed passed, $((${#guards[@]} - passed)) failed, 0 skipped"
    [[ $passed -eq ${#guards[@]} ]]
}

main() {
    case ${1:-} in
        --check)
            parse "$top/tests/mutations/mutations.txt"
            check
            ;;
        --build)
            work=$(realpath "$2")
            parse "$top/tests/mutations/mutations.txt"
            choose "${@:3}"
            mkdir "$work"
            build_shared "${chosen_tests[@]}"
            ;;
        --run)
            work=$(realpath "$2")
            parse "$work/tests/mutations/mutations.txt"
            choose "${@:3}"
            run_all
            ;;
        *)
            work=$(mktemp -d "${TMPDIR:-/tmp}/pgraft-mutations.XXXXXX")
            trap 'rm -rf "$work"' EXIT
            parse "$top/tests/mutations/mutations.txt"
            choose "$@"
            build_shared "${chosen_tests[@]}"
            run_all
            ;;
    esac
}

main "$@"
