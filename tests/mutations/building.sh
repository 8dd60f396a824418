# shellcheck shell=bash disable=SC2154
# Builds the tests in a copy of the tree, and for each guard the files that differ without it. Sourced by run.sh.
#
# Several guards are built at once, so the sources of the copy stay as they are. Only those of the shim
# change, under a lock. A function that fails has printed the reason.

# Style is not the question here: a guard taken out may leave something unused. Unsafe code is
# allowed because what must not alias can be made to alias no other way.
readonly LENIENT=(--nologo -v q -p:TreatWarningsAsErrors=false -p:EnforceCodeStyleInBuild=false
    -p:RunAnalyzers=false -p:AllowUnsafeBlocks=true)

# The program has this text, and after it the number of the guard that is out.
readonly SWITCH=guard-that-is-out: NO_GUARD=0000000000

# guard: a number that stays the same when mutations.txt gets other guards.
number_of() {
    cksum <<<"${names[$1]}" | { read -r sum _ && printf '%010d' "$sum"; }
}

output_of() {
    printf '%s' "$work/tests/$1/bin/Release/net11.0"
}

# guard, directory: writes the guard's files without it there, by their paths in the tree.
take_out() {
    local j content file put LC_ALL=C
    for j in "${!edit_guard[@]}"; do
        [[ ${edit_guard[j]} -eq $1 ]] || continue
        file=$2/${edit_file[j]}
        [[ -f $file ]] || install -D -m 644 "$work/${edit_file[j]}" "$file"
        content=$(<"$file")
        [[ $content == *"${edit_find[j]}"* ]] || { echo "error: the text of \"${names[$1]}\" is not there" && return 1; }
        put=${edit_put[j]}
        [[ -z ${switched[$1]:-} ]] || put=$(sed -E "s/\bOUT\b/Mutation.IsOut($(number_of "$1"))/g" <<<"$put")
        printf '%s\n' "${content//"${edit_find[j]}"/"$put"}" >"$file"
    done
}

# A native build takes minutes, so one program has all guards that use OUT. The choice is written into
# its file, because not every process that starts it passes the environment on.
add_switches() {
    local i
    cat >"$work/src/PgRaft.Cli/Mutation.cs" <<EOF
internal static class Mutation
{
    public static bool IsOut(long guard) => long.Parse("$SWITCH$NO_GUARD"u8[${#SWITCH}..]) == guard;
}
EOF
    for i in "${!switched[@]}"; do
        take_out "$i" "$work"
    done
}

# MSBuild tells once how it calls the compiler for a library, so that a guard needs only the compiler.
note_compiler_call() {
    local -a build=(dotnet build "$work/src/$1" -c Release --no-dependencies "${LENIENT[@]}")
    "${build[@]}" -getProperty:RoslynTargetsPath >"$work/compiler"
    "${build[@]}" -t:Compile -p:NonExistentFile=none -p:SkipCompilerExecution=true -p:ProvideCommandLineArgs=true \
        -getItem:CscCommandLineArgs | sed -n 's/^ *"Identity": "\(.*\)",$/\1/p' | sed 's/\\u0022\|\\"/"/g; s/\\u002B/+/g' |
        grep -vE '^/(out|refout|doc|debug|embed|noconfig)|^/analyzer:.*(CodeStyle|NetAnalyzers|ILLink)' >"$work/$1.rsp"
}

build_shim() {
    PGRAFT_CPPFLAGS=-w COPT='-O0 -g0' make -s -C "$work" -j "$(nproc)" shim
}

# The user who runs the servers must reach the copy.
stage_servers() {
    chmod a+rx "$work"
    PGRAFT_STAGE=$work/stage "$top/build/stage.sh" >"$work/bindir"
    dotnet publish "$work/src/PgRaft.Cli" -c Debug --use-current-runtime -o "$work/program" "${LENIENT[@]}"
    cp "$work/program/pgraft" "$(<"$work/bindir")/"
}

# tests...: builds what all guards share.
build_shared() {
    local project
    tar -C "$top" --exclude={./artifacts,./.git,'./src/*/'{bin,obj},'./tests/PgRaft.*/'{bin,obj}} -c . | tar -C "$work" -x
    mkdir "$work"/{artifacts,guards,logs,passed,verdicts}
    [[ ! -d $top/artifacts/tools ]] || ln -s "$top/artifacts/tools" "$work/artifacts/tools"
    add_switches
    for project in $(projects_of "$@"); do
        dotnet build "$work/tests/$project" -c Release "${LENIENT[@]}" -clp:ErrorsOnly
    done
    for project in PgRaft.{Core,Consensus,Server}; do
        [[ ! -d $work/src/$project/bin ]] || note_compiler_call "$project"
    done
    [[ ! $* =~ $WITH_SERVERS ]] || stage_servers
}

# library, the guard's directory
compile_library() {
    local file changed=$2/src/$1
    cp "$work/$1.rsp" "$2/"
    while read -r file; do
        sed -i "s|^$file\$|$changed/$file|" "$2/$1.rsp"
    done < <(find "$changed" -type f -printf '%P\n')
    (cd "$work/src/$1" &&
        dotnet "$(<"$work/compiler")/bincore/csc.dll" -shared -noconfig -nologo "@$2/$1.rsp" "-out:$2/$1.dll")
}

# the guard's directory. The files that come back are newer than what was built without the guard.
compile_shim() {
    local status=0
    flock 9
    (cd "$1" && find shim -type f) | tar -C "$work" -cf "$1/originals.tar" -T -
    cp -r "$1/shim" "$work/"
    build_shim && cp "$work"/artifacts/shim/*/pgraft.so "$1/" || status=$?
    tar -C "$work" -xmf "$1/originals.tar"
    return "$status"
} 9>"$work/shim.lock"

# guard, directory. Some tests call the program's classes, and the others run it.
set_switch() {
    local file
    for file in "$work/program/pgraft" "$(output_of PgRaft.Cli.Tests)/pgraft.dll"; do
        LC_ALL=C sed "s/$SWITCH$NO_GUARD/$SWITCH$(number_of "$1")/" "$file" | install /dev/stdin "$2/${file##*/}"
    done
}

# guard, directory: builds the libraries or the program that differ without the guard into it.
build_without() {
    local library
    if [[ -n ${switched[$1]:-} ]]; then
        set_switch "$@"
        return
    fi
    take_out "$@" || return
    [[ ! -d $2/shim ]] || compile_shim "$2" || return
    for library in "$2"/src/*; do
        compile_library "${library##*/}" "$2" || return
    done
}
