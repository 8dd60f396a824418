# shellcheck shell=bash
# Gets the drivers that the tests of `pgraft uri` use and that apt cannot install here.  To be sourced
# by test-tools.sh, which sets TOOLS; does nothing by itself.
#
# On failure: each function ends non-zero, and begins again the next time.

readonly NODE_MAJOR=26
readonly NODE_DRIVERS=(pg@8.23.1 pg-copy-streams@7.0.0 postgres@4.4.0)
readonly NODE_FRAMEWORKS=(pg@8.23.1 knex@3.3.0 graphile-worker@0.18.1)

# Debian 12 has no pgx, and an asyncpg that cannot ask for the primary.  Go is large and pgx must be
# compiled, so only the long tests use these.
readonly DEBIAN_13_PACKAGES=(python3-asyncpg golang-go golang-github-jackc-pgx-v4-dev)

# directory, package...
fetch_from_npm()
{
    local target=$1
    shift
    if ! node -e "process.exit(+(parseInt(process.versions.node) < $NODE_MAJOR))" 2>/dev/null; then
        say "setup: the drivers are tested with Node.js $NODE_MAJOR or later; install it, for example from conda-forge"
        return 1
    fi
    [ "$(cat "$target/complete" 2>/dev/null)" != "$*" ] || return 0
    say "setup: fetching into $target: $*"
    mkdir -p "$target" &&
        npm install --prefix "$target" --save-exact --ignore-scripts --no-audit --no-fund "$@" >&2 &&
        printf '%s\n' "$*" >"$target/complete"
}

fetch_node_drivers()
{
    fetch_from_npm "$TOOLS/node" "${NODE_DRIVERS[@]}"
}

fetch_node_frameworks()
{
    fetch_from_npm "$TOOLS/frameworks" "${NODE_FRAMEWORKS[@]}"
}

# directory, release, package...: gets those packages and all that they need, the C library too.
unpack_other_debian()
{
    local work=$1/apt
    list_other_debian "$work" "$2" &&
        apt_of_other_debian "$work" install -y --download-only --no-install-recommends "${@:3}" &&
        printf '%s\0' "$work"/archives/*.deb | xargs -0 -I{} dpkg-deb -x {} "$1" &&
        rm -r -- "$work"
}

# directory, program below it: bin/PROGRAM runs it with the libraries there, also if it starts itself again.
wrap_program()
{
    # shellcheck disable=SC2016
    printf '%s\n' '#!/bin/sh' 'root=$(dirname "$(readlink -f "$0")")/.. && lib=$root/usr/lib/x86_64-linux-gnu' \
        'PYTHONHOME=$root/usr exec "$lib/ld-linux-x86-64.so.2" --argv0 "$0" --library-path "$lib" "$root/'"$2"'" "$@"' |
        install -D /dev/stdin "$1/bin/${2##*/}"
}

# Leaves the PgBouncer and the pgBackRest of Debian's unstable release in newest/bin, with only the
# libraries that they load.
fetch_newest_servers()
{
    local root=$TOOLS/newest all=$TOOLS/unstable lib=usr/lib/x86_64-linux-gnu program
    [ ! -x "$root/bin/pgbackrest" ] || return 0
    say "setup: unpacking into $root: the newest pgbouncer and pgbackrest"
    unpack_other_debian "$all" sid pgbouncer pgbackrest && mkdir -p "$root" || return
    for program in usr/sbin/pgbouncer usr/bin/pgbackrest; do
        (cd "$all" && "$lib/ld-linux-x86-64.so.2" --library-path "$lib" --list "$program" |
            grep -o "$lib/[^ ]*" | xargs cp -L --parents -t "$root" "$program") &&
            wrap_program "$root" "$program" || return
    done
    rm -r -- "$all"
}

# Leaves qemu/qemu-x86_64, which stands in for an old processor.  It is Debian 13's, because PostgreSQL
# crashes under that of Debian 12.  It is only unpacked, because an installation may register it with the kernel.
fetch_emulator()
{
    local root=$TOOLS/qemu work=$TOOLS/qemu/apt
    [ ! -x "$root/qemu-x86_64" ] || return 0
    say "setup: unpacking into $root: qemu-user"
    list_other_debian "$work" trixie &&
        (cd "$work" && apt_of_other_debian "$work" download qemu-user &&
            dpkg-deb --fsys-tarfile qemu-user_*.deb | tar -x ./usr/bin/qemu-x86_64) &&
        mv -- "$work/usr/bin/qemu-x86_64" "$root/" && rm -r -- "$work"
}

# Leaves python3 and pgx-client in debian-13/bin.
fetch_debian_13_drivers()
{
    local root=$TOOLS/debian-13 source=$PGRAFT_ROOT/tests/PgRaft.Cli.Tests/drivers/client.go go
    if [ ! -x "$root/bin/python3" ]; then
        say "setup: unpacking into $root: ${DEBIAN_13_PACKAGES[*]}"
        unpack_other_debian "$root" trixie "${DEBIAN_13_PACKAGES[@]}" &&
            wrap_program "$root" usr/bin/python3 || return
    fi
    go=$(readlink -f "$root/usr/lib/go")
    [ "$root/bin/pgx-client" -nt "$source" ] ||
        GOROOT=$go GOPATH=$root/usr/share/gocode GOCACHE=$root/go-cache GO111MODULE=off CGO_ENABLED=0 \
            "$go/bin/go" build -gcflags='all=-N -l' -o "$root/bin/pgx-client" "$source"
}
