/*
 * primary_wal.c
 *	  Where a primary's WAL begins and ends, for the standbys that need it.
 *
 * Threading: the worker's main thread.
 *
 * On failure: a directory that cannot be read is logged, and counts as empty.
 */
#include "replication/replication.h"

#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "storage/fd.h"

/* The first WAL file that is still there, whatever timeline it is of. */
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
 * Flushes all WAL, and returns the end of its last record.  The flushed position may lie
 * inside a later one, which a successor cannot replay: it would seem to lack commits.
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
