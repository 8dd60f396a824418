#!/usr/bin/env bash
# Installs the built package on Debian hosts with systemd as process 1, and runs the commands of the
# README and the manual there, as an administrator would.
#
#   tests/hosts/run.sh [bookworm] [trixie] [forky]       (Debian 12, 13 and 14; default: the first two)
#   tests/hosts/run.sh --core                            only the README's commands, on this machine's Debian
#
# The steps in steps.sh are the life of one cluster, adoption.sh has two more, and kills.sh,
# bad_days.sh, upgrade.sh, follow.sh and ansible.sh one each.
# A step that fails ends its cluster's life.
# LIVES="STEPS STEPS_BY_HAND" chooses lives by the names of their lists.
# POWER_FAILURES=1 cuts the commands of the bad days and of the upgrade at each step (power.sh).
# UPTIME=600 lets the hosts run for so many seconds before pgraft is set up; without it they run until
# autovacuum has been there.  KEEP=1 leaves the hosts of a failed run up until Enter is pressed.
# Images are kept below PGRAFT_HOSTS_CACHE (default artifacts/hosts).  Needs root, and the built
# core and program.  The last line is `N passed, N failed, N skipped`.

. "$(dirname "${BASH_SOURCE[0]}")/../../build/common.sh"
. "$PGRAFT_ROOT/build/apt.sh"
. "$PGRAFT_ROOT/tests/hosts/images.sh"
. "$PGRAFT_ROOT/tests/hosts/hosts.sh"
. "$PGRAFT_ROOT/tests/hosts/load.sh"
. "$PGRAFT_ROOT/tests/hosts/steps.sh"
. "$PGRAFT_ROOT/tests/hosts/power.sh"
. "$PGRAFT_ROOT/tests/hosts/adoption.sh"
. "$PGRAFT_ROOT/tests/hosts/bad_days.sh"
. "$PGRAFT_ROOT/tests/hosts/upgrade.sh"
. "$PGRAFT_ROOT/tests/hosts/kills.sh"
. "$PGRAFT_ROOT/tests/hosts/follow.sh"
. "$PGRAFT_ROOT/tests/hosts/control.sh"
. "$PGRAFT_ROOT/tests/hosts/ansible.sh"

readonly CACHE=${PGRAFT_HOSTS_CACHE:-$PGRAFT_ROOT/artifacts/hosts}
unset MAKEFLAGS MAKELEVEL MFLAGS DESTDIR

install_missing_tools()
{
    local -a missing=()
    command -v mmdebstrap >/dev/null || missing+=(mmdebstrap)
    command -v systemd-nspawn >/dev/null || missing+=(systemd-container)
    command -v ip >/dev/null || missing+=(iproute2)
    command -v pgrep >/dev/null || missing+=(procps)
    apt-cache show bash >/dev/null 2>&1 && [ ${#missing[@]} -eq 0 ] && return
    update_lists
    install_packages debian-archive-keyring "${missing[@]}"
}

show_hosts()
{
    local home
    for home in "$WORK"/[0-9]; do
        [ -d "$home" ] || continue
        printf -- '--- host %s\n' "${home##*/}"
        tail -q -n 20 "$home"/disk/var/log/postgresql/*.log 2>/dev/null || :
    done
}

# Each step has a shell of its own, which ends at its first error.
run_step()
{
    local began=$SECONDS status=0
    set +e
    (set -e && "step_$1") >"$WORK/step.log" 2>&1
    status=$?
    set -e
    if [ "$status" -eq 0 ]; then
        passed+=1
        printf 'ok      %s: %s (%d s)\n' "$CODENAME" "$1" $((SECONDS - began))
        [ -z "${VERBOSE:-}" ] || cat "$WORK/step.log"
        return
    fi
    failed+=1 has_failed=yes
    printf 'FAILED  %s: %s\n' "$CODENAME" "$1"
    tail -n 60 "$WORK/step.log"
    show_hosts
    [ -z "${KEEP:-}" ] || read -rp "The hosts are in $WORK. Enter removes them. " || :
}

# The name of a list of steps.
run_life()
{
    local step has_failed=
    local -n steps=$1
    for step in "${steps[@]}"; do
        [[ $step != *major_version* ]] || choose_old_release || continue
        if [ -n "$has_failed" ]; then
            skipped+=1
        else
            run_step "$step"
        fi
    done
    hosts_destroy
}

run_release()
{
    local life
    CODENAME=$1 MAJOR=${MAJOR_OF[$1]:-} IMAGE=$CACHE/$1
    [ -n "$MAJOR" ] || die "there is no release $1, only: ${!MAJOR_OF[*]}"
    make_image
    choose_base
    PACKAGE=${PGRAFT_PACKAGE:-$(make_package)}
    [ -f "$PACKAGE" ] || die "there is no package for $CODENAME"
    for life in ${LIVES:-STEPS STEPS_OF_KILLS STEPS_WITHOUT_PGRAFT STEPS_BY_HAND STEPS_OF_BAD_DAYS STEPS_OF_AN_UPGRADE STEPS_OF_FOLLOWING STEPS_OF_ANSIBLE}; do
        [[ ! $life =~ UPGRADE|FOLLOWING ]] || choose_old_release || continue
        run_life "$life"
    done
}

finish()
{
    hosts_destroy
    rm -rf -- "$WORK"
}

main()
{
    local codename
    local -i passed=0 failed=0 skipped=0
    if [ "${1:-}" = --core ]; then
        LIVES=STEPS_OF_THE_README
        set -- "$(. /etc/os-release && printf '%s\n' "${VERSION_CODENAME:-}")"
        [ -n "$1" ] && [ -n "${MAJOR_OF[$1]:-}" ] || set -- trixie
    fi
    [ $# -gt 0 ] || set -- bookworm trixie
    if [ "$(id -u)" -ne 0 ] || ! command -v apt-get >/dev/null; then
        say "hosts: only root can do this, and only on Debian"
        printf '0 passed, 0 failed, %d skipped\n' \
            $(($# * (${#STEPS[@]} + ${#STEPS_OF_KILLS[@]} + ${#STEPS_WITHOUT_PGRAFT[@]} + ${#STEPS_BY_HAND[@]} + ${#STEPS_OF_BAD_DAYS[@]})))
        return
    fi
    WORK=$(mktemp -d /var/tmp/pgraft-hosts.XXXXXX)
    trap finish EXIT
    mkdir -m 1777 "$WORK/shared"
    install_missing_tools
    [ "${LIVES:-}" = STEPS_OF_THE_README ] || build_drivers
    build_cutter
    for codename in "$@"; do
        run_release "$codename"
    done
    printf '%d passed, %d failed, %d skipped\n' "$passed" "$failed" "$skipped"
    [ "$failed" -eq 0 ] && [ "$passed" -gt 0 ]
}

main "$@"
