/*
 * upstreams.c
 *	  Whether this server could follow each of the others, for pgraft.settings_check.
 *
 * pg_hba.conf, the replication role and its password only show in a connection.  So
 * each server that may become the primary is connected to as a standby would do it,
 * and as pg_rewind would, before a failover needs it.  And a server does not replay the
 * WAL of one that allows more connections, workers or locks than itself.
 *
 * Why not by the functions that PostgreSQL has for its WAL receiver: they wait for as
 * long as it takes.  Its library brings libpq along, which has a limit.
 *
 * Threading: the main thread of a backend, which waits up to two seconds for a server
 * that does not answer.
 *
 * On failure: without libpq nothing is found.
 */
#include "sql/sql.h"

#include <dlfcn.h>

#include "access/twophase.h"
#include "replication/walsender.h"
#include "storage/lock.h"
#include "utils/builtins.h"

#define UPSTREAM_COLUMNS 2
#define CONNECTED 0

/* Of two values the later counts.  A primary without a permit lets only readers in. */
#define AS_CLIENT " replication=false dbname=postgres options='-c default_transaction_read_only=on -c statement_timeout=2s'"

/* The functions that pg_rewind calls and the role may not, and the role; or no row. */
#define MISSING_GRANTS \
	"SELECT string_agg(f, ', '), quote_ident(current_user) FROM unnest(ARRAY[" \
	"'pg_ls_dir(text, boolean, boolean)', 'pg_stat_file(text, boolean)', " \
	"'pg_read_binary_file(text)', 'pg_read_binary_file(text, bigint, bigint, boolean)']) f " \
	"WHERE NOT has_function_privilege(f, 'EXECUTE') HAVING count(*) > 0"

/* The other server's limits that are above those given, as settings; or no row. */
#define HIGHER_LIMITS \
	"SELECT string_agg(name || ' = ' || current_setting(name), ', ') FROM (VALUES " \
	"('max_connections', %d), ('max_worker_processes', %d), ('max_wal_senders', %d), " \
	"('max_prepared_transactions', %d), ('max_locks_per_transaction', %d)) here(name, value) " \
	"WHERE current_setting(name)::int > value HAVING count(*) > 0"

/* For one server: its limits, and the grants. */
#define MOST_FINDINGS 2

/* libpq, as far as it is needed. */
typedef struct Libpq
{
	void	   *(*connect) (const char *conninfo);
	int			(*status) (const void *connection);
	char	   *(*error) (const void *connection);
	void		(*finish) (void *connection);
	void	   *(*exec) (void *connection, const char *query);
	int			(*rows) (const void *result);
	char	   *(*value) (const void *result, int row, int column);
	void		(*clear) (void *result);
} Libpq;

static bool
find_libpq(Libpq *libpq)
{
	void	   *library;

	load_file("libpqwalreceiver", false);
	library = dlopen("libpq.so.5", RTLD_NOW | RTLD_NOLOAD);
	if (library == NULL)
		return false;
	*(void **) &libpq->connect = dlsym(library, "PQconnectdb");
	*(void **) &libpq->status = dlsym(library, "PQstatus");
	*(void **) &libpq->error = dlsym(library, "PQerrorMessage");
	*(void **) &libpq->finish = dlsym(library, "PQfinish");
	*(void **) &libpq->exec = dlsym(library, "PQexec");
	*(void **) &libpq->rows = dlsym(library, "PQntuples");
	*(void **) &libpq->value = dlsym(library, "PQgetvalue");
	*(void **) &libpq->clear = dlsym(library, "PQclear");
	(void) dlclose(library);
	return libpq->connect != NULL && libpq->status != NULL && libpq->error != NULL &&
		libpq->finish != NULL && libpq->exec != NULL && libpq->rows != NULL &&
		libpq->value != NULL && libpq->clear != NULL;
}

/* NULL = the server would send its WAL. */
static char *
try_upstream(const Libpq *libpq, const char *conninfo)
{
	void	   *connection = libpq->connect(conninfo);
	char	   *error = NULL;

	if (libpq->status(connection) != CONNECTED)
		error = pchomp(libpq->error(connection));
	libpq->finish(connection);
	return error;
}

