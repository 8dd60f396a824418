#!/usr/bin/env bash
# Builds the image from the package, and runs the compose file on podman and the chart on a real
# Kubernetes with one node.  Both live in namespaces of their own, with no route out.
#
#   tests/containers/run.sh [compose] [kubernetes]       (default: both)
#
# A step that fails ends its list.  The last line is `N passed, N failed, N skipped`.
#
#   STEPS="install settings"  runs only these steps
#   KEEP=1                    leaves the node of a failed run up until Enter is pressed
#   PACKAGE                   a package that is built already
#   NEXT_PACKAGE              the same for the next release of Debian and its PostgreSQL
#   CODENAME, MAJOR           another release of Debian and its PostgreSQL; they need PACKAGE
#   PREVIOUS_STAGE            where build/stage-previous.sh has installed the previous release
#   OFFICIAL_SCRIPTS          see base.sh
#   PGRAFT_CONTAINERS_CACHE   keeps the base image and the tools; default artifacts/containers
#   PGRAFT_TIME_LIMITS=off    for a busy machine: figures are only shown, and the chart's failover waits 5 s
#
# Needs root, Debian, version 1 of cgroups and legacy iptables.  Kubernetes, Helm, Docker's compose and
# SeaweedFS are taken from PATH, or else from conda-forge with micromamba.

. "$(dirname "${BASH_SOURCE[0]}")/../../build/common.sh"
. "$PGRAFT_ROOT/build/apt.sh"
. "$PGRAFT_ROOT/build/tools.sh"
. "$PGRAFT_ROOT/tests/hosts/images.sh"
. "$PGRAFT_ROOT/tests/containers/base.sh"
. "$PGRAFT_ROOT/tests/containers/node.sh"
. "$PGRAFT_ROOT/tests/containers/policy.sh"
. "$PGRAFT_ROOT/tests/containers/load.sh"
. "$PGRAFT_ROOT/tests/containers/pages.sh"
. "$PGRAFT_ROOT/tests/containers/bucket.sh"
. "$PGRAFT_ROOT/tests/containers/compose.sh"
. "$PGRAFT_ROOT/tests/containers/chart.sh"
. "$PGRAFT_ROOT/tests/containers/revisions.sh"
. "$PGRAFT_ROOT/tests/containers/values.sh"
. "$PGRAFT_ROOT/tests/containers/upgrades.sh"

CACHE=${PGRAFT_CONTAINERS_CACHE:-$PGRAFT_ROOT/artifacts/containers}
OWN_MAJOR=$("$PG_CONFIG" --version | grep -oE '[0-9]+' | sed -n 1p)
MAJOR=${MAJOR:-$OWN_MAJOR}
CODENAME=${CODENAME:-$(. /etc/os-release && printf '%s\n' "$VERSION_CODENAME")}
IMAGE=docker.io/library/$(sed -n 's/^image: //p' "$PGRAFT_ROOT/docker/chart/values.yaml")
BASE=localhost/postgres:$MAJOR
PATH=$PATH:/usr/sbin:$CACHE/tools/bin
unset MAKEFLAGS MAKELEVEL MFLAGS DESTDIR DOCKER_CONTEXT

# A step ends with this status if it cannot run here.
readonly SKIPPED=77

install_missing_tools()
{
    ensure_packages mmdebstrap podman netavark aardvark-dns containerd runc containernetworking-plugins \
        catatonit iptables conntrack iproute2 openssl procps curl jq dpkg-dev
    type kubelet kube-apiserver etcd coredns helm docker-compose weed >/dev/null 2>&1 && return
    command -v micromamba >/dev/null || die "Kubernetes, etcd, CoreDNS, Helm, docker-compose or SeaweedFS is missing, and micromamba too"
    micromamba create -qy -p "$CACHE/tools" --override-channels -c conda-forge kubernetes-{server,node,client}=1.34 \
        kubernetes-helm etcd coredns docker-compose "$SEAWEEDFS" >&2
}

