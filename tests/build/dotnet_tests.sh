# shellcheck shell=bash disable=SC2154
# Where the .NET SDK comes from on a machine without.  Sourced by run.sh.

# A conda that installs an SDK of one line.
make_conda()
{
    cat >bin/micromamba <<'SH'
#!/bin/sh
while [ "$1" != -p ]; do shift; done
mkdir -p "$2/lib/dotnet"
printf '#!/bin/sh\necho 11.0.100\n' >"$2/lib/dotnet/dotnet"
chmod +x "$2/lib/dotnet/dotnet"
SH
    chmod +x bin/micromamba
}

test_a_missing_dotnet_sdk_is_fetched_into_the_tree_and_found_there()
{
    make_built_tree
    rm -f bin/{apt-get,micromamba,mamba,conda}
    export PGRAFT_DOTNET_MIRROR=file://$PWD/nothing
    refuse "'$PWD/tree/artifacts/dotnet/lib/dotnet', where make finds it" make -C tree setup
    [ ! -e tree/artifacts/dotnet ] || fail "something was left"
    make_conda
    succeed make -C tree setup
    [[ $output == *"from conda-forge into $PWD/tree/artifacts/dotnet"* ]] || fail "it was not said"
    rm bin/micromamba
    touch tree/src/PgRaft.Core/PgRaft.Core.csproj
    succeed make -C tree core
    [[ $output == *"dotnet publish"* ]] || fail "it was not used"
    succeed make -C tree clean
    succeed make -C tree setup
    succeed make -C tree distclean
    [ ! -e tree/artifacts ] || fail "distclean has left something"
}

# Stands for Microsoft's downloads: each archive that the tree lists is an SDK of one line.
make_mirror()
{
    local name
    mkdir sdk
    printf '#!/bin/sh\necho 11.0.100\n' | install /dev/stdin sdk/dotnet
    while read -r _ name; do
        mkdir -p "mirror/${name%/*}"
        tar -czf "mirror/$name" -C sdk .
    done < <(grep -v '^#' tree/build/dotnet-sdk.sha512)
    export PGRAFT_DOTNET_MIRROR=file://$PWD/mirror
}

test_without_conda_the_sdk_comes_from_its_maker_and_only_with_the_published_checksum()
{
    make_built_tree
    rm -f bin/{apt-get,micromamba,mamba,conda}
    make_mirror
    refuse 'does not have the checksum that Microsoft has published' make -C tree setup
    ! compgen -G 'tree/artifacts/dotnet*' || fail "something was left"
    (cd mirror && sha512sum -- */*) >tree/build/dotnet-sdk.sha512
    succeed make -C tree setup
    [[ $output == *".NET SDK 11.0.100 ($PWD/tree/artifacts/dotnet/lib/dotnet/dotnet)"* ]] || fail "it is not used"
    rm -r mirror
    succeed make -C tree setup
}

test_an_sdk_that_does_not_run_is_not_called_installed()
{
    make_built_tree
    rm -f bin/{apt-get,micromamba,mamba,conda}
    make_mirror
    printf '#!/bin/sh\necho no libstdc++ >&2; exit 1\n' >sdk/dotnet
    find mirror -type f -exec tar -czf {} -C sdk . \;
    (cd mirror && sha512sum -- */*) >tree/build/dotnet-sdk.sha512
    refuse 'does not run here: no libstdc++' make -C tree setup
}

test_the_demo_names_its_steps_and_shows_the_compiler_only_when_that_fails()
{
    make_built_tree
    ln -sf /bin/true tree/build/setup.sh
    printf '#!/bin/sh\necho the demo runs\n' >tree/build/demo.sh
    rm tree/artifacts/shim/*/pgraft.so
    succeed make --no-print-directory -C tree demo
    [ "$(grep -v '^Building ' <<<"$output")" = 'the demo runs' ] || fail "it shows more than its steps"
    echo '#error a mistake' >tree/shim/shared/answers.c
    refuse 'a mistake' make -C tree demo
    [[ $output != *'the demo runs'* ]] || fail "it has continued"
}
