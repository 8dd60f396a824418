#!/bin/sh
# Stands in for the official image's script of this name: creates a database, unless there is one.
set -eu
if [ "$(id -u)" -eq 0 ]; then
    install -d -m 700 -o postgres "$PGDATA"
    exec setpriv --reuid postgres --regid postgres --init-groups "$0"
fi
[ ! -s "$PGDATA/PG_VERSION" ] || exit 0
user=${POSTGRES_USER:-postgres}
database=${POSTGRES_DB:-$user}
password=${POSTGRES_PASSWORD:-$(cat "$POSTGRES_PASSWORD_FILE")}
# shellcheck disable=SC2086
printf '%s\n' "$password" |
    initdb --no-sync --auth=trust --username="$user" --pwfile=/dev/stdin \
        ${POSTGRES_INITDB_ARGS:-} >/dev/null
echo 'host all all all scram-sha-256' >>"$PGDATA/pg_hba.conf"
[ "$database" = postgres ] || echo "CREATE DATABASE \"$database\"" | postgres --single -F postgres >/dev/null
for script in /docker-entrypoint-initdb.d/*.sql; do
    [ -f "$script" ] || continue
    pg_ctl start --silent -o '-c listen_addresses='
    psql -X -v ON_ERROR_STOP=1 -U "$user" -d "$database" -f "$script"
    pg_ctl stop --silent
done
