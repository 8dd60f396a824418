/*
 * sql_config.c
 *	  Functions about the settings of the whole cluster, and the restart for them.
 *
 * Threading: the main thread of a backend.
 *
 * On failure: PostgreSQL's own error for a name or a value, else one by status_map.c.
 */
#include "sql/sql.h"

#include "utils/builtins.h"
#include "utils/formatting.h"

#define CONFIG_COLUMNS 2
#define STATUS_COLUMNS 4
#define RESTART_COLUMNS 2

PG_FUNCTION_INFO_V1(pgraft_set_config);
PG_FUNCTION_INFO_V1(pgraft_get_config);
PG_FUNCTION_INFO_V1(pgraft_get_config_status);
PG_FUNCTION_INFO_V1(pgraft_begin_restart);
PG_FUNCTION_INFO_V1(pgraft_get_restart);

static char *
trimmed(const char *text)
{
	char	   *copy = pstrdup(text + strspn(text, " \t\r\n"));

	for (size_t end = strlen(copy); end > 0 && strchr(" \t\r\n", copy[end - 1]) != NULL; end--)
		copy[end - 1] = '\0';
	return copy;
}

/* PostgreSQL takes one spelling of each unit. */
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

Datum
pgraft_set_config(PG_FUNCTION_ARGS)
{
	PgraftRequest request;
	char	   *name;

	pgraft_reject_null(fcinfo, 0, "name");
	name = trimmed(text_to_cstring(PG_GETARG_TEXT_PP(0)));
	name = asc_tolower(name, strlen(name));
	if (!superuser())
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
				 errmsg("pgraft: only a superuser may change the cluster's settings"),
				 errdetail("A setting can be a command that each server runs.")));
	pgraft_request_init(&request, PGRAFT_REQ_SET_CONFIG, true, "change a setting");
	pgraft_add_text(&request, cstring_to_text(name));
	if (PG_ARGISNULL(1))
		pgraft_add_null(&request);
	else
		pgraft_add_text(&request, cstring_to_text(checked_value(name, text_to_cstring(PG_GETARG_TEXT_PP(1)))));
	pgraft_add_caller(&request);
	PG_RETURN_BOOL(pgraft_call_bool(&request));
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

Datum
pgraft_get_restart(PG_FUNCTION_ARGS)
{
	PgraftRequest request;

	pgraft_request_init(&request, PGRAFT_REQ_RESTART, false, "get the state of the restart");
	return pgraft_return_set(fcinfo, &request, RESTART_COLUMNS);
}
