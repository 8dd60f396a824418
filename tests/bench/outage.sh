#!/usr/bin/env bash
# Measures how long writes pause in a switchover and in a failover: first without backups, and then
# while their repository refuses connections, hangs, or answers 503. The medians may be 0.3 s longer
# than without backups. At the end the repository must restore every acknowledged commit.
#
#   tests/bench/outage.sh [CHANGES OF EACH KIND, default 3]
#
# The program sets the three servers up, with its defaults. The repository is a directory; during an
# outage the real pgBackRest is sent to a broken S3 endpoint on the loopback address instead. It needs
# python3 and openssl. PGRAFT_BINDIR names a PostgreSQL that has pgraft; without it the tree's build is
# staged. Ends with 1 when a demand is missed.

. "$(dirname "${BASH_SOURCE[0]}")/../../build/common.sh"

readonly TIMES=${1:-3} MOST_EXTRA_MS=300 PATIENCE_SECONDS=180
declare -A port usual_ms
dir='' writer='' endpoint='' primary=''
bindir=${PGRAFT_BINDIR:-}

finish()
{
    local node
    [ -z "$writer" ] || kill "$writer" || :
    end_outage
    for node in 1 2 3 4; do
        [ ! -f "$dir/node$node/postmaster.pid" ] || control "$node" stop -m immediate || :
    done
    remove_server_dir "$dir"
    [ -n "${PGRAFT_BINDIR:-}" ] || remove_temporary_stage
}

# node, arguments
control()
{
    as_server_user env "PATH=$dir:$PATH" "$bindir/pg_ctl" -s -D "$dir/node$1" -l "$dir/node$1.log" "${@:2}"
}

# node, arguments
program()
{
    as_server_user env "PATH=$dir:$bindir:$PATH" "$bindir/pgraft" "${@:2}" -D "$dir/node$1" 2>"$dir/program.err" ||
        die "pgraft $2: $(cat "$dir/program.err")"
}

# statement: runs it on the primary.
sql()
{
    "$bindir/psql" -X -Atq -v ON_ERROR_STOP=1 -c "$1" "host=$dir,$dir,$dir port=${port[1]},${port[2]},${port[3]}
        user=postgres dbname=postgres target_session_attrs=read-write"
}

is_true()
{
    [ "$(sql "SELECT $1" 2>/dev/null)" = t ]
}

# command: repeats it until it succeeds.
await()
{
    local deadline=$((SECONDS + PATIENCE_SECONDS))
    until "$@"; do
        [ "$SECONDS" -lt "$deadline" ] || die "this has not come true: $*"$'\n'"$(tail -n 20 "$dir"/node?.log)"
        sleep 0.1
    done
}

# A failover takes longer if the primary is also the Raft leader, which it soon ceases to be.
settle()
{
    await is_true "state = 'healthy' AND NOT pgraft_is_leader()
        AND (SELECT count(*) = 2 FROM pg_stat_replication WHERE sync_state = 'quorum') FROM pgraft.database"
    primary=$(sql 'SHOW pgraft.node_id')
}

