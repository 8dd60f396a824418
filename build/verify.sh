#!/usr/bin/env bash
# Checks the tree without writing to it: formatting, layering, banned calls,
# lengths, the C compiler's opinion, shell scripts, docker files.  One line a
# check; what is wrong follows it.  The last line is
# `N passed, N failed, 0 skipped`; ends non-zero when any check fails.
#
#   build/verify.sh [CHECK]...     (default: all; names as printed)
#
# Lists of files are left unquoted on purpose: names here have no blanks.
# shellcheck disable=SC2046

. "$(dirname "${BASH_SOURCE[0]}")/common.sh"
. "$PGRAFT_ROOT/build/test-tiers.sh"
cd "$PGRAFT_ROOT"

readonly MAX_FUNCTION_LINES=70
readonly MAX_MEDIAN_LINES=15
readonly MAX_FILE_LINES=500
readonly MAX_LINE_COLUMNS=100

readonly CHECKS=(layering shim_layering program_layering banned durable_files versions function_length median_length
    file_length line_length test_names headers top_level pages c_warnings pgxs shell ansible docker abi_calls mutations
    test_lists workflows analyzers format)

# Source files of ours, of the kinds given as name patterns, below the given
# directories (after --).
sources()
{
    local -a names=() directories=()
    while [ "$1" != -- ]; do
        names+=(-o -name "$1")
        shift
    done
    shift
    for directory in "$@"; do
        [ ! -d "$directory" ] || directories+=("$directory")
    done
    [ ${#directories[@]} -eq 0 ] || find "${directories[@]}" \
        \( -name bin -o -name obj -o -name results -o -name tmp_check \) -prune -o \
        -type f \( "${names[@]:1}" \) -print | sort
}

# Prints every match as a finding; succeeds when there is none.
no_match()
{
    local pattern=$1
    shift
    [ $# -gt 0 ] || return 0
    ! grep -nHE -- "$pattern" "$@"
}

project_references()
{
    sed -n 's/.*<ProjectReference Include="[^"]*[\/\\]\(PgRaft\.[A-Za-z]*\)\.csproj".*/\1/p' "$1"
}

# References point one way: Native and Cli, Server, Consensus, Core.
check_layering()
{
    local -A rank=([PgRaft.Core]=1 [PgRaft.Consensus]=2 [PgRaft.Server]=3 [PgRaft.Cli]=4 [PgRaft.Native]=4)
    local file name reference bad=0
    while read -r file; do
        name=$(basename "$file" .csproj)
        [ -n "${rank[$name]:-}" ] || { echo "$file: not a layer we know"; bad=1; }
        while read -r reference; do
            [ "${rank[$reference]:-9}" -lt "${rank[$name]:-0}" ] ||
                { echo "$file: $name must not refer to $reference"; bad=1; }
        done < <(project_references "$file")
        [ "$name" = PgRaft.Consensus ] || no_match '<PackageReference Include="DotNext' "$file" || bad=1
        [ "$name" = PgRaft.Native ] || no_match 'AllowUnsafeBlocks' "$file" || bad=1
    done < <(sources '*.csproj' -- src)
    no_match 'DotNext' $(sources '*.cs' -- src/PgRaft.Core src/PgRaft.Server src/PgRaft.Native) || bad=1
    no_match 'AllowUnsafeBlocks' build/*.props src/Directory.Build.props || bad=1
    return "$bad"
}

# Calls in the shim go downwards: a folder includes only its own header and those of the folders
# before it here, and nothing else declares their functions.
check_shim_layering()
{
    local folder above bad=0
    local -a rest=(settings shared slots sql gate wal rejoin replication current warm consumers outcome pooler worker)
    for folder in "${rest[@]}"; do
        rest=("${rest[@]:1}")
        for above in "${rest[@]}"; do
            no_match "#include \"(\\.\\./)?$above/$above\\.h" $(sources '*.c' '*.h' -- "shim/$folder") || bad=1
        done
    done
    no_match '^extern .*pgraft_' $(sources '*.c' -- shim) || bad=1
    return "$bad"
}

# A folder of the program uses only those before it here.  Each folder is a namespace, so the compiler
# finds a type of another one only through a using or a qualified name.  The files at the top are
# visible without either, so their names are looked for.
check_program_layering()
{
    local folder above top=src/PgRaft.Cli bad=0
    local -a files rest=(Base Host Member Client Data Steps Jobs Commands Services)
    sources '*.cs' -- "$top"/*/ | grep -vE "^$top/($(IFS='|' && echo "${rest[*]}"))/" |
        sed 's/$/: its folder is no layer/' | grep . && bad=1
    for folder in "${rest[@]}"; do
        rest=("${rest[@]:1}")
        mapfile -t files < <(sources '*.cs' -- "$top/$folder")
        grep -Lx "namespace PgRaft.Cli.$folder;" "${files[@]}" | sed 's/$/: wrong namespace/' | grep . && bad=1
        for above in "${rest[@]}"; do
            no_match "Cli\\.$above\\b|[^.A-Za-z]$above\\.($(types_in $(sources '*.cs' -- "$top/$above")))\\b" "${files[@]}" || bad=1
        done
        no_match "[^.A-Za-z]($(types_in "$top"/*.cs))\\.[A-Z]" "${files[@]}" || bad=1
    done
    return "$bad"
}

# The types that these files declare, as alternatives of a pattern.
types_in()
{
    sed -nE 's/^internal .*(class|record|struct|enum|interface) ([A-Z]\w*).*/\2/p' "$@" | paste -sd '|'
}

# What the product code must not call.  A Task.Delay needs a comment on its line
# or the line before: it is a timer, never a way to wait for something.
check_banned()
{
    local cs c hosted bad=0
    mapfile -t cs < <(sources '*.cs' -- src)
    mapfile -t c < <(sources '*.c' '*.h' -- shim)
    # These run inside PostgreSQL.
    mapfile -t hosted < <(printf '%s\n' "${cs[@]}" | grep -v '^src/PgRaft\.Cli/')
    no_match '\bThread\.(Sleep|SpinWait)|\bConsole\.|\bProcess\.(Start|GetCurrentProcess)|PosixSignalRegistration|ConsoleLifetime|NotImplementedException|Environment\.(Exit|FailFast)' "${hosted[@]}" || bad=1
    # OpenSSL is loaded by them, and where there is none the runtime ends the server's process.
    no_match 'System\.(Security\.Cryptography|Net\.Security)' \
        $(printf '%s\n' "${hosted[@]}" | grep -v '/Transport/Security/') || bad=1
    no_match '\b(strcpy|strcat|sprintf|gets|system)[ \t]*\(' "${c[@]}" || bad=1
    # These wait where there is no latch, or the postmaster may be gone.
    no_match '\b(pg_usleep|usleep|sleep|nanosleep)[ \t]*\(' \
        $(printf '%s\n' "${c[@]}" | grep -vE '/(programs|rejoin|sessions)\.c$') || bad=1
    no_match '\b(TODO|FIXME|XXX|HACK)\b' "${cs[@]}" $(sources '*.c' '*.h' '*.sql' -- shim) \
        pgraft--*.sql || bad=1
    [ ${#cs[@]} -eq 0 ] || awk '/Task\.Delay\(/ && !/\/\// && previous !~ /\/\// {
            print FILENAME ":" FNR ": Task.Delay without a comment"; bad = 1 }
        { previous = $0 } END { exit bad }' "${cs[@]}" || bad=1
    no_match '\b(Thread\.Sleep|usleep|pg_sleep)' $(sources '*.cs' -- tests) || bad=1
    return "$bad"
}

# C# writes files through Host/Files.cs in the program, and through Storage/ everywhere else.
# .NET's own calls do not flush, and File.Exists takes a file that it cannot look at for a missing one.
check_durable_files()
{
    local bad=0
    no_match '(^|[^.A-Za-z]|IO\.)File\.(Write|Append|Create|Move|Copy|Replace|OpenWrite)|\bDirectory\.Move|\bStreamWriter\b|\bFileMode\.(Create|Append|Truncate)' \
        $(sources '*.cs' -- src | grep -v '/PgRaft\.Consensus/Storage/') || bad=1
    no_match '(^|[^.A-Za-z]|IO\.)File\.Exists' $(sources '*.cs' -- src | grep -v '/PgRaft\.Cli/') || bad=1
    no_match '\b(Dll|Library)Import\b' $(sources '*.cs' -- src/PgRaft.Cli | grep -vE '/(Libc|MappedFiles|Compression)\.cs$') || bad=1
    return "$bad"
}

check_versions()
{
    no_match 'PG_VERSION_NUM' $(sources '*.c' '*.h' -- shim | grep -vE '/compat(_buffers)?\.h$')
}

code_files()
{
    sources '*.c' '*.h' '*.cs' -- shim src tests
}

check_function_length()
{
    code_files | xargs -r awk -f build/function-lengths.awk |
        awk -F '\t' -v max="$MAX_FUNCTION_LINES" \
            '$1 > max { printf "%s:%d: %d lines: %s\n", $2, $3, $1, $4; bad = 1 } END { exit bad }'
}

check_median_length()
{
    sources '*.c' '*.cs' -- shim src | xargs -r awk -f build/function-lengths.awk | sort -n |
        awk -v max="$MAX_MEDIAN_LINES" '{ n[NR] = $1 } END {
            median = n[int((NR + 1) / 2)]
            if (median > max) { print "median function length is " median " lines"; exit 1 } }'
}

check_file_length()
{
    { code_files; sources '*.sh' '*.awk' -- shim build tests docker; } | xargs -r wc -l |
        awk -v max="$MAX_FILE_LINES" \
            '$2 != "total" && $1 > max { print $2 ": " $1 " lines"; bad = 1 } END { exit bad }'
}

check_line_length()
{
    sources '*.cs' -- src tests | xargs -r awk -v max="$MAX_LINE_COLUMNS" \
        'length > max { print FILENAME ":" FNR ": " length " columns"; bad = 1 } END { exit bad }'
}

# A test's name is a sentence with underscores.
check_test_names()
{
    sources '*.cs' -- tests/PgRaft.{Cli,Consensus}.Tests | xargs -r awk '/^ *\[(Fact|Theory)/ { is_test = 1 }
        is_test && /^ *(public|internal) / {
            if (/(Task|void) [A-Za-z0-9]+\(/) { print FILENAME ":" FNR ": " $0; bad = 1 }
            is_test = 0 }
        END { exit bad }'
}

# Every file of code begins by saying what it is for.
check_headers()
{
    local file bad=0
    while read -r file; do
        head -n 40 "$file" | grep -qE '^[ \t]*(/\*|//|#[^!]| \*)' ||
            { echo "$file: no comment at its top"; bad=1; }
    done < <(sources '*.c' '*.h' '*.cs' '*.sh' -- shim src build)
    return "$bad"
}

check_top_level()
{
    local entry bad=0
    for entry in * .[!.]*; do
        case $entry in
            src | shim | tests | build | docker | docs | pgraft.control | pgraft--*.sql | Makefile | \
                PgRaft.sln | README.md | CONTRIBUTING.md | CHANGELOG.md | LICENSE | VERSION | global.json | \
                artifacts | .git | .github | .ci | .editorconfig | .gitignore | .gitattributes | .dockerignore) ;;
            *)
                git check-ignore -q "$entry" 2>/dev/null || { echo "$entry: does not belong at the top"; bad=1; }
                ;;
        esac
    done
    return "$bad"
}

# Links, and the words of the manual.
check_pages()
{
    awk -f build/check-pages.awk README.md CONTRIBUTING.md .github/*.md docs/*.md docs/*/*.md
}

# Compiles each C file for its warnings alone.
check_c_warnings()
{
    local include file bad=0
    include=$("$PG_CONFIG" --includedir-server) || return 1
    for file in $(sources '*.c' -- shim); do
        # On Linux, PGXS defines _GNU_SOURCE for every extension.
        gcc -std=gnu99 -D_GNU_SOURCE -O2 -Wall -Wextra -Werror -Wno-unused-parameter -Wno-sign-compare \
            -Wno-missing-field-initializers -fsyntax-only -I"$include" -Ishim -idirafter shim/stand-ins "$file" || bad=1
    done
    return "$bad"
}

# The shim is built also for a PostgreSQL that was configured in its source tree: its PGXS does not
# say where the sources of an extension are.
check_pgxs()
{
    local scratch pgxs commands bad=0
    scratch=$(mktemp -d) || return 1
    pgxs=$("$PG_CONFIG" --pgxs) || return 1
    cp -r "${pgxs%/src/makefiles/pgxs.mk}" "$scratch/pgxs"
    sed -i '/^VPATH = /d; /^VPATH =$/d' "$scratch/pgxs/src/Makefile.global"
    cat >"$scratch/pg_config" <<EOF
#!/bin/sh
[ "\$1" != --pgxs ] || { echo "$scratch/pgxs/src/makefiles/pgxs.mk"; exit; }
exec "$PG_CONFIG" "\$@"
EOF
    chmod +x "$scratch/pg_config"
    commands=$(MAKEFLAGS='' make -n -C "$scratch" -f "$PGRAFT_ROOT/Makefile" PGRAFT_SHIM_BUILD=1 with_llvm=no \
        PG_CONFIG="$scratch/pg_config") || bad=1
    grep -q 'gcc.*pgraft\.c' <<<"$commands" || bad=1
    rm -r "$scratch"
    return "$bad"
}

# Without SC2154: what is sourced uses variables of who sources it.
check_shell()
{
    local file bad=0
    while read -r file; do
        bash -n "$file" || bad=1
        if command -v shellcheck >/dev/null; then
            shellcheck -x -P build -S warning -e SC2154 "$file" || bad=1
        fi
        no_match $'^ *\t|[ \t]+$' "$file" || bad=1
    done < <(sources '*.sh' -- shim build tests docker; echo .ci/run)
    return "$bad"
}

# It works on a copy, because the linter writes a cache.  Ansible refuses a locale without UTF-8.
check_ansible()
{
    local scratch bad=0
    command -v ansible-lint >/dev/null || return 0
    scratch=$(mktemp -d) || return 1
    cp -R build/ansible "$scratch/"
    (cd "$scratch/ansible" && HOME=$scratch LC_ALL=C.UTF-8 ansible-lint --offline --nocolor --strict </dev/null) || bad=1
    rm -r "$scratch"
    return "$bad"
}

check_docker()
{
    build/check-docker.sh
}

# The workflows call only targets that exist.
check_workflows()
{
    local target bad=0 PATH=$PATH:$PGRAFT_ROOT/artifacts/tools/actionlint/bin
    ! command -v actionlint >/dev/null || actionlint .github/workflows/*.yml || bad=1
    for target in $(sed -nE 's/.*(run: make |target: \[)([a-z, -]+).*/\2/p' .github/workflows/*.yml | tr -d ,); do
        grep -q "^$target:" Makefile build/*.mk || { echo ".github/workflows: there is no target $target"; bad=1; }
    done
    return "$bad"
}

# Every entry point of the header is exported by the core.
check_abi_calls()
{
    local name bad=0
    for name in handshake start reload request_stop next_log next_order order_done; do
        grep -rqs --include='*.cs' "\"pgraft_core_$name\"" src/PgRaft.Native ||
            { echo "src/PgRaft.Native: no export pgraft_core_$name"; bad=1; }
    done
    return "$bad"
}

# What the mutations take out is still there, and so are the tests that must miss it.
check_mutations()
{
    tests/mutations/run.sh --check
}

# A test that was renamed would drop out of its list unseen.
check_test_lists()
{
    local list name bad=0
    for list in tests/everyday.txt tests/versions/*.txt; do
        for name in $(listed_tests "$list"); do
            sources "${name%.*}.cs" -- tests/PgRaft.Cluster.Tests | xargs -r cat | grep -c " ${name#*.}" >/dev/null ||
                { echo "$list: there is no test $name"; bad=1; }
        done
    done
    return "$bad"
}

# Builds for tests leave them out, unless build/test.sh says otherwise.  Layout and names are among what
# they check (.editorconfig).
check_analyzers()
{
    [ -z "${PGRAFT_IS_ANALYZED:-}" ] || return 0
    RunAnalyzers=true DOTNET_TieredPGO=0 dotnet build PgRaft.sln -c Release --nologo -v quiet \
        --artifacts-path "$PGRAFT_ROOT/artifacts/analyzed"
}

# What the analyzers do not check: line ends, the encoding, and the order of usings.
check_format()
{
    local bad=0
    local -a files
    mapfile -t files < <(sources '*.cs' -- src tests)
    LC_ALL=C no_match $'\r|^\xef\xbb\xbf' "${files[@]}" || bad=1
    LC_ALL=C.UTF-8 grep -naxv '.*' "${files[@]}" && bad=1
    LC_ALL=C grep -Pzl '[^\n]\z' "${files[@]}" | sed 's/$/: its last line does not end/' | grep . && bad=1
    LC_ALL=C awk -f build/using-order.awk "${files[@]}" || bad=1
    return "$bad"
}

run_check()
{
    local output
    if output=$("check_$1" 2>&1); then
        printf 'ok    %s\n' "$1"
    else
        printf 'FAIL  %s\n%s\n' "$1" "$(printf '%s\n' "$output" | head -n 40 | sed 's/^/      /')"
        return 1
    fi
}

main()
{
    local check bad=0
    if [ $# -eq 0 ]; then
        set -- "${CHECKS[@]}"
    fi
    for check in "$@"; do
        declare -F "check_$check" >/dev/null || die "no such check: $check"
        run_check "$check" || bad=$((bad + 1))
    done
    printf '%d passed, %d failed, 0 skipped\n' $(($# - bad)) "$bad"
    [ "$bad" -eq 0 ]
}

main "$@"
