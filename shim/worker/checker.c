/*
 * checker.c
 *	  The short-lived process that tries whether this server could follow the others.
 *
 * Why a process: a connection can take seconds, and the worker's main thread has to
 * answer the core several times a second.  It needs a free place among
 * "max_worker_processes" only for that moment.
 *
 * Threading: the worker's main thread starts it.
 *
 * On failure: the core gets no results, and those that it has end by themselves.
 */
#include "worker/worker.h"

#include "postmaster/bgworker.h"
#include "sql/sql.h"
#include "tcop/tcopprot.h"

PGDLLEXPORT void pgraft_checker_main(Datum arg);

void
pgraft_start_checker(void)
{
	static BackgroundWorkerHandle *last = NULL;
	BackgroundWorker worker = {0};
	pid_t		pid;

	/* One that waits for a name server must not be joined by more. */
	if (last != NULL && GetBackgroundWorkerPid(last, &pid) != BGWH_STOPPED)
		return;
	if (last != NULL)
		pfree(last);
	last = NULL;
	worker.bgw_flags = BGWORKER_SHMEM_ACCESS;
	worker.bgw_start_time = BgWorkerStart_PostmasterStart;
	worker.bgw_restart_time = BGW_NEVER_RESTART;
	strlcpy(worker.bgw_library_name, "pgraft", sizeof(worker.bgw_library_name));
	strlcpy(worker.bgw_function_name, "pgraft_checker_main", sizeof(worker.bgw_function_name));
	strlcpy(worker.bgw_name, "pgraft connection check", sizeof(worker.bgw_name));
	strlcpy(worker.bgw_type, "pgraft connection check", sizeof(worker.bgw_type));
	(void) RegisterDynamicBackgroundWorker(&worker, &last);
}

void
pgraft_checker_main(Datum arg)
{
	int32		count;

	pqsignal(SIGTERM, die);
	BackgroundWorkerUnblockSignals();
	PG_TRY();
	{
		(void) pgraft_try_upstreams(&count);
	}
	PG_CATCH();
	{
		/* The worker has ended, and says why itself. */
		FlushErrorState();
	}
	PG_END_TRY();
	proc_exit(0);
}
