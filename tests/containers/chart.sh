# shellcheck shell=bash disable=SC2154,SC2034
# The life of one release of the chart, in a namespace with the Pod Security level "restricted".
# Sourced by run.sh.

readonly KUBERNETES_STEPS=(kept_secret previous_chart long_names previous_pods both_majors cut_upgrade major_upgrade
    way_back resumed_upgrade new_major_alone extension no_values further_values refused_value renewed_certificate
    larger_volumes one_member install wrong_values eviction deleted_primary killed_primary cut_off_primary
    silent_name_server all_pods_deleted lost_volumes scaling settings new_image lost_majority new_secret
    witness_and_replica lone_first_member backups bucket staging back_in_time restore short_names pages)
readonly PUSHED_IMAGE=registry.example.com/pgraft:1.4-pg18
readonly SET=db-pgraft

# The steps and the pages use a copy of the chart, whose default is a user that the image does not know.
readonly CHART=docker/chart
readonly STRANGER=1000770000

show_kubernetes()
{
    local pod
    kubectl get pods -o wide
    for pod in $(kubectl get pods -o name); do
        printf -- '--- %s\n' "$pod"
        kubectl logs --tail 15 "$pod"
    done
}

upgrade()
{
    helm upgrade db "$CHART" --reuse-values "$@" >/dev/null
}

# On a member, by its number.
sql()
{
    kubectl exec "$SET-$1" -- psql -qAtX -U postgres -c "$2"
}

primary_pod()
{
    sql 0 "SELECT split_part(address, '.', 1) FROM pgraft.cluster WHERE role = 'primary'" | grep .
}

address_of()
{
    kubectl get pod "$1" -o jsonpath='{.status.podIP}'
}

secret_of()
{
    kubectl get secret "$SET" -o jsonpath="{.data.$1}" | base64 -d
}

write_uri()
{
    printf 'host=%s user=app password=%s connect_timeout=5\n' "$SET.default.svc.cluster.local" "$(secret_of app-password)" \
        >"$WORK/uri"
}

are_all_ready()
{
    kubectl get statefulsets -o jsonpath='{range .items[*]}{.spec.replicas} {.status.replicas} {.status.readyReplicas}{"\n"}{end}' |
        awk '$1 != $2 || $1 != $3 { bad = 1 } END { exit bad }'
}

# So many servers and witnesses, and their state if they are too few to be healthy.
await_healthy()
{
    await 300 are_all_ready
    await 180 answers "${2:-healthy} $1" sql 0 "SELECT state || ' ' || (SELECT count(*) FROM pgraft.cluster) FROM pgraft.database"
    await 180 are_all_ready
}

pod_ids()
{
    kubectl get pods "$@" --no-headers -o custom-columns=:.metadata.uid
}

are_pods_gone()
{
    local present
    present=$(pod_ids) && ! grep -qxF "$1" <<<"$present"
}

# seconds of grace, or -1 for the pods' own; pods, or none for all.  kubectl waits by name, so it can
# wait without end for the pod that has just taken the place of a deleted one.
remove_pods()
{
    local ids pods=("${@:2}")
    ids=$(pod_ids "${pods[@]}")
    kubectl delete pod "${pods[@]:---all}" --grace-period="$1" --wait=false
    await 300 are_pods_gone "$ids"
}

delete_pods()
{
    remove_pods "$@"
    await_healthy 3
}

# A claim that is left keeps a new cluster from beginning, so all are deleted.
uninstall()
{
    helm uninstall db --wait
    kubectl delete pvc -l "app.kubernetes.io/instance=$SET"
}

step_no_values()
{
    local began=$SECONDS connect
    helm install db "$PGRAFT_ROOT/$CHART" >"$WORK/notes"
    await_healthy 3
    echo "figure: healthy after $((SECONDS - began)) s, load average $(cut -d' ' -f1 /proc/loadavg)"
    require_at_most 'the installation' $((SECONDS - began)) 60
    connect=$(grep 'psql -h' "$WORK/notes")
    prints '(1 row)' bash -c "${connect/ -it / -i } <<<'SELECT current_user'"
    uninstall
}

