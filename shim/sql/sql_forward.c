/*
 * sql_forward.c
 *	  The SQL functions that only hand their arguments to the core, and return its answer.
 *
 * Each is a row below, which becomes an exported function of that name.  The types of the
 * arguments are in the row, because reading them from the catalog would slow down every call.
 *
 * Threading: the main thread of a backend.
 *
 * On failure: an error by status_map.c.  If the answer to a request that writes is lost, its
 * outcome is unknown.
 */
#include "sql/sql.h"

#define MOST_VALUES 5

typedef enum ValueKind
{
	VALUE_NONE,					/* the end of the list */
	VALUE_BOOL,
	VALUE_INT32,
	VALUE_INT64,
	VALUE_TEXT,
	VALUE_ALWAYS_NULL,			/* these three take no argument */
	VALUE_CALLER,
	VALUE_ALWAYS_TRUE
} ValueKind;

typedef enum ResultKind
{
	RESULT_BOOL,
	RESULT_TRUE,				/* the core answers with a number; SQL returns true */
	RESULT_INT64,
	RESULT_NULLABLE_INT64,
	RESULT_NULLABLE_TEXT,
	RESULT_ROWS
} ResultKind;

typedef struct Function
{
	PgraftRequestCode code;
	bool		changes_state;
	const char *action;			/* completes "cannot ..." */
	ResultKind	result;
	uint32		columns;		/* of the core's answer, for RESULT_ROWS */
	bool		has_remarks;	/* these two are as in PgraftRequest */
	bool		may_lack_code;
	struct
	{
		ValueKind	kind;
		const char *name;		/* set for an argument that must not be null */
	}			values[MOST_VALUES];
} Function;

static void
build_request(PgraftRequest *request, const Function *function, FunctionCallInfo fcinfo)
{
	pgraft_request_init(request, function->code, function->changes_state, function->action);
	request->has_remarks = function->has_remarks;
	request->may_lack_code = function->may_lack_code;
	for (int i = 0, arg = 0; i < MOST_VALUES && function->values[i].kind != VALUE_NONE; i++)
	{
		ValueKind	kind = function->values[i].kind;

		if (function->values[i].name != NULL)
			pgraft_reject_null(fcinfo, arg, function->values[i].name);
		if (kind == VALUE_ALWAYS_TRUE)
			pgraft_add_bool(request, true);
		else if (kind == VALUE_CALLER)
			pgraft_add_caller(request);
		else if (kind == VALUE_ALWAYS_NULL || PG_ARGISNULL(arg))
			pgraft_add_null(request);
		else if (kind == VALUE_BOOL)
			pgraft_add_bool(request, PG_GETARG_BOOL(arg));
		else if (kind == VALUE_TEXT)
			pgraft_add_text(request, PG_GETARG_TEXT_PP(arg));
		else if (kind == VALUE_INT64)
			pgraft_add_int64(request, PG_GETARG_INT64(arg));
		else
			pgraft_add_int32(request, PG_GETARG_INT32(arg));
		arg += kind < VALUE_ALWAYS_NULL;
	}
}

static Datum
forward(const Function *function, FunctionCallInfo fcinfo)
{
	PgraftRequest request;
	int64		number = 0;
	text	   *value;

	build_request(&request, function, fcinfo);
	switch (function->result)
	{
		case RESULT_BOOL:
			PG_RETURN_BOOL(pgraft_call_bool(&request));
		case RESULT_TRUE:
			(void) pgraft_call_int64(&request);
			PG_RETURN_BOOL(true);
		case RESULT_INT64:
			PG_RETURN_INT64(pgraft_call_int64(&request));
		case RESULT_NULLABLE_INT64:
			fcinfo->isnull = !pgraft_call_nullable_int64(&request, &number);
			PG_RETURN_INT64(number);
		case RESULT_NULLABLE_TEXT:
			value = pgraft_call_text(&request);
			fcinfo->isnull = value == NULL;
			PG_RETURN_TEXT_P(value);
		case RESULT_ROWS:
			break;
	}
	return pgraft_return_set(fcinfo, &request, function->columns);
}

