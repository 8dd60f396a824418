# shellcheck shell=sh
# Runs archive_command, only for WAL that belongs in the cluster's archive, and copes with a file
# that another server has archived already; unarchived_wal.c and new_timeline.c say why.
#
#   $1  the file's name (%f)
#   $2  its path (%p)
#   $3  archive_command, with its placeholders replaced
#   $4  restore_command, which fetches the same file to $5; both are absent if there is none
#
# It runs in the data directory, as PostgreSQL's archive_command (commands.c). PGRAFT_MEMBER_DIR
# is pgraft.data_dir.
#
# On failure: the command's status, or 1 for a file that has to wait. The build embeds this file
# without its comment lines.

wal_name=$1 wal_path=$2 archive_command=$3 restore_command=${4-} fetched=${5-}
member=$PGRAFT_MEMBER_DIR
output=$member/archive_output is_captured=false said=''

refuse()
{
    echo "pgraft: $wal_name is not archived$1" >&2
    exit 1
}

archive()
{
    /bin/sh -c "$archive_command" sh
}

# Passes the command's output on to the log, and keeps what says most: the first error, or else the
# last line. A line that ends with a colon continues in the next.
pass_on_output()
{
    has_error=false
    read -r line
    while read -r line || [ -n "$line" ]; do
        printf '%s\n' "$line" >&2
        case $has_error,$line in
            false,*ERROR:\ *) said=${line#*ERROR: } has_error=true ;;
            false,?*) said=$line ;;
            true,?*) [ "$said" = "${said%:}" ] || said="$said $line" ;;
        esac
    done
}

# The output goes to a file, because a pipe would wait for processes that the command leaves behind.
# The file's first line, the last failure, stays meanwhile. Writing it shows that the disk has room.
archive_with_output()
{
    last=''
    [ ! -f "$output" ] || read -r last <"$output"
    if [ ! -e "$member/database" ] || ! printf '%s\n' "$last" 2>/dev/null >"$output"; then
        archive
        return
    fi
    archive >>"$output" 2>&1
    result=$? is_captured=true
    pass_on_output <"$output"
    return "$result"
}

is_inherited()
{
    grep -qsxF "$wal_name" "$member/inherited"
}

# A promotion that the member has ordered is registered within moments.
await_registration()
{
    waits=50
    while [ -e "$member/unregistered" ] && [ -e "$member/database" ] &&
        [ ! -e standby.signal ] && [ ! -e pgraft.recovered ]; do
        waits=$((waits - 1))
        if [ ! -e "$member/promoted" ] || [ "$waits" = 0 ] || ! sleep 0.1; then
            refuse ": the cluster has not registered this server as its primary"
        fi
    done
}

# Another server may have used this timeline's number. The archive will never take this segment then,
# so it is listed as dropped, and archiving continues.
note_if_different()
{
    cmp -s "$fetched" "$wal_path"
    [ $? = 1 ] && [ "$wal_name" = "${wal_name%.history}" ] || return 0
    echo "$wal_name" >>"$member/unarchived_dropped" && sync "$member/unarchived_dropped" "$member"
}

# Whether the archive has the file already. Without a restore_command that cannot be tested, and is
# assumed if the archive_command is known to refuse files that exist. An earlier history file may be
# another server's, of another size. A recovery takes all forks from the newest one.
is_in_archive()
{
    if [ -z "$restore_command" ]; then
        [ -e "$member/archive_refuses" ]
        return
    fi
    rm -f "$fetched"
    /bin/sh -c "$restore_command" sh && [ -s "$fetched" ] &&
        { [ "$wal_name" != "${wal_name%.history}" ] || [ "$(wc -c <"$fetched")" = "$(wc -c <"$wal_path")" ]; }
    found=$?
    [ "$found" != 0 ] || note_if_different || found=1
    rm -f "$fetched"
    return "$found"
}

# Finds out whether the archive_command refuses a file that exists: a new primary offers its history
# file a second time, right after the archive has taken it.
learn_whether_it_refuses()
{
    if [ -z "$restore_command" ] && [ "$wal_name" != "${wal_name%.history}" ] && [ ! -e standby.signal ] &&
        [ -e "$member/database" ] && ! is_inherited && ! archive 2>/dev/null; then
        touch "$member/archive_refuses" && sync "$member/archive_refuses" "$member"
    fi
}

# "test -e" cannot tell a missing file from a directory that cannot be searched.
[ -e "$member/." ] || LC_ALL=C stat "$member/." 2>&1 | grep -q 'No such file' ||
    refuse ": $member cannot be read"

[ ! -e standby.signal ] || [ -e "$member/inherited" ] || refuse " before this server is a member of its cluster"
await_registration
archive_with_output
status=$?
if [ "$status" = 0 ]; then
    learn_whether_it_refuses
elif [ "$status" -le 125 ] && is_inherited && is_in_archive; then
    status=0
fi
if $is_captured; then
    { [ "$status" = 0 ] || printf 'status %s%.400s\n' "$status" "${said:+: $said}"; } >"$output"
fi
exit "$status"