# The node has the image already, as if it had pulled it.  The name is the page's, whatever PostgreSQL it has.
push_image()
{
    ctr -n k8s.io images tag --force "$IMAGE" "$PUSHED_IMAGE" "$PUSHED_IMAGE-2"
}

step_install()
{
    push_image
    run_block kubernetes.md install
    await_healthy 3
    run_block kubernetes.md status
    run_block kubernetes.md superuser
    answers a sql 0 'SELECT string_agg(DISTINCT zone, chr(44)) FROM pgraft.cluster'
    prints 'pgraft_database_is_primary 1' curl --silent "http://$(address_of "$(primary_pod)"):9100/metrics"
    prints "cannot find name for user ID $STRANGER" kubectl exec "$SET-0" -- whoami
    write_uri
    await 60 answers t app -c 'SELECT pg_is_in_recovery()' -d "$(cat "$WORK/uri") host=$SET-read.default.svc.cluster.local"

    # All later steps log in with the password from before this upgrade.
    upgrade --set pooler.mode=transaction
    kubectl rollout status "statefulset/$SET-pooler" --timeout 5m
    await_healthy 3
}

step_wrong_values()
{
    prints 'membres' upgrade --set membres=5
    prints 'transaction' upgrade --set pooler.mode=statement
    prints 'existingClaim' upgrade --set backups.repo=/backups/db
}

# As "kubectl drain" asks for it.
evict()
{
    kubectl create --raw "/api/v1/namespaces/default/pods/$1/eviction" -f - \
        <<<"{\"apiVersion\": \"policy/v1\", \"kind\": \"Eviction\", \"metadata\": {\"name\": \"$1\"}}"
}

step_eviction()
{
    await 60 evict "$SET-2"
    prints 'disruption budget' evict "$SET-1"
    await_healthy 3
}

step_deleted_primary()
{
    under_load none "the primary's pod is deleted" delete_pods -1 "$(primary_pod)"
}

kill_container()
{
    local id
    id=$(kubectl get pod "$1" -o jsonpath='{.status.containerStatuses[0].containerID}')
    ctr -n k8s.io tasks kill --signal KILL "${id#*://}"
}

kill_pod()
{
    kill_container "$1"
    await 60 answers 1 kubectl get pod "$1" -o jsonpath='{.status.containerStatuses[0].restartCount}'
    await_healthy 3
}

step_killed_primary()
{
    under_load some 'the primary is killed' kill_pod "$(primary_pod)"
}

# -I cuts an address off, and -D connects it again.
drop_packets()
{
    iptables "$1" FORWARD -s "$2" -j DROP
    iptables "$1" FORWARD -d "$2" -j DROP
}

cut_off()
{
    local address
    address=$(address_of "$1")
    kill -STOP "$(cat "$WORK/kube-apiserver.pid")"
    drop_packets -I "$address"
    await_commits
    await_commits
    drop_packets -D "$address"
    kill -CONT "$(cat "$WORK/kube-apiserver.pid")"
    await_healthy 3
}

step_cut_off_primary()
{
    under_load some 'the primary is cut off, and the API server frozen' cut_off "$(primary_pod)"
    require_at_most 'the failover without the API server' "$pause" 3
}

# Neither clients nor poolers find a server by its name then, so the client has the addresses.
step_silent_name_server()
{
    local primary lost others began
    primary=$(primary_pod)
    lost=$(address_of "$primary")
    others=$(for pod in "$SET"-{0,1,2}; do [ "$pod" = "$primary" ] || printf '%s,' "$(address_of "$pod")"; done)
    kill -STOP "$(cat "$WORK/coredns.pid")"
    kill_container "$primary"
    began=$SECONDS
    drop_packets -I "$lost"
    await 60 timeout 30 psql -X "$(cat "$WORK/uri") host=${others%,} target_session_attrs=primary" \
        -c 'INSERT INTO written DEFAULT VALUES'
    echo "figure: without a name server, a commit after $((SECONDS - began)) s, load average $(cut -d' ' -f1 /proc/loadavg)"
    drop_packets -D "$lost"
    kill -CONT "$(cat "$WORK/coredns.pid")"
    await_healthy 3
}

