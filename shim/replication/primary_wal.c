/*
 * primary_wal.c
 *	  Where a primary's WAL begins and ends, for the standbys that need it.
 *
 * Threading: the worker's main thread; the postmaster reads the control file for it.
 *
 * On failure: a directory that cannot be read is logged, and counts as empty.
 */
#include "replication/replication.h"

#include <unistd.h>

#include "access/timeline.h"
#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "catalog/pg_control.h"
#include "common/controldata_utils.h"
#include "storage/fd.h"

/* Where the WAL ends if the server was shut down cleanly before this start. */
static XLogRecPtr shutdown_end = InvalidXLogRecPtr;

/*
 * The postmaster calls this before each recovery.  After a clean shutdown nothing is
 * replayed, and PostgreSQL does not remember where it began to write.
 */
void
pgraft_note_shutdown_checkpoint(void)
{
	bool		is_crc_right;
	ControlFileData *control = get_controlfile(DataDir, &is_crc_right);
	XLogRecPtr	next_page = control->checkPoint - control->checkPoint % XLOG_BLCKSZ + XLOG_BLCKSZ;

	shutdown_end = control->checkPoint +
		MAXALIGN(SizeOfXLogRecord + SizeOfXLogRecordDataHeaderShort + sizeof(CheckPoint));
	if (shutdown_end > next_page)
		shutdown_end += next_page % control->xlog_seg_size == 0 ? SizeOfXLogLongPHD : SizeOfXLogShortPHD;
	pfree(control);
}

/* Where a primary's WAL ended at its start, or at its promotion. */
XLogRecPtr
pgraft_started_lsn(void)
{
	XLogRecPtr	replayed = GetXLogReplayRecPtr(NULL);

	return XLogRecPtrIsInvalid(replayed) ? shutdown_end : replayed;
}

/* The start of the oldest WAL file that is still there, on whichever timeline. */
XLogRecPtr
pgraft_find_oldest_wal(void)
{
	DIR		   *dir = AllocateDir(XLOGDIR);
	struct dirent *entry;
	XLogSegNo	oldest = 0;

	while ((entry = ReadDirExtended(dir, XLOGDIR, LOG)) != NULL)
	{
		TimeLineID	timeline;
		XLogSegNo	segment;

		if (!IsXLogFileName(entry->d_name))
			continue;
		XLogFromFileName(entry->d_name, &timeline, &segment, wal_segment_size);
		if (oldest == 0 || segment < oldest)
			oldest = segment;
	}
	FreeDir(dir);
	return oldest * wal_segment_size;
}

/*
 * Raises "oldest" to the start of the last timeline that lacks its first file.  A WAL sender reads
 * the end of a timeline only from the next one's file.  If that timeline has ended in the same
 * segment, an archive or a copy has given this server only a later one's.
 */
static XLogRecPtr
skip_unsendable_timelines(XLogRecPtr oldest)
{
	ListCell   *cell;
	char		path[MAXPGPATH];

	foreach(cell, readTimeLineHistory(pgraft_timeline()))
	{
		TimeLineHistoryEntry *entry = lfirst(cell);

		if (entry->begin <= oldest || XLogSegmentOffset(entry->begin, wal_segment_size) == 0)
			continue;
		XLogFilePath(path, entry->tli, entry->begin / wal_segment_size, wal_segment_size);
		if (access(path, F_OK) != 0)
			oldest = entry->begin;
	}
	return oldest;
}

/* The position from which a primary can send all WAL of its history, without a gap. */
XLogRecPtr
pgraft_find_unbroken_wal(void)
{
	XLogSegNo	oldest = (pgraft_flushed_lsn() - 1) / wal_segment_size;

	(void) pgraft_find_gap(pgraft_timeline(), &oldest, 1);
	return skip_unsendable_timelines(oldest * wal_segment_size);
}

/*
 * Flushes all WAL, and returns the end of its last record.  The flushed position would not
 * do: it may lie inside a record, which a successor cannot replay, so the successor would
 * seem to lack commits.
 */
XLogRecPtr
pgraft_flush_whole_records(void)
{
	XLogRecPtr	end = GetXLogInsertRecPtr();

	/* The next record begins after a page header, which is not written yet. */
	if (XLogSegmentOffset(end, wal_segment_size) == SizeOfXLogLongPHD)
		end -= SizeOfXLogLongPHD;
	else if (end % XLOG_BLCKSZ == SizeOfXLogShortPHD)
		end -= SizeOfXLogShortPHD;
	XLogFlush(end);
	return end;
}
