#!/usr/bin/env bash
# Finds or gets a PostgreSQL of a major version, with its server headers, and
# prints the path of its pg_config as its only line on standard output.
#
#	build/postgres.sh VERSION		(14 to 19)
#
# In this order: what the machine has (PG_CONFIG, pg_config on the path, Debian's
# and Red Hat's places), the distribution's package where apt offers one and
# would not start a server with it, conda-forge's, and for the newest version that
# of Debian's unstable or experimental suite.  The last two are put below
# artifacts/postgres, or below PGRAFT_POSTGRES_CACHE, which several trees may share.
# Debian's runs only for users who can read that place.

. "$(dirname "${BASH_SOURCE[0]}")/common.sh"
. "$PGRAFT_ROOT/build/apt.sh"

readonly OLDEST=14 NEWEST=19
readonly CACHE=${PGRAFT_POSTGRES_CACHE:-$PGRAFT_ROOT/artifacts/postgres}

# pg_config, version: whether it belongs to a whole installation of that version.
is_complete()
{
    local version
    version=$("$1" --version 2>/dev/null) || return 1
    version=${version#PostgreSQL }
    [ "${version%%[!0-9]*}" = "$2" ] && [ -x "$("$1" --bindir)/postgres" ] &&
        [ -f "$("$1" --includedir-server)/postgres.h" ] && [ -f "$("$1" --pgxs)" ]
}

find_installed()
{
    local candidate
    for candidate in "$PG_CONFIG" pg_config "/usr/lib/postgresql/$1/bin/pg_config" \
        "/usr/pgsql-$1/bin/pg_config"; do
        if is_complete "$candidate" "$1"; then
            command -v "$candidate"
            return
        fi
    done
    return 1
}

is_root_or_may_be()
{
    [ "$(id -u)" -eq 0 ] || { command -v sudo && sudo -n true; } >/dev/null 2>&1
}

# A server package starts a server of its own, unless that is switched off.  On a machine that has
# PostgreSQL nobody wants one more for a build.
starts_no_server()
{
    if [ -f "$CLUSTER_CONF" ]; then
        grep -qE '^ *create_main_cluster *= *(false|off|no|0)' "$CLUSTER_CONF"
    else
        ! has_postgres_clusters
    fi
}

install_with_apt()
{
    command -v apt-get >/dev/null && is_root_or_may_be && starts_no_server || return 1
    apt-cache show bash >/dev/null 2>&1 || update_lists
    apt-cache show "postgresql-$1" "postgresql-server-dev-$1" >/dev/null 2>&1 || return 1
    install_packages "postgresql-$1" "postgresql-server-dev-$1"
}

find_conda()
{
    local tool
    for tool in micromamba mamba conda; do
        if command -v "$tool"; then
            return
        fi
    done
    return 1
}

# version, directory
install_with_conda()
{
    local conda
    conda=$(find_conda) || return 1
    say "postgres: installing conda-forge's PostgreSQL $1 in $2"
    rm -rf -- "$2"
    "$conda" create -q -y -p "$2" --override-channels -c conda-forge "postgresql=$1" >&2
}

# version, directory: only PostgreSQL comes from the experimental suite, and its headers come without
# the compilers that their package asks for.  This machine's apt learns nothing of either suite.
unpack_from_debian()
{
    local work=$2/apt
    local -a apt=(apt_of_other_debian "$work" -o Dir::Etc::Preferences="$work/preferences")
    list_other_debian "$work" sid experimental &&
        printf 'Package: src:postgresql-%s\nPin: version *\nPin-Priority: 990\n' "$1" >"$work/preferences" &&
        "${apt[@]}" install -y --download-only --no-install-recommends "postgresql-$1" patchelf &&
        (cd "$work/archives" && "${apt[@]}" download "postgresql-server-dev-$1" libpq-dev) &&
        printf '%s\0' "$work"/archives/{lib,zlib,patchelf,postgresql*-"$1"_}*.deb | xargs -0 -I{} dpkg-deb -x {} "$2" &&
        rm -r -- "$work"
}

# version, directory: the programs need a newer C library than this machine may have, so they are given
# the unpacked one.  A wrapper would not do, because a postmaster executes its own file again.
install_from_debian()
{
    local home=usr/lib/postgresql/$1 libraries loader program
    [ "$1" -eq "$NEWEST" ] && command -v apt-get >/dev/null || return 1
    say "postgres: unpacking Debian's PostgreSQL $1 in $2"
    rm -rf -- "$2"
    unpack_from_debian "$1" "$2" && loader=$(compgen -G "$2/usr/lib/*/ld-linux*") || return 1
    libraries=$(dirname "$loader")
    for program in "$2/$home"/{bin,lib/pgxs/src/test/{regress,isolation}}/*; do
        [ "$(head -c 2 "$program")" != '#!' ] || continue
        "$loader" --library-path "$libraries" "$2/usr/bin/patchelf" --set-interpreter "$loader" \
            --force-rpath --set-rpath "$libraries" "$program" || return 1
    done

    # This machine's compiler may lack the warnings and typeof_unqual of Debian's, and its C library strlcpy.
    sed -i '/^CFLAGS *=/s/ -W[^ ]*//g' "$2/$home/lib/pgxs/src/Makefile.global" &&
        sed -i '/define HAVE_DECL_STRLC/s/1$/0/; /define HAVE_TYPEOF_UNQUAL/d' \
            "$2/usr/include/postgresql/$1/server/pg_config.h" &&
        ln -s "$home/bin" "$2/bin"
}

# What was interrupted is begun again: the file `complete` is made last.
install_privately()
{
    local target=$CACHE/$1
    if [ ! -f "$target/complete" ]; then
        install_with_conda "$1" "$target" || install_from_debian "$1" "$target" || return 1
        touch "$target/complete"
    fi
    printf '%s\n' "$target/bin/pg_config"
}

main()
{
    local version=${1:-} lock
    [[ $version =~ ^[0-9]+$ ]] && [ "$version" -ge "$OLDEST" ] && [ "$version" -le "$NEWEST" ] ||
        die "which version? pgraft supports PostgreSQL $OLDEST to $NEWEST"
    if find_installed "$version"; then
        return
    fi
    mkdir -p "$CACHE"
    exec {lock}>"$CACHE/$version.lock"
    flock "$lock"
    if install_with_apt "$version" && find_installed "$version"; then
        return
    fi
    install_privately "$version" ||
        die "no PostgreSQL $version here: install it with its server headers and set PG_CONFIG to its pg_config, or install micromamba (https://mamba.readthedocs.io), which gets it from conda-forge"
}

main "$@"
