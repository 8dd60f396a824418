/*
 * sql_config.c
 *	  Functions about the settings of the whole cluster, and the restart for them.
 *
 * A change asks the leader twice.  The first answer lists all settings as they would be after
 * the change, and this server tries a start with them.  The second request makes the change,
 * unless another has come in between: two changes that each pass alone can fail together.
 *
 * Threading: the main thread of a backend.
 *
 * On failure: PostgreSQL's own error for a name or a value, else one by status_map.c.
 */
#include "sql/sql.h"

#include "utils/builtins.h"
#include "utils/formatting.h"
#include "utils/jsonb.h"
#include "utils/timestamp.h"

#define CONFIG_COLUMNS 2
#define STATUS_COLUMNS 4
#define PLAN_COLUMNS 3

/* The arguments of pgraft_change_config. */
enum
{
	ARG_SETTINGS, ARG_MODE, ARG_STANDBYS, ARG_FAILOVER_AFTER, ARG_MAX_LAG, ARG_COUNT
};

PG_FUNCTION_INFO_V1(pgraft_set_config);
PG_FUNCTION_INFO_V1(pgraft_change_config);
PG_FUNCTION_INFO_V1(pgraft_get_config);
PG_FUNCTION_INFO_V1(pgraft_get_config_status);
PG_FUNCTION_INFO_V1(pgraft_begin_restart);

static char *
trimmed(const char *text)
{
	char	   *copy = pstrdup(text + strspn(text, " \t\r\n"));

	for (size_t end = strlen(copy); end > 0 && strchr(" \t\r\n", copy[end - 1]) != NULL; end--)
		copy[end - 1] = '\0';
	return copy;
}

/* Corrects the spelling of a unit, because PostgreSQL accepts only one for each. */
static char *
with_own_unit(char *value, int flags)
{
	static const struct
	{
		int			kind;
		const char *own;
		const char *others;
	}			units[] = {
		{GUC_UNIT_MEMORY, "kB", ",k,kb,kib,"}, {GUC_UNIT_MEMORY, "MB", ",m,mb,mib,"},
		{GUC_UNIT_MEMORY, "GB", ",g,gb,gib,"}, {GUC_UNIT_MEMORY, "TB", ",t,tb,tib,"},
		{GUC_UNIT_TIME, "ms", ",ms,msec,"}, {GUC_UNIT_TIME, "s", ",s,sec,secs,second,seconds,"},
		{GUC_UNIT_TIME, "min", ",m,min,mins,minute,minutes,"},
		{GUC_UNIT_TIME, "h", ",h,hour,hours,"}, {GUC_UNIT_TIME, "d", ",d,day,days,"}
	};
	int			digits = (int) strspn(value, "0123456789.");
	char	   *unit = psprintf(",%s,", trimmed(asc_tolower(value + digits, strlen(value + digits))));

	for (size_t i = 0; i < lengthof(units); i++)
		if ((flags & units[i].kind) && strstr(units[i].others, unit) != NULL)
			return psprintf("%.*s%s", digits, value, units[i].own);
	return value;
}

static char *
checked_value(const char *name, char *value)
{
	struct config_generic *setting = pgraft_find_setting(name);
	bool		is_known = setting != NULL && !(setting->flags & GUC_CUSTOM_PLACEHOLDER);

	if (is_known && (setting->flags & (GUC_DISALLOW_IN_FILE | GUC_DISALLOW_IN_AUTO_FILE)))
		ereport(ERROR,
				(errcode(ERRCODE_CANT_CHANGE_RUNTIME_PARAM),
				 errmsg("pgraft: parameter \"%s\" cannot be set for the cluster", name)));
	if (is_known && setting->vartype != PGC_STRING)
		value = with_own_unit(trimmed(value), setting->flags);
	(void) set_config_option(name, value, PGC_POSTMASTER, PGC_S_FILE, GUC_ACTION_SET, false, ERROR, false);
	if (!is_known)
		ereport(WARNING,
				(errmsg("pgraft: no loaded library has the setting \"%s\", so it was not checked", name)));
	return value;
}

static void
require_superuser(void)
{
	if (!superuser())
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("pgraft: only a superuser may change the cluster's settings"),
				 errdetail("A setting can be a command that each server runs.")));
}

static PgraftSetting *
new_setting(const char *name, const char *value)
{
	PgraftSetting *setting = palloc(sizeof(PgraftSetting));

	*setting = (PgraftSetting) {name, value};
	return setting;
}

/* A value that is NULL removes the setting. */
static PgraftSetting *
checked_change(const char *given, char *value)
{
	char	   *name = trimmed(given);

	name = asc_tolower(name, strlen(name));
	return new_setting(name, value == NULL ? NULL : checked_value(name, value));
}

static char *
text_of(const char *name, const JsonbValue *value)
{
	switch (value->type)
	{
		case jbvNull:
			return NULL;
		case jbvString:
			return pnstrdup(value->val.string.val, value->val.string.len);
		case jbvNumeric:
			return DatumGetCString(DirectFunctionCall1(numeric_out, NumericGetDatum(value->val.numeric)));
		case jbvBool:
			return pstrdup(value->val.boolean ? "on" : "off");
		default:
			ereport(ERROR,
					(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
					 errmsg("pgraft: the value of \"%s\" is an array or an object", name),
					 errhint("Write a list as one string, as in postgresql.conf.")));
	}
}

