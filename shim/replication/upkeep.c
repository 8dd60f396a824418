/*
 * upkeep.c
 *	  What the worker does to PostgreSQL without an order.
 *
 * The core decides about roles.  These steps follow from the role that the server has, need no
 * decision, and do nothing when their work is done.  The pass runs after each order and before
 * the state is read (state.c), so a server is reported as a primary only after a primary's steps
 * have run.  architecture.md lists the steps.
 *
 * Threading: the worker's main thread, several times a second in a managed database.
 *
 * On failure: the step's error is logged once, the other steps run, and the next pass repeats it.
 */
#include "replication/replication.h"

#include "common/controldata_utils.h"
#include "postmaster/bgwriter.h"
#include "replication/walreceiver.h"
#include "slots/slots.h"
#include "sql/sql.h"
#include "storage/proc.h"
#include "storage/procarray.h"

/*
 * pg_wal is searched this often, which is enough because a file is kept for some minutes at
 * least.
 */
#define OLDEST_WAL_MS 10000

/* How long a query may hold up a change of roles. */
#define CONFLICT_MS 50
#define LASTING_CONFLICT_MS 250
#define LASTING_BARRIER_MS 2000

/* A checkpoint of more WAL than this is hurried only so long after the promotion. */
#define LARGE_CHECKPOINT_BYTES (64 * 1024 * 1024)
#define LARGE_CHECKPOINT_DELAY_MS 1000

#define WAIT_CLASS(event) ((event) & 0xFF000000U)

#define ON_STANDBY (1 << RECOVERY_STATE_ARCHIVE)
#define ON_PRIMARY (1 << RECOVERY_STATE_DONE)
#define ALWAYS (ON_STANDBY | ON_PRIMARY | 1 << RECOVERY_STATE_CRASH)

typedef struct Step
{
	int			when;
	void		(*run) (void);
	bool		has_failed;		/* it has failed in the last pass */
} Step;

/* This is set from the order to promote this standby on. */
static bool is_promoting = false;

static XLogRecPtr oldest_wal = InvalidXLogRecPtr;

/* From now on no query may hold up replay. */
void
pgraft_note_promotion(void)
{
	is_promoting = true;
}

static uint32
event_of(uint32 process)
{
	return *(volatile uint32 *) &ProcGlobal->allProcs[process].wait_event_info;
}

/*
 * Returns the wait event of replay if a session is in its way, or 0.  All auxiliary processes
 * are searched, and no other has these events.  gate->startup would not do: the startup
 * process sets that at a reload, which it does not carry out while it waits.
 */
static uint32
find_conflict(void)
{
	for (uint32 i = MaxBackends; i < ProcGlobal->allProcCount; i++)
	{
		uint32		event = event_of(i);

		if (WAIT_CLASS(event) == PG_WAIT_LOCK || event == PGRAFT_WAIT_BUFFER_PIN ||
			event == (uint32) WAIT_EVENT_RECOVERY_CONFLICT_SNAPSHOT ||
			event == (uint32) WAIT_EVENT_RECOVERY_CONFLICT_TABLESPACE)
			return event;
	}
	return 0;
}

/*
 * Whether the cluster waits for this standby's replay: to promote it, to put its role into
 * force, or to learn where its WAL ends.  A standby that has received nothing since its start
 * knows that only when replay gets there, and it is asked when its role has no upstream.
 */
static bool
is_replay_awaited(void)
{
	uint64		role = pg_atomic_read_u64(&pgraft_shared()->gate.role);

	return is_promoting || pgraft_pack_role(pgraft_role) != role ||
		(role != 0 && pgraft_upstream_of(role) == 0 && XLogRecPtrIsInvalid(GetWalRcvFlushRecPtr(NULL, NULL)));
}

/*
 * A query on a standby may hold up replay for max_standby_streaming_delay, 30 s by default,
 * and with it a change of the primary.  So this ends the query early, in the way that
 * PostgreSQL would.  Replay also waits for a transaction that has had a snapshot and has none
 * now, so if a conflict lasts, all transactions are ended.
 */
static void
end_conflicting_queries(void)
{
	static int64 since_ms = 0;
	uint32		event = find_conflict();
	bool		is_lasting = pgraft_boot_ms() - since_ms >= LASTING_CONFLICT_MS;
	TransactionId limit = WAIT_CLASS(event) == PG_WAIT_LOCK || is_lasting ? InvalidTransactionId :
		XidFromFullTransactionId(ReadNextFullTransactionId());

	if (event == 0 || !is_replay_awaited())
		since_ms = 0;
	else if (since_ms == 0)
		since_ms = pgraft_boot_ms();
	else if (pgraft_boot_ms() - since_ms >= CONFLICT_MS)
		for (VirtualTransactionId *vxid = GetConflictingVirtualXIDs(limit, InvalidOid);
			 VirtualTransactionIdIsValid(*vxid); vxid++)
			(void) pgraft_signal_conflict(*vxid);
}

/*
 * Whether the process may not check for interrupts until something outside the server acts: a client
 * that does not read or is silent in the middle of its login, the archive, or a program or library that
 * a query has called.  The last two get more time: a command that is ended can leave a part of a file
 * in the archive, and such a query looks like any other that runs.
 */
