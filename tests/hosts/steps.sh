# shellcheck shell=bash disable=SC2154
# The life of a cluster on Debian hosts, in order.  Sourced by run.sh.  Commands are taken from the
# README and the manual, so a page that names one which does not work fails here.

readonly STEPS_OF_THE_README=(
    the_package_is_installed_on_hosts_that_have_been_running
    a_user_who_may_not_restart_the_unit_is_sent_to_sudo
    three_commands_of_the_readme_make_a_cluster_without_a_warning
    the_other_commands_of_the_readme_work
)

# shellcheck disable=SC2034
readonly STEPS=(
    "${STEPS_OF_THE_README[@]}"
    settings_are_changed_and_the_servers_restarted_inside_their_units
    a_crashed_primary_is_replaced_and_comes_back_by_itself
    all_hosts_come_back_after_a_reboot
    a_template_of_postgresql_conf_does_not_stop_writes
    a_pooler_is_set_up_on_the_host_of_an_application
    a_server_from_before_the_unit_for_stops_is_told_how_to_add_it
    each_server_is_stopped_in_turn_under_load
    each_host_is_rebooted_in_turn_under_load
    postgresql_is_reinstalled_on_each_host_in_turn_under_load
    all_servers_are_stopped_at_once
    a_standby_is_copied_again_inside_its_unit
    a_host_without_a_cluster_joins_and_is_cleaned_up
    a_server_that_systemd_does_not_know_gets_a_warning
    a_witness_survives_a_reboot_and_is_cleaned_up
    removing_the_package_of_a_member_says_what_follows
)

fail()
{
    printf '%s\n' "$*"
    exit 1
}

# page, text: the first command in a block or a table of that page that has the text.
command_of()
{
    # shellcheck disable=SC2016
    sed -n '/^```sh/,/^```/p; s/^| `\([^`]*\)` |.*/\1/p' "$PGRAFT_ROOT/$1" | grep -m 1 -F -- "$2" ||
        fail "$1 has no command with \"$2\"" >&2
}

# host, command: it must succeed.  What it prints is left in $output.
run()
{
    printf 'host%s# %s\n' "$1" "$2"
    output=$(on "$1" "$2" 2>&1) || fail "$output"$'\n'"It has ended with an error."
    printf '%s\n' "$output"
}

run_without_warning()
{
    run "$@"
    has_not_warned
}

# FORMER_PRIMARY allows one warning: that the server of this host does not answer.  The way back from an
# upgrade does not wait for that server's rewind, so it answers only if the rewind was quick.
has_not_warned()
{
    local allowed=${FORMER_PRIMARY:+Warning   10.0.1.1$FORMER_PRIMARY:5432 does not answer.}
    ! grep -qiE 'warning|hint|error' <<<"${output/"$allowed"/}" || fail "It has warned."
}

printed()
{
    [[ $output == *"$1"* ]] || fail "It has not printed \"$1\"."
}

# page, text: that command to join, with a new token.
join_of()
{
    local command token
    command=$(command_of "$@")
    token=$(on 1 'pgraft token' 2>&1 | grep -oP -- '--token \K\S+')
    printf '%s\n' "${command/TOKEN/$token}"
}

await_healthy()
{
    await 180 on "${1:-1}" 'pgraft status'
}

# Host 1 may be restarting, as it does after it has handed over.
primary_host()
{
    await_healthy
    sql 1 "SELECT substring(address FROM '^10.0.1.1(.)') FROM pgraft.cluster WHERE role = 'primary'"
}

# Through the connection string that the program has printed, from the given host.
write()
{
    on "$1" "psql -qAtX '$(cat "$WORK/uri")&user=shop&password=secret' -c 'INSERT INTO orders DEFAULT VALUES RETURNING id'" \
        >>"$WORK/acknowledged"
}

