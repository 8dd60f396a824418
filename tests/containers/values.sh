# shellcheck shell=bash disable=SC2154
# A release of the chart with the values that production needs.  These steps are in the list of chart.sh.
# Sourced by run.sh and rendering.sh.

# All examples of values that the pages have.
page_values()
{
    awk '/^```/ { inside = $0 == "```yaml"; next } inside' "$PGRAFT_ROOT"/docs/operate/kubernetes-{values,extensions}.md
}

issue_certificate()
{
    openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=db -keyout tls.key -out tls.crt \
        -addext "subjectAltName=DNS:$SET.default.svc.cluster.local,DNS:$SET-read.default.svc.cluster.local" 2>/dev/null
    kubectl create secret tls db-tls --cert tls.crt --key tls.key --dry-run=client -o yaml | kubectl apply -f -
}

# The pages' examples.  The first SQL has a mistake at first.
step_further_values()
{
    local uri number
    push_image
    issue_certificate
    kubectl create serviceaccount db
    page_values >further.yaml
    helm install db "$CHART" -f further.yaml --set 'initSql=CREATE TABLE notes (); CREATE EXTENSION mistyped' \
        --set "global.imageRegistry=${PUSHED_IMAGE%/*},image=${PUSHED_IMAGE#*/},pooler.count=1"
    await 120 prints 'extension "mistyped" is not available' kubectl logs "$SET-0"
    upgrade -f further.yaml
    for number in 0 1 2; do
        await 300 prints pg_stat_statements sql "$number" 'SHOW shared_preload_libraries'
    done
    await_healthy 3
    uri="host=$SET.default.svc.cluster.local user=app password=$(secret_of app-password) connect_timeout=5"
    uri+=" sslmode=verify-full sslrootcert=$WORK/tls.crt"
    printf '%s\n' "$uri" >"$WORK/uri"
    await 60 app -c "INSERT INTO notes VALUES ('pg_buffercache'::regclass)"
    await 60 answers pg_buffercache psql -AtX "$uri host=$SET-read.default.svc.cluster.local" -c 'TABLE notes'
    psql -X "$uri hostaddr=$NODE port=30432" -c 'TRUNCATE notes'
    prints 'SSL required' psql -X "$uri sslmode=disable" -c 'TABLE notes'
    sql 0 "COPY (SELECT 'shared') TO '/exports/file'"
    answers shared kubectl exec "$SET-0" -c tools -- cat /exports/file
    answers 'db shop' kubectl get pod "$SET-0" -o jsonpath='{.spec.serviceAccountName} {.metadata.labels.team}'
    prints "$SET.default.svc.cluster.local" kubectl exec "$SET-0" -- pgraft uri app
    prints 'the members run PostgreSQL 18' helm upgrade db "$CHART" --reset-values
    helm test db
}

step_refused_value()
{
    upgrade --set 'loginRules={host all all all scram-sha256}'
    prints Failed helm test db
    prints 'refused: login_rules' kubectl logs "$SET-test"
    helm rollback db
    helm test db
}

# It changes when a pod is replaced, or a container restarts.
running_containers()
{
    kubectl get pods -l pgraft/group -o jsonpath='{.items[*].status.containerStatuses[*].containerID}'
}

step_renewed_certificate()
{
    local before
    before=$(running_containers)
    issue_certificate
    await 120 app -c 'TABLE notes'
    answers "$before" running_containers
}

# The node's volumes have no driver, so only the claims grow.
step_larger_volumes()
{
    local before
    before=$(running_containers)
    run_block kubernetes.md enlarge
    kubectl rollout status "statefulset/$SET" --timeout 5m
    answers '10Gi 10Gi 10Gi' kubectl get pvc -o jsonpath='{.items[*].spec.resources.requests.storage}'
    answers "$before" running_containers
}

shrink_to_one()
{
    upgrade --set members=1
    await_healthy 1 degraded
}

step_one_member()
{
    under_load some 'from 3 members to 1' shrink_to_one
    uninstall
}
