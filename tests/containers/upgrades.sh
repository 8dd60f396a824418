# shellcheck shell=bash disable=SC2154
# Releases of the chart that get a new pgraft, and a new major release of PostgreSQL.  These steps are in
# the list of chart.sh.  Sourced by run.sh.
#
# Debian has one PostgreSQL in each of its releases, so the new one is that of the next Debian.

declare -rA NEXT_OF=([bookworm]='trixie 17' [trixie]='forky 18')
readonly REGISTRY=${PUSHED_IMAGE%/*}
readonly DATA=/var/lib/postgresql/data/pgdata

# This needs Debian's mirror, so it runs before the node starts.
prepare_next_major()
{
    local old_codename=$CODENAME old_major=$MAJOR
    [ -n "${NEXT_OF[$CODENAME]:-}" ] || return 0
    export NEXT_CODENAME=${NEXT_OF[$CODENAME]% *} NEXT_MAJOR=${NEXT_OF[$CODENAME]#* } NEXT_PACKAGE
    local CODENAME=$NEXT_CODENAME MAJOR=$NEXT_MAJOR IMAGE=${PGRAFT_HOSTS_CACHE:-$PGRAFT_ROOT/artifacts/hosts}/$NEXT_CODENAME
    make_base_root
    add_repository "$old_codename" "postgresql-$old_major" "postgresql-$MAJOR-pgvector"
    if [ -z "${NEXT_PACKAGE:-}" ]; then
        make_image
        NEXT_PACKAGE=$(make_package)
    fi
}

# The pages go from 15 to 18.
use_next_major()
{
    [ -n "${NEXT_MAJOR:-}" ] || { say "no release of Debian after $CODENAME is known" && exit "$SKIPPED"; }
    export PAGE_EDIT="s/18/$NEXT_MAJOR/g; s/15/$MAJOR/g"
}

# An upgrade forgets the last backup, so this is one of the present major release.
await_backup()
{
    await 400 answers t sql 0 'SELECT last_backup_at < now() FROM pgraft.backup_plan'
}

# The chart, the path in the bucket, and further options.
install_with_backups()
{
    start_bucket
    kubectl create secret generic "$2" --from-file options=s3.conf
    helm install db "$1" --set "backups.repo=s3://backups/$2,backups.optionsSecret=$2,settings.work_mem=7MB" \
        --set 'pooler.mode=transaction,pooler.count=1,pooler.readCount=0,loginRules={host app app all scram-sha-256}' \
        --set settings.failover_after=5s "${@:3}"
    write_uri
    await_backup
    await 120 app -c 'CREATE TABLE orders AS SELECT generate_series(1, 1000) AS id'
}

# The members have the rows, the settings and the login rules of that installation, and this major release.
have_all_in()
{
    local number
    for number in 0 1 2; do
        answers "$1 7MB 500500 1" kubectl exec "$SET-$number" -- psql -AtX -F ' ' -U postgres app -c "
            SELECT current_setting('server_version_num')::integer / 10000, current_setting('work_mem'), sum(id),
                (SELECT count(*) FROM pg_hba_file_rules WHERE user_name = '{app}') FROM orders"
    done
}

# The backups have all rows that the last load has written.
restores_last_rows()
{
    local primary wal
    primary=$(primary_pod)
    wal=$(sql "${primary##*-}" 'SELECT pg_walfile_name(pg_switch_wal())')
    await 120 answers t sql "${primary##*-}" "SELECT last_archived_wal >= '$wal' FROM pg_stat_archiver"
    kubectl exec "$primary" -- pgraft restore --copy -D /tmp/copy
    answers "$(app -c 'SELECT count(*) FROM written')" \
        kubectl exec "$primary" -- psql -AtX -h /tmp/copy -U postgres app -c 'SELECT count(*) FROM written'
}

# The pages' commands are for this primary.
make_first_primary()
{
    await 60 kubectl exec "$SET-0" -- pgraft switchover --to "$SET-0.$SET-hosts.default.svc.cluster.local"
    await 180 kubectl exec "$SET-0" -- pgraft status
}

leave_previous_release()
{
    local before
    before=$(running_containers)
    upgrade
    helm test db
    answers "$before" running_containers
    ctr -n k8s.io images tag --force "$IMAGE" "$REGISTRY/${IMAGE##*/}"
    run_block kubernetes.md from-previous
    await_healthy 3
    make_first_primary
    run_block kubernetes.md update-extension
}

# Release 1.3 runs only as the image's user.
step_previous_pods()
{
    local before image=docker.io/library/pgraft:1.3-pg15
    unpack_previous_chart || return "$SKIPPED"
    build_previous_image "$image" '["pgraft", "run", "--"]'
    load_images "$image"
    install_with_backups "$WORK/previous" previous
    await_healthy 3
    answers 1.3 sql 0 "SELECT extversion FROM pg_extension WHERE extname = 'pgraft'"
    before=$(identities)
    under_load some 'from release 1.3' leave_previous_release
    answers "$before" identities
    have_all_in "$MAJOR"
    restores_last_rows
    uninstall
}

