/*
 * pooled.c
 *	  Keeps the clients of PgBouncer from getting each other's settings.
 *
 * Why it is in the shim: PgBouncer carries a setting from one connection to the next only if the
 * server reports it, and PostgreSQL reports few.  If PgBouncer is told to track another, it accepts
 * that as a start-up parameter and drops it.  So a pooler names the settings that it tracks when it
 * connects, and this file reports them.  A value that no client has set is reported as "default",
 * so that PgBouncer does not hold on to an old value of the role or of the configuration.
 *
 * Threading: a client's backend.  Any client may act as a pooler, which affects only its session.
 *
 * On failure: 25000 for a change of pgraft.read_consistency that the pooler would lose.
 */
#include "current/current.h"

#include "access/xact.h"
#include "catalog/namespace.h"
#include "common/connect.h"
#include "libpq/pqformat.h"
#include "shared/client_socket.h"
#include "tcop/utility.h"
#include "utils/memutils.h"

/* The pooler sets these placeholders, which mean nothing to an older release. */
#define TRACKED "pgraft_pooler.tracked"
#define SHARED "pgraft_pooler.shared"

/* The word "usual" in the list stands for these, because PgBouncer's first query must be short. */
#define USUAL "IntervalStyle,statement_timeout,lock_timeout,idle_in_transaction_session_timeout," \
	"default_transaction_isolation,synchronous_commit,work_mem,jit,client_min_messages,row_security," \
	"check_function_bodies,extra_float_digits"

#define UNSET "default"
#define PARAMETER_STATUS 'S'
#define TOOLS "pg_dump,pg_dumpall,pg_restore,pg_amcheck,vacuumdb,reindexdb,clusterdb,createdb,dropdb,createuser,dropuser"

typedef struct Tracked
{
	struct config_generic *setting;
	char	   *reported;		/* NULL = nothing yet */
	char	   *given;			/* what PgBouncer has set last; NULL = nothing */
	struct Tracked *next;
} Tracked;

static ProcessUtility_hook_type next_process_utility = NULL;
static const PQcommMethods *next_methods = NULL;
static Tracked *all_tracked = NULL;
static struct config_generic *consistency = NULL;
static bool is_shared = false;
static bool is_kept_by_tool = false;

static bool
is_listed(const char *name, const char *list)
{
	for (const char *item = list; *item != '\0'; item += strspn(item, ","))
	{
		size_t		length = strcspn(item, ",");

		if (length == strlen(name) && pg_strncasecmp(item, name, length) == 0)
			return true;
		item += length;
	}
	return false;
}

static Tracked *
find_tracked(const char *name)
{
	Tracked    *tracked = all_tracked;

	while (tracked != NULL && pg_strcasecmp(tracked->setting->name, name) != 0)
		tracked = tracked->next;
	return tracked;
}

static const char *
value_of(const Tracked *tracked)
{
	return tracked->setting->source == PGC_S_SESSION ?
		GetConfigOptionByName(tracked->setting->name, NULL, false) : UNSET;
}

/* Returns whether the value is new. */
static bool
remember(char **place, const char *value)
{
	char	   *old = *place;

	if (old != NULL && strcmp(old, value) == 0)
		return false;
	*place = MemoryContextStrdup(TopMemoryContext, value);
	if (old != NULL)
		pfree(old);
	return true;
}

static void
report_changes(void)
{
	for (Tracked *tracked = all_tracked; tracked != NULL; tracked = tracked->next)
	{
		StringInfoData message;

		if ((tracked->setting->flags & GUC_REPORT) != 0 || !remember(&tracked->reported, value_of(tracked)))
			continue;
		pq_beginmessage(&message, PARAMETER_STATUS);
		pq_sendstring(&message, tracked->setting->name);

		/* PgBouncer copies a list into its SET without quotes, so an empty one would be a syntax error. */
		pq_sendstring(&message, tracked->reported[0] == '\0' && (tracked->setting->flags & GUC_LIST_QUOTE) != 0 ?
					  "\"\"" : tracked->reported);
		pq_endmessage(&message);
	}
}

/*
 * PostgreSQL's tools begin by emptying the search path, and rely on their session from then on.  It
 * is shown as being in a transaction, so PgBouncer shares it with nobody, and closes it afterwards.
 * These tools ignore that state.  A driver would leave out its BEGIN, so no other client gets this.
 */
static int
put_message(char type, const char *body, size_t length)
{
	if (type == PGRAFT_COMMAND_COMPLETE && is_shared && namespace_search_path[0] == '\0' &&
		debug_query_string != NULL && strcmp(debug_query_string, ALWAYS_SECURE_SEARCH_PATH_SQL) == 0)
		is_kept_by_tool |= is_listed(application_name, TOOLS);
	if (type == PGRAFT_READY_FOR_QUERY && body[0] == 'I')
	{
		report_changes();
		body = is_kept_by_tool ? "T" : body;
	}
	return next_methods->putmessage(type, body, length);
}

