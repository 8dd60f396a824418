# shellcheck shell=bash
# Installs packages with apt, for the scripts that get what the build and the
# tests need.  To be sourced after common.sh; does nothing by itself.
#
# On failure: ends the script that called, with what to do.

readonly CLUSTER_CONF=/etc/postgresql-common/createcluster.d/pgraft.conf

run_as_root()
{
    if [ "$(id -u)" -eq 0 ]; then
        "$@"
    elif command -v sudo >/dev/null; then
        sudo "$@"
    else
        die "need root to run: $* (no sudo here; run build/setup.sh as root once)"
    fi
}

has_postgres_clusters()
{
    compgen -G '/etc/postgresql/*/*' >/dev/null
}

# The Debian package creates and starts a cluster "main" on port 5432 when it is
# installed.  Nobody asked for one: switch that off, unless this machine has
# PostgreSQL clusters already, whose owner decides.
avoid_default_cluster()
{
    if [ -f "$CLUSTER_CONF" ] || has_postgres_clusters; then
        return
    fi
    say "setup: $CLUSTER_CONF: create_main_cluster = false (no server is to start by itself)"
    run_as_root mkdir -p "$(dirname "$CLUSTER_CONF")"
    printf 'create_main_cluster = false\n' | run_as_root tee "$CLUSTER_CONF" >/dev/null
}

install_packages()
{
    say "setup: installing: $*"
    avoid_default_cluster
    run_as_root env DEBIAN_FRONTEND=noninteractive \
        apt-get install -y --no-install-recommends \
        -o Dpkg::Options::=--force-confold "$@" >&2
}

update_lists()
{
    say "setup: apt-get update"
    run_as_root apt-get update -q >&2 || say "setup: apt-get update failed; going on with the lists that are there"
}

# directory, package...: unpacked there only, because installed the packages would start servers that
# nobody asked for.
unpack_packages()
{
    local target=$1 work status=0
    shift
    say "setup: unpacking into $target: $*"
    work=$(mktemp -d /tmp/pgraft-packages.XXXXXX)
    (cd "$work" && apt-get download -q "$@" >&2) || status=1
    if [ "$status" -eq 0 ]; then
        mkdir -p "$target"
        find "$work" -name '*.deb' -exec dpkg-deb -x {} "$target" \; || status=1
    fi
    rm -rf -- "$work"
    return "$status"
}

# The settings that make apt reach this machine's mirrors, for a Debian that tests make.
mirror_options()
{
    apt-config dump | grep -E '^Acquire::(Check-|[a-z]+::(Proxy|Verify|Ca))' || :
}

# directory, arguments of apt-get...: as on a Debian without any package, from this machine's mirror.
apt_of_other_debian()
{
    apt-get -q -o Dir::Etc::SourceList="$1/sources.list" -o Dir::Etc::SourceParts=/nonexistent \
        -o Dir::State::Lists="$1/lists" -o Dir::State::Status=/dev/null -o Dir::Cache="$1" \
        -o APT::Sandbox::User=root -o Debug::NoLocking=true "${@:2}" >&2
}

# directory, suite...: gets their lists of packages for apt_of_other_debian.
list_other_debian()
{
    local mirror suite
    # shellcheck disable=SC2016
    mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Created-By: Packages' 'Label: Debian' | sed -n 1p)
    mkdir -p "$1"/{lists,archives}/partial || return
    for suite in "${@:2}"; do
        printf 'deb %s %s main\n' "$mirror" "$suite"
    done >"$1/sources.list"
    apt_of_other_debian "$1" update
}
