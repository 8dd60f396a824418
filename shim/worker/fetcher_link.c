/*
 * fetcher_link.c
 *	  Starts the process of slots/fetcher.c, and gives it its connection to the primary.
 *
 * Threading: that process.
 *
 * On failure: the reason goes to the fetcher, which logs it and ends.
 */
#include "worker/worker.h"

#include "current/current.h"
#include "replication/walreceiver.h"
#include "slots/slots.h"
#include "sql/sql.h"
#include "utils/memutils.h"

PGDLLEXPORT void pgraft_fetcher_main(Datum arg);

/* The first call checks that the server is this standby's primary.  A failure ends the process. */
static const char *
ask_primary(const char *query, char **value)
{
	static char *conninfo = NULL;
	const char *failure = NULL;
	PgraftPosition position;

	if (conninfo == NULL)
	{
		conninfo = MemoryContextStrdup(TopMemoryContext,
									   psprintf("%s %s application_name='" PGRAFT_FETCHER_NAME "'",
												pgraft_replication_conninfo, PrimaryConnInfo));
		failure = pgraft_ask_upstream(conninfo, "", PGRAFT_QUESTION, value) ?: pgraft_parse_position(*value, &position);
	}
	return failure ?: pgraft_ask_upstream(conninfo, "", query, value);
}

void
pgraft_fetcher_main(Datum arg)
{
	pgraft_fetch_older_files(ask_primary);
}
