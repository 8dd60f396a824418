/*
 * members.c
 *	  Replication slots of the members that follow this server.
 *
 * A slot keeps the WAL that a standby still needs, also while it is away.  A
 * server makes those of all members when it becomes the primary, because one that is
 * down or delayed connects much later; one that is missing or lost is made when its
 * member connects.  A slot goes when the member has left the cluster or this server is
 * a standby itself: one that nobody uses would fill the disk.
 *
 * Nothing waits for a read replica.  So its slot is made a while after the promotion, and
 * is given up when the replica is away and the slot keeps too much.
 *
 * Threading: the process of one connection; the worker's main thread.
 *
 * On failure: a slot that cannot be made ends the connection with PostgreSQL's own
 * error; one that cannot be dropped, because its member is still connected, is tried
 * again now and then.
 */
#include "slots/slots.h"

#include "replication/slot.h"
#include "storage/lwlock.h"

#define EVICTION_LIMIT_MS 1000

/* Without max_slot_wal_keep_size, a replica's slot keeps so many times max_wal_size. */
#define REPLICA_WAL_SIZES 4

typedef struct Missing
{
	const PgraftOrder *order;
	XLogRecPtr	oldest;
	bool		of_replicas;
} Missing;

/* The last order, whose members keep their slots, and whether another slot was in use. */
static PgraftOrder last_order;
static bool is_any_left = false;

/* Calls of pgraft_tend_member_slots until the replicas' are made; 0 = they are. */
static int	looks_before_replicas = 0;

/* It was lost, or never had any WAL. */
static bool
is_useless(const char *name)
{
	ReplicationSlot *slot = SearchNamedReplicationSlot(name, true);

	return slot != NULL &&
		(XLogRecPtrIsInvalid(slot->data.restart_lsn) || pgraft_is_invalidated(slot));
}

/* Ends the sender that has the slot: a connection that was lost, or a copy of the member. */
static void
evict_holder(const char *name)
{
	ReplicationSlot *slot = SearchNamedReplicationSlot(name, true);
	pid_t		holder = slot == NULL ? 0 : slot->active_pid;
	int64		give_up_ms = pgraft_boot_ms() + EVICTION_LIMIT_MS;

	if (holder == 0 || kill(holder, SIGTERM) != 0)
		return;
	ConditionVariablePrepareToSleep(&slot->active_cv);
	while (slot->active_pid == holder && pgraft_boot_ms() < give_up_ms)
		(void) ConditionVariableTimedSleep(&slot->active_cv, EVICTION_LIMIT_MS, PG_WAIT_EXTENSION);
	ConditionVariableCancelSleep();
}

/* It keeps the WAL from the last checkpoint on, or from an earlier position. */
static void
create_slot(const char *name, XLogRecPtr earlier)
{
	pgraft_create_slot(name);
	ReplicationSlotReserveWal();
	if (!XLogRecPtrIsInvalid(earlier) && earlier < MyReplicationSlot->data.restart_lsn)
	{
		SpinLockAcquire(&MyReplicationSlot->mutex);
		MyReplicationSlot->data.restart_lsn = earlier;
		SpinLockRelease(&MyReplicationSlot->mutex);
	}
	ReplicationSlotMarkDirty();
	ReplicationSlotSave();
	ReplicationSlotRelease();
	ReplicationSlotsComputeRequiredLSN();
}

/*
 * Called when a member connects to get WAL.  One that has proven who it is takes its slot
 * from whoever has it.
 */
void
pgraft_make_slot(int32 node_id, bool may_evict)
{
	char	   *name = psprintf(PGRAFT_SLOT_NAME, (unsigned int) node_id);

	if (may_evict)
		evict_holder(name);
	if (is_useless(name))
		ReplicationSlotDrop(name, true);
	if (SearchNamedReplicationSlot(name, true) == NULL)
		create_slot(name, InvalidXLogRecPtr);
}

/* How far each has come is not known, so they keep all WAL that there is. */
static void
create_missing(void *argument)
{
	const Missing *missing = argument;

	for (int i = 0; i < missing->order->member_count && max_replication_slots > 0; i++)
	{
		int32		member = missing->order->members[i];
		char	   *name = psprintf(PGRAFT_SLOT_NAME, (unsigned int) abs(member));

		if ((member < 0) == missing->of_replicas && SearchNamedReplicationSlot(name, true) == NULL)
			create_slot(name, missing->oldest);
	}
}

/* The member's connection meets the same error, and reports it. */
static void
make_missing(const PgraftOrder *order, XLogRecPtr oldest, bool of_replicas)
{
	(void) pgraft_attempt(create_missing, &(Missing) {order, oldest, of_replicas});
}

/*
 * Makes the slots that the members in the order lack.
 */
void
pgraft_make_slots(const PgraftOrder *order, XLogRecPtr oldest)
{
	make_missing(order, oldest, false);
	if (looks_before_replicas == 0)
		looks_before_replicas = 2;
}

static bool
keeps_too_much(const ReplicationSlot *slot)
{
	return max_slot_wal_keep_size_mb < 0 && !RecoveryInProgress() &&
		slot->data.restart_lsn + (uint64) max_wal_size_mb * REPLICA_WAL_SIZES * 1024 * 1024 <
		pgraft_flushed_lsn();
}

/* That of a member, that of a read replica within its limit, or none of ours. */
static bool
is_kept(const ReplicationSlot *slot)
{
	const char *name = NameStr(slot->data.name);
	unsigned int node_id;

	if (sscanf(name, PGRAFT_SLOT_NAME, &node_id) != 1 ||
		strcmp(name, psprintf(PGRAFT_SLOT_NAME, node_id)) != 0)
		return true;
	for (int i = 0; i < last_order.member_count; i++)
		if (abs(last_order.members[i]) == (int32) node_id)
			return last_order.members[i] > 0 || !keeps_too_much(slot);
	return false;
}

/* The name of a slot of ours that nobody needs or uses; false if there is none. */
static bool
find_unneeded(NameData *name)
{
	bool		is_found = false;

	is_any_left = false;
	LWLockAcquire(ReplicationSlotControlLock, LW_SHARED);
	for (int i = 0; i < max_replication_slots && !is_found; i++)
	{
		ReplicationSlot *slot = &ReplicationSlotCtl->replication_slots[i];

		if (!slot->in_use || is_kept(slot))
			continue;
		is_found = slot->active_pid == 0;
		is_any_left |= !is_found;
		if (is_found)
			*name = slot->data.name;
	}
	LWLockRelease(ReplicationSlotControlLock);
	return is_found;
}

static void
drop_unneeded(void *unused)
{
	NameData	name;

	while (find_unneeded(&name))
		ReplicationSlotDrop(NameStr(name), true);
}

/*
 * Drops the slots of all but the members that the order names.
 */
void
pgraft_drop_slots(const PgraftOrder *order)
{
	last_order = *order;
	(void) pgraft_attempt(drop_unneeded, NULL);
}

/*
 * Now and then on a primary: drops those that were in use then and are not any more, and
 * sees to those of read replicas, which are last in an order.
 */
void
pgraft_tend_member_slots(XLogRecPtr oldest)
{
	bool		has_replicas = last_order.member_count > 0 &&
		last_order.members[last_order.member_count - 1] < 0;

	if (looks_before_replicas > 0 && --looks_before_replicas == 0)
		make_missing(&last_order, oldest, true);
	if (is_any_left || has_replicas)
		(void) pgraft_attempt(drop_unneeded, NULL);
}
