# shellcheck shell=bash disable=SC2034,SC2154
# Reads mutations.txt, and checks it against the tree without building anything. Sourced by run.sh.

readonly DEFAULT_PROJECT=PgRaft.Consensus.Tests
readonly ENGINE_PAGE=docs/develop/consensus.md
readonly WITH_SERVERS='PgRaft\.(Cluster|Cli)\.Tests'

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

# Servers run the native core, which is not built again for a guard, and all guards share one program.
check_reach() {
    local j k guard
    local -a is_in_library=()
    for j in "${!edit_guard[@]}"; do
        guard=${edit_guard[j]}
        case ${edit_file[j]} in
            src/PgRaft.Cli/*) [[ -n ${switched[guard]:-} ]] || complain "${names[guard]}: it does not use OUT" ;;
            src/*) is_in_library[guard]=yes ;;
        esac
    done
    for k in "${!tests[@]}"; do
        guard=${test_guard[k]}
        [[ -z ${is_in_library[guard]:-} || ! ${tests[k]} =~ $WITH_SERVERS ]] ||
            complain "${names[guard]}: the servers of ${tests[k]} would keep this guard; name a test in one process"
    done
}

check() {
    check_reach
    check_edits
    check_guards
    check_tests
    check_sections
    check_hazards
    [[ $problems -eq 0 ]]
}
