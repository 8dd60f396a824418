# shellcheck shell=bash
# What the gate of a managed database costs a transaction, in instructions of the backend:
# valgrind counts them, so they are the same however busy the machine is. Two servers with the same
# data, one without pgraft and one that is managed. Their rates with pgbench are reported beside
# it, and not judged: they vary by more than the gate costs. To be sourced by run.sh.

readonly GATE_LIMIT_PERCENT=0.5 GATE_RUNS=${GATE_RUNS:-5} GATE_CLIENTS=4

# Options of pgbench: the smallest transaction that reads a table, and one that writes. Reads come
# first, on vacuumed data: clearing up after writes would cost them more than the gate.
readonly GATE_LOADS=(-S -N)
readonly FEW_TRANSACTIONS=500 MANY_TRANSACTIONS=2500

# name, statement
ask_gate_server()
{
    "$bindir/psql" -X -At -v ON_ERROR_STOP=1 -U postgres -h "$dir/$1" -c "$2" postgres
}

# Both have what a managed server has: the second is a copy that does not load pgraft.
prepare_gate_servers()
{
    [ ! -d "$dir/managed" ] || return 0
    as_server_user mkdir "$dir/managed" "$dir/plain"
    as_server_user "$bindir/initdb" -N -U postgres -A trust -D "$dir/managed/data" >/dev/null
    cat >>"$dir/managed/data/postgresql.conf" <<CONF
unix_socket_directories = '$dir/managed'
listen_addresses = ''
autovacuum = off
wal_log_hints = on
shared_preload_libraries = 'pgraft'
pgraft.node_id = 1
pgraft.port = $(free_port)
pgraft.address = '127.0.0.1'
pgraft.data_dir = '$dir/managed/pgraft'
pgraft.manage_replication = on
CONF
    as_server_user "$bindir/pg_ctl" start -s -w -D "$dir/managed/data" -l "$dir/managed/log"
    ask_gate_server managed 'CREATE EXTENSION pgraft' >/dev/null
    ask_gate_server managed 'SELECT pgraft_init()' >/dev/null
    until_gate_writes managed
    "$bindir/pgbench" -i -q -U postgres -h "$dir/managed" postgres 2>/dev/null
    ask_gate_server managed 'VACUUM FREEZE' >/dev/null
    as_server_user "$bindir/pg_ctl" stop -s -w -D "$dir/managed/data"
    as_server_user cp -a "$dir/managed/data" "$dir/plain/data"
    sed -i "/pgraft/d; s|'$dir/managed'|'$dir/plain'|" "$dir"/plain/data/postgresql{,.auto}.conf
    printf "unix_socket_directories = '%s'\n" "$dir/plain" >>"$dir/plain/data/postgresql.conf"
}

until_gate_writes()
{
    local tries
    for ((tries = 0; tries < 600; tries++)); do
        ! ask_gate_server "$1" 'CREATE TABLE written (); DROP TABLE written' >/dev/null 2>&1 || return 0
        sleep 0.1
    done
    die "the $1 server takes no writes: $(tail -n 3 "$dir/$1/log")"
}

# name, load, transactions: instructions of the backend that did them, which is the largest.
count_instructions()
{
    local backend postmaster before
    postmaster=$(head -n 1 "$dir/$1/data/postmaster.pid")
    before=$(pgrep -P "$postmaster")
    rm -f "$dir/$1"/count.*
    "$bindir/pgbench" -n "$2" -M prepared -c 1 -t "$3" --random-seed=1 -U postgres -h "$dir/$1" postgres \
        >/dev/null 2>&1 || die "pgbench failed on the $1 server"
    # Its count is written when it has ended, which is after pgbench.
    for backend in $(pgrep -P "$postmaster" | grep -vxF "$before"); do
        timeout 60 tail --pid="$backend" -s 0.1 -f /dev/null || die "a backend of the $1 server does not end"
    done
    # So is that of an earlier session, which may have been larger.
    for backend in $before; do
        rm -f "$dir/$1/count.$backend"
    done
    backend=$(find "$dir/$1" -name 'count.*' -exec sed -n 's/^\(totals\|summary\): //p' {} + | sort -n | tail -n 1)
    printf '%s\n' "${backend:-0}"
}

