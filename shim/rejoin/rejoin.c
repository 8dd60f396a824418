/*
 * rejoin.c
 *	  Makes a server whose WAL has diverged a standby again, without a supervisor.
 *
 * pg_rewind needs a data directory that nobody uses.  When the worker ends with
 * status 2, the postmaster ends all its children and is about to start them again;
 * in between it calls on_crash_restart(), which replaces it by a new one.  That finds
 * the task before it has opened a port, carries it out, and replaces itself once more,
 * because it had read settings and control file before.
 *
 * The task is a file in data_dir, which outlives whatever happens on the way: any
 * later start goes on with it, from the stage that the file names.
 *
 * Why it is hard: up to PostgreSQL 15 the callback runs inside a signal handler.
 *
 * Threading: the postmaster, which has no children and no other thread then.
 *
 * On failure: while the old data is in place the task is given up, so that the member
 * votes again and can show the reason.  After that it is tried until it succeeds or
 * somebody stops the server.
 */
#include "rejoin/rejoin.h"

#include <signal.h>
#include <sys/stat.h>
#include <time.h>

#include "common/hashfn.h"
#include "libpq/pqsignal.h"
#include "storage/fd.h"
#include "utils/memutils.h"

#define TASK "rejoin"
#define FAILURE "rejoin.failed"

/* Release 1.1 listed the old data's places there. */
#define OBSOLETE_PLACES "rejoin.used"

/* A source that is gone must not hold this server up for hours. */
#define SOURCE_LIMITS "connect_timeout=5 keepalives_idle=5 keepalives_interval=2 keepalives_count=3 tcp_user_timeout=10000"

#define MOST_TRIES 5
#define CONFIGURATION_PAUSE_S 5
#define LONGEST_PAUSE_S 60

/* After a failure that will happen again the member stays in the cluster for so long. */
#define HOLD_S 30

/* As in the file. */
static const char *const stage_names[] = {"rewind", "aside", "clone", "place"};

typedef struct Task
{
	PgraftStage stage;
	char	   *source;
	int			failed_copies;
	char	   *refusal;		/* why the last try has failed, if the next will too */
} Task;

static shmem_startup_hook_type previous_startup_hook = NULL;

/* One that cannot be read is not taken for none: the data may be half replaced. */
static bool
read_task(Task *task)
{
	char	   *path = pgraft_in_data_dir(TASK);
	char	   *text = pgraft_read_text(path);
	char	   *stage = strsep(&text, " ");

	if (!pgraft_exists(path))
		return false;
	for (size_t i = 0; i < lengthof(stage_names) && text != NULL; i++)
		if (strcmp(stage, stage_names[i]) == 0)
		{
			*task = (Task) {.stage = (PgraftStage) i, .source = pchomp(text)};
			return true;
		}
	ereport(FATAL,
			(errcode(ERRCODE_DATA_CORRUPTED),
			 errmsg("pgraft: could not read the task in \"%s\"", path),
			 errdetail("This server was being rewound or copied, and its data may be incomplete."),
			 errhint("Replace the data by a base backup of the primary, and remove that file.")));
	return false;
}

static bool
write_task(PgraftStage stage, const char *source)
{
	return pgraft_write_text(pgraft_in_data_dir(TASK), psprintf("%s %s\n", stage_names[stage], source));
}

/* The name tells the source which epoch's primary is meant; see standbys.c. */
static char *
source_of(int64 epoch, const char *conninfo)
{
	return psprintf(SOURCE_LIMITS " %s application_name=" PGRAFT_COPY_NAME, conninfo, (unsigned long long) epoch);
}

static uint32
hash_of(const char *source)
{
	return hash_bytes((const unsigned char *) source, (int) strlen(source));
}

/* Why the last task was given up, if that was a moment ago and it had the same source. */
static char *
recent_failure(const char *source)
{
	char	   *path = pgraft_in_data_dir(FAILURE);
	char	   *text = pgraft_read_text(path);
	struct stat st;

	if (text == NULL || stat(path, &st) != 0 || labs(time(NULL) - st.st_mtime) >= HOLD_S ||
		strtoul(text, &text, 10) != hash_of(source) || *text != ' ')
		return NULL;
	return pchomp(text + 1);
}

/*
 * In the worker, before it prepares the restart.  False with the reason, which the member shows.
 */