static List *
changes_in(Jsonb *settings)
{
	JsonbIterator *iterator = JsonbIteratorInit(&settings->root);
	JsonbValue	item;
	List	   *changes = NIL;

	if (JsonbIteratorNext(&iterator, &item, true) != WJB_BEGIN_OBJECT)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("pgraft: argument \"settings\" must be a JSON object"),
				 errhint("Write it like '{\"work_mem\": \"64MB\", \"lock_timeout\": null}'.")));
	while (JsonbIteratorNext(&iterator, &item, true) == WJB_KEY)
	{
		char	   *name = text_of(NULL, &item);

		(void) JsonbIteratorNext(&iterator, &item, true);
		changes = lappend(changes, checked_change(name, text_of(name, &item)));
	}
	return changes;
}

/*
 * Adds the arguments for the rules of failover, or nulls for pgraft_set_config(), which has
 * none.
 */
static void
add_rules(PgraftRequest *request, FunctionCallInfo fcinfo)
{
	for (int i = ARG_MODE; i < ARG_COUNT; i++)
	{
		if (PG_NARGS() != ARG_COUNT || PG_ARGISNULL(i))
			pgraft_add_null(request);
		else if (i == ARG_MODE)
			pgraft_add_text(request, PG_GETARG_TEXT_PP(i));
		else if (i == ARG_STANDBYS)
			pgraft_add_int32(request, PG_GETARG_INT32(i));
		else
			pgraft_add_int64(request, i == ARG_MAX_LAG ? PG_GETARG_INT64(i) :
							 pgraft_milliseconds_of(PG_GETARG_INTERVAL_P(i)));
	}
}

/* If "tried" is NULL, the request only asks for the plan and its revision, and changes nothing. */
static void
write_request(PgraftRequest *request, FunctionCallInfo fcinfo, List *changes, const int64 *tried)
{
	ListCell   *cell;

	pgraft_request_init(request, PGRAFT_REQ_SET_CONFIG, tried != NULL, "change a setting");
	if (tried == NULL)
		pgraft_add_null(request);
	else
		pgraft_add_int64(request, *tried);
	add_rules(request, fcinfo);
	foreach(cell, changes)
	{
		PgraftSetting *change = lfirst(cell);

		pgraft_add_text(request, cstring_to_text(change->name));
		if (change->value == NULL)
			pgraft_add_null(request);
		else
			pgraft_add_text(request, cstring_to_text(change->value));
	}
	pgraft_add_caller(request);
}

static bool
change_settings(FunctionCallInfo fcinfo, List *changes)
{
	PgraftRequest request;
	PgraftResponse plan;
	List	   *wanted = NIL;
	int64		revision = 0;

	write_request(&request, fcinfo, changes, NULL);
	pgraft_call(&request, PLAN_COLUMNS, &plan);
	for (uint32 row = 0; row < plan.rows; row++)
	{
		bool		isnull;
		text	   *name;
		text	   *value;

		revision = pgraft_next_int64(&plan, &isnull);
		name = pgraft_next_text(&plan, &isnull);
		value = pgraft_next_text(&plan, &isnull);
		if (name != NULL && value != NULL)
			wanted = lappend(wanted, new_setting(text_to_cstring(name), text_to_cstring(value)));
	}
	pgraft_try_settings(wanted);
	write_request(&request, fcinfo, changes, &revision);
	return pgraft_call_bool(&request);
}

Datum
pgraft_set_config(PG_FUNCTION_ARGS)
{
	PgraftSetting *change;

	pgraft_reject_null(fcinfo, 0, "name");
	require_superuser();
	change = checked_change(text_to_cstring(PG_GETARG_TEXT_PP(0)),
							PG_ARGISNULL(1) ? NULL : text_to_cstring(PG_GETARG_TEXT_PP(1)));
	PG_RETURN_BOOL(change_settings(fcinfo, list_make1(change)));
}

Datum
pgraft_change_config(PG_FUNCTION_ARGS)
{
	bool		is_done;

	pgraft_reject_null(fcinfo, ARG_SETTINGS, "settings");
	require_superuser();
	is_done = change_settings(fcinfo, changes_in(PG_GETARG_JSONB_P(ARG_SETTINGS)));
	pgraft_warn_of_rules(fcinfo, ARG_MODE);
	PG_RETURN_BOOL(is_done);
}

Datum
pgraft_begin_restart(PG_FUNCTION_ARGS)
{
	PgraftRequest request;

	pgraft_reject_null(fcinfo, 0, "pending_only");
	pgraft_request_init(&request, PGRAFT_REQ_BEGIN_RESTART, true, "restart the servers");
	pgraft_add_arguments(&request, fcinfo);
	pgraft_add_caller(&request);
	PG_RETURN_BOOL(pgraft_call_bool(&request));
}

Datum
pgraft_get_config(PG_FUNCTION_ARGS)
{
	PgraftRequest request;

	pgraft_request_init(&request, PGRAFT_REQ_CONFIG, false, "get the cluster's settings");
	return pgraft_return_set(fcinfo, &request, CONFIG_COLUMNS);
}

Datum
pgraft_get_config_status(PG_FUNCTION_ARGS)
{
	PgraftRequest request;

	pgraft_request_init(&request, PGRAFT_REQ_CONFIG_STATUS, false, "get the state of the settings");
	return pgraft_return_set(fcinfo, &request, STATUS_COLUMNS);
}
