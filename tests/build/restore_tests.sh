# shellcheck shell=bash disable=SC2154
# Builds of a release long after it was made.  Sourced by run.sh.

test_an_advisory_that_cannot_be_fetched_does_not_end_a_build()
{
    if ! command -v dotnet >/dev/null || [ ! -d "${NUGET_PACKAGES:-$HOME/.nuget/packages}/system.io.hashing" ]; then
        echo "no .NET SDK, or nothing built yet"
        exit 77
    fi
    copy_tree tree
    cat >tree/NuGet.config <<'XML'
<configuration>
    <packageSources>
        <clear />
        <add key="gone" value="https://127.0.0.1:9/index.json" />
    </packageSources>
</configuration>
XML
    succeed env NUGET_ENHANCED_MAX_NETWORK_TRY_COUNT=1 dotnet restore tree/src/PgRaft.Core
    [[ $output == *"warning NU1900"* ]] || fail "nothing was asked for"
}

# name/version, content hash: what NuGet writes for that package, beside the tools of a later SDK.
write_assets()
{
    printf '"%s": {\n  "sha512": "%s"\n},\n' "$1" "$2" Microsoft.NET.ILLink.Tasks/11.0.99 a \
        runtime.linux-arm64.Microsoft.DotNet.ILCompiler/11.0.99 b >assets.json
}

test_the_lock_refuses_another_package_but_not_another_sdk()
{
    local name version hash
    read -r name version hash < <(tail -n 1 "$PGRAFT_ROOT/build/packages.lock")
    write_assets "$name/$version" "$hash"
    succeed "$PGRAFT_ROOT/build/lock.sh" assets.json
    write_assets "$name/$version" "x$hash"
    refuse "$name $version x" "$PGRAFT_ROOT/build/lock.sh" assets.json
    write_assets "$name/99.0.0" "$hash"
    refuse 'build/lock.sh --update' "$PGRAFT_ROOT/build/lock.sh" assets.json
    echo '{}' >assets.json
    refuse 'names no package' "$PGRAFT_ROOT/build/lock.sh" assets.json
}