# Each step has a shell of its own, which ends at its first error.  Its figures are shown.
run_step()
{
    local began=$SECONDS status=0
    set +e
    (set -e && "step_$1") >"$WORK/step.log" 2>&1
    status=$?
    set -e
    if [ "$status" -eq 0 ]; then
        printf 'ok      %s (%d s)\n' "$1" $((SECONDS - began))
        sed -n 's/^figure: /        /p' "$WORK/step.log"
        return
    elif [ "$status" -eq "$SKIPPED" ]; then
        printf 'skipped %s: %s\n' "$1" "$(tail -n 1 "$WORK/step.log")"
        result=skipped
        return
    fi
    printf 'FAILED  %s\n' "$1"
    tail -n 100 "$WORK/step.log"
    "show_$LIST" || :
    [ -z "${KEEP:-}" ] || read -rp "The node's files are in $WORK. Enter removes them. " || :
    result=failed
}

# As process 1 of the node.
run_list()
{
    local step result has_failed=
    local -n all_steps=${LIST^^}_STEPS
    isolate
    build_image
    cp -R "$PGRAFT_ROOT/docker" "$WORK/"
    rm -f "$WORK/docker/.env"
    sed -i "s/: 999$/: $STRANGER/" "$WORK/$CHART/values.yaml"
    sed -i 's/^resources: {}/resources: {requests: {cpu: 200m}}/; s/resources: {}/resources: {requests: {cpu: 50m}}/' \
        "$WORK/$CHART/values.yaml"
    [ "${PGRAFT_TIME_LIMITS:-}" != off ] || sed -i 's/^settings: {}/settings: {failover_after: 5s}/' "$WORK/$CHART/values.yaml"
    cd "$WORK"
    "start_$LIST"
    for step in ${STEPS:-${all_steps[@]}}; do
        result=skipped
        if [ -z "$has_failed" ]; then
            result=passed
            run_step "$step"
        fi
        [ "$result" != failed ] || has_failed=1
        printf '%s\n' "$result" >>"$WORK/../results"
    done
}

# Whatever its major release, the image also gets the name that the compose file and the chart have.
build_image()
{
    make_base "$BASE"
    cd "$PGRAFT_ROOT"
    BASE=$BASE MAJOR=$MAJOR run_block containers.md image >"$WORK/build.log" ||
        die "the image was not built"
    podman tag "$(tail -n 1 "$WORK/build.log")" "$IMAGE"
}

finish()
{
    remove_cgroups
    rm -rf --one-file-system -- "$TOP_WORK"
}

main()
{
    local list
    [ $# -gt 0 ] || set -- compose kubernetes
    if [ "$(id -u)" -ne 0 ] || ! command -v apt-get >/dev/null || [ ! -d /sys/fs/cgroup/memory ]; then
        say "containers: only root can do this, and only on Debian with version 1 of cgroups"
        printf '0 passed, 0 failed, %d skipped\n' $((${#COMPOSE_STEPS[@]} + ${#KUBERNETES_STEPS[@]}))
        return
    fi
    TOP_WORK=$(mktemp -d /var/tmp/pgraft-containers.XXXXXX)
    trap finish EXIT
    install_missing_tools
    WORK=$TOP_WORK make_base_root
    PACKAGE=${PACKAGE:-$(PG_SUPPORTED_VERSIONS=$MAJOR "$PGRAFT_ROOT/build/package-deb.sh")}
    if [ -z "${PREVIOUS_STAGE:-}" ] && [ "$MAJOR" = "$OWN_MAJOR" ]; then
        "$PGRAFT_ROOT/build/stage.sh" >/dev/null
        PREVIOUS_STAGE=$("$PGRAFT_ROOT/build/stage-previous.sh")
        export PREVIOUS_STAGE=${PREVIOUS_STAGE%"$("$PG_CONFIG" --bindir)"}
    fi
    [[ $* != *kubernetes* ]] || WORK=$TOP_WORK prepare_next_major
    : >"$TOP_WORK/results"
    for list in "$@"; do
        declare -F "start_$list" >/dev/null || die "there is no list $list, only compose and kubernetes"
        mkdir "$TOP_WORK/$list"
        LIST=$list WORK=$TOP_WORK/$list PACKAGE=$PACKAGE on_new_node "$0" --on-node || echo failed >>"$TOP_WORK/results"
    done
    awk '{ n[$1]++ } END { printf "%d passed, %d failed, %d skipped\n", n["passed"], n["failed"], n["skipped"]
        exit n["failed"] || !n["passed"] }' "$TOP_WORK/results"
}

if [ "${1:-}" = --on-node ] && [ $$ -eq 1 ]; then
    run_list
elif [ "${BASH_SOURCE[0]}" = "$0" ]; then
    main "$@"
fi
