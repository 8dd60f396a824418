/*
 * copies.c
 *	  Makes a standby's slots like those that its primary has sent.
 *
 * Every change except a consumer's progress is on disk before the receiver takes more WAL.  A
 * slot that is left from this server's time as the primary becomes a copy or is removed.  A
 * slot that a user has made on the standby stays as it is, and so does a copy while it is in
 * use.  What could not be done is tried again, at most once a second, or when older files
 * have been fetched.
 *
 * Threading: the WAL receiver.
 *
 * On failure: a slot that cannot be kept is a line in the log, and a finding.  An error ends
 * the receiver, which must not take WAL that a stale copy does not fit.
 */
#include "slots/slots.h"

#include "port/pg_bswap.h"
#include "storage/lwlock.h"
#include "utils/memutils.h"

#define RETRY_MS 1000
#define MOST_TRIES 10

/*
 * The head of a message with WAL: its type, where the WAL begins, where the primary's ends, a
 * time.
 */
#define WAL_HEAD_BYTES 25

/* A slot of the primary. */
typedef struct Original
{
	PgraftSlotEntry entry;
	const char *snapshot;
} Original;

/*
 * The primary's last message about its slots.  It lists none if the primary sends no such
 * messages.
 */
static MemoryContext message_memory = NULL;
static PgraftSlotsHead head;
static Original *originals;
static XLogRecPtr redo_at_message;

/* The copies fit the WAL up to here. */
static XLogRecPtr streamed_lsn = InvalidXLogRecPtr;

static bool is_retried = false;
static int64 retry_ms = 0;
static PgraftSlotList here;

/*
 * The oldest position whose files this server lacks, as found by the current pass over the
 * slots.
 */
static XLogRecPtr wanted_lsn;

PGRAFT_NORETURN static void
refuse_message(void)
{
	ereport(ERROR,
			(errcode(ERRCODE_PROTOCOL_VIOLATION),
			 errmsg("pgraft: the primary has sent an invalid list of replication slots")));
}

static XLogRecPtr
end_of_stream(TimeLineID *timeline)
{
	*timeline = head.timeline;
	return streamed_lsn;
}

/* This runs before PostgreSQL's own exit callback, which lets the startup process continue. */
static void
at_exit(int code, Datum arg)
{
	pgraft_want_older_files(InvalidXLogRecPtr);
	pgraft_mark_end_of_stream(end_of_stream);
}

static void
forget_message(void)
{
	if (message_memory == NULL)
	{
		message_memory = AllocSetContextCreate(TopMemoryContext, "pgraft slots", ALLOCSET_SMALL_SIZES);
		before_shmem_exit(at_exit, (Datum) 0);
	}
	MemoryContextReset(message_memory);
	memset(&head, 0, sizeof(head));
}

static void
take_message(const char *message, size_t size)
{
	char	   *at;

	forget_message();
	if (size < sizeof(head))
		refuse_message();
	memcpy(&head, message, sizeof(head));
	size -= sizeof(head);
	redo_at_message = GetRedoRecPtr();
	if (head.entry_bytes != sizeof(PgraftSlotEntry) || head.count > size / sizeof(PgraftSlotEntry))
		refuse_message();
	at = memcpy(MemoryContextAlloc(message_memory, size), message + sizeof(head), size);
	originals = MemoryContextAlloc(message_memory, sizeof(Original) * head.count);
	for (uint32 i = 0; i < head.count; i++)
	{
		PgraftSlotEntry *entry = &originals[i].entry;

		if (size < sizeof(*entry))
			refuse_message();
		memcpy(entry, at, sizeof(*entry));
		if (entry->snapshot_bytes > size - sizeof(*entry) ||
			strnlen(NameStr(entry->data.name), NAMEDATALEN) == NAMEDATALEN)
			refuse_message();
		originals[i].snapshot = at + sizeof(*entry);
		at += sizeof(*entry) + entry->snapshot_bytes;
		size -= sizeof(*entry) + entry->snapshot_bytes;

		/* A copy has no xmin, because hot_standby_feedback would send it back to the primary. */
		entry->data.xmin = InvalidTransactionId;
		pgraft_set_synced_slot(&entry->data);
	}
}

