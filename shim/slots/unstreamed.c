/*
 * unstreamed.c
 *	  Whether the copy of a logical slot is still usable after WAL from an archive.
 *
 * That WAL comes without the slots, and may remove rows that a copy needs.  So the mark says
 * where the stream has ended.  From 16 on a hot standby notices when a vacuum removes them,
 * but not when VACUUM FULL or CLUSTER does.  Those are recognized by their commit, which
 * removes a table's file.
 *
 * Threading: the WAL receiver or the postmaster writes the marks; the worker of a new primary
 * checks the copies.
 *
 * On failure: an error.  WAL that cannot be decoded counts as harmful.
 */
#include "slots/slots.h"

#include "access/xact.h"
#include "access/xlogutils.h"

#define IS_REPLAY_CHECKING (PGRAFT_REPLAY_CHECKS_SLOTS && EnableHotStandby)

/* At most so much WAL is searched, because commits wait meanwhile. */
#define MOST_BYTES_READ (1024 * 1024 * 1024)

static bool
has_archive(void)
{
	return pgraft_allows_logical_slots() && recoveryRestoreCommand != NULL && *recoveryRestoreCommand != '\0';
}

/*
 * Records the end of the streamed WAL in each mark before a standby may turn to its archive:
 * when its WAL receiver ends, and when it starts.  find_end is called only if a mark lacks
 * the position.
 */
void
pgraft_mark_end_of_stream(XLogRecPtr (*find_end) (TimeLineID *timeline))
{
	XLogRecPtr	end = InvalidXLogRecPtr;
	TimeLineID	timeline = 0;
	ListCell   *cell;

	foreach(cell, has_archive() ? pgraft_list_marked() : NIL)
	{
		PgraftSlotMark mark;

		if (!pgraft_read_mark(lfirst(cell), &mark) || mark.streamed_lsn != 0)
			continue;
		if (end == InvalidXLogRecPtr)
			end = find_end(&timeline);
		mark.streamed_lsn = Max(end, 1);
		mark.streamed_timeline = timeline;
		mark.is_checked = IS_REPLAY_CHECKING;
		pgraft_write_mark(lfirst(cell), mark);
	}
}

static bool
removes_files(XLogReaderState *record)
{
	uint8		kind = XLogRecGetInfo(record) & XLOG_XACT_OPMASK;
	xl_xact_parsed_commit commit;

	if (XLogRecGetRmid(record) != RM_XACT_ID || (kind != XLOG_XACT_COMMIT && kind != XLOG_XACT_COMMIT_PREPARED))
		return false;
	ParseCommitRecord(XLogRecGetInfo(record), (xl_xact_commit *) XLogRecGetData(record), &commit);
	return commit.nrels > 0;
}

/* The promotion has written a record at the fork, so the reader never waits. */
static bool
may_rewrite_catalog(XLogRecPtr from, XLogRecPtr fork_lsn)
{
	XLogReaderState *reader = XLogReaderAllocate(wal_segment_size, NULL,
												 XL_ROUTINE(.page_read = read_local_xlog_page,
															.segment_open = wal_segment_open,
															.segment_close = wal_segment_close), NULL);
	bool		is_harmless;
	char	   *error;

	if (reader == NULL)
		ereport(ERROR, (errcode(ERRCODE_OUT_OF_MEMORY), errmsg("pgraft: out of memory for reading WAL")));
	is_harmless = !XLogRecPtrIsInvalid(pgraft_find_next_record(reader, from));
	while (is_harmless && reader->EndRecPtr < fork_lsn)
		is_harmless = XLogReadRecord(reader, &error) != NULL && !removes_files(reader);
	XLogReaderFree(reader);
	return !is_harmless;
}

/* Whether rows that the slot needs may have been removed before the promotion at fork_lsn. */
bool
pgraft_may_lack_rows(const ReplicationSlotPersistentData *data, PgraftSlotMark mark, XLogRecPtr fork_lsn)
{
	XLogRecPtr	from = Max(mark.streamed_lsn, data->confirmed_flush);

	if (from >= fork_lsn || (mark.streamed_lsn == 0 && !has_archive()))
		return false;
	return !(mark.streamed_lsn == 0 ? IS_REPLAY_CHECKING : mark.is_checked) ||
		fork_lsn - from > MOST_BYTES_READ || may_rewrite_catalog(from, fork_lsn);
}
