/*
 * standbys.c
 *	  Which members follow this server, and how much WAL they have.
 *
 * A member that follows says who it is, and of which epoch, in the name of its
 * replication connection: pgraft_NODE_EPOCH.  One of another epoch is refused.  It
 * may have diverged, and all that a standby says is a position, which would be
 * taken for a confirmation.
 *
 * The synchronous standbys are a set of places in a table, so that a backend reads
 * them, and how many are needed, as one word.
 *
 * Threading: any process; places are given under the lock and never taken back.
 *
 * On failure: a member without a place cannot connect.
 */
#include "gate/gate.h"

#include "access/xact.h"
#include "replication/syncrep.h"
#include "replication/walsender.h"
#include "replication/walsender_private.h"

#define NEEDED(quorum) ((int) ((quorum) >> PGRAFT_MAX_STANDBYS))

void
pgraft_standbys_init(PgraftStandbys *standbys)
{
	pg_atomic_init_u64(&standbys->quorum, 0);
	SpinLockInit(&standbys->lock);
}

/* The place of a member, which is given one if it has none; -1 = all are taken. */
static int
place_of(int32 node_id)
{
	PgraftStandbys *standbys = &pgraft_shared()->gate.standbys;
	int			place = -1;

	SpinLockAcquire(&standbys->lock);
	for (int i = 0; i < PGRAFT_MAX_STANDBYS && place < 0; i++)
	{
		if (standbys->places[i].node_id == 0)
			standbys->places[i].node_id = node_id;
		if (standbys->places[i].node_id == node_id)
			place = i;
	}
	SpinLockRelease(&standbys->lock);
	return place;
}

/* The process before that had the same id is gone, whomever it served. */
static void
forget_process(pid_t pid)
{
	PgraftStandbys *standbys = &pgraft_shared()->gate.standbys;

	for (int i = 0; i < PGRAFT_MAX_STANDBYS; i++)
		if (standbys->places[i].pid == pid)
			standbys->places[i].pid = 0;
}

/*
 * Whether somebody connects to copy this server's data, or parts of it.  It must be the
 * primary, but needs no permit: the members that copy may be those without whom there
 * is no majority to grant one.
 */
bool
pgraft_admit_copy(const char *application_name)
{
	unsigned long long epoch;

	if (application_name == NULL || sscanf(application_name, PGRAFT_COPY_NAME, &epoch) != 1)
		return false;
	if (RecoveryInProgress() || !pgraft_was_primary_since(epoch))
		ereport(FATAL,
				(errcode(ERRCODE_CANNOT_CONNECT_NOW),
				 errmsg("pgraft: this server is not the primary of epoch %llu or a later one", epoch)));
	return true;
}

/*
 * Called in the process that will send WAL to whoever has connected.  Others than
 * members are none of pgraft's business.
 */
void
pgraft_admit_standby(const char *application_name)
{
	uint64		permit = __atomic_load_n(&pgraft_shared()->gate.permit, __ATOMIC_SEQ_CST);
	unsigned int node_id;
	unsigned long long epoch;
	int			place;

	forget_process(MyProcPid);
	if (application_name == NULL ||
		sscanf(application_name, PGRAFT_STANDBY_NAME, &node_id, &epoch) != 2)
		return;

	/* A server that was detached goes on sending to those that follow it. */
	if (RecoveryInProgress() || (PGRAFT_PERMIT_END(permit) != PGRAFT_PERMIT_NOT_NEEDED &&
								 epoch != PGRAFT_PERMIT_EPOCH(permit)))
		ereport(FATAL,
				(errcode(ERRCODE_CANNOT_CONNECT_NOW),
				 errmsg("pgraft: node %u asks for the primary of epoch %llu, but this server is not that primary",
						node_id, epoch)));
	place = place_of((int32) node_id);
	if (place < 0)
		ereport(FATAL,
				(errcode(ERRCODE_TOO_MANY_CONNECTIONS),
				 errmsg("pgraft: more than %d members have followed this server since its start",
						PGRAFT_MAX_STANDBYS)));

	/*
	 * Before the slot, which takes a while: a member that connects twice would end up
	 * with the process of its first connection, and not be counted.
	 */
	__atomic_store_n(&pgraft_shared()->gate.standbys.places[place].pid, MyProcPid,
					 __ATOMIC_RELEASE);
	pgraft_make_slot((int32) node_id);
}