static const Original *
original_of(const char *name)
{
	for (uint32 i = 0; i < head.count; i++)
		if (strcmp(NameStr(originals[i].entry.data.name), name) == 0)
			return &originals[i];
	return NULL;
}

static const PgraftSlot *
slot_here(const char *name)
{
	for (int i = 0; i < here.count; i++)
		if (strcmp(NameStr(here.slots[i].data.name), name) == 0)
			return &here.slots[i];
	return NULL;
}

/*
 * Whether a slot of this server must be removed.  "original" is the primary's of that name,
 * or NULL.
 */
static bool
is_stale(const ReplicationSlotPersistentData *data, const Original *original)
{
	PgraftSlotMark mark;
	bool		is_marked = pgraft_read_mark(NameStr(data->name), &mark);

	/*
	 * Before 16 a standby cannot create logical slots, so such a slot is a leftover.  Replay
	 * would remove the rows that it needs without invalidating it.
	 */
	if (!pgraft_is_of_cluster(data, is_marked))
		return !PGRAFT_REPLAY_CHECKS_SLOTS && head.is_managed && PGRAFT_IS_LOGICAL(data) && data->persistency == RS_PERSISTENT;
	if (original != NULL)
	{
		const ReplicationSlotPersistentData *wanted = &original->entry.data;

		/*
		 * If the original's position has gone back, the slot was created again, and needs a
		 * new copy.
		 */
		return pgraft_is_lost_slot(data) || data->database != wanted->database ||
			(PGRAFT_IS_LOGICAL(data) && data->restart_lsn > wanted->restart_lsn);
	}
	if (head.is_managed)
		return true;

	/*
	 * The primary is not managed, so nothing updates copies any more, and they are removed.
	 * A slot that this server had as the primary stays if it can still be used.
	 */
	return is_marked && (mark.timeline == 0 || (PGRAFT_IS_LOGICAL(data) && !PGRAFT_REPLAY_CHECKS_SLOTS));
}

static void
remove_stale(void)
{
	pgraft_list_slots(&here, false);
	for (int i = 0; i < here.count; i++)
	{
		const PgraftSlot *slot = &here.slots[i];
		const char *name = NameStr(slot->data.name);

		if (!is_stale(&slot->data, original_of(name)))
			continue;
		is_retried = true;
		if (slot->is_active)
			continue;
		pgraft_remove_slot(&slot->data, GetXLogReplayRecPtr(NULL));
		ereport(LOG,
				(errmsg("pgraft: replication slot \"%s\" was removed, because it does not match the primary's slots", name)));
	}
}

/*
 * Checks whether this server has the files that a slot needs, and asks for those that are
 * missing.  A restartpoint since the message may have removed mappings that the message does
 * not mention.
 */
static PgraftOlderFiles
look_for_files(const ReplicationSlotPersistentData *wanted)
{
	bool		needs_mappings = PGRAFT_IS_LOGICAL(wanted) &&
		(head.mapping_lsn >= wanted->restart_lsn || GetRedoRecPtr() != redo_at_message);
	PgraftOlderFiles files = pgraft_check_older_files(wanted->restart_lsn, needs_mappings);

	if (files == PGRAFT_FILES_MISSING && (XLogRecPtrIsInvalid(wanted_lsn) || wanted->restart_lsn < wanted_lsn))
		wanted_lsn = wanted->restart_lsn;
	return files;
}

/* Why this server cannot make a copy now; NULL = it can. */
static const char *
obstacle_to(const ReplicationSlotPersistentData *wanted)
{
	if (here.count + Max(here.member_slots, (int) head.member_slots) >= max_replication_slots)
		return "\"max_replication_slots\" is too low on this server.";
	if (!PGRAFT_IS_LOGICAL(wanted))
		return NULL;

	/*
	 * PostgreSQL would not start with a logical slot otherwise.  This reads the setting
	 * hot_standby, because limits.c may override its variable.
	 */
	if (!pgraft_allows_logical_slots() || strcmp(GetConfigOption("hot_standby", false, false), "on") != 0)
		return "This server needs \"wal_level\" = " PGRAFT_LEVEL_FOR_SLOTS " and \"hot_standby\" = on.";
	switch (look_for_files(wanted))
	{
		case PGRAFT_FILES_MISSING:
			return "It needs older files than this server has, and is copied as soon as they are fetched.";
		case PGRAFT_FILES_REMOVED:
			return "It needs WAL that this server has removed, and is copied when its consumer has moved on, or after a restart of this server.";
		default:
			return NULL;
	}
}

