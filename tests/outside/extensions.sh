#!/usr/bin/env bash
# Takes a cluster that preloads fourteen other libraries through a failover, a restore and a major
# upgrade.  After each, every library must do its work on the primary, and every server have the rows.
#
#   tests/outside/extensions.sh
#
# Debian 12 lacks three of them, so the hosts have Debian 13, and the next PostgreSQL from Debian 14.
# PGRAFT_NEW_PACKAGE names a package of pgraft for that one which is built already.  Needs root, and the
# built core and program.  A command that fails ends the run; otherwise the last line is
# `N passed, N failed, N skipped`.

. "$(dirname "${BASH_SOURCE[0]}")/../../build/common.sh"
. "$PGRAFT_ROOT/tests/outside/debian.sh"

readonly NEW_CODENAME=forky
readonly NEW_MAJOR=${MAJOR_OF[$NEW_CODENAME]}
readonly PACKAGES=(timescaledb pg-stat-kcache pg-wait-sampling cron partman pgaudit squeeze pglogical pg-hint-plan set-user)
readonly LIBRARIES=(timescaledb pg_stat_statements pg_stat_kcache pg_wait_sampling pg_cron pg_partman_bgw pgaudit
    pg_squeeze pglogical pg_hint_plan auto_explain set_user passwordcheck pg_prewarm)
declare -i passed=0 failed=0

settings()
{
    cat <<CONF
shared_preload_libraries = '$(IFS=, && echo "${LIBRARIES[*]}")'
wal_level = logical
output_plugin_libraries = 'pgoutput, pglogical_output, pg_squeeze'
archive_mode = on
max_worker_processes = 32
timescaledb.telemetry_level = off
cron.database_name = shop
cron.use_background_workers = on
pg_partman_bgw.dbname = shop
pg_partman_bgw.role = postgres
pg_partman_bgw.interval = 5
pgaudit.log = 'ddl,write'
CONF
}

create_hypertable()
{
    sql "$primary" "CREATE EXTENSION timescaledb" -d shop
    sql "$primary" "SELECT FROM create_hypertable('readings', 'at', migrate_data => true)" -d shop
}

# pgaudit is also in the database "postgres", where its event triggers meet pgraft's own statements.
create_objects()
{
    sql 1 'CREATE EXTENSION pgaudit'
    sql 1 "$(printf 'CREATE EXTENSION %s;' pg_stat_statements pg_stat_kcache pg_wait_sampling pg_cron pg_partman \
        pgaudit pg_squeeze pglogical pg_hint_plan set_user pg_prewarm)" -d shop
    sql 1 "ALTER TABLE orders ADD PRIMARY KEY (id);
        CREATE TABLE readings AS SELECT now() AS at;
        CREATE TABLE ticks (at timestamptz PRIMARY KEY DEFAULT clock_timestamp());
        CREATE TABLE visits (at timestamptz NOT NULL) PARTITION BY RANGE (at);
        SELECT FROM create_parent('public.visits', 'at', '1 day');
        SELECT FROM cron.schedule('2 seconds', 'INSERT INTO ticks DEFAULT VALUES');
        SELECT FROM pglogical.create_node('shop', 'dbname=shop');
        SELECT FROM pglogical.replication_set_add_table('default', 'ticks')" -d shop
    create_hypertable
}

# pattern, statement...: in one session on the primary they print a line that matches.
answers()
{
    local -a statements=("${@:2}")
    output=$(LIMIT=60 sql "$primary" '' -d shop "${statements[@]/#/--command=}" 2>&1) || :
    grep -qE -- "$1" <<<"$output"
}

# library, pattern, statement...  With WAIT, a background worker has so many seconds.
works()
{
    if await "${WAIT:-0}" answers "${@:2}"; then
        passed+=1
        echo "ok      $event: $1"
    else
        failed+=1
        printf 'FAILED  %s: %s\n%s\n' "$event" "$1" "$output"
    fi
}

