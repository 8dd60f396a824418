#!/usr/bin/env bash
# Puts the same faults to pgraft, to Patroni at its defaults, and to Patroni at its fastest.  For each
# it prints the longest time without a commit, and how many acknowledged commits are lost.
#
#   tests/bench/patroni.sh [TIMES OF EACH FAULT, default 5]
#
# The three take turns on new hosts with systemd, because what follows a kill depends on their units.
# SYSTEMS and FAULTS choose among those below; docs/develop/outside.md describes them.  Needs root, and
# the built core and program.  Ends with 1 if a cluster does not recover, or if pgraft loses a commit.

. "$(dirname "${BASH_SOURCE[0]}")/../../build/common.sh"
. "$PGRAFT_ROOT/tests/outside/debian.sh"

readonly ALL_SYSTEMS='pgraft patroni-defaults patroni-fastest' ALL_FAULTS='switchover kill-server crash-host cut-off'
readonly TIMES=${1:-5} SYSTEMS=${SYSTEMS:-$ALL_SYSTEMS} FAULTS=${FAULTS:-$ALL_FAULTS} PATIENCE_SECONDS=180
readonly PATRONICTL='patronictl -c /etc/patroni/config.yml'

# Patroni raises lower values to these.
readonly FASTEST='ttl: 20, loop_wait: 1, retry_timeout: 3, primary_start_timeout: 0,'

start_pgraft()
{
    local host
    for host in 1 2 3; do
        host_new "$host"
        add_package "$host" "$PACKAGE"
    done
    on 1 "echo 'host shop shop samenet scram-sha-256' >>/etc/postgresql/$MAJOR/main/pg_hba.conf"
    create_shop
    run 1 'pgraft init'
    join_as_printed 2 3
}

# host
etcd_settings()
{
    printf '%s\n' ETCD_{LISTEN,ADVERTISE}_CLIENT_URLS="http://10.0.1.1$1:2379" \
        ETCD_{LISTEN,INITIAL_ADVERTISE}_PEER_URLS="http://10.0.1.1$1:2380" \
        ETCD_INITIAL_CLUSTER=host1=http://10.0.1.11:2380,host2=http://10.0.1.12:2380,host3=http://10.0.1.13:2380
}

# host, timing.  Without pg_rewind a former primary would not come back for the next fault.
patroni_settings()
{
    cat <<YAML
scope: shop
name: host$1
restapi: {listen: "10.0.1.1$1:8008", connect_address: "10.0.1.1$1:8008"}
etcd3: {hosts: "10.0.1.11:2379,10.0.1.12:2379,10.0.1.13:2379"}
watchdog: {mode: "off"}
bootstrap:
  dcs: {$2 postgresql: {use_pg_rewind: true}}
postgresql:
  listen: 10.0.1.1$1:5432
  connect_address: 10.0.1.1$1:5432
  bin_dir: /usr/lib/postgresql/$MAJOR/bin
  data_dir: /var/lib/postgresql/shop
  basebackup: {checkpoint: fast}
  authentication:
    superuser: {username: postgres, password: secret}
    replication: {username: replicator, password: secret}
  pg_hba: [local all all peer, "host all,replication all samenet scram-sha-256"]
YAML
}

# timing
start_patroni()
{
    local host
    for host in 1 2 3; do
        MAJOR='' host_new "$host"
        on "$host" 'echo "$1" >/etc/default/etcd; echo "$2" >/etc/patroni/config.yml' \
            "$(etcd_settings "$host")" "$(patroni_settings "$host" "$1")"
        run "$host" 'systemctl enable --now --no-block etcd'
    done
    run 1 'systemctl start etcd && systemctl enable --now patroni'
    await "$PATIENCE_SECONDS" sql 1 'SET ROLE replicator'
    create_shop
    for host in 2 3; do
        run "$host" 'systemctl enable --now patroni'
    done
}

# Sets primary.  Two standbys stream from it, and the system itself knows that.
is_settled()
{
    for primary in 1 2 3; do
        [ "$(sql "$primary" "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'")" = 2 ] || continue
        case $system in
            pgraft) on "$primary" 'pgraft status' ;;
            *) [ "$(on "$primary" "$PATRONICTL list" | grep -c streaming)" = 2 ] ;;
        esac
        return
    done
    return 1
}

# arguments of "ip neighbour".  With a wrong hardware address packets vanish, and no sender gets an error.
between_primary_and_others()
{
    local host
    for host in $(seq 3 | grep -vx "$primary"); do
        ip -n "$NETWORK-$host" neighbour "$1" "10.0.1.1$primary" dev eth0 "${@:2}"
        ip -n "$NETWORK-$primary" neighbour "$1" "10.0.1.1$host" dev eth0 "${@:2}"
    done
}