# name: instructions of one transaction, a line for each load
count_loads()
{
    local load few many
    as_server_user valgrind -q --tool=callgrind --callgrind-out-file="$dir/$1/count.%p" \
        "$bindir/postgres" -D "$dir/$1/data" 2>&1 | as_server_user tee -a "$dir/$1/log" >/dev/null &
    until_gate_writes "$1"
    ask_gate_server "$1" 'VACUUM FREEZE pgbench_accounts' >/dev/null
    for load in "${GATE_LOADS[@]}"; do
        few=$(count_instructions "$1" "$load" "$FEW_TRANSACTIONS")
        many=$(count_instructions "$1" "$load" "$MANY_TRANSACTIONS")
        printf '%s\n' "$(calculate "($many - $few) / ($MANY_TRANSACTIONS - $FEW_TRANSACTIONS)")"
    done
    as_server_user "$bindir/pg_ctl" stop -s -w -m fast -D "$dir/$1/data"
    wait $! || :
}

# mode
stop_gate_servers()
{
    local name
    for name in plain managed; do
        if [ -f "$dir/$name/data/postmaster.pid" ]; then
            as_server_user "$bindir/pg_ctl" stop -s -w -m "$1" -D "$dir/$name/data" || :
        fi
    done
}

# name: transactions a second
measure_gate_rate()
{
    local report
    report=$("$bindir/pgbench" -n -N -M prepared -c "$GATE_CLIENTS" -T "$SECONDS_PER_LINE" \
        -U postgres -h "$dir/$1" postgres 2>&1) || die "pgbench failed on the $1 server: $report"
    sed -n 's/^tps = \([0-9]*\).*/\1/p' <<<"$report"
}

# Without flushes, which would hide the gate. The servers take turns in going first.
judge_gate_rate()
{
    local run name
    local -a order=(plain managed) ratios=()
    local -A rates
    prepare_gate_servers
    for name in "${order[@]}"; do
        as_server_user "$bindir/pg_ctl" start -s -w -o -F -D "$dir/$name/data" -l "$dir/$name/log"
        until_gate_writes "$name"
        # To fill the caches.
        measure_gate_rate "$name" >/dev/null
    done
    for ((run = 0; run < GATE_RUNS; run++)); do
        for name in "${order[@]}"; do
            rates[$name]=$(measure_gate_rate "$name")
        done
        order=("${order[1]}" "${order[0]}")
        printf '%s transactions a second without pgraft, %s managed\n' \
            "${rates[plain]}" "${rates[managed]}"
        ratios+=("$(calculate "${rates[managed]} / ${rates[plain]}")")
    done
    stop_gate_servers fast
    mapfile -t ratios < <(printf '%s\n' "${ratios[@]}" | sort -n)
    printf 'the commit gate: %s times the rate without pgraft (pgbench -N, %s clients), ' \
        "${ratios[GATE_RUNS / 2]}" "$GATE_CLIENTS"
    printf 'median of %s pairs from %s to %s\n' "$GATE_RUNS" "${ratios[0]}" "${ratios[-1]}"
}

judge_gate()
{
    local run i percent
    local -a plain managed
    command -v valgrind >/dev/null || die "valgrind is not installed, which counts instructions"
    prepare_gate_servers
    for ((run = 0; run < GATE_RUNS; run++)); do
        count_loads plain >"$dir/gate_plain"
        count_loads managed >"$dir/gate_managed"
        mapfile -t plain <"$dir/gate_plain"
        mapfile -t managed <"$dir/gate_managed"
        for i in "${!GATE_LOADS[@]}"; do
            printf 'pgbench %s: %s instructions without pgraft, %s managed\n' \
                "${GATE_LOADS[i]}" "${plain[i]}" "${managed[i]}"
            printf '%s\n' "$(calculate "100 * (${managed[i]} / ${plain[i]} - 1)")" >>"$dir/gate_percent$i"
        done
    done
    for i in "${!GATE_LOADS[@]}"; do
        percent=$(sort -n "$dir/gate_percent$i" | sed -n "$((GATE_RUNS / 2 + 1))p")
        judge "$percent < $GATE_LIMIT_PERCENT" "the gate: $percent % more instructions a transaction (pgbench ${GATE_LOADS[i]}), median of $GATE_RUNS; under $GATE_LIMIT_PERCENT %"
    done
    judge_gate_rate
}
