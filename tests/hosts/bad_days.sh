# shellcheck shell=bash disable=SC2154
# Backups, restores and a recovery on Debian hosts, as docs/recover/backups.md and docs/recover/restore.md say.  Sourced
# by run.sh, after steps.sh, whose helpers it uses.  All hosts share /mnt/backups.

# shellcheck disable=SC2034
readonly STEPS_OF_BAD_DAYS=(
    one_command_sets_up_backups_which_pass_their_test
    a_copy_has_the_rows_that_were_dropped
    the_cluster_goes_back_in_time
    one_of_three_continues_alone
    the_repository_alone_is_enough_at_new_addresses
    a_second_site_takes_over_and_the_first_comes_back
    a_member_moves_to_another_address
    new_secrets_lock_a_removed_host_out
)

# The command to join that the last one has printed is run on these hosts.  Only the first of
# them can have power failures.
join_as_printed()
{
    local host invitation
    invitation=$(grep -o 'pgraft join .*' <<<"$output")
    operate "$1" "$invitation"
    for host in "${@:2}"; do
        run "$host" "$invitation"
    done
    await_healthy "$1"
    require_units "$@"
}

# host, the ids: the table has exactly those.
has_orders()
{
    [ "$(sql "$1" "SELECT string_agg(id::text, ' ' ORDER BY id) FROM orders" -d shop)" = "$2" ]
}

# host, id
order()
{
    sql "$1" "INSERT INTO orders VALUES ($2) ON CONFLICT DO NOTHING" -d shop
}

# id, host...
order_on_any()
{
    local host
    for host in "${@:2}"; do
        ! order "$host" "$1" || return 0
    done
    return 1
}

step_one_command_sets_up_backups_which_pass_their_test()
{
    local host
    rm -rf -- "${WORK:?}/shared/shop"
    for host in 1 2 3; do
        host_new "$host"
        install_package "$host"
    done
    create_shop
    sql 1 'ALTER TABLE orders ADD PRIMARY KEY (id)' -d shop
    run 1 'pgraft init'
    POWER_FAILURES='' join_as_printed 2 3
    run_without_warning 1 "$(command_of docs/recover/backups.md 'backup setup')"
    run 3 "$(command_of docs/recover/backups.md 'backup list')"
    printed full
    order 1 1
    run_without_warning 2 "$(command_of docs/recover/backups.md 'backup verify')"
    run 2 "! pgraft check | grep ': backup: '"
}

step_a_copy_has_the_rows_that_were_dropped()
{
    local command
    order 1 2
    sql 1 'SELECT now()' >"$WORK/before"
    sql 1 'DROP TABLE orders' -d shop
    run 1 'pgraft backup'
    command=$(command_of docs/recover/restore.md 'restore --copy')
    run_without_warning 2 "${command/10 minutes ago/$(cat "$WORK/before")}"
    run 2 "cd /; $(grep -oP 'To read it: \K.*' <<<"$output") -d shop -Atc 'SELECT sum(id) + 100 FROM orders'"
    printed 103
    run 2 "cd /; sudo -u postgres /usr/lib/postgresql/$MAJOR/bin/pg_ctl -D /var/lib/postgresql/copy stop"
}

