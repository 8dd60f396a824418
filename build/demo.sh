#!/usr/bin/env bash
# Shows pgraft at work on three real PostgreSQL servers on this machine: a primary with two standbys,
# and a client that inserts rows all the time.  The primary is killed; another server takes over by
# itself; every row that was acknowledged is there; and the old primary comes back as a standby.
# Before that, where PgBouncer can be had, clients of a pooler get no error from switchovers.
#
# Every step is checked; the first that is not as it should be ends the demo with
# a non-zero status and the end of each server's log.  The servers live in a
# temporary directory and are gone afterwards, unless KEEP=1, which leaves them
# running, prints how to connect and how to stop them, and writes artifacts/demo.env
# for scripts.

. "$(dirname "${BASH_SOURCE[0]}")/common.sh"

readonly START_DEADLINE_MS=20000
readonly FAILOVER_DEADLINE_MS=20000
readonly REJOIN_DEADLINE_MS=30000
readonly ROWS_BEFORE=500
readonly ROWS_AFTER=500

KEEP=${KEEP:-0}
bindir=
dir=
client=
pooled_clients=
succeeded=
pg_port=()
raft_port=()

step()
{
    printf '\n%s\n' "$*"
}

tell()
{
    printf '    %s\n' "$*"
}

fail()
{
    printf '\n    FAILED: %s\n' "$*"
    exit 1
}

now_ms()
{
    local ns
    ns=$(date +%s%N)
    printf '%s\n' $((ns / 1000000))
}

# Seconds since a time in milliseconds, with two digits.
since()
{
    local ms=$(($(now_ms) - $1))
    printf '%d.%02d s' $((ms / 1000)) $((ms % 1000 / 10))
}

# Runs one statement on a node.
sql()
{
    "$bindir/psql" -X -At -q -v ON_ERROR_STOP=1 -U "$server_user" -h "$dir" -p "${pg_port[$1]}" \
        -d postgres -c "$2" 2>>"$dir/psql.err"
}

# Waits until a statement on a node answers as wanted; the interval only limits
# how often it is asked.
wait_until()
{
    local deadline=$(($(now_ms) + $1)) node=$2 wanted=$3 statement=$4 got=
    while [ "$(now_ms)" -lt "$deadline" ]; do
        if got=$(sql "$node" "$statement") && [ "$got" = "$wanted" ]; then
            return
        fi
        sleep 0.02
    done
    fail "node $node: $statement: still \"$got\" after $1 ms, wanted \"$wanted\""
}

pg_ctl_node()
{
    local node=$1
    shift
    as_server_user "$bindir/pg_ctl" "$@" -s -w -D "$dir/node$node" >>"$dir/pg_ctl.log" 2>&1
}

start_node()
{
    pg_ctl_node "$1" start -l "$dir/node$1.pgraft/server.log" || fail "server $1 does not start; see below"
}

# node, arguments: runs the program for that server.
pgraft()
{
    PGUSER=$server_user "$bindir/pgraft" "${@:2}" -D "$dir/node$1"
}

indented()
{
    sed 's/^./    &/'
}

create_database()
{
    as_server_user "$bindir/initdb" -N -A trust -U "$server_user" -D "$dir/node1" >/dev/null
    cat >>"$dir/node1/postgresql.conf" <<CONF
port = ${pg_port[1]}
unix_socket_directories = '$dir'
fsync = off				# the machine does not fail in this demo
shared_buffers = 16MB
CONF
}

stop_servers()
{
    local node
    [ ! -f "$dir/pooler/pooler.pid" ] || kill -9 "$(cat "$dir/pooler/pooler.pid")" 2>/dev/null || :
    for node in 1 2 3; do
        if [ -f "$dir/node$node/postmaster.pid" ]; then
            pg_ctl_node "$node" stop -m immediate || :
        fi
    done
}

show_logs()
{
    local node
    for node in 1 2 3; do
        [ -f "$dir/node$node.pgraft/server.log" ] || continue
        printf '\n--- end of the log of server %d\n' "$node"
        tail -n 15 "$dir/node$node.pgraft/server.log"
    done
}

finish()
{
    local status=$?
    trap - EXIT INT TERM
    stop_client
    stop_pooled_clients
    if [ -n "$dir" ]; then
        [ -n "$succeeded" ] || show_logs
        if [ -n "$succeeded" ] && [ "$KEEP" = 1 ]; then
            exit "$status"
        fi
        stop_servers
        remove_server_dir "$dir"
    fi
    remove_temporary_stage
    exit "$status"
}

choose_ports()
{
    local node
    for node in 1 2 3; do
        pg_port[node]=$(free_port)
        raft_port[node]=$(free_port)
    done
}