/* Whether this server would stop replaying the other's WAL; *finding says why. */
static bool
find_higher_limits(const Libpq *libpq, void *connection, int32 node_id, PgraftFinding *finding)
{
	void	   *higher = libpq->exec(connection,
									 psprintf(HIGHER_LIMITS, MaxConnections, max_worker_processes,
											  max_wal_senders, max_prepared_xacts,
											  max_locks_per_xact));
	bool		is_found = libpq->rows(higher) > 0;

	if (is_found)
		*finding = (PgraftFinding) {
			.subject = "replication",
			.severity = "critical",
			.text = psprintf("this server could not follow node %d if that became the primary: it has lower limits than %s",
							 node_id, libpq->value(higher, 0, 0)),
			.advice = psprintf("Set %s on this server, and restart it. These limits must be the same on all servers.",
							   libpq->value(higher, 0, 0))
		};
	libpq->clear(higher);
	return is_found;
}

/* Whether pg_rewind would be refused by the other server; *finding says why. */
static bool
find_missing_grants(const Libpq *libpq, void *connection, int32 node_id, PgraftFinding *finding)
{
	void	   *missing = libpq->exec(connection, MISSING_GRANTS);
	bool		is_found = libpq->rows(missing) > 0;

	if (is_found)
		*finding = (PgraftFinding) {
			.subject = "replication",
			.severity = "warning",
			.text = psprintf("this server would be copied from node %d instead of rewound: the role may not execute %s",
							 node_id, libpq->value(missing, 0, 0)),
			.advice = psprintf("On the primary, in the database \"postgres\", run: GRANT EXECUTE ON FUNCTION %s TO %s;",
							   libpq->value(missing, 0, 0), libpq->value(missing, 0, 1))
		};
	libpq->clear(missing);
	return is_found;
}

/* What a session on the other server shows; returns how many findings that are. */
static int32
try_as_client(const Libpq *libpq, int32 node_id, const char *conninfo, PgraftFinding *findings)
{
	void	   *connection = libpq->connect(psprintf("%s" AS_CLIENT, conninfo));
	int32		count = 0;

	if (libpq->status(connection) != CONNECTED)
		findings[count++] = (PgraftFinding) {
			.subject = "replication",
			.severity = "critical",
			.text = psprintf("this server could not be rewound or copied from node %d if that became the primary: %s",
							 node_id, pchomp(libpq->error(connection))),
			.advice = psprintf("On node %d, pg_hba.conf must let the role of \"pgraft.replication_conninfo\" connect to the database \"postgres\" from this server, and the role needs the privilege CONNECT on it.",
							   node_id)
		};
	else
	{
		if (find_higher_limits(libpq, connection, node_id, &findings[count]))
			count++;
		if (find_missing_grants(libpq, connection, node_id, &findings[count]))
			count++;
	}
	libpq->finish(connection);
	return count;
}

/*
 * The findings on each server that cannot be joined, in the current memory context;
 * *count of them.
 */
PgraftFinding *
pgraft_try_upstreams(int32 *count)
{
	Libpq		libpq;
	PgraftRequest request;
	PgraftResponse response;
	PgraftFinding *findings;

	*count = 0;
	if (!find_libpq(&libpq))
		return NULL;
	pgraft_request_init(&request, PGRAFT_REQ_UPSTREAMS, false, "find the other servers");
	pgraft_call(&request, UPSTREAM_COLUMNS, &response);
	findings = palloc0(sizeof(PgraftFinding) * (MOST_FINDINGS * response.rows + 1));
	for (uint32 row = 0; row < response.rows; row++)
	{
		bool		isnull;
		int32		node_id = pgraft_next_int32(&response, &isnull);
		char	   *conninfo = text_to_cstring(pgraft_next_text(&response, &isnull));
		char	   *error = try_upstream(&libpq, conninfo);

		CHECK_FOR_INTERRUPTS();
		if (error != NULL)
			findings[(*count)++] = (PgraftFinding) {
				.subject = "replication",
				.severity = "critical",
				.text = psprintf("this server could not follow node %d if that became the primary: %s",
								 node_id, error),
				.advice = psprintf("On node %d, pg_hba.conf must let the role of \"pgraft.replication_conninfo\" connect to the database \"replication\" from this server, and the role needs the attribute REPLICATION.",
								   node_id)
			};
		else
			*count += try_as_client(&libpq, node_id, conninfo, &findings[*count]);
	}
	return findings;
}
