/*
 * kept.c
 *	  Which slots are kept on every server, and when they have changed.
 *
 * These are the persistent slots of a primary that are not lost, except those of the
 * members, PostgreSQL's own, and from PostgreSQL 17 on logical ones without "failover".
 *
 * Threading: any process.  WAL senders list the slots before each piece of WAL, so a
 * server that has only the members' slots takes no lock.
 *
 * On failure: PostgreSQL's errors.
 */
#include "slots/slots.h"

#include "storage/lwlock.h"
#include "utils/memutils.h"

#define MEMBER_PREFIX "pgraft_"

void
pgraft_slots_init(PgraftStandbys *standbys, PgraftCopies *copies)
{
	pg_atomic_init_u32(&standbys->slot_moves, 0);
	pg_atomic_init_u32(&standbys->slot_marks, 0);
	pg_atomic_init_u32(&copies->missing, (uint32) -1);
	pg_atomic_init_u32(&copies->has_new_files, 0);
	pg_atomic_init_u64(&copies->wanted_lsn, InvalidXLogRecPtr);
	pg_atomic_init_u64(&copies->mapped_lsn, InvalidXLogRecPtr);
}

static bool
is_of_member(const ReplicationSlot *slot)
{
	const char *name = NameStr(slot->data.name);
	const char *number = name + strlen(MEMBER_PREFIX);

	return memcmp(name, MEMBER_PREFIX, strlen(MEMBER_PREFIX)) == 0 &&
		((*number >= '1' && number[strspn(number, "0123456789")] == '\0') || strcmp(name, PGRAFT_FETCHER_SLOT) == 0 ||
		 pgraft_node_of_upgrade_slot(name) != 0);
}

static bool
is_kept(const ReplicationSlotPersistentData *data)
{
	return data->persistency == RS_PERSISTENT && !pgraft_is_lost_slot(data) &&
		strcmp(NameStr(data->name), PGRAFT_RESERVED_SLOT) != 0 &&
		(!PGRAFT_IS_LOGICAL(data) || pgraft_is_failover_slot(data));
}

/*
 * Whether a slot on a standby is the cluster's rather than a user's.  PostgreSQL lets no user
 * create a slot with "failover" on a standby, so that flag proves it; otherwise the mark
 * does.
 */
bool
pgraft_is_of_cluster(const ReplicationSlotPersistentData *data, bool is_marked)
{
	return data->persistency == RS_PERSISTENT &&
		(PGRAFT_HAS_FAILOVER_SLOTS && PGRAFT_IS_LOGICAL(data) ? pgraft_is_failover_slot(data) : is_marked);
}

static void
make_room(PgraftSlotList *list)
{
	if (list->slots == NULL)
		list->slots = MemoryContextAlloc(TopMemoryContext, sizeof(PgraftSlot) * max_replication_slots);
}

/*
 * Lists the slots other than the members', which are only counted.  The list must be a static
 * variable of the caller, because it keeps its memory between calls.
 */
void
pgraft_list_slots(PgraftSlotList *list, bool only_kept)
{
	bool		has_others = false;

	list->count = 0;
	list->member_slots = 0;
	for (int i = 0; i < max_replication_slots; i++)
	{
		ReplicationSlot *slot = &ReplicationSlotCtl->replication_slots[i];

		if (slot->in_use && is_of_member(slot))
			list->member_slots++;
		else if (slot->in_use)
			has_others = true;
	}
	if (likely(!has_others))
		return;

	make_room(list);
	LWLockAcquire(ReplicationSlotControlLock, LW_SHARED);
	for (int i = 0; i < max_replication_slots; i++)
	{
		ReplicationSlot *slot = &ReplicationSlotCtl->replication_slots[i];
		PgraftSlot *next = &list->slots[list->count];

		if (!slot->in_use || is_of_member(slot))
			continue;
		SpinLockAcquire(&slot->mutex);
		memcpy(&next->data, &slot->data, sizeof(next->data));
		next->is_active = pgraft_holder_of(slot) != 0;
		SpinLockRelease(&slot->mutex);
		if (!only_kept || is_kept(&next->data))
			list->count++;
	}
	LWLockRelease(ReplicationSlotControlLock);
}

