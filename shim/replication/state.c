/*
 * state.c
 *	  Reads PostgreSQL's present state, for the core.
 *
 * Reading the state changes nothing; orders.c and upkeep.c do that.  A primary that hands
 * over only flushes its WAL here, because it must report a position that is on disk, and that
 * was read after the number of commits under way.
 *
 * Why it is hard: a standby that is asked how much WAL it has must not get any more
 * afterwards.  Its startup process reloads the settings only at certain points, and may have
 * started a WAL receiver with the old ones.  So a role counts as in force only when that
 * process has confirmed it and no receiver runs.  It confirms in the assign hook of
 * pgraft.role, which follows the other settings in the file.  A role without an upstream does
 * not wait for that process for long (receiver.c).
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
#include "postmaster/postmaster.h"
#include "replication/walreceiver.h"
#include "slots/slots.h"
#include "storage/proc.h"
#include "utils/pidfile.h"
#include "utils/timestamp.h"

/* A pooler repeats its word several times within this time. */
#define POOLER_WORD_MS 2000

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
 * Initializes the role in new shared memory, before there is a startup process, which will
 * inherit the setting.  After a crash the setting may be of an epoch that the member has
 * left, if reloads have failed.  So the role in the file counts as the ordered one.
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

/* Whether a standby has replayed all WAL that it has, and waits for more. */
static bool
has_replayed_all(void)
{
	PGPROC	   *startup = __atomic_load_n(&pgraft_shared()->gate.startup, __ATOMIC_ACQUIRE);
	uint32		event = startup == NULL ? 0 : *(volatile uint32 *) &startup->wait_event_info;

	return event == (uint32) WAIT_EVENT_RECOVERY_RETRIEVE_RETRY_INTERVAL ||
		event == (uint32) WAIT_EVENT_RECOVERY_WAL_STREAM;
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
	bool		is_at_end;

	/*
	 * The receiver's state is read before its position, so that if it has ended, the position
	 * is final.
	 */
	seen->is_receiving = WalRcvRunning();
	seen->is_connecting = seen->is_receiving && !WalRcv->ready_to_display;
	received = GetWalRcvFlushRecPtr(NULL, &received_on);
	seen->stalled_ms = pgraft_stalled_ms(received);
	has_all = has_replayed_all();
	pg_read_barrier();
	seen->replayed_lsn = GetXLogReplayRecPtr(&replayed_on);

	/*
	 * A startup process that hangs, or has not been scheduled yet, still shows its last wait
	 * event.
	 */
	is_at_end = (has_all || !seen->is_receiving) &&
		!pgraft_has_whole_record(seen->replayed_lsn, received, received_on, replayed_on);
	has_all = has_all && is_at_end;
	seen->lacks_whole_record = is_at_end && !seen->is_receiving;

	/* A new copy has replayed no commit yet. */
	if (received > seen->replayed_lsn && GetLatestXTime() != 0)
		seen->lag_ms = Max((GetCurrentTimestamp() - GetLatestXTime()) / 1000, 0);

	/* A record that was received in part is not replayed, and never was confirmed. */
	if (has_all)
		seen->end_lsn = seen->replayed_lsn;
	else if (received != 0)
		seen->end_lsn = Max(received, seen->replayed_lsn);
	if (has_all && !seen->is_receiving && received_on == replayed_on)
		seen->received_lsn = received;
	seen->is_incomplete = EnableHotStandby && !HotStandbyActive();
	if (seen->is_incomplete)
		look_at_needed_wal(seen);
	seen->is_torn = !seen->is_receiving && pgraft_is_torn(seen->replayed_lsn, replayed_on, has_all);

	/*
	 * PostgreSQL reports a timeline as received as soon as it has asked for it, even if it
	 * cannot follow.
	 */
	if (pgraft_is_past_fork(seen->replayed_lsn, replayed_on, received_on))
		received_on = replayed_on;
	seen->timeline = (int32) Max(replayed_on, received_on);
	seen->is_delayed = recovery_min_apply_delay > 0 || GetRecoveryPauseState() != RECOVERY_NOT_PAUSED;
	seen->has_low_limits = GetRecoveryPauseState() != RECOVERY_NOT_PAUSED && pgraft_has_low_limits();
}

