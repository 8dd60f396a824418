# shellcheck shell=bash disable=SC2154
# The life of a cluster that Ansible keeps, with the files and commands of docs/operate/ansible.md.  Sourced by
# run.sh, after control.sh.  Every run has -vvv, and is searched for tokens, as are the hosts.
#
# db1 to db3 are hosts 1 to 3, the pooler app1 is host 5, and the witness is host 4.

# shellcheck disable=SC2034
readonly STEPS_OF_ANSIBLE=(
    four_empty_hosts_have_only_ssh
    one_run_gives_three_servers_a_pooler_and_backups
    a_second_run_changes_nothing
    a_check_finds_a_change_by_hand_and_a_run_takes_it_back
    mistakes_are_named_and_change_nothing
    a_wiped_first_host_begins_no_cluster_while_the_others_are_silent
    the_same_run_replaces_the_first_host
    the_same_run_replaces_the_primary
    the_same_run_replaces_the_last_of_the_old_servers
    the_same_run_replaces_the_host_of_the_pooler
    a_lost_data_directory_and_a_lost_data_disk_are_filled_again
    a_witness_joins_from_a_repository_and_is_replaced
    an_update_stops_at_the_first_host_that_fails
    the_members_are_updated_under_load
    the_major_version_is_upgraded_under_load
    the_pooler_is_updated_and_a_second_update_changes_nothing
    the_backups_keep_wiped_hosts_from_beginning_again_and_are_restored
)

readonly TOKEN_PATTERN='[0-9a-f]{8}\.[0-9a-f]{64}'

# The page's block with that label.
ansible_block()
{
    sed -n "/^\`\`\`$1\$/,/^\`\`\`/{/^\`\`\`/!p}" "$PGRAFT_ROOT/docs/operate/ansible.md" | grep . ||
        fail "The page has no block $1." >&2
}

# Prints the words about tokens in the hosts' command lines and environments, for as long as a process runs.
watch_processes()
{
    local host first lists=()
    for host in 1 2 3 4 5 9; do
        ! first=$(host_systemd "$host") || lists+=("/proc/$first/root/proc")
    done
    while kill -0 "$1" 2>/dev/null; do
        for first in "${lists[@]}"; do
            LC_ALL=C grep -ashoE -- "$TOKEN_PATTERN|--token-file" "$first"/[0-9]*/{cmdline,environ} || :
        done
        sleep 1
    done
}

require_no_token()
{
    local host
    ! grep -E "$TOKEN_PATTERN" "$WORK"/{play.log,processes} || fail "A token is shown."
    for host in 1 2 3 4 5 9; do
        ! host_systemd "$host" >/dev/null ||
            on "$host" "export LC_ALL=C; ! { journalctl -a -o export; grep -rIsh -D skip . /var/log /home /root /tmp; } |
                grep -aE '$TOKEN_PATTERN'" || fail "Host $host has kept a token."
    done
}

# label of a block, further options.  The log is left in $output, and the exit status in $status.
try_play()
{
    local command
    command="$(ansible_block "sh $1") -vvv ${2:-}"
    printf 'host9# %s\n' "$command"
    LIMIT=1500 on 9 "$command" >"$WORK/play.log" 2>&1 &
    watch_processes $! >"$WORK/processes"
    wait $! && status=0 || status=$?
    output=$(cat "$WORK/play.log")
    grep -A 14 -E '^(fatal|failed|\[?ERROR|PLAY RECAP)' "$WORK/play.log" | grep -v '^<' | cut -c 1-300 || :
    require_no_token
}

play()
{
    try_play "$@"
    [ "$status" = 0 ] || fail "It has ended with $status."
}

play_unchanged()
{
    play "$@"
    printed ' changed=0 '
    [[ ! $output =~ \ changed=[1-9] ]] || fail "It has changed something."
}

# what it says, label, options
play_refused()
{
    try_play "${@:2}"
    [ "$status" != 0 ] || fail "It has succeeded."
    printed "$1"
}

# A script for sed.
edit_inventory()
{
    run 9 "sed -i '$1' shop/hosts.yml"
}

system_of()
{
    sql "$1" 'SELECT system_identifier FROM pg_control_system()'
}

# number of members: it is still the first database, with all orders, and takes one more through the only pooler.
require_whole()
{
    local host
    await_healthy
    for host in 1 2 3; do
        [ "$(system_of "$host")" = "$(cat "$WORK/system")" ] || fail "Host $host has another database."
    done
    [ "$(sql 1 'SELECT count(*), (SELECT array_agg(address) FROM pgraft.poolers) FROM pgraft.cluster')" = \
        "$1|{10.0.1.15:6432}" ] || fail "It has other members or poolers: $(on 1 'pgraft status')"
    await 30 write 5
    require_all_orders
}

require_no_database()
{
    run "$1" '! find /var/lib/postgresql -name PG_VERSION | grep .'
}