/* Logs why a slot has no copy, once for each slot and reason. */
static void
tell_obstacle(const char *name, const char *obstacle)
{
	static List *told = NIL;
	char	   *both = psprintf("%s %s", name, obstacle);
	MemoryContext caller;
	ListCell   *cell;

	foreach(cell, told)
		if (strcmp(lfirst(cell), both) == 0)
			return;
	caller = MemoryContextSwitchTo(TopMemoryContext);
	told = lappend(told, pstrdup(both));
	MemoryContextSwitchTo(caller);
	ereport(LOG,
			(errmsg("pgraft: replication slot \"%s\" of the primary cannot be kept on this server", name),
			 errdetail("%s", obstacle)));
}

/* Overwrites the data of the slot that this process holds. */
static void
set_data(const ReplicationSlotPersistentData *wanted)
{
	ReplicationSlot *slot = MyReplicationSlot;
	ReplicationSlotPersistency persistency = slot->data.persistency;

	SpinLockAcquire(&slot->mutex);
	memcpy(&slot->data, wanted, sizeof(slot->data));
	slot->data.persistency = persistency;
	slot->effective_xmin = InvalidTransactionId;
	slot->effective_catalog_xmin = wanted->catalog_xmin;
	SpinLockRelease(&slot->mutex);
	ReplicationSlotMarkDirty();
	ReplicationSlotsComputeRequiredLSN();
}

static void
write_snapshot(const Original *original)
{
	if (original->entry.snapshot_bytes > 0)
		pgraft_write_snapshot(original->entry.data.restart_lsn, original->snapshot,
							  original->entry.snapshot_bytes);
}

/*
 * The copy is ephemeral until it is complete, and meanwhile keeps restartpoints from removing
 * its files.  Returns false if a restartpoint has removed them already.
 */
static bool
create_copy(const Original *original)
{
	const ReplicationSlotPersistentData *wanted = &original->entry.data;
	bool		has_files;

	pgraft_create_slot(NameStr(wanted->name), RS_EPHEMERAL);
	set_data(wanted);
	pgraft_write_mark(NameStr(wanted->name), (PgraftSlotMark) {.fork_lsn = original->entry.fork_lsn});
	has_files = !PGRAFT_IS_LOGICAL(wanted) || look_for_files(wanted) == PGRAFT_FILES_PRESENT;
	if (has_files)
	{
		write_snapshot(original);
		ReplicationSlotPersist();
		ReplicationSlotsComputeRequiredXmin(false);
	}
	ReplicationSlotRelease();
	return has_files;
}

static void
update_copy(const ReplicationSlotPersistentData *data, const Original *original)
{
	const ReplicationSlotPersistentData *wanted = &original->entry.data;

	if (pgraft_is_same_slot(data, wanted, true) && data->xmin == wanted->xmin)
		return;
	pgraft_acquire_slot(NameStr(wanted->name));
	if (data->restart_lsn != wanted->restart_lsn)
		write_snapshot(original);
	set_data(wanted);
	if (!pgraft_is_same_slot(data, wanted, false))
		ReplicationSlotSave();
	ReplicationSlotsComputeRequiredXmin(false);
	ReplicationSlotRelease();
}

/* Returns whether this server has a copy now. */
static bool
keep(const Original *original)
{
	const char *name = NameStr(original->entry.data.name);
	const PgraftSlot *slot = slot_here(name);
	const char *obstacle;
	PgraftSlotMark mark;
	bool		is_marked;

	if (slot == NULL)
	{
		if ((obstacle = obstacle_to(&original->entry.data)) != NULL)
			tell_obstacle(name, obstacle);
		else if (!create_copy(original))
			return false;
		pgraft_list_slots(&here, false);
		return obstacle == NULL;
	}
	is_marked = pgraft_read_mark(name, &mark);
	if (slot->data.persistency == RS_PERSISTENT && !pgraft_is_of_cluster(&slot->data, is_marked))
	{
		tell_obstacle(name, "This server has a slot of its own with that name.");
		return false;
	}
	if (is_stale(&slot->data, original))
		return false;
	if (!slot->is_active)
	{
		update_copy(&slot->data, original);
		if (!is_marked || mark.timeline != 0 || mark.streamed_lsn != 0 ||
			mark.fork_lsn != original->entry.fork_lsn)
			pgraft_write_mark(name, (PgraftSlotMark) {.fork_lsn = original->entry.fork_lsn});
	}
	return slot->data.persistency == RS_PERSISTENT;
}