step_all_pods_deleted()
{
    under_load some 'all pods are deleted at once' delete_pods 1
}

# A claim goes only with its pod.  Several pods get no time, because they would stop in turn.
lose_volumes()
{
    local number
    for number in "$@"; do
        kubectl delete pvc "data-$SET-$number" --wait=false
    done
    remove_pods $(($# > 1 ? 1 : -1)) "${@/#/$SET-}"
}

replace_volume()
{
    lose_volumes "$1"
    await_healthy 3
}

replace_first_volume()
{
    run_block kubernetes.md volume
    await_healthy 3
    run_block kubernetes.md replaced
}

step_lost_volumes()
{
    local primary
    primary=$(primary_pod)
    [ "$primary" = "$SET-0" ] || under_load none "the primary's volume is deleted" replace_volume "${primary##*-}"
    under_load none "the first volume is deleted" replace_first_volume
}

scale_twice()
{
    for _ in 1 2; do
        run_block kubernetes.md members
        await_healthy 5
        upgrade --set members=3
        await_healthy 3
    done
}

step_scaling()
{
    under_load some '3, 5, 3, 5 and 3 members' scale_twice
}

change_settings()
{
    local number
    run_block kubernetes.md settings
    upgrade --set 'loginRules={hostssl app app all scram-sha-256}'
    for number in 0 1 2; do
        await 300 answers 300 sql "$number" 'SHOW max_connections'
    done
    await_healthy 3
}

step_settings()
{
    under_load none 'a setting needs a restart' change_settings
    run_block kubernetes.md config
    await 120 prints 'hostssl app app' kubectl exec "$SET-1" -- pgraft hba
}

# The poolers keep their image, because their restart disconnects clients.
roll()
{
    upgrade --set "pooler.image=$PUSHED_IMAGE"
    run_block kubernetes.md image
    await_healthy 3
}

step_new_image()
{
    under_load none 'a new image' roll
}

step_lost_majority()
{
    local rows
    rows=$(app -c 'SELECT count(*) FROM written')
    lose_volumes 0 1
    await 180 prints 'run "pgraft recover" there' kubectl logs "$SET-0"
    run_block kubernetes.md recover
    await_healthy 3
    await 60 answers "$rows" app -c 'SELECT count(*) FROM written'
}

# The later steps let pods join, and so show that the new secret works.
step_new_secret()
{
    local old new first="host=$SET-0.$SET-hosts.default.svc.cluster.local"
    old=$(secret_of secret)
    log_in_with_secret "$old" "$first"
    under_load none 'a new secret' run_block kubernetes.md secret
    new=$(secret_of secret)
    upgrade
    await 60 log_in_with_secret "$new" "$first"
    prints 'password authentication failed' log_in_with_secret "$old" "$first"
    answers "$new" secret_of secret
    await_healthy 3
}

rotate_with_witness()
{
    local command
    command=$(kubectl exec "$SET-0" -- pgraft rotate | grep '^pgraft rotate') || [ -n "$command" ]
    # shellcheck disable=SC2086
    prints 'has finished' kubectl exec "$SET-witness-0" -- $command -D /var/lib/postgresql/data/pgdata
}

step_witness_and_replica()
{
    upgrade --set witness.enabled=true,readReplicas=1
    await_healthy 5
    rotate_with_witness
    await_healthy 5
    upgrade --set members=2
    await_healthy 4
    kubectl delete pvc "data-$SET-witness-0" "data-$SET-replica-0" --wait=false
    remove_pods -1 "$SET-witness-0" "$SET-replica-0"
    await_healthy 4
    upgrade --set members=3
    await_healthy 5
    upgrade --set witness.enabled=false,readReplicas=0,pooler.count=1
    await_healthy 3
    await 120 answers 2 sql 0 'SELECT count(*) FROM pgraft.poolers'
}

# The first member comes up alone and empty, while the claims of the others have the data.
step_lone_first_member()
{
    local rows
    rows=$(app -c 'SELECT count(*) FROM written')
    kubectl scale "statefulset/$SET" --replicas 0
    kubectl wait --for delete pod "$SET"-{0,1,2} --timeout 5m
    kubectl delete pvc "data-$SET-0"
    kubectl scale "statefulset/$SET" --replicas 1
    await 120 prints 'does not answer, and may have data' kubectl logs "$SET-0"
    kubectl scale "statefulset/$SET" --replicas 3
    await_healthy 3
    await 60 answers "$rows" app -c 'SELECT count(*) FROM written'
}

# The primary looks at the schedule when it inspects its host, which the test does not wait for.
has_backups()
{
    local primary
    primary=$(primary_pod)
    sql "${primary##*-}" 'SELECT pgraft.inspect_host()'
    [ "$(kubectl exec "$primary" -- pgraft backup list | grep -cE '^[0-9]{8}-')" -ge "$1" ]
}

# The set-up makes the first backup, and the schedule the second.
step_backups()
{
    kubectl create -f - <<<'{"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "backups"},
        "spec": {"accessModes": ["ReadWriteMany"], "resources": {"requests": {"storage": "1Gi"}}}}'
    upgrade --set backups.repo=/backups/db,backups.existingClaim=backups,backups.every=20s
    kubectl rollout status "statefulset/$SET" --timeout 10m
    await 400 has_backups 2
    await_healthy 3
}

step_bucket()
{
    start_bucket
    app -c "CREATE TABLE saved AS SELECT 'from the backup'"
    run_block kubernetes.md backups
    kubectl rollout status "statefulset/$SET" --timeout 10m
    await 400 prints 'Backups in s3://backups/shop: the last at' kubectl exec "$SET-0" -- pgraft backup list
    run_block kubernetes.md backup-list
}

# Prints those of the first member's ports that a pod of another release reaches.
ports_open_to_staging()
{
    # shellcheck disable=SC2016
    kubectl exec -n staging "$SET-0" -- bash -c 'for port in 5432 7001 7080 9100; do
        ! timeout 3 bash -c ": </dev/tcp/$0/$port" || echo "$port"; done' "$(address_of "$SET-0")" | xargs
}

# The next step shows that production's backups have nothing of the copy.
step_staging()
{
    run_block kubernetes.md staging
    prints 'from the backup' kubectl exec -n staging "$SET-0" -- psql -X -U app -c 'DELETE FROM saved RETURNING *'
    answers '5432 9100' ports_open_to_staging
    kubectl delete namespace staging
    kubectl exec "$(primary_pod)" -- pgraft backup
}

step_back_in_time()
{
    local before
    before=$(app -c 'SELECT now()')
    app -c 'DROP TABLE saved'
    prints 'The other containers follow by themselves' kubectl exec "$(primary_pod)" -- pgraft restore --to "$before"
    await_healthy 3
    await 60 answers 'from the backup' app -c 'TABLE saved'
}

step_restore()
{
    uninstall
    run_block kubernetes.md restore
    await_healthy 3
    await 60 answers 'from the backup' app -c 'TABLE saved'
}

# Without Helm's release, and with a name server that remembers for 30 s that a name was not known.
step_short_names()
{
    uninstall
    sed -i 's/^ bind.*/&\n cache 30/; s/^  kubeconfig.*/&\n  ttl 30/' Corefile
    kill -USR1 "$(cat "$WORK/coredns.pid")"
    await 30 grep 'Reloading complete' "$WORK/log/coredns.log"
    helm template db "$CHART" --no-hooks --set "existingSecret=$SET" | sed 's/\.default\.svc\.cluster\.local//g' |
        kubectl create -f -
    await_healthy 3
    answers "$SET-0.$SET-hosts" sql 0 'SELECT address FROM pgraft.nodes WHERE node_id = 1'
    await 60 answers f app -c 'SELECT pg_is_in_recovery()'
}
