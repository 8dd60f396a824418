# shellcheck shell=bash
# Shared by the scripts in build/: where things are, who runs PostgreSQL, free
# ports.  To be sourced, never executed; sets no trap and starts nothing.
#
# PostgreSQL refuses to run as root, so for root every server is run as the user
# `postgres`; anybody else runs servers as himself.

set -euo pipefail

PGRAFT_ROOT=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
PGRAFT_SERVER_USER=${PGRAFT_SERVER_USER:-postgres}
PG_CONFIG=${PG_CONFIG:-pg_config}

# SeaweedFS 4.12 to 4.20 keeps a core busy while it is idle (its issue 9045).
# shellcheck disable=SC2034
SEAWEEDFS=seaweedfs=4.09

say()
{
    printf '%s\n' "$*" >&2
}

die()
{
    say "$(basename "$0"): $*"
    exit 1
}

# The .NET SDK that build/setup.sh has fetched into the tree, if it had to.
use_dotnet_of_tree()
{
    local sdk=$PGRAFT_ROOT/artifacts/dotnet/lib/dotnet
    [ -x "$sdk/dotnet" ] || return 0
    export DOTNET_ROOT=$sdk PATH=$sdk:$PATH DOTNET_SYSTEM_GLOBALIZATION_INVARIANT=1
}
use_dotnet_of_tree

# Runs a command as the user that may run PostgreSQL, from a directory he may be
# in.
as_server_user()
{
    if [ "$(id -u)" -ne 0 ]; then
        "$@"
    else
        (cd / && runuser -u "$PGRAFT_SERVER_USER" -- "$@")
    fi
}

# Makes a temporary directory that the server's user owns; prints its name.
# Kept short: Unix socket paths end after 107 bytes.
make_server_dir()
{
    local dir
    dir=$(mktemp -d /tmp/pgraft.XXXXXX)
    if [ "$(id -u)" -eq 0 ]; then
        chown "$PGRAFT_SERVER_USER" "$dir"
    fi
    chmod 0711 "$dir"
    printf '%s\n' "$dir"
}

# Removes a directory of servers that were told to end.  `rm` fails where one still writes.
remove_server_dir()
{
    local deadline=$((SECONDS + 10))
    until rm -rf -- "$1" 2>/dev/null || [ "$SECONDS" -ge "$deadline" ]; do
        sleep 0.1
    done
    rm -rf -- "$1"
}

port_is_free()
{
    ! (exec 3<>"/dev/tcp/127.0.0.1/$1") 2>/dev/null
}

# Prints a port nobody listens on, below the kernel's range of ephemeral ports
# so that an outgoing connection does not take it in the meantime.
free_port()
{
    local port
    while :; do
        port=$((10000 + (RANDOM * 32768 + RANDOM) % 22000))
        if port_is_free "$port"; then
            printf '%s\n' "$port"
            return
        fi
    done
}

# True when the server's user can reach and read the directory.
server_user_can_read()
{
    as_server_user test -r "$1" -a -x "$1" 2>/dev/null
}

# Decides where the private PostgreSQL goes: PGRAFT_STAGE when the caller has
# one, artifacts/stage when the server's user can read the tree, and otherwise
# (a checkout under /root) a temporary directory, which the caller removes when
# PGRAFT_STAGE_IS_TEMPORARY is set.
choose_stage()
{
    PGRAFT_STAGE_IS_TEMPORARY=
    if [ -n "${PGRAFT_STAGE:-}" ]; then
        export PGRAFT_STAGE
        return
    fi
    mkdir -p "$PGRAFT_ROOT/artifacts"
    if server_user_can_read "$PGRAFT_ROOT/artifacts"; then
        PGRAFT_STAGE=$PGRAFT_ROOT/artifacts/stage
    else
        PGRAFT_STAGE=$(mktemp -d /var/tmp/pgraft-stage.XXXXXX)
        chmod 0755 "$PGRAFT_STAGE"
        PGRAFT_STAGE_IS_TEMPORARY=1
    fi
    export PGRAFT_STAGE
}

remove_temporary_stage()
{
    if [ -n "${PGRAFT_STAGE_IS_TEMPORARY:-}" ]; then
        rm -rf -- "$PGRAFT_STAGE" "$PGRAFT_STAGE-next" "$PGRAFT_STAGE-versions"
    fi
}

# The staged server's bin directory.
stage_bindir()
{
    printf '%s%s\n' "$PGRAFT_STAGE" "$("$PG_CONFIG" --bindir)"
}

# Prints the commit, and fails unless the tree is exactly that commit.
clean_commit()
{
    local changes
    [ -e "$PGRAFT_ROOT/.git" ] || die "this needs a commit, and $PGRAFT_ROOT is not a git checkout"
    changes=$(git -C "$PGRAFT_ROOT" status --porcelain) || exit
    [ -z "$changes" ] || die "these changes are not committed; commit or stash them:"$'\n'"$changes"
    git -C "$PGRAFT_ROOT" rev-parse HEAD
}

# The time of the commit, which all files of a source archive have.
source_time()
{
    git --git-dir="$PGRAFT_ROOT/.git" log -1 --format=%ct 2>/dev/null || stat -c %Y "$PGRAFT_ROOT/pgraft.control"
}

# Such as 1.4.0.
package_version()
{
    tr -d '[:space:]' <"$PGRAFT_ROOT/VERSION"
}

# That of the SQL script and of the image's tag, such as 1.4.
release_version()
{
    sed -n "s/^default_version = '\(.*\)'/\1/p" "$PGRAFT_ROOT/pgraft.control"
}
