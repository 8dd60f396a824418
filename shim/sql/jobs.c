/*
 * jobs.c
 *	  Runs the program beside the server: regularly for this host's background jobs, and for a
 *	  task that a session asks for.
 *
 * Why a process: this work needs sessions in the databases, and other programs.  Only the program
 * knows the jobs, their schedules and their time limits (JobTable.cs).  The worker starts it again
 * while an earlier run is still busy, so that one slow job does not hold up the others.
 *
 * A task's request and answer go through files in memory.  No shell sees them, and no disk.
 *
 * Threading: the worker's main thread, which never waits for the program; or a backend, which waits
 * on its latch.
 *
 * On failure: the core reports a job that has not succeeded for too long.  A task's failure is
 * an error.
 */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE				/* memfd_create */
#endif
#include "sql/sql.h"

#include <signal.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "mb/pg_wchar.h"
#include "utils/builtins.h"
#include "utils/wait_event.h"

#define SHORT_PAUSE_MS 10000
#define USUAL_PAUSE_MS 30000
#define MOST_CHILDREN 4
#define POLL_MS 5
#define END_LIMIT_MS 2000
#define MOST_ANSWER_BYTES (1 << 20)

PG_FUNCTION_INFO_V1(pgraft_inspect_host);
PG_FUNCTION_INFO_V1(pgraft_answer_task);

/* A free place has 0.  A backend uses only the first. */
static pid_t children[MOST_CHILDREN];

/*
 * This is the before_shmem_exit callback.  It waits for the children, because in a container the
 * postmaster inherits orphans, and takes the death of one for a crash.  Only a disk that
 * hangs outlasts the wait.
 */
static void
end_children(int code, Datum arg)
{
	int64		end_ms = pgraft_boot_ms() + END_LIMIT_MS;

	for (pid_t *child = children; child < children + MOST_CHILDREN; child++)
	{
		if (*child != 0 && kill(-*child, SIGKILL) == 0)
			while (waitpid(*child, NULL, WNOHANG) == 0 && pgraft_boot_ms() < end_ms)
				(void) WaitLatch(NULL, WL_TIMEOUT | WL_POSTMASTER_DEATH, POLL_MS, PG_WAIT_EXTENSION);
		*child = 0;
	}
}

/* "word" and "files" may be NULL.  A failure sets errno. */
static bool
start(char *what, char *word, const int *files, pid_t *child)
{
	static bool has_callback = false;
	char	   *arguments[] = {
		pgraft_program_path(), "for-server", PGRAFT_PROGRAM_INTERFACE, what,
		psprintf("data_directory=%s", DataDir), psprintf("data_dir=%s", pgraft_data_dir_path()), word, NULL
	};

	if (!has_callback)
		before_shmem_exit(end_children, (Datum) 0);
	has_callback = true;
	if ((errno = pgraft_spawn_with(arguments, files, child)) != 0)
		*child = 0;
	return *child != 0;
}

static bool
has_ended(pid_t *child, int *status)
{
	*status = -1;
	if (waitpid(*child, status, WNOHANG) != 0)
		*child = 0;
	return *child == 0;
}

/*
 * This step of upkeep has the program run the jobs that are due.  After a start that is all of
 * them, and at once if the last inspection has left findings: the restart may have fixed them.
 */
void
pgraft_keep_jobs_running(void)
{
	static int64 due_ms = 0;
	static int64 started_ms = 0;
	int64		now_ms = pgraft_boot_ms();
	pid_t	   *unused = NULL;
	int			status;

	if (due_ms == 0)
		due_ms = now_ms + (pgraft_read_marker(PGRAFT_MARKER_INSPECTION)[0] != '\0' ? 0 : SHORT_PAUSE_MS);
	for (pid_t *child = children; child < children + MOST_CHILDREN; child++)
	{
		if (*child != 0 && has_ended(child, &status) && status == 0)
			due_ms = started_ms + USUAL_PAUSE_MS;
		if (*child == 0)
			unused = child;
	}
	if (unused == NULL || now_ms < due_ms || !pgraft_manage_replication ||
		(RecoveryInProgress() && !HotStandbyActive()))
		return;
	(void) start(started_ms == 0 ? "inspect" : "jobs", NULL, NULL, unused);
	started_ms = now_ms;
	due_ms = now_ms + SHORT_PAUSE_MS;
}

