/*
 * sessions.c
 *	  Counts and ends the sessions of clients.
 *
 * Threading: the worker's main thread.
 *
 * On failure: a session that does not end is left to the postmaster.
 */
#include "replication/replication.h"

#include "storage/proc.h"
#include "storage/procarray.h"

/* What a session may take to end. */
#define SESSIONS_LIMIT_MS 1000
#define SESSIONS_LOOK_US 5000L

/* Sends a signal, unless it is 0, to all that are connected to a database; how many there are. */
int
pgraft_signal_sessions(int signal)
{
	int			count = 0;

	for (uint32 i = 0; i < ProcGlobal->allProcCount; i++)
	{
		PGPROC	   *proc = &ProcGlobal->allProcs[i];
		pid_t		pid = proc->pid;

		/* Before PostgreSQL 17 a free entry still has its last pid. */
		if (pid == 0 || !OidIsValid(proc->databaseId) || BackendPidGetProc(pid) != proc)
			continue;
		count++;
		if (signal != 0)
			(void) kill(pid, signal);
	}
	return count;
}

/*
 * Ends the sessions of clients in order, so that they are told why, and their
 * transactions are rolled back in the WAL.
 */
void
pgraft_end_sessions(void)
{
	int64		give_up_ms = pgraft_boot_ms() + SESSIONS_LIMIT_MS;

	while (pgraft_signal_sessions(SIGTERM) > 0 && pgraft_boot_ms() < give_up_ms)
		pg_usleep(SESSIONS_LOOK_US);
}
