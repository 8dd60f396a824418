/*
 * archived_wal.c
 *	  Lets a standby restore only the cluster's history from the archive.
 *
 * An archive has more than that.  A primary that stops archives its last segment, which
 * continues past the point where its successor's timeline begins, and a restore test adds a
 * timeline of its own.  PostgreSQL would replay that segment, or follow that timeline, and
 * the standby could then not follow the primary.  So restore.sh refuses
 *
 * - history files that differ from the timelines which the member has recorded,
 * - the segments of an ended timeline, from the one in which it ends,
 * - and all files while the archive is "closed".  It is closed unless the member has found that no
 *   server has the WAL (ArchiveUse.cs), because the startup process does nothing else while it waits
 *   for restore_command.  The script ends a running command when the archive is closed.  It is
 *   always closed while the standby cannot know whether its timeline has ended.
 *
 * It also refuses a history that lacks WAL which the data contains, even if that is the
 * cluster's history, and even if data_dir is empty.  Such a history forks too early, or has
 * another timeline with the data's number.  PostgreSQL would not start, or would replay it
 * over pages that have diverged.  So that server stays as it is until it is rewound.
 *
 * The archive stays open for a backup that is not consistent yet, until its replay stalls.  A server
 * that is promoted while it is open sees all history files, and takes a number that is not in use.
 *
 * Threading: the postmaster and the worker's main thread write files in data_dir; the script
 * reads them for the startup process.
 *
 * On failure: if the marker "timelines" cannot be read, nothing is restored.  If the archive
 * cannot be closed it stays open, and a standby that replays past a fork is rewound.
 */
#include "wal/wal.h"

#include "access/xlog_internal.h"
#include "catalog/pg_control.h"
#include "common/controldata_utils.h"

/* Whether a file in pg_wal is wholly a part of the cluster's history, before its newest timeline. */
bool
pgraft_is_of_ended_timeline(const char *name)
{
	TimeLineID	wanted;
	TimeLineID	before = 0;
	XLogSegNo	segment = 0;
	ListCell   *cell;

	if (IsXLogFileName(name) || IsBackupHistoryFileName(name))
		XLogFromFileName(name, &wanted, &segment, wal_segment_size);
	else if (!IsTLHistoryFileName(name) || sscanf(name, "%8X", &wanted) != 1)
		return false;
	foreach(cell, pgraft_parse_timelines(pgraft_read_marker(PGRAFT_MARKER_TIMELINES)))
	{
		const PgraftTimelineLine *line = lfirst(cell);

		if (before == wanted)
			return (segment + 1) * wal_segment_size <= line->lsn;
		before = line->timeline;
	}
	return false;
}

/* Whether the member has recorded the cluster's timelines, and this timeline is none of them. */
bool
pgraft_is_foreign_timeline(TimeLineID timeline, XLogRecPtr start)
{
	const char *text = pgraft_read_marker(PGRAFT_MARKER_TIMELINES);
	ListCell   *cell;

	foreach(cell, pgraft_parse_timelines(text))
	{
		const PgraftTimelineLine *line = lfirst(cell);

		if (line->timeline == timeline && line->lsn == start)
			return false;
	}
	return text[0] != '\0';
}

/*
 * The position up to which the data may contain WAL of its timeline.  It is 0 for a backup,
 * which can still follow any history.
 */
static XLogRecPtr
end_of_data(const ControlFileData *control, TimeLineID timeline)
{
	if (pgraft_exists("backup_label") || !XLogRecPtrIsInvalid(control->backupStartPoint))
		return InvalidXLogRecPtr;
	if (!XLogRecPtrIsInvalid(control->minRecoveryPoint))
		return control->minRecoveryPoint;
	return pgraft_find_end_of_wal(control->checkPoint, timeline);
}

/*
 * Tells restore.sh about the data, and closes or opens the archive.  It runs before each
 * recovery.  has_own_wal says that data which is not consistent yet has come with its WAL.
 */
void
pgraft_prepare_restore(bool has_own_wal)
{
	bool		is_crc_right;
	ControlFileData *control = get_controlfile(DataDir, &is_crc_right);
	TimeLineID	timeline = Max(control->minRecoveryPointTLI, control->checkPointCopy.ThisTimeLineID);
	bool		is_standby = pgraft_exists("standby.signal");
	XLogRecPtr	end = is_standby && pgraft_manage_replication ? end_of_data(control, timeline) : 0;

	if (setenv("PGRAFT_DATA_TIMELINE", psprintf("%u", timeline), 1) != 0 ||
		setenv("PGRAFT_DATA_END", psprintf(UINT64_FORMAT, end), 1) != 0 ||
		setenv("PGRAFT_SEGMENT_BYTES", psprintf("%d", wal_segment_size), 1) != 0)
		ereport(FATAL, (errmsg("pgraft: could not set an environment variable: %m")));
	if (is_standby)
		(void) pgraft_remove_marker(PGRAFT_MARKER_PROMOTED);
	if (is_standby && pgraft_manage_replication && pgraft_has_marker(PGRAFT_MARKER_TIMELINES) &&
		(has_own_wal || (!pgraft_exists("backup_label") && XLogRecPtrIsInvalid(control->backupStartPoint))))
		(void) pgraft_set_marker(PGRAFT_MARKER_ARCHIVE_CLOSED);
	else
		(void) pgraft_remove_marker(PGRAFT_MARKER_ARCHIVE_CLOSED);
	pfree(control);
}