# host, package there: the same files under a higher version.
renumber()
{
    run "$1" "rm -rf again && dpkg-deb -R $2 again && sed -i '/^Version:/s/\$/+again/' again/DEBIAN/control &&
        dpkg-deb -Znone -b again $2 && rm -r again"
}

index_repository()
{
    run "$1" 'cd /srv/apt && apt-ftparchive packages . >Packages'
}

# The witness's repository gets the packages that the others get as files.
publish_for_witness()
{
    cp "$WORK"/9/disk/root/shop/*.deb "/proc/$(host_systemd 4)/root/srv/apt/"
    index_repository 4
}

step_four_empty_hosts_have_only_ssh()
{
    local shop
    make_ansible_layer
    rm -rf -- "${WORK:?}"/{shared/shop,acknowledged}
    control_new
    wipe 1 2 3 5
    run 1 '! ls /usr/lib/postgresql/*/bin/postgres'
    shop=/proc/$(host_systemd 9)/root/root/shop
    mkdir "$shop"
    cp "$PACKAGE" "$shop/postgresql-$MAJOR-pgraft.deb"
    [ "$FIRST_MAJOR" = "$MAJOR" ] || cp "$(old_package)" "$shop/postgresql-$FIRST_MAJOR-pgraft.deb"
    ansible_block 'yaml inventory' >"$shop/hosts.yml"
    edit_inventory "s/pgraft_postgresql: .*/pgraft_postgresql: $FIRST_MAJOR/"
    ansible_block json >"$shop/cluster.json"
}

step_one_run_gives_three_servers_a_pooler_and_backups()
{
    play setup
    grep -q -- --token-file "$WORK/processes" || fail "No join was seen among the processes."
    run 2 'journalctl | grep -c "ansible.*Invoked with"'
    run 2 'pgraft backup list | grep -w full'
    [ "$(sql 3 "SELECT current_setting('work_mem'), getdatabaseencoding()")" = '64MB|UTF8' ] || fail "It has other settings."
    MAJOR=$FIRST_MAJOR require_units 1 2 3
    require_no_database 5
    run 1 'pgraft switchover --to 10.0.1.11'
    create_shop
    system_of 1 >"$WORK/system"
    echo 'postgresql://10.0.1.15:6432/shop?connect_timeout=10' >"$WORK/uri"
    require_whole 3
}

step_a_second_run_changes_nothing()
{
    play_unchanged setup
    play_unchanged check
}

step_a_check_finds_a_change_by_hand_and_a_run_takes_it_back()
{
    admit_drivers
    run 1 'pgraft config set work_mem=8MB'
    play check
    printed ' changed=1 '
    printed 'should be \"64MB'
    [ "$(sql 1 'SHOW work_mem')" = 8MB ] || fail "The check has changed it."
    play setup "-e '{pgraft_secret_files: {/etc/pgraft-repo.conf: /etc/hostname}}'"
    [ "$(sql 1 'SHOW work_mem')" = 64MB ] || fail "It is not taken back."
    run 3 'stat -c %U:%a /etc/pgraft-repo.conf | grep -x root:600'
}

step_mistakes_are_named_and_change_nothing()
{
    run 9 'sed s/settings/setings/ shop/cluster.json >wrong.json'
    play_refused 'does not describe a cluster: line 2' setup '-e pgraft_file=/root/wrong.json'
    play_refused 'has the pool mode' setup '-e pgraft_pool_mode=session'
    [[ ! $output =~ \ changed=[1-9] ]] || fail "It has changed something."
}

# Without the file, the backups cannot be what stops it.
step_a_wiped_first_host_begins_no_cluster_while_the_others_are_silent()
{
    local host
    wipe 1
    play_refused 'db2 is left out of this run' setup '-e pgraft_file= --limit db1'
    for host in 2 3; do
        run "$host" "systemctl stop postgresql@$FIRST_MAJOR-main"
    done
    play_refused 'the server of db2 is stopped' setup '-e pgraft_file='
    close_connections
    for host in 2 3 5; do
        host_crash "$host"
    done
    play_refused 'db2 has not said what it has' setup '-e pgraft_file='
    require_no_database 1
    for host in 2 3 5; do
        with_ssh host_boot "$host"
    done
    await 120 write 5
}

step_the_same_run_replaces_the_first_host()
{
    play setup
    require_whole 3
}

step_the_same_run_replaces_the_primary()
{
    run 1 'pgraft switchover --to 10.0.1.12'
    require_whole 3
    wipe 2
    play setup
    require_whole 3
}

step_the_same_run_replaces_the_last_of_the_old_servers()
{
    wipe 3
    play setup
    require_whole 3
    await 180 on 3 'pgraft backup'
}

step_the_same_run_replaces_the_host_of_the_pooler()
{
    wipe 5
    play setup
    require_whole 3
    play_unchanged setup
}