# what has happened, the ids of the orders
check_after()
{
    local event="after $1" host now
    primary=$(primary_host)
    now=$(sql "$primary" 'SELECT now()')
    works timescaledb '^t$' "INSERT INTO readings SELECT max(at) + '30 days' FROM readings" \
        "SELECT count(*) = (SELECT count(*) FROM readings) FROM show_chunks('readings')"
    works pg_stat_statements show_chunks 'SELECT query FROM pg_stat_statements'
    works pg_stat_kcache '^t$' 'SELECT sum(exec_user_time) > 0 FROM pg_stat_kcache'
    WAIT=30 works pg_wait_sampling '^t$' "SELECT max(ts) > '$now' FROM pg_wait_sampling_history"
    WAIT=30 works pg_cron '^t$' "SELECT max(at) > '$now' FROM ticks"
    WAIT=30 works pg_partman_bgw '^t$' "SELECT maintenance_last_run > '$now' FROM part_config"
    works pgaudit 'AUDIT: .*CREATE TABLE' 'SET pgaudit.log_client = on; SET pgaudit.log_level = notice' \
        'CREATE TEMP TABLE audited ()'
    works pg_squeeze '^t$' "CREATE TEMP TABLE old AS SELECT pg_relation_filenode('orders') AS file" \
        "SELECT squeeze.squeeze_table('public', 'orders')" "SELECT file <> pg_relation_filenode('orders') FROM old"
    works pglogical '"action":"I"' "SELECT pg_create_logical_replication_slot('probe', 'pglogical_output', true)" \
        'INSERT INTO ticks DEFAULT VALUES' "SELECT data FROM pg_logical_slot_get_changes('probe', NULL, NULL,
            'min_proto_version', '1', 'max_proto_version', '1', 'startup_params_format', '1',
            'proto_format', 'json', 'pglogical.replication_set_names', 'default')"
    works pg_hint_plan 'Bitmap Heap Scan' '/*+ BitmapScan(orders) */ EXPLAIN SELECT * FROM orders WHERE id = 1'
    works auto_explain 'Query Text' 'SET auto_explain.log_min_duration = 0; SET auto_explain.log_level = notice' 'SELECT 1'
    works set_user '^shop$' "SELECT set_user('shop')" 'SELECT current_user'
    works passwordcheck 'password is too short' "ALTER ROLE shop PASSWORD 'a'"
    works pg_prewarm '^t$' "SELECT pg_prewarm('orders') > 0 AND autoprewarm_dump_now() > 0"
    for host in 1 2 3; do
        await 60 has_orders "$host" "$2"
    done
}

set_up()
{
    local host
    primary=1
    for host in 1 2 3; do
        host_new "$host"
        add_package "$host" "$PACKAGE"
    done
    create_shop
    on 1 "echo \"\$1\" >>/etc/postgresql/$MAJOR/main/postgresql.conf; systemctl restart postgresql@$MAJOR-main" "$(settings)"
    create_objects
    run 1 'pgraft init && pgraft config set failover_after=5s'
    run 1 'pgraft backup setup --repo /mnt/backups/shop && pgraft token'
    join_as_printed 2 3
    order 1 1
    check_after 'the set-up' 1
}

fail_over()
{
    host_crash 1
    await 60 order_on_any 2 2 3
    host_boot 1
    check_after 'a failover' '1 2'
}

other_hosts()
{
    seq 3 | grep -vx "$primary"
}

restore()
{
    sql "$primary" "SELECT FROM pg_create_restore_point('good'); DELETE FROM orders" -d shop
    run "$primary" 'pgraft backup verify'
    run "$primary" 'pgraft restore --to-point good'
    # shellcheck disable=SC2046
    join_as_printed $(other_hosts)
    order "$primary" 3
    check_after 'a restore' '1 2 3'
}

# pg_upgrade needs the same version of TimescaleDB on both sides, and Debian has none for both.  So the
# check must refuse, and the rows cross in a plain table.  The library stays preloaded.
set_hypertable_aside()
{
    run "$primary" "! pgraft upgrade --to $NEW_MAJOR --check"
    printed timescaledb
    sql "$primary" 'CREATE TABLE kept AS TABLE readings; DROP TABLE readings; ALTER TABLE kept RENAME TO readings' -d shop
    sql "$primary" 'DROP EXTENSION timescaledb' -d shop
}

upgrade()
{
    local host invitation
    for host in 1 2 3; do
        add_package "$host" "$NEW_PACKAGE"
    done
    run 1 'pgraft switchover --to 10.0.1.11'
    primary=$(primary_host)
    set_hypertable_aside
    MAJOR=$NEW_MAJOR drop_column_options
    run 1 "pgraft upgrade --to $NEW_MAJOR"
    invitation=$(grep -o 'pgraft upgrade 10\..*' <<<"$output")
    run 3 "$invitation"
    run 2 "$invitation"
    require_only "$NEW_MAJOR" 1 2 3

    # pgaudit has no script for an update, and that of pg_stat_statements drops a view which pg_stat_kcache needs.
    sql 1 'DROP EXTENSION pg_stat_kcache' -d shop
    sql 1 "$(sql 1 "SELECT format('ALTER EXTENSION %I UPDATE;', name)
        FROM pg_available_extensions, pg_extension_update_paths(name)
        WHERE source = installed_version AND target = default_version AND path IS NOT NULL" -d shop)" -d shop
    sql 1 'CREATE EXTENSION pg_stat_kcache' -d shop
    create_hypertable
    order 1 4
    check_after 'an upgrade' '1 2 3 4'
}

new_package()
{
    # shellcheck disable=SC2034
    local CODENAME=$NEW_CODENAME MAJOR=$NEW_MAJOR IMAGE=$CACHE/$NEW_CODENAME
    make_image && make_package
}

prepare_hosts extensions "
    echo '$(source_line Debian "$NEW_CODENAME")' >/etc/apt/sources.list.d/new.list
    apt-get update -o Acquire::Languages=none
    apt-get install -y --no-install-recommends pgbackrest \
        ${PACKAGES[*]/#/postgresql-$MAJOR-} ${PACKAGES[*]/#/postgresql-$NEW_MAJOR-}"
NEW_PACKAGE=${PGRAFT_NEW_PACKAGE:-$(new_package)}
set_up
fail_over
restore
upgrade
printf '%d passed, %d failed, 0 skipped\n' "$passed" "$failed"
[ "$failed" -eq 0 ]
