#!/usr/bin/env bash
# Measures archiving, a full backup and a restore with 50 ms to a bucket of SeaweedFS: by pgraft with
# its defaults, by pgBackRest tuned by hand on a server without pgraft, and by pgBackRest with the
# settings of release 1.3. Whole commands are timed, and a restore until its server is promoted.
#
#   tests/bench/bucket.sh [TABLES OF 64 MB, default 32] [SEGMENTS OF WAL, default 40]
#
# By hand, each number of processes in PROCESSES is tried, and the best time of each work counts.
# The templates are dropped, so there are fewer small files than in any real database, and the gain
# over release 1.3 is understated. 32 tables need 15 GB in /tmp. PGRAFT_BINDIR names a PostgreSQL
# that has pgraft, and PGRAFT_PGBACKREST another pgBackRest. Ends with 1 if pgraft is below 90 %.

. "$(dirname "${BASH_SOURCE[0]}")/../../build/common.sh"

readonly TABLES=${1:-32} SEGMENTS=${2:-40} PROCESSES=${PROCESSES:-4 8 16} TRIP_MS=50 PATIENCE_SECONDS=900
readonly WEED=${PGRAFT_WEED:-$PGRAFT_ROOT/artifacts/tools/weed/bin/weed}
readonly ROWS=$((SEGMENTS * 100000))
dir=
port=
bindir=${PGRAFT_BINDIR:-}
helpers=()

control()
{
    as_server_user "$bindir/pg_ctl" -s -t "$PATIENCE_SECONDS" -D "$dir/$1" -l "$dir/$1.log" "${@:2}"
}

remove_server()
{
    [ ! -f "$dir/$1/postmaster.pid" ] || control "$1" stop -m immediate || :
    rm -rf -- "${dir:?}/$1"
}

finish()
{
    remove_server copy
    remove_server data
    kill -KILL "${helpers[@]}" 2>/dev/null || :
    wait 2>/dev/null
    remove_server_dir "$dir"
    [ -n "${PGRAFT_BINDIR:-}" ] || remove_temporary_stage
}

quietly()
{
    as_server_user env "PATH=$dir:$bindir:$PATH" "$@" >"$dir/printed" 2>&1 || die "$1 $2: $(cat "$dir/printed")"
}

alone()
{
    quietly "$dir/pgbackrest" --config="$dir/alone.conf" --stanza=db "$@"
}

# statement, and further options of psql
sql()
{
    "$bindir/psql" -X -Atq -v ON_ERROR_STOP=1 -U postgres -h "$dir" -p "$port" -d postgres -c "$@"
}

await()
{
    local deadline=$((SECONDS + PATIENCE_SECONDS))
    until "$@" >/dev/null 2>&1; do
        [ "$SECONDS" -lt "$deadline" ] || die "no success of: $*"
        sleep 0.05
    done
}

is_archived()
{
    ! compgen -G "$dir/data/pg_wal/archive_status/*.ready"
}

start_bucket()
{
    local name delayed
    local -A ports
    local -a options
    for name in {master,volume,filer,s3}.port{,.grpc} s3.port.https; do
        ports[$name]=$(free_port)
        options+=("-$name=${ports[$name]}")
    done
    mkdir "$dir/s3"
    echo '{"identities": [{"name": "bench", "actions": ["Admin", "Read", "Write", "List"],
        "credentials": [{"accessKey": "bench", "secretKey": "bench"}]}]}' >"$dir/s3.json"
    openssl req -x509 -newkey rsa:2048 -nodes -days 1 -subj /CN=127.0.0.1 -keyout "$dir/s3.key" \
        -addext subjectAltName=DNS:127.0.0.1,IP:127.0.0.1 -out "$dir/s3.crt" 2>/dev/null
    env -C "$dir/s3" "$WEED" server -dir="$dir/s3" -ip=127.0.0.1 -ip.bind=127.0.0.1 -master.telemetry=false \
        -master.peers=none -master.volumeSizeLimitMB=1024 -volume.max=50 -s3 -s3.port.iceberg=0 \
        -s3.config="$dir/s3.json" -s3.cert.file="$dir/s3.crt" -s3.key.file="$dir/s3.key" \
        -filer.localSocket="$dir/filer.sock" -s3.localSocket="$dir/s3.sock" "${options[@]}" >"$dir/s3.log" 2>&1 &
    helpers+=($!)
    await curl -s --noproxy '*' --cacert "$dir/s3.crt" "https://127.0.0.1:${ports[s3.port.https]}"
    await curl -sf --noproxy '*' -X POST "http://127.0.0.1:${ports[filer.port]}/buckets/backups/"
    delayed=$(free_port)
    python3 "$PGRAFT_ROOT/tests/bench/delay.py" "$delayed" "${ports[s3.port.https]}" "$TRIP_MS" &
    helpers+=($!)
    printf 'repo1-%s\n' s3-endpoint=127.0.0.1 s3-region=here s3-key=bench s3-key-secret=bench s3-uri-style=path \
        "storage-port=$delayed" "storage-ca-file=$dir/s3.crt" >"$dir/bucket.conf"
}

