# shellcheck shell=bash disable=SC2154
# A major upgrade on Debian hosts, with the blocks of docs/operate/major-upgrade.md.  Sourced by run.sh,
# after steps.sh, power.sh and bad_days.sh, whose helpers it uses.
#
# The hosts are as an upgrade of Debian leaves them: they have the PostgreSQL of the release before beside
# their own.  So trixie goes from 15 to 17, and forky from 17 to 18.  PGRAFT_OLD_PACKAGE names a package for
# the old version that is built already.

# shellcheck disable=SC2034
readonly STEPS_OF_AN_UPGRADE=(
    a_cluster_with_backups_and_a_pooler_runs_on_the_old_version
    the_check_names_a_host_that_lacks_the_new_package
    one_command_on_each_host_upgrades_the_cluster_under_load
    a_standby_takes_the_cluster_back
    a_power_failure_in_pg_upgrade_is_shown_and_undone
    the_cluster_is_upgraded_again
    the_way_back_is_given_up_and_the_cluster_survives_a_failover
    a_server_under_another_unit_is_upgraded_without_it
)

declare -rA RELEASE_BEFORE=([trixie]=bookworm [forky]=trixie)

# Fails for a release whose predecessor has no PostgreSQL that pgraft supports.
choose_old_release()
{
    OLD_CODENAME=${RELEASE_BEFORE[$CODENAME]:-}
    [ -n "$OLD_CODENAME" ] && OLD_MAJOR=${MAJOR_OF[$OLD_CODENAME]}
}

# A layer over the image, with the old release's PostgreSQL and the libraries that it needs.
make_old_layer()
{
    make_layer "$IMAGE.$OLD_MAJOR" "$IMAGE" "
        cat >/etc/apt/sources.list.d/old.list
        apt-get update
        apt-get install -y --no-install-recommends postgresql-$OLD_MAJOR" <<<"$(CODENAME=$OLD_CODENAME image_sources)"
}

# Prints the path of pgraft's package for the old version.
old_package()
{
    local CODENAME=$OLD_CODENAME MAJOR=$OLD_MAJOR IMAGE=$CACHE/$OLD_CODENAME
    [ -z "${PGRAFT_OLD_PACKAGE:-}" ] || { printf '%s\n' "$PGRAFT_OLD_PACKAGE" && return; }
    make_image && make_package
}

# A command of hosts.sh, for hosts that have both versions.
with_both_versions()
{
    IMAGE=$IMAGE.$OLD_MAJOR/disk:$IMAGE MAJOR=$OLD_MAJOR "$@"
}

# host, package
add_package()
{
    host_receive "$1" "$2"
    run "$1" "dpkg -i ${2##*/}"
}

# major, hosts...: each has that cluster and no other, inside its unit.
require_only()
{
    local host
    for host in "${@:2}"; do
        run "$host" 'pg_lsclusters --no-header'
        [[ $output =~ ^$1\ +main\ +5432\ +online[^$'\n']*$ ]] || fail "It has not just $1/main."
        MAJOR=$1 require_units "$host"
    done
}

# label: the commands of the page's block with that label, for this release's versions.
block()
{
    sed "s/\b17\b/$MAJOR/g; s/\b15\b/$OLD_MAJOR/g" "$PGRAFT_ROOT/docs/operate/major-upgrade.md" >"$WORK/page.md"
    sed -n "/^\`\`\`sh $1\$/,/^\`\`\`/{/^\`\`\`/!p}" "$WORK/page.md" | grep . || fail "The page has no block $1." >&2
}

# label: the last command has printed what the page shows below that block.
printed_as_shown()
{
    PGRAFT_PAGE=$WORK/page.md PGRAFT_LABEL=$1 PGRAFT_PRINTED=$output \
        "$PGRAFT_ROOT/tests/PgRaft.Cli.Tests/bin/Release/net11.0/PgRaft.Cli.Tests" -noLogo -noColor -explicit only \
        -class '*.UpgradePageTests' >"$WORK/shown.log" || fail "$(cat "$WORK/shown.log")"
}

# host, command: an upgrade's own journal is done before the host joins, or before its last deletions.
# Only a command that continues after a power failure may warn.
operate_upgrade()
{
    GOES_ON_WHEN_DONE=1 with_both_versions operate "$@"
    [ -n "${POWER_FAILURES:-}" ] || has_not_warned
}

