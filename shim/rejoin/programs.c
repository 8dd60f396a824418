/*
 * programs.c
 *	  Runs programs of PostgreSQL in a postmaster that has no children.
 *
 * Why it is hard: pg_rewind and the single-user server remove postmaster.pid, without
 * which pg_ctl would start a second server.  It is put back at once, and rejoin.lock
 * keeps a second one from the data in the meantime.
 *
 * Threading: the postmaster, while it makes this server a standby.
 *
 * On failure: false; the program's output is in the server's log.
 */
#include "rejoin/rejoin.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/file.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#define LOCK "rejoin.lock"
#define LOCK_FILE_US 1000L

/* What postmaster.pid should contain. */
static char lock_file[8192];
static ssize_t lock_file_bytes = 0;

/*
 * To be called before the first program.
 */
void
pgraft_lock_out_others(void)
{
	int			lock = open(pgraft_in_data_dir(LOCK), O_RDWR | O_CREAT | O_CLOEXEC, 0600);
	int			fd = open("postmaster.pid", O_RDONLY | O_CLOEXEC);

	if (lock < 0 || flock(lock, LOCK_EX | LOCK_NB) != 0)
		ereport(FATAL, (errmsg("pgraft: another postmaster is making this server a standby")));
	lock_file_bytes = fd < 0 ? -1 : read(fd, lock_file, sizeof(lock_file));
	if (lock_file_bytes <= 0)
		ereport(FATAL, (errmsg("pgraft: could not read postmaster.pid: %m")));
	close(fd);
}

/* Without fsync(), which could take long: this is urgent. */
static void
keep_lock_file(void)
{
	int			fd = open("postmaster.pid", O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);

	if (fd < 0)
		return;
	if (write(fd, lock_file, lock_file_bytes) != lock_file_bytes)
		ereport(LOG, (errmsg("pgraft: could not write postmaster.pid: %m")));
	close(fd);
}

/*
 * The postmaster blocks and ignores signals that a program needs.  And if the
 * postmaster is killed, the program must not go on changing a data directory that
 * another postmaster may open.
 */
PGRAFT_NORETURN static void
become_program(char *const argv[], pid_t parent)
{
	sigset_t	none;

	for (int signo = 1; signo < NSIG; signo++)
		(void) signal(signo, SIG_DFL);
	sigemptyset(&none);
	(void) sigprocmask(SIG_SETMASK, &none, NULL);
	(void) prctl(PR_SET_PDEATHSIG, SIGKILL);
	if (getppid() == parent && freopen("/dev/null", "r", stdin) != NULL)
		execv(argv[0], argv);
	_exit(127);
}

/*
 * Runs a program and waits for it.  A single-user server replaces postmaster.pid by
 * its own, so the file is put back afterwards only.
 */
bool
pgraft_run_program(char *const argv[])
{
	int			status = 0;
	pid_t		parent = getpid();
	pid_t		child = fork();

	if (child == 0)
		become_program(argv, parent);
	if (child < 0)
		return false;
	while (waitpid(child, &status, WNOHANG) == 0)
	{
		pg_usleep(LOCK_FILE_US);
		if (argv[0] != my_exec_path)
			keep_lock_file();
	}
	keep_lock_file();
	return WIFEXITED(status) && WEXITSTATUS(status) == 0;
}

/*
 * A program of the same PostgreSQL.
 */
char *
pgraft_program(const char *name)
{
	char	   *path = pstrdup(my_exec_path);

	*strrchr(path, '/') = '\0';
	return psprintf("%s/%s", path, name);
}
