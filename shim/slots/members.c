/*
 * members.c
 *	  Replication slots of the members that follow this server.
 *
 * A slot keeps the WAL that a standby still needs, also while that is down.  A server makes
 * the slots of all members when it becomes the primary, because a member that is down or
 * delayed connects much later.  A slot that is missing or lost is made when its member
 * connects.  A slot is dropped when the member has left the cluster or this server is a
 * standby itself, because an unused slot would fill the disk.
 *
 * Nothing waits for a read replica.  So its slot is made a while after the promotion, and is
 * given up when the replica is down and the slot keeps too much.
 *
 * Threading: the process of one connection; the worker's main thread.
 *
 * On failure: a slot that cannot be made ends the connection with PostgreSQL's own error; one
 * that cannot be dropped, because its member is still connected, is tried again now and then.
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

/* The last order, whose members keep their slots, and whether an unneeded slot was still in use. */
static PgraftOrder last_order;
static bool is_any_left = false;

/*
 * How many calls of pgraft_tend_member_slots() remain until the replicas get slots; 0 = they
 * have.
 */
static int	looks_before_replicas = 0;

/* Whether the slot was invalidated, or has never reserved any WAL. */
static bool
is_useless(const char *name)
{
	ReplicationSlot *slot = SearchNamedReplicationSlot(name, true);

	return slot != NULL &&
		(XLogRecPtrIsInvalid(slot->data.restart_lsn) || pgraft_is_invalidated(slot));
}

/*
 * Ends the sender that holds the slot.  It serves a lost connection, or a copy of the member.
 * The worker holds a slot only while it makes or drops it, and is waited for instead.
 */
static void
evict_holder(const char *name)
{
	ReplicationSlot *slot = SearchNamedReplicationSlot(name, true);
	pid_t		holder = slot == NULL ? 0 : pgraft_holder_of(slot);
	int64		give_up_ms = pgraft_boot_ms() + EVICTION_LIMIT_MS;
	bool		is_worker = holder == (pid_t) pg_atomic_read_u32(&pgraft_shared()->worker_pid);

	if (holder == 0 || (!is_worker && kill(holder, SIGTERM) != 0))
		return;
	ConditionVariablePrepareToSleep(&slot->active_cv);
	while (pgraft_holder_of(slot) == holder && pgraft_boot_ms() < give_up_ms)
		(void) ConditionVariableTimedSleep(&slot->active_cv, EVICTION_LIMIT_MS, PG_WAIT_EXTENSION);
	ConditionVariableCancelSleep();
}

/* The new slot keeps the WAL from the last checkpoint on, or from "earlier" if that is valid. */
static void
create_slot(const char *name, XLogRecPtr earlier)
{
	pgraft_create_slot(name, RS_PERSISTENT);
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
 * Makes sure that a member which connects for WAL has its slot.  A member that has proven its
 * identity takes the slot away from any other connection.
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

/* The members' positions are not known, so the new slots keep all WAL that this server has. */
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

/* An error is ignored here: the member's connection meets the same error, and reports it. */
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

/*
 * "pgraft upgrade" keeps the WAL for a standby that is to join with its own table files.
 * Returns that standby's node id, or 0 for any other slot.
 */
int32
pgraft_node_of_upgrade_slot(const char *name)
{
	unsigned int node_id;
	char		rest;

	return sscanf(name, PGRAFT_UPGRADE_SLOT_NAME "%c", &node_id, &rest) == 1 ? (int32) node_id : 0;
}

/* A standby that has joined has caught up, and only the upgraded primary can serve one. */
static bool
is_awaited(int32 node_id)
{
	for (int i = 0; i < last_order.member_count; i++)
		if (abs(last_order.members[i]) == node_id)
			return false;
	return last_order.upstream == 0 || last_order.upstream == pgraft_node_id;
}

/* Whether a slot stays: it is a member's, a read replica's within its limit, or not pgraft's. */
static bool
is_kept(const ReplicationSlot *slot)
{
	const char *name = NameStr(slot->data.name);
	unsigned int node_id;

	if (pgraft_node_of_upgrade_slot(name) != 0)
		return is_awaited(pgraft_node_of_upgrade_slot(name));
	if (sscanf(name, PGRAFT_SLOT_NAME, &node_id) != 1 ||
		strcmp(name, psprintf(PGRAFT_SLOT_NAME, node_id)) != 0)
		return true;
	for (int i = 0; i < last_order.member_count; i++)
		if (abs(last_order.members[i]) == (int32) node_id)
			return last_order.members[i] > 0 || !keeps_too_much(slot);
	return false;
}

/* Finds a slot of pgraft's that is neither needed nor in use; returns false if there is none. */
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
		is_found = pgraft_holder_of(slot) == 0;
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
 * A primary calls this regularly.  It drops unneeded slots that were still in use before, and
 * makes or drops the slots of read replicas, which come last in an order.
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
