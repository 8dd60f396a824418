/*
 * state.c
 *	  What PostgreSQL is like now, for the core.
 *
 * Why it is hard: a standby that is asked how much WAL it has must not get any more
 * afterwards.  Its startup process reads the settings when it comes to it, and may
 * have begun a WAL receiver with the old ones.  So the role is in force once that
 * process has said so, which it does in the assign hook of pgraft.role, the last
 * setting in the file, and no receiver runs.  A role without an upstream does not wait
 * for that process for long (receiver.c).
 *
 * Threading: the worker's main thread; the hook in the startup process, too.
 *
 * On failure: an error ends the worker.
 */
#include "replication/replication.h"

#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "catalog/pg_control.h"
#include "common/controldata_utils.h"
#include "postmaster/bgwriter.h"
#include "postmaster/postmaster.h"
#include "replication/walreceiver.h"
#include "slots/slots.h"
#include "storage/proc.h"
#include "storage/procarray.h"
#include "utils/pidfile.h"
#include "utils/timestamp.h"

/* How often it is looked what WAL there is; a file is kept for some minutes at least. */
#define OLDEST_WAL_MS 10000

/* How long a query may hold up a change of roles. */
#define CONFLICT_MS 50
#define LASTING_CONFLICT_MS 250

#define WAIT_CLASS(event) ((event) & 0xFF000000U)

/* Between the order to promote this standby and the end of its recovery. */
static bool is_promoting = false;

/*
 * Assign hook of pgraft.role.
 */
void
pgraft_assign_role(const char *newval, void *extra)
{
	pgraft_keep_leftovers();
	if (IsUnderPostmaster && AmStartupProcess())
	{
		pg_atomic_write_u64(&pgraft_shared()->gate.role, pgraft_pack_role(newval));
		__atomic_store_n(&pgraft_shared()->gate.startup, MyProc, __ATOMIC_RELEASE);
	}
}

/*
 * In new shared memory, before there is a startup process, which inherits the setting.
 * After a crash that may be of an epoch which the member has left, if reloads have failed.
 */
void
pgraft_role_init(PgraftGate *gate)
{
	uint64		role = pgraft_pack_role(pgraft_role);
	uint64		written = pgraft_written_role();

	pg_atomic_init_u64(&gate->role, role);
	pg_atomic_init_u64(&gate->ordered_role, written == role ? 0 : written);
	gate->startup = NULL;
	gate->torn_at = InvalidXLogRecPtr;
}

/* From now on no query may hold up replay. */
void
pgraft_note_promotion(void)
{
	is_promoting = true;
}

/* What the startup process waits for; 0 = it works, or has not begun. */
static uint32
startup_wait_event(void)
{
	PGPROC	   *startup = __atomic_load_n(&pgraft_shared()->gate.startup, __ATOMIC_ACQUIRE);

	return startup == NULL ? 0 : *(volatile uint32 *) &startup->wait_event_info;
}

/* Whether a standby has replayed all WAL that it has, and waits for more. */
static bool
has_replayed_all(void)
{
	uint32		event = startup_wait_event();

	return event == (uint32) WAIT_EVENT_RECOVERY_RETRIEVE_RETRY_INTERVAL ||
		event == (uint32) WAIT_EVENT_RECOVERY_WAL_STREAM;
}

/* A slow disk is none: the startup process also waits for its files. */
static bool
is_conflict(uint32 event)
{
	return WAIT_CLASS(event) == PG_WAIT_LOCK || WAIT_CLASS(event) == PGRAFT_WAIT_BUFFER_PIN ||
		event == (uint32) WAIT_EVENT_RECOVERY_CONFLICT_SNAPSHOT ||
		event == (uint32) WAIT_EVENT_RECOVERY_CONFLICT_TABLESPACE;
}

/*
 * A query on a standby may hold up replay for max_standby_streaming_delay, 30 s by
 * default, and with it a change of the primary.  It is ended as PostgreSQL would end
 * it then.  Replay also waits for a transaction that has had a snapshot and has none now,
 * so a conflict that lasts ends all.
 */