bool
pgraft_may_rejoin(const PgraftOrder *order, PgraftDatabase *server)
{
	MemoryContext scratch = AllocSetContextCreate(CurrentMemoryContext, "pgraft rejoin", ALLOCSET_SMALL_SIZES);
	MemoryContext caller = MemoryContextSwitchTo(scratch);
	const char *refusal = NULL;

	if (order->join != PGRAFT_JOIN_FOLLOW && (refusal = pgraft_check_layout()) == NULL)
		refusal = recent_failure(source_of(order->epoch, order->conninfo));
	if (refusal != NULL)
	{
		server->status = PGRAFT_WRONG_STATE;
		strlcpy(server->error, refusal, sizeof(server->error));
	}
	MemoryContextSwitchTo(caller);
	MemoryContextDelete(scratch);
	return refusal == NULL;
}

/*
 * To be called before the worker ends with status 2.
 */
bool
pgraft_plan_rejoin(int32 join, int64 epoch, const char *source)
{
	return write_task(join == PGRAFT_JOIN_CLONE ? PGRAFT_STAGE_CLONE : PGRAFT_STAGE_DRY_RUN,
					  source_of(epoch, source));
}

/* Whether the old data is in place, and this server can start as it is. */
static bool
is_unchanged(const Task *task)
{
	return task->stage == PGRAFT_STAGE_DRY_RUN ||
		(task->stage == PGRAFT_STAGE_CLONE && !pgraft_is_stub_data_dir());
}

/* A rewind that is cut short cannot be repeated, so the file says "clone" before it begins. */
static PgraftStage
set_aside_and_rewind(Task *task, const PgraftSource *source)
{
	if (!pgraft_exchange() || !write_task(PGRAFT_STAGE_CLONE, task->source))
		return PGRAFT_STAGE_REWIND;
	task->stage = PGRAFT_STAGE_CLONE;
	return pgraft_rewind(source) ? PGRAFT_STAGE_PLACE : PGRAFT_STAGE_CLONE;
}

static PgraftStage
clone_or_count(Task *task, const PgraftSource *source)
{
	char	   *error;

	(void) pgraft_take_error();
	if (pgraft_clone(source))
		return PGRAFT_STAGE_PLACE;
	error = pgraft_take_error();
	if (++task->failed_copies > 1)
		task->refusal = psprintf("the primary's data could not be copied: %s%s",
								 error[0] != '\0' ? error : "see the server's log",
								 pgraft_exists(PGRAFT_ASIDE) ?
								 "; if there is no room, remove " PGRAFT_ASIDE " in the data directory" : "");
	return PGRAFT_STAGE_CLONE;
}

/* The data has the primary's timelines now, and the member remembers that. */
static bool
put_in_place(void)
{
	char	   *next = pgraft_in_data_dir(PGRAFT_NEXT_RECORD);

	return pgraft_create_empty("standby.signal") && pgraft_forget_wal_mark() && pgraft_exchange() &&
		pgraft_remove_leftovers() && pgraft_remove_tree(pgraft_in_data_dir(OBSOLETE_PLACES)) &&
		(!pgraft_exists(next) || durable_rename(next, pgraft_in_data_dir(PGRAFT_RECORD), LOG) == 0);
}

/* Returns the next stage; the same if this one has failed. */
static PgraftStage
carry_out_stage(Task *task)
{
	PgraftSource *source;

	task->refusal = is_unchanged(task) ? pgraft_check_layout() : NULL;
	if (task->refusal != NULL)
		return task->stage;
	if (task->stage == PGRAFT_STAGE_PLACE)
		return put_in_place() ? PGRAFT_STAGE_DONE : PGRAFT_STAGE_PLACE;
	source = pgraft_find_source(task->source, !is_unchanged(task), &task->refusal);

	/* Unless the data was being set aside before a crash, it is still in place. */
	if (source == NULL)
		return task->stage == PGRAFT_STAGE_REWIND && !pgraft_exists(PGRAFT_OLD) ?
			PGRAFT_STAGE_DRY_RUN : task->stage;
	if (task->stage == PGRAFT_STAGE_DRY_RUN)
		return pgraft_prepare_rewind(source);
	return task->stage == PGRAFT_STAGE_REWIND ? set_aside_and_rewind(task, source) :
		clone_or_count(task, source);
}

/* Without the task the next record means nothing. */
static bool
end_task(void)
{
	return durable_unlink(pgraft_in_data_dir(TASK), LOG) == 0 &&
		pgraft_remove_tree(pgraft_in_data_dir(PGRAFT_NEXT_RECORD));
}

static bool
give_up(const Task *task)
{
	if (!pgraft_create_empty("standby.signal") || !end_task())
		return false;
	(void) (pgraft_empty_places(PGRAFT_COPY) && pgraft_remove_tree(PGRAFT_COPY));
	if (task->refusal != NULL)
		(void) pgraft_write_text(pgraft_in_data_dir(FAILURE),
								 psprintf("%u %s\n", hash_of(task->source), task->refusal));
	ereport(LOG, (errmsg("pgraft: this server is starting with its present data, to look for the primary")));
	return true;
}

