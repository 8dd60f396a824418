/*
 * pause.c
 *	  Stops a primary from writing WAL while it has no room for more (wal/backlog.c).
 *
 * Why it is hard: holding commits back would not do, because WAL is written before them, and
 * PostgreSQL has no hook where it is written.  So
 *
 * - statements that would write are refused.  An open transaction may still commit;
 * - while WAL still grows, the worker signals all sessions, and each one that is writing cancels its
 *   own statement.  The signal is SIGWINCH, which PostgreSQL does not use;
 * - autovacuum and subscriptions wait at their next commit, or they would start again and again;
 * - and archive_timeout is suspended, because each switch takes a whole segment (wal/commands.c).
 *
 * Reads write WAL too, for hint bits and pruning.  If that uses up the reserve, they are refused as
 * well.  The program's own sessions are exempt: they write little, and are the way out.
 *
 * Threading: backends and their signal handler, which only sets flags; the worker's main thread.
 *
 * On failure: the client gets SQLSTATE 53100.  If errors are not logged, a cancelled statement keeps
 * PostgreSQL's own message.
 */
#include "gate/gate.h"

#include "access/transam.h"
#include "access/xact.h"
#include "catalog/pg_class_d.h"
#include "executor/instrument.h"
#include "replication/logicalworker.h"
#include "storage/proc.h"
#include "storage/procarray.h"
#include "tcop/pquery.h"
#include "tcop/utility.h"
#include "utils/lsyscache.h"

#define MESSAGE "pgraft: writes are paused, because WAL that is not archived has nearly filled the disk"
#define ALSO_READS "Tables cannot be read on this server either, because that writes WAL too. Standbys still answer."
#define HINT "Writes resume when the archive works again; \"pgraft status\" shows why it fails. To accept a gap in the archive instead, set \"pgraft.archive_overflow\" to \"gap\"."

/* These functions of PostgreSQL write WAL although their statement is a SELECT. */
#define WRITING_FUNCTIONS \
	" nextval setval lo_creat lo_create lo_from_bytea lo_import lo_put lo_truncate lo_truncate64 lo_unlink lowrite" \
	" pg_logical_emit_message pg_switch_wal pg_create_restore_point pg_backup_start pg_start_backup" \
	" brin_summarize_new_values brin_summarize_range gin_clean_pending_list "

static emit_log_hook_type next_emit_log_hook = NULL;

/* Both are as of this session's last check during a pause. */
static volatile sig_atomic_t is_exempt = false;
static volatile sig_atomic_t is_cancelled = false;

static bool
is_all_paused(void)
{
	return pg_atomic_read_u32(&pgraft_gate->pause) == PGRAFT_PAUSE_ALL;
}

static void
refuse_if(bool would_write)
{
	is_cancelled = is_cancelled && QueryCancelPending;
	is_exempt = strncmp(application_name, "pgraft", strlen("pgraft")) == 0 && IsTransactionState() && superuser();
	if (would_write && !is_exempt)
		ereport(ERROR,
				(errcode(ERRCODE_DISK_FULL), errmsg(MESSAGE), is_all_paused() ? errdetail(ALSO_READS) : 0, errhint(HINT)));
}

static bool
reads_user_table(const PlannedStmt *plan)
{
	ListCell   *cell;

	foreach(cell, plan->rtable)
	{
		const RangeTblEntry *entry = lfirst(cell);

		if (entry->rtekind == RTE_RELATION && entry->relid >= FirstNormalObjectId && entry->relkind != RELKIND_VIEW)
			return true;
	}
	return false;
}

/* The statements that contain a query get their check when that starts. */
static bool
does_utility_write(Node *statement)
{
	switch (nodeTag(statement))
	{
		case T_AlterSystemStmt:
		case T_PrepareStmt:
			return false;
		case T_VacuumStmt:
		case T_ReindexStmt:
			return true;
		case T_CopyStmt:
			return ((CopyStmt *) statement)->is_from || (is_all_paused() && ((CopyStmt *) statement)->relation != NULL);
		default:
			return GetCommandLogLevel(statement) != LOGSTMT_ALL;
	}
}

/* The hooks call this and the next two only during a pause. */
void
pgraft_pause_statement(const PlannedStmt *plan)
{
	refuse_if(plan->commandType == CMD_UTILITY ? does_utility_write(plan->utilityStmt) :
			  plan->commandType != CMD_SELECT || plan->hasModifyingCTE || plan->rowMarks != NIL ||
			  (is_all_paused() && reads_user_table(plan)));
}

