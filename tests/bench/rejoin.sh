#!/usr/bin/env bash
# Measures how long a cluster lacks its third server after a failover, beside a new copy of the
# same database. Three servers on this machine, set up by the program; the primary is killed under
# pgbench and started again. It must confirm commits again within its crash recovery plus the time
# of a `pgraft reinit`.
#
#   tests/bench/rejoin.sh [SCALE OF PGBENCH, default 150] [SECONDS OF LOAD, default 30]
#
# Scale 150 is 2.2 GB, and needs 16 GB in /tmp. PGRAFT_BINDIR names a PostgreSQL that has pgraft;
# without it the tree's build is staged. Ends with 1 when the demand is missed.

. "$(dirname "${BASH_SOURCE[0]}")/../../build/common.sh"

readonly SCALE=${1:-150} LOAD_SECONDS=${2:-30} PATIENCE_SECONDS=600
readonly CONFIRMING="SELECT count(*) = 2 FROM pg_stat_replication
    WHERE state = 'streaming' AND sync_state <> 'async' AND pg_current_wal_lsn() - flush_lsn < 1e6"
declare -A port
dir=
bindir=${PGRAFT_BINDIR:-}

finish()
{
    local node
    for node in 1 2 3; do
        [ ! -f "$dir/node$node/postmaster.pid" ] || control "$node" stop -m immediate || :
    done
    remove_server_dir "$dir"
    [ -n "${PGRAFT_BINDIR:-}" ] || remove_temporary_stage
}

# node, arguments
control()
{
    as_server_user "$bindir/pg_ctl" -s -D "$dir/node$1" -l "$dir/node$1.log" "${@:2}"
}

# node, arguments
program()
{
    as_server_user env "PATH=$bindir:$PATH" "$bindir/pgraft" "${@:2}" -D "$dir/node$1" 2>"$dir/program.err" ||
        die "pgraft $2: $(cat "$dir/program.err")"
}

# node, statement
sql()
{
    "$bindir/psql" -X -At -v ON_ERROR_STOP=1 -U postgres -h "$dir" -p "${port[$1]}" -c "$2" postgres
}

# question, nodes: waits until one of them answers with true, and prints which.
await()
{
    local node deadline=$((SECONDS + PATIENCE_SECONDS))
    while [ "$SECONDS" -lt "$deadline" ]; do
        for node in "${@:2}"; do
            [ "$(sql "$node" "$1" 2>/dev/null)" != t ] || { echo "$node"; return; }
        done
        sleep 0.1
    done
    die "no server has come to: $1"
}

# from, to
seconds_between()
{
    awk "BEGIN { printf \"%.1f\", $2 - $1 }"
}

start_cluster()
{
    local node invitation
    for node in 1 2 3; do
        port[$node]=$(free_port)
    done
    as_server_user "$bindir/initdb" -N -U postgres -A trust -D "$dir/node1" >/dev/null
    cat >>"$dir/node1/postgresql.conf" <<CONF
port = ${port[1]}
unix_socket_directories = '$dir'
max_wal_size = 2GB
log_checkpoints = on
log_line_prefix = '%n '
lc_messages = 'C'
CONF
    control 1 start
    "$bindir/pgbench" -i -q -s "$SCALE" -U postgres -h "$dir" -p "${port[1]}" postgres 2>/dev/null
    invitation=$(program 1 init --address 127.0.0.1 --raft-port "$(free_port)")
    program 1 config set failover_after=5s >/dev/null
    for node in 2 3; do
        # shellcheck disable=SC2086
        program "$node" ${invitation#*pgraft } --address 127.0.0.1 --port "${port[$node]}" \
            --raft-port "$(free_port)" >/dev/null
    done
    await "$CONFIRMING" 1 >/dev/null
}

kill_primary_under_load()
{
    local postmaster load
    postmaster=$(head -n 1 "$dir/node1/postmaster.pid")
    "$bindir/pgbench" -n -c 8 -T $((LOAD_SECONDS + 60)) -U postgres -h "$dir" -p "${port[1]}" postgres \
        >/dev/null 2>&1 &
    load=$!
    sleep "$LOAD_SECONDS"
    printf 'database %s, pg_wal %s\n' "$(sql 1 "SELECT pg_size_pretty(pg_database_size('postgres'))")" \
        "$(sql 1 'SELECT pg_size_pretty(sum(size)) FROM pg_ls_waldir()')"
    kill -STOP "$postmaster"
    # shellcheck disable=SC2046
    kill -KILL "$postmaster" $(pgrep -P "$postmaster")
    wait "$load" || :
}

main()
{
    local primary began recovered recovery rejoin copy
    if [ -z "$bindir" ]; then
        choose_stage
        trap remove_temporary_stage EXIT
        bindir=$("$PGRAFT_ROOT/build/stage.sh")
    fi
    dir=$(make_server_dir)
    trap finish EXIT
    start_cluster
    kill_primary_under_load
    primary=$(await "SELECT takes_writes AND NOT pg_is_in_recovery() FROM pgraft.database" 2 3)

    rm "$dir/node1.log"
    began=$(date +%s.%N)
    control 1 start --no-wait
    await "$CONFIRMING" "$primary" >/dev/null
    rejoin=$(seconds_between "$began" "$(date +%s.%N)")
    recovered=$(awk '/checkpoint complete|ready to accept/ { print $1; exit }' "$dir/node1.log")
    recovery=$(seconds_between "$began" "$recovered")
    awk -v began="$began" '/pgraft: (making|this server can)|redo done|started streaming/ {
        $1 = sprintf("%6.1f s", $1 - began); print substr($0, 1, 120) } /^pg_rewind/' "$dir/node1.log"

    await "SELECT state = 'healthy' FROM pgraft.database" "$primary" >/dev/null
    began=$(date +%s.%N)
    program 1 reinit --yes >/dev/null
    await "$CONFIRMING" "$primary" >/dev/null
    copy=$(seconds_between "$began" "$(date +%s.%N)")

    printf 'rejoin %s s; crash recovery %s s; reinit %s s\n' "$rejoin" "$recovery" "$copy"
    awk "BEGIN { exit !($rejoin <= $recovery + $copy) }" ||
        die "the rejoin has taken longer than crash recovery and reinit together"
}

main "$@"