/* This client or another would later read old data on a standby, and take it for current. */
static void
refuse_lost_consistency(XactEvent event, void *arg)
{
	const GucStack *change = consistency->stack;

	if (event == XACT_EVENT_PRE_COMMIT && is_shared && change != NULL && change->state != GUC_LOCAL &&
		(change->state == GUC_SET_LOCAL ? change->masked.val.enumval : *pgraft_as_enum(consistency)->variable) !=
		pgraft_as_enum(consistency)->reset_val && find_tracked(PGRAFT_CONSISTENCY) == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_TRANSACTION_STATE),
				 errmsg("pgraft: this pooler cannot keep \"%s\" beyond a transaction", PGRAFT_CONSISTENCY),
				 errhint("Use SET LOCAL or ALTER ROLE, or restart the pooler with PgBouncer 1.22 or later.")));
}

static void
begin_tracking(const char *names)
{
	static PQcommMethods methods = {.putmessage = put_message};
	int			count;
	struct config_generic **settings = pgraft_all_settings(&count);

	if (is_listed("usual", names))
		names = psprintf(USUAL ",%s", names);
	for (int i = 0; i < count; i++)
	{
		Tracked    *tracked;

		if (strcmp(settings[i]->name, PGRAFT_CONSISTENCY) == 0)
			consistency = settings[i];

		/* A placeholder is freed when its library is loaded. */
		if (settings[i]->context != PGC_USERSET || !is_listed(settings[i]->name, names) ||
			(settings[i]->flags & (GUC_CUSTOM_PLACEHOLDER | GUC_SUPERUSER_ONLY | GUC_NO_RESET_ALL)) != 0)
			continue;
		tracked = MemoryContextAllocZero(TopMemoryContext, sizeof(Tracked));
		tracked->setting = settings[i];
		tracked->next = all_tracked;
		all_tracked = tracked;
	}
	RegisterXactCallback(refuse_lost_consistency, NULL);
	next_methods = pgraft_intercept_socket(&methods);
}

/*
 * A start-up parameter outlasts RESET ALL and DISCARD ALL, which the pools of drivers send.  Here
 * it has come as PgBouncer's SET, so the reset must pass over it.  It never ends current reads.
 * On a shared connection a client's own SET comes back in the same form, so all values stay there.
 */
static void
spare_given_values(void)
{
	for (Tracked *tracked = all_tracked; tracked != NULL; tracked = tracked->next)
	{
		const char *kept = tracked->setting == consistency ? "current" : tracked->given;

		tracked->setting->flags &= ~GUC_NO_RESET_ALL;
		if (is_shared || (kept != NULL && strcmp(kept, value_of(tracked)) == 0))
			tracked->setting->flags |= GUC_NO_RESET_ALL;
	}
}

/* PgBouncer writes "SET name=value;", without further spaces.  NULL = it is not such a statement. */
static Tracked *
find_given(const VariableSetStmt *set, const char *statement)
{
	Tracked    *tracked = find_tracked(set->name);
	const char *form = tracked == NULL ? NULL : psprintf("SET %s=", set->name);

	return form != NULL && strncmp(statement, form, strlen(form)) == 0 &&
		statement[strlen(statement) - 1] == ';' ? tracked : NULL;
}

static void
process_utility(PlannedStmt *planned, const char *query, bool is_read_only_tree,
				ProcessUtilityContext context, ParamListInfo params, QueryEnvironment *environment,
				DestReceiver *destination, QueryCompletion *completion)
{
	VariableSetStmt *set = IsA(planned->utilityStmt, VariableSetStmt) ? (VariableSetStmt *) planned->utilityStmt : NULL;
	Tracked    *given = NULL;

	if (IsA(planned->utilityStmt, DiscardStmt) || (set != NULL && set->kind == VAR_RESET_ALL))
		spare_given_values();
	else if (set != NULL && set->kind == VAR_SET_VALUE && context == PROCESS_UTILITY_TOPLEVEL &&
			 MyBackendType == B_BACKEND)
	{
		if (next_methods == NULL && strcmp(set->name, TRACKED) == 0)
			begin_tracking(ExtractSetVariableArgs(set));
		is_shared |= strcmp(set->name, SHARED) == 0;
		given = find_given(set, query + Max(planned->stmt_location, 0));
	}

	/* In a list of names, such as the search path, PostgreSQL puts the word in quotes. */
	if (given != NULL && is_listed(ExtractSetVariableArgs(set), UNSET ",\"" UNSET "\""))
	{
		planned = copyObject(planned);
		((VariableSetStmt *) planned->utilityStmt)->kind = VAR_SET_DEFAULT;
	}
	next_process_utility(planned, query, is_read_only_tree, context, params, environment, destination,
						 completion);
	if (given != NULL)
		(void) remember(&given->given, value_of(given));
}

/* The postmaster calls this; its children inherit the hook. */
void
pgraft_pooled_install(void)
{
	next_process_utility = ProcessUtility_hook ? ProcessUtility_hook : standard_ProcessUtility;
	ProcessUtility_hook = process_utility;
}
