# shellcheck shell=bash disable=SC2154,SC2034
# docker/compose.yaml, unchanged, with Docker's compose on podman.  Sourced by run.sh.

readonly COMPOSE_STEPS=(up lost_container changed_secret down_and_up any_user root_volume previous_release plain_server
    pages)

# Names that podman does not know, such as that of a stopped container, go to the node's name server.
start_compose()
{
    ip address add "$NODE/32" dev lo
    printf '.:53 {\n bind %s\n template ANY ANY {\n  rcode NXDOMAIN\n }\n}\n' "$NODE" >"$WORK/Corefile"
    start_daemon coredns -conf "$WORK/Corefile"
    start_daemon podman system service --time 0 "$DOCKER_HOST"
    await 60 test -S "${DOCKER_HOST#unix://}"
    podman network create others >/dev/null
    printf '#!/bin/sh\nexec docker-"$@"\n' | install /dev/stdin "$WORK/bin/docker"
}

compose()
{
    docker-compose -f docker/compose.yaml "$@"
}

show_compose()
{
    local container
    for container in $(podman ps -a --format '{{.Names}}'); do
        printf -- '--- %s\n' "$container"
        podman logs --tail 20 "$container" 2>&1
    done
}

# Without systemd, podman runs no health check unless it is told to.
await_containers()
{
    local name
    for name in pgraft1 pgraft2 pgraft3 pooler; do
        await 180 podman healthcheck run "pgraft-$name-1"
    done
    await 180 prints ': healthy:' podman exec pgraft-pgraft2-1 pgraft status
}

# For a command that waits for the health checks.
with_health_checks()
{
    # shellcheck disable=SC2016
    setsid bash -c 'while sleep 2; do podman ps -q | xargs -rn 1 podman healthcheck run; done' >/dev/null 2>&1 &
    checks=$!
    trap 'kill -- "-$checks" 2>/dev/null || :' EXIT
    "$@"
    kill -- "-$checks"
}

step_up()
{
    with_health_checks run_block containers.md up
    await_containers
    run_block containers.md status
    run_block containers.md connect
    echo 'host=127.0.0.1 port=6432 user=app password=app' >"$WORK/uri"
    podman exec pgraft-pgraft1-1 pgraft switchover --to pgraft1
    under_load none 'the primary restarts' restart_first
}

# Without a timeout, podman 4.3 kills a container that is to restart.
restart_first()
{
    compose restart --timeout 120 pgraft1
    await_containers
}

replace_first()
{
    podman rm --force --time 0 pgraft-pgraft1-1
    podman volume rm pgraft_server1
    compose up -d pgraft1
    await_containers
}

step_lost_container()
{
    podman exec pgraft-pgraft1-1 pgraft switchover --to pgraft1
    under_load some 'the primary is killed, and loses its volume' replace_first
}

# A rotation alone leaves the secret valid.
step_changed_secret()
{
    local old='only for a demonstration, because everybody knows it' first='host=127.0.0.1 port=5431'
    podman exec pgraft-pgraft1-1 pgraft rotate
    await 60 log_in_with_secret "$old" "$first"
    with_health_checks run_block containers.md secret
    await 60 log_in_with_secret "$(sed 's/.*=//' docker/.env)" "$first"
    prints 'password authentication failed' log_in_with_secret "$old" "$first"
    await_containers
    replace_first
}

step_down_and_up()
{
    local rows
    rows=$(app -c 'SELECT count(*) FROM written')
    compose down
    compose up -d
    await_containers
    answers "$rows" app -c 'SELECT count(*) FROM written'
    compose logs >"$WORK/logs"
    compose down --volumes
    ! grep 'cannot listen' "$WORK/logs"
}

# A rewind or a copy does not begin while the volume has the file "hold".
run_as_stranger()
{
    local tool bin=/usr/lib/postgresql/$MAJOR/bin
    local -a tools=()
    for tool in pg_rewind pg_basebackup; do
        tools+=(-v "$WORK/held:$bin/$tool" -v "$CACHE/$CODENAME$bin/$tool:$bin/$tool.real:ro")
    done
    podman run -d --name "$1" --hostname "$1" --network others --user 4711:0 --read-only --cap-drop ALL \
        -v "$WORK/strangers/$1:/data" -e PGDATA=/data/18/docker -e POSTGRES_USER=boss -e POSTGRES_PASSWORD=secret \
        -e PGRAFT_MEMBERS=a,b,c -v "$WORK/strangers/secret:/secret:ro" -e PGRAFT_SECRET_FILE=/secret \
        -v "$WORK/strangers/$1.run:/run/postgresql" "${tools[@]}" "$IMAGE"
}

container_address()
{
    podman inspect -f '{{.NetworkSettings.Networks.others.IPAddress}}' "$1"
}

# The container, and the path.
probe()
{
    curl --silent --max-time 5 --write-out '%{http_code}' "http://$(container_address "$1"):7080$2"
}

# The tool that container "a" is about to run.
probe_while_held()
{
    await 120 grep "$1" strangers/a/held
    prints 200 probe a /liveness
    await 10 prints 503 probe a /readiness
    rm strangers/a/{hold,held}
    await 180 prints 200 probe a /readiness
}

