#!/usr/bin/env bash
# Puts a pgbouncer that any user can run into a directory, for the demo, the tests and the benchmark.
#
#   build/pgbouncer.sh DIRECTORY
#
# It is the one that PGRAFT_PGBOUNCER names, an installed one, or Debian's.  That is only unpacked,
# below artifacts/tools, because its package would start a server.  Ends non-zero if there is none.

. "$(dirname "${BASH_SOURCE[0]}")/common.sh"
. "$PGRAFT_ROOT/build/apt.sh"

readonly TOOLS=$PGRAFT_ROOT/artifacts/tools

fetch()
{
    local -a packages
    command -v apt-get >/dev/null || return 1
    mapfile -t packages < <(apt-get install -s --no-install-recommends pgbouncer 2>/dev/null |
        sed -n 's/^Inst \([^ ]*\).*/\1/p')
    [ ${#packages[@]} -gt 0 ] && unpack_packages "$TOOLS" "${packages[@]}"
}

# A server's user may not be able to look into the tree, so the program and its libraries are copied.
copy_unpacked()
{
    local libraries
    libraries=$(printf '%s:' "$TOOLS"/usr/lib/*/)
    install -m 755 "$TOOLS/usr/sbin/pgbouncer" "$1/pgbouncer.real"
    LD_LIBRARY_PATH=${libraries%:} ldd "$1/pgbouncer.real" | sed -n 's/.* => \(.*\) (0x.*/\1/p' |
        while read -r library; do
            [[ $library != "$TOOLS"/* ]] || install -m 644 "$library" "$1"
        done
    printf '#!/bin/sh\nLD_LIBRARY_PATH=%q exec %q "$@"\n' "$1" "$1/pgbouncer.real" >"$1/pgbouncer"
    chmod 755 "$1/pgbouncer"
}

main()
{
    local installed
    install -d -m 755 "${1:?which directory?}"
    if installed=$(PATH=$PATH:/usr/sbin command -v "${PGRAFT_PGBOUNCER:-pgbouncer}"); then
        ln -sf "$(realpath "$installed")" "$1/pgbouncer"
    elif [ -z "${PGRAFT_PGBOUNCER:-}" ] && { [ -x "$TOOLS/usr/sbin/pgbouncer" ] || fetch; }; then
        copy_unpacked "$1"
    else
        die "there is no ${PGRAFT_PGBOUNCER:-pgbouncer}; install PgBouncer 1.18 or later"
    fi
}

main "$@"
