/*
 * rejoin.c
 *	  Makes a server whose WAL has diverged a standby again, without a supervisor.
 *
 * pg_rewind needs a data directory that nobody uses.  When the worker ends with status 2, the
 * postmaster ends all its children and is about to start them again; in between it is
 * replaced by a new one (replication/crash_restart.c).  The new postmaster finds the task
 * before it has opened a port, has the program pgraft carry it out (src/PgRaft.Cli/Data/Copy),
 * and replaces itself once more, because it had read settings and control file before.
 *
 * The task is a file in data_dir, which outlives whatever happens on the way: any later start
 * continues it, from the stage that the file names.
 *
 * Threading: the postmaster, which has no children and no other thread then.
 *
 * On failure: while the old data is in place the task is given up, so that the member votes
 * again and can show the reason.  After that it is tried until it succeeds or a user stops
 * the server.
 */
#include "rejoin/rejoin.h"

#include <signal.h>
#include <sys/stat.h>
#include <time.h>

#include "access/xlog.h"
#include "catalog/catversion.h"
#include "common/hashfn.h"
#include "common/relpath.h"
#include "libpq/pqsignal.h"
#include "utils/memutils.h"

/* A source that is gone must not hold this server up for hours. */
#define SOURCE_LIMITS "connect_timeout=5 keepalives_idle=5 keepalives_interval=2 keepalives_count=3 tcp_user_timeout=10000"

#define MOST_TRIES 5
#define CHECK_AGAIN_MS 2000

/*
 * After a failure that would repeat itself, the member stays in the cluster so long before it
 * retries.
 */
#define HOLD_S 30

typedef struct Task
{
	char	   *stage;
	char	   *source;
} Task;

