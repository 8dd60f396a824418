/*
 * programs.c
 *	  Runs programs of PostgreSQL in a postmaster that has no children.
 *
 * Why it is hard: pg_rewind and the single-user server remove postmaster.pid, without
 * which pg_ctl would start a second server.  It is put back at once, and rejoin.lock
 * keeps a second one from the data in the meantime.
 *
 * Threading: the postmaster, with signals blocked, so that a request to stop is seen as
 * pending.  That ends the program and then the postmaster.
 *
 * On failure: false; the program's output is in the server's log, and its error is kept
 * for the member's note.
 */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE				/* memfd_create */
#endif
#include "rejoin/rejoin.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/file_perm.h"

#define LOCK "rejoin.lock"
#define LOCK_FILE "postmaster.pid"
#define PROGRAM_POLL_US 1000L
#define PAUSE_POLLS_A_SECOND 20
#define NOT_EXECUTED 127

/* A program's standard error, which passes through here on its way to the log. */
typedef struct Messages
{
	int			fd;				/* -1 = they go to the log directly */
	StringInfoData text;		/* as far as it was passed on */
} Messages;

/* What postmaster.pid should contain; NULL while nothing removes it. */
static char *lock_file = NULL;

/*
 * To be called before the first program that touches the data.
 */
void
pgraft_lock_out_others(void)
{
	char	   *path = pgraft_in_data_dir(LOCK);
	int			lock = open(path, O_RDWR | O_CREAT | O_CLOEXEC, pg_file_create_mode);

	if (lock < 0)
		ereport(FATAL, (errcode_for_file_access(), errmsg("pgraft: could not open file \"%s\": %m", path)));
	if (flock(lock, LOCK_EX | LOCK_NB) != 0)
		ereport(FATAL, (errmsg("pgraft: another postmaster is making this server a standby")));
	lock_file = pgraft_read_text(LOCK_FILE);
	if (lock_file == NULL)
		ereport(FATAL, (errmsg("pgraft: could not read postmaster.pid: %m")));
}

/* Without fsync(), which could take long: this is urgent. */
static void
keep_lock_file(void)
{
	int			fd = lock_file == NULL ? -1 :
		open(LOCK_FILE, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, pg_file_create_mode);

	if (fd < 0)
		return;
	if (write(fd, lock_file, strlen(lock_file)) != (ssize_t) strlen(lock_file))
		(void) pgraft_file_failed("write file", LOCK_FILE);
	close(fd);
}

static bool
is_stop_pending(bool only_immediate)
{
	sigset_t	pending;

	(void) sigpending(&pending);
	return sigismember(&pending, SIGQUIT) ||
		(!only_immediate && (sigismember(&pending, SIGTERM) || sigismember(&pending, SIGINT)));
}

void
pgraft_exit_if_stopped(void)
{
	if (!is_stop_pending(false))
		return;
	ereport(LOG,
			(errmsg("pgraft: stopped while converting this server to a standby"),
			 errhint("The next start continues the conversion.")));
	proc_exit(0);
}

void
pgraft_pause(int seconds)
{
	for (int i = 0; i < seconds * PAUSE_POLLS_A_SECOND; i++)
	{
		pgraft_exit_if_stopped();
		pg_usleep(1000000L / PAUSE_POLLS_A_SECOND);
	}
}

/* A file that only the program has, and that ends with it. */
static bool
offer_service(const char *text)
{
	int			fd = memfd_create("pgraft service", 0);

	return fd >= 0 && write(fd, text, strlen(text)) == (ssize_t) strlen(text) &&
		setenv("PGSERVICEFILE", psprintf("/proc/self/fd/%d", fd), 1) == 0;
}

/*
 * PR_SET_PDEATHSIG does not reach the process that pg_basebackup forks.  So the kernel is
 * told to kill the whole group when the postmaster's end of a pipe is closed.
 */
static bool
end_group_with(const int lifeline[2])
{
	return close(lifeline[1]) == 0 && fcntl(lifeline[0], F_SETOWN, -getpid()) == 0 &&
		fcntl(lifeline[0], F_SETSIG, SIGKILL) == 0 && fcntl(lifeline[0], F_SETFL, O_ASYNC) == 0;
}

/*
 * The postmaster blocks and ignores signals that a program needs.  And if the
 * postmaster is killed, the program must not go on changing a data directory that
 * another postmaster may open.
 */
