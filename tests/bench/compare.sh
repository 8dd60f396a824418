#!/usr/bin/env bash
# Two builds of pgraft in turns: the same writes on each, slice by slice, so that whatever is slow for
# a while is slow for both.
#
#   tests/bench/compare.sh BEFORE AFTER [SECONDS PER SLICE, default 3] [SLICES, default 6] [CLIENTS]...
#
# BEFORE and AFTER are directories with PostgreSQL's programs, as build/stage.sh prints them for a tree
# (PGRAFT_STAGE says where it puts them). Prints for each number of clients, 1, 64 and 256 by default,
# the median of the slices: writes a second, and processor time of all three workers a write. Then
# the median of AFTER over BEFORE in neighbouring slices, which depends least on the machine's speed.

. "$(dirname "${BASH_SOURCE[0]}")/../../build/common.sh"
. "$PGRAFT_ROOT/tests/bench/servers.sh"

readonly SLICE_SECONDS=${3:-3} SLICES=${4:-6}
TICKS_PER_SECOND=$(getconf CLK_TCK)
readonly TICKS_PER_SECOND
root=
dir=
bindir=

finish()
{
    local build
    for build in before after; do
        use "$build" && stop_cluster
    done
    remove_server_dir "$root"
}

# build: what the functions of servers.sh work on from now on.
use()
{
    local node
    dir=$root/$1
    [ -f "$dir/bindir" ] || return 1
    bindir=$(cat "$dir/bindir")
    for node in 1 2 3; do
        pg_port[$node]=$(cat "$dir/port$node")
    done
}

# build, programs
start()
{
    local node
    dir=$root/$1
    bindir=$2
    as_server_user mkdir "$dir"
    start_cluster
    for node in 1 2 3; do
        printf '%s\n' "${pg_port[$node]}" >"$dir/port$node"
    done
    node_where t >"$dir/leader"
    printf '%s\n' "$2" >"$dir/bindir"
}

# Of the three workers, in ticks.
worker_time()
{
    local node pid
    for node in 1 2 3; do
        pid=$(pgrep -P "$(head -n 1 "$dir/node$node/postmaster.pid")" -f 'pgraft cluster worker')
        awk '{ print $14 + $15 }' "/proc/$pid/stat"
    done | awk '{ sum += $1 } END { print sum }'
}

# build, clients: adds the rate and the processor time, in microseconds a write, to the build's files.
slice()
{
    local before after puts
    use "$1"
    printf '\\set k random(1, 10000)\nSELECT pgraft_kv_put(%s, %s);\n' "'k' || :k" "repeat('x', 128)" \
        >"$dir/script.sql"
    before=$(worker_time)
    "$bindir/pgbench" -n -U postgres -h "$dir" -p "${pg_port[$(cat "$dir/leader")]}" -c "$2" -j 2 \
        -M prepared -T "$SLICE_SECONDS" -f "$dir/script.sql" postgres >"$dir/result" 2>/dev/null ||
        die "pgbench failed"
    after=$(worker_time)
    puts=$(sed -n 's/^number of transactions actually processed: //p' "$dir/result")
    sed -n 's/^tps = \([0-9]*\).*/\1/p' "$dir/result" >>"$dir/rates$2"
    awk "BEGIN { printf \"%.1f\n\", ($after - $before) * 1e6 / $TICKS_PER_SECOND / $puts }" >>"$dir/times$2"
}

median()
{
    sort -n "$1" | awk '{ n[NR] = $1 } END { print (n[int((NR + 1) / 2)] + n[int(NR / 2) + 1]) / 2 }'
}

# the name of a build's file: AFTER over BEFORE, slice by slice.
ratios()
{
    paste "$root/after/$1" "$root/before/$1" | awk '{ print $1 / $2 }'
}

main()
{
    local clients i build
    [ $# -ge 2 ] || die "usage: compare.sh BEFORE AFTER [SECONDS] [SLICES] [CLIENTS]..."
    root=$(make_server_dir)
    trap finish EXIT
    chmod 0777 "$root"
    start before "$(realpath "$1")"
    start after "$(realpath "$2")"
    for clients in "${@:5}"; do
        for ((i = 0; i < SLICES; i++)); do
            for build in before after; do
                slice "$build" "$clients"
            done
        done
        for build in before after; do
            printf '%-7s %4d clients %8.0f /s %7.1f us of the workers a write\n' "$build" "$clients" \
                "$(median "$root/$build/rates$clients")" "$(median "$root/$build/times$clients")"
        done
        printf '%-7s %4d clients %8.2f    %7.2f\n' ratio "$clients" \
            "$(median <(ratios "rates$clients"))" "$(median <(ratios "times$clients"))"
    done
}

if [ $# -lt 5 ]; then
    main "${1:-}" "${2:-}" "$SLICE_SECONDS" "$SLICES" 1 64 256
else
    main "$@"
fi
