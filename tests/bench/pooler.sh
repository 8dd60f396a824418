#!/usr/bin/env bash
# Compares pgbench through a pooler with the same PgBouncer configured by hand, on one server.  Both
# pool transactions and use TLS on both sides.  They take turns, and the median of the pairs is judged.
# The pooler's questions go on during both turns, so their processor time is shown by itself.  That of
# each PgBouncer for a read depends less on what else the machine does than the rate.
#
#   tests/bench/pooler.sh [SECONDS PER RUN, default 2] [PAIRS, default 41]
#
# Ends with 1 when the pooler has less than 95 % of the other's rate.  Everything must be built first.

. "$(dirname "${BASH_SOURCE[0]}")/../../build/common.sh"

readonly RUN_SECONDS=${1:-2} PAIRS=${2:-41} CLIENTS=8 LEAST_PERCENT=95
export PGPASSWORD=bench
dir=
bindir=

finish()
{
    local file
    for file in "$dir/pooler/pooler.pid" "$dir/by-hand.pid"; do
        [ ! -f "$file" ] || kill -9 "$(cat "$file")" || :
    done
    as_server_user "$bindir/pg_ctl" stop -s -m immediate -D "$dir/data" || :
    remove_server_dir "$dir"
    remove_temporary_stage
}

start_server()
{
    as_server_user "$bindir/initdb" -N -U postgres --auth-local=trust --auth-host=scram-sha-256 -D "$dir/data" >/dev/null
    printf "port = %d\nunix_socket_directories = '%s'\n" "$server_port" "$dir" >>"$dir/data/postgresql.conf"
    PGUSER=postgres "$bindir/pgraft" init --address 127.0.0.1 --raft-port "$(free_port)" -D "$dir/data" \
        >"$dir/token" 2>"$dir/init.log" || die "$(cat "$dir/init.log")"
    "$bindir/pgbench" -i -q -U postgres -h "$dir" -p "$server_port" postgres 2>/dev/null
    "$bindir/psql" -X -q -U postgres -h "$dir" -p "$server_port" \
        -c "CREATE ROLE app LOGIN PASSWORD '$PGPASSWORD' IN ROLE pg_read_all_data"
}

start_poolers()
{
    "$PGRAFT_ROOT/build/pgbouncer.sh" "$dir/bin"
    PATH=$dir/bin:$PATH "$bindir/pgraft" join "127.0.0.1:$server_port" --token-file "$dir/token" --pooler \
        --pool-mode transaction --port "${port[0]}" -D "$dir/pooler" >"$dir/join.log" 2>&1 || die "$(cat "$dir/join.log")"
    cat >"$dir/by-hand.ini" <<INI
[databases]
* = host=127.0.0.1 port=$server_port
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = ${port[1]}
unix_socket_dir =
pidfile = $dir/by-hand.pid
logfile = $dir/by-hand.log
pool_mode = transaction
auth_type = scram-sha-256
auth_file = $dir/pooler/users.txt
client_tls_sslmode = prefer
client_tls_cert_file = $dir/pooler/pooler.crt
client_tls_key_file = $dir/pooler/pooler.key
server_tls_sslmode = require
INI
    chmod 644 "$dir/by-hand.ini"
    as_server_user "$dir/bin/pgbouncer" -q -d "$dir/by-hand.ini"
    until ! port_is_free "${port[1]}"; do
        sleep 0.05
    done
}

# port: prints the number of reads, and their rate.
measure()
{
    "$bindir/pgbench" -n -S -U app -h 127.0.0.1 -p "$1" -c "$CLIENTS" -j 2 -T "$RUN_SECONDS" postgres |
        sed -n 's/^\(number of transactions actually processed:\|tps =\) \([0-9]*\).*/\2/p' | paste -s
}

# pid...: the processor time that they have had.
microseconds()
{
    local pid
    for pid in "$@"; do
        sed 's/.*) //' "/proc/$pid/stat"
    done | awk -v hertz="$(getconf CLK_TCK)" '{ ticks += $12 + $13 } END { printf "%.0f\n", ticks * 1e6 / hertz }'
}

# rank: of the pairs' percentages, from the lowest.
ranked()
{
    sort -n "$dir/pairs" | sed -n "$1s/ .*//p"
}

main()
{
    local pair turn server_port median before count began own_before
    local -a port rates bouncer own reads=(0 0) spent=(0 0)
    choose_stage
    bindir=$("$PGRAFT_ROOT/build/stage.sh")
    dir=$(make_server_dir)
    trap finish EXIT
    server_port=$(free_port)
    port=("$(free_port)" "$(free_port)")
    start_server
    start_poolers
    own=("$(cat "$dir/pooler/pooler.pid")" "$("$bindir/psql" -X -At -U postgres -h "$dir" -p "$server_port" \
        -c "SELECT pid FROM pg_stat_activity WHERE application_name LIKE 'pgraft pooler:%' LIMIT 1")")
    bouncer=("$(pgrep -P "${own[0]}")" "$(cat "$dir/by-hand.pid")")

    # Neither is measured while it fills its pool.
    measure "${port[0]}" >/dev/null
    measure "${port[1]}" >/dev/null
    began=$SECONDS own_before=$(microseconds "${own[@]}")
    for ((pair = 0; pair < PAIRS; pair++)); do
        for turn in $((pair % 2)) $((1 - pair % 2)); do
            before=$(microseconds "${bouncer[turn]}")
            read -r count "rates[turn]" < <(measure "${port[turn]}")
            [ "${rates[turn]:-0}" -gt 0 ] || die "pgbench has read nothing through port ${port[turn]}"
            reads[turn]=$((reads[turn] + count))
            spent[turn]=$((spent[turn] + $(microseconds "${bouncer[turn]}") - before))
        done
        printf '%d %%: %d reads a second through the pooler, %d by hand\n' \
            $((100 * rates[0] / rates[1])) "${rates[@]}" | tee -a "$dir/pairs"
    done
    printf "PgBouncer's processor time for a read: %d ns in the pooler, %d ns by hand\n" \
        $((1000 * spent[0] / reads[0])) $((1000 * spent[1] / reads[1]))
    printf "pgraft's part and its session: %d µs of processor time a second\n" \
        $((($(microseconds "${own[@]}") - own_before) / (SECONDS - began)))
    median=$(ranked $((PAIRS / 2 + 1)))
    printf '%s: median %d %%, half of the pairs from %d to %d %%; at least %d %%\n' \
        "$("$dir/bin/pgbouncer" --version | sed -n 1p)" "$median" "$(ranked $((PAIRS / 4 + 1)))" \
        "$(ranked $((PAIRS - PAIRS / 4)))" "$LEAST_PERCENT"
    [ "$median" -ge "$LEAST_PERCENT" ]
}

main "$@"
