# shellcheck shell=sh
# Runs restore_command, and lets only the cluster's history through; archived_wal.c says why.
#
#   $1  the file's name (%f)
#   $2  where it is to be put (%p)
#   $3  restore_command, with its placeholders replaced
#   $4  only from foreign_timelines.c, which fetches a history file unchecked: where to keep it
#
# It runs in the data directory, as PostgreSQL's restore_command (commands.c). From the environment:
#
#   PGRAFT_MEMBER_DIR       pgraft.data_dir
#   PGRAFT_DATA_TIMELINE    the timeline that the data was on when the server started
#   PGRAFT_DATA_END         how much of that timeline the data may contain; 0 for a backup
#   PGRAFT_SEGMENT_BYTES    wal_segment_size
#
# On failure: the command's status, or 1 for a file that is refused. Positions are compared as
# numbers. The build embeds this file without its comment lines.

wal_name=$1 wal_path=$2 restore_command=$3 kept=${4-}
member=$PGRAFT_MEMBER_DIR

refuse()
{
    echo "pgraft: $wal_name is not restored: $1" >&2
    exit 1
}

is_closed()
{
    [ -e "$member/timelines" ] && [ -e "$member/archive_closed" ]
}

# Kills the processes below $1, except the watcher: with "all" as $2 each of them, and otherwise
# those without children. It fails if $1 has no children. A process is stopped while its children are
# listed, or it could start one that outlives it. A shutdown's signals must not leave it stopped.
kill_below()
(
    trap '' INT QUIT TERM
    children=''
    for list in /proc/"$1"/task/*/children; do
        # If the process has just ended, nothing is read, and the caller's list must not count.
        some=''
        read -r some <"$list"
        children="$children${some:+ $some}"
    done
    for child in $children; do
        [ "$child" != "$watcher" ] || continue
        kill -STOP "$child"
        if kill_below "$child" "$2" && [ "$2" != all ]; then
            kill -CONT "$child"
        else
            kill -KILL "$child"
        fi
    done
    [ -n "$children" ]
)

# Ends the command once the condition $1 holds, which is tested every $2 seconds; its status is then 1.
# Parents first get the chance to collect their children, because in a container the postmaster
# inherits orphans, and takes the death of one for a crash. A /proc of another namespace is not used.
watch()
{
    read -r watcher _ _ parent _ </proc/self/stat && [ "$parent" = $$ ] || exit 0
    until "$1"; do
        sleep "$2" && kill -0 $$ || exit 0
    done
    trap 'exit 1' TERM
    for which in leaves leaves leaves leaves leaves leaves all; do
        kill_below $$ "$which"
        sleep 0.01
    done
    exit 1
}

# Runs the command under watch. The subshell can be killed even if the command cannot. Whatever an
# ended command has left does not count, and PostgreSQL must not see its signal, which is fatal.
run_until()
{
    watch "$@" >/dev/null 2>&1 &
    (/bin/sh -c "$restore_command" sh; exit)
    status=$?
    { kill $!; wait $!; } 2>/dev/null
    [ $? != 1 ] || refuse "this server no longer waits for the archive"
    return "$status"
}

# The search for foreign timelines ends with the worker, and after 30 s.
is_search_over()
{
    tests=$((tests + 1))
    [ "$tests" -gt 120 ] || ! kill -0 "$PPID"
}

# PostgreSQL ends a standby whose command is not found, so a mistyped command would end all standbys.
# On a standby that status therefore becomes an ordinary failure.
restore()
{
    run_until is_closed 0.05 && return
    status=$?
    case $status in
        126 | 127) [ ! -e standby.signal ] || status=1 ;;
    esac
    exit "$status"
}

# Prints " TIMELINE:POSITION" in decimal for each line of a history file, or of "timelines".
parse()
{
    while read -r timeline lsn _ || [ -n "$timeline" ]; do
        case $timeline:$lsn in
            : | '#'*) ;;
            *[!0-9]*:* | *:*[!0-9A-Fa-f/]*) return 1 ;;
            *:?*/?*) printf ' %s:%s' "$timeline" $(((0x${lsn%/*} << 32) + 0x${lsn#*/})) ;;
            *) return 1 ;;
        esac
    done
}