build_next_images()
{
    local base=localhost/postgres:$NEXT_MAJOR old=$PACKAGE
    CODENAME=$NEXT_CODENAME MAJOR=$NEXT_MAJOR make_base "$base"
    (cd "$PGRAFT_ROOT" && BASE=$base OLD_PACKAGE=$old PACKAGE=$NEXT_PACKAGE run_block kubernetes-upgrade.md images)
    mkdir -p vector
    sed -n '/^FROM/,/^RUN/p' "$PGRAFT_ROOT/docs/operate/kubernetes-extensions.md" | sed "$PAGE_EDIT" >vector/Dockerfile
    podman build --tag "$REGISTRY/pgraft:1.4-pg$NEXT_MAJOR-vector" vector
    load_images "$REGISTRY/pgraft:1.4-pg"{"$MAJOR-pg$NEXT_MAJOR","$NEXT_MAJOR","$NEXT_MAJOR-vector"}
}

step_both_majors()
{
    use_next_major
    build_next_images
    ctr -n k8s.io images tag --force "$IMAGE" "$REGISTRY/pgraft:1.4-pg$MAJOR"
    install_with_backups "$CHART" major \
        --set "image=$REGISTRY/pgraft:1.4-pg$MAJOR,witness.enabled=true,readReplicas=1"
    await_healthy 5
    prints "the members run PostgreSQL $MAJOR" upgrade --set "image=$REGISTRY/pgraft:1.4-pg$NEXT_MAJOR"
    under_load none 'an image with both major releases' run_block kubernetes-upgrade.md both
    await_healthy 5

    # The chart cannot know that this image comes too early.
    upgrade --set "image=$REGISTRY/pgraft:1.4-pg$NEXT_MAJOR"
    await 180 prints "this image lacks PostgreSQL $MAJOR" kubectl logs "$SET-2"
    helm rollback db
    await_healthy 5
    have_all_in "$MAJOR"
}

# Freezes the upgrade as soon as a file matches this pattern, and kills the primary's container.
kill_upgrade_at()
{
    make_first_primary
    kubectl exec "$SET-0" -- sh -c "echo \$\$ >/tmp/pid; exec pgraft upgrade --to $NEXT_MAJOR" &
    kubectl exec "$SET-0" -- timeout 300 bash -c "until compgen -G '$1'; do sleep 0.02; done; kill -STOP \$(</tmp/pid)"
    kill_container "$SET-0"
    wait $! || :
    await 120 prints 'was cut short' kubectl logs "$SET-0"
    await_healthy 5
}

# The standbys get their votes back, and need no copy.
step_cut_upgrade()
{
    use_next_major
    under_load some 'the primary is killed in pg_upgrade' kill_upgrade_at "$DATA/*pgraft.upgrade/pg_upgrade_output.d/*/dump/*.sql"
    have_all_in "$MAJOR"
    answers '' kubectl exec "$SET-1" -- find "${DATA%/*}" -maxdepth 1 -name 'pgdata.old.*'
}

step_major_upgrade()
{
    use_next_major
    make_first_primary
    run_block kubernetes-upgrade.md check
    under_load none 'a major upgrade' run_block kubernetes-upgrade.md upgrade
    await_healthy 5
    have_all_in "$NEXT_MAJOR"
    prints 'this server keeps its' kubectl logs "$SET-replica-0"
    await_backup
}

step_way_back()
{
    use_next_major
    PAGE_EDIT+="; s/$SET-1/$(sql 0 "SELECT split_part(address, '.', 1) FROM pgraft.cluster
        WHERE role = 'standby' ORDER BY node_id LIMIT 1")/"
    run_block kubernetes-upgrade.md back
    await_healthy 5
    have_all_in "$MAJOR"
    await_backup
}

step_resumed_upgrade()
{
    use_next_major
    under_load some 'the primary is killed after pg_upgrade' kill_upgrade_at "$DATA.pgraft/upgrade/member/secret"
    have_all_in "$NEXT_MAJOR"
    await_backup
}

step_new_major_alone()
{
    use_next_major
    under_load none 'the old major release is given up' run_block kubernetes-upgrade.md finish
    await_healthy 5
    have_all_in "$NEXT_MAJOR"
    prints 'keeps no old data' kubectl exec "$SET-replica-0" -- pgraft upgrade --finish
    run_block kubernetes-upgrade.md rest
    await_healthy 5
    restores_last_rows
    uninstall
}

step_extension()
{
    use_next_major
    helm install db "$CHART" --wait --set "image=$REGISTRY/pgraft:1.4-pg$NEXT_MAJOR-vector" \
        --set 'members=1,pooler.count=1,pooler.readCount=0,initSql=CREATE EXTENSION vector'
    write_uri
    await 60 answers 5 app -c "SELECT '[0,0]'::vector <-> '[3,4]'"
    uninstall
}
