# shellcheck shell=bash disable=SC2154
# Applications behind the pooler of host 5, which end at their first error and have no timeouts: psql on
# that host, and five drivers of this machine in its network (HostsLoadTests).  Sourced by run.sh.

readonly DRIVERS=(libpq jdbc npgsql asyncpg node-postgres)

build_drivers()
{
    TIER=long "$PGRAFT_ROOT/build/test-tools.sh" long
    RunAnalyzers=false dotnet build "$PGRAFT_ROOT/tests/PgRaft.Cli.Tests" -c Release --nologo -v quiet >&2
}

admit_drivers()
{
    sql "$(primary_host)" "CREATE ROLE app LOGIN PASSWORD 'secret';
        CREATE TABLE written (driver text);
        CREATE TABLE enough ();
        CREATE FUNCTION write(driver text) RETURNS boolean LANGUAGE sql AS
            'INSERT INTO written VALUES (driver); SELECT NOT EXISTS (SELECT FROM enough)';
        GRANT ALL ON written, enough TO app" -d shop
    run 1 "pgraft hba add 'host shop app 10.0.1.0/24 scram-sha-256'"
}

have_all_drivers_written()
{
    [ "$(sql 1 'SELECT count(DISTINCT driver) FROM written' -d shop)" = ${#DRIVERS[@]} ]
}

# The PgBouncer of Debian 12 cannot keep prepared statements.
start_drivers()
{
    local driver order=write-prepared
    [ "$CODENAME" != bookworm ] || order='write'
    for driver in "${DRIVERS[@]}"; do
        printf '%s %s %s\n' "$driver" "$order" "$(on 1 "pgraft uri shop --for $driver 2>/dev/null")"
    done >"$WORK/drivers"
    sql "$(primary_host)" 'TRUNCATE written, enough' -d shop
    PGRAFT_DRIVERS=$WORK/drivers timeout 1200 ip netns exec "$NETWORK-5" \
        "$PGRAFT_ROOT/tests/PgRaft.Cli.Tests/bin/Release/net11.0/PgRaft.Cli.Tests" -noLogo -noColor -explicit only \
        -class '*.HostsLoadTests' >"$WORK/drivers.log" 2>&1 &
    drivers=$!
    await 120 have_all_drivers_written || fail "Not all drivers write: $(cat "$WORK/drivers.log")"
}

finish_drivers()
{
    local primary
    primary=$(primary_host)
    sql "$primary" 'INSERT INTO enough DEFAULT VALUES' -d shop
    wait "$drivers" || fail "A driver has had an error: $(cat "$WORK/drivers.log")"
    cat "$WORK/drivers.counts"
    sql "$primary" "SELECT driver || ': ' || count(*) FROM written GROUP BY driver ORDER BY 1" -d shop |
        diff "$WORK/drivers.counts" - || fail "The table does not have the commits that the drivers have counted."
}

start_load()
{
    local uri
    uri=$(on 1 'pgraft uri shop' | tail -n 1)
    on 5 'rm -f /run/enough; cat >/run/load <<<"$1"' "
        while [ ! -e /run/enough ]; do echo 'INSERT INTO orders DEFAULT VALUES RETURNING id;'; sleep 0.1; done |
            PGUSER=shop PGPASSWORD=secret psql -qAtX -v ON_ERROR_STOP=1 '$uri' >/run/orders 2>/run/errors"
    run 5 'systemd-run --collect --unit=load bash /run/load'
    await 60 on 5 '[ -s /run/orders ]'
    start_drivers
}

finish_load()
{
    run 5 'cat /run/errors; systemctl is-active load'
    on 5 'touch /run/enough'
    await 60 on 5 '! systemctl is-active load'
    run 5 'cat /run/errors; [ ! -s /run/errors ]'
    on 5 'cat /run/orders' >>"$WORK/acknowledged"
    require_all_orders
    finish_drivers
}
