#!/usr/bin/env bash
# Gets the programs that tests need besides what the build needs, for the chosen tests only, and says
# beforehand what that will be and how long the tests take.
#
#   build/test-tools.sh everyday | slow | release | long
#
# TIER, as make has it, chooses tiers by name.  What must be installed comes from apt; servers that
# nobody wants started are only unpacked below artifacts/tools.  Where something cannot be had it says
# so, and the tests that need it fail and name it; all others run.

. "$(dirname "${BASH_SOURCE[0]}")/common.sh"
. "$PGRAFT_ROOT/build/apt.sh"
. "$PGRAFT_ROOT/build/tools.sh"
. "$PGRAFT_ROOT/build/test-drivers.sh"
. "$PGRAFT_ROOT/build/test-tiers.sh"

readonly TOOLS=$PGRAFT_ROOT/artifacts/tools

# Whether one of the chosen tiers is among the given ones.  The slice takes its tests from two others.
needs_tools_of()
{
    local tier
    [[ ! " $* " =~ \ (cluster|chaos)\  ]] || set -- "$@" slice
    for tier in "$@"; do
        ! is_among "$tier" "${tiers[@]}" || return 0
    done
    return 1
}

# The extensions of the lived-in cluster, if the PostgreSQL is Debian's.
extensions_missing()
{
    local libraries
    libraries=$("$PG_CONFIG" --pkglibdir 2>/dev/null) || return 0
    [[ $libraries =~ ^/usr/lib/postgresql/([0-9]+)/lib$ ]] || return 0
    [ -f "$libraries/pgaudit.so" ] || printf 'postgresql-%s-pgaudit\n' "${BASH_REMATCH[1]}"
    [ -f "$libraries/pg_cron.so" ] || printf 'postgresql-%s-cron\n' "${BASH_REMATCH[1]}"
}

# To cut servers off from one another, to make certificates, and to wait for what has ended
# (build/test.sh); file systems that lose their power; a browser for the status page.
packages_missing()
{
    if needs_tools_of cli cluster chaos upgrade versions; then
        command -v ip >/dev/null || printf 'iproute2\n'
        command -v iptables-restore >/dev/null || printf 'iptables\n'
        command -v nsenter >/dev/null || printf 'util-linux\n'
        command -v tini >/dev/null || printf 'tini\n'
        command -v openssl >/dev/null || printf 'openssl\n'
    fi
    if [ "$chosen" != everyday ] && needs_tools_of chaos; then
        [ -x /sbin/mkfs.ext4 ] || printf 'e2fsprogs\n'
        [ -x /sbin/mkfs.xfs ] || printf 'xfsprogs\n'
    fi
    if [ "$chosen" != everyday ] && needs_tools_of cluster; then
        [ -x /usr/bin/chromium ] || printf 'chromium\n'
    fi
    if [ "$chosen" != everyday ] && needs_tools_of cli cluster; then
        /usr/bin/python3 -c 'import psycopg' 2>/dev/null || printf 'python3-psycopg\n'
        [ -f /usr/share/java/postgresql.jar ] || printf 'libpostgresql-jdbc-java\n'
        command -v javac >/dev/null || printf 'default-jdk-headless\n'
    fi
    if [ "$chosen" != everyday ] && needs_tools_of cli; then
        [ -x /usr/bin/python3 ] || printf 'python3\n'
        /usr/bin/python3 -c 'import psycopg2' 2>/dev/null || printf 'python3-psycopg2\n'
        [ -d /usr/lib/python3/dist-packages/sqlalchemy ] || printf 'python3-sqlalchemy\n'
        command -v curl >/dev/null || printf 'curl\n'
        command -v socat >/dev/null || printf 'socat\n'
        extensions_missing
    fi
    if [ "$chosen" = long ] && needs_tools_of cli; then
        [ -d /usr/lib/python3/dist-packages/django ] || printf 'python3-django\n'
        [ -f /usr/share/java/HikariCP.jar ] || printf 'libhikaricp-java\n'
    fi
    if needs_tools_of verify; then
        command -v shellcheck >/dev/null || printf 'shellcheck\n'
        command -v ansible-lint >/dev/null || printf 'ansible-lint\n'
    fi
}