static void
end_conflicting_queries(void)
{
	static int64 since_ms = 0;
	uint32		event = startup_wait_event();
	bool		is_lasting = pgraft_boot_ms() - since_ms >= LASTING_CONFLICT_MS;
	TransactionId limit = WAIT_CLASS(event) == PG_WAIT_LOCK || is_lasting ? InvalidTransactionId :
		XidFromFullTransactionId(ReadNextFullTransactionId());
	bool		is_due = is_promoting ||
		pgraft_pack_role(pgraft_role) != pg_atomic_read_u64(&pgraft_shared()->gate.role);

	if (!is_due || !is_conflict(event))
		since_ms = 0;
	else if (since_ms == 0)
		since_ms = pgraft_boot_ms();
	else if (pgraft_boot_ms() - since_ms >= CONFLICT_MS)
		for (VirtualTransactionId *vxid = GetConflictingVirtualXIDs(limit, InvalidOid);
			 VirtualTransactionIdIsValid(*vxid); vxid++)
			(void) CancelVirtualTransaction(*vxid, PROCSIG_RECOVERY_CONFLICT_SNAPSHOT);
}

/* Data that was copied or rewound may have changes that are not in its WAL yet. */
static void
look_at_needed_wal(PgraftDatabase *seen)
{
	bool		is_crc_right;
	ControlFileData *control = get_controlfile(DataDir, &is_crc_right);

	if (is_crc_right)
	{
		seen->needed_lsn = control->minRecoveryPoint;
		seen->needed_timeline = (int32) control->minRecoveryPointTLI;
	}
	pfree(control);
}

static void
look_at_standby(PgraftDatabase *seen)
{
	TimeLineID	replayed_on = 0;
	TimeLineID	received_on = 0;
	XLogRecPtr	received;
	bool		has_all;

	/* In this order, so that the position is at least the one that it says is the last. */
	seen->is_receiving = WalRcvRunning();
	seen->is_connecting = seen->is_receiving && !WalRcv->ready_to_display;
	received = GetWalRcvFlushRecPtr(NULL, &received_on);
	has_all = has_replayed_all();
	pg_read_barrier();
	seen->replayed_lsn = GetXLogReplayRecPtr(&replayed_on);

	/* A startup process that hangs, or has not been scheduled yet, still shows its last wait. */
	has_all = has_all && !pgraft_has_whole_record(seen->replayed_lsn, received, received_on, replayed_on);

	/* A new copy has replayed no commit yet. */
	if (received > seen->replayed_lsn && GetLatestXTime() != 0)
		seen->lag_ms = Max((GetCurrentTimestamp() - GetLatestXTime()) / 1000, 0);

	/* A record that was received in part is not replayed, and never was confirmed. */
	if (has_all)
		seen->end_lsn = seen->replayed_lsn;
	else if (received != 0)
		seen->end_lsn = Max(received, seen->replayed_lsn);
	seen->is_incomplete = EnableHotStandby && !HotStandbyActive();
	if (seen->is_incomplete)
		look_at_needed_wal(seen);
	seen->is_torn = !seen->is_receiving && pgraft_is_torn(seen->replayed_lsn, replayed_on, has_all);

	/* A timeline counts as received once PostgreSQL has asked for it. */
	if (pgraft_is_past_fork(seen->replayed_lsn, replayed_on, received_on))
		received_on = replayed_on;
	seen->timeline = (int32) Max(replayed_on, received_on);
	seen->is_delayed = recovery_min_apply_delay > 0 || GetRecoveryPauseState() != RECOVERY_NOT_PAUSED;
	seen->has_low_limits = GetRecoveryPauseState() != RECOVERY_NOT_PAUSED && pgraft_has_low_limits();
}

/*
 * pg_rewind takes the timeline of a server's last checkpoint for the present one, and
 * the first after a promotion may take minutes.
 */
