/*
 * orders.c
 *	  Executes the core's orders.
 *
 * The core decides, and never calls PostgreSQL.  An order is only begun here, and
 * PostgreSQL completes it: the next state (state.c) shows how far it is.
 *
 * Threading: the worker's main thread.
 *
 * On failure: the status and text of PgraftDatabase, also for an error that an order raises.
 */
#include "replication/replication.h"

#include <unistd.h>

#include "postmaster/postmaster.h"
#include "replication/syncrep.h"
#include "slots/slots.h"
#include "utils/memutils.h"
#include "utils/timestamp.h"

/* The postmaster promotes the server when it finds a file of this name. */
#define PROMOTE_FILE "promote"

/* With this wal_retrieve_retry_interval a standby soon connects to its new primary. */
#define RETRY_MS "500"

/* Data that is not consistent yet gives up an archive that has supplied nothing for so long. */
#define ARCHIVE_LIMIT_MS 10000

/* Poolers send readers again after this time, if the restart has not come. */
#define DRAIN_MS 15000

typedef struct Call
{
	const PgraftOrder *order;
	PgraftDatabase *seen;
} Call;

/*
 * This count makes each write of pgraft.role differ, so the startup process reports its role
 * again.
 */
static uint32 role_writes = 0;

/* The last role that this worker has written. */
static PgraftOrder last_role;

static void
refuse(PgraftDatabase *seen, const char *what)
{
	seen->status = PGRAFT_IO_ERROR;
	snprintf(seen->error, sizeof(seen->error), "%s: %s", what, strerror(errno));
}

/* Returns synchronous_standby_names for an order, such as "ANY 1 (pgraft_2_7,pgraft_3_7)". */
static char *
standby_names(const PgraftOrder *order)
{
	StringInfoData names;

	if (order->needed == 0)
		return "";
	initStringInfo(&names);
	appendStringInfo(&names, "ANY %d (", order->needed);
	for (int i = 0; i < order->standby_count; i++)
	{
		appendStringInfoString(&names, i == 0 ? "" : ",");
		appendStringInfo(&names, PGRAFT_STANDBY_NAME, (unsigned int) order->standbys[i],
						 (unsigned long long) order->epoch);
	}
	appendStringInfoChar(&names, ')');
	return names.data;
}

static char *
role_text(const PgraftOrder *order)
{
	return psprintf("%lld:%d:%d:%u", (long long) order->epoch, order->upstream, pgraft_node_id, role_writes);
}

static bool
write_role(const PgraftOrder *order, bool *has_changed)
{
	PgraftSetting settings[] = {
		{"primary_conninfo", order->conninfo},
		{"primary_slot_name", strstr(order->conninfo, PGRAFT_FED_OPTION) != NULL ? "" :
		psprintf(PGRAFT_SLOT_NAME, (unsigned int) pgraft_node_id)},
		{"synchronous_standby_names", standby_names(order)},
		{"wal_retrieve_retry_interval", RETRY_MS},
		{"pgraft.role", role_text(order)},	/* follows those that the startup process reads */
	};

	return pgraft_alter_system(settings, lengthof(settings), has_changed);
}

/*
 * The startup process never rests while restore_command takes longer than RETRY_MS to fail.  The
 * end of its WAL would then stay unknown, and it would get no primary.  The core repeats its order
 * until that end is known, and opens the archive again if the primary lacks the WAL.
 */
static bool
has_replay_stalled(void)
{
	static XLogRecPtr last = InvalidXLogRecPtr;
	static TimestampTz since = 0;
	XLogRecPtr	replayed = GetXLogReplayRecPtr(NULL);

	if (replayed != last || XLogRecPtrIsInvalid(replayed))
		since = GetCurrentTimestamp();
	last = replayed;
	return TimestampDifferenceExceeds(since, GetCurrentTimestamp(), ARCHIVE_LIMIT_MS);
}