# a pattern for hosts: waits until those have acknowledged ten further commits.
await_commits()
{
    await "$PATIENCE_SECONDS" awk -v first="$(wc -l <"$WORK/commits")" -v hosts="$1" \
        'NR > first && $3 ~ hosts { count++ } END { exit count < 10 }' "$WORK/commits"
}

# fault: it lasts until writes work again.  Only a killed server may remain the primary.
put_fault()
{
    local successors="[^$primary]"
    case $1,$system in
        switchover,pgraft) run "$primary" 'pgraft switchover' ;;
        switchover,*) run "$primary" "$PATRONICTL switchover --force" ;;
        kill-server,*)
            run "$primary" "pid=\$(head -n 1 $(sql "$primary" 'SHOW data_directory')/postmaster.pid)
                kill -STOP \$pid; kill -KILL \$(pgrep -P \$pid) \$pid"
            successors=.
            ;;
        crash-host,*) host_crash "$primary" ;;
        cut-off,*) between_primary_and_others replace lladdr 02:00:00:00:00:99 ;;
    esac
    await_commits "$successors"
    case $1 in
        crash-host) host_boot "$primary" ;;
        cut-off) between_primary_and_others delete ;;
    esac
}

# fault: appends to the array "pauses", and adds to "lost".
measure()
{
    local client
    : >"$WORK/commits"
    ip netns exec "$NETWORK" /usr/bin/python3 "$PGRAFT_ROOT/tests/bench/patroni.py" >>"$WORK/commits" &
    client=$!
    await_commits .

    # A fault must not always meet the same moment of Patroni's loop of ten seconds.
    sleep "$((RANDOM % 10)).$((RANDOM % 10))"
    put_fault "$1"
    await "$PATIENCE_SECONDS" is_settled
    await_commits "$primary"
    kill "$client"
    wait "$client" || :
    sql "$primary" 'TABLE written' -d shop >"$WORK/rows"
    lost+=$(comm -23 <(cut -d ' ' -f 2 "$WORK/commits" | sort) <(sort "$WORK/rows") | wc -l)
    pauses+=("$(sort -n "$WORK/commits" |
        awk 'NR > 1 && $1 - last > most { most = $1 - last } { last = $1 } END { print most }')")
}

start_system()
{
    case $system in
        pgraft) start_pgraft ;;
        patroni-defaults) start_patroni '' ;;
        patroni-fastest) start_patroni "$FASTEST" ;;
    esac
    run 1 "psql --version; $([ "$system" = pgraft ] && echo pgraft --version ||
        echo "patroni --version; etcd --version; $PATRONICTL show-config")"
    ip -n "$NETWORK" address add 10.0.1.1/24 dev bridge0

    # A bridge would take the address of one of its ports, and change it when that host crashes.
    ip -n "$NETWORK" link set bridge0 address 02:00:00:00:01:00
    await "$PATIENCE_SECONDS" is_settled
    sql "$primary" 'SET ROLE shop; CREATE TABLE written (id uuid DEFAULT gen_random_uuid())' -d shop
}

# chosen names, all names
require_among()
{
    local name
    for name in $1; do
        [[ " $2 " == *" $name "* ]] || die "there is no \"$name\", only: $2"
    done
}

main()
{
    local system fault primary pauses
    local -i lost
    [[ $TIMES =~ ^[1-9][0-9]*$ ]] || die "\"$TIMES\" is not a number of times"
    require_among "$SYSTEMS" "$ALL_SYSTEMS"
    require_among "$FAULTS" "$ALL_FAULTS"
    prepare_hosts patroni 'apt-get update -o Acquire::Languages=none
        apt-get install -y --no-install-recommends patroni python3-etcd etcd-server
        systemctl disable etcd patroni'
    ensure_packages python3-psycopg
    for system in $SYSTEMS; do
        start_system >&2
        for fault in $FAULTS; do
            pauses=() lost=0
            while [ ${#pauses[@]} -lt "$TIMES" ]; do
                measure "$fault" >&2
            done
            printf '%-11s %-16s median %5d ms, of %s; %d commits lost; load average %s\n' "$fault" "$system" \
                "$(printf '%s\n' "${pauses[@]}" | sort -n | sed -n "$((TIMES / 2 + 1))p")" "${pauses[*]}" "$lost" \
                "$(cut -d ' ' -f 1 /proc/loadavg)" | tee -a "$WORK/table" >&2
            [ "$system" != pgraft ] || [ "$lost" -eq 0 ] || die "pgraft has lost acknowledged commits"
        done
        remove_hosts "$system"
    done
    sort -s -k 1,1 "$WORK/table"
}

main
