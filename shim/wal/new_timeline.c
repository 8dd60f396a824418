/*
 * new_timeline.c
 *	  Keeps servers that are promoted from one timeline from archiving under the same names.
 *
 * An archive refuses a different file under a name that it has.  PostgreSQL then retries
 * forever, and archives nothing else.  It would avoid that by asking the archive which
 * timeline numbers are taken, but a promotion must not wait for an archive.  So a promoted server
 *
 * - archives nothing before its first permit (archive.sh).  If it was promoted by hand, or
 *   its appointment has not lasted, it never archives that timeline, not even later as a
 *   standby;
 * - skips the numbers of registered timelines that it never got (TimelineFiles.cs), and those
 *   that it has found in the archive beforehand (foreign_timelines.c);
 * - and archives no ".partial" file, whose name has only the old timeline's number.  The new
 *   timeline's first segment has the same WAL.  The file gets its old name back, because
 *   standbys that are still on an earlier timeline ask for that.
 *
 * The new history file is also corrected here.  PostgreSQL names the newest timeline that the
 * standby knew of as the parent, even if it has replayed nothing of it.  That parent is then empty,
 * or ends before it begins.  Standbys would ask for a file of it that the server lacks, and the
 * cluster registers no history that runs backwards.  The WAL itself names the true parent.
 *
 * Threading: the worker's main thread, and the postmaster while it has no children.
 *
 * On failure: a line in the log, and PostgreSQL archives as it would without pgraft.  A history
 * file that cannot be corrected is an error, and the next pass of upkeep tries again.
 */
#include "wal/wal.h"

#include <unistd.h>

#include "access/timeline.h"
#include "access/xlog_internal.h"
#include "access/xlogarchive.h"
#include "common/file_perm.h"
#include "postmaster/pgarch.h"
#include "storage/fd.h"

static char *
history_path(TimeLineID timeline)
{
	return psprintf(XLOGDIR "/%08X.history", timeline);
}

/* Whether a timeline has a history file that is more than a stand-in. */
bool
pgraft_has_history(TimeLineID timeline)
{
	const char *text = pgraft_read_text(history_path(timeline));

	return text != NULL && strcmp(text, PGRAFT_STAND_IN) != 0;
}

/*
 * Removes the stand-ins that a promotion has left before a standby starts, because PostgreSQL
 * would take the last one for the newest timeline.
 */
void
pgraft_remove_last_stand_ins(TimeLineID reached)
{
	for (TimeLineID newest = findNewestTimeLine(reached); newest > reached && !pgraft_has_history(newest); newest--)
		(void) pgraft_remove_file(history_path(newest));
}

/* Whether a file in pg_wal has the number of a timeline on which this server never had a permit. */
bool
pgraft_is_of_unregistered_timeline(const char *name)
{
	const char *number = pgraft_read_marker(PGRAFT_MARKER_UNREGISTERED);

	return number[0] != '\0' && strncmp(name, number, strlen(number)) == 0;
}

/*
 * The segment is marked as archived before it is renamed, because the checkpointer would
 * queue a segment without a status for archiving.
 */
static void
take_back_partial(TimeLineID ended, XLogRecPtr fork_lsn)
{
	char		name[MAXFNAMELEN];
	char		status[MAXPGPATH];
	char	   *partial;

	XLogFileName(name, ended, (fork_lsn - 1) / wal_segment_size, wal_segment_size);
	partial = psprintf("%s.partial", name);
	if (!pgraft_exists(psprintf(XLOGDIR "/%s", partial)))
		return;
	XLogArchiveForceDone(name);
	StatusFilePath(status, partial, ".ready");
	(void) unlink(status);
	(void) durable_rename(psprintf(XLOGDIR "/%s", partial), psprintf(XLOGDIR "/%s", name), LOG);
}

/*
 * Gives the last line, which has the fork, to the true parent, and drops the lines in between.  The
 * result is byte for byte what PostgreSQL writes for that parent, because an archive compares files.
 */
static void
correct_parent(TimeLineID own, TimeLineID named, TimeLineID parent)
{
	char	   *path = history_path(own);
	char	   *lines = psprintf("\n%s", pgraft_read_text(path));
	char	   *of_parent = strstr(lines, psprintf("\n%u\t", parent));
	char	   *of_named = strstr(lines, psprintf("\n%u\t", named));
	char	   *text;

	if (of_parent == NULL || of_named == NULL)
		return;
	*strchr(of_parent, '\t') = '\0';
	text = psprintf("%s%s", lines + 1, strchr(of_named, '\t'));
	if (!pgraft_write_file(path, text, strlen(text), pg_file_create_mode))
		pgraft_raise_file_error("write file", path);
	ereport(LOG,
			(errmsg("pgraft: timeline %u continues timeline %u, because this server has no WAL of timeline %u",
					own, parent, named)));
}

/* Only archive.sh holds the history file back until it is corrected. */
static bool
has_archive_library(void)
{
	const char *library = GetConfigOption("archive_library", true, false);

	return XLogArchivingActive() && library != NULL && library[0] != '\0';
}

static void
complete_promotion(TimeLineID own)
{
	List	   *history = readTimeLineHistory(own);
	TimeLineHistoryEntry *named;
	TimeLineHistoryEntry *parent = NULL;
	ListCell   *cell;

	if (list_length(history) < 2)
		return;
	(void) pgraft_write_marker(PGRAFT_MARKER_UNREGISTERED, psprintf("%08X", own));
	named = lsecond(history);

	/* The last record may have been read from the file of a timeline that begins after it. */
	for_each_from(cell, history, 1)
	{
		parent = lfirst(cell);
		take_back_partial(parent->tli, named->end);
		if (parent->begin < named->end)
			break;
	}

	/* An empty timeline does less harm than two different history files under one name. */
	if (parent != named && (named->begin > named->end || !has_archive_library()))
		correct_parent(own, named->tli, parent->tli);
	for (TimeLineID skipped = parent->tli + 1; skipped < own; skipped++)
	{
		char	   *real = psprintf("%s.skipped", history_path(skipped));

		if (pgraft_exists(real))
			(void) durable_rename(real, history_path(skipped), LOG);
	}
}

/*
 * Each pass of upkeep on a primary calls this.  Its static flags need no reset, because a
 * primary becomes a standby only through a restart, which brings a new worker.
 */
void
pgraft_release_timeline(TimeLineID own, bool has_permit)
{
	static bool is_complete = false;
	static bool is_released = false;

	if (!is_complete && pgraft_has_marker(PGRAFT_MARKER_UNREGISTERED))
		complete_promotion(own);
	is_complete = true;
	if (is_released || !has_permit)
		return;
	is_released = pgraft_remove_marker(PGRAFT_MARKER_UNREGISTERED);
	if (is_released && XLogArchivingActive())
		PgArchWakeup();
	(void) pgraft_remove_marker(PGRAFT_MARKER_WAS_STANDBY);
}
