/*
 * sql_database.c
 *	  Functions about the database that pgraft keeps available.
 *
 * Threading: the main thread of a backend.
 *
 * On failure: an error by status_map.c.  A session on the old primary is ended by a
 * switchover; whoever orders one from there reads the outcome elsewhere.
 */
#include "sql/sql.h"

#include "access/xact.h"
#include "access/xlog.h"
#include "nodes/plannodes.h"
#include "storage/proc.h"
#include "tcop/pquery.h"
#include "utils/builtins.h"
#include "utils/timestamp.h"

#define CLUSTER_COLUMNS 8
#define FAILOVER_COLUMNS 10

PG_FUNCTION_INFO_V1(pgraft_get_cluster);
PG_FUNCTION_INFO_V1(pgraft_get_failover);
PG_FUNCTION_INFO_V1(pgraft_get_failover_state);
PG_FUNCTION_INFO_V1(pgraft_switchover);
PG_FUNCTION_INFO_V1(pgraft_failover);
PG_FUNCTION_INFO_V1(pgraft_maintenance);
PG_FUNCTION_INFO_V1(pgraft_configure_failover);
PG_FUNCTION_INFO_V1(pgraft_detach);

Datum
pgraft_get_cluster(PG_FUNCTION_ARGS)
{
	PgraftRequest request;

	pgraft_request_init(&request, PGRAFT_REQ_DATABASE, false, "get the state of the database");
	return pgraft_return_set(fcinfo, &request, CLUSTER_COLUMNS);
}

/* As release 1.1 declared it: without the last column. */
Datum
pgraft_get_failover(PG_FUNCTION_ARGS)
{
	PgraftRequest request;

	pgraft_request_init(&request, PGRAFT_REQ_GET_FAILOVER, false, "get the rules of failover");
	return pgraft_return_set(fcinfo, &request, FAILOVER_COLUMNS - 1);
}

Datum
pgraft_get_failover_state(PG_FUNCTION_ARGS)
{
	PgraftRequest request;

	pgraft_request_init(&request, PGRAFT_REQ_GET_FAILOVER, false, "get the rules of failover");
	pgraft_add_bool(&request, true);
	return pgraft_return_set(fcinfo, &request, FAILOVER_COLUMNS);
}

/*
 * On a standby the snapshot of a waiting statement holds up replay, and so the very
 * change that it waits for.  A statement that only calls the function needs none.
 */
static void
release_snapshot(void)
{
	PlannedStmt *planned = ActivePortal == NULL || list_length(ActivePortal->stmts) != 1 ? NULL :
		linitial_node(PlannedStmt, ActivePortal->stmts);

	if (RecoveryInProgress() && !IsTransactionBlock() && planned != NULL &&
		planned->planTree != NULL && IsA(planned->planTree, Result) &&
		list_length(planned->planTree->targetlist) == 1)
		MyProc->xmin = InvalidTransactionId;
}

Datum
pgraft_switchover(PG_FUNCTION_ARGS)
{
	PgraftRequest request;

	pgraft_request_init(&request, PGRAFT_REQ_SWITCHOVER, true, "switch over");
	if (PG_ARGISNULL(0))
		pgraft_add_null(&request);
	else
		pgraft_add_int32(&request, PG_GETARG_INT32(0));
	release_snapshot();
	PG_RETURN_BOOL(pgraft_call_bool(&request));
}

Datum
pgraft_failover(PG_FUNCTION_ARGS)
{
	PgraftRequest request;

	pgraft_request_init(&request, PGRAFT_REQ_FAILOVER, true, "fail over");
	pgraft_add_bool(&request, PG_GETARG_BOOL(0));
	release_snapshot();
	PG_RETURN_BOOL(pgraft_call_bool(&request));
}

/* Months have no fixed length, and no maintenance takes one. */
static int64
milliseconds_of(const Interval *interval)
{
	if (interval->month != 0)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("pgraft: an interval in months or years has no exact length"),
				 errhint("Use days, hours, minutes or seconds.")));
	return interval->time / 1000 + (int64) interval->day * (USECS_PER_DAY / 1000);
}

Datum
pgraft_maintenance(PG_FUNCTION_ARGS)
{
	PgraftRequest request;
	int64		until_us;

	pgraft_request_init(&request, PGRAFT_REQ_MAINTENANCE, true, "begin or end maintenance");
	pgraft_add_int64(&request, PG_ARGISNULL(0) ? 0 : milliseconds_of(PG_GETARG_INTERVAL_P(0)));
	if (!pgraft_call_nullable_int64(&request, &until_us))
		PG_RETURN_NULL();
	PG_RETURN_TIMESTAMPTZ(pgraft_timestamp_of_unix_us(until_us));
}

Datum
pgraft_configure_failover(PG_FUNCTION_ARGS)
{
	PgraftRequest request;

	pgraft_request_init(&request, PGRAFT_REQ_SET_FAILOVER, true, "configure failover");
	if (PG_ARGISNULL(0))
		pgraft_add_null(&request);
	else
		pgraft_add_text(&request, PG_GETARG_TEXT_PP(0));
	if (PG_ARGISNULL(1))
		pgraft_add_null(&request);
	else
		pgraft_add_int32(&request, PG_GETARG_INT32(1));
	if (PG_ARGISNULL(2))
		pgraft_add_null(&request);
	else
		pgraft_add_int64(&request, milliseconds_of(PG_GETARG_INTERVAL_P(2)));
	if (PG_ARGISNULL(3))
		pgraft_add_null(&request);
	else
		pgraft_add_int64(&request, PG_GETARG_INT64(3));
	PG_RETURN_BOOL(pgraft_call_bool(&request));
}

Datum
pgraft_detach(PG_FUNCTION_ARGS)
{
	PgraftRequest request;

	pgraft_request_init(&request, PGRAFT_REQ_DETACH, true, "detach this server");
	PG_RETURN_BOOL(pgraft_call_bool(&request));
}
