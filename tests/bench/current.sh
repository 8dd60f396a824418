# shellcheck shell=bash
# What a current read costs on the standby of an idle managed database, beside a plain read of the
# same row (pgbench -S). The two take turns, and medians are judged. Then the same beside writers,
# without a demand. To be sourced by run.sh.

readonly CURRENT_LIMIT_US=300 CURRENT_READERS=16 CURRENT_PERCENT=70 CURRENT_PAIRS=5

# The rate of a busy machine differs by a tenth from one second to the next.
readonly CURRENT_BUSY_PAIRS=15 CURRENT_WRITES=500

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

# file, clients, pairs: FILE_off and FILE_current as above, in an order that changes with each pair;
# FILE.share has the current rate of each pair in percent of the plain one.
measure_current_pairs()
{
    local pair turn
    local -a ways=(off current)
    for ((pair = 0; pair < $3; pair++)); do
        for turn in $((pair % 2)) $((1 - pair % 2)); do
            measure_current 12 "${ways[turn]}" "$2" -S "$1_${ways[turn]}"
        done
    done
    paste "$dir/$1_current.rate" "$dir/$1_off.rate" | awk '{ print int(100 * $1 / $2) }' >"$dir/$1.share"
}

# file
current_share()
{
    printf '%s %% of %s reads a second (pairs: %s to %s %%)' "$(percentile "$dir/$1.share" 50)" \
        "$(percentile "$dir/$1_off.rate" 50)" "$(percentile "$dir/$1.share" 0)" "$(percentile "$dir/$1.share" 100)"
}

# Questions flush the primary's WAL now, and readers wait for replay.
measure_beside_writers()
{
    local node writers
    for node in 11 12; do
        echo 'fsync = on' >>"$dir/node$node/postgresql.conf"
        sql "$node" 'SELECT pg_reload_conf()' >/dev/null
    done
    "$bindir/pgbench" -n -U postgres -h "$dir" -p "${pg_port[11]}" -c 4 -R "$CURRENT_WRITES" -M prepared -T 3600 -N \
        postgres >/dev/null 2>&1 &
    writers=$!
    measure_current_pairs written "$CURRENT_READERS" "$CURRENT_PAIRS"
    kill "$writers" || die "the writers have ended early"
}

judge_current()
{
    local trip plain current
    start_current_servers
    printf ';\n' >"$dir/empty.sql"
    measure_current 11 off 1 "--file=$dir/empty.sql" trip
    measure_current_pairs one 1 "$CURRENT_PAIRS"
    measure_current_pairs many "$CURRENT_READERS" "$CURRENT_BUSY_PAIRS"
    measure_beside_writers
    stop_current_servers
    trip=$(percentile "$dir/trip" 50)
    plain=$(percentile "$dir/one_off" 50)
    current=$(percentile "$dir/one_current" 50)
    judge "$current <= $plain + $trip + $CURRENT_LIMIT_US" \
        "a current read: $current us, a plain one $plain us; at most a round trip ($trip us) and $CURRENT_LIMIT_US us more"
    judge "$(percentile "$dir/many.share" 50) >= $CURRENT_PERCENT" \
        "$CURRENT_READERS current readers: $(current_share many); at least $CURRENT_PERCENT %"
    printf '        beside %d commits a second: %s\n' "$CURRENT_WRITES" "$(current_share written)"
}