static void
set_role(const PgraftOrder *order, PgraftDatabase *seen)
{
	uint64		role = pgraft_pack_role(role_text(order));
	PgraftGate *gate = &pgraft_shared()->gate;
	bool		is_in_force = role == pg_atomic_read_u64(&gate->role) && gate->startup != NULL;
	bool		has_changed = false;

	if (!pgraft_set_quorum(order->needed, order->standbys, order->standby_count))
	{
		seen->status = PGRAFT_TOO_LARGE;
		strlcpy(seen->error, "there are more standbys than a server supports", sizeof(seen->error));
		return;
	}
	pgraft_order_role(role);
	pgraft_drop_slots(order);
	if (order->upstream == pgraft_node_id)
		pgraft_make_slots(order, pgraft_find_oldest_wal());
	else if (!RecoveryInProgress())
		pgraft_share_leftovers();
	if (RecoveryInProgress())
	{
		(void) pgraft_set_marker(PGRAFT_MARKER_UNREGISTERED);
		(void) pgraft_set_marker(PGRAFT_MARKER_WAS_STANDBY);
	}
	if (order->uses_archive)
		(void) pgraft_remove_marker(PGRAFT_MARKER_ARCHIVE_CLOSED);
	else if (RecoveryInProgress() &&
			 (order->upstream != 0 || HotStandbyActive() || pgraft_awaits_promotion() || has_replay_stalled()))
		(void) pgraft_set_marker(PGRAFT_MARKER_ARCHIVE_CLOSED);
	if (!is_in_force && GetRecoveryState() != RECOVERY_STATE_DONE)
		role_writes++;
	last_role = *order;
	if (!write_role(order, &has_changed))
		refuse(seen, "cannot write postgresql.auto.conf");
	else if (has_changed && kill(PostmasterPid, SIGHUP) != 0)
		refuse(seen, "cannot reload the configuration");
}

/*
 * Undoes, after a reload, what ALTER SYSTEM has done to a primary's role.  A standby gets its
 * role again from the core, which sees that it has no WAL receiver.  A failure here does not
 * end the permit, because the gate waits for the standbys whatever the settings say.
 */
void
pgraft_restore_role(void)
{
	bool		has_changed = false;

	if (!pgraft_manage_replication || last_role.upstream != pgraft_node_id ||
		(strcmp(pgraft_role, role_text(&last_role)) == 0 &&
		 strcmp(SyncRepStandbyNames, standby_names(&last_role)) == 0))
		return;
	if (!write_role(&last_role, &has_changed))
		ereport(LOG, (errmsg("pgraft: could not put the primary's settings back into postgresql.auto.conf: %m")));
	else if (has_changed && kill(PostmasterPid, SIGHUP) == 0)
		ereport(LOG,
				(errmsg("pgraft: [9] the primary's settings were changed, and are put back"),
				 errhint("Use pgraft_configure_failover() instead of \"synchronous_standby_names\".")));
}

static void
promote(PgraftDatabase *seen)
{
	/*
	 * restore.sh takes the marker without the file "promote" for a promotion under way.  So
	 * that file is created first, and not again once PostgreSQL has removed it.
	 */
	pgraft_note_promotion();
	if (PromoteIsTriggered() && pgraft_has_marker(PGRAFT_MARKER_PROMOTED))
		return;

	if (!pgraft_create_unflushed(PROMOTE_FILE) || !pgraft_set_marker(PGRAFT_MARKER_PROMOTED) ||
		kill(PostmasterPid, SIGUSR1) != 0)
		refuse(seen, "cannot promote the server");
}

/* Prepares the restart as a standby.  That restart does not read the settings again. */
static void
prepare_standby(const PgraftOrder *order, PgraftDatabase *seen)
{
	TimeLineID	timeline;
	XLogRecPtr	replayed = GetXLogReplayRecPtr(&timeline);

	if (!restart_after_crash)
	{
		seen->status = PGRAFT_WRONG_STATE;
		strlcpy(seen->error, "restart_after_crash is off, so this server cannot become a standby automatically",
				sizeof(seen->error));
		return;
	}

	/* A file that an earlier promotion has left would promote the standby. */
	(void) pgraft_remove_file(PROMOTE_FILE);
	if (order->join != PGRAFT_JOIN_FOLLOW)
	{
		pgraft_set_unarchived_aside();
		if (!pgraft_plan_rejoin(order->join, order->epoch, order->conninfo))
			refuse(seen, "cannot write to pgraft.data_dir");
		return;
	}

	/*
	 * A record is cut off only where replay was seen to wait; elsewhere the rest of the
	 * record is there.
	 */
	if (GetRecoveryState() == RECOVERY_STATE_ARCHIVE && pgraft_is_torn(replayed, timeline, false) &&
		!pgraft_cut_torn_record(replayed, timeline))
		refuse(seen, "cannot cut off a torn record");
	else if (!pgraft_create_empty("standby.signal"))
		refuse(seen, "cannot write standby.signal");
}

