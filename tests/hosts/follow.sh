# shellcheck shell=bash disable=SC2154
# --all on Debian hosts, with the blocks of docs/operate/all-hosts.md.  Sourced by run.sh, after
# upgrade.sh, whose hosts and helpers it uses.

# shellcheck disable=SC2034
readonly STEPS_OF_FOLLOWING=(
    a_cluster_with_backups_and_a_pooler_runs_on_the_old_version
    a_host_that_root_has_not_prepared_is_named
    all_hosts_follow_a_restore_inside_their_units
    all_hosts_follow_an_upgrade_and_its_way_back
    the_way_back_and_the_right_are_given_up
)

# host, label, a script for sed that changes the block
run_for_all()
{
    local commands
    sed "s/\b17\b/$MAJOR/g; s/\b15\b/$OLD_MAJOR/g" "$PGRAFT_ROOT/docs/operate/all-hosts.md" >"$WORK/page.md"
    commands=$(sed -n "/^\`\`\`sh $2\$/,/^\`\`\`/{/^\`\`\`/!p}" "$WORK/page.md" | sed "${3:-}")
    run_without_warning "$1" "set -e; cd /; $commands"
    printed_as_shown "$2"
}

# major: each host has that version's unit for stops and its drop-in, and no other's.
require_followed()
{
    local host
    require_only "$1" 1 2 3
    for host in 1 2 3; do
        run "$host" "systemctl is-active pgraft-before-stop-postgresql-$1-main"
        run "$host" 'ls /etc/systemd/system/{pgraft-before-stop-*,*.d/10-pgraft-restart.conf} | wc -l'
        [ "$output" = 2 ] || fail "Host $host has other units."
        require_no_failed_unit "$host"
        await 30 has_orders "$host" 1
    done
}

step_a_host_that_root_has_not_prepared_is_named()
{
    local host
    await_healthy
    [ "$(primary_host)" = 1 ] || run 1 'pgraft switchover --to 10.0.1.11'
    await_healthy
    run 1 'pgraft restore --to-point none --all; [ $? = 3 ]'
    printed 'sudo pgraft allow-follow'
    run 2 'cd /; runuser -u postgres -- pgraft allow-follow; [ $? = 3 ]'
    for host in 1 2 3; do
        run_for_all "$host" allow
    done
    run 2 "stat -c '%U %a' /run/pgraft-follow-*.sock /etc/systemd/system/pgraft-follow-* | sort -u | xargs"
    [ "$output" = 'postgres 600 root 644' ] || fail "The files have other owners or modes."
    host_halt 2
    with_both_versions host_boot 2
    await_healthy
}

step_all_hosts_follow_a_restore_inside_their_units()
{
    local before
    before=$(sql 1 'SELECT now()')
    await 60 order_pooled 2
    run_for_all 1 restore "s/10 minutes ago/$before/"
    require_followed "$OLD_MAJOR"
}

step_all_hosts_follow_an_upgrade_and_its_way_back()
{
    local host
    for host in 1 2 3; do
        add_package "$host" "$PACKAGE"
    done
    on 2 "pg_createcluster $MAJOR main --start" >/dev/null
    run 1 "pgraft upgrade --to $MAJOR --all --check; [ \$? = 3 ]"
    printed "only root may start and stop postgresql@$MAJOR-main.service"
    for host in 1 2 3; do
        run_for_all "$host" allow
    done

    # An upgrade is refused while the backup after the restore runs.
    await 180 on 1 'pgraft backup'
    run_for_all 1 upgrade
    require_followed "$MAJOR"
    FORMER_PRIMARY=$(primary_host) run_without_warning 2 'pgraft upgrade --back --all'
    require_followed "$OLD_MAJOR"
}

step_the_way_back_and_the_right_are_given_up()
{
    local host
    await 180 on 2 'pgraft backup'
    run_for_all 2 upgrade
    run_without_warning 3 'pgraft upgrade --finish --all'
    for host in 1 2 3; do
        run "$host" "! ls -A /{etc,var/lib}/postgresql/$OLD_MAJOR/* 2>/dev/null"
    done
    run_without_warning 1 'pgraft allow-follow --revoke'
    run 3 'pgraft remove --here'
    for host in 1 3; do
        run "$host" "! find /etc/systemd/system /run -maxdepth 2 -name 'pgraft-follow-*' | grep ."
    done
}
