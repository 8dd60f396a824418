#!/usr/bin/env bash
# Builds a release with a throw-away key, serves it on loopback, and uses it as docs/start/releases.md says.
#
#   tests/downloads/run.sh [STEP]...       (default: all of uses.sh and apt.sh)
#
#   RELEASES, MAJORS   as for make release; default: bookworm and trixie, and 15 and 18
#   OUTPUT             keeps the release there, and uses it again if it exists
#   VERBOSE=1          also shows what the steps that pass have printed
#
# The build needs Debian's mirror.  The steps run on a node of tests/containers or on hosts of tests/hosts,
# which have no route out, and need what those tests need.  The last line is `N passed, N failed, N skipped`.

. "$(dirname "${BASH_SOURCE[0]}")/../../build/common.sh"
. "$PGRAFT_ROOT/build/apt.sh"
. "$PGRAFT_ROOT/build/tools.sh"
. "$PGRAFT_ROOT/tests/hosts/images.sh"
. "$PGRAFT_ROOT/tests/hosts/hosts.sh"
. "$PGRAFT_ROOT/tests/hosts/steps.sh"
. "$PGRAFT_ROOT/tests/containers/base.sh"
. "$PGRAFT_ROOT/tests/containers/node.sh"
. "$PGRAFT_ROOT/tests/downloads/uses.sh"
. "$PGRAFT_ROOT/tests/downloads/apt.sh"

export CACHE=${PGRAFT_CONTAINERS_CACHE:-$PGRAFT_ROOT/artifacts/containers}
export RELEASES=${RELEASES:-bookworm trixie} MAJORS=${MAJORS:-15 18} RELEASE_URL=http://127.0.0.1:8080/pgraft
export no_proxy=127.0.0.1${no_proxy:+,$no_proxy}
unset MAKEFLAGS MAKELEVEL MFLAGS DESTDIR

# The keys and the images of this machine's user are left alone.
build_release()
{
    local codename
    configure_podman
    sed -i "s|\"/|\"$WORK/|" "$WORK/storage.conf"
    export CONTAINERS_CONF=$WORK/containers.conf CONTAINERS_STORAGE_CONF=$WORK/storage.conf BUILDAH_ISOLATION=chroot
    export GNUPGHOME=$WORK
    gpg --quiet --batch --passphrase '' --quick-generate-key 'Throw-away Key <test@example.org>' rsa3072 sign 2d
    for codename in ${RELEASES/forky/}; do
        CODENAME=$codename MAJOR=${MAJOR_OF[$codename]} make_base "localhost/postgres:${MAJOR_OF[$codename]}-$codename"
    done
    make -C "$PGRAFT_ROOT" release KEY=test@example.org URL="$RELEASE_URL/" BASES=localhost/postgres ENGINE=podman
}

# A command that enters the network in which to serve it, or nothing.
serve_release()
{
    mkdir -p "$WORK/served"
    cp -Rsn -T "$OUTPUT" "$WORK/served/pgraft"
    "$@" /usr/bin/python3 -m http.server --bind 127.0.0.1 --directory "$WORK/served" 8080 >/dev/null 2>&1 &
    disown
    await 60 "$@" curl -fsS "$RELEASE_URL/"
}

run_on_node()
{
    isolate
    unset GNUPGHOME
    serve_release
    "step_$1"
}

# Each step has a shell of its own, which ends at its first error.
run_step()
(
    set -e
    mkdir -m 1777 "$WORK"/{shared,here}
    cd "$WORK/here"
    if [[ " ${NODE_STEPS[*]} " == *" $1 "* ]]; then
        on_new_node "$PGRAFT_ROOT/tests/downloads/run.sh" --on-node "$1"
    else
        "step_$1"
    fi
)

run_steps()
{
    local step status began
    local -i passed=0 failed=0
    for step in "$@"; do
        WORK=$(mktemp -d "$TOP_WORK/XXX") began=$SECONDS
        set +e
        run_step "$step" >"$WORK/step.log" 2>&1
        status=$?
        set -e
        if [ "$status" -eq 0 ]; then
            passed+=1 && printf 'ok      %s (%d s)\n' "$step" $((SECONDS - began))
            [ -z "${VERBOSE:-}" ] || cat "$WORK/step.log"
        else
            failed+=1 && printf 'FAILED  %s\n' "$step"
            tail -n 40 "$WORK"/{step.log,[0-9]/disk/var/log/postgresql/*.log} 2>/dev/null || :
        fi
        hosts_destroy
    done
    printf '%d passed, %d failed, 0 skipped\n' "$passed" "$failed"
    [ "$failed" -eq 0 ]
}

main()
{
    local step
    local -a all=("${NODE_STEPS[@]}" "${APT_STEPS[@]}")
    [ $# -gt 0 ] || set -- "${all[@]}"
    for step in "$@"; do
        [[ " ${all[*]} " == *" $step "* ]] || die "there is no step $step, only: ${all[*]}"
    done
    if [ "$(id -u)" -ne 0 ] || ! command -v apt-get >/dev/null || [ ! -d /sys/fs/cgroup/memory ]; then
        say "downloads: only root can do this, and only on Debian with version 1 of cgroups"
        printf '0 passed, 0 failed, %d skipped\n' $#
        return
    fi
    ensure_packages chromium-driver curl dnf gnupg iproute2 jq mmdebstrap netavark podman procps python3 runc \
        systemd-container tini
    fetch_helm
    TOP_WORK=$(mktemp -d /var/tmp/pgraft-dl.XXXXXX)
    export WORK=$TOP_WORK/b
    trap 'hosts_destroy; remove_cgroups; rm -rf --one-file-system -- "$TOP_WORK"' EXIT
    mkdir -m 700 "$WORK"
    OUTPUT=$(realpath -m -- "${OUTPUT:-$TOP_WORK/release}")
    export OUTPUT

    # gpg's agent and podman's mounts end with these namespaces.
    [ -d "$OUTPUT" ] || unshare --mount-proc --pid --fork --kill-child tini -- "$0" --build >&2
    run_steps "$@"
}

case ${1:-},$$,$PPID in
    --build,*,1) build_release ;;
    --on-node,1,*) run_on_node "$2" ;;
    *) main "$@" ;;
esac