PGRAFT_NORETURN static void
become_program(const PgraftProgram *program, int output, int errors, pid_t parent,
			   const int lifeline[2])
{
	char	  **argv = palloc0((list_length(program->arguments) + 2) * sizeof(char *));
	sigset_t	none;
	ListCell   *cell;

	argv[0] = psprintf("%.*s/%s", (int) (strrchr(my_exec_path, '/') - my_exec_path), my_exec_path,
					   program->name);
	foreach(cell, program->arguments)
		argv[foreach_current_index(cell) + 1] = lfirst(cell);
	foreach(cell, program->environment)
		(void) putenv(lfirst(cell));
	(void) setsid();
	(void) end_group_with(lifeline);
	for (int signo = 1; signo < NSIG; signo++)
		(void) signal(signo, SIG_DFL);
	sigemptyset(&none);
	(void) sigprocmask(SIG_SETMASK, &none, NULL);
	(void) prctl(PR_SET_PDEATHSIG, SIGKILL);
	if (getppid() == parent && freopen("/dev/null", "r", stdin) != NULL &&
		(output < 0 || dup2(output, STDOUT_FILENO) >= 0) &&
		(errors < 0 || dup2(errors, STDERR_FILENO) >= 0) &&
		(program->service == NULL || offer_service(program->service)))
		execv(argv[0], argv);
	(void) pgraft_file_failed("execute", argv[0]);
	_exit(NOT_EXECUTED);
}

static void
pass_on(Messages *messages)
{
	char		part[4096];
	ssize_t		size;

	while (messages->fd >= 0 && (size = pread(messages->fd, part, sizeof(part), messages->text.len)) > 0)
	{
		appendBinaryStringInfo(&messages->text, part, (int) size);
		if (write(STDERR_FILENO, part, size) != size)
			return;
	}
}

/* Its first line with an error; all that it has said if that is in another language. */
static char *
error_of(const PgraftProgram *program, const char *messages, int status)
{
	const char *line = strstr(messages, program->keeps_error ? "FATAL:" : psprintf("%s: error: ", program->name));

	if (line != NULL)
		return pnstrdup(line, strcspn(line, "\n"));
	return messages[0] != '\0' ? pchomp(messages) :
		psprintf("%s failed: %s", program->name, wait_result_to_str(status));
}

static bool
is_server(const PgraftProgram *program)
{
	return strcmp(program->name, "postgres") == 0;
}

/* A single-user server replaces postmaster.pid by its own, so that is put back afterwards only. */
static bool
wait_for_program(const PgraftProgram *program, pid_t child, Messages *messages)
{
	int			status = 0;
	pid_t		ended;

	while ((ended = waitpid(child, &status, WNOHANG)) == 0)
	{
		if (is_stop_pending(program->must_finish))
			(void) kill(-child, SIGKILL);
		pg_usleep(PROGRAM_POLL_US);
		if (!is_server(program))
			keep_lock_file();
		pass_on(messages);
	}
	keep_lock_file();
	pass_on(messages);
	if (ended == child && status == 0)
		return true;
	if (!program->keeps_error)
		pgraft_exit_if_stopped();
	ereport(LOG, (errmsg("pgraft: %s failed: %s", program->name, wait_result_to_str(status))));
	pgraft_keep_error(error_of(program, messages->text.data, status));
	return false;
}

/*
 * Runs a program and waits for it.
 */
bool
pgraft_run_program(const PgraftProgram *program)
{
	int			output = program->output == NULL ? -1 : memfd_create("pgraft output", MFD_CLOEXEC);
	Messages	messages = {.fd = is_server(program) && !program->keeps_error ? -1 :
	memfd_create("pgraft messages", MFD_CLOEXEC)};
	pid_t		parent = getpid();
	int			lifeline[2];
	bool		has_pipe = (program->output == NULL || output >= 0) && pipe(lifeline) == 0;
	pid_t		child = has_pipe ? fork() : -1;
	bool		is_done;

	if (child == 0)
		become_program(program, output, messages.fd, parent, lifeline);
	initStringInfo(&messages.text);
	is_done = child < 0 ? pgraft_file_failed("start", program->name) :
		wait_for_program(program, child, &messages);
	if (messages.fd >= 0)
		close(messages.fd);
	if (has_pipe)
	{
		close(lifeline[0]);
		close(lifeline[1]);
	}
	if (output >= 0)
	{
		is_done = is_done && lseek(output, 0, SEEK_SET) == 0 && pgraft_read_rest(output, program->output);
		close(output);
	}
	return is_done;
}
