#!/usr/bin/env bash
# Runs PostgreSQL's regression and isolation suites against a plain server, and against the primary of
# three servers that the program has set up.
#
#   tests/outside/suites.sh
#
# The plain server is the control: a test that fails on both with the same output says nothing about
# pgraft, and counts as skipped.  PGRAFT_BINDIR names a copy of PG_CONFIG's PostgreSQL that has pgraft;
# without it the tree's build is staged.  The last line is `N passed, N failed, N skipped`.

. "$(dirname "${BASH_SOURCE[0]}")/../../build/common.sh"
. "$PGRAFT_ROOT/tests/outside/source.sh"

readonly RESULTS=$PGRAFT_ROOT/artifacts/results/suites LIMIT_SECONDS=1800 PATIENCE_SECONDS=120
declare -rA RUNNER=([regress]=pg_regress [isolation]=pg_isolation_regress)
declare -rA SCHEDULE=([regress]=parallel_schedule [isolation]=isolation_schedule)
declare -A port
declare -i passed=0 failed=0 skipped=0
export PGUSER=postgres

finish()
{
    local server
    for server in "${!port[@]}"; do
        [ ! -f "$dir/$server/postmaster.pid" ] ||
            as_server_user "$bindir/pg_ctl" stop -s -m immediate -D "$dir/$server" || :
        cp "$dir/$server.pgraft/server.log" "$RESULTS/$server.log" 2>/dev/null || :
    done
    remove_server_dir "$dir"
    remove_temporary_stage
}

# server, arguments
program()
{
    as_server_user "$bindir/pgraft" "${@:2}" -D "$dir/$1" 2>"$dir/program.err" </dev/null ||
        die "pgraft $2: $(cat "$dir/program.err")"
}

sql()
{
    "$bindir/psql" -qAtX -v ON_ERROR_STOP=1 -h "$dir" -p "${port[node1]}" -d postgres -c "$1"
}

start_servers()
{
    local server invitation
    for server in plain node1 node2 node3; do
        port[$server]=$(free_port)
    done
    for server in plain node1; do
        as_server_user "$bindir/initdb" -N -U postgres -E UTF8 --locale=C --auth-local=trust \
            --auth-host=scram-sha-256 -D "$dir/$server" >/dev/null
        printf '%s\n' "port = ${port[$server]}" "unix_socket_directories = '$dir'" 'max_prepared_transactions = 10' \
            >>"$dir/$server/postgresql.conf"
    done
    as_server_user "$bindir/pg_ctl" start -s -D "$dir/plain" -l "$dir/plain.log"
    invitation=$(program node1 init --address 127.0.0.1 --raft-port "$(free_port)" --yes)
    for server in node2 node3; do
        # shellcheck disable=SC2086
        program "$server" ${invitation#*pgraft } --address 127.0.0.1 --port "${port[$server]}" \
            --raft-port "$(free_port)" >/dev/null
    done
}

# The server reads the suites' data and libraries itself, and may not be able to look into the tree.
copy_suites()
{
    cp -R "$SOURCE"/src/test/{regress,isolation} "$dir/"
    gcc -shared -fPIC -D_GNU_SOURCE -I "$("$PG_CONFIG" --includedir-server)" -o "$dir"/regress/regress.{so,c}
    cp "$("$PG_CONFIG" --pkglibdir)"/{autoinc,refint}.so "$dir/regress/"
    chmod -R a+rX "$dir"/{regress,isolation}
}

# suite, server.  Both servers write to the same directory in turn, because an output can name it.
run_suite()
{
    say "== $1 on $2"
    as_server_user mkdir "$dir/out"
    as_server_user timeout --foreground "$LIMIT_SECONDS" "$(dirname "$("$PG_CONFIG" --pgxs)")/../test/$1/${RUNNER[$1]}" \
        --bindir="$bindir" --host="$dir" --port="${port[$2]}" --inputdir="$dir/$1" --dlpath="$dir/$1" \
        --outputdir="$dir/out" --schedule="$dir/$1/${SCHEDULE[$1]}" >"$RESULTS/$1-$2.txt" 2>&1 || :
    mv "$dir/out" "$RESULTS/$1-$2"
    grep -E 'tests (passed|failed)' "$RESULTS/$1-$2.txt" >&2 ||
        die "the suite has not reached its end: $(tail "$RESULTS/$1-$2.txt")"
}

# suite.  The runner prints "NAME ... ok" before PostgreSQL 16, and "ok 1 - NAME" from then on.
judge_suite()
{
    local name before=$passed
    for name in $(sed -n 's/^test: //p' "$dir/$1/${SCHEDULE[$1]}"); do
        if grep -qE " $name +\.\.\. ok |^ok .* $name " "$RESULTS/$1-node1.txt"; then
            passed+=1
        elif diff -u "$RESULTS/$1"-{plain,node1}/results/"$name.out"; then
            skipped+=1
            echo "skipped $1: $name fails in the same way on a plain server"
        else
            failed+=1
            echo "FAILED  $1: $name"
        fi
    done
    [ "$passed" -gt "$before" ] || die "no test of $1 has passed; see $RESULTS"
}

# The first server is the primary of a healthy cluster, and both standbys have replayed its WAL.
await_standbys()
{
    local end deadline=$((SECONDS + PATIENCE_SECONDS))
    end=$(sql 'SELECT pg_current_wal_flush_lsn()')
    until [ "$(sql "SELECT count(*) FROM pg_stat_replication, pgraft.database d
        WHERE d.state = 'healthy' AND sync_state = 'quorum' AND replay_lsn >= '$end'")" = 2 ]; do
        [ "$SECONDS" -lt "$deadline" ] || die "the standbys do not follow: $(sql 'TABLE pgraft.cluster')"
        sleep 0.5
    done
}

main()
{
    local suite
    fetch_source
    rm -rf -- "$RESULTS"
    mkdir -p "$RESULTS"
    choose_stage
    dir=$(make_server_dir)
    trap finish EXIT
    bindir=${PGRAFT_BINDIR:-$("$PGRAFT_ROOT/build/stage.sh")}
    copy_suites
    start_servers
    await_standbys
    for suite in regress isolation; do
        run_suite "$suite" plain
        run_suite "$suite" node1
        judge_suite "$suite"
        await_standbys
    done
    printf '%d passed, %d failed, %d skipped\n' "$passed" "$failed" "$skipped"
    [ "$failed" -eq 0 ]
}

main