/* One try of one stage; false = the task is over. */
static bool
take_step(Task *task, int *failures)
{
	PgraftStage next;

	pgraft_exit_if_stopped();
	ereport(LOG, (errmsg("pgraft: making this server a standby (%s)", stage_names[task->stage])));
	next = carry_out_stage(task);
	if (next == PGRAFT_STAGE_DONE && pgraft_remove_tree(pgraft_in_data_dir(FAILURE)) && end_task())
	{
		ereport(LOG, (errmsg("pgraft: this server can follow the primary now")));
		return false;
	}
	if (next != task->stage && next != PGRAFT_STAGE_DONE && write_task(next, task->source))
	{
		task->stage = next;
		return true;
	}
	if (task->refusal != NULL)
		ereport(LOG, (errmsg("pgraft: this server's data was not replaced: %s", task->refusal)));
	if ((++*failures >= MOST_TRIES || task->refusal != NULL) && is_unchanged(task) && give_up(task))
		return false;

	/* Each copy is a load on the primary, and a question is not. */
	pgraft_pause(Min(1 << Min(Max(task->failed_copies - 1, 0), 16), LONGEST_PAUSE_S));
	return true;
}

/* Somebody has put another database here since the task was planned; that is never replaced. */
static bool
is_other_database(void)
{
	ControlFileData *control = pgraft_read_control(".");
	uint64		expected = pgraft_expected_identity().system_id;

	return control != NULL && expected != 0 && control->system_identifier != expected;
}

/*
 * Returns once this data directory is one that can follow the primary; or if no
 * primary is there, so that the worker can learn of the next, and plan anew.
 */
static void
carry_out(Task *task)
{
	MemoryContext scratch = AllocSetContextCreate(CurrentMemoryContext, "pgraft rejoin", ALLOCSET_DEFAULT_SIZES);
	MemoryContext caller;
	int			failures = 0;

	pgraft_lock_out_others();
	if (is_other_database() || pgraft_is_recovered())
	{
		ereport(LOG,
				(pgraft_is_recovered()
				 ? errmsg("pgraft: the data directory comes from a recovery now, and is left as it is")
				 : errmsg("pgraft: the data directory has another database cluster now, and is left as it is"),
				 errdetail("The rewind or copy that was begun is not continued.")));
		if (!end_task())
			ereport(FATAL, (errmsg("pgraft: could not write to pgraft.data_dir: %m")));
		return;
	}
	caller = MemoryContextSwitchTo(scratch);
	while (take_step(task, &failures))
		MemoryContextReset(scratch);
	MemoryContextSwitchTo(caller);
}

/*
 * on_shmem_exit callback.  A server that somebody stops is left alone.
 *
 * After a crash a postmaster starts no worker before a standby takes connections.  That may
 * need WAL from the primary, and only the worker knows where that is.  It also never again
 * starts workers of other extensions that have ended in order.  A new postmaster starts
 * them all at once.
 */
static void
on_crash_restart(int code, Datum arg)
{
	bool		has_task;
	sigset_t	before;

	if (proc_exit_inprogress)
		return;
	has_task = pgraft_exists(pgraft_in_data_dir(TASK));
	if (!has_task && !(pgraft_manage_replication && pgraft_exists("standby.signal")))
		return;
	(void) sigprocmask(SIG_BLOCK, &BlockSig, &before);
	while (!pgraft_settings_allow_start())
	{
		if (!has_task)
		{
			(void) sigprocmask(SIG_SETMASK, &before, NULL);
			return;
		}
		ereport(LOG,
				(errmsg("pgraft: this server waits to be rewound or copied, because it could not start with its configuration"),
				 errhint("Correct the error above. The server goes on by itself.")));
		pgraft_pause(CONFIGURATION_PAUSE_S);
	}
	pgraft_replace_postmaster();
}

/* Each new life of shared memory needs the callback anew. */
static void
at_shmem_startup(void)
{
	if (previous_startup_hook)
		previous_startup_hook();
	if (MyProcPid == PostmasterPid)
	{
		pgraft_prepare_standby_start();
		on_shmem_exit(on_crash_restart, (Datum) 0);
	}
}

/*
 * In the postmaster, once the settings are known.
 */
void
pgraft_rejoin_install(void)
{
	Task		task;

	if (read_task(&task))
	{
		(void) sigprocmask(SIG_BLOCK, &BlockSig, NULL);
		carry_out(&task);
		pgraft_replace_postmaster();
	}
	pgraft_check_restored_data();
	previous_startup_hook = shmem_startup_hook;
	shmem_startup_hook = at_shmem_startup;
}