start_cluster()
{
    local node invitation
    as_server_user "$bindir/initdb" -N -U postgres -A trust -D "$dir/node1" >/dev/null
    printf '%s\n' "port = ${port[1]}" "unix_socket_directories = '$dir'" 'archive_mode = on' \
        'max_wal_size = 128MB' >>"$dir/node1/postgresql.conf"
    control 1 start
    sql 'CREATE TABLE written (id bigserial)'
    invitation=$(program 1 init --address 127.0.0.1 --raft-port "$(free_port)")
    for node in 2 3; do
        # shellcheck disable=SC2086
        program "$node" ${invitation#*pgraft } --address 127.0.0.1 --port "${port[$node]}" \
            --raft-port "$(free_port)" >/dev/null
    done
    settle

    # Without a command, WAL would wait for the archiver, and each rewind with it.
    program 1 config set archive_command=true >/dev/null
}

install_tool()
{
    local tool
    tool=$(PATH=$PATH:$PGRAFT_ROOT/artifacts/tools/usr/bin command -v pgbackrest) ||
        die "pgbackrest is missing: run build/test-tools.sh slow"
    install -m 755 "$tool" "$dir/pgbackrest.real"
    install -m 666 /dev/null "$dir/calls"
    install -m 755 /dev/stdin "$dir/pgbackrest" <<SCRIPT
#!/bin/sh
[ -e $dir/outage ] || exec $dir/pgbackrest.real "\$@"
echo \$\$ >>$dir/calls
export PGBACKREST_REPO1_S3_KEY=key PGBACKREST_REPO1_S3_KEY_SECRET=secret
exec $dir/pgbackrest.real --repo1-type=s3 --repo1-s3-endpoint=127.0.0.1 --repo1-storage-port=${port[s3]} \\
    --repo1-s3-uri-style=path --repo1-s3-bucket=backups --repo1-s3-region=here --no-repo1-storage-verify-tls "\$@"
SCRIPT
    openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=s3 -keyout "$dir/s3.key" -out "$dir/s3.crt" 2>/dev/null
}

# refuses, hangs or answers-503. It returns when the primary's archiver has met the outage.
begin_outage()
{
    python3 - "$1" "${port[s3]}" "$dir" 2>/dev/null <<'PYTHON' &
import http.server, signal, ssl, sys
how, port, home = sys.argv[1:]
class Unavailable(http.server.BaseHTTPRequestHandler):
    do_GET = do_HEAD = do_PUT = lambda self: self.send_error(503)
if how != "refuses":
    server = http.server.ThreadingHTTPServer(("127.0.0.1", int(port)), Unavailable)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(f"{home}/s3.crt", f"{home}/s3.key")
    server.socket = tls.wrap_socket(server.socket, server_side=True)
open(f"{home}/outage", "w").close()
server.serve_forever() if how == "answers-503" else signal.pause()
PYTHON
    endpoint=$!
    await test -e "$dir/outage"
    sql 'SELECT pg_switch_wal()' >/dev/null
    await test -s "$dir/calls"
}

# Prints the calls of pgBackRest that still wait for the endpoint.
list_waiting_calls()
{
    local pid
    while read -r pid; do
        ! grep -qsF "$dir/pgbackrest.real" "/proc/$pid/cmdline" || echo "$pid"
    done <"$dir/calls"
}

# The calls are ended, because their endpoint never returns.
end_outage()
{
    [ -n "$endpoint" ] || return 0
    rm -f "$dir/outage"
    # shellcheck disable=SC2046
    kill "$endpoint" $(list_waiting_calls) 2>/dev/null || :
    wait "$endpoint" || :
    : >"$dir/calls"
    endpoint=''
}

# Prints the id and the time of each commit that was acknowledged.
write_rows()
{
    local id
    while sleep 0.01; do
        ! id=$(sql 'INSERT INTO written DEFAULT VALUES RETURNING id' 2>/dev/null) || echo "$id ${EPOCHREALTIME/,/.}"
    done
}

has_rows()
{
    [ "$(wc -l <"$dir/rows")" -ge "$1" ]
}

await_writes()
{
    await has_rows $(($(wc -l <"$dir/rows") + 10))
}

# outage, change: appends the longest pause between two commits to the array "pauses".
measure()
{
    local first postmaster
    settle
    if [ "$1" = none ]; then
        sql 'SELECT pg_switch_wal()' >/dev/null
    else
        begin_outage "$1"
    fi
    await_writes
    first=$(wc -l <"$dir/rows")
    if [ "$2" = switchover ]; then
        program "$primary" switchover >/dev/null
    else
        postmaster=$(head -n 1 "$dir/node$primary/postmaster.pid")
        kill -STOP "$postmaster"
        # shellcheck disable=SC2046
        kill -KILL $(pgrep -P "$postmaster") "$postmaster"
    fi
    await_writes
    pauses+=("$(tail -n "+$first" "$dir/rows" |
        awk 'NR > 1 && $2 - last > most { most = $2 - last } { last = $2 } END { printf "%d", most * 1000 }')")
    [ "$1" = none ] || [ -n "$(list_waiting_calls)" ] || die "no call of pgBackRest waits during the outage"
    end_outage
    if [ "$2" = failover ]; then
        await test ! -e "/proc/$postmaster"
        control "$primary" start -W 2>/dev/null
    fi
}

check_restore()
{
    local segment missing
    settle
    kill "$writer"
    wait "$writer" || :
    writer=''
    segment=$(sql 'INSERT INTO written DEFAULT VALUES; SELECT pg_walfile_name(pg_switch_wal())')
    await test -e "$dir/node$primary/pg_wal/archive_status/$segment.done"
    program 4 restore --copy --repo "$dir/repo" >/dev/null
    "$bindir/psql" -X -At -U postgres -h "$dir/node4" -p "$(sed -n 4p "$dir/node4/postmaster.pid")" \
        -c 'TABLE written' postgres >"$dir/restored"
    missing=$(comm -23 <(cut -d ' ' -f 1 "$dir/rows" | sort) <(sort "$dir/restored") | wc -l)
    printf 'the restore lacks %s of %s acknowledged commits\n' "$missing" "$(wc -l <"$dir/rows")"
    [ "$missing" = 0 ] || die "commits are missing"
}

main()
{
    local name outage change median pauses is_missed=false
    if [ -z "$bindir" ]; then
        choose_stage
        trap remove_temporary_stage EXIT
        bindir=$("$PGRAFT_ROOT/build/stage.sh")
    fi
    dir=$(make_server_dir)
    trap finish EXIT
    for name in 1 2 3 s3; do
        port[$name]=$(free_port)
    done
    install_tool
    start_cluster
    write_rows >"$dir/rows" &
    writer=$!
    for outage in none refuses hangs answers-503; do
        for change in switchover failover; do
            pauses=()
            while [ "${#pauses[@]}" -lt "$TIMES" ]; do
                measure "$outage" "$change"
            done
            median=$(printf '%s\n' "${pauses[@]}" | sort -n | sed -n "$((TIMES / 2 + 1))p")
            : "${usual_ms[$change]:=$median}"
            printf '%-12s %-10s median %5d ms (%+d), of %s\n' "${outage/none/no backups}" "$change" "$median" \
                $((median - usual_ms[$change])) "${pauses[*]}"
            [ $((median - usual_ms[$change])) -le "$MOST_EXTRA_MS" ] || is_missed=true
        done
        if [ "$outage" = none ]; then
            settle
            program "$primary" config unset archive_command >/dev/null
            program "$primary" backup setup --repo "$dir/repo" >/dev/null
            is_true "current_setting('restore_command') <> ''" || die "the servers have no restore_command"
        fi
    done
    check_restore
    ! $is_missed || die "a median is more than $MOST_EXTRA_MS ms longer than without backups"
}

main "$@"
