/*
 * consumers.c
 *	  A primary decodes no WAL that a failover could lose.
 *
 * A record waits for what a commit waits for: the standbys of the present quorum, and a
 * permit.  So one slow standby holds up no consumer, and neither do standbys that commits
 * do without.  A keepalive's position is that of a decoded record, and so is a new slot's.
 *
 * Why it is hard: PostgreSQL has no hook for it.  From 15 on, the functions that decode
 * records are replaced, which serves WAL senders and SQL functions alike.  In 14 only a WAL
 * sender can be held, where it writes to its socket.  And a sender that waits here is
 * outside its loop, so it sends keepalives itself.
 *
 * Threading: the process that decodes; the members' WAL senders wake it (sender.c).
 *
 * On failure: without a permit the session ends, so that no shutdown waits for it.
 */
#include "gate/consumers.h"

#include "access/xlog_internal.h"
#include "libpq/pqformat.h"
#include "replication/decode.h"
#include "replication/logical.h"
#include "replication/walsender_private.h"
#include "shared/client_socket.h"
#include "slots/slots.h"
#include "tcop/tcopprot.h"
#include "utils/timestamp.h"

/* A new quorum or permit wakes nobody here. */
#define LOOK_MS 100
#define KEEPALIVE_MS 1000

static const PQcommMethods *next_methods;
static bool is_streaming = false;

/* No failover loses the WAL up to here. */
static XLogRecPtr safe_lsn = InvalidXLogRecPtr;

/* The reply keeps wal_sender_timeout from ending the sender after its wait. */
static void
send_keepalive(void)
{
	StringInfoData message;

	initStringInfo(&message);
	pq_sendbyte(&message, 'k');
	pq_sendint64(&message, MyReplicationSlot->data.confirmed_flush);
	pq_sendint64(&message, GetCurrentTimestamp());
	pq_sendbyte(&message, 1);
	next_methods->putmessage_noblock('d', message.data, message.len);
	pfree(message.data);
}

/* The permit last: a server that is replaced loses it before its list of standbys. */
static bool
is_safe(XLogRecPtr upto)
{
	XLogRecPtr	confirmed = pgraft_confirmed_lsn();
	uint64		permit;
	int64		end_ms;

	pg_read_barrier();
	permit = pgraft_read_permit();
	end_ms = (int64) PGRAFT_PERMIT_END(permit);
	if (PGRAFT_PERMIT_END(permit) == PGRAFT_PERMIT_NOT_NEEDED)
		return true;
	if (pgraft_permit_allows(permit, true))
		safe_lsn = Max(safe_lsn, confirmed);
	else if (end_ms == 0 || pgraft_boot_ms() >= end_ms + PGRAFT_WAIT_LIMIT_MS ||
			 pg_atomic_read_u32(&pgraft_shared()->worker_pid) == 0)
		ereport(FATAL,
				(errcode(ERRCODE_ADMIN_SHUTDOWN),
				 end_ms == 0 ? errmsg(PGRAFT_NOT_PRIMARY) : errmsg(PGRAFT_LOST_CONTACT),
				 errhint("Connect to the primary, and continue there.")));
	return upto <= safe_lsn;
}

static pg_noinline void
await_standbys(XLogRecPtr upto)
{
	PgraftStandbys *standbys = &pgraft_gate->standbys;
	int64		keepalive_ms = pgraft_boot_ms() + KEEPALIVE_MS;

	ConditionVariablePrepareToSleep(&standbys->confirmed);
	for (;;)
	{
		/* Announced first, looked second. */
		(void) pg_atomic_exchange_u32(&standbys->is_awaited, 1);
		if (is_safe(upto))
			break;
		if (is_streaming && pgraft_boot_ms() >= keepalive_ms)
		{
			send_keepalive();
			keepalive_ms = pgraft_boot_ms() + KEEPALIVE_MS;
		}

		/* A connection that is lost ends the session at the next look for interrupts. */
		if (is_streaming)
			(void) next_methods->flush_if_writable();
		(void) ConditionVariableTimedSleep(&standbys->confirmed, LOOK_MS, WAIT_EVENT_SYNC_REP);
	}
	ConditionVariableCancelSleep();
}

