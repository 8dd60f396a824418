/*
 * rejoin.c
 *	  Makes a server whose WAL has diverged a standby again, without a supervisor.
 *
 * pg_rewind needs a data directory that nobody uses.  When the worker ends with
 * status 2, the postmaster ends all its children and is about to start them again;
 * in between it calls on_crash_restart().  If there is a task, that replaces the
 * postmaster by a new one: the same process, so that systemd, a container or pg_ctl
 * see no change.  The new one finds the task before it has opened a port, carries it
 * out, and replaces itself once more, because it had read settings and control file
 * before.
 *
 * The task is a file in data_dir, which outlives whatever happens on the way: any
 * later start goes on with it, from the stage that the file names.
 *
 * Why it is hard: up to PostgreSQL 15 the callback runs inside a signal handler.
 *
 * Threading: the postmaster, which has no children and no other thread then.
 *
 * On failure: tried again every second until it succeeds or somebody stops the
 * server; a diverged server must not come up in any other way.
 */
#include "rejoin/rejoin.h"

#include <dirent.h>
#include <fcntl.h>
#include <signal.h>
#include <unistd.h>

#include "catalog/pg_control.h"
#include "common/controldata_utils.h"
#include "libpq/pqsignal.h"
#include "postmaster/syslogger.h"
#include "storage/fd.h"

#define RECORD "database"
#define RESTORED "restored"
#define TASK "rejoin"
#define OUTPUT "rejoin.log"

/* A source that is gone must not hold this server up for hours. */
#define SOURCE_LIMITS "connect_timeout=5 keepalives_idle=5 keepalives_interval=2 keepalives_count=3 tcp_user_timeout=10000"

#define RETRY_US 1000000L
#define MOST_TRIES 5

/* As in the file. */
static const char *const stage_names[] = {"rewind", "aside", "clone", "place"};

typedef struct Task
{
	PgraftStage stage;
	char		source[PGRAFT_CONNINFO_BYTES];
} Task;

static shmem_startup_hook_type previous_startup_hook = NULL;

static bool
read_task(Task *task)
{
	char		text[sizeof(Task)];
	char		stage[16];
	ssize_t		size;
	int			fd = open(pgraft_in_data_dir(TASK), O_RDONLY | O_CLOEXEC);

	if (fd < 0)
		return false;
	size = read(fd, text, sizeof(text) - 1);
	close(fd);
	text[Max(size, 0)] = '\0';
	if (sscanf(text, "%15s %2047[^\n]", stage, task->source) != 2)
		return false;
	for (size_t i = 0; i < lengthof(stage_names); i++)
		if (strcmp(stage, stage_names[i]) == 0)
		{
			task->stage = (PgraftStage) i;
			return true;
		}
	return false;
}