/* Returns the status of a backend's child.  If the statement is cancelled, the child ends too. */
static int
await_child(void)
{
	static int	status;

	PG_TRY();
	{
		while (!has_ended(children, &status))
		{
			(void) WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH, POLL_MS, PG_WAIT_EXTENSION);
			ResetLatch(MyLatch);
			CHECK_FOR_INTERRUPTS();
		}
	}
	PG_CATCH();
	{
		end_children(0, (Datum) 0);
		PG_RE_THROW();
	}
	PG_END_TRY();
	return status;
}

/* Returns whether the inspection was made.  The core has its findings then. */
Datum
pgraft_inspect_host(PG_FUNCTION_ARGS)
{
	int			status;
	PgraftRequest request;

	if (!pgraft_manage_replication || !pgraft_worker_answers(pgraft_worker_state(NULL)) ||
		!start("inspect", NULL, NULL, children))
		PG_RETURN_BOOL(false);
	status = await_child();
	pgraft_request_init(&request, PGRAFT_REQ_READ_INSPECTION, false, "read the inspection of this host");
	PG_RETURN_BOOL(pgraft_call_bool(&request) && status == 0);
}

/*
 * A task that fails prints a line for the message, one for the hint, and then the detail.  Each of
 * the program's exit codes has the SQLSTATE that a calling program turns back into it.
 */
static void
raise_failure(const char *task, int status, char *answer)
{
	int			code = WIFEXITED(status) ? WEXITSTATUS(status) : 1;
	char	   *message = strsep(&answer, "\n");
	char	   *hint = strsep(&answer, "\n");

	if (answer == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_EXTERNAL_ROUTINE_EXCEPTION),
				 errmsg("pgraft: the task \"%s\" has ended without an answer: %s", task, wait_result_to_str(status)),
				 errhint("See this server's log.")));
	ereport(ERROR,
			(errcode(code == 2 ? ERRCODE_INVALID_PARAMETER_VALUE :
					 code == 3 ? ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE :
					 code == 4 ? ERRCODE_CANNOT_CONNECT_NOW :
					 code == 5 ? ERRCODE_T_R_STATEMENT_COMPLETION_UNKNOWN : ERRCODE_EXTERNAL_ROUTINE_EXCEPTION),
			 errmsg("pgraft: %s", message),
			 answer[0] != '\0' ? errdetail("%s", answer) : 0,
			 hint[0] != '\0' ? errhint("%s", hint) : 0));
}

/* "files" become the program's standard input and output. */
static char *
run_task(const char *task, const char *request, const int *files)
{
	ssize_t		bytes = strlen(request);
	char	   *answer = palloc(MOST_ANSWER_BYTES + 1);
	int			status;

	if (files[0] < 0 || files[1] < 0 || pwrite(files[0], request, bytes, 0) != bytes ||
		!start("task", psprintf("name=%s", task), files, children))
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("pgraft: could not run \"%s\": %m", pgraft_program_path())));
	status = await_child();
	if ((bytes = pread(files[1], answer, MOST_ANSWER_BYTES, 0)) < 0)
		ereport(ERROR,
				(errcode_for_file_access(),
				 errmsg("pgraft: could not read the answer of the task \"%s\": %m", task)));
	answer[bytes] = '\0';
	answer = pg_any_to_server(answer, bytes, PG_UTF8);
	if (status != 0)
		raise_failure(task, status, answer);
	return answer;
}

Datum
pgraft_answer_task(PG_FUNCTION_ARGS)
{
	static char *answer;
	char	   *task = text_to_cstring(PG_GETARG_TEXT_PP(0));
	char	   *request = text_to_cstring(PG_GETARG_TEXT_PP(1));
	int			files[2];

	/* Default privileges may have granted this function.  Its callers are SECURITY DEFINER. */
	if (!superuser())
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("pgraft: only a superuser may run the program")));

	/* This raises an error unless the library is preloaded, and so has its settings. */
	(void) pgraft_worker_state(NULL);
	files[0] = memfd_create("request", MFD_CLOEXEC);
	files[1] = memfd_create("answer", MFD_CLOEXEC);
	PG_TRY();
	{
		answer = run_task(task, pg_server_to_any(request, strlen(request), PG_UTF8), files);
	}
	PG_FINALLY();
	{
		(void) close(files[0]);
		(void) close(files[1]);
	}
	PG_END_TRY();
	PG_RETURN_TEXT_P(cstring_to_text(answer));
}
