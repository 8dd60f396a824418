#!/usr/bin/env bash
# Does the main job with three members, in a clean Debian, where pages of the manual
# and perhaps a package lie beside this script: installs, configures and founds
# by the pages' commands, writes through one member and reads through another,
# kills the leader, goes on.  With a package also: sets up a managed database with
# the program, and replaces and purges the package under running servers.
#
#	three_members.sh MAJOR
#
# Ends non-zero, with the members' logs, when anything is not as it should be.

set -Eeuo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")"

readonly MAJOR=$1
readonly FOUNDERS=1=127.0.0.1:7001,2=127.0.0.1:7002,3=127.0.0.1:7003
readonly DEADLINE=60

fail()
{
    tail -n 15 /var/log/postgresql/*.log
    printf 'FAILED: %s\n' "$*"
    exit 1
}
trap 'fail "line $LINENO: $BASH_COMMAND"' ERR

# The pages' commands of one kind, for this PostgreSQL.
commands()
{
    awk -v kind="\`\`\`sh $1" '$0 == kind { on = 1; next } /^```/ { on = 0 } on' ./*.md |
        sed "s/postgresql-15/postgresql-$MAJOR/; s/postgresql\/15/postgresql\/$MAJOR/; s/ 15 / $MAJOR /"
}

sql()
{
    (cd / && runuser -u postgres -- psql -qAtX -v ON_ERROR_STOP=1 -p "$((5440 + $1))" -c "$2")
}

# what, command...: repeats the command until it succeeds.
await()
{
    local what=$1 end=$((SECONDS + DEADLINE))
    shift
    until "$@" >/dev/null 2>&1; do
        [ "$SECONDS" -lt "$end" ] || fail "$what: not after $DEADLINE s"
        sleep 0.1
    done
}

equal()
{
    [ "$2" = "$3" ] || fail "$1: '$2' instead of '$3'"
}

# In every form: pgraft's own, and those of the packages in the core library.
require_licences()
{
    local text
    for text in 'the pgraft contributors' DotNext Npgsql Microsoft.NETCore.App; do
        grep -rqs --include=copyright --include=LICENSE --include='*-NOTICES' "$text" \
            "/usr/share/doc/postgresql-$MAJOR-pgraft" "/usr/share/doc/postgresql-doc-$MAJOR" ||
            fail "no licence of $text"
    done
}

# The page's member, with the names of this one; all three run on one machine.
configure()
{
    pg_createcluster -p "$((5440 + $1))" "$MAJOR" "m$1"
    commands configure | sed "s/main/m$1/; s/^pgraft.node_id = 1/pgraft.node_id = $1\npgraft.port = $((7000 + $1))/
        s/'10.0.1.11'/'127.0.0.1'/; s/'1=10.*'/'$FOUNDERS'/; s/^\(pgraft.data_dir = .*\)'/\1$1'/" | bash -e
}

knows_leader()
{
    [ "$(sql "$1" 'SELECT pgraft_get_leader()')" -gt 0 ]
}

do_the_main_job()
{
    local n leader next last
    for n in 1 2 3; do
        configure "$n"
        sql "$n" 'CREATE EXTENSION pgraft'
    done
    for n in 1 2 3; do
        await "member $n knows a leader" knows_leader "$n"
    done
    leader=$(sql 1 'SELECT pgraft_get_leader()')
    next=$((leader % 3 + 1)) last=$((next % 3 + 1))
    equal "write through a follower" "$(sql "$next" "SELECT pgraft_kv_put('greeting', 'hello')")" t
    equal "read through another" "$(sql "$last" "SELECT pgraft_kv_get('greeting')")" hello

    kill -KILL "$(head -n 1 "/var/lib/postgresql/$MAJOR/m$leader/postmaster.pid")"
    equal "read after the leader's death" "$(sql "$next" "SELECT pgraft_kv_get('greeting')")" hello
    equal "write after the leader's death" "$(sql "$last" "SELECT pgraft_kv_put('greeting', 'again')")" t
    equal "another leads" "$(sql "$next" "SELECT pgraft_get_leader() NOT IN (0, $leader)")" t
    survivors=("$next" "$last")
}

workers()
{
    grep -als 'pgraft [c]luster worker' /proc/[0-9]*/cmdline || :
}

