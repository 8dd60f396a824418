# shellcheck shell=bash disable=SC2034
# The hosts of tests/hosts, with Debian 13 and further packages, for a script that has steps of its own.
# To be sourced after build/common.sh.  PGRAFT_HOSTS_CACHE and PGRAFT_PACKAGE mean what they do there.

. "$PGRAFT_ROOT/build/apt.sh"
. "$PGRAFT_ROOT/build/tools.sh"
. "$PGRAFT_ROOT/tests/hosts/images.sh"
. "$PGRAFT_ROOT/tests/hosts/hosts.sh"
. "$PGRAFT_ROOT/tests/hosts/steps.sh"
. "$PGRAFT_ROOT/tests/hosts/power.sh"
. "$PGRAFT_ROOT/tests/hosts/bad_days.sh"
. "$PGRAFT_ROOT/tests/hosts/upgrade.sh"

readonly CACHE=${PGRAFT_HOSTS_CACHE:-$PGRAFT_ROOT/artifacts/hosts}
CODENAME=trixie
MAJOR=${MAJOR_OF[$CODENAME]} IMAGE=$CACHE/$CODENAME
unset MAKEFLAGS MAKELEVEL MFLAGS DESTDIR POWER_FAILURES

# name: the hosts' logs are kept under it in RESULTS.
remove_hosts()
{
    local host
    for host in 1 2 3; do
        [ -d "$WORK/$host" ] || continue
        {
            on "$host" journalctl || :
            cat "$WORK/$host"/disk/var/log/postgresql/*.log || :
        } >"$RESULTS/$1-host$host.log" 2>&1
    done
    hosts_destroy
}

finish()
{
    jobs -pr | xargs -r kill || :
    remove_hosts last
    rm -rf -- "$WORK"
}

# name, a script that installs the further packages: sets WORK, RESULTS, PACKAGE and IMAGE.
prepare_hosts()
{
    [ "$(id -u)" -eq 0 ] && command -v apt-get >/dev/null || die "only root can do this, and only on Debian"
    ensure_packages debian-archive-keyring mmdebstrap systemd-container iproute2 procps
    WORK=$(mktemp -d /var/tmp/pgraft-hosts.XXXXXX) RESULTS=$PGRAFT_ROOT/artifacts/results/$1
    trap finish EXIT
    mkdir -m 1777 "$WORK/shared"
    mkdir -p "$RESULTS"
    make_image
    PACKAGE=${PGRAFT_PACKAGE:-$(make_package)}
    make_layer "$IMAGE.$1" "$IMAGE" "$2" >&2
    IMAGE=$IMAGE.$1/disk:$IMAGE
}
