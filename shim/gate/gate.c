/*
 * gate.c
 *	  The commit gate: where replication is managed, a server commits only while it has a
 *	  permit.
 *
 * The permit expires without any message, so a primary that is cut off or frozen stops
 * committing, and the other members know when.  Each writing transaction checks the permit
 * twice:
 *
 * 1. Before its commit record, when it can still be rolled back.  Without a permit it waits
 *    for one, and ends in an error if none comes.
 * 2. Before the client gets the answer, when nothing can be undone.  If the permit is gone
 *    by now, or too few standbys have the commit, the connection is cut.  So the client learns
 *    that the outcome is unknown, and is never told of a success that may not last.
 *
 * Why it is hard: after the commit record no error may be thrown, because the server would
 * panic.  PostgreSQL's own wait for synchronous standbys also ends when the session is
 * terminated or the list of standbys is emptied, and counts as success then; so the second
 * check goes by their positions.  What other sessions see meanwhile is in unconfirmed.c, and
 * who may read in reads.c.
 *
 * Threading: backends, each on its own; the worker's main thread wakes them when the core has
 * changed the permit.
 *
 * On failure: only the first check raises errors; the second writes to the server's log.
 */
#include "gate/gate.h"

#include <sys/socket.h>
#include <unistd.h>

#include "access/xact.h"
#include "access/xlog.h"
#include "libpq/libpq-be.h"
#include "nodes/parsenodes.h"
#include "replication/logicalworker.h"
#include "replication/syncrep.h"
#include "replication/walsender.h"
#include "slots/slots.h"
#include "storage/proc.h"
#include "tcop/utility.h"

static ProcessUtility_hook_type previous_utility_hook = NULL;

/* This points into shared memory.  It is kept here because every transaction needs it. */
PgraftGate *pgraft_gate = NULL;

/* Whether this backend is counted in gate->committing, and the permit that its first check saw. */
static bool is_counted = false;
static uint64 permit_before = 0;

/*
 * This is false if the transaction has written no WAL: PostgreSQL does not even flush such a
 * commit.
 */
static bool needs_standbys = false;

/* The session's own client_min_messages, saved while its transaction commits; 0 = not saved. */
static int	client_messages = 0;

uint32
pgraft_permit_wait_event(void)
{
	static uint32 event = 0;

	if (event == 0)
		event = pgraft_new_wait_event("PgraftPermit");
	return event;
}

/*
 * Autovacuum and logical replication wait without a limit: they have no client to report an
 * error to, and would only be started again.  A shutdown ends their wait.  Other background
 * workers get the limit, because their signal handlers may only set flags that their own loop
 * reads.
 */
static bool
waits_without_timeout(void)
{
	return MyBackendType == B_AUTOVAC_WORKER || IsLogicalWorker();
}

/* Waits once for the latch or the deadline.  Returns false if the caller must stop waiting. */
static bool
wait_once(int64 give_up_ms, bool is_committed)
{
	int64		left_ms = Max(give_up_ms - pgraft_boot_ms(), 1);
	int			events = WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_POSTMASTER_DEATH,
								   (long) left_ms, pgraft_permit_wait_event());

	ResetLatch(MyLatch);
	if (is_committed)
		return !(events & WL_POSTMASTER_DEATH) && !ProcDiePending;
	if (events & WL_POSTMASTER_DEATH)
		proc_exit(1);

	/* A cancel must become another error: Npgsql ignores 57014 once it has the command's tag. */
	if (QueryCancelPending && !ProcDiePending && !waits_without_timeout())
	{
		QueryCancelPending = false;
		return false;
	}
	CHECK_FOR_INTERRUPTS();
	return true;
}

/*
 * Waits for a permit.  Once the commit record is written nothing here may throw.  That rules
 * out ConditionVariableSleep(), which ends the process when the postmaster dies.
 */