/* The process that sends to the standby in a place, with its lock; NULL = there is none. */
static WalSnd *
lock_sender(PgraftStandby *standby)
{
	pid_t		pid = __atomic_load_n(&standby->pid, __ATOMIC_ACQUIRE);

	for (int i = 0; pid != 0 && i < max_wal_senders; i++)
	{
		WalSnd	   *sender = &WalSndCtl->walsnds[i];

		if (sender->pid != pid)
			continue;
		SpinLockAcquire(&sender->mutex);
		if (sender->pid == pid)
			return sender;
		SpinLockRelease(&sender->mutex);
	}
	return NULL;
}

static XLogRecPtr
position_of(PgraftStandby *standby, int mode)
{
	WalSnd	   *sender = lock_sender(standby);
	XLogRecPtr	position = 0;

	if (sender != NULL)
	{
		position = mode == SYNC_REP_WAIT_WRITE ? sender->write
			: mode == SYNC_REP_WAIT_APPLY ? sender->apply : sender->flush;
		SpinLockRelease(&sender->mutex);
	}
	return position;
}

/* As in syncrep.c, which keeps it to itself. */
static int
wait_mode(void)
{
	switch (synchronous_commit)
	{
		case SYNCHRONOUS_COMMIT_REMOTE_WRITE:
			return SYNC_REP_WAIT_WRITE;
		case SYNCHRONOUS_COMMIT_REMOTE_APPLY:
			return SYNC_REP_WAIT_APPLY;
		default:
			return SYNC_REP_WAIT_FLUSH;
	}
}

/*
 * Whether as many of the synchronous standbys as are needed have all up to a
 * position.
 */
bool
pgraft_standbys_have(XLogRecPtr upto)
{
	PgraftStandbys *standbys = &pgraft_shared()->gate.standbys;
	uint64		quorum = pg_atomic_read_u64(&standbys->quorum);
	int			needed = NEEDED(quorum);

	for (int i = 0; needed > 0 && i < PGRAFT_MAX_STANDBYS; i++)
	{
		if ((quorum >> i & 1) && position_of(&standbys->places[i], wait_mode()) >= upto)
			needed--;
	}
	return needed <= 0;
}

/*
 * The members that are connected, and what they have on their disks.
 */
void
pgraft_list_standbys(PgraftDatabase *seen)
{
	PgraftStandbys *standbys = &pgraft_shared()->gate.standbys;
	bool		is_late = false;

	for (int i = 0; i < PGRAFT_MAX_STANDBYS; i++)
	{
		WalSnd	   *sender = lock_sender(&standbys->places[i]);
		int			next = seen->standby_count;

		if (sender == NULL)
			continue;
		seen->standbys[next] = standbys->places[i].node_id;
		seen->standby_lsns[next] = sender->flush;
		seen->is_caught_up[next] = sender->state == WALSNDSTATE_STREAMING;
		is_late |= sender->sentPtr < seen->end_lsn;
		SpinLockRelease(&sender->mutex);
		seen->standby_count++;
	}
	if (is_late)
		pgraft_wake_senders();
}

/*
 * From now on a commit needs so many of these.
 */
bool
pgraft_set_quorum(int needed, const int32 *node_ids, int count)
{
	uint64		quorum = (uint64) needed << PGRAFT_MAX_STANDBYS;

	for (int i = 0; i < count; i++)
	{
		int			place = place_of(node_ids[i]);

		if (place < 0)
			return false;
		quorum |= UINT64CONST(1) << place;
	}
	pg_atomic_write_u64(&pgraft_shared()->gate.standbys.quorum, quorum);
	return true;
}