# The playbook replaces no member that the cluster has heard in the last seconds.
misses_a_server()
{
    [ "$(sql 2 "SELECT count(*) FROM pgraft.cluster WHERE role = 'unknown'")" = 1 ]
}

step_a_lost_data_directory_and_a_lost_data_disk_are_filled_again()
{
    local lost
    for lost in "$FIRST_MAJOR/main" "$FIRST_MAJOR"; do
        run 1 "systemctl stop postgresql@$FIRST_MAJOR-main && rm -r /var/lib/postgresql/$lost"
        await 60 misses_a_server
        play setup '--limit db1,db2'
        require_whole 3
    done
}

step_a_witness_joins_from_a_repository_and_is_replaced()
{
    run 9 "echo 'pgraft_witnesses: {hosts: {vote1: {ansible_host: 10.0.1.14, pgraft_package: \"\"}}}' >>shop/hosts.yml"
    for _ in new again; do
        wipe 4
        publish_for_witness
        play setup
        require_whole 4
    done
    require_no_database 4
}

step_an_update_stops_at_the_first_host_that_fails()
{
    run 1 'pgraft switchover --to 10.0.1.11'
    renumber 9 "shop/postgresql-$FIRST_MAJOR-pgraft.deb"
    play_unchanged setup
    run 2 "echo 'pre-invoke=false' >/etc/dpkg/dpkg.cfg.d/broken"
    play_refused 'The run has stopped' update
    run 2 'rm /etc/dpkg/dpkg.cfg.d/broken'
    run 3 '! dpkg -l | grep +again'
}

started_at()
{
    on "$1" "systemctl show -P ActiveEnterTimestampMonotonic postgresql@$FIRST_MAJOR-main pgraft-witness pgraft-pooler"
}

# Host 2 also gets a minor release, whose package restarts the server.
step_the_members_are_updated_under_load()
{
    local host epoch before=()
    publish_for_witness
    renumber 2 "/srv/apt/postgresql-${FIRST_MAJOR}_*.deb"
    index_repository 2
    sql 1 "CREATE EXTENSION pgraft VERSION '1.3'" -d shop
    epoch=$(sql 1 'SELECT epoch FROM pgraft.failover')
    for host in 1 2 3 4; do
        before[host]=$(started_at "$host")
    done
    start_load
    play members
    finish_load
    for host in 1 2 3 4; do
        run "$host" "dpkg-query -W postgresql-$FIRST_MAJOR-pgraft | grep +again"
        [ "$(started_at "$host")" != "${before[host]}" ] || fail "Host $host has not restarted."
    done
    run 2 "dpkg-query -W postgresql-$FIRST_MAJOR | grep +again"
    [ "$(sql 1 'SELECT epoch FROM pgraft.failover')" = $((epoch + 1)) ] || fail "There was not just one switchover."
    [ "$(sql 1 "SELECT extversion <> '1.3' FROM pg_extension WHERE extname = 'pgraft'" -d shop)" = t ] ||
        fail "The extension is not updated."
    require_whole 4
}

# The witness cannot follow at first, so the second run has to continue.
step_the_major_version_is_upgraded_under_load()
{
    run 1 'pgraft switchover --to 10.0.1.11'
    drop_column_options
    run 1 'pgraft switchover --to 10.0.1.12'
    edit_inventory "s/pgraft_postgresql: .*/pgraft_postgresql: $MAJOR/"
    play packages
    play_refused "the cluster runs PostgreSQL $FIRST_MAJOR" setup
    play rehearse
    printed 'the pause takes about'
    require_only "$FIRST_MAJOR" 1 2 3
    start_load
    run 4 'ip rule add dport 5432 prohibit'
    play_refused 'The run has stopped' upgrade
    run 4 'ip rule del dport 5432 prohibit'
    play upgrade
    finish_load
    require_only "$MAJOR" 1 2 3
    system_of 2 >"$WORK/system"
    require_whole 4
    play_unchanged upgrade
    await 180 on 1 'pgraft backup'
    play_unchanged setup
    play finish
    run 1 "! ls /var/lib/postgresql/$FIRST_MAJOR/main"
}

step_the_pooler_is_updated_and_a_second_update_changes_nothing()
{
    local before
    before=$(started_at 5)
    play update
    [ "$(started_at 5)" != "$before" ] || fail "The pooler has not restarted."
    run 5 "ps -o args= -C pgraft | grep /$MAJOR/bin/"
    require_whole 4
    play_unchanged update
}

step_the_backups_keep_wiped_hosts_from_beginning_again_and_are_restored()
{
    await 180 on 1 'pgraft backup'
    host_destroy 4
    edit_inventory /pgraft_witnesses/d
    wipe 1 2 3 5
    play_refused 'has the backups of a database' setup
    require_no_database 1
    run 2 "pg_createcluster $MAJOR main"
    run 2 'pgraft restore --repo /mnt/backups/shop --take-over'
    play setup
    require_whole 3
}
