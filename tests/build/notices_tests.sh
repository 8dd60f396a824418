# shellcheck shell=bash disable=SC2154
# The licences that ship with the core library.  Sourced by run.sh.

# name, licence expression: a package as it lies in the cache of NuGet, with one library.
make_package()
{
    mkdir -p "cache/$1/1.0/lib"
    cat >"cache/$1/1.0/$1.nuspec" <<XML
<package>
    <id>$1</id>
    <version>1.0</version>
    <license type="expression">$2</license>
    <copyright>Copyright of $1</copyright>
</package>
XML
    printf -- '-r:%s\n' "$PWD/cache/$1/1.0/lib/$1.dll" >>linked.rsp
}

test_the_notices_have_the_licence_of_every_linked_package_once()
{
    make_package Alpha MIT
    make_package Beta Apache-2.0
    make_package Gamma Apache-2.0
    printf 'the same words\r\n' >cache/Beta/1.0/LICENSE.txt
    printf 'the same words\n' >cache/Gamma/1.0/License
    printf 'notices of Gamma\n' >cache/Gamma/1.0/THIRD-PARTY-NOTICES.TXT
    succeed "$PGRAFT_ROOT/build/notices.sh" notices linked.rsp
    output=$(cat notices)
    [[ $output == *$'\nAlpha 1.0\n'*'Copyright of Alpha'*'Permission is hereby granted'* ]] || fail "Alpha"
    [[ $output == *$'\nBeta 1.0\nGamma 1.0\n'*'the same words'* ]] || fail "Beta and Gamma"
    [[ $output == *'notices of Gamma'* ]] || fail "Gamma's notices"
    [ "$(grep -c 'the same words' notices)" -eq 1 ] || fail "twice"
}

test_a_linked_package_without_a_licence_ends_the_build()
{
    make_package Alpha MIT
    make_package Beta Apache-2.0
    refuse 'Beta 1.0 is linked into pgraft and has no licence' "$PGRAFT_ROOT/build/notices.sh" notices linked.rsp
    [ ! -e notices ] || fail "there are notices"
    printf '%s\n' "$PWD/elsewhere/libx.a" >linked.rsp
    refuse 'belong to no package' "$PGRAFT_ROOT/build/notices.sh" notices linked.rsp
}

# What NuGet has resolved for the core, and what runs without being compiled into it.
resolved_packages()
{
    awk -F '"' '/^  "libraries"/ { exit }
        /^      "[^"]+\/[0-9][^"]*": \{/ { name = $2; type = "" }
        /^        "type"/ { type = $4 }
        /^        "runtime": \{/ && type == "package" { sub("/", " ", name); print name }' "$1" | sort -u
}

test_the_notices_name_every_package_that_nuget_resolved_for_the_core()
{
    local name packages
    local assets=$PGRAFT_ROOT/src/PgRaft.Native/obj/project.assets.json notices=$PGRAFT_ROOT/artifacts/core/THIRD-PARTY-NOTICES
    if [ ! -f "$assets" ] || [ ! -f "$notices" ]; then
        echo "the core is not built"
        exit 77
    fi
    packages=$(resolved_packages "$assets")
    [[ $packages == *DotNext.Net.Cluster* ]] || fail "not read: $packages"
    while read -r name; do
        grep -qxF "$name" "$notices" || fail "$name is not in the notices"
    done <<<"$packages"
    grep -q '^Microsoft.NETCore.App.Runtime.NativeAOT' "$notices" || fail "the runtime is not in the notices"
    grep -q '^License notice for Brotli' "$notices" || fail "the runtime's own notices are missing"
}