/*
 * A physical slot is copied even if its WAL is missing: its consumer may find that in an
 * archive.
 */
static void
keep_all(void)
{
	uint32		missing = 0;

	wanted_lsn = InvalidXLogRecPtr;
	pgraft_list_slots(&here, false);
	for (uint32 i = 0; i < head.count; i++)
	{
		const ReplicationSlotPersistentData *data = &originals[i].entry.data;

		if (!keep(&originals[i]))
			missing++;
		else if (!PGRAFT_IS_LOGICAL(data) && !XLogRecPtrIsInvalid(data->restart_lsn))
			(void) look_for_files(data);
	}
	pg_atomic_write_u32(&pgraft_shared()->gate.copies.missing, head.type == PGRAFT_SLOTS_MESSAGE ? missing : (uint32) -1);
	pgraft_want_older_files(wanted_lsn);
}

/*
 * Returns false if another process has taken a slot first, as the worker of
 * sync_replication_slots can.  The slot is released on every error, because PostgreSQL 14
 * would leave it in use when a WAL receiver ends.
 */
static bool
try_to_follow(void)
{
	MemoryContext caller = CurrentMemoryContext;
	volatile bool is_done = true;

	PG_TRY();
	{
		remove_stale();
		keep_all();
	}
	PG_CATCH();
	{
		int			code = geterrcode();

		MemoryContextSwitchTo(caller);
		LWLockReleaseAll();
		if (MyReplicationSlot != NULL)
			ReplicationSlotRelease();
		if (code != ERRCODE_OBJECT_IN_USE && code != ERRCODE_DUPLICATE_OBJECT &&
			code != ERRCODE_UNDEFINED_OBJECT)
			PG_RE_THROW();
		FlushErrorState();
		is_done = false;
	}
	PG_END_TRY();
	return is_done;
}

static void
follow_message(void)
{
	MemoryContext scratch = AllocSetContextCreate(CurrentMemoryContext, "pgraft copies",
												  ALLOCSET_DEFAULT_SIZES);
	MemoryContext caller = MemoryContextSwitchTo(scratch);

	is_retried = head.count > 0;
	retry_ms = pgraft_boot_ms() + RETRY_MS;
	for (int tries = 1; !try_to_follow(); tries++)
		if (tries == MOST_TRIES)
			ereport(ERROR,
					(errcode(ERRCODE_OBJECT_IN_USE),
					 errmsg("pgraft: other processes keep changing this standby's replication slots")));
	MemoryContextSwitchTo(caller);
	MemoryContextDelete(scratch);
}

static void
note_wal(const char *message, int size)
{
	uint64		start;

	/*
	 * If WAL arrives before any list of slots, this server is a read replica, or no member at
	 * all.
	 */
	if (unlikely(message_memory == NULL))
	{
		forget_message();
		follow_message();
	}
	memcpy(&start, message + 1, sizeof(start));
	streamed_lsn = Max(streamed_lsn, pg_ntoh64(start) + size - WAL_HEAD_BYTES);
}

static bool
is_retry_due(void)
{
	return is_retried &&
		((!XLogRecPtrIsInvalid(wanted_lsn) && pg_atomic_exchange_u32(&pgraft_shared()->gate.copies.has_new_files, 0) != 0) ||
		 pgraft_boot_ms() >= retry_ms);
}

/*
 * A WAL receiver calls this with each message, and with size 0 if none waits.  Returns true
 * if the message was the primary's list of slots.
 */
bool
pgraft_receive_slots(const char *message, int size)
{
	if (size > 0 && message[0] == PGRAFT_SLOTS_MESSAGE)
	{
		take_message(message, size);
		follow_message();
		streamed_lsn = head.flushed_lsn;
		return true;
	}
	if (size >= WAL_HEAD_BYTES && message[0] == 'w')
		note_wal(message, size);
	else if (size == 0 && is_retry_due())
		follow_message();
	return false;
}
