/*
 * start.c
 *	  Prepares the copies of slots for a standby's start.
 *
 * Their marks get the end of the WAL that the standby has.  Later WAL may come from the
 * archive, and may make a copy unusable (unstreamed.c).  Normally the WAL receiver records
 * that position when it ends, but after a crash it has not.
 *
 * Threading: the postmaster, while it has no children.
 *
 * On failure: WAL that cannot be read has ended; a mark that cannot be written stops the
 * start.
 */
#include "slots/slots.h"

#include "access/timeline.h"
#include "common/controldata_utils.h"

/* Finds the end of the WAL, on the newest timeline of which pg_wal has a record. */
static XLogRecPtr
find_end(TimeLineID *timeline)
{
	bool		is_crc_right;
	ControlFileData *control = get_controlfile(DataDir, &is_crc_right);
	bool		has_replayed = control->minRecoveryPoint > control->checkPoint;
	XLogRecPtr	known = has_replayed ? control->minRecoveryPoint : control->checkPoint;
	TimeLineID	reached = has_replayed ? control->minRecoveryPointTLI : control->checkPointCopy.ThisTimeLineID;
	TimeLineID	newest;
	ListCell   *cell;

	if (!is_crc_right)
		return InvalidXLogRecPtr;
	newest = findNewestTimeLine(reached);
	foreach(cell, newest == reached ? NIL : readTimeLineHistory(newest))
	{
		TimeLineHistoryEntry *entry = lfirst(cell);
		XLogRecPtr	end;

		*timeline = entry->tli;
		if (entry->tli > reached && entry->begin >= known &&
			(end = pgraft_find_end_of_wal(entry->begin, entry->tli)) > entry->begin)
			return end;
	}
	*timeline = reached;
	return pgraft_find_end_of_wal(known, reached);
}

/* The postmaster calls this whenever it has made new shared memory. */
void
pgraft_note_start_in_slots(bool awaits_promotion)
{
	if (!IsPostmasterEnvironment || !pgraft_exists("standby.signal"))
		return;

	/*
	 * Such a server starts without hot standby, and PostgreSQL would then refuse logical
	 * slots.  The WAL receiver makes the copies again.
	 */
	if (PGRAFT_REPLAY_CHECKS_SLOTS && pgraft_allows_logical_slots() && awaits_promotion)
		pgraft_discard_logical_copies();

	/*
	 * On a former primary nobody could move or drop this slot, and with hot_standby_feedback it
	 * would stop the primary's vacuum for good.  PostgreSQL creates it again after a promotion.
	 */
	if (pgraft_manage_replication && pgraft_exists("pg_replslot/" PGRAFT_RESERVED_SLOT))
		pgraft_discard_slot(PGRAFT_RESERVED_SLOT);
	pgraft_mark_end_of_stream(find_end);
}