static bool
may_hold_barrier(uint32 process, int64 held_ms)
{
	uint32		event = event_of(process);
	bool		is_query = process < (uint32) MaxConnections && (event == 0 || WAIT_CLASS(event) == PG_WAIT_IO);

	if (is_query || PGRAFT_IS_ARCHIVE_COMMAND(event))
		return held_ms >= LASTING_BARRIER_MS;
	return event == (uint32) WAIT_EVENT_CLIENT_WRITE ||
		(event == (uint32) WAIT_EVENT_CLIENT_READ && !OidIsValid(ProcGlobal->allProcs[process].roleId));
}

/*
 * One such process would hold up the promotion, and also the replay of the record that switches logical
 * decoding on.  PostgreSQL does not show which it is.  The signal goes to the process group, so that it
 * ends the programs too.  The postmaster starts another archiver, which offers the same file again.
 */
static void
end_stuck_processes(void)
{
	static int64 since_ms = 0;
	bool		is_held = false;

	for (uint32 i = MaxBackends; PGRAFT_PROMOTION_HAS_BARRIER && i < ProcGlobal->allProcCount; i++)
		is_held |= event_of(i) == (uint32) WAIT_EVENT_PROC_SIGNAL_BARRIER;
	is_held = is_held && is_replay_awaited();
	since_ms = !is_held ? 0 : since_ms ?: pgraft_boot_ms();
	if (!is_held || pgraft_boot_ms() - since_ms < LASTING_CONFLICT_MS)
		return;
	for (uint32 i = 0; i < ProcGlobal->allProcCount; i++)
	{
		pid_t		pid = ProcGlobal->allProcs[i].pid;

		if (pid != 0 && may_hold_barrier(i, pgraft_boot_ms() - since_ms))
			(void) kill(-pid, SIGTERM);
	}
}

static void
release_timeline(void)
{
	pgraft_release_timeline(pgraft_timeline(), pgraft_permit_allows(pgraft_read_permit(), true));
}

static void
tend_member_slots(void)
{
	static int64 next_ms = 0;
	static XLogSegNo last_removed = 0;
	XLogSegNo	removed = XLogGetLastRemovedSegno();

	/* A standby turns to the archive only when it knows that its WAL was removed. */
	if (removed != last_removed)
		oldest_wal = Max(oldest_wal, (removed + 1) * wal_segment_size);
	last_removed = removed;
	if (pgraft_boot_ms() < next_ms)
		return;
	oldest_wal = pgraft_find_unbroken_wal();
	pgraft_tend_member_slots(oldest_wal);
	next_ms = pgraft_boot_ms() + OLDEST_WAL_MS;
}

/* The position from which this primary had all WAL when pg_wal was last searched. */
XLogRecPtr
pgraft_oldest_wal(void)
{
	return oldest_wal;
}

static bool
is_checkpoint_large(void)
{
	bool		is_crc_right;
	XLogRecPtr	redo = get_controlfile(DataDir, &is_crc_right)->checkPointCopy.redo;

	return is_crc_right && pgraft_flushed_lsn() > redo + LARGE_CHECKPOINT_BYTES;
}

/*
 * The first checkpoint after a promotion may take minutes, and no rewind works before it.  But
 * clients still wait for the registration and the first commits, whose flushes would queue
 * behind all dirty buffers.
 */
static void
request_checkpoint(void)
{
	static TimeLineID handled = 0;
	static int64 due_ms = 0;
	TimeLineID	timeline = pgraft_timeline();

	if (due_ms == 0)
		due_ms = pgraft_boot_ms() + (is_checkpoint_large() ? LARGE_CHECKPOINT_DELAY_MS : 0);
	if (pgraft_boot_ms() < due_ms)
		return;
	if (handled != timeline && !pgraft_has_checkpoint(timeline))
		RequestCheckpoint(CHECKPOINT_IMMEDIATE | CHECKPOINT_FORCE);
	handled = timeline;
}

static void
confirm_start(void)
{
	if (!RecoveryInProgress() || HotStandbyActive() || WalRcvRunning())
		pgraft_confirm_start();
}

static Step steps[] = {
	{.when = ON_STANDBY, .run = pgraft_enforce_role},
	{.when = ON_STANDBY, .run = end_conflicting_queries},
	{.when = ON_STANDBY, .run = end_stuck_processes},
	{.when = ON_PRIMARY, .run = release_timeline},
	{.when = ON_PRIMARY, .run = tend_member_slots},
	{.when = ON_PRIMARY, .run = pgraft_inherit_wal},
	{.when = ON_PRIMARY, .run = pgraft_note_recovery_end},
	{.when = ON_PRIMARY, .run = request_checkpoint},
	{.when = ON_PRIMARY, .run = pgraft_tend_slots},
	{.when = ON_PRIMARY, .run = pgraft_end_dismissal},
	{.when = ALWAYS, .run = confirm_start},
	{.when = ALWAYS, .run = pgraft_derive_wal_keep_size},
	{.when = ALWAYS, .run = pgraft_adopt_leftovers},
	{.when = ALWAYS, .run = pgraft_tend_archiver},
	{.when = ALWAYS, .run = pgraft_find_foreign_timelines},
	{.when = ALWAYS, .run = pgraft_keep_jobs_running},
};

static void
run_step(void *step)
{
	((Step *) step)->run();
}

void
pgraft_do_upkeep(RecoveryState state)
{
	for (Step *step = steps; step < steps + lengthof(steps); step++)
	{
		ErrorData  *error = step->when & 1 << state ? pgraft_attempt(run_step, step) : NULL;

		if (error != NULL && !step->has_failed)
			pgraft_log_error(error);
		step->has_failed = error != NULL;
	}
}