static void
attempt(void (*work) (void *), const PgraftOrder *order, PgraftDatabase *seen)
{
	ErrorData  *error = pgraft_attempt(work, &(Call) {order, seen});

	if (error == NULL)
		return;
	seen->status = PGRAFT_IO_ERROR;
	strlcpy(seen->error, pgraft_make_printable(error->message), sizeof(seen->error));
}

static void
prepare_join(void *argument)
{
	Call	   *call = argument;

	if (pgraft_may_rejoin(call->order, call->seen))
		prepare_standby(call->order, call->seen);
}

/*
 * Whether the server is ready to restart as a standby; if not, the reason is in *seen.
 */
bool
pgraft_prepare_join(const PgraftOrder *order, PgraftDatabase *seen)
{
	MemoryContext scratch = AllocSetContextCreate(CurrentMemoryContext, "pgraft join", ALLOCSET_SMALL_SIZES);
	MemoryContext caller = MemoryContextSwitchTo(scratch);

	attempt(prepare_join, order, seen);
	MemoryContextSwitchTo(caller);
	MemoryContextDelete(scratch);
	return seen->status == PGRAFT_OK;
}

static void
begin_order(void *argument)
{
	const PgraftOrder *order = ((Call *) argument)->order;
	PgraftDatabase *seen = ((Call *) argument)->seen;

	switch ((PgraftOrderCode) order->code)
	{
		case PGRAFT_ORDER_SET_ROLE:
			set_role(order, seen);
			break;
		case PGRAFT_ORDER_SET_TOKENS:
			pgraft_set_tokens(order);
			break;
		case PGRAFT_ORDER_PROMOTE:
			promote(seen);
			break;
		case PGRAFT_ORDER_END_SESSIONS:
			(void) pgraft_signal_sessions(SIGTERM);
			break;
		case PGRAFT_ORDER_KEEP_SESSIONS:
			pgraft_keep_sessions();
			break;
		case PGRAFT_ORDER_END_KEPT_SESSIONS:
			pgraft_end_kept_sessions(order->needed);
			break;
		case PGRAFT_ORDER_APPLY_SETTINGS:
			pgraft_apply_settings(order);
			break;
		case PGRAFT_ORDER_TRY_LOGIN_RULES:
			pgraft_try_login_rules(seen);
			break;
		case PGRAFT_ORDER_RELOAD:
			if (kill(PostmasterPid, SIGHUP) != 0)
				refuse(seen, "cannot reload the configuration");
			break;
		case PGRAFT_ORDER_DRAIN:
			pg_atomic_write_u64(&pgraft_shared()->poolers.leaving_until_ms, (uint64) pgraft_boot_ms() + DRAIN_MS);
			break;
		case PGRAFT_ORDER_LOOK:
		case PGRAFT_ORDER_JOIN:
		case PGRAFT_ORDER_CHECK_UPSTREAMS:
			break;
	}
}

/*
 * Begins what the order says, does the upkeep, and reads the state.
 */
void
pgraft_execute_order(const PgraftOrder *order, PgraftDatabase *seen)
{
	MemoryContext scratch = AllocSetContextCreate(CurrentMemoryContext, "pgraft order",
												  ALLOCSET_SMALL_SIZES);
	MemoryContext caller = MemoryContextSwitchTo(scratch);
	RecoveryState state;

	memset(seen, 0, sizeof(*seen));
	attempt(begin_order, order, seen);
	state = GetRecoveryState();
	pgraft_do_upkeep(state);
	pgraft_look_at_database(state, seen);
	MemoryContextSwitchTo(caller);
	MemoryContextDelete(scratch);
}
