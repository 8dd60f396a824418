/*
 * old_segments.c
 *	  Removes segments that were kept only for the archive, when their room is needed.
 *
 * Why not by a checkpoint: a standby makes one only after it has replayed a new one of the
 * primary, and a standby without room receives none.  A primary's can take minutes.  So this
 * removes what the last checkpoint would have removed if the archiver had been done.
 *
 * Only segments are dropped, never history files.  The oldest stays too, because the archiver is
 * working on it.  A drop is on the disk before its first file goes.
 *
 * Threading: the worker's main thread.  The archiver and the checkpointer handle the same files
 * meanwhile, and both tolerate one that has vanished.
 *
 * On failure: an error, and the next call continues.
 */
#include "wal/wal.h"

#include <sys/stat.h>
#include <unistd.h>

#include "access/xlog_internal.h"
#include "catalog/pg_control.h"
#include "common/controldata_utils.h"
#include "shared/archive_status.h"
#include "storage/fd.h"

/* One call removes files for at most so long. */
#define SLICE_MS 50

/* The waiting segments before this one are recorded as dropped; 0 = no drop is under way. */
static XLogSegNo dropped_before = 0;

/* The control file is flushed, because the checkpointer may only have written it so far. */
static XLogRecPtr
find_redo(void)
{
	static XLogRecPtr flushed = InvalidXLogRecPtr;
	bool		is_crc_right;
	XLogRecPtr	redo = get_controlfile(DataDir, &is_crc_right)->checkPointCopy.redo;

	if (is_crc_right && redo != flushed && !pgraft_exists("backup_label") &&
		fsync_fname_ext(XLOG_CONTROL_FILE, false, false, data_sync_elevel(ERROR)) == 0)
		flushed = redo;
	return flushed;
}

static XLogRecPtr
lowered(XLogRecPtr lsn, XLogRecPtr needed)
{
	return XLogRecPtrIsInvalid(needed) ? lsn : Min(lsn, needed);
}

/* The first segment that a recovery, a slot or the WAL summarizer needs. */
static XLogSegNo
find_first_needed(void)
{
	XLogRecPtr	lsn = lowered(find_redo(), pgraft_unsummarized_lsn());

	lsn = lowered(lsn, pg_atomic_read_u64(&pgraft_shared()->gate.copies.wanted_lsn));
	for (int i = 0; i < PGRAFT_ALL_SLOTS; i++)
	{
		ReplicationSlot *slot = &ReplicationSlotCtl->replication_slots[i];

		SpinLockAcquire(&slot->mutex);
		lsn = lowered(lsn, slot->in_use ? slot->data.restart_lsn : InvalidXLogRecPtr);
		SpinLockRelease(&slot->mutex);
	}
	return lsn / wal_segment_size;
}

/* The segment goes before its status, or the checkpointer would mark it as ready again. */
static bool
remove_before(XLogSegNo limit, List *names, const char *suffix, int64 end_ms)
{
	ListCell   *cell;

	foreach(cell, names)
	{
		char	   *name = lfirst(cell);
		char		status[MAXPGPATH];

		if (pgraft_segment_of(name) >= limit)
			continue;
		StatusFilePath(status, name, suffix);
		if (unlink(psprintf(XLOGDIR "/%s", name)) != 0 && errno != ENOENT)
			pgraft_raise_file_error("remove WAL file", name);
		(void) unlink(status);
		if (pgraft_boot_ms() >= end_ms)
			return false;
	}
	return true;
}

static char *
last_line_of(char *text)
{
	char	   *end = strrchr(text, '\n') ?: text;

	while (end > text && end[-1] != '\n')
		end--;
	return end;
}

/* All drops behind the same oldest file are one gap, so they share a line. */
static void
begin_drop(List *waiting, XLogSegNo limit)
{
	char	   *list = pgraft_read_marker(PGRAFT_MARKER_DROPPED);
	char	   *line = last_line_of(list);
	char	   *last = NULL;
	char	   *start;
	ListCell   *cell;

	for_each_from(cell, waiting, 1)
		if (pgraft_segment_of(lfirst(cell)) < limit)
			last = lfirst(cell);
	if (last == NULL)
		return;
	start = psprintf("%s is followed by a gap up to ", (char *) linitial(waiting));
	if (strncmp(line, start, strlen(start)) == 0)
		*line = '\0';
	if (!pgraft_write_marker(PGRAFT_MARKER_DROPPED, psprintf("%s%s%s\n", list, start, last)))
		pgraft_raise_file_error("write file", pgraft_marker_path(PGRAFT_MARKER_DROPPED));
	dropped_before = limit;
	ereport(LOG,
			(errmsg("pgraft: dropping WAL that is not archived: %s%s", start, last),
			 errdetail("The disk is nearly full, and \"pgraft.archive_overflow\" is \"gap\"."),
			 errhint("Repair the archive. Later commits can be restored only from a new base backup.")));
}

/*
 * Removes archived segments before kept_from that nothing needs.  If there were none, must_drop
 * removes those that wait too.  Returns whether all of that is done.
 */
bool
pgraft_remove_old_segments(XLogSegNo kept_from, bool must_drop)
{
	XLogSegNo	needed = find_first_needed();
	XLogSegNo	limit = Min(kept_from, needed);
	List	   *archived = pgraft_list_segments(".done");
	List	   *waiting = must_drop || dropped_before != 0 ? pgraft_list_segments(".ready") : NIL;
	int64		end_ms = pgraft_boot_ms() + SLICE_MS;

	if (must_drop && dropped_before == 0 && (archived == NIL || pgraft_segment_of(linitial(archived)) >= limit))
		begin_drop(waiting, limit);
	if (!remove_before(limit, archived, ".done", end_ms) ||
		!remove_before(Min(limit, dropped_before), list_delete_first(waiting), ".ready", end_ms))
		return false;
	dropped_before = 0;
	return true;
}

/* Tells when this server has last dropped WAL, here or in a rewind, and where that gap begins. */
void
pgraft_look_at_dropped(PgraftDatabase *seen)
{
	char	   *path = pgraft_marker_path(PGRAFT_MARKER_DROPPED);
	StringInfo	list = makeStringInfo();
	struct stat status;
	char	   *line;

	if (!XLogArchivingActive() || stat(path, &status) != 0 || pgraft_try_to_read(list, path) != PGRAFT_FILE_READ)
		return;
	line = last_line_of(list->data);
	seen->dropped_unix_ms = (int64) status.st_mtim.tv_sec * 1000 + status.st_mtim.tv_nsec / 1000000;
	if (IsXLogFileName(pnstrdup(line, XLOG_FNAME_LEN)))
		seen->dropped_lsn = (pgraft_segment_of(line) + (line[XLOG_FNAME_LEN] == ' ')) * wal_segment_size;
}
