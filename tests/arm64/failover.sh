#!/usr/bin/env bash
# Installs the package, sets up three servers, and kills the primary while a client writes.  After the
# failover and the rejoin, each server must have every acknowledged row.  run.sh runs it in a root.
#
#   failover.sh PACKAGE

set -Eeuo pipefail
cd /tmp

MAJOR=$(dpkg-deb -f "$1" Package | cut -d - -f 2)
readonly MAJOR DATA=/var/lib/postgresql/$MAJOR/s BIN=/usr/lib/postgresql/$MAJOR/bin

fail()
{
    tail -n 30 /var/log/postgresql/*.log last.out >&2 || :
    echo "FAILED: $*" >&2
    exit 1
}
trap 'fail "line $LINENO: $BASH_COMMAND"' ERR

# server, arguments of psql...
sql()
{
    runuser -u postgres -- "$BIN/psql" -qAtX -v ON_ERROR_STOP=1 -p "544$1" "${@:2}"
}

await()
{
    local end=$((SECONDS + 180))
    until "$@" >last.out 2>&1; do
        [ "$SECONDS" -lt "$end" ] || fail "not after 180 s: $*"
        sleep 1
    done
}

# server, first row, last row: a row is noted when its commit has returned.
write_rows()
{
    seq "$2" "$3" | sed 's/.*/INSERT INTO t VALUES (&);\n\\echo &/' | sql "$1" >>acknowledged
}

has_two_standbys()
{
    [ "$(sql 1 -c "SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'quorum'")" = 2 ]
}

find_new_primary()
{
    for primary in 2 3; do
        ! sql "$primary" -c 'INSERT INTO t VALUES (0)' || return 0
    done
    return 1
}

has_every_row()
{
    sql "$1" -c 'TABLE t' >present && ! grep -vxFf present acknowledged
}

dpkg --install "$1"
install -d -o postgres /run/postgresql

# The servers are not started before init and join, which would take qemu's arguments for theirs.
for n in 1 2 3; do
    pg_createcluster -p "544$n" "$MAJOR" "s$n" >/dev/null
done
join=$(pgraft init --address 127.0.0.1 -D "${DATA}1")
sql 1 -c 'SELECT version()' | grep aarch64
sql 1 -c 'CREATE TABLE t (i int)' -c "SELECT pgraft_configure_failover(failover_after => '10 s')" >/dev/null

# An emulated login can take so long that the primary counts as taking no connections, and would hand over.
pgraft pause 1h -D "${DATA}1"
$join -D "${DATA}2"
$join -D "${DATA}3"
await has_two_standbys

write_rows 1 1 1000000 2>/dev/null || : &
await grep -x 500 acknowledged
postmaster=$(head -n 1 "${DATA}1/postmaster.pid")
mapfile -t children < <(pgrep -P "$postmaster")

# A child may have ended meanwhile.
kill -KILL "$postmaster" "${children[@]}" || :
await sql 2 -c 'SELECT pgraft_maintenance(NULL)'
await find_new_primary
write_rows "$primary" 1000001 1000100

# This gives up waiting during a slow rewind, which goes on.  Debian's unit ignores its status too.
pg_ctlcluster "$MAJOR" s1 start || :
await pgraft status -D "$DATA$primary"
cat last.out
[ "$(sql 1 -c 'SELECT pg_is_in_recovery()')" = t ]
for n in 1 2 3; do
    await has_every_row "$n"
done
echo "Server $primary has taken over, and all three have the $(wc -l <acknowledged) acknowledged rows."