static bool
has_checkpoint(int32 timeline)
{
	static int32 last = 0;
	static int32 requested = 0;
	bool		is_crc_right;

	if (last == timeline)
		return true;
	last = (int32) get_controlfile(DataDir, &is_crc_right)->checkPointCopy.ThisTimeLineID;
	if (last != timeline && requested != timeline)
	{
		requested = timeline;
		RequestCheckpoint(CHECKPOINT_IMMEDIATE | CHECKPOINT_FORCE);
	}
	return last == timeline;
}

static void
look_at_primary(PgraftDatabase *seen)
{
	static XLogRecPtr oldest = 0;
	static int64 next_look_ms = 0;
	uint64		permit = pgraft_read_permit();

	seen->timeline = (int32) pgraft_timeline();
	pgraft_release_timeline((TimeLineID) seen->timeline, pgraft_permit_allows(permit, true));
	if (pgraft_boot_ms() >= next_look_ms)
	{
		oldest = pgraft_find_unbroken_wal();
		pgraft_tend_member_slots(oldest);
		next_look_ms = pgraft_boot_ms() + OLDEST_WAL_MS;
	}
	seen->oldest_lsn = oldest;
	seen->started_lsn = pgraft_started_lsn();

	/* While no commit may begin, what is left is the end of those that were rolled back. */
	if (permit & PGRAFT_PERMIT_HELD)
		seen->end_lsn = pgraft_flush_whole_records();
	else
		seen->end_lsn = pgraft_flushed_lsn();
	seen->stalled_ms = pgraft_stalled_ms(seen->end_lsn);
	pgraft_inherit_wal((TimeLineID) seen->timeline);
	pgraft_note_recovery_end();
	seen->has_checkpoint = has_checkpoint(seen->timeline);
	pgraft_list_standbys(seen);
	pgraft_tend_slots((TimeLineID) seen->timeline);
}

/*
 * A worker gets the same signal when it alone is to end.  The postmaster tells pg_ctl
 * before it signals.
 */
bool
pgraft_is_shutting_down(void)
{
	char	   *lock_file = pgraft_read_small_file("postmaster.pid");
	bool		is_stopping = strstr(lock_file, "\n" PM_STATUS_STOPPING "\n") != NULL;

	pfree(lock_file);
	return is_stopping;
}

/*
 * What PostgreSQL is like now.
 */
void
pgraft_look_at_database(PgraftDatabase *seen)
{
	PgraftGate *gate = &pgraft_shared()->gate;
	RecoveryState state = GetRecoveryState();
	uint64		role;

	if (state == RECOVERY_STATE_ARCHIVE)
		pgraft_enforce_role();
	role = pg_atomic_read_u64(&gate->role);
	seen->system_id = GetSystemIdentifier();
	seen->role_epoch = (int64) pgraft_epoch_of(role);
	seen->role_upstream = pgraft_upstream_of(role);
	seen->committing = (int32) pg_atomic_read_u32(&gate->committing);
	seen->sessions = pgraft_signal_sessions(0);
	seen->token = pgraft_own_token();
	seen->port = pgraft_replication_port();
	seen->server_version = pgraft_server_version();
	seen->has_settings_error = pgraft_has_settings_error();
	seen->has_pending_restart = pgraft_has_pending_restart();
	seen->started_unix_ms = pgraft_unix_us(PgStartTime) / 1000;
	seen->crashes = pgraft_count_crashes();
	if (state == RECOVERY_STATE_ARCHIVE)
	{
		seen->role = PGRAFT_SERVER_STANDBY;
		look_at_standby(seen);
		end_conflicting_queries();
	}
	else if (state == RECOVERY_STATE_DONE)
	{
		seen->role = PGRAFT_SERVER_PRIMARY;
		look_at_primary(seen);
	}
	pgraft_count_slots(seen);
	pgraft_look_at_settings(seen);
	seen->is_recovered = pgraft_is_recovered();
	seen->unarchived = pgraft_count_unarchived(state == RECOVERY_STATE_DONE, pgraft_pack_role(pgraft_role));
}