static bool
await_permit(uint64 *permit, bool is_committed)
{
	PgraftGate *gate = pgraft_gate;
	int64		give_up_ms = pgraft_boot_ms() + PGRAFT_WAIT_LIMIT_MS;
	bool		is_allowed = false;

	for (;;)
	{
		/* The backend joins the queue before it reads the permit, so it misses no renewal. */
		ConditionVariablePrepareToSleep(&gate->renewed);
		*permit = pgraft_read_permit();
		is_allowed = pgraft_permit_allows(*permit, is_committed);
		if (is_allowed)
			break;
		if (!is_committed && waits_without_timeout())
			give_up_ms = pgraft_boot_ms() + PGRAFT_WAIT_LIMIT_MS;
		else if (PGRAFT_PERMIT_END(*permit) == 0 || pgraft_boot_ms() >= give_up_ms)
			break;
		if (!wait_once(give_up_ms, is_committed))
			break;
	}
	ConditionVariableCancelSleep();
	return is_allowed;
}

/*
 * From now until the second check nothing may be sent to the client.  PostgreSQL has the
 * result and the command tag in its buffer already.  A warning, such as that about a
 * cancelled wait for standbys, would flush them, and some drivers take that for success.
 */
static void
enter_commit(bool has_wal)
{
	needs_standbys = has_wal && SyncRepRequested();
	if (needs_standbys && pgraft_is_managed_by(permit_before))
		pgraft_shield_commit();
	if (client_messages == 0)
		client_messages = client_min_messages;
	client_min_messages = Max(client_min_messages, ERROR);
}

static void
stop_counting(void)
{
	if (client_messages != 0)
		client_min_messages = client_messages;
	client_messages = 0;
	pgraft_unshield_commit();
	pg_atomic_fetch_sub_u32(&pgraft_gate->committing, 1);
	is_counted = false;
}

/* The first check.  It returns when the commit record may be written. */
static void
begin_commit(void)
{
	for (;;)
	{
		uint64		permit;

		/*
		 * The backend counts itself before it reads the permit, and the addition is a full
		 * barrier.  So if the core marks the permit as held and the counter is then 0, no
		 * commit is under way.
		 */
		pg_atomic_fetch_add_u32(&pgraft_gate->committing, 1);
		is_counted = true;
		permit_before = pgraft_read_permit();
		if (likely(pgraft_permit_allows(permit_before, false)))
			return;

		stop_counting();
		if (await_permit(&permit, false))
			continue;

		/* This is FATAL because connection pools would keep the connection after an error. */
		if (PGRAFT_PERMIT_END(permit) == 0)
			ereport(FATAL,
					(errcode(ERRCODE_ADMIN_SHUTDOWN),
					 errmsg(PGRAFT_NOT_PRIMARY),
					 errdetail("The transaction was rolled back."),
					 errhint("pgraft.cluster shows the primary; pgraft_switchover() changes it.")));
		ereport(ERROR,
				(errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION),
				 errmsg(PGRAFT_LOST_CONTACT),
				 errdetail("The transaction was rolled back."),
				 errhint("Try again; pgraft.endpoint_health shows which members do not answer.")));
	}
}

/*
 * Whether enough standbys have the WAL up to a position.  It waits for them if PostgreSQL did
 * not.
 */
static bool
await_standbys(XLogRecPtr upto)
{
	int64		give_up_ms = 0;

	while (!pgraft_standbys_have(upto, synchronous_commit))
	{
		if (give_up_ms == 0)
		{
			pgraft_note_unconfirmed(upto);
			give_up_ms = pgraft_boot_ms() + PGRAFT_WAIT_LIMIT_MS;
		}
		if (pgraft_boot_ms() >= give_up_ms ||
			!wait_once(pgraft_boot_ms() + PGRAFT_STANDBY_LOOK_MS, true))
			return false;
	}
	return true;
}

/*
 * The commit is durable here, but the client must not hear of it.  Shutting the socket down
 * keeps back whatever is in the send buffer or is added later, however that is flushed.  The
 * process ends when it next checks for interrupts.
 */
static void
withhold_answer(const char *reason)
{
	ereport(LOG_SERVER_ONLY,
			(errmsg("pgraft: closing a connection without an answer to COMMIT"),
			 errdetail("%s", reason)));
	if (MyProcPort != NULL)
		(void) shutdown(MyProcPort->sock, SHUT_RDWR);
	ClientConnectionLost = true;
	InterruptPending = true;
}

