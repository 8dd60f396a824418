#!/usr/bin/env bash
# Installs what the build needs with apt: the PostgreSQL server and
# its headers, a C compiler, make and zlib.  Says what it does; when everything
# is there it changes nothing and does not touch the network.  The .NET SDK comes
# from apt too, or from conda-forge or Microsoft into artifacts/dotnet, where make
# and the scripts find it.  Ends non-zero when something is still missing.
#
#   build/setup.sh [--bench]
#
# --bench also fetches etcd, which `make bench` compares with.  What tests need
# besides is fetched by test-tools.sh.  PGRAFT_DOTNET_MIRROR names a copy of
# Microsoft's folder of SDKs; the checksum is the same for it.

. "$(dirname "${BASH_SOURCE[0]}")/common.sh"
. "$PGRAFT_ROOT/build/apt.sh"

readonly DOTNET_MAJOR=11
readonly DOTNET_TREE=$PGRAFT_ROOT/artifacts/dotnet
readonly DOTNET_MIRROR=${PGRAFT_DOTNET_MIRROR:-https://builds.dotnet.microsoft.com/dotnet/Sdk}
readonly PG_OLDEST=14

have_server()
{
    local bindir
    bindir=$("$PG_CONFIG" --bindir 2>/dev/null) || return 1
    [ -x "$bindir/postgres" ] && [ -x "$bindir/initdb" ]
}

have_headers()
{
    local include pgxs
    include=$("$PG_CONFIG" --includedir-server 2>/dev/null) || return 1
    pgxs=$("$PG_CONFIG" --pgxs 2>/dev/null) || return 1
    [ -f "$include/postgres.h" ] && [ -f "$pgxs" ]
}

have_program_and_header()
{
    command -v gcc >/dev/null && printf '#include <%s>\n' "$1" |
        gcc -E -x c - >/dev/null 2>&1
}

# Newest version that apt offers with both server and headers, or the version
# already installed.
choose_version()
{
    local installed version
    if installed=$("$PG_CONFIG" --version 2>/dev/null); then
        installed=${installed#PostgreSQL }
        installed=${installed%%[!0-9]*}
    fi
    for version in ${installed:-} 19 18 17 16 15 14; do
        if apt-cache show "postgresql-server-dev-$version" >/dev/null 2>&1 &&
            apt-cache show "postgresql-$version" >/dev/null 2>&1; then
            printf '%s\n' "$version"
            return
        fi
    done
    return 1
}

packages_missing()
{
    local version=$1
    have_server || printf 'postgresql-%s\n' "$version"
    have_headers || printf 'postgresql-server-dev-%s\n' "$version"
    command -v gcc >/dev/null || printf 'gcc\n'
    have_program_and_header stdio.h || printf 'libc6-dev\n'
    command -v make >/dev/null || printf 'make\n'
    have_program_and_header zlib.h || printf 'zlib1g-dev\n'
}

everything_is_there()
{
    have_server && have_headers && command -v make >/dev/null &&
        have_program_and_header stdio.h && have_program_and_header zlib.h
}

install_what_is_missing()
{
    local version
    local -a packages
    command -v apt-get >/dev/null ||
        die "no apt-get here: install PostgreSQL $PG_OLDEST or later with its server headers, gcc, make and zlib's headers yourself"
    update_lists
    version=$(choose_version) || die "apt offers no PostgreSQL $PG_OLDEST or later"
    mapfile -t packages < <(packages_missing "$version")
    install_packages "${packages[@]}"
    everything_is_there ||
        die "still missing after the installation: $(packages_missing "$version" | tr '\n' ' ')"
}

fetch_etcd()
{
    local target=$PGRAFT_ROOT/artifacts/etcd
    if command -v etcd >/dev/null || [ -x "$target/usr/bin/etcd" ]; then
        return
    fi
    command -v apt-get >/dev/null || die "no apt-get here: install etcd yourself"
    unpack_packages "$target" etcd-server || die "cannot fetch etcd-server (apt-get update first?)"
}

check_version()
{
    local version
    version=$("$PG_CONFIG" --version)
    version=${version#PostgreSQL }
    [ "${version%%[!0-9]*}" -ge "$PG_OLDEST" ] ||
        die "$PG_CONFIG belongs to PostgreSQL $version; $PG_OLDEST or later is needed (set PG_CONFIG)"
    say "setup: PostgreSQL $version ($("$PG_CONFIG" --bindir))"
}

# As global.json asks for it.
dotnet_version()
{
    (cd "$PGRAFT_ROOT" && dotnet --version 2>/dev/null)
}

apt_offers_dotnet()
{
    command -v apt-get >/dev/null && { [ "$(id -u)" -eq 0 ] || command -v sudo >/dev/null; } || return 1
    apt-cache show "dotnet-sdk-$DOTNET_MAJOR.0" >/dev/null 2>&1
}

# Downloads too stay below the tree.
fetch_dotnet_with_conda()
{
    local conda=$1 status=0
    say "setup: fetching the .NET SDK $DOTNET_MAJOR from conda-forge into $DOTNET_TREE (170 MB; make distclean removes it)"
    rm -rf -- "$DOTNET_TREE"
    CONDA_PKGS_DIRS=$DOTNET_TREE.packages "$conda" create -y -q -p "$DOTNET_TREE" -c conda-forge --override-channels \
        "dotnet-sdk>=$DOTNET_MAJOR.0.100,<$((DOTNET_MAJOR + 1))" dotnet-aspnetcore >&2 || status=1
    rm -rf -- "$DOTNET_TREE.packages"
    [ "$status" -eq 0 ] || rm -rf -- "$DOTNET_TREE"
    use_dotnet_of_tree
    return "$status"
}

# The SDK itself needs the certificates and OpenSSL too, to fetch packages.
ensure_curl()
{
    command -v curl >/dev/null && [ -d /etc/ssl/certs ] && return
    command -v apt-get >/dev/null || return 1
    update_lists
    install_packages curl ca-certificates
}

# Nothing of the archive is unpacked before its checksum is right, and a half-unpacked SDK is never found.
fetch_dotnet_from_microsoft()
{
    local processor checksum name work=$DOTNET_TREE.new status=1
    processor=$(uname -m | sed 's/x86_64/x64/; s/aarch64/arm64/')
    read -r checksum name < <(grep -e "-linux-$processor.tar.gz\$" "$PGRAFT_ROOT/build/dotnet-sdk.sha512") || return 1
    ensure_curl || return 1
    say "setup: fetching $DOTNET_MIRROR/$name into $DOTNET_TREE (make distclean removes it)"
    rm -rf -- "$work" "$DOTNET_TREE"
    mkdir -p "$work/tree/lib/dotnet"
    if ! curl --fail --silent --show-error --location --retry 2 --connect-timeout 20 --speed-time 60 \
        --output "$work/sdk.tar.gz" "$DOTNET_MIRROR/$name"; then
        say "setup: the download has failed"
    elif [ "$(sha512sum <"$work/sdk.tar.gz")" != "$checksum  -" ]; then
        say "setup: the download does not have the checksum that Microsoft has published, and is deleted"
    elif tar -xzf "$work/sdk.tar.gz" --no-same-owner -C "$work/tree/lib/dotnet"; then
        mv -- "$work/tree" "$DOTNET_TREE" && status=0
    fi
    rm -rf -- "$work"
    use_dotnet_of_tree
    return "$status"
}

how_to_get_dotnet()
{
    cat <<TEXT
the .NET SDK $DOTNET_MAJOR is needed to build, and could not be fetched. Run this again, or set
PGRAFT_DOTNET_MIRROR to a copy of Microsoft's downloads, or unpack an SDK into
'$DOTNET_TREE/lib/dotnet', where make finds it.

To install it for the whole machine: https://learn.microsoft.com/dotnet/core/install/linux
TEXT
}

install_dotnet()
{
    local conda
    if apt_offers_dotnet && install_packages "dotnet-sdk-$DOTNET_MAJOR.0" && dotnet_version >/dev/null; then
        return
    fi
    for conda in micromamba mamba conda; do
        if command -v "$conda" >/dev/null && fetch_dotnet_with_conda "$conda"; then
            return
        fi
    done
    fetch_dotnet_from_microsoft || die "$(how_to_get_dotnet)"
    dotnet_version >/dev/null || die "the .NET SDK in $DOTNET_TREE does not run here: $(dotnet --version 2>&1)"
}

ensure_dotnet()
{
    dotnet_version >/dev/null || install_dotnet
    say "setup: .NET SDK $(dotnet_version) ($(command -v dotnet))"
}

main()
{
    if ! everything_is_there; then
        install_what_is_missing
    fi
    [ "${1:-}" != --bench ] || fetch_etcd
    check_version
    ensure_dotnet
}

main "$@"
