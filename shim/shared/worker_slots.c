/*
 * worker_slots.c
 *	  Whether "max_worker_processes" leaves room for the worker.
 *
 * Threading: the postmaster checks; its children inherit the result.
 *
 * On failure: a warning.
 */
#include "shared/shared.h"

/* Set in the postmaster, before it has children. */
static int	needed_workers = 0;

/*
 * The least "max_worker_processes" with which the worker would have been started;
 * 0 if it has been, and will be whenever it ends.
 */
int
pgraft_needed_workers(void)
{
	return needed_workers;
}

/* PostgreSQL itself does not say in its log whom it has no room for. */
void
pgraft_check_worker_slots(void)
{
	int			registered = pgraft_count_registered_workers();

	if (registered < max_worker_processes)
		return;
	needed_workers = registered + 1;
	ereport(WARNING,
			(errcode(ERRCODE_CONFIGURATION_LIMIT_EXCEEDED),
			 errmsg("pgraft: [6] the cluster worker cannot be started"),
			 errdetail(PGRAFT_NO_ROOM, max_worker_processes),
			 errhint(PGRAFT_MAKE_ROOM, needed_workers)));
}
