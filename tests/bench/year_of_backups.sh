#!/usr/bin/env bash
# Measures `pgraft status`, one check for gaps, and `pgraft backup list`, on a repository in a
# directory with 365 backups and 100,000 segments. The newest backup and its WAL are real. Of the
# others, only the names and the entries in pgBackRest's list are made up, with python3.
#
#   tests/bench/year_of_backups.sh
#
# PGRAFT_BINDIR names a PostgreSQL that has pgraft; without it the tree's build is staged. Ends with
# 1 if the status takes a second.

. "$(dirname "${BASH_SOURCE[0]}")/../../build/common.sh"

readonly SEGMENTS=100000
dir=
bindir=${PGRAFT_BINDIR:-}

finish()
{
    as_server_user "$bindir/pg_ctl" stop -s -m immediate -D "$dir/data" || :
    remove_server_dir "$dir"
    [ -n "${PGRAFT_BINDIR:-}" ] || remove_temporary_stage
}

# A cluster of one server is degraded, which is status 6.
program()
{
    as_server_user env "PATH=$dir:$bindir:$PATH" "PGDATA=$dir/data" "$bindir/pgraft" "$@" >"$dir/printed" 2>&1 ||
        [ $? = 6 ] || die "pgraft $1: $(cat "$dir/printed")"
}

add_year()
{
    as_server_user python3 - "$dir/repo" "$SEGMENTS" <<'PYTHON'
import configparser, glob, hashlib, json, os, sys, time
repo, count = sys.argv[1], int(sys.argv[2])
def name(n): return '00000001%08X%08X' % divmod(n, 256)
def put(path, text='x'):
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, 'w') as file: file.write(text)
info = configparser.RawConfigParser(delimiters='=', strict=False)
info.optionxform = str
info.read(f'{repo}/backup/pgraft/backup.info')
real = json.loads(*info['backup:current'].values())
archive, = glob.glob(f'{repo}/archive/pgraft/*-1')
for n in range(1, count):
    put(f'{archive}/{name(n)[:16]}/{name(n)}-{"0" * 40}.gz')
for day in range(364):
    n, at = 1 + day * count // 364, real['backup-timestamp-stop'] - (364 - day) * 86400
    label = time.strftime('%Y%m%d-%H%M%SF', time.gmtime(at))
    fields = {'archive': name(n), 'lsn': '%X/%X000028' % divmod(n, 256), 'timestamp': at}
    moved = {f'backup-{key}-{end}': fields[key] for key in fields for end in ('start', 'stop')}
    info['backup:current'][label] = json.dumps(real | moved, separators=',:')
    put(f'{repo}/backup/pgraft/{label}/backup.manifest')
del info['backrest']['backrest-checksum']
parts = [(section, sorted(info[section].items())) for section in info.sections()]
summed = ','.join('"%s":{%s}' % (s, ','.join('"%s":%s' % pair for pair in pairs)) for s, pairs in parts)
parts.append(('backrest', [('backrest-checksum', '"%s"' % hashlib.sha1(b'{%s}' % summed.encode()).hexdigest())]))
for copy in '', '.copy':
    put(f'{repo}/backup/pgraft/backup.info{copy}',
        ''.join(f'[{s}]\n' + ''.join('%s=%s\n' % pair for pair in pairs) for s, pairs in parts))
PYTHON
}

# arguments of pgraft: prints the median of five runs, in milliseconds.
measure()
{
    local began
    for _ in 1 2 3 4 5; do
        began=$(date +%s%3N)
        program "$@"
        printf '%s\n' "$(($(date +%s%3N) - began))"
    done | sort -n | sed -n 3p
}

main()
{
    local tool check status list
    if [ -z "$bindir" ]; then
        choose_stage
        trap remove_temporary_stage EXIT
        bindir=$("$PGRAFT_ROOT/build/stage.sh")
    fi
    dir=$(make_server_dir)
    trap finish EXIT
    tool=$(PATH=$PATH:$PGRAFT_ROOT/artifacts/tools/usr/bin command -v pgbackrest) ||
        die "pgbackrest is missing: run build/test-tools.sh slow"
    install -m 755 "$tool" "$dir/pgbackrest"
    as_server_user "$bindir/initdb" -N -U postgres -A trust -D "$dir/data" >/dev/null
    as_server_user "$bindir/pg_resetwal" -D "$dir/data" \
        -l "$(printf '00000001%08X%08X' $((SEGMENTS / 256)) $((SEGMENTS % 256)))" >/dev/null
    printf '%s\n' "port = $(free_port)" "unix_socket_directories = '$dir'" "archive_mode = on" >>"$dir/data/postgresql.conf"
    as_server_user "$bindir/pg_ctl" start -s -D "$dir/data" -l "$dir/log"
    program init --address 127.0.0.1 --raft-port "$(free_port)"
    program backup setup --repo "$dir/repo" --keep 365d
    add_year
    check=$(measure for-server 1 job "data_directory=$dir/data" "data_dir=$dir/data.pgraft/raft" name=backup-check)
    status=$(measure status)
    grep -E "Restorable from $(date -ud '364 days ago' +%F)" "$dir/printed" || die "the year was not read: $(cat "$dir/printed")"
    printf 'status %s ms; one check for gaps %s ms\n' "$status" "$check"
    list=$(measure backup list)
    printf 'backup list %s ms\n' "$list"
    [ "$status" -lt 1000 ] || die "the status takes a second or more"
}

main "$@"