/* pg_rewind takes the timeline of a server's last checkpoint for the present one. */
bool
pgraft_has_checkpoint(TimeLineID timeline)
{
	static TimeLineID last = 0;
	bool		is_crc_right;

	if (last != timeline)
		last = get_controlfile(DataDir, &is_crc_right)->checkPointCopy.ThisTimeLineID;
	return last == timeline;
}

static void
look_at_primary(PgraftDatabase *seen)
{
	seen->timeline = (int32) pgraft_timeline();
	seen->oldest_lsn = pgraft_oldest_wal();
	seen->started_lsn = pgraft_started_lsn();

	/*
	 * While the permit is held no commit begins, but transactions that were rolled back may
	 * have left WAL that is not flushed.
	 */
	if (pgraft_read_permit() & PGRAFT_PERMIT_HELD)
		seen->end_lsn = pgraft_flush_whole_records();
	else
		seen->end_lsn = pgraft_flushed_lsn();
	seen->stalled_ms = pgraft_stalled_ms(seen->end_lsn);
	seen->has_checkpoint = pgraft_has_checkpoint((TimeLineID) seen->timeline);
	pgraft_list_standbys(seen);
}

static void
look_at_poolers(PgraftDatabase *seen)
{
	PgraftPoolers *poolers = &pgraft_shared()->poolers;
	pg_atomic_uint64 *told_ms[] = {&poolers->missed_ms, &poolers->failed_ms, &poolers->served_ms};

	seen->undrained_poolers = pg_atomic_read_u32(&poolers->undrained);
	for (size_t i = 0; i < lengthof(told_ms); i++)
	{
		int64		at_ms = (int64) pg_atomic_read_u64(told_ms[i]);

		if (at_ms != 0 && pgraft_boot_ms() - at_ms < POOLER_WORD_MS)
			seen->pooler_word = (int64) i + 1;
	}
}

/*
 * Whether the whole server is stopping.  SIGTERM does not tell, because the worker gets it
 * also when it alone is to end.  The postmaster writes its state to postmaster.pid before it
 * signals.
 */
bool
pgraft_is_shutting_down(void)
{
	StringInfoData lock_file;
	bool		is_stopping;

	initStringInfo(&lock_file);
	is_stopping = pgraft_try_to_read(&lock_file, "postmaster.pid") == PGRAFT_FILE_READ &&
		strstr(lock_file.data, "\n" PM_STATUS_STOPPING "\n") != NULL;
	pfree(lock_file.data);
	return is_stopping;
}

/*
 * Reads PostgreSQL's state.  "state" is the state of recovery that the last upkeep has worked
 * with.
 */
void
pgraft_look_at_database(RecoveryState state, PgraftDatabase *seen)
{
	PgraftGate *gate = &pgraft_shared()->gate;
	uint64		role = pg_atomic_read_u64(&gate->role);

	seen->system_id = GetSystemIdentifier();
	seen->role_epoch = (int64) pgraft_epoch_of(role);
	seen->role_upstream = pgraft_upstream_of(role);
	seen->committing = (int32) pg_atomic_read_u32(&gate->committing);
	seen->sessions = pgraft_signal_sessions(0);
	seen->kept_sessions = pgraft_count_kept_sessions();
	seen->token = pgraft_own_token();
	seen->port = pgraft_replication_port();
	seen->server_version = pgraft_server_version();
	seen->has_settings_error = pgraft_has_settings_error();
	seen->has_lost_settings = pgraft_has_lost_settings();
	seen->has_pending_restart = pgraft_has_pending_restart();
	seen->started_unix_ms = pgraft_unix_us(PgStartTime) / 1000;
	seen->crashes = pgraft_count_crashes();
	if (state == RECOVERY_STATE_ARCHIVE)
	{
		seen->role = PGRAFT_SERVER_STANDBY;
		look_at_standby(seen);
	}
	else if (state == RECOVERY_STATE_DONE)
	{
		seen->role = PGRAFT_SERVER_PRIMARY;
		look_at_primary(seen);
	}
	seen->confirmed_lsn = pgraft_marked_commit((TimeLineID) seen->timeline);
	pgraft_count_slots(seen);
	pgraft_look_at_settings(seen);
	seen->is_recovered = pgraft_is_recovered();
	seen->unarchived = pgraft_count_unarchived();
	pgraft_look_at_backlog(seen);
	look_at_poolers(seen);
}