# What watches pgraft in tests, what it takes over from, and what it restores with.
servers_missing()
{
    local tool
    if [ "$chosen" != everyday ] && needs_tools_of cli && [ ! -x "$TOOLS/usr/bin/patroni" ]; then
        printf '%s\n' python3-pysyncobj patroni
    fi
    if [ "$chosen" != everyday ] && needs_tools_of cli chaos && [ ! -x /usr/bin/pgbackrest ] &&
        [ ! -x "$TOOLS/usr/bin/pgbackrest" ]; then
        printf 'pgbackrest\n'
    fi
    if [ "$chosen" != everyday ] && needs_tools_of cli chaos cluster && [ ! -x /usr/sbin/pgbouncer ] &&
        [ ! -x "$TOOLS/usr/sbin/pgbouncer" ]; then
        printf 'pgbouncer\n'
    fi
    [ "$chosen" != everyday ] && needs_tools_of cli cluster server || return 0
    for tool in prometheus haproxy; do
        [ -x "/usr/bin/$tool" ] || [ -x "/usr/sbin/$tool" ] ||
            [ -n "$(find "$TOOLS" -path "*bin/$tool" 2>/dev/null)" ] || printf '%s\n' "$tool"
    done
}

tell()
{
    local minutes=
    case $chosen in
        everyday) minutes=", about $EVERYDAY_MINUTES minutes on two cores; make test-all runs the rest" ;;
        slow) minutes=", about $SLOW_MINUTES minutes on two cores; make test runs the others" ;;
        release) minutes=", about $RELEASE_MINUTES minutes on two cores" ;;
    esac
    say "== tests: ${tiers[*]}$minutes"
    [ $# -eq 0 ] || say "== to be installed first, with apt: $*"
}

install_tools()
{
    local package
    [ $# -gt 0 ] || return 0
    if ! command -v apt-get >/dev/null || [ "$(id -u)" -ne 0 ]; then
        say "test-tools: not installable here: $*; run sudo build/test-tools.sh, or install them yourself"
        return
    fi
    update_lists
    for package in "$@"; do
        install_packages "$package" || say "test-tools: cannot install $package"
    done
}

# The package itself, and those that it needs and that are not installed.
with_dependencies()
{
    command -v apt-get >/dev/null || return 0
    apt-cache show "$1" >/dev/null 2>&1 || [ "$(id -u)" -ne 0 ] || update_lists
    apt-get install -s --no-install-recommends "$1" 2>/dev/null | sed -n 's/^Inst \([^ ]*\).*/\1/p'
}

unpack_servers()
{
    local server
    local -a packages
    for server in "$@"; do
        mapfile -t packages < <(with_dependencies "$server")
        if [ ${#packages[@]} -eq 0 ] || ! unpack_packages "$TOOLS" "${packages[@]}"; then
            say "test-tools: cannot fetch $server"
        fi
    done
}

main()
{
    local -a packages servers
    chosen=$(chosen_set "${1:?everyday, slow, release or long?}")
    mapfile -t tiers < <(tiers_of "$chosen")

    # The names of the extensions' packages depend on the PostgreSQL that this installs.
    if [ "$chosen" != everyday ] && needs_tools_of cli && ! "$PG_CONFIG" --version >/dev/null 2>&1; then
        "$PGRAFT_ROOT/build/setup.sh"
    fi
    mapfile -t packages < <(packages_missing)
    mapfile -t servers < <(servers_missing)
    tell ${packages[@]+"${packages[@]}"} ${servers[@]+"${servers[@]}"}
    install_tools ${packages[@]+"${packages[@]}"}
    unpack_servers ${servers[@]+"${servers[@]}"}
    if [[ $chosen =~ long|release|named ]] && needs_tools_of cli versions; then
        fetch_newest_servers || say "test-tools: cannot fetch the newest PgBouncer and pgBackRest"
    fi
    if needs_tools_of build; then
        fetch_emulator || say "test-tools: cannot fetch qemu"
    fi
    if needs_tools_of verify; then
        fetch_helm || say "test-tools: cannot fetch Helm, which needs micromamba, so the chart is not checked"
        command -v actionlint >/dev/null || fetch_from_conda actionlint --no-deps actionlint ||
            say "test-tools: cannot fetch actionlint, which needs micromamba, so the workflows are not linted"
    fi
    if [ "$chosen" != everyday ] && needs_tools_of cli; then
        fetch_node_drivers || say "test-tools: cannot fetch the drivers for Node.js"
        [ "$chosen" != long ] || fetch_debian_13_drivers || say "test-tools: cannot fetch the drivers of Debian 13"
        [ "$chosen" != long ] || fetch_node_frameworks || say "test-tools: cannot fetch the frameworks for Node.js"
        [ "$chosen" != long ] || fetch_from_conda weed "$SEAWEEDFS" ||
            say "test-tools: cannot fetch SeaweedFS, which needs micromamba"
    fi
}

main "$@"