void
pgraft_pause_function(Oid function)
{
	char		word[NAMEDATALEN + 2];

	if (function >= FirstNormalObjectId || IsLogicalWorker())
		return;
	snprintf(word, sizeof(word), " %s ", get_func_name(function) ?: "");
	if (strstr(WRITING_FUNCTIONS, word) != NULL)
		refuse_if(true);
}

void
pgraft_await_end_of_pause(void)
{
	while (pgraft_is_paused())
		ConditionVariableSleep(&pgraft_gate->renewed, pgraft_permit_wait_event());
	ConditionVariableCancelSleep();
}

/* VACUUM and CREATE INDEX CONCURRENTLY write without a transaction ID. */
static bool
is_writer(void)
{
	CommandTag	tag = ActivePortal != NULL ? ActivePortal->commandTag : CMDTAG_UNKNOWN;

	return TransactionIdIsValid(MyProc->xid) || MyBackendType == B_AUTOVAC_WORKER ||
		tag == CMDTAG_VACUUM || tag == CMDTAG_CREATE_INDEX || tag == CMDTAG_REINDEX;
}

/* A subscription's worker is ended instead, because an error may disable its subscription. */
static void
on_signal(int signal)
{
	static uint64 seen_bytes = 0;
	int			saved_errno = errno;

	if (MyProc == NULL || !OidIsValid(MyDatabaseId) || !pgraft_is_paused() || pgWalUsage.wal_bytes == seen_bytes)
		return;
	seen_bytes = pgWalUsage.wal_bytes;
	if (is_exempt || pgraft_is_committing() || !(is_writer() || is_all_paused()))
		return;
	if (IsLogicalWorker())
		ProcDiePending = true;
	else
		QueryCancelPending = is_cancelled = true;
	InterruptPending = true;
	SetLatch(MyLatch);
	errno = saved_errno;
}

/* PostgreSQL would blame the user for the cancel.  The client gets the error after the log. */
static void
explain_cancel(ErrorData *error)
{
	if (is_cancelled && error->sqlerrcode == ERRCODE_QUERY_CANCELED && pgraft_is_paused())
	{
		is_cancelled = false;
		error->sqlerrcode = ERRCODE_DISK_FULL;
		error->message = pstrdup(MESSAGE);
		error->hint = pstrdup(HINT);
	}
	if (next_emit_log_hook != NULL)
		next_emit_log_hook(error);
}

/* The worker calls this again and again, so that it finds sessions that still write. */
void
pgraft_set_pause(PgraftPause pause)
{
	static XLogRecPtr signalled_at = InvalidXLogRecPtr;
	bool		was_paused = pg_atomic_exchange_u32(&pgraft_gate->pause, pause) != PGRAFT_PAUSE_NONE;

	if (was_paused != pgraft_is_paused())
	{
		if (was_paused)
			ereport(LOG, (errmsg("pgraft: writes are no longer paused")));
		else
			ereport(LOG, (errcode(ERRCODE_DISK_FULL), errmsg(MESSAGE), errhint(HINT)));
		pgraft_gate_tell();

		/* The reload suspends archive_timeout, or puts it back. */
		(void) kill(PostmasterPid, SIGHUP);
	}
	if (!pgraft_is_paused() || signalled_at == GetXLogInsertRecPtr())
		return;
	signalled_at = GetXLogInsertRecPtr();
	for (int i = 0; i < MaxBackends; i++)
	{
		PGPROC	   *proc = &ProcGlobal->allProcs[i];
		pid_t		pid = proc->pid;

		if (pid != 0 && OidIsValid(proc->databaseId) && BackendPidGetProc(pid) == proc)
			(void) kill(pid, SIGWINCH);
	}
}

/* The postmaster calls this; its children inherit the handler and the hook. */
void
pgraft_pause_install(void)
{
	struct sigaction action = {.sa_handler = on_signal, .sa_flags = SA_RESTART};

	if (!XLogArchivingActive())
		return;
	sigemptyset(&action.sa_mask);
	(void) sigaction(SIGWINCH, &action, NULL);
	next_emit_log_hook = emit_log_hook;
	emit_log_hook = explain_cancel;
}