require_all_orders()
{
    local missing
    missing=$(sql "$(primary_host)" "SELECT unnest('{$(paste -sd, "$WORK/acknowledged")}'::int[])
        EXCEPT SELECT id FROM orders" -d shop)
    [ -z "$missing" ] || fail "Acknowledged orders are lost: $missing"
}

# The postmaster of each of these hosts is the main process of its active unit.
require_units()
{
    local host
    for host in "$@"; do
        on "$host" "systemctl is-active -q postgresql@$MAJOR-main &&
            [ \$(systemctl show -P MainPID postgresql@$MAJOR-main) = \$(head -n 1 /var/lib/postgresql/$MAJOR/main/postmaster.pid) ]" ||
            fail "The server of host $host runs outside its unit."
    done
}

install_package()
{
    local command
    command=$(command_of docs/start/installation.md 'apt install')
    host_receive "$1" "$PACKAGE"
    run "$1" "${command/-15-/-$MAJOR-}"
}

create_shop()
{
    sql 1 "CREATE ROLE shop LOGIN PASSWORD 'secret'"
    sql 1 "CREATE DATABASE shop OWNER shop"
    sql 1 "SET ROLE shop; CREATE TABLE orders (id serial)" -d shop
}

switchovers_of()
{
    on "$1" 'journalctl -t pgraft -o cat | grep -c "is the primary now"' || :
}

# command: gets each host in turn, stops its server, and brings it back.  The application must not
# notice, and the journal of a host that was the primary must show its switchover.
on_each_host_under_load()
{
    local host expected
    start_load
    for host in 1 2 3; do
        expected=$(switchovers_of "$host")
        [ "$(primary_host)" != "$host" ] || expected=$((expected + 1))
        "$1" "$host"
        await_healthy "$host"
        run "$host" 'journalctl -t pgraft -n 6'
        [ "$(switchovers_of "$host")" = "$expected" ] || fail "Host $host should have $expected switchovers."
        require_no_failed_unit "$host"
    done
    finish_load
    require_units 1 2 3
}

require_no_failed_unit()
{
    run "$1" "! systemctl list-units --failed --no-legend 'pgraft*' 'postgresql*' | grep ."
}

has_been_analyzed()
{
    [ "$(sql "$1" "SELECT count(last_autoanalyze) > 0 FROM pg_stat_all_tables" -d template1)" = t ]
}

step_the_package_is_installed_on_hosts_that_have_been_running()
{
    local host
    for host in 1 2 3; do
        host_new "$host"

        # The tables that initdb leaves to autovacuum depend on its speed, and there may be none.
        sql "$host" 'UPDATE information_schema.sql_features SET comments = comments' -d template1
        install_package "$host"
    done
    create_shop
    on 1 "echo 'host shop shop 10.0.1.0/24 scram-sha-256' >>/etc/postgresql/$MAJOR/main/pg_hba.conf"
    await 300 has_been_analyzed 2
    await 300 has_been_analyzed 3
    await $((${UPTIME:-0} + 60)) on 3 "[ \$(ps -o etimes= 1) -ge ${UPTIME:-0} ]"
}

step_a_user_who_may_not_restart_the_unit_is_sent_to_sudo()
{
    run 1 'cd /; runuser -u postgres -- pgraft init; [ $? = 3 ]'
    printed 'Run pgraft with sudo'
}

step_three_commands_of_the_readme_make_a_cluster_without_a_warning()
{
    local invitation host
    run_without_warning 1 "$(command_of README.md 'pgraft init')"
    printed 'host shop shop 10.0.1.0'
    invitation=$(grep -o 'pgraft join .*' <<<"$output")
    [[ $invitation == "$(command_of README.md 'pgraft join' | sed 's/HOST/10.0.1.11/; s/ T$/ /')"* ]] ||
        fail "The README shows another command."
    for host in 2 3; do
        run_without_warning "$host" "$invitation"
        run "$host" "! ls -d /var/lib/postgresql/$MAJOR/main.old.*"
    done
    await_healthy

    # Copies on a small machine can make round trips so long that they are a finding for a while.
    await 120 on 2 'pgraft check'
    run_without_warning 2 'pgraft check'
    printed 'No findings'
    require_units 1 2 3
    run 1 "! grep -r PG_OOM_ADJUST /var/lib/postgresql/$MAJOR/main.pgraft"
}

step_the_other_commands_of_the_readme_work()
{
    run_without_warning 3 "$(command_of README.md 'pgraft status')"
    printed 'any one server'
    run_without_warning 2 "$(command_of README.md 'pgraft uri') shop"
    grep -o 'postgresql://.*' <<<"$output" >"$WORK/uri"
    write 2
    run_without_warning 1 "$(command_of README.md 'pgraft switchover')"
    [[ $(primary_host) == [23] ]] || fail "No other host is the primary."
    write 1
    await_healthy
}

step_settings_are_changed_and_the_servers_restarted_inside_their_units()
{
    local host
    run 1 "$(command_of docs/operate/cluster-settings.md 'config set')"
    run 1 "$(command_of docs/operate/cluster-settings.md 'pgraft restart')"
    await_healthy
    for host in 1 2 3; do
        [ "$(sql "$host" 'SHOW max_connections')" = 300 ] || fail "Host $host has the old value."
    done
    require_units 1 2 3
}

step_a_crashed_primary_is_replaced_and_comes_back_by_itself()
{
    local lost
    lost=$(primary_host)
    write "$lost"
    host_crash "$lost"
    await 60 write $((lost % 3 + 1))
    host_boot "$lost"
    await_healthy
    require_units 1 2 3
    require_all_orders
}

step_all_hosts_come_back_after_a_reboot()
{
    local host
    for host in 1 2 3; do
        host_halt "$host"
    done
    for host in 1 2 3; do
        host_boot "$host"
    done
    await_healthy
    write 1
    require_all_orders
}

# As Ansible or Puppet would: the file that the package had made, whatever pgraft has added to it.
step_a_template_of_postgresql_conf_does_not_stop_writes()
{
    local host
    host=$(primary_host)
    run "$host" "sed -i '/pgraft/d' /etc/postgresql/$MAJOR/main/postgresql.conf && systemctl reload postgresql"
    await 30 write "$host"
    run "$host" 'systemctl restart postgresql'
    await_healthy "$host"
    write "$host"
    require_all_orders
}

step_a_pooler_is_set_up_on_the_host_of_an_application()
{
    host_new 5
    install_package 5
    run 5 "pg_dropcluster --stop $MAJOR main"
    admit_drivers
    run 5 "pgraft join 10.0.1.11 --token $(join_of docs/plan/replicas.md --replica | grep -oP -- '--token \K\S+') \
        --pooler --pool-mode transaction"
    await 60 on 1 'pgraft uri shop --for node-postgres | grep 10.0.1.15:6432'
    run 5 'pgraft report --output report.tgz && tar -xOf report.tgz pgraft-report/this-host/log.txt | grep LOG:'
}

step_a_server_from_before_the_unit_for_stops_is_told_how_to_add_it()
{
    local unit=pgraft-before-stop-postgresql-$MAJOR-main.service
    run 1 "systemctl disable $unit && rm /etc/systemd/system/$unit && systemctl daemon-reload"
    run 1 'systemctl restart postgresql'
    await_healthy
    run 1 'pgraft check || [ $? = 6 ]'
    printed 'does not switch over first'
    run_without_warning 1 "$(grep -o 'sudo pgraft before-stop.*' <<<"$output")"
    run 1 "! pgraft check | grep 'switch over' && ! systemctl stop $unit"
}

stop_and_start()
{
    case $1 in
        1) run 1 'systemctl stop postgresql' && await 60 on 1 '! pgrep -x postgres' && run 1 'systemctl start postgresql' ;;
        2) run 2 "pg_ctlcluster $MAJOR main stop && pg_ctlcluster $MAJOR main start" ;;
        3) run 3 "systemctl restart postgresql@$MAJOR-main" ;;
    esac
}

