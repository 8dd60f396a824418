#!/usr/bin/env bash
# What the chart renders and refuses.  It needs only Helm, takes seconds, and ends at the first
# mistake.  build/check-docker.sh runs it.

. "$(dirname "${BASH_SOURCE[0]}")/../../build/common.sh"
. "$PGRAFT_ROOT/tests/containers/load.sh"
. "$PGRAFT_ROOT/tests/containers/chart.sh"
. "$PGRAFT_ROOT/tests/containers/revisions.sh"
. "$PGRAFT_ROOT/tests/containers/values.sh"

WORK=$(mktemp -d)
trap 'rm -r -- "$WORK"' EXIT
cd "$WORK" || exit
cp -R "$PGRAFT_ROOT/docker" .
export KUBECONFIG=$WORK/none

readonly ALL_KINDS=existingSecret=own,witness.enabled=true,readReplicas=1
readonly LONG=customer-portal-backend-preview-feature-1234

render()
{
    helm template db "$CHART" --set "$ALL_KINDS" "$@"
}

# How many lines of the file "rendered" match a pattern.
has()
{
    [ "$(grep -cE -- "$2" rendered)" -eq "$1" ] || die "the chart does not render $1 lines with: $2"
}

check_refusals()
{
    prints 'Set existingSecret' helm template db "$CHART"
    prints "or fullnameOverride=${LONG:0:39} if" helm template "$LONG" "$CHART" --set "$ALL_KINDS"
    prints 'not match pattern' render --set 'backups.every=30 2 * * *'
    prints 'sets the label pgraft/group itself' render --set podLabels.pgraft/group=other
    render --set 'backups.every=1h 30m,backups.keep=1.5 years,backups.verifyEvery=never' >rendered
    helm template db "$CHART" --is-upgrade >rendered
    has 0 '^kind: Secret'
}

check_parent_chart()
{
    mkdir -p shop/charts
    cp -R "$CHART" shop/charts/pgraft
    echo "{apiVersion: v2, name: shop, version: 1.0.0, dependencies:
        [{name: pgraft, version: '*', alias: orders}, {name: pgraft, version: '*', alias: users}]}" >shop/Chart.yaml
    printf '%s: {existingSecret: own}\n' orders users >shop/values.yaml
    prints 'would both be named shop-pgraft' helm template shop shop
    helm template shop shop --set users.fullnameOverride=users >rendered
    has 3 'serviceName: shop-pgraft-hosts'
    has 3 'serviceName: users-hosts'
}

# Of the five StatefulSets, two are servers, and two are poolers.
check_further_values()
{
    render -f <(page_values) --set metrics.podMonitor=true,metrics.rules=true >rendered
    has "$(grep -c '^kind:' rendered)" '^    release: prometheus'
    has 2 PGRAFT_STOP_WAIT
    has 5 'team: shop'
    has 5 'nodeAffinity.*podAntiAffinity'
    has 2 'serviceAccountName: "db"'
    has 2 '"name":"tools"'
    has 2 'secretName: "db-tls"'
    has 2 'client_tls_cert_file.*client_tls_sslmode = require'
    has 1 'mountPath: /docker-entrypoint-initdb.d'
    has 1 'nodePort: 30432'
    has 1 'nodePort: 30433'

    render --set global.imageRegistry=mirror.example.com/,pooler.image=other:5000/pgraft,spread.nodes=required \
        --set 'affinity.podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution[0].topologyKey=rack' \
        --set 'witness.initContainers[0].name=first,service.annotations.for=writes,service.readAnnotations.for=reads' \
        --set 'service.type=LoadBalancer,service.loadBalancerSourceRanges={10.0.0.0/8}' >rendered
    has 4 'image: "mirror.example.com/pgraft:'
    has 2 'image: "other:5000/pgraft"'
    has 2 '"rack"},.*kubernetes.io/hostname'
    has 0 'hostname.*hostname'
    has 1 'initContainers:'
    has 1 '"for":"reads"'
    has 2 'loadBalancerSourceRanges: \["10.0.0.0/8"\]'
}

# The release, the chart, and further options.
names_and_major()
{
    helm template "$@" --is-upgrade --no-hooks --set "$ALL_KINDS" |
        grep -oE '^kind: .*|^ +(name|serviceName|app.kubernetes.io/[a-z]+|pgraft/group): .*|-pg[0-9]+"'
}

# With --reuse-values, the templates get the previous chart's defaults.
check_previous_chart()
{
    local release before
    unpack_previous_chart 2>/dev/null || return 0
    cp -R "$CHART" reused
    cp previous/values.yaml reused/
    helm template db reused --set "$ALL_KINDS" >rendered
    has 0 'PGRAFT_(STOP_WAIT|CLIENT_ADDRESS)|pooler-metrics'
    for release in db "${LONG:0:35}" "$LONG"; do
        before=$(names_and_major "$release" previous)
        diff - <(names_and_major "$release" "$CHART") <<<"$before"
        diff - <(names_and_major "$release" reused) <<<"$before"
    done
}

check_refusals
check_parent_chart
check_further_values
check_previous_chart