/* A task that cannot be read stops the start, because the data may be half replaced. */
static bool
read_task(Task *task)
{
	static const char *const stages[] = {"rewind", "aside", "clone", "place"};
	char	   *text = pgraft_read_marker(PGRAFT_MARKER_REJOIN);
	char	   *stage = strsep(&text, " ");

	if (!pgraft_has_marker(PGRAFT_MARKER_REJOIN))
		return false;
	for (size_t i = 0; i < lengthof(stages) && text != NULL; i++)
		if (strcmp(stage, stages[i]) == 0)
		{
			*task = (Task) {.stage = stage, .source = pchomp(text)};
			return true;
		}
	ereport(FATAL,
			(errcode(ERRCODE_DATA_CORRUPTED),
			 errmsg("pgraft: could not read the task in \"%s\"", pgraft_marker_path(PGRAFT_MARKER_REJOIN)),
			 errdetail("This server was being rewound or copied, and its data may be incomplete."),
			 errhint("Replace the data by a base backup of the primary, and remove that file.")));
	return false;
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

/*
 * Returns why the last task was given up, if that was recently and with the same source; else
 * NULL.
 */
static char *
recent_failure(const char *source)
{
	char	   *path = pgraft_marker_path(PGRAFT_MARKER_REJOIN_FAILED);
	char	   *text = pgraft_read_text(path);
	struct stat st;

	if (text == NULL || stat(path, &st) != 0 || labs(time(NULL) - st.st_mtime) >= HOLD_S ||
		strtoul(text, &text, 10) != hash_of(source) || *text != ' ')
		return NULL;
	return pchomp(text + 1);
}

static List *
arguments_for(char *action)
{
	char	   *bindir = pstrdup(my_exec_path);
	List	   *words = list_make3("for-server", PGRAFT_PROGRAM_INTERFACE, action);

	get_parent_directory(bindir);
	words = lappend(words, psprintf("bindir=%s", bindir));
	words = lappend(words, psprintf("data_directory=%s", DataDir));
	words = lappend(words, psprintf("config_file=%s", ConfigFileName));
	words = lappend(words, psprintf("data_dir=%s", pgraft_data_dir_path()));
	words = lappend(words, psprintf("node_id=%d", pgraft_node_id));
	words = lappend(words, psprintf("postmaster=%d", (int) PostmasterPid));
	words = lappend(words, "major=" PG_MAJORVERSION);
	words = lappend(words, "tablespace_entry=" TABLESPACE_VERSION_DIRECTORY);
	words = lappend(words, GetConfigOption("restore_command", false, false)[0] != '\0' ? "restores=on" : "restores=off");
	return list_concat(words, pgraft_command_line_settings());
}

/*
 * Runs the program, and returns false if that fails. *refusal says why the data is not
 * replaced, or is empty.  The worker only has it check (is_check); the postmaster has it
 * carry out the task.
 */
static bool
ask_program(bool is_check, char **refusal)
{
	PgraftProgram program = {
		.name = "pgraft", .path = pgraft_program_path(), .output = makeStringInfo(),
		.arguments = arguments_for(is_check ? "check" : "rejoin"),
		.environment = list_make1(psprintf("PGRAFT_CLONE_COMMAND=%s", pgraft_clone_command)),
		.must_finish = is_check, .keeps_error = is_check
	};
	bool		is_done;

	if (!pgraft_has_program())
	{
		*refusal = psprintf("the program %s, which rewinds and copies, cannot be run: %s; install it with the extension",
							program.path, strerror(errno));
		return false;
	}
	(void) pgraft_take_error();
	is_done = pgraft_run_program(&program);
	*refusal = is_done ? pgraft_make_printable(program.output->data) :
		psprintf("the program %s has failed: %s", program.path, pgraft_take_error());
	return is_done;
}

/*
 * Returns why the data cannot be replaced, or NULL.  An obstacle is remembered for a while,
 * because the core repeats a refused order several times a second.
 */
static const char *
find_obstacle(void)
{
	static char known[sizeof(((PgraftDatabase *) NULL)->error)];
	static int64 until_ms = 0;
	char	   *refusal;

	if (known[0] == '\0' || pgraft_boot_ms() >= until_ms)
	{
		(void) ask_program(true, &refusal);
		strlcpy(known, pgraft_make_printable(refusal), sizeof(known));
		until_ms = pgraft_boot_ms() + CHECK_AGAIN_MS;
	}
	return known[0] == '\0' ? NULL : known;
}

/*
 * The worker calls this before it prepares the restart.  If it returns false, "server" has
 * the reason, which the member shows.
 */
bool
pgraft_may_rejoin(const PgraftOrder *order, PgraftDatabase *server)
{
	const char *refusal = NULL;

	if (order->join != PGRAFT_JOIN_FOLLOW &&
		(refusal = recent_failure(source_of(order->epoch, order->conninfo))) == NULL)
		refusal = find_obstacle();
	if (refusal != NULL)
	{
		server->status = PGRAFT_WRONG_STATE;
		strlcpy(server->error, refusal, sizeof(server->error));
	}
	return refusal == NULL;
}

/*
 * To be called before the worker ends with status 2.
 */
bool
pgraft_plan_rejoin(int32 join, int64 epoch, const char *source)
{
	return pgraft_write_marker(PGRAFT_MARKER_REJOIN,
							   psprintf("%s %s\n", join == PGRAFT_JOIN_CLONE ? "clone" : "rewind",
										source_of(epoch, source)));
}

/*
 * Whether the old data is in place, so that this server can start as it is.  The stub that
 * stands in for the data during a copy has no pg_xact.
 */
static bool
is_unchanged(const Task *task)
{
	return strcmp(task->stage, "rewind") == 0 ||
		(strcmp(task->stage, "clone") == 0 && pgraft_exists("pg_xact"));
}

/* The task is removed first, because the next record means nothing without it. */
static bool
end_task(void)
{
	return pgraft_remove_marker(PGRAFT_MARKER_REJOIN) && pgraft_remove_marker(PGRAFT_MARKER_NEXT_RECORD);
}

static bool
give_up(const Task *task, char *refusal)
{
	if (!pgraft_create_empty("standby.signal") || !end_task())
		return false;
	if (refusal[0] != '\0')
		(void) pgraft_write_marker(PGRAFT_MARKER_REJOIN_FAILED,
								   psprintf("%u %s\n", hash_of(task->source), pgraft_make_printable(refusal)));
	ereport(LOG, (errmsg("pgraft: this server is starting with its present data, to look for the primary")));
	return true;
}

/*
 * Runs the program once; returns false when the task is over.  The program itself repeats
 * what fails.  It ends successfully when it has removed the task, or wants the task to be
 * given up.
 */
static bool
run_task(int *failures)
{
	char	   *refusal;
	bool		is_in_order = ask_program(false, &refusal);
	Task		task;

	if (!read_task(&task))
		return false;
	if (!is_in_order)
		ereport(LOG, (errmsg("pgraft: this server's data was not replaced: %s", refusal)));
	if ((is_in_order || ++*failures >= MOST_TRIES) && is_unchanged(&task) && give_up(&task, refusal))
		return false;
	pgraft_pause(1);
	return true;
}

/*
 * Returns once this data directory can follow the primary.  It also returns if there is no
 * primary, so that the worker can learn of the next one and plan again.
 */
static void
carry_out(void)
{
	MemoryContext scratch = AllocSetContextCreate(CurrentMemoryContext, "pgraft rejoin", ALLOCSET_DEFAULT_SIZES);
	MemoryContext caller;
	int			failures = 0;

	pgraft_lock_out_others();
	if (pgraft_is_other_database() || pgraft_is_recovered())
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
	while (run_task(&failures))
		MemoryContextReset(scratch);
	MemoryContextSwitchTo(caller);
}

/* The postmaster calls this once the settings are known. */
void
pgraft_rejoin_at_start(void)
{
	Task		task;

	if (read_task(&task))
	{
		(void) sigprocmask(SIG_BLOCK, &BlockSig, NULL);
		carry_out();
		pgraft_replace_postmaster();
	}
	pgraft_check_restored_data();
}