/* Counts the slots for the leader, which prefers to promote a standby that has all of them. */
void
pgraft_count_slots(PgraftDatabase *seen)
{
	static PgraftSlotList kept;

	pgraft_list_slots(&kept, true);
	seen->slots = kept.count;
	seen->missing_slots = RecoveryInProgress() ? (int32) pg_atomic_read_u32(&pgraft_shared()->gate.copies.missing) : 0;
}

void
pgraft_copy_slot_list(PgraftSlotList *to, const PgraftSlotList *from)
{
	to->count = from->count;
	to->member_slots = from->member_slots;
	if (from->count == 0)
		return;
	make_room(to);
	memcpy(to->slots, from->slots, sizeof(PgraftSlot) * from->count);
}

/*
 * Compares two slots, with or without their consumer's progress.  A copy may lag in that:
 * after a failover the consumer then gets something twice, as after a crash.  xmin never
 * counts, because it protects a replica's queries.  catalog_xmin counts, because decoding
 * depends on it.
 */
bool
pgraft_is_same_slot(const ReplicationSlotPersistentData *a, const ReplicationSlotPersistentData *b,
					bool with_progress)
{
	ReplicationSlotPersistentData like_b;

	memcpy(&like_b, a, sizeof(like_b));
	like_b.xmin = b->xmin;
	if (!with_progress && !PGRAFT_IS_LOGICAL(a) && TransactionIdIsValid(a->catalog_xmin) &&
		TransactionIdFollows(b->catalog_xmin, a->catalog_xmin))
		like_b.catalog_xmin = b->catalog_xmin;
	if (!with_progress && PGRAFT_IS_LOGICAL(a))
		like_b.confirmed_flush = b->confirmed_flush;
	else if (!with_progress && a->restart_lsn != 0 && b->restart_lsn != 0)
		like_b.restart_lsn = b->restart_lsn;
	return memcmp(&like_b, b, sizeof(like_b)) == 0;
}

bool
pgraft_are_same_slots(const PgraftSlotList *a, const PgraftSlotList *b, bool with_progress)
{
	bool		is_same = a->count == b->count;

	for (int i = 0; is_same && i < a->count; i++)
		is_same = pgraft_is_same_slot(&a->slots[i].data, &b->slots[i].data, with_progress);
	return is_same;
}

/* Slots at the same position share one snapshot file, so another slot may still need it. */
static bool
is_snapshot_needed(XLogRecPtr lsn)
{
	static PgraftSlotList list;

	pgraft_list_slots(&list, false);
	for (int i = 0; i < list.count; i++)
		if (PGRAFT_IS_LOGICAL(&list.slots[i].data) && list.slots[i].data.restart_lsn == lsn)
			return true;
	return false;
}

/*
 * Removes a slot by releasing it as ephemeral, because ReplicationSlotDrop() refuses a copy
 * on a standby.  A snapshot beyond the end of this server's WAL is removed too: WAL of
 * another history could reach that position and use it.
 */
void
pgraft_remove_slot(const ReplicationSlotPersistentData *data, XLogRecPtr end_of_wal)
{
	pgraft_acquire_slot(NameStr(data->name));
	SpinLockAcquire(&MyReplicationSlot->mutex);
	MyReplicationSlot->data.persistency = RS_EPHEMERAL;
	SpinLockRelease(&MyReplicationSlot->mutex);
	ReplicationSlotRelease();
	if (PGRAFT_IS_LOGICAL(data) && data->restart_lsn >= end_of_wal && !is_snapshot_needed(data->restart_lsn))
		pgraft_remove_snapshot(data->restart_lsn);
}