/* There as a whole or not at all, also after a power failure. */
static bool
write_task(PgraftStage stage, const char *source)
{
	char	   *path = pgraft_in_data_dir(TASK);
	char	   *fresh = pgraft_in_data_dir(TASK ".new");
	char	   *text = psprintf("%s %s\n", stage_names[stage], source);
	int			fd = open(fresh, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
	bool		is_written = fd >= 0 && write(fd, text, strlen(text)) == (ssize_t) strlen(text) &&
		pg_fsync(fd) == 0;

	return (fd < 0 || close(fd) == 0) && is_written && durable_rename(fresh, path, LOG) == 0;
}

/*
 * To be called before the worker ends with status 2.  The name tells the source which
 * epoch's primary is meant; see standbys.c.
 */
bool
pgraft_plan_rejoin(int32 join, int64 epoch, const char *source)
{
	return write_task(join == PGRAFT_JOIN_CLONE ? PGRAFT_STAGE_CLONE : PGRAFT_STAGE_DRY_RUN,
					  psprintf(SOURCE_LIMITS " %s application_name=" PGRAFT_COPY_NAME, source,
							   (unsigned long long) epoch));
}

/* Signals are blocked, so a request to stop is seen as pending. */
static void
pause_or_stop(void)
{
	sigset_t	pending;

	pg_usleep(RETRY_US);
	(void) sigpending(&pending);
	if (sigismember(&pending, SIGTERM) || sigismember(&pending, SIGINT) ||
		sigismember(&pending, SIGQUIT))
		ereport(FATAL,
				(errmsg("pgraft: stopped while converting this server to a standby"),
				 errhint("The next start continues the conversion.")));
}

static bool
make_standby_signal(void)
{
	int			fd = open("standby.signal", O_RDONLY | O_CREAT | O_CLOEXEC, 0600);

	return fd >= 0 && close(fd) == 0;
}

static PgraftStage
carry_out_stage(const Task *task)
{
	switch (task->stage)
	{
		case PGRAFT_STAGE_DRY_RUN:
			return pgraft_prepare_rewind(task->source);
		case PGRAFT_STAGE_REWIND:
			/* A rewind that is cut short cannot be repeated. */
			if (!pgraft_exchange())
				return PGRAFT_STAGE_REWIND;
			sync();				/* data_dir may be on another disk */
			if (!write_task(PGRAFT_STAGE_CLONE, task->source))
				return PGRAFT_STAGE_REWIND;
			return pgraft_rewind(task->source);
		case PGRAFT_STAGE_CLONE:
			return pgraft_clone(task->source) ? PGRAFT_STAGE_PLACE : PGRAFT_STAGE_CLONE;
		case PGRAFT_STAGE_PLACE:
		case PGRAFT_STAGE_DONE:
			break;
	}
	return make_standby_signal() && pgraft_exchange() && pgraft_remove_old() ?
		PGRAFT_STAGE_DONE : PGRAFT_STAGE_PLACE;
}

/* Whether it has come to nothing, and this server can start as it is. */
static bool
is_unchanged(const Task *task)
{
	return task->stage == PGRAFT_STAGE_DRY_RUN ||
		(task->stage == PGRAFT_STAGE_CLONE && !pgraft_is_stub_data_dir());
}

/*
 * The data has the primary's timelines now, and the member remembers that.
 */
static void
finish_task(bool is_changed)
{
	const char *next = pgraft_in_data_dir(RECORD ".next");

	if ((is_changed ? rename(next, pgraft_in_data_dir(RECORD)) : unlink(next)) != 0 &&
		errno != ENOENT)
		ereport(FATAL, (errmsg("pgraft: could not write to pgraft.data_dir: %m")));
	sync();
	(void) durable_unlink(pgraft_in_data_dir(TASK), LOG);
}

/*
 * Returns once this data directory is one that can follow the primary; or if no
 * primary is there, so that the worker can learn of the next, and plan anew.
 */
static void
carry_out(Task *task)
{
	int			tries = 0;

	pgraft_lock_out_others();
	while (task->stage != PGRAFT_STAGE_DONE)
	{
		PgraftStage next;

		ereport(LOG,
				(errmsg("pgraft: making this server a standby (%s)", stage_names[task->stage])));
		next = carry_out_stage(task);
		if (next != task->stage && (next == PGRAFT_STAGE_DONE || write_task(next, task->source)))
		{
			task->stage = next;
			continue;
		}
		pause_or_stop();
		if (++tries >= MOST_TRIES && is_unchanged(task) && make_standby_signal())
		{
			finish_task(false);
			ereport(LOG, (errmsg("pgraft: this server is starting with its present data, to look for the primary")));
			return;
		}
	}
	finish_task(true);
	ereport(LOG, (errmsg("pgraft: this server can follow the primary now")));
}

/* The kernel still has the words that this process was started with. */
static void
read_own_command(char *words, size_t size, char **argv, int most)
{
	int			fd = open("/proc/self/cmdline", O_RDONLY | O_CLOEXEC);
	ssize_t		length = fd < 0 ? 0 : read(fd, words, size - 1);
	int			argc = 0;

	for (char *word = words; word < words + length && argc < most - 1; word += strlen(word) + 1)
		argv[argc++] = word;
	argv[argc] = NULL;

	/* PostgreSQL has changed its directory: "-D data" would miss now. */
	for (int i = 1; i < argc - 1; i++)
		if (strcmp(argv[i], "-D") == 0 && argv[i + 1][0] != '/')
			argv[i + 1] = DataDir;
}

/* Before PostgreSQL 16 even the listening sockets would be inherited. */
static void
close_files_on_exec(void)
{
	DIR		   *dir = opendir("/proc/self/fd");
	struct dirent *entry;

	while (dir != NULL && (entry = readdir(dir)) != NULL)
		if (atoi(entry->d_name) > STDERR_FILENO)
			(void) fcntl(atoi(entry->d_name), F_SETFD, FD_CLOEXEC);
}

/*
 * Replaces this postmaster by a new one with the same process id, arguments and
 * environment.  PostgreSQL accepts postmaster.pid, because it names itself.  The
 * caller has blocked signals: so they stay pending, and the new postmaster gets them.
 */
PGRAFT_NORETURN static void
replace_postmaster(void)
{
	static char words[32768];
	char	   *argv[512];

	read_own_command(words, sizeof(words), argv, lengthof(argv));

	/* stderr leads to the old logger, which it would keep alive beside the new one. */
	if (Logging_collector)
	{
		int			fd = open(pgraft_in_data_dir(OUTPUT), O_WRONLY | O_CREAT | O_APPEND, 0600);

		(void) dup2(fd, STDOUT_FILENO);
		(void) dup2(fd, STDERR_FILENO);
	}
	close_files_on_exec();
	execv(my_exec_path, argv);
	ereport(FATAL, (errmsg("pgraft: could not execute \"%s\": %m", my_exec_path)));
	pg_unreachable();
}

/*
 * After a crash a postmaster starts no worker before the data is consistent.  That of a
 * rewind or a copy may need WAL for it, and only the worker knows where the primary is.
 * A new postmaster starts it at once.
 */
static bool
needs_worker_to_recover(void)
{
	bool		is_crc_right;
	ControlFileData *control;
	bool		is_backup;

	if (!pgraft_manage_replication || access("standby.signal", F_OK) != 0)
		return false;
	control = get_controlfile(DataDir, &is_crc_right);
	is_backup = is_crc_right && !XLogRecPtrIsInvalid(control->backupStartPoint);
	pfree(control);
	return is_backup || access("backup_label", F_OK) == 0;
}

/*
 * on_shmem_exit callback.  A server that somebody stops is left alone.
 */
static void
on_crash_restart(int code, Datum arg)
{
	Task		task;

	if (proc_exit_inprogress ||
		!(read_task(&task) || needs_worker_to_recover() || pgraft_is_kept_on_timeline()))
		return;
	(void) sigprocmask(SIG_BLOCK, &BlockSig, NULL);
	replace_postmaster();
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
 * Without standby.signal a standby, or a backup of any server, would write WAL of its own
 * on the cluster's timeline, and nothing would tell it from the primary's.  Only the
 * server that was the primary itself may start as one.  An administrator's own recovery
 * to a point in time is left alone.
 */
static void
begin_as_standby(void)
{
	bool		was_primary = pgraft_was_primary_since(1) && access("backup_label", F_OK) != 0;

	if (!pgraft_manage_replication || !pgraft_has_role() || was_primary ||
		access("standby.signal", F_OK) == 0 || access("recovery.signal", F_OK) == 0)
		return;
	if (!make_standby_signal())
		ereport(FATAL, (errmsg("pgraft: could not create standby.signal: %m")));
	ereport(LOG,
			(errmsg("pgraft: starting this server as a standby"),
			 errdetail("Its data is a backup, or that of a standby."),
			 errhint("To start it as a server of its own, set \"pgraft.manage_replication\" to off, remove \"pgraft.role\" from postgresql.auto.conf, and remove standby.signal.")));
}

/* A rewind, and a copy that pgraft has just made, lose no acknowledged commit. */
static bool
is_restored(void)
{
	char		label[4096] = {0};
	int			fd = open("backup_label", O_RDONLY | O_CLOEXEC);
	ssize_t		size;

	if (fd < 0)
		return false;
	size = read(fd, label, sizeof(label) - 1);
	close(fd);
	return size < 0 || (strstr(label, "\nBACKUP METHOD: pg_rewind\n") == NULL &&
						strstr(label, "\nLABEL: " PGRAFT_CLONE_LABEL "\n") == NULL);
}

/*
 * The cluster counts on commits that this member had, and a backup lacks.  Recovery
 * removes backup_label, so a file in data_dir says it until the member has caught up.
 */
static void
remember_restore(void)
{
	int			fd;

	if (access(pgraft_in_data_dir(RECORD), F_OK) != 0 || !is_restored())
		return;
	fd = open(pgraft_in_data_dir(RESTORED), O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
	if (fd < 0 || pg_fsync(fd) != 0 || close(fd) != 0)
		ereport(FATAL, (errmsg("pgraft: could not write to pgraft.data_dir: %m")));
	fsync_fname(pgraft_data_dir_path(), true);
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
		replace_postmaster();
	}
	remember_restore();
	begin_as_standby();
	previous_startup_hook = shmem_startup_hook;
	shmem_startup_hook = at_shmem_startup;
}