prepare()
{
    local began node
    began=$(now_ms)
    step "A primary and two standbys"
    choose_stage
    bindir=$("$PGRAFT_ROOT/build/stage.sh" 2>/dev/null) ||
        { "$PGRAFT_ROOT/build/stage.sh" >/dev/null; fail "no private PostgreSQL"; }
    dir=$(make_server_dir)
    choose_ports
    tell "$("$bindir/postgres" --version) with pgraft, in $dir"
    create_database
    step "pgraft init"
    pgraft 1 init --name demo --address 127.0.0.1 --raft-port "${raft_port[1]}" 2>&1 | tee "$dir/token" |
        indented || fail "node 1 has not begun a cluster"
    for node in 2 3; do
        step "pgraft join"
        pgraft "$node" join "127.0.0.1:${pg_port[1]}" --token-file "$dir/token" --port "${pg_port[node]}" \
            --raft-port "${raft_port[node]}" 2>&1 | indented || fail "node $node has not joined"
    done
    sql 1 'CREATE TABLE orders (id bigint PRIMARY KEY)' >/dev/null || fail "node 1: $(tail -n 3 "$dir/psql.err")"
    show_cluster 1
    step "Ready after $(since "$began"); a commit is acknowledged once a standby has it, too"
}

show_cluster()
{
    wait_until "$REJOIN_DEADLINE_MS" "$1" healthy 'SELECT state FROM pgraft.database'
    step "pgraft status"
    pgraft "$1" status | indented || :
}

stop_pooled_clients()
{
    [ -n "$pooled_clients" ] || return 0
    kill "$pooled_clients" 2>/dev/null || :
    wait "$pooled_clients" 2>/dev/null || :
    pooled_clients=
}

# node.  pgbench repeats nothing, and prints each error.
wait_for_visits()
{
    wait_until "$START_DEADLINE_MS" "$1" t "SELECT count(*) >= $(sql "$1" 'SELECT count(*) + 50 FROM visits') FROM visits"
    [ ! -s "$dir/pooled.err" ] || fail "a client of the pooler got an error: $(head -n 3 "$dir/pooled.err")"
}

switch_over_through_pooler()
{
    local node port
    if ! "$PGRAFT_ROOT/build/pgbouncer.sh" "$dir/bin" 2>/dev/null; then
        step "PgBouncer cannot be installed here, so the switchover through a pooler is left out"
        return
    fi
    port=$(free_port)
    sql 1 "CREATE ROLE app LOGIN PASSWORD 'demo'; CREATE TABLE visits (at timestamptz); GRANT INSERT ON visits TO app"
    step "pgraft join --pooler"
    PATH=$dir/bin:$PATH "$bindir/pgraft" join "127.0.0.1:${pg_port[1]}" --token-file "$dir/token" --pooler \
        --pool-mode transaction --port "$port" -D "$dir/pooler" 2>&1 | indented || fail "the pooler has not joined"
    step "Four clients write through the pooler, without retries"
    printf 'INSERT INTO visits VALUES (clock_timestamp());\n' >"$dir/visit.sql"
    PGPASSWORD=demo "$bindir/pgbench" -n -h 127.0.0.1 -p "$port" -U app -c 4 -R 200 -T 3600 -f "$dir/visit.sql" \
        postgres >/dev/null 2>"$dir/pooled.err" &
    pooled_clients=$!
    wait_for_visits 1
    for node in 2 1; do
        step "pgraft switchover --to $node"
        pgraft "$node" switchover --to "$node" 2>&1 | indented || fail "node $node has not taken over"
        wait_until "$REJOIN_DEADLINE_MS" "$node" healthy 'SELECT state FROM pgraft.database'
        wait_for_visits "$node"
    done
    stop_pooled_clients
    step "$(sql 1 "SELECT format('No error in %s transactions; the longest pause was %s s', count(*),
        round(extract(epoch FROM max(pause)), 2)) FROM (SELECT at - lag(at) OVER (ORDER BY at) AS pause FROM visits) v")"
}

# Numbers in a row, without an end: psql takes the next one when it has the answer to the last.
orders_from()
{
    local -i id=$1
    while printf "INSERT INTO orders VALUES (%d) RETURNING id, (extract(epoch FROM clock_timestamp()) * 1000)::bigint;\n" "$id"; do
        id+=1
    done 2>/dev/null
}

# Connects to whichever server takes writes, as any application can, and again when that ends. What
# the server acknowledged is in the file `acknowledged`: the number, and when.
insert_orders()
{
    local -i connection=0
    while [ ! -e "$dir/enough" ]; do
        connection+=1
        orders_from "${connection}000000" | "$bindir/psql" -X -At -q -F ' ' -v ON_ERROR_STOP=1 \
            "host=127.0.0.1,127.0.0.1,127.0.0.1 port=${pg_port[1]},${pg_port[2]},${pg_port[3]} user=$server_user dbname=postgres target_session_attrs=read-write connect_timeout=2" \
            >>"$dir/acknowledged" 2>>"$dir/client.err" || :
    done
}

stop_client()
{
    [ -n "$client" ] || return 0
    touch "$dir/enough"
    pkill -f "port=${pg_port[1]},${pg_port[2]},${pg_port[3]} " || :
    wait "$client" 2>/dev/null || :
    client=
}

acknowledged()
{
    wc -l <"$dir/acknowledged"
}