# The members go on with what they have loaded, whatever happens to the package; the functions are
# there again when it is.
replace_and_purge()
{
    local before
    before=$(workers)
    equal "workers of two members" "$(wc -l <<<"$before")" 2
    apt-get install -y --reinstall ./*.deb
    equal "write after an upgrade" "$(sql "${survivors[0]}" "SELECT pgraft_kv_put('package', 'replaced')")" t
    apt-get purge -y "postgresql-$MAJOR-pgraft"
    [ -z "$(find / -xdev -name 'pgraft*.so')" ] || fail "the package is not removed"
    [ -d /var/lib/postgresql/pgraft1 ] || fail "the purge has removed the members' data"
    apt-get install -y ./*.deb
    equal "read after the removal" "$(sql "${survivors[1]}" "SELECT pgraft_kv_get('package')")" replaced
    equal "workers" "$(workers)" "$before"
}

# The file has what the kernel shows in a virtual machine with the processor kvm64.
refuse_an_old_processor()
{
    local answer
    printf 'flags\t\t: fpu cx8 cmov mmx fxsr sse sse2 lm pni cx16 hypervisor\n' >cpuinfo
    mount --bind cpuinfo /proc/cpuinfo
    ! answer=$(dpkg -i ./*.deb 2>&1) || fail "an old processor is not refused"
    umount /proc/cpuinfo
    [[ $answer == *"needs a processor of level x86-64-v2"* ]] || fail "the refusal has no reason: $answer"
    equal "the package" "$(dpkg-query -Wf '${db:Status-Status}' "postgresql-$MAJOR-pgraft")" installed
}

# Debian's layout: the configuration is not in the copy, and each server has a database already.
# The first is the host's only one, and needs no -D.
set_up_with_the_program()
{
    local n join etc=/etc/postgresql/$MAJOR
    pg_createcluster -p 5444 -o max_connections=123 "$MAJOR" p4
    echo 'host app app 10.1.0.0/16 scram-sha-256' >>"$etc/p4/pg_hba.conf"
    pg_ctlcluster "$MAJOR" p4 start
    sql 4 'CREATE TABLE t AS SELECT 7 AS i'
    join=$(pgraft init --address 127.0.0.1)
    sql 4 "SELECT pgraft_configure_failover(failover_after => '10 s')"
    pg_createcluster -p 5445 --start "$MAJOR" p5
    pg_createcluster -p 5446 -o archive_command=elsewhere -o archive_mode=on "$MAJOR" p6
    $join -D "/var/lib/postgresql/$MAJOR/p5"
    $join -D "$etc/p6"
    ! pgraft status || fail "one of several servers was guessed"
    ! compgen -G "/var/lib/postgresql/$MAJOR/*.old.*" || fail "unused data is left"
    # init has added ten connections for pgraft.
    equal "settings" "$(sql 6 "SELECT i, current_setting('max_connections') FROM t")" '7|133'
    equal "the replaced database's archive" "$(sql 6 'SHOW archive_mode')" off
    equal "mode" "$(stat -c %a "$etc/p6/pgraft.conf")" 640
    equal "servers that any user sees" "$(runuser -u nobody -- pg_lsclusters -h | wc -l)" 3
    equal "rules" "$(sql 5 "SELECT count(*) FROM pg_hba_file_rules WHERE 'app' = ANY (user_name)")" 1
    pgraft reinit -D "$etc/p6"
    await "a healthy database" pgraft check -D "$etc/p6"
    pgraft switchover --to 3 -D "$etc/p5"
    sql 6 'INSERT INTO t VALUES (8)'
    await "a healthy database again" pgraft status -D "$etc/p4"
    for n in 4 5 6; do
        pg_ctlcluster -m immediate "$MAJOR" "p$n" stop
    done
}

! command -v dotnet || fail "this Debian has .NET"
if compgen -G '*.deb'; then
    commands install | sed 's/^apt /apt-get -y /' | bash -e
    equal "manual page" "$(zcat /usr/share/man/man1/pgraft.1.gz)" "$(pgraft --man)"
    equal "completion" "$(cat /usr/share/bash-completion/completions/pgraft)" "$(pgraft completion)"
    [ "$(uname -m)" != x86_64 ] || refuse_an_old_processor
    set_up_with_the_program
fi
require_licences
do_the_main_job
if compgen -G '*.deb'; then
    replace_and_purge
fi
