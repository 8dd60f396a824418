#!/usr/bin/env bash
# Proof that the guards are tested: takes each one out, in a copy of the tree, and demands that each
# of its tests fails. Before that the tests must pass with every guard in place.
#
#   run.sh [PART]...              only guards with one of the parts in their names; "hazard N" is all
#                                 guards against that hazard of docs/develop/consensus.md
#   run.sh --build DIR [PART]...  builds them into a new directory only; an hour on a small machine
#   run.sh --run DIR [PART]...    runs what was built there; ten seconds a guard, some much longer
#   run.sh --check                builds nothing: each text that is taken out is where it is meant
#                                 to be, each test exists, and docs/develop/consensus.md and
#                                 mutations.txt name the same hazards
#
# DIR/logs has the output of each test, to see that it fails for the right reason.
# mutations.txt says what is taken out, and how to write that down.
set -euo pipefail

top=$(cd "$(dirname "$0")/../.." && pwd)
readonly top
readonly TEST_LIMIT=600
readonly DEFAULT_PROJECT=PgRaft.Consensus.Tests
readonly ENGINE_PAGE=docs/develop/consensus.md

# Guard i is called names[i] and closes hazards[i]; edit j belongs to guard edit_guard[j], test k to
# test_guard[k].
names=() hazards=() switched=()
edit_guard=() edit_file=() edit_find=() edit_put=() edit_times=()
test_guard=() tests=()

parse() {
    local line file='' times=1 guard=-1 edit=-1
    while IFS= read -r line || [[ -n $line ]]; do
        case $line in
            'name   '*)
                guard=$((guard + 1)) file='' times=1
                names[guard]=${line#name   }
                hazards[guard]=''
                ;;
            'hazard '*) hazards[guard]=${line#hazard } ;;
            'file   '*) file=${line#file   } ;;
            'times  '*) times=${line#times  } ;;
            'find   '*)
                edit=$((edit + 1))
                edit_guard[edit]=$guard
                edit_file[edit]=$file
                edit_find[edit]=$(unescaped "${line#find   }")
                edit_times[edit]=$times
                times=1
                ;;
            'put    '*)
                edit_put[edit]=$(unescaped "${line#put    }")
                [[ $file != src/PgRaft.Cli/* || "$line " != *[^A-Z_]OUT[^A-Z_]* ]] || switched[guard]=yes
                ;;
            'test   '*)
                test_guard+=("$guard")
                tests+=("${line#test   }")
                ;;
            '' | '#'*) ;;
            *) printf 'mutations.txt: what is "%s"?\n' "$line" >&2 && exit 1 ;;
        esac
    done <"$1"
}

unescaped() {
    printf '%s' "${1//\\n/$'\n'}"
}

project_of() {
    case $1 in
        */*) printf '%s' "${1%%/*}" ;;
        *) printf '%s' "$DEFAULT_PROJECT" ;;
    esac
}

# ---- --check

problems=0
complain() {
    printf '%s\n' "$*"
    problems=$((problems + 1))
}

