/*
 * sql_kv.c
 *	  pgraft_kv_get(); the other functions of the key-value store are in sql_forward.c.
 *
 * Threading: the main thread of a backend.
 *
 * On failure: an error by status_map.c.
 */
#include "sql/sql.h"

#include "utils/builtins.h"

PG_FUNCTION_INFO_V1(pgraft_kv_get);

static bool
is_linearizable(const char *consistency)
{
	if (strcmp(consistency, "linearizable") == 0)
		return true;
	if (strcmp(consistency, "local") == 0)
		return false;
	ereport(ERROR,
			(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
			 errmsg("pgraft: unknown consistency \"%s\"", consistency),
			 errhint("Use 'linearizable', or 'local' for this node's applied state.")));
}

Datum
pgraft_kv_get(PG_FUNCTION_ARGS)
{
	bool		linearizable = is_linearizable(text_to_cstring(PG_GETARG_TEXT_PP(1)));
	PgraftRequest request;
	text	   *value;

	pgraft_request_init(&request, PGRAFT_REQ_KV_GET, false, "get key");
	pgraft_add_text(&request, PG_GETARG_TEXT_PP(0));
	pgraft_add_bool(&request, linearizable);
	value = pgraft_call_text(&request);
	if (value == NULL)
		PG_RETURN_NULL();
	PG_RETURN_TEXT_P(value);
}