# host, label
run_block()
{
    run_without_warning "$1" "set -e; cd /; $(block "$2")"
    printed_as_shown "$2"
}

# host, label: with POWER_FAILURES=1 it is cut at each step, and prints only the last of them.
operate_block()
{
    operate_upgrade "$1" "$(block "$2")"
    [ -n "${POWER_FAILURES:-}" ] || printed_as_shown "$2"
}

# Two hosts run the command that the last one has printed.  The first may lose its power.
follow_as_printed()
{
    local invitation
    invitation=$(grep -o 'pgraft upgrade 10\..*' <<<"$output")
    operate_upgrade "$1" "$invitation"
    run_without_warning "$2" "$invitation"
    await_healthy "$1"
}

# the ids: each server has exactly those, and the rows of the drivers.
require_rows()
{
    local host
    for host in 1 2 3; do
        await 30 has_orders "$host" "$1"
        [ "$(sql "$host" 'SELECT count(*) FROM written' -d shop)" = "$(cat "$WORK/written")" ] ||
            fail "Host $host has other rows of the drivers."
    done
}

# id: through the pooler.
order_pooled()
{
    on 5 "psql -qAtX 'host=10.0.1.15 port=6432 dbname=shop user=app password=secret connect_timeout=5' \
        -c 'INSERT INTO orders VALUES ($1) ON CONFLICT DO NOTHING'"
}

# Debian's 17.12 gives each column the option pg_attver, which 18.6 does not know.  So the check refuses,
# rightly.  This stands in for a minor release of 18 that takes it.
drop_column_options()
{
    local database
    for database in shop postgres; do
        [ "$MAJOR" != 18 ] || sql 1 'UPDATE pg_attribute SET attoptions = NULL WHERE attrelid >= 16384' -d "$database"
    done
}

step_a_cluster_with_backups_and_a_pooler_runs_on_the_old_version()
{
    local host
    make_old_layer
    cp "$(old_package)" "$WORK/old.deb"
    rm -rf -- "${WORK:?}/shared/shop"
    for host in 1 2 3; do
        with_both_versions host_new "$host"
        add_package "$host" "$WORK/old.deb"
    done
    MAJOR=$OLD_MAJOR create_shop
    sql 1 'ALTER TABLE orders ADD PRIMARY KEY (id); GRANT ALL ON orders TO PUBLIC' -d shop
    run 1 'pgraft init --name shop'
    sql 1 "SELECT pgraft_configure_failover(failover_after => '5 s')" >/dev/null
    POWER_FAILURES='' MAJOR=$OLD_MAJOR join_as_printed 2 3
    run 1 'pgraft backup setup --repo /mnt/backups/shop'
    step_a_pooler_is_set_up_on_the_host_of_an_application
    order_pooled 1
    drop_column_options
}

step_the_check_names_a_host_that_lacks_the_new_package()
{
    add_package 1 "$PACKAGE"
    add_package 2 "$PACKAGE"
    run 1 "! $(block check)"
    printed "node 3 at 10.0.1.13:5432: pgraft is not installed for PostgreSQL $MAJOR"
    add_package 3 "$PACKAGE"
    run_block 1 check
}

step_one_command_on_each_host_upgrades_the_cluster_under_load()
{
    local host token
    start_drivers

    # Debian's package makes such a cluster, unless it is told not to.
    for host in 1 2; do
        on "$host" "pg_createcluster $MAJOR main --start" >/dev/null
    done
    run_block 1 upgrade
    token=$(grep -oP -- '--token \K\S+' <<<"$output")
    run 3 '! pgraft status'
    printed 'pgraft upgrade HOST --token TOKEN'
    run_without_warning 3 "$(block link | sed "s/TOKEN/$token/")"
    printed_as_shown link
    run_without_warning 2 "$(block follow | sed "s/TOKEN/$token/")"
    printed_as_shown follow
    finish_drivers
    require_only "$MAJOR" 1 2 3
    order_pooled 2
    sql 1 'SELECT count(*) FROM written' -d shop >"$WORK/written"
    require_rows '1 2'
    await 180 on 1 'pgraft backup list | grep -w full'
    run_without_warning 2 'pgraft backup verify'
}