step_each_server_is_stopped_in_turn_under_load()
{
    on_each_host_under_load stop_and_start
}

reboot_host()
{
    host_halt "$1"
    host_boot "$1"
}

step_each_host_is_rebooted_in_turn_under_load()
{
    on_each_host_under_load reboot_host
}

# The hosts reach no mirror, so the package is put together from what it has installed, with its scripts.
reinstall_postgresql()
{
    local name=postgresql-$MAJOR
    on "$1" "mkdir -p again/DEBIAN && dpkg -L $name | tar -c --no-recursion -T - 2>/dev/null | tar -x -C again
        dpkg -s $name | grep -vE '^(Status|Config-Version):' >again/DEBIAN/control
        for file in /var/lib/dpkg/info/$name.{pre,post}{inst,rm}; do
            [ ! -e \$file ] || cp \$file again/DEBIAN/\${file##*.}
        done
        dpkg-deb -Znone -b again again.deb"
    run "$1" 'dpkg -i again.deb'
}

step_postgresql_is_reinstalled_on_each_host_in_turn_under_load()
{
    on_each_host_under_load reinstall_postgresql
}

step_all_servers_are_stopped_at_once()
{
    local host stop stops=()
    for host in 1 2 3; do
        on "$host" "timeout 60 systemctl stop postgresql@$MAJOR-main" &
        stops+=($!)
    done
    for stop in "${stops[@]}"; do
        wait "$stop" || fail "A stop has failed, or has taken a minute."
    done
    for host in 1 2 3; do
        run "$host" 'journalctl -t pgraft -n 3'
        require_no_failed_unit "$host"
        run "$host" 'systemctl start postgresql'
    done
    await_healthy
    require_all_orders
}

step_a_standby_is_copied_again_inside_its_unit()
{
    local host=$(($(primary_host) % 3 + 1))
    run "$host" 'pgraft reinit'
    await_healthy
    require_units "$host"
}

step_a_host_without_a_cluster_joins_and_is_cleaned_up()
{
    host_new 4
    install_package 4
    run 4 "pg_dropcluster --stop $MAJOR main"
    run_without_warning 4 "$(join_of docs/plan/replicas.md --replica)"
    require_units 4
    run 4 "$(command_of docs/start/installation.md 'pgraft remove')"
    [ "$(sql 1 'SELECT count(*) FROM pgraft.cluster')" = 3 ] || fail "It is still listed."
    run 4 "! grep -ri pgraft /etc/postgresql && ! ls /var/lib/postgresql/$MAJOR/main.pgraft/secret"
    run 4 "pg_dropcluster --stop $MAJOR main"
}

step_a_server_that_systemd_does_not_know_gets_a_warning()
{
    run 4 "$(join_of docs/plan/replicas.md --replica) -D /var/lib/postgresql/elsewhere"
    printed 'will not start after a reboot'
    run 4 'pgraft remove --here -D /var/lib/postgresql/elsewhere'
}

step_a_witness_survives_a_reboot_and_is_cleaned_up()
{
    run 4 "$(join_of docs/plan/witness.md --witness)"
    host_halt 4
    host_boot 4
    run 4 'systemctl is-active pgraft-witness'
    await_healthy
    run 1 "pgraft remove $(sql 1 "SELECT node_id FROM pgraft.nodes WHERE address = '10.0.1.14'")"
    run 4 "$(command_of docs/plan/witness.md 'pgraft remove --here')"
    run 4 '! systemctl cat pgraft-witness && ! pgrep -x pgraft && ! ls /var/lib/pgraft-witness'
    run_without_warning 4 "dpkg --remove postgresql-$MAJOR-pgraft"
}

step_removing_the_package_of_a_member_says_what_follows()
{
    run 3 "dpkg --remove postgresql-$MAJOR-pgraft"
    printed "$MAJOR/main will not start"
    run 3 "timeout 60 systemctl stop postgresql@$MAJOR-main"
    require_no_failed_unit 3
}
