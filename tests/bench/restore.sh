#!/usr/bin/env bash
# Measures `pgraft restore` on an empty host beside pgBackRest alone, in turns, from one repository
# in a directory. Each is timed until its server has committed a row. pgraft may take 10 s longer.
#
#   tests/bench/restore.sh [SCALE OF PGBENCH, default 50] [PAIRS, default 3]
#
# Scale 50 is 750 MB, and needs 4 GB in /tmp. A tenth of the rows changes after the backup, so there
# is WAL to replay. PGRAFT_BINDIR names a PostgreSQL that has pgraft; without it the tree's build is
# staged. Ends with 1 when the demand is missed.

. "$(dirname "${BASH_SOURCE[0]}")/../../build/common.sh"

readonly SCALE=${1:-50} PAIRS=${2:-3} MOST_EXTRA_SECONDS=10 PATIENCE_SECONDS=600
readonly SUM='SELECT sum(abalance) FROM pgbench_accounts'
dir=
port=
bindir=${PGRAFT_BINDIR:-}

remove_server()
{
    [ ! -f "$dir/data/postmaster.pid" ] || control stop -m immediate || :
    rm -rf -- "${dir:?}"/data*
}

finish()
{
    remove_server
    remove_server_dir "$dir"
    [ -n "${PGRAFT_BINDIR:-}" ] || remove_temporary_stage
}

control()
{
    as_server_user "$bindir/pg_ctl" -s -t "$PATIENCE_SECONDS" -D "$dir/data" -l "$dir/log" "$@"
}

program()
{
    as_server_user env "PATH=$dir:$bindir:$PATH" "$bindir/pgraft" "$@" -D "$dir/data" >"$dir/printed" 2>&1 ||
        die "pgraft $1: $(cat "$dir/printed")"
}

sql()
{
    "$bindir/psql" -X -Atq -v ON_ERROR_STOP=1 -U postgres -h "$dir" -p "$port" -c "$1" postgres
}

# statement: repeats it until it answers with true.
await()
{
    local deadline=$((SECONDS + PATIENCE_SECONDS))
    until [ "$(sql "$1" 2>/dev/null)" = t ]; do
        [ "$SECONDS" -lt "$deadline" ] || die "the server has not come to: $1"
        sleep 0.1
    done
}

# Leaves the repository in saved/, and the sum of the accounts in $expected.
fill_repository()
{
    local segment
    as_server_user "$bindir/initdb" -N -U postgres -A trust -D "$dir/data" >/dev/null
    printf '%s\n' "port = $port" "unix_socket_directories = '$dir'" "archive_mode = on" \
        "archive_command = 'true'" >>"$dir/data/postgresql.conf"
    control start
    "$bindir/pgbench" -i -q -s "$SCALE" -U postgres -h "$dir" -p "$port" postgres 2>/dev/null
    sed -i '/^archive_command/d' "$dir/data/postgresql.conf"
    program init --address 127.0.0.1 --raft-port "$(free_port)"
    program backup setup --repo "$dir/repo"
    sql "UPDATE pgbench_accounts SET abalance = 1 WHERE aid <= $SCALE * 10000"
    expected=$(sql "$SUM")
    segment=$(sql 'SELECT pg_walfile_name(pg_switch_wal())')
    await "SELECT last_archived_wal >= '$segment' FROM pg_stat_archiver"
    printf 'database %s\n' "$(sql "SELECT pg_size_pretty(pg_database_size('postgres'))")"
    remove_server
    mv "$dir/repo" "$dir/saved"
}

# As its manual has it, for a server without pgraft.
with_pgbackrest()
{
    printf '%s\n' '[global]' "repo1-path=$dir/repo" "lock-path=$dir/lock" "spool-path=$dir/spool" \
        log-level-file=off >"$dir/alone.conf"
    as_server_user "$dir/pgbackrest" --config="$dir/alone.conf" --stanza=pgraft --pg1-path="$dir/data" \
        --archive-mode=off restore
    control start -o "-c shared_preload_libraries= -c synchronous_standby_names= -c ssl=off"
}

with_pgraft()
{
    program restore --take-over --repo "$dir/repo" \
        --address 127.0.0.1 --port "$port" --raft-port "$(free_port)"
}

# function: prints its seconds. A restore by pgraft writes to the repository, so each gets a copy.
measure()
{
    local began seconds
    rm -rf -- "${dir:?}/repo"
    cp -a "$dir/saved" "$dir/repo"
    sync --file-system "$dir"
    began=$(date +%s.%N)
    "$1" >&2
    await 'INSERT INTO pgbench_history (aid) VALUES (1) RETURNING true'
    seconds=$(awk "BEGIN { printf \"%.1f\", $(date +%s.%N) - $began }")
    [ "$(sql "$SUM")" = "$expected" ] || die "$1 has not restored all rows"
    remove_server
    printf '%s\n' "$seconds"
}

main()
{
    local pair alone ours median tool expected
    local -a extras
    if [ -z "$bindir" ]; then
        choose_stage
        trap remove_temporary_stage EXIT
        bindir=$("$PGRAFT_ROOT/build/stage.sh")
    fi
    dir=$(make_server_dir)
    trap finish EXIT
    tool=$(PATH=$PATH:$PGRAFT_ROOT/artifacts/tools/usr/bin command -v pgbackrest) ||
        die "pgbackrest is missing: run build/test-tools.sh slow"
    install -m 755 "$tool" "$dir/pgbackrest"
    port=$(free_port)
    fill_repository
    for ((pair = 1; pair <= PAIRS; pair++)); do
        alone=$(measure with_pgbackrest) || exit
        ours=$(measure with_pgraft) || exit
        printf 'pgBackRest alone %s s; pgraft restore %s s\n' "$alone" "$ours"
        extras+=("$(awk "BEGIN { print $ours - $alone }")")
    done
    median=$(printf '%s\n' "${extras[@]}" | sort -g | sed -n "$((PAIRS / 2 + 1))p")
    printf 'pgraft takes %s s longer, as the median\n' "$median"
    awk "BEGIN { exit !($median <= $MOST_EXTRA_SECONDS) }" || die "that is more than $MOST_EXTRA_SECONDS s"
}

main "$@"
