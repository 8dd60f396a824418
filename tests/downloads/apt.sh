# shellcheck shell=bash disable=SC2034
# Installs and upgrades from a release's apt repository, on the hosts of tests/hosts, which have systemd
# and no compiler.  Sourced by run.sh; each step has its own WORK, and its hosts are removed after it.

readonly APT_STEPS=(
    new_hosts_install_with_apt_and_make_a_cluster_by_the_readme
    apt_refuses_a_changed_index
    apt_upgrade_from_the_previous_release_gives_the_clients_of_a_pooler_no_error
)

choose_debian()
{
    CODENAME=$1 MAJOR=${MAJOR_OF[$1]} IMAGE=${PGRAFT_HOSTS_CACHE:-$PGRAFT_ROOT/artifacts/hosts}/$1
    make_image
}

# host.  It reaches no mirror of Debian, and has the release on its loopback, from a server that ends with it.
new_host_with_web_server()
{
    host_new "$1"
    run "$1" '! command -v cc gcc clang dotnet && : >/etc/apt/sources.list'
    serve_release nsenter -t "$(host_systemd "$1")" --net --pid
}

# host.  It has no curl, so this machine's runs in its network.
download_sources()
{
    ip netns exec "$NETWORK-$1" bash -exc "$(block_of_page sources "s/bookworm/$CODENAME/")"
    host_receive "$1" pgraft.sources
}

# host, label, script for sed: runs that block of the page there, and answers apt's question.
follow_page_on()
{
    local block
    block=$(block_of_page "$2" "${3:-}; s/-15-/-$MAJOR-/; s/^apt /apt -y /")
    run "$1" "set -e; $block"
    ! grep -E '^(W|E|Warning|Error):' <<<"$output" || fail "apt has warned."
}

admit_shop()
{
    create_shop
    on 1 "echo 'host shop shop 10.0.1.0/24 scram-sha-256' >>/etc/postgresql/$MAJOR/main/pg_hba.conf"
}

step_new_hosts_install_with_apt_and_make_a_cluster_by_the_readme()
{
    local codename host
    for codename in $RELEASES; do
        choose_debian "$codename"
        for host in 1 2 3; do
            new_host_with_web_server "$host"
            download_sources "$host"
            follow_page_on "$host" apt
        done
        admit_shop
        step_three_commands_of_the_readme_make_a_cluster_without_a_warning
        step_the_other_commands_of_the_readme_work
        hosts_destroy
    done
}

# sed replaces the served link, and leaves the release as it is.
step_apt_refuses_a_changed_index()
{
    choose_debian "${RELEASES%% *}"
    MAJOR='' new_host_with_web_server 1
    sed -i 's/^Label: .*/Label: changed/' "$WORK/served/pgraft/apt/dists/$CODENAME/InRelease"
    download_sources 1
    ! output=$(follow_page_on 1 apt) || fail "The package was installed."
    printed 'is not signed'
}

# Sets PACKAGE.  The previous release's own script builds it, for this machine's Debian, and it is kept.
build_previous_package()
{
    local tree
    "$PGRAFT_ROOT/build/stage-previous.sh" --build-only
    tree=$(compgen -G "$PGRAFT_ROOT/artifacts/previous/*") || fail "This needs a clone with the whole history."
    ! PACKAGE=$(compgen -G "$tree/artifacts/deb/postgresql-$MAJOR-pgraft_*.deb") || return 0
    git -C "$PGRAFT_ROOT" archive "${tree##*/}" docs | tar -x -C "$tree"
    PACKAGE=$(DEB_BUILD_OPTIONS=nocheck PG_SUPPORTED_VERSIONS=$MAJOR "$tree/build/package-deb.sh")
}

set_up_previous_release()
{
    local host invitation
    build_previous_package
    for host in 1 2 3 5; do
        new_host_with_web_server "$host"
        install_package "$host"
        download_sources "$host"
    done
    admit_shop
    run 1 'pgraft init'
    invitation=$(grep -o 'pgraft join .*' <<<"$output")
    run 2 "$invitation"
    run 3 "$invitation"
    run 5 "pg_dropcluster --stop $MAJOR main && $invitation --pooler --pool-mode transaction"
    await 60 on 1 'pgraft uri shop | grep 10.0.1.15:6432'
    await 120 on 1 'pgraft check'
}

count_orders()
{
    sql "$(primary_host)" 'SELECT count(*) FROM orders' -d shop
}

has_more_orders_than()
{
    [ "$(count_orders)" -gt "$1" ]
}

# command: runs it while clients of the pooler write.  Some keep their connections, and the others make one for
# each transaction.  pgbench fails if any has had an error, and takes SIGALRM for the end of its time.
with_clients()
{
    local uri mode client before acknowledged
    local -a clients=()
    uri=$(on 1 'pgraft uri shop' | tail -n 1)
    before=$(count_orders)
    on 5 'printf "%s\n" "BEGIN;" "INSERT INTO orders DEFAULT VALUES;" "COMMIT;" "\sleep 100 ms" >order.sql'
    for mode in --client=4 --connect; do
        LIMIT=1800 on 5 "echo \$\$ >>pids; PGPASSWORD=secret exec pgbench -n -U shop -f order.sql -T 3600 $mode '$uri'" \
            >"pgbench$mode" 2>&1 &
        clients+=($!)
    done
    await 60 has_more_orders_than "$before"
    "$@"
    await 60 has_more_orders_than $(($(count_orders) + 100)) || fail "The clients have stopped: $(cat pgbench*)"
    on 5 'kill -ALRM $(cat pids); rm pids'
    for client in "${clients[@]}"; do
        wait "$client" || fail "A client has had an error: $(cat pgbench*)"
    done
    acknowledged=$(awk '/actually processed/ { sum += $NF } END { print sum }' pgbench*)
    [ "$(count_orders)" -eq $((before + acknowledged)) ] || fail "The table does not have the $acknowledged orders."
    say "The clients have made $acknowledged orders without an error."
}

upgrade_package()
{
    run "$1" "[ \$(pgraft --version) != '$(released_build)' ]"
    follow_page_on "$1" apt 's/^apt install .*/apt upgrade/'
    run "$1" "[ \$(pgraft --version) = '$(released_build)' ]"
}

# As upgrades.md says.  The pooler's host comes first, so that the old pooler works with its program replaced.
upgrade_each_host()
{
    local host primary
    upgrade_package 5
    primary=$(primary_host)
    for host in $(tr -d "$primary" <<<'1 2 3') "$primary"; do
        upgrade_package "$host"
        run "$host" "$(command_of docs/operate/upgrades.md 'systemctl restart')"
        await_healthy "$host"
        require_no_failed_unit "$host"
    done
    [ "$(switchovers_of "$primary")" = 1 ] || fail "The primary has not switched over before its restart."
    sql "$(primary_host)" 'ALTER EXTENSION pgraft UPDATE'
}

# A pooler's restart ends its connections, so the clients are stopped for it.
step_apt_upgrade_from_the_previous_release_gives_the_clients_of_a_pooler_no_error()
{
    choose_debian "$(. /etc/os-release && printf '%s\n' "$VERSION_CODENAME")"
    [ -d "$OUTPUT/apt/$CODENAME" ] || fail "This step needs $CODENAME in RELEASES."
    set_up_previous_release
    with_clients upgrade_each_host
    run 5 'systemctl restart pgraft-pooler'
    await 60 on 5 "PGPASSWORD=secret psql -X -h 10.0.1.15 -p 6432 -U shop -c SELECT"
    await 120 on 1 'pgraft check'
    with_clients run 1 'pgraft switchover'
}