#define FUNCTION(name, request, writes, text, ...) \
	PG_FUNCTION_INFO_V1(name); \
	Datum name(PG_FUNCTION_ARGS) \
	{ \
		static const Function function = { \
			.code = PGRAFT_REQ_##request, .changes_state = writes, .action = text, __VA_ARGS__}; \
		return forward(&function, fcinfo); \
	}
#define READS false
#define WRITES true
#define RETURNS(kind) .result = RESULT_##kind
#define ROWS(count) RETURNS(ROWS), .columns = (count)
#define TAKES(...) .values = {__VA_ARGS__}
#define ARG(kind, name) {VALUE_##kind, #name}
#define VALUE(kind) {VALUE_##kind, NULL}

/* The key-value store.  A put returns true only once it is committed and applied. */
FUNCTION(pgraft_kv_put, KV_PUT, WRITES, "put key", RETURNS(TRUE),
		 TAKES(ARG(TEXT, key), ARG(TEXT, value), ARG(INT64, lease_id)))
FUNCTION(pgraft_kv_cas, KV_CAS, WRITES, "compare and set key", RETURNS(NULLABLE_INT64),
		 TAKES(ARG(TEXT, key), ARG(INT64, expected_mod_revision), ARG(TEXT, value)))
FUNCTION(pgraft_kv_delete, KV_DELETE, WRITES, "delete key", RETURNS(BOOL), TAKES(ARG(TEXT, key)))
FUNCTION(pgraft_kv_get_entry, KV_GET_ENTRY, READS, "get key", ROWS(6), TAKES(ARG(TEXT, key), ARG(INT64, at_revision)))
FUNCTION(pgraft_kv_exists, KV_EXISTS, READS, "look up key", RETURNS(BOOL), TAKES(ARG(TEXT, key)))
FUNCTION(pgraft_kv_list_keys, KV_LIST_KEYS, READS, "list keys", ROWS(1), TAKES(ARG(TEXT, prefix)))
FUNCTION(pgraft_kv_get_stats, KV_GET_STATS, READS, "get statistics", ROWS(9))

/* The replicated log.  A wait that ends without its index changes nothing, and is 57P03. */
FUNCTION(pgraft_replicate_entry, LOG_APPEND, WRITES, "replicate entry", RETURNS(TRUE),
		 TAKES(VALUE(ALWAYS_NULL), ARG(TEXT, data)))
FUNCTION(pgraft_log_append, LOG_APPEND, WRITES, "append entry", RETURNS(INT64), TAKES(ARG(INT64, term), ARG(TEXT, data)))
FUNCTION(pgraft_log_commit, LOG_WAIT_COMMIT, READS, "wait for the commit index", RETURNS(BOOL), TAKES(ARG(INT64, index)))
FUNCTION(pgraft_log_apply, LOG_WAIT_APPLY, READS, "wait for the applied index", RETURNS(BOOL), TAKES(ARG(INT64, index)))
FUNCTION(pgraft_log_get_entry, LOG_GET_ENTRY, READS, "get log entry", RETURNS(NULLABLE_TEXT), TAKES(ARG(INT64, index)))
FUNCTION(pgraft_log_get_stats, LOG_GET_STATS, READS, "get log statistics", ROWS(8))
FUNCTION(pgraft_log_get_replication_status, LOG_GET_REPLICATION, READS, "get replication status", ROWS(7))
FUNCTION(pgraft_log_sync_with_leader, LOG_SYNC, READS, "synchronize with the leader", RETURNS(BOOL))

/* This counts as a read although it writes a file: if the answer is lost, it is safe to repeat. */
FUNCTION(pgraft_snapshot, SNAPSHOT, READS, "take a snapshot", RETURNS(INT64))

/* The cluster.  Without a target, the best of the other members takes over leadership. */
FUNCTION(pgraft_init, INIT, WRITES, "initialize the cluster", RETURNS(BOOL))
FUNCTION(pgraft_update_node, UPDATE_NODE, WRITES, "update node", RETURNS(BOOL),
		 TAKES(ARG(INT32, node_id), ARG(TEXT, address), ARG(INT32, port)))
FUNCTION(pgraft_transfer_leadership, TRANSFER_LEADERSHIP, WRITES, "transfer leadership", RETURNS(BOOL),
		 TAKES(VALUE(INT32)))
FUNCTION(pgraft_get_nodes, GET_NODES, READS, "get the nodes", ROWS(PGRAFT_NODE_COLUMNS))
FUNCTION(pgraft_get_endpoint_status, ENDPOINT_STATUS, READS, "get the endpoint's status", ROWS(6))
FUNCTION(pgraft_get_leadership_changes, HISTORY, READS, "get the leadership changes", ROWS(5))
FUNCTION(pgraft_get_generation, GENERATION, READS, "get the generation", RETURNS(NULLABLE_TEXT))
FUNCTION(pgraft_test, TEST, READS, "run the self-test", RETURNS(BOOL))

/* The managed database.  pgraft_get_failover() is as release 1.1 declared it, without the last columns. */
FUNCTION(pgraft_get_cluster, DATABASE, READS, "get the state of the database", ROWS(PGRAFT_CLUSTER_COLUMNS), .may_lack_code = true)
FUNCTION(pgraft_get_restart, RESTART, READS, "get the state of the restart", ROWS(3), .may_lack_code = true)
FUNCTION(pgraft_get_database, DATABASE_STATUS, READS, "get the state of the database", ROWS(8))
FUNCTION(pgraft_get_failover, GET_FAILOVER, READS, "get the rules of failover", ROWS(9))
FUNCTION(pgraft_get_failover_state, GET_FAILOVER, READS, "get the rules of failover", ROWS(11), TAKES(VALUE(ALWAYS_TRUE)))
FUNCTION(pgraft_get_failover_history, FAILOVER_HISTORY, READS, "get the history of the database", ROWS(11), .has_remarks = true)
FUNCTION(pgraft_get_zones, ZONES, READS, "get the zones", ROWS(2))
FUNCTION(pgraft_get_builds, BUILDS, READS, "get the builds", ROWS(2))
FUNCTION(pgraft_get_login_rules_status, LOGIN_RULES_STATUS, READS, "get the state of the login rules", ROWS(3), .has_remarks = true)
FUNCTION(pgraft_detach, DETACH, WRITES, "detach this server", RETURNS(BOOL))

/* The cluster's records. */
FUNCTION(pgraft_get_records, RECORDS, READS, "get the records", ROWS(4), TAKES(VALUE(TEXT), VALUE(BOOL)))
FUNCTION(pgraft_set_record, SET_RECORD, WRITES, "set a record", RETURNS(NULLABLE_INT64),
		 TAKES(ARG(TEXT, name), VALUE(INT64), VALUE(TEXT), VALUE(TEXT), VALUE(CALLER)))

/* A null result means that the server can be spared, so a null argument must not give one. */
FUNCTION(pgraft_why_needed, WHY_NEEDED, READS, "ask whether a server can be spared", RETURNS(NULLABLE_TEXT),
		 TAKES(ARG(INT32, node_id)))