# how many more, the longest wait for one: a slow machine is no failure
wait_for_orders()
{
    local wanted=$(($(acknowledged) + $1)) seen=-1 count deadline
    while count=$(acknowledged) && [ "$count" -lt "$wanted" ]; do
        [ "$count" -eq "$seen" ] || seen=$count deadline=$(($(now_ms) + $2))
        [ "$(now_ms)" -lt "$deadline" ] || fail "no order was acknowledged for $2 ms: $(tail -n 3 "$dir/client.err")"
        sleep 0.02
    done
}

begin_orders()
{
    step "A client inserts orders, one after another"
    : >"$dir/acknowledged"
    insert_orders 2>/dev/null &
    client=$!
    wait_for_orders "$ROWS_BEFORE" "$START_DEADLINE_MS"
    tell "$(acknowledged) orders acknowledged so far"
}

# The longest time between two acknowledgements, in seconds.
longest_pause()
{
    awk 'NR > 1 && $2 - last > most { most = $2 - last } { last = $2 } END { printf "%.2f s", most / 1000 }' \
        "$dir/acknowledged"
}

kill_primary()
{
    local postmaster node
    step "Killing the primary: kill -9 for every process of node 1"
    postmaster=$(head -n 1 "$dir/node1/postmaster.pid")
    kill -9 "$postmaster" $(pgrep -P "$postmaster") 2>/dev/null || :
    wait_for_orders "$ROWS_AFTER" "$FAILOVER_DEADLINE_MS"
    for node in 2 3; do
        [ "$(sql "$node" 'SELECT pg_is_in_recovery()')" = t ] || primary=$node
    done
    tell "node $primary took over by itself; no order was acknowledged for $(longest_pause)"

    # Until the machine's first process has waited for it, no server starts in its directory.
    timeout "$((FAILOVER_DEADLINE_MS / 1000))" tail -s 0.05 --pid="$postmaster" -f /dev/null ||
        fail "the postmaster of node 1 has not ended"
}

# As a standby it follows until it is compared.
bring_back()
{
    local began
    began=$(now_ms)
    step "Starting node 1 again, as it is"
    start_node 1
    wait_until "$REJOIN_DEADLINE_MS" "$primary" standby 'SELECT role FROM pgraft.cluster WHERE node_id = 1'
    wait_until "$REJOIN_DEADLINE_MS" "$primary" 2 "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'"
    tell "it went back to where the others had left it (pg_rewind), and follows ($(since "$began"))"
    stop_client
    show_cluster "$primary"
}

compare()
{
    local node lost
    step "Comparing what was acknowledged with what is there"
    for node in "$primary" 1; do
        wait_until "$REJOIN_DEADLINE_MS" "$node" t "SELECT coalesce(max(id), 0) >= $(tail -n 1 "$dir/acknowledged" | cut -d ' ' -f 1) FROM orders"
        sql "$node" 'SELECT id FROM orders' | sort >"$dir/there"
        lost=$(cut -d ' ' -f 1 "$dir/acknowledged" | sort | comm -23 - "$dir/there" | wc -l)
        [ "$lost" -eq 0 ] || fail "node $node lacks $lost acknowledged orders"
        tell "node $node has all $(acknowledged) acknowledged orders"
    done
}

how_to_go_on()
{
    local node run=''
    [ "$(id -u)" -ne 0 ] || run="runuser -u $PGRAFT_SERVER_USER -- "
    mkdir -p "$PGRAFT_ROOT/artifacts"
    cat >"$PGRAFT_ROOT/artifacts/demo.env" <<ENV
PGRAFT_DEMO_PORTS="${pg_port[*]}"
PGRAFT_DEMO_DIRS="$dir/node1 $dir/node2 $dir/node3"
PGRAFT_DEMO_USER="$server_user"
ENV
    step "The cluster stays up. To connect to the primary, whichever server that is:"
    tell "$bindir/psql \"host=127.0.0.1,127.0.0.1,127.0.0.1 port=${pg_port[1]},${pg_port[2]},${pg_port[3]} user=$server_user dbname=postgres target_session_attrs=read-write\""
    printf '\nTo look at it:\n'
    tell "$bindir/pgraft status -D $dir/node1"
    printf '\nTo stop it and remove it:\n'
    [ ! -d "$dir/pooler" ] || tell "$bindir/pgraft remove --here --yes -D $dir/pooler"
    for node in 1 2 3; do
        tell "$run$bindir/pg_ctl stop -m immediate -D $dir/node$node"
    done
    tell "rm -rf $dir ${PGRAFT_STAGE_IS_TEMPORARY:+$PGRAFT_STAGE}"
}

main()
{
    local began
    if [ "$(id -u)" -eq 0 ]; then
        server_user=$PGRAFT_SERVER_USER
    else
        server_user=$(id -un)
    fi
    trap finish EXIT
    trap 'exit 130' INT TERM
    began=$(now_ms)
    prepare
    switch_over_through_pooler
    begin_orders
    kill_primary
    bring_back
    compare
    succeeded=1
    step "Everything as it should be ($(since "$began") in all)."
    if [ "$KEEP" = 1 ]; then
        how_to_go_on
    fi
}

main "$@"
