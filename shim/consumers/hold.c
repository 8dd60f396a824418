/*
 * hold.c
 *	  Decoding waits until no failover can lose its WAL.
 *
 * A record waits for what a commit waits for: the standbys of the present quorum, and a
 * permit.  So one slow standby holds up no consumer, and neither do standbys that commits
 * do without.  A standby that decodes asks the primary for that, as for a current read.
 *
 * Why it is hard: a WAL sender that waits here is outside its loop.  So it sends keepalives
 * itself, and does not see that its server is stopped.
 *
 * Threading: the process that decodes.  On a primary the members' WAL senders wake it
 * (slots/sender.c).
 *
 * On failure: the session ends, so that no shutdown waits for it: on a primary without a
 * permit, on a standby without a worker.
 */
#include "consumers/consumers.h"

#include "libpq/pqformat.h"
#include "utils/timestamp.h"

/*
 * A new quorum or permit does not wake this wait, so it polls.  On a standby nothing wakes
 * it, and its naps grow to this length.
 */
#define LOOK_MS 100
#define KEEPALIVE_MS 1000

/* No failover loses the WAL up to here. */
static XLogRecPtr safe_lsn = InvalidXLogRecPtr;

/*
 * The keepalive asks for a reply, which keeps wal_sender_timeout from ending the sender after
 * its wait.
 */
static void
send_keepalive(const PQcommMethods *stream)
{
	StringInfoData message;

	initStringInfo(&message);
	pq_sendbyte(&message, 'k');
	pq_sendint64(&message, MyReplicationSlot->data.confirmed_flush);
	pq_sendint64(&message, GetCurrentTimestamp());
	pq_sendbyte(&message, 1);
	stream->putmessage_noblock(PGRAFT_COPY_DATA, message.data, message.len);
	pfree(message.data);
}

static bool
has_worker(void)
{
	return pg_atomic_read_u32(&pgraft_shared()->worker_pid) != 0;
}

/*
 * The permit is read last, because a server that is replaced loses it before its list of
 * standbys is emptied.
 */
static void
look_on_primary(void)
{
	XLogRecPtr	confirmed = pgraft_confirmed_lsn();
	uint64		permit = pgraft_read_permit();
	int64		end_ms = (int64) PGRAFT_PERMIT_END(permit);

	if (pgraft_permit_allows(permit, true))
		safe_lsn = Max(safe_lsn, confirmed);
	else if (end_ms == 0 || pgraft_boot_ms() >= end_ms + PGRAFT_WAIT_LIMIT_MS || !has_worker())
		ereport(FATAL,
				(errcode(ERRCODE_ADMIN_SHUTDOWN),
				 end_ms == 0 ? errmsg(PGRAFT_NOT_PRIMARY) : errmsg(PGRAFT_LOST_CONTACT),
				 errhint("Connect to the primary, and continue there.")));
}

/* An outside replica may have a member's settings, but not its files. */
static bool
is_of_cluster(void)
{
	return pgraft_manage_replication && pgraft_has_marker(PGRAFT_MARKER_RECORD);
}

/* Asks the primary for the position up to which this standby may decode. */
static XLogRecPtr
ask_for_confirmed(void)
{
	static bool has_told = false;
	PgraftWait	wait = {.give_up_ms = pgraft_boot_ms() + KEEPALIVE_MS};
	PgraftPosition primary;
	PgraftWaitResult result = pgraft_ask_primary(&wait, PGRAFT_NEW_QUESTION, &primary);

	if (result == PGRAFT_WAIT_FAILED && !has_told)
		ereport(LOG,
				(errmsg("pgraft: decoding of replication slot \"%s\" waits, because this standby does not know which WAL is confirmed",
						NameStr(MyReplicationSlot->data.name)),
				 errdetail("%s", wait.reason)));
	has_told = result == PGRAFT_WAIT_FAILED;
	return result == PGRAFT_WAIT_DONE ? primary.confirmed : InvalidXLogRecPtr;
}

/*
 * An answer covers only WAL that this standby had before it asked.  Later WAL may be another
 * primary's.
 */
static void
look_on_standby(XLogRecPtr upto)
{
	XLogRecPtr	replayed = GetXLogReplayRecPtr(NULL);
	XLogRecPtr	confirmed = is_of_cluster() ? ask_for_confirmed() : PG_UINT64_MAX;

	safe_lsn = Max(safe_lsn, Min(confirmed, Max(replayed, upto)));
	if (upto > safe_lsn && !has_worker())
		ereport(FATAL,
				(errcode(ERRCODE_ADMIN_SHUTDOWN),
				 errmsg("pgraft: this standby cannot wait for its WAL to be confirmed, because its worker has ended"),
				 errhint("Connect again.")));
}

static bool
is_safe(XLogRecPtr upto)
{
	if (!pgraft_is_managed())
		return true;
	if (RecoveryInProgress())
		look_on_standby(upto);
	else
		look_on_primary();
	return upto <= safe_lsn;
}

static pg_noinline void
await_standbys(XLogRecPtr upto, const PQcommMethods *stream)
{
	PgraftStandbys *standbys = &pgraft_gate->standbys;
	int64		keepalive_ms = pgraft_boot_ms() + KEEPALIVE_MS;

	ConditionVariablePrepareToSleep(&standbys->confirmed);
	for (long nap_ms = RecoveryInProgress() ? 1 : LOOK_MS;; nap_ms = Min(2 * nap_ms, LOOK_MS))
	{
		/*
		 * The wait is announced before the positions are read, so no confirmation in between
		 * is missed.
		 */
		(void) pg_atomic_exchange_u32(&standbys->is_awaited, 1);
		if (is_safe(upto))
			break;
		if (stream != NULL && pgraft_boot_ms() >= keepalive_ms)
		{
			send_keepalive(stream);
			keepalive_ms = pgraft_boot_ms() + KEEPALIVE_MS;
		}

		/* If the connection is lost, the session ends at the next check for interrupts. */
		if (stream != NULL)
			(void) stream->flush_if_writable();
		(void) ConditionVariableTimedSleep(&standbys->confirmed, nap_ms, WAIT_EVENT_SYNC_REP);
	}
	ConditionVariableCancelSleep();
}

/*
 * Returns when a consumer may have the WAL up to that position.  "stream" is a WAL sender's,
 * or NULL.
 */
void
pgraft_hold_back(XLogRecPtr upto, const PQcommMethods *stream)
{
	/*
	 * On a standby the check is a question to the primary, so it is left to the wait, which
	 * begins with one.
	 */
	if (upto > safe_lsn && ((RecoveryInProgress() && pgraft_is_managed()) || !is_safe(upto)))
		await_standbys(upto, stream);
}
