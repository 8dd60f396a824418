/*
 * archive_status.c
 *	  Lists the files that wait for this server's archiver, and makes findings about them.
 *
 * Threading: the main thread of any process.  The archiver renames the files meanwhile.
 *
 * On failure: a directory that cannot be read is logged, and counts as empty.
 */
#include "shared/archive_status.h"

#include <sys/stat.h>
#include <time.h>

#include "access/xlog_internal.h"
#include "storage/fd.h"

#define STATUS_DIR XLOGDIR "/archive_status"
#define READY ".ready"
#define MOST_FINDINGS 3

/* A file is overdue after this time, which is also when the archiver tries again. */
#define OVERDUE_S 60

static List *
list_files(const char *status)
{
	DIR		   *dir = AllocateDir(STATUS_DIR);
	struct dirent *entry;
	List	   *names = NIL;

	while ((entry = ReadDirExtended(dir, STATUS_DIR, LOG)) != NULL)
	{
		const char *suffix = strrchr(entry->d_name, '.');

		if (suffix != NULL && strcmp(suffix, status) == 0)
			names = lappend(names, pnstrdup(entry->d_name, suffix - entry->d_name));
	}
	FreeDir(dir);
	return names;
}

/* The names of the files that wait, in the current memory context. */
List *
pgraft_list_ready_wal(void)
{
	return list_files(READY);
}

static int
compare_names(const ListCell *one, const ListCell *other)
{
	return strcmp(lfirst(one), lfirst(other));
}

/* The segments that are ".ready" or ".done", in the order in which the archiver takes them. */
List *
pgraft_list_segments(const char *status)
{
	List	   *names = NIL;
	ListCell   *cell;

	foreach(cell, list_files(status))
		if (IsXLogFileName((char *) lfirst(cell)))
			names = lappend(names, lfirst(cell));
	list_sort(names, compare_names);
	return names;
}

XLogSegNo
pgraft_segment_of(const char *name)
{
	TimeLineID	timeline;
	XLogSegNo	segment;

	XLogFromFileName(name, &timeline, &segment, wal_segment_size);
	return segment;
}

static int
count_overdue(void)
{
	ListCell   *cell;
	struct stat st;
	int			count = 0;

	foreach(cell, pgraft_list_ready_wal())
		if (stat(psprintf(STATUS_DIR "/%s" READY, (char *) lfirst(cell)), &st) == 0 &&
			time(NULL) - st.st_mtime > OVERDUE_S)
			count++;
	return count;
}

/*
 * If the primary is lost, its successor can archive only the WAL that it has kept:
 * wal_keep_size.
 */
static PgraftFinding
judge_backlog(int overdue)
{
	bool		is_at_risk = RecoveryInProgress() ||
		(int64) overdue * (wal_segment_size >> 20) >= wal_keep_size_mb;

	return (PgraftFinding) {
		.subject = "archive_mode",
		.severity = is_at_risk ? "critical" : "warning",
		.code = "archive_behind",
		.text = psprintf("%d WAL files have waited for this server's archiver for more than a minute%s", overdue,
						 is_at_risk ? ": if this server is lost, the archive can have a gap" : ""),
		.advice = psprintf("Repair the archive; \"pgraft status\" and this server's log have the error. If the files nearly fill the disk, %s, as \"pgraft.archive_overflow\" says.",
						   pgraft_archive_overflow == PGRAFT_OVERFLOW_GAP ? "they are dropped" : "writes pause")
	};
}

/* Returns the findings in the current memory context, and their number in *count. */
PgraftFinding *
pgraft_judge_archive(int32 *count)
{
	PgraftFinding *rows = palloc(MOST_FINDINGS * sizeof(PgraftFinding));
	int			overdue;

	*count = 0;
	if (!pgraft_manage_replication || !XLogArchivingActive())
		return rows;
	overdue = count_overdue();
	if (overdue > 0)
		rows[(*count)++] = judge_backlog(overdue);
	if (pgraft_has_marker(PGRAFT_MARKER_DROPPED))
		rows[(*count)++] = (PgraftFinding) {
			.subject = "archive_mode",
			.severity = "critical",
			.code = "archive_gap",
			.text = "this server has dropped WAL that it had not archived, for lack of room, in a rewind or a copy, or because the archive has other WAL under its name: the archive can have a gap",
			.advice = psprintf("%s lists the files. Make a new base backup, and then remove the list.",
							   pgraft_marker_path(PGRAFT_MARKER_DROPPED))
		};
	if (recoveryRestoreCommand[0] == '\0' && pgraft_has_marker(PGRAFT_MARKER_ARCHIVE_REFUSES))
		rows[(*count)++] = (PgraftFinding) {
			.subject = "restore_command",
			.severity = "warning",
			.text = "\"archive_command\" fails for a file that the archive has already, and after a change of the primary that cannot be told from an outage",
			.advice = "Set \"restore_command\" on all servers, or let \"archive_command\" succeed if the archive has an identical file."
		};
	return rows;
}