# A user id without a name, a read-only root and another superuser, through a rewind and a reinit.
step_any_user()
{
    local name
    install /dev/stdin held <<'END'
#!/bin/sh
while [ -e /data/hold ] && [ "$1" != --version ] && [ "$1" != -V ]; do echo "$0" >>/data/held; sleep 0.2; done
exec "$0.real" "$@"
END
    openssl rand -hex 32 | install -D -m 644 /dev/stdin strangers/secret
    for name in a b c; do
        install -d -m 770 "strangers/$name"{,.run}
        run_as_stranger "$name"
    done
    await 180 prints 200 probe b /readiness
    await 180 prints 200 probe c /readiness
    await 60 podman exec a pgraft switchover --to a
    await 180 podman exec c pgraft status
    podman exec a psql -U boss -c 'CREATE TABLE t AS SELECT 7'
    podman rm --force --time 0 a
    await 60 prints 'takes writes;' podman exec b pgraft status
    touch strangers/a/hold
    run_as_stranger a
    probe_while_held pg_rewind
    await 180 podman exec a pgraft status
    touch strangers/a/hold
    podman exec a pgraft reinit &
    probe_while_held pg_basebackup
    wait $!
    answers 7 podman exec a psql -At -U boss -c 'TABLE t'

    # A secret in a file changes without a restart.
    openssl rand -hex 32 >strangers/secret
    await 10 log_in_with_secret "$(cat strangers/secret)" "host=$(container_address a)"
    podman exec b pgraft rotate
    podman rm --force --time 0 a b c
}

# The volumes and the password's file are root's alone, and PGDATA is as deep as in the image for 18.
step_root_volume()
{
    install -d -m 755 root/{data,invitation,scripts}
    install -m 600 /dev/stdin root/password <<<'from a file'
    install -m 644 /dev/stdin root/scripts/first.sql <<<'CREATE TABLE first AS SELECT 7'
    podman run -d --name solo --hostname solo --network others -v "$WORK/root/data:/data" -e PGDATA=/data/18/docker \
        -v "$WORK/root/password:/password:ro" -e POSTGRES_PASSWORD_FILE=/password -e POSTGRES_DB=shop \
        -v "$WORK/root/scripts:/docker-entrypoint-initdb.d:ro" \
        -v "$WORK/root/invitation:/invitation" -e PGRAFT_TOKEN_FILE=/invitation/token -e PGRAFT_MEMBERS=solo "$IMAGE"
    await 180 prints 200 probe solo /readiness
    await 60 test -s root/invitation/token
    podman exec -e PGPASSWORD='from a file' solo psql -h solo -U postgres -c 'SELECT'
    answers 7 podman exec solo psql -At -U postgres shop -c 'TABLE first'
    podman rm --force --time 0 solo
}

# The container, and its image.  The rest is as in the compose file of release 1.2.
run_as_before()
{
    podman run -d --name "$1" --hostname "$1" --network others -v "$1:/var/lib/postgresql/data" -v invitation:/invitation \
        -e POSTGRES_PASSWORD=pgraft -e PGDATA=/var/lib/postgresql/data/pgdata -e PGRAFT_MEMBERS=old1,old2,old3 \
        -e PGRAFT_TOKEN_FILE=/invitation/token "$2"
}

await_three()
{
    await 180 answers 'healthy 3' podman exec "$1" psql -At -U postgres \
        -c "SELECT state || ' ' || (SELECT count(*) FROM pgraft.cluster) FROM pgraft.database"
}

# The script of release 1.2 starts it, because its variables must keep working.
step_previous_release()
{
    local name
    git -C "$PGRAFT_ROOT" show 79093c76:docker/entrypoint.sh | install -D /dev/stdin previous-image/files/entrypoint.sh
    build_previous_image pgraft:previous '["/entrypoint.sh"]'
    for name in old1 old2 old3; do
        run_as_before "$name" pgraft:previous
    done
    await_three old2
    await_three old3
    await 60 podman exec old1 pgraft switchover --to old1
    podman exec old1 psql -U postgres -c 'CREATE TABLE t AS SELECT 7'
    for name in old3 old2 old1; do
        podman rm --force --time 120 "$name"
        run_as_before "$name" "$IMAGE"
        await 180 prints 200 probe "$name" /readiness
        await_three "$name"
    done
    await 60 podman exec old1 pgraft switchover --to old1
    podman exec old1 psql -U postgres -c 'ALTER EXTENSION pgraft UPDATE'
    await_three old2
    podman rm --force --time 0 old2
    podman volume rm old2
    run_as_before old2 "$IMAGE"
    await 180 prints 200 probe old2 /readiness
    answers 7 podman exec old2 psql -At -U postgres -c 'TABLE t'
    podman rm --force --time 0 old1 old2 old3
}

step_plain_server()
{
    prints "PostgreSQL) $MAJOR" podman run --rm --network none "$IMAGE" --version
    answers 'a b' podman run --rm --network none "$IMAGE" echo a b
    podman run -d --name plain --network none -e POSTGRES_PASSWORD=secret -e PGRAFT_NODE_ID=4711 "$IMAGE" -c work_mem=7MB
    await 120 answers '4711 7MB' podman exec plain psql -At -h 127.0.0.1 -U postgres \
        -c "SELECT current_setting('pgraft.node_id') || ' ' || current_setting('work_mem')"
    podman stop plain
    answers 0 podman wait plain
}