# The shell's own "read" would take an error for the end of the file.
read_timelines()
{
    text=$(cat "$1") && printf '%s' "$text" | parse
}

# PostgreSQL removes the file "promote" when it stops looking for a timeline to follow.
is_promoted()
{
    [ -e "$member/promoted" ] && [ ! -e promote ]
}

# Whether the history with the forks $1 contains all WAL that the data has.
leads_through_data()
{
    own=pg_wal/$(printf %08X "$PGRAFT_DATA_TIMELINE").history
    if [ -e "$own" ]; then
        own_forks=$(read_timelines "$own") && [ "${1%% "$PGRAFT_DATA_TIMELINE":*}" = "$own_forks" ] || return 1
    fi
    [ "pg_wal/$wal_name" != "$own" ] || return 0
    for fork in $1; do
        [ "${fork%:*}" != "$PGRAFT_DATA_TIMELINE" ] || [ "${fork#*:}" -lt "$PGRAFT_DATA_END" ] || return 0
    done
    return 1
}

# A timeline that the member does not know is restored if it is not above the data's, because the data
# may be a backup that is newer than the member's record.
restore_history()
{
    wanted=$((0x${wal_name%.history})) before='' expected='' is_known=false
    for entry in $known; do
        expected=$expected${before:+ $before:${entry#*:}} before=${entry%:*}
        if [ "$before" = "$wanted" ]; then
            is_known=true
            break
        fi
    done
    $is_known || ! $has_timelines || [ "$wanted" -le "$PGRAFT_DATA_TIMELINE" ] || is_promoted || exit 1
    restore
    forks=$(read_timelines "$wal_path") || refuse "it is not a valid history file"
    ! $is_known || [ "$forks" = "$expected" ] || exit 1
    [ "$PGRAFT_DATA_END" = 0 ] || [ "$wanted" -lt "$PGRAFT_DATA_TIMELINE" ] || is_promoted ||
        leads_through_data "$forks" || refuse "this server has WAL that is not in that timeline's history"
}

# The segment in which a timeline ends may continue with WAL that the cluster does not have.
restore_segment()
{
    wanted=$((0x${wal_name%????????????????})) segment=${wal_name#????????} before=''
    segment_end=$(((0x${segment%????????} << 32) + (0x${segment#????????} + 1) * PGRAFT_SEGMENT_BYTES))
    for entry in $known; do
        [ "$before" != "$wanted" ] || [ "$segment_end" -le "${entry#*:}" ] || exit 1
        before=${entry%:*}
    done
    restore
}

if [ -n "$kept" ]; then
    exec </dev/null >/dev/null 2>&1
    tests=0
    rm -f "$wal_path"
    run_until is_search_over 0.25 && forks=$(read_timelines "$wal_path") && [ -n "$forks" ] &&
        sync "$wal_path" && mv "$wal_path" "$kept" && exit
    rm -f "$wal_path"
    exit 1
fi

# A recovery that a user has ordered gets all that the archive has.
[ ! -e pgraft.recovered ] || exec /bin/sh -c "$restore_command" sh

# "test -e" cannot tell a missing file from a directory that cannot be searched.
[ -e "$member/." ] || LC_ALL=C stat "$member/." 2>&1 | grep -q 'No such file' ||
    refuse "$member cannot be read"

known='' has_timelines=false
if [ -e "$member/timelines" ]; then
    # archive_closed is tested before timelines is read, because the member records a new timeline
    # before it opens the archive.
    ! is_closed || exit 1
    known=$(read_timelines "$member/timelines") || refuse "$member/timelines cannot be read"
    has_timelines=true
fi
case $wal_name in
    *.history) restore_history ;;
    *) restore_segment ;;
esac