static inline void
hold_back(XLogRecPtr upto)
{
	if (upto > safe_lsn && pgraft_is_managed() && !RecoveryInProgress() && !is_safe(upto))
		await_standbys(upto);
}

#if PGRAFT_HAS_DECODER_TABLE

static void (*decoders[RM_MAX_ID + 1]) (LogicalDecodingContext *context, XLogRecordBuffer *buffer);

static void
decode_when_safe(LogicalDecodingContext *context, XLogRecordBuffer *buffer)
{
	RmgrId		manager = XLogRecGetRmid(buffer->record);

	hold_back(buffer->endptr);
	if (decoders[manager] != NULL)
		decoders[manager] (context, buffer);
	else
		ReorderBufferProcessXid(context->reorder, XLogRecGetXid(buffer->record), buffer->origptr);
}

static void
replace_decoders(void)
{
	for (int i = 0; i <= RM_MAX_ID; i++)
	{
		if (!RmgrIdExists(i) || RmgrTable[i].rm_decode == decode_when_safe)
			continue;
		decoders[i] = RmgrTable[i].rm_decode;
		RmgrTable[i].rm_decode = decode_when_safe;
	}
}

#define hold_message(type, bytes) ((void) 0)

#else

#define replace_decoders() ((void) 0)

/*
 * The end of the record that is being decoded.  An output plugin writes only inside a
 * callback, whose error context is the outermost and begins with the decoding context.
 */
static XLogRecPtr
end_of_decoded(void)
{
	ErrorContextCallback *outermost = error_context_stack;

	while (outermost != NULL && outermost->previous != NULL)
		outermost = outermost->previous;
	return outermost == NULL ? pgraft_flushed_lsn() :
		(*(LogicalDecodingContext **) outermost->arg)->reader->EndRecPtr;
}

/* Changes, a keepalive, or the row that tells of a new slot. */
static void
hold_message(char type, const char *bytes)
{
	if (MyReplicationSlot == NULL || !SlotIsLogical(MyReplicationSlot))
		return;
	if (type == 'D')
		hold_back(MyReplicationSlot->data.confirmed_flush);
	else if (type == 'd' && is_streaming)
		hold_back(bytes[0] == 'w' ? end_of_decoded() : MyWalSnd->sentPtr);
}

#endif

/* Of START_REPLICATION SLOT name LOGICAL position; no name has a slash. */
static XLogRecPtr
requested_start(void)
{
	const char *at = debug_query_string == NULL ? NULL : strchr(debug_query_string, '/');
	uint32		high = 0;
	uint32		low = 0;

	while (at != NULL && at > debug_query_string && isxdigit((unsigned char) at[-1]))
		at--;
	if (at != NULL)
		(void) sscanf(at, "%X/%X", &high, &low);
	return (uint64) high << 32 | low;
}

/* CopyBothResponse begins a stream; an error ends it. */
static int
put_message(char type, const char *bytes, size_t size)
{
	bool		begins = type == 'W' && MyReplicationSlot != NULL && SlotIsLogical(MyReplicationSlot);

	if (begins && pgraft_is_managed() && !RecoveryInProgress())
		hold_back(pgraft_check_consumer(requested_start()));
	hold_message(type, bytes);
	if (type == 'W' || type == 'E' || type == 'Z')
		is_streaming = begins;
	return next_methods->putmessage(type, bytes, size);
}

static void
put_message_later(char type, const char *bytes, size_t size)
{
	if (type == 'c')
		is_streaming = false;
	hold_message(type, bytes);
	next_methods->putmessage_noblock(type, bytes, size);
}

/*
 * Called in a WAL sender that is connected to a database.
 */
void
pgraft_watch_consumer(void)
{
	static PQcommMethods methods = {.putmessage = put_message, .putmessage_noblock = put_message_later};

	next_methods = pgraft_intercept_socket(&methods);
}

/*
 * With new shared memory, when all libraries have registered their kinds of WAL records.
 */
void
pgraft_consumers_init(PgraftStandbys *standbys)
{
	ConditionVariableInit(&standbys->confirmed);
	pg_atomic_init_u32(&standbys->is_awaited, 0);
	if (IsPostmasterEnvironment && !IsBinaryUpgrade)
		replace_decoders();
}