step_a_standby_takes_the_cluster_back()
{
    local FORMER_PRIMARY
    FORMER_PRIMARY=$(primary_host)
    operate_block 2 back
    unset FORMER_PRIMARY
    sql 2 'SELECT count(*) FROM written' -d shop >"$WORK/written"
    follow_as_printed 1 3
    require_only "$OLD_MAJOR" 1 2 3
    await 60 order_pooled 3
    require_rows '1 3'
    await 180 on 2 'pgraft backup list | grep -w full'
}

# No step of the journal begins here.  The others are removed, and the old server is stopped.
step_a_power_failure_in_pg_upgrade_is_shown_and_undone()
{
    local journal=/var/lib/postgresql/$OLD_MAJOR/main.pgraft/upgrade/setup.json
    run 2 'pgraft switchover --to 10.0.1.12'
    await_healthy 2
    on 2 "$(block upgrade)" &
    on 2 "until grep -qs '\"stage\": \"Upgrading\"' $journal && pgrep -x pg_restore; do sleep 0.02; done"
    host_crash 2
    wait $! || :
    with_both_versions host_boot 2
    await 60 order_pooled 4
    run 2 "$(block status) || :"
    printed_as_shown status
    run_block 2 undo
    await_healthy 2
    [ "$(sql 2 'SELECT count(*) FROM pgraft.nodes')" = 3 ] || fail "Not all have their votes back."
    require_rows '1 3 4'
}

step_the_cluster_is_upgraded_again()
{
    run 2 'pgraft switchover --to 10.0.1.12'
    await_healthy 2
    operate_upgrade 2 "$(block upgrade)"
    follow_as_printed 1 3
    require_only "$MAJOR" 1 2 3
    require_rows '1 3 4'
}

step_the_way_back_is_given_up_and_the_cluster_survives_a_failover()
{
    local host lost
    operate_block 1 finish
    run_block 2 finish
    run_block 3 finish
    for host in 1 2 3; do
        run "$host" "! ls -A /{etc,var/lib}/postgresql/$OLD_MAJOR/* 2>/dev/null"
    done
    lost=$(primary_host)
    host_crash "$lost"
    await 60 order_pooled 5
    with_both_versions host_boot "$lost"
    await_healthy
    require_only "$MAJOR" 1 2 3
    require_rows '1 3 4 5'
    await 180 on 1 'pgraft backup list | grep -w full'
    run 1 "! pgraft check | grep -E 'warning|critical'"
}

# host, major: programs and a unit with the names that they have on Red Hat.
add_unit_of_red_hat()
{
    # shellcheck disable=SC2016
    on "$1" 'ln -s "/usr/lib/postgresql/$1" "/usr/pgsql-$1"; cat >"/usr/lib/systemd/system/postgresql-$1.service" <<<"$2"' "$2" "
[Service]
Type=notify
User=postgres
Environment=PGDATA=/var/lib/pgsql/$2/data
ExecStart=/usr/pgsql-$2/bin/postgres -D \${PGDATA}
KillMode=mixed
KillSignal=SIGINT
[Install]
WantedBy=multi-user.target"
}

step_a_server_under_another_unit_is_upgraded_without_it()
{
    local data=/var/lib/pgsql/$OLD_MAJOR/data upgrade
    upgrade="pgraft upgrade --to $MAJOR --transfer link -D $data"
    hosts_destroy
    with_both_versions host_new 1
    add_package 1 "$WORK/old.deb"
    add_package 1 "$PACKAGE"
    add_unit_of_red_hat 1 "$OLD_MAJOR"
    add_unit_of_red_hat 1 "$MAJOR"
    run 1 "pg_dropcluster --stop $OLD_MAJOR main && install -d -o postgres ${data%/*} && cd / &&
        sudo -u postgres /usr/pgsql-$OLD_MAJOR/bin/initdb -N -A peer --auth-host=scram-sha-256 $data &&
        systemctl enable --now postgresql-$OLD_MAJOR && pgraft init -D $data"
    create_shop
    drop_column_options
    order 1 1
    run 1 "! $upgrade"
    printed "postgresql-$OLD_MAJOR.service would start the new data with the old programs"
    run_block 1 without-unit
    await 60 order 1 2
    run 1 "$upgrade"
    run_block 1 with-unit
    host_halt 1
    with_both_versions host_boot 1
    await 60 order 1 3
    has_orders 1 '1 2 3' || fail "It has other rows."
    run 1 "systemctl is-active postgresql-$MAJOR && systemctl is-active pgraft-before-stop-postgresql-$MAJOR"
}