/* The second check. */
static void
end_commit(XLogRecPtr upto)
{
	bool		is_needed = pgraft_is_managed_by(pgraft_read_permit());
	uint64		permit;
	const char *reason = NULL;
	bool		is_late;

	/*
	 * The standbys are checked before the permit, because a server that is replaced loses its
	 * permit before its list of standbys is emptied.  A permit that comes late is as good as
	 * a timely one of the same epoch, but the list may have changed meanwhile, so the
	 * standbys are checked again.
	 */
	do
	{
		if (is_needed && needs_standbys && !await_standbys(upto))
			reason = "Too few standbys have confirmed the transaction.";
		permit = pgraft_read_permit();
		is_late = reason == NULL && unlikely(!pgraft_permit_allows(permit, true));
		if (is_late && !await_permit(&permit, true))
			reason = "The permit to commit ended while the transaction was committing.";
	} while (is_late && reason == NULL);
	if (reason == NULL && PGRAFT_PERMIT_EPOCH(permit) != PGRAFT_PERMIT_EPOCH(permit_before) &&
		pgraft_is_managed_by(permit_before))
		reason = "Another primary was appointed while the transaction was committing.";

	if (unlikely(reason != NULL))
		withhold_answer(reason);
	else if (is_needed && needs_standbys && upto == XactLastCommitEnd &&
			 synchronous_commit >= SYNCHRONOUS_COMMIT_REMOTE_FLUSH && pgraft_awaits_standbys())
		pg_atomic_write_u64(&pgraft_gate->confirmed_commit, upto);
	stop_counting();
}

/*
 * A transaction without an ID leaves nothing behind.  A read-only one can have an ID, because
 * it may write to temporary tables; it needs no permit unless it has written WAL.
 */
static inline bool
has_something_to_commit(void)
{
	return TransactionIdIsValid(GetTopTransactionIdIfAny()) &&
		!(XactReadOnly && XactLastRecEnd == 0);
}

static pg_noinline void
at_event_of_writer(XactEvent event)
{
	if (pgraft_is_paused() && event == XACT_EVENT_PRE_COMMIT && waits_without_timeout())
		pgraft_await_end_of_pause();
	if (!is_counted && (event == XACT_EVENT_PRE_COMMIT || event == XACT_EVENT_PRE_PREPARE) &&
		has_something_to_commit())
		begin_commit();
	if (!is_counted)
		return;
	switch (event)
	{
		case XACT_EVENT_PRE_COMMIT:
		case XACT_EVENT_PRE_PREPARE:
			enter_commit(XactLastRecEnd != 0 || event == XACT_EVENT_PRE_PREPARE);
			break;
		case XACT_EVENT_COMMIT:
			end_commit(XactLastCommitEnd);
			break;
		case XACT_EVENT_PREPARE:
			/* PostgreSQL does not say where the record ends, but it has flushed it. */
			end_commit(pgraft_flushed_lsn());
			break;
		case XACT_EVENT_ABORT:
			stop_counting();
			break;
		default:				/* In a parallel worker there is nothing to do: its leader
								 * commits. */
			break;
	}
}

/* A transaction that only reads pays for no more than this test. */
static void
at_transaction_event(XactEvent event, void *arg)
{
	if (is_counted || TransactionIdIsValid(MyProc->xid) || pgraft_is_paused())
		at_event_of_writer(event);
}

/*
 * These statements end a prepared transaction, for which PostgreSQL calls no callback.  The
 * current transaction has no ID, so the gate would not notice them.
 */
static inline bool
ends_prepared_transaction(const Node *statement)
{
	const TransactionStmt *t = (const TransactionStmt *) statement;

	return IsA(statement, TransactionStmt) &&
		(t->kind == TRANS_STMT_COMMIT_PREPARED || t->kind == TRANS_STMT_ROLLBACK_PREPARED);
}

/*
 * Whether the check at the commit would come too late.  Besides the statements above, that
 * holds for those which change directories before they commit: refusing them only then would
 * leave garbage, or a database without its files.
 */
