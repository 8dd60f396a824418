# shellcheck shell=bash disable=SC2154
# Debian hosts on one machine, each with systemd as process 1, its own disk and its own packages.
# Sourced by run.sh, which sets IMAGE (the root file system that they share) and WORK.
#
# Host N is "hostN" at 10.0.1.(10+N), as in the manual, on a bridge from which no route leads out.
# Its disk is an overlay over the image, mounted in a namespace that ends with the host.

readonly NETWORK=pgraft$$

# seconds, command...: repeats it until it succeeds.
await()
{
    local deadline=$((SECONDS + $1))
    shift
    until "$@" >/dev/null 2>&1; do
        [ "$SECONDS" -lt "$deadline" ] || { say "did not happen in time: $*" && "$@"; return; }
        sleep 0.5
    done
}

# systemd manages the cgroup in which it is started, so each host needs one of its own.
host_cgroups()
{
    local hierarchy
    for hierarchy in /sys/fs/cgroup{,/unified,/systemd}; do
        [ ! -e "$hierarchy/cgroup.procs" ] || printf '%s\n' "$hierarchy/$NETWORK-$1"
    done
}

# The id that its process 1 has on this machine.
host_systemd()
{
    [ -f "$WORK/$1/pid" ] && pgrep -x -P "$(cat "$WORK/$1/pid")" systemd
}

# host, shell command: as root, for at most LIMIT seconds.
on()
{
    local first
    first=$(host_systemd "$1") || { say "host $1 is off" && return 255; }
    nsenter -t "$first" -m -n -p -u -i -C env -i LANG=C.UTF-8 HOME=/root PATH=/usr/sbin:/usr/bin \
        DEBIAN_FRONTEND=noninteractive timeout "${LIMIT:-300}" bash -c "cd; $2" on "${@:3}" </dev/null
}

# host, SQL, options of psql...
sql()
{
    on "$1" 'cd /; runuser -u postgres -- psql -qAtX -v ON_ERROR_STOP=1 "$@"' "${@:3}" -c "$2"
}

has_booted()
{
    [[ $(on "$1" 'systemctl is-system-running') =~ running|degraded ]]
}

host_boot()
{
    local home=$WORK/$1 cgroup
    ip -n "$NETWORK" link set "h$1" master bridge0 up
    (
        for cgroup in $(host_cgroups "$1"); do
            mkdir -p "$cgroup" && echo "$BASHPID" >"$cgroup/cgroup.procs"
        done
        echo "$BASHPID" >"$home/pid"
        exec setsid unshare --mount bash -ec "
            mount -t overlay overlay -o lowerdir=$IMAGE,upperdir=$home/disk,workdir=$home/work $home/root
            mount --bind /run/netns/$NETWORK-$1 $home/net
            mount -t tmpfs tmpfs /run
            SYSTEMD_NSPAWN_UNIFIED_HIERARCHY=1 exec systemd-nspawn -q --boot --register=no --keep-unit \
                -D $home/root -M host$1 --console=read-only --network-namespace-path=$home/net \
                --resolv-conf=off --timezone=off --link-journal=no --bind=$WORK/shared:/mnt/backups"
    ) </dev/null >>"$home/console" 2>&1 &
    disown
    await 180 has_booted "$1"
}

await_power_off()
{
    local cgroup
    timeout 200 tail -s 0.1 --pid "$(cat "$WORK/$1/pid")" -f /dev/null
    rm "$WORK/$1/pid"
    for cgroup in $(host_cgroups "$1"); do
        find "$cgroup" -depth -type d -exec rmdir {} +
    done
}

# No connection is reset, as with a host that has lost its power.
host_crash()
{
    local first
    first=$(host_systemd "$1") || return 0
    ip -n "$NETWORK" link set "h$1" nomaster
    kill -KILL "$first"
    await_power_off "$1"
}

host_halt()
{
    on "$1" 'systemctl poweroff' 2>/dev/null || :
    await_power_off "$1"
}

# A running host with the cluster "main", as Debian's package of PostgreSQL leaves it, unless MAJOR is empty.
host_new()
{
    local home=$WORK/$1
    if [ ! -e "/run/netns/$NETWORK" ]; then
        ip netns add "$NETWORK"
        ip -n "$NETWORK" link add bridge0 up type bridge
    fi
    mkdir -p "$home"/{disk/etc,work,root}
    ip netns add "$NETWORK-$1"
    ip -n "$NETWORK" link add "h$1" type veth peer eth0 netns "$NETWORK-$1"
    ip -n "$NETWORK-$1" address add "10.0.1.$((10 + $1))/24" dev eth0

    # The others remember the hardware address of a host that is replaced.
    ip -n "$NETWORK-$1" link set eth0 address "02:00:00:00:00:0$1" up
    ip -n "$NETWORK-$1" link set lo up
    touch "$home/net"
    echo "host$1" >"$home/disk/etc/hostname"
    printf '127.0.0.1 localhost\n::1 localhost\n127.0.1.1 host%s\n' "$1" >"$home/disk/etc/hosts"
    host_boot "$1"
    [ -z "$MAJOR" ] || on "$1" "pg_createcluster $MAJOR main --start" >/dev/null
}

# host, file of this machine: into root's home directory there.
host_receive()
{
    cp "$2" "/proc/$(host_systemd "$1")/root/root/"
}

host_destroy()
{
    host_crash "$1"
    ip -n "$NETWORK" link delete "h$1"
    ip netns delete "$NETWORK-$1"
    rm -rf -- "${WORK:?}/$1"
}

hosts_destroy()
{
    local home
    for home in "$WORK"/[0-9]; do
        [ ! -d "$home" ] || host_destroy "${home##*/}" || :
    done
    [ ! -e "/run/netns/$NETWORK" ] || ip netns delete "$NETWORK"
}
