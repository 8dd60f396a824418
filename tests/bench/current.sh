# shellcheck shell=bash
# What a current read costs on the standby of an idle managed database, beside a plain read of the
# same row (pgbench -S). The two take turns, and medians are judged. To be sourced by run.sh.

readonly CURRENT_LIMIT_US=300 CURRENT_READERS=16 CURRENT_SHARE=0.7 CURRENT_PAIRS=5

# The servers are the nodes 11, the primary, and 12, beside those of servers.sh.
start_current_server()
{
    pg_port[$1]=$(free_port)
    raft_port[$1]=$(free_port)
    write_settings "$1" ''
    cat >>"$dir/node$1/postgresql.conf" <<CONF
listen_addresses = '127.0.0.1'
wal_log_hints = on
pgraft.cluster_id = 'current'
pgraft.data_dir = '$dir/member$1'
pgraft.replication_conninfo = 'user=postgres'
pgraft.manage_replication = on
CONF
    as_server_user "$bindir/pg_ctl" start -s -w -D "$dir/node$1" -l "$dir/node$1.log"
}

# node, statement
until_it_succeeds()
{
    local tries
    for ((tries = 0; tries < 300; tries++)); do
        ! sql "$1" "$2" >/dev/null 2>&1 || return 0
        sleep 0.1
    done
    sql "$1" "$2"
}

start_current_servers()
{
    as_server_user "$bindir/initdb" -N -U postgres -A trust -D "$dir/node11" >/dev/null
    start_current_server 11
    sql 11 'CREATE EXTENSION pgraft' >/dev/null
    "$bindir/pgbench" -i -q -U postgres -h "$dir" -p "${pg_port[11]}" postgres 2>/dev/null
    as_server_user "$bindir/pg_basebackup" -N -R -c fast -U postgres -h "$dir" -p "${pg_port[11]}" -D "$dir/node12"
    start_current_server 12
    sql 11 'SELECT pgraft_init()' >/dev/null
    until_it_succeeds 11 "SELECT pgraft_add_node(12, '127.0.0.1', ${raft_port[12]})"
    PGOPTIONS='-c pgraft.read_consistency=current' until_it_succeeds 12 'SELECT 1'
}

stop_current_servers()
{
    local node
    for node in 12 11; do
        if [ -f "$dir/node$node/postmaster.pid" ]; then
            as_server_user "$bindir/pg_ctl" stop -s -m immediate -D "$dir/node$node" || :
        fi
    done
}

# node, consistency, clients, script, file: adds the rate to FILE.rate, and the times to FILE.
measure_current()
{
    rm -f "$dir"/transactions.*
    PGOPTIONS="-c pgraft.read_consistency=$2" "$bindir/pgbench" -n -U postgres -h 127.0.0.1 -p "${pg_port[$1]}" \
        -c "$3" -j 2 -M prepared -T "$((SECONDS_PER_LINE / CURRENT_PAIRS + 2))" -l --log-prefix="$dir/transactions" \
        "$4" postgres >/dev/null 2>"$dir/pgbench.err" || die "$(tail -n 3 "$dir/pgbench.err")"
    count_transactions "$dir/$5" >>"$dir/$5.rate"
}

judge_current()
{
    local pair consistency trip plain current
    start_current_servers
    printf ';\n' >"$dir/empty.sql"
    measure_current 11 off 1 "--file=$dir/empty.sql" trip
    for ((pair = 0; pair < CURRENT_PAIRS; pair++)); do
        for consistency in off current; do
            measure_current 12 "$consistency" 1 -S "one_$consistency"
        done
        for consistency in off current; do
            measure_current 12 "$consistency" "$CURRENT_READERS" -S "many_$consistency"
        done
    done
    stop_current_servers
    trip=$(percentile "$dir/trip" 50)
    plain=$(percentile "$dir/one_off" 50)
    current=$(percentile "$dir/one_current" 50)
    judge "$current <= $plain + $trip + $CURRENT_LIMIT_US" \
        "a current read: $current us, a plain one $plain us; at most a round trip ($trip us) and $CURRENT_LIMIT_US us more"
    plain=$(percentile "$dir/many_off.rate" 50)
    current=$(percentile "$dir/many_current.rate" 50)
    judge "$current >= $CURRENT_SHARE * $plain" \
        "$CURRENT_READERS current readers: $current reads a second, $(calculate "$current / $plain") times the $plain of plain ones; at least $CURRENT_SHARE"
}