static inline bool
is_seen_too_late(const Node *statement)
{
	switch (nodeTag(statement))
	{
		case T_TransactionStmt:
			return ends_prepared_transaction(statement);
		case T_CreatedbStmt:
		case T_DropdbStmt:
		case T_AlterDatabaseStmt:
		case T_CreateTableSpaceStmt:
		case T_DropTableSpaceStmt:
			return true;
		default:
			return false;
	}
}

/*
 * Such statements get their first check before they run, but not in a transaction block,
 * where PostgreSQL refuses them.  A check made there would still count after ROLLBACK TO
 * SAVEPOINT, and the block's own commit would then pass unchecked.
 */
static void
process_utility(PlannedStmt *planned, const char *query, bool is_read_only_tree,
				ProcessUtilityContext context, ParamListInfo params, QueryEnvironment *environment,
				DestReceiver *destination, QueryCompletion *completion)
{
	const Node *statement = planned->utilityStmt;

	/*
	 * These two show no data.  Without a permit, a session can still roll back or become
	 * read-only.
	 */
	if (!IsA(statement, TransactionStmt) && !IsA(statement, VariableSetStmt))
		pgraft_look_before_reading();
	if (pgraft_is_paused())
		pgraft_pause_statement(planned);
	if (unlikely(is_seen_too_late(statement)))
	{
		if (context == PROCESS_UTILITY_TOPLEVEL && !IsTransactionBlock() && !is_counted &&
			!RecoveryInProgress())
			begin_commit();
		if (is_counted && ends_prepared_transaction(statement))
			enter_commit(true);
	}
	(previous_utility_hook ? previous_utility_hook : standard_ProcessUtility)
		(planned, query, is_read_only_tree, context, params, environment, destination, completion);
}

/*
 * Called by the worker's main thread after the core may have changed the permit.
 */
void
pgraft_gate_tell(void)
{
	ConditionVariableBroadcast(&pgraft_gate->renewed);
}

/* A signal handler may call this. */
bool
pgraft_is_committing(void)
{
	return client_messages != 0;
}

/* Closes the gate permanently: this server writes no more in its epoch. */
void
pgraft_gate_close(void)
{
	uint64	   *permit = &pgraft_gate->permit;
	uint64		before = pgraft_read_permit();

	if (pgraft_is_managed_by(before))
		__atomic_store_n(permit, before & ~PGRAFT_PERMIT_NOT_NEEDED, __ATOMIC_SEQ_CST);
	pgraft_gate_tell();
}

/*
 * Initializes the gate in new shared memory.  A server that has been a part of a managed
 * database commits nothing after a start until it has a permit, even if data_dir was lost.
 */
void
pgraft_gate_init(PgraftGate *gate)
{
	bool		was_managed = pgraft_has_marker(PGRAFT_MARKER_RECORD) || pgraft_has_marker(PGRAFT_MARKER_FENCED);

	pgraft_gate = gate;
	gate->permit = was_managed || pgraft_has_role() ? 0 : PGRAFT_PERMIT_NOT_NEEDED;
	pg_atomic_init_u32(&gate->committing, 0);
	pg_atomic_init_u32(&gate->terminated, 0);
	pg_atomic_init_u32(&gate->pause, PGRAFT_PAUSE_NONE);
	pg_atomic_init_u32(&gate->is_receiver_held, 0);
	pg_atomic_init_u64(&gate->unconfirmed_lsn, 0);
	pg_atomic_init_u64(&gate->confirmed_commit, 0);
	pg_atomic_init_u32(&gate->caller_pid, 0);
	pg_atomic_init_u64(&gate->caller_until_ms, 0);
	pg_atomic_init_u64(&gate->dismissed_ms, 0);
	ConditionVariableInit(&gate->renewed);
	pgraft_standbys_init(&gate->standbys);
	pgraft_slots_init(&gate->standbys, &gate->copies);
}

/* The postmaster calls this; its children inherit the hooks. */
void
pgraft_gate_install(void)
{
	RegisterXactCallback(at_transaction_event, NULL);
	pgraft_reads_install();
	pgraft_pause_install();
	previous_utility_hook = ProcessUtility_hook;
	ProcessUtility_hook = process_utility;
}