# The rows compress to about half.
create_database()
{
    local table
    as_server_user "$bindir/initdb" -N -U postgres -A trust -D "$dir/data" >/dev/null
    printf '%s\n' "port = $port" "unix_socket_directories = '$dir'" "archive_mode = on" "autovacuum = off" \
        "wal_log_hints = on" "archive_command = 'true'" >>"$dir/data/postgresql.conf"
    control data start
    sql "CREATE TABLE t1 AS SELECT i, (md5(i::text) || md5((-i)::text))::char(100) FROM generate_series(1, 475000) i"
    for ((table = 2; table <= TABLES; table++)); do
        sql "CREATE TABLE t$table AS TABLE t1"
    done
    sql 'UPDATE pg_database SET datistemplate = false' -c 'DROP DATABASE template0' -c 'DROP DATABASE template1'
    await is_archived
    printf '%s; database %s; about %s segments\n' "$("$dir/pgbackrest" version)" \
        "$(sql "SELECT pg_size_pretty(pg_database_size('postgres'))")" "$SEGMENTS"
}

archive_by()
{
    sed -i '/^archive_command/d' "$dir/data/postgresql.conf"
    [ -z "$1" ] || echo "archive_command = '$1'" >>"$dir/data/postgresql.conf"
    control data reload
}

# who, work, command
timed()
{
    local began
    sync --file-system "$dir"
    began=$EPOCHREALTIME
    "${@:3}"
    awk "BEGIN { printf \"%-8s %-8s %6.1f s\n\", \"$1\", \"$2\", $EPOCHREALTIME - $began }" | tee -a "$dir/times"
}

drain()
{
    kill -CONT "$1"
    await is_archived
}

# who, the function that backs up, the one that restores. The archiver rests while the WAL is written.
measure()
{
    local archiver
    sql CHECKPOINT
    timed "$1" backup "$2"
    await is_archived
    archiver=$(sql "SELECT pid FROM pg_stat_activity WHERE backend_type = 'archiver'")
    kill -STOP "$archiver"
    sql "CREATE TABLE later AS SELECT i, md5(i::text)::char(100) FROM generate_series(1, $ROWS) i" \
        -c CHECKPOINT -c 'SELECT pg_switch_wal()' >/dev/null
    timed "$1" archive drain "$archiver"
    timed "$1" restore "$3"
    [ "$(sql 'SELECT count(*) FROM later' -h "$dir/copy" -p 5432)" = "$ROWS" ] || die "$1 has not restored all rows"
    remove_server copy
    sql 'DROP TABLE later'
}

back_up_alone()
{
    alone backup --type=full
}

restore_alone()
{
    alone restore --pg1-path="$dir/copy" --archive-mode=off
    control copy start -o "-c listen_addresses= -k $dir/copy -p 5432 -c hot_standby=off"
    await grep -q ^ready "$dir/copy/postmaster.pid"
}

# who, further lines of the configuration
measure_alone()
{
    printf '%s\n' '[db]' "pg1-path=$dir/data" "pg1-port=$port" "pg1-socket-path=$dir" pg1-user=postgres '[global]' \
        repo1-type=s3 repo1-s3-bucket=backups "repo1-path=/$1" repo1-retention-full=2 compress-type=lz4 start-fast=y \
        "lock-path=$dir/$1" "spool-path=$dir/$1" log-level-file=off "${@:2}" | cat - "$dir/bucket.conf" >"$dir/alone.conf"
    alone stanza-create
    archive_by "$dir/pgbackrest --config=$dir/alone.conf --stanza=db archive-push %p"
    measure "$1" back_up_alone restore_alone
}

back_up_by_pgraft()
{
    quietly pgraft backup --full -D "$dir/data"
}

restore_by_pgraft()
{
    quietly pgraft restore --copy --repo s3://backups/pgraft --repo-options "$dir/bucket.conf" -D "$dir/copy"
}

measure_pgraft()
{
    archive_by ''
    quietly pgraft init --address 127.0.0.1 --raft-port "$(free_port)" -D "$dir/data"
    quietly pgraft backup setup --repo s3://backups/pgraft --repo-options "$dir/bucket.conf" --verify-every never \
        -D "$dir/data"
    measure pgraft back_up_by_pgraft restore_by_pgraft
}

report()
{
    awk '{ sub(/-.*/, "", $1); if (!(($1, $2) in t) || $3 < t[$1, $2]) t[$1, $2] = $3 }
        END {
            split("archive backup restore", works)
            for (i = 1; i <= 3; i++) {
                w = works[i]
                printf "%-8s %3d %% of the speed by hand (%+.1f s), and %.1f times that of the settings of 1.3\n", w,
                    100 * t["hand", w] / t["pgraft", w], t["pgraft", w] - t["hand", w], t["1.3", w] / t["pgraft", w]
                missed += t["hand", w] < 0.9 * t["pgraft", w]
            }
            exit missed > 0
        }' "$dir/times" || die "pgraft is below 90 %"
}

main()
{
    local tool count
    local -a blocks=()
    [ -x "$WEED" ] || die "SeaweedFS is missing: run build/test-tools.sh long"
    tool=${PGRAFT_PGBACKREST:-$(PATH=$PATH:$PGRAFT_ROOT/artifacts/tools/usr/bin command -v pgbackrest)} ||
        die "pgbackrest is missing: run build/test-tools.sh slow"
    if [ -z "$bindir" ]; then
        choose_stage
        trap remove_temporary_stage EXIT
        bindir=$("$PGRAFT_ROOT/build/stage.sh")
    fi
    dir=$(make_server_dir)
    trap finish EXIT
    install -m 755 "$tool" "$dir/pgbackrest"
    [[ $("$tool" version) < 'pgBackRest 2.55' ]] || blocks=(repo1-block=y)
    start_bucket
    port=$(free_port)
    create_database
    measure_alone 1.3
    for count in $PROCESSES; do
        measure_alone "hand-$count" "process-max=$count" archive-async=y archive-get-queue-max=1GB repo1-bundle=y \
            "${blocks[@]}"
    done
    measure_pgraft
    report
}

main "$@"