step_the_cluster_goes_back_in_time()
{
    local command
    command=$(command_of docs/recover/restore.md 'pgraft restore --to '\')

    # Until the other members are removed, they replace a primary that has lost its power.
    BEFORE_EACH='pgraft switchover --to 10.0.1.11' operate 1 "${command/10 minutes ago/$(cat "$WORK/before")}"
    join_as_printed 2 3
    require_units 1
    host_crash 1
    await 60 order_on_any 3 2 3
    host_boot 1
    await_healthy
    await 30 has_orders 1 '1 2 3'
}

# The hosts start together, so they are a majority of the old cluster.
old_members_come_back()
{
    local host
    for host in "$@"; do
        host_boot "$host" &
    done
    wait
    await 60 on "$1" 'pgraft status | grep "the cluster was recovered without these members"'
    for host in "$@"; do
        ! order "$host" 100 || fail "Host $host takes writes."
    done
}

# The program has no journal for this, because its one change is a call to the worker.  So the host
# loses its power once that call has begun, and again when it has returned.
recover_alone()
{
    local command stage
    command=$(command_of docs/recover/restore.md 'pgraft recover')
    for stage in ${POWER_FAILURES:+"query LIKE '%pgraft_recover_cluster%'" '(SELECT count(*) = 1 FROM pgraft.nodes)'}; do
        on "$1" "until $command; do sleep 0.5; done" &
        sql "$1" "DO \$\$ BEGIN WHILE NOT EXISTS (SELECT FROM pg_stat_activity WHERE pid <> pg_backend_pid() AND $stage)
            LOOP PERFORM pg_stat_clear_snapshot(); END LOOP; END \$\$" || :
        host_crash "$1"
        wait $! || :
        host_boot "$1"
    done
    await 60 on "$1" "$command"
}

step_one_of_three_continues_alone()
{
    host_crash 2
    host_crash 3
    await 60 on 1 'pgraft status | grep "pgraft recover"'
    recover_alone 1
    order 1 4
    old_members_come_back 2 3
    run 1 'pgraft recover'
    join_as_printed 2 3
    host_crash 1
    await 60 order_on_any 4 2 3
    host_boot 1
    await_healthy
    await 60 on 1 'pgraft switchover --to 10.0.1.11'
    await 30 has_orders 1 '1 2 3 4'
}

step_the_repository_alone_is_enough_at_new_addresses()
{
    local host segment
    order 1 5
    segment=$(sql 1 'SELECT pg_walfile_name(pg_switch_wal())')
    await 60 on 1 "find /mnt/backups -name '$segment-*' | grep ."
    for host in 1 2 3; do
        host_destroy "$host"
    done
    for host in 4 5 6; do
        host_new "$host"
        install_package "$host"
    done
    operate 4 "$(command_of docs/recover/restore.md 'restore --repo /')"
    has_not_warned
    join_as_printed 5 6
    require_units 4
    host_crash 4
    await 60 order_on_any 6 5 6
    await 30 has_orders 5 '1 2 3 4 5 6'
}

step_a_second_site_takes_over_and_the_first_comes_back()
{
    local host token
    host_boot 4
    await_healthy 5
    token=$(on 5 'pgraft token' 2>&1 | grep -oP -- '--token \K\S+')
    host_new 1
    install_package 1
    run 1 "$(command_of docs/recover/second-site.md '--replica --zone' | sed "s/10.0.1.11/10.0.1.15/; s/TOKEN/$token/")"
    await 30 has_orders 1 '1 2 3 4 5 6'
    for host in 4 5 6; do
        host_crash "$host"
    done
    operate 1 "$(command_of docs/recover/second-site.md 'pgraft recover')"
    order 1 7
    old_members_come_back 4 5 6
    run 1 'pgraft recover'
    output=${output//--replace/--rewind}
    join_as_printed 4 5 6
    require_units 1
    host_crash 1
    await 60 order_on_any 8 4 5 6
    await 30 has_orders 4 '1 2 3 4 5 6 7 8'
}

# The host is renumbered while it is off, so its server cannot listen when it starts.
step_a_member_moves_to_another_address()
{
    host_boot 1
    await_healthy 1
    host_halt 1
    ip -n "$NETWORK-1" address flush dev eth0
    ip -n "$NETWORK-1" address add 10.0.1.24/24 dev eth0
    host_boot 1
    run 1 "$(command_of docs/operate/members.md 'pgraft move')"
    await_healthy 1
    await 60 on 1 'pgraft switchover --to 10.0.1.24'
    order 1 9
    require_units 1
    await 30 has_orders 5 '1 2 3 4 5 6 7 8 9'
}

step_new_secrets_lock_a_removed_host_out()
{
    local login="cd /; runuser -u postgres -- psql -w -c IDENTIFY_SYSTEM 'host=10.0.1.24 replication=true
        user=pgraft_replicator passfile=/var/lib/postgresql/$MAJOR/main.pgraft/pgpass'"
    await_healthy 1
    on 6 "systemctl stop postgresql@$MAJOR-main"
    run 1 "pgraft remove $(sql 1 "SELECT node_id FROM pgraft.nodes WHERE address = '10.0.1.16'")"
    run 6 "$login"
    run 4 "$(command_of docs/operate/rotate.md 'pgraft rotate')"

    # This cluster has been recovered in an earlier step.
    printed 'has left members behind'
    output=$(grep -v 'has left members behind' <<<"$output") has_not_warned
    run 6 "! ($login)"
    printed 'password authentication failed'
    await_healthy 1
    run 1 'pgraft backup'
    host_crash 1
    await 60 order_on_any 10 4 5
    await 30 has_orders 4 '1 2 3 4 5 6 7 8 9 10'
}