check_edits() {
    # In bytes, bash replaces text in a fraction of the time.
    local j found content rest LC_ALL=C
    for j in "${!edit_guard[@]}"; do
        if [[ ! -f $top/${edit_file[j]} || -z ${edit_find[j]} ]]; then
            complain "${names[edit_guard[j]]}: no file \"${edit_file[j]}\", or nothing to find in it"
            continue
        fi
        content=$(<"$top/${edit_file[j]}")
        rest=${content//"${edit_find[j]}"/}
        found=$(((${#content} - ${#rest}) / ${#edit_find[j]}))
        [[ $found -eq ${edit_times[j]} ]] ||
            complain "${names[edit_guard[j]]}: found $found times, not ${edit_times[j]}, in" \
                "${edit_file[j]}: ${edit_find[j]}"
    done
}

check_guards() {
    local i
    for i in "${!names[@]}"; do
        [[ " ${edit_guard[*]} " == *" $i "* ]] || complain "${names[i]}: nothing is taken out"
        [[ " ${test_guard[*]} " == *" $i "* ]] || complain "${names[i]}: no test"
    done
    printf '%s\n' "${names[@]}" | sort | uniq -d | while read -r name; do
        printf 'two guards are called "%s"\n' "$name"
    done | grep . && problems=$((problems + 1))
    return 0
}

# Classes and methods of the test projects, one a line: PROJECT/NAME.
declared_tests() {
    local file project
    while IFS= read -r file; do
        project=${file#"$top/tests/"}
        project=${project%%/*}
        grep -hoE '\bclass \w+Tests\b|\b(public|internal) (async )?(void|Task) \w+\(' "$file" |
            sed -E "s|.*\b(\w+)\(?$|$project/\1|" || :
    done < <(find "$top"/tests/PgRaft.*.Tests \( -name bin -o -name obj \) -prune -o \
        -name '*.cs' -print)
}

check_tests() {
    local declared test
    declared=$(declared_tests)
    for test in $(printf '%s\n' "${tests[@]}" | sort -u); do
        [[ $(grep -cFx "$(project_of "$test")/${test#*/}" <<<"$declared") -eq 1 ]] ||
            complain "there is no one test \"$test\" in $(project_of "$test")"
    done
}

# Sections of the page that lists the hazards, one a line: NUMBER, a tab, the text.
hazard_sections() {
    awk '/^##/ { if (text) print text; text = "" }
        /^### [0-9]+[a-z]?\. / { number = $2; sub(/\.$/, "", number); text = number "\t" }
        text { text = text " " $0 }
        END { if (text) print text }' "$top/$ENGINE_PAGE"
}

check_sections() {
    local number text part guards
    while IFS=$'\t' read -r number text; do
        for part in Evidence Guard Retire; do
            [[ $text == *"*$part.*"* ]] || complain "$ENGINE_PAGE: hazard $number has no \"$part\""
        done
        guards=$(guards_against "$number")
        [[ -n $guards ]] || complain "hazard $number: no guard of mutations.txt is against it"
    done < <(hazard_sections)
}

guards_against() {
    local i
    for i in "${!names[@]}"; do
        [[ " ${hazards[i]} " != *" $1 "* ]] || printf '%s ' "$i"
    done
}

check_hazards() {
    local numbers i number
    numbers=" $(hazard_sections | cut -f1 | tr '\n' ' ') "
    for i in "${!names[@]}"; do
        for number in ${hazards[i]}; do
            [[ $numbers == *" $number "* ]] ||
                complain "${names[i]}: hazard $number is not in $ENGINE_PAGE"
        done
    done
}

check() {
    check_edits
    check_guards
    check_tests
    check_sections
    check_hazards
    [[ $problems -eq 0 ]]
}

# ---- taking guards out: built one by one, so that the tests can run without a pause

work=''
passed=0
failed=0

copy_tree() {
    cp -r "$top"/{src,shim,build,LICENSE,VERSION,Makefile,PgRaft.sln,global.json,.editorconfig} \
        "$top"/pgraft{.control,--*.sql} "$work/"
    mkdir "$work"/{tests,guards,logs,passed}
    cp -r "$top/tests/Directory.Build.props" "$top"/tests/PgRaft.* "$top/tests/abi" "$work/tests/"
    cp "$top/tests/mutations/mutations.txt" "$work/"
    mkdir "$work/artifacts"
    [[ ! -d $top/artifacts/tools ]] || ln -s "$top/artifacts/tools" "$work/artifacts/tools"
}

# Style is not the question here: a guard taken out may leave something unused. Unsafe code is
# allowed because what must not alias can be made to alias no other way.
readonly LENIENT=(-p:TreatWarningsAsErrors=false -p:EnforceCodeStyleInBuild=false -p:RunAnalyzers=false
    -p:AllowUnsafeBlocks=true)

build() {
    dotnet build "$work/$1" -v q --nologo "${LENIENT[@]}" >"$work/build.log" 2>&1
}

output_of() {
    printf '%s' "$work/$1/bin/Debug/net10.0"
}

build_tests() {
    local project
    for project in $(for_each project_of "$@" | sort -u); do
        build "tests/$project" || { grep -w error "$work/build.log" | sort -u; return 1; }
    done
}

for_each() {
    local command=$1 argument
    shift
    for argument in "$@"; do
        "$command" "$argument"
        echo
    done
}

take_out() {
    local j content file put
    for j in "${!edit_guard[@]}"; do
        [[ ${edit_guard[j]} -eq $1 ]] || continue
        file=$work/${edit_file[j]}
        content=$(<"$file")
        [[ $content == *"${edit_find[j]}"* ]] || return 1
        [[ -f $file.original ]] || cp "$file" "$file.original"
        put=${edit_put[j]}
        ! is_switched "$1" || put=$(sed -E "s/\bOUT\b/Mutation.IsOut($1)/g" <<<"$put")
        printf '%s\n' "${content//"${edit_find[j]}"/"$put"}" >"$file"
    done
}

is_switched() {
    [[ -n ${switched[$1]:-} ]]
}

# A native build takes minutes, so one program has all guards that use OUT. It reads from a file
# which of them is out, because not every process that starts it passes the environment on.
add_switches() {
    local i
    echo -1 >"$work/switch"
    cat >"$work/src/PgRaft.Cli/Mutation.cs" <<EOF
internal static class Mutation
{
    public static bool IsOut(int guard) => int.Parse(File.ReadAllText("$work/switch")) == guard;
}
EOF
    for i in "${guards[@]}"; do
        is_switched "$i" || continue
        mkdir "$work/guards/$i"
        echo "$i" >"$work/guards/$i/switch"
        take_out "$i" || echo 'the text is no longer there' >"$work/guards/$i/broken"
    done
}

# directory
publish_program() {
    dotnet publish "$work/src/PgRaft.Cli" -c Debug --use-current-runtime -o "$work/program" -v q \
        "${LENIENT[@]}" >"$work/build.log" 2>&1 && cp "$work/program/pgraft" "$1/"
}

# Newer than what was built without the guard.
put_back() {
    local j file
    for j in "${!edit_guard[@]}"; do
        file=$work/${edit_file[j]}
        if [[ ${edit_guard[j]} -eq $1 && -f $file.original ]]; then
            mv "$file.original" "$file"
            touch "$file"
        fi
    done
}

# Guards of the shim and of the program are tested on real servers, whose user must reach them.
stage_servers() {
    chmod a+rx "$work"
    PGRAFT_STAGE=$work/stage "$top/build/stage.sh" >"$work/bindir" 2>"$work/build.log" ||
        { tail -5 "$work/build.log"; return 1; }
}

# file, directory: builds the library that has the file, into that directory.
build_library_of() {
    local project=${1#src/}
    project=${project%%/*}
    if [[ $project == shim ]]; then
        PGRAFT_CPPFLAGS=-w make -C "$work" -j "$(nproc)" shim >"$work/build.log" 2>&1 &&
            cp "$work"/artifacts/shim/*/pgraft.so "$2/"
    elif [[ $project == PgRaft.Cli ]]; then
        # Some tests call the program's classes, and the others run it.
        build "src/$project" && cp "$(output_of "src/$project")/pgraft.dll" "$2/" &&
            publish_program "$2"
    else
        build "src/$project" && cp "$(output_of "src/$project")/$project.dll" "$2/"
    fi
}

# Only the libraries that differ are kept, or why there are none.
build_without() {
    local guard=$1 j kept=$work/guards/$1
    mkdir "$kept"
    take_out "$guard" || echo 'the text is no longer there' >"$kept/broken"
    for j in "${!edit_guard[@]}"; do
        [[ ${edit_guard[j]} -eq $guard && ! -f $kept/broken ]] || continue
        build_library_of "${edit_file[j]}" "$kept" || grep -m 1 'error' "$work/build.log" >"$kept/broken"
    done
    put_back "$guard"
}

# ---- running

# test, log. A method that is named runs even if it is an explicit one.
run_test() {
    local project explicit=on
    project=$(project_of "$1")
    [[ $1 != *Tests ]] || explicit=off
    timeout "$TEST_LIMIT" dotnet "$(output_of "tests/$project")/$project.dll" \
        "$(filter_of "$1")" "*.${1#*/}" -explicit "$explicit" -noLogo -noColor >"$2" 2>&1
}

# guard or "none", test
log_of() {
    printf '%s' "$work/logs/$1-${2#*/}.log"
}

filter_of() {
    case $1 in
        *Tests) printf -- '-class' ;;
        *) printf -- '-method' ;;
    esac
}

# log: why the test failed, in a few words.
reason() {
    local text
    text=$(grep -A 1 -m 1 '\[FAIL\]' "$1" | sed -n '2s/^ *//p')
    printf '%.200s' "${text:-it did not run, did not end in time, or crashed}"
}

# Whether a test runs and passes with all guards in place. It is run once for all of its guards.
passes_in_place() {
    local log mark=$work/passed/${1//\//.}
    [[ ! -f $mark ]] || return 0
    log=$(log_of none "$1")
    run_test "$1" "$log" && ! grep -qE 'Total: (0\b|([0-9]+),.* Skipped: \2,)' "$log" && touch "$mark"
}

# file, project: where the tests of that project find a file of that name.
place_of() {
    case ${1##*/} in
        pgraft.so) "$PGRAFT_BINDIR/pg_config" --pkglibdir ;;
        pgraft) printf '%s' "$PGRAFT_BINDIR" ;;
        switch) printf '%s' "$work" ;;
        *) output_of "tests/$2" ;;
    esac
}

# Whether a test passes without a guard.
passes_without() {
    local guard=$1 test=$2 project output kept outcome=0
    project=$(project_of "$test")
    mkdir "$work/kept"
    for kept in "$work/guards/$guard"/*; do
        output=$(place_of "$kept" "$project")
        mv "$output/${kept##*/}" "$work/kept/"
        cp "$kept" "$output/"
    done
    run_test "$test" "$(log_of "$guard" "$test")" || outcome=1
    for kept in "$work/kept"/*; do
        mv "$kept" "$(place_of "$kept" "$project")/"
    done
    rm -r "$work/kept"
    return "$outcome"
}

# One line for a guard, one for each of its tests: they must fail.
try() {
    local guard=$1 k verdict=caught why=''
    if [[ -f $work/guards/$guard/broken ]]; then
        verdict=BROKEN why=": $(<"$work/guards/$guard/broken")"
    fi
    for k in "${!tests[@]}"; do
        [[ ${test_guard[k]} -eq $guard && $verdict == caught ]] || continue
        if ! passes_in_place "${tests[k]}"; then
            verdict=BROKEN
            why=": with all guards in place, ${tests[k]}: $(reason "$(log_of none "${tests[k]}")")"
        elif passes_without "$guard" "${tests[k]}"; then
            verdict=SURVIVED why=": ${tests[k]} passes without it"
        else
            why+=$'\n'"          ${tests[k]}: $(reason "$(log_of "$guard" "${tests[k]}")")"
        fi
    done
    printf '%-9s %s%s\n' "$verdict" "${names[guard]}" "$why"
    if [[ $verdict == caught ]]; then
        passed=$((passed + 1))
    else
        failed=$((failed + 1))
    fi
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

build_all() {
    local i
    copy_tree
    add_switches
    build_tests "${chosen_tests[@]}"
    [[ ! ${chosen_tests[*]} =~ PgRaft\.(Cluster|Cli)\.Tests/ ]] || stage_servers
    if compgen -G "$work/guards/*/switch" >/dev/null; then
        publish_program "$(<"$work/bindir")" || { tail -5 "$work/build.log"; return 1; }
    fi
    for_each put_back "${guards[@]}" >/dev/null
    for i in "${guards[@]}"; do
        is_switched "$i" || build_without "$i"
    done
}

run_all() {
    local i
    if [[ -f $work/bindir ]]; then
        PGRAFT_BINDIR=$(<"$work/bindir")
        export PGRAFT_BINDIR
    fi
    for i in "${guards[@]}"; do
        try "$i"
    done
    echo "$passed passed, $failed failed, 0 skipped"
    [[ $failed -eq 0 && $passed -gt 0 ]]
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
            build_all
            ;;
        --run)
            work=$(realpath "$2")
            parse "$work/mutations.txt"
            choose "${@:3}"
            run_all
            ;;
        *)
            work=$(mktemp -d "${TMPDIR:-/tmp}/pgraft-mutations.XXXXXX")
            trap 'rm -rf "$work"' EXIT
            parse "$top/tests/mutations/mutations.txt"
            choose "$@"
            build_all
            run_all
            ;;
    esac
}

main "$@"
