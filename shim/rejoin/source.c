/*
 * source.c
 *	  Finds the server that a rewind or a copy comes from, and connects programs to it.
 *
 * The task names all members, because the primary may change meanwhile.  Each is asked
 * who it is, and the programs get the address of the one that is the cluster's primary.
 *
 * Every user of the host can read a program's arguments, so secrets go another way: the
 * password in the environment, and those for which libpq has no variable in a service
 * file in memory.  The owner of the database "postgres" can give its sessions settings,
 * so those that matter are in the connection's options, which come first.
 *
 * Threading: as programs.c.
 *
 * On failure: NULL or false; the log has the reason.
 */
#include "rejoin/rejoin.h"

#define BLANKS " \t\r\n\f\v"
#define SERVICE "pgraft"

#define OWN_OPTIONS \
	"-c search_path=pg_catalog,pg_temp -c role=none -c local_preload_libraries= " \
	"-c default_transaction_isolation=read\\ committed -c statement_timeout=0 -c lock_timeout=0 " \
	"-c idle_session_timeout=0 -c idle_in_transaction_session_timeout=0"

#define AS_CLIENT "dbname=postgres"
#define AS_STANDBY "replication=true"

/* The parts of a connection string that are not simply passed on. */
typedef struct Parts
{
	StringInfoData plain;
	StringInfoData secrets;		/* as lines of a service file */
	char	   *password;
	char	   *hosts;
	char	   *ports;
	char	   *options;
	bool		has_service;
} Parts;

static void
append_parameter(StringInfo conninfo, const char *name, const char *value)
{
	appendStringInfo(conninfo, "%s='", name);
	for (; *value != '\0'; value++)
		appendStringInfo(conninfo, "%s%c", *value == '\'' || *value == '\\' ? "\\" : "", *value);
	appendStringInfoString(conninfo, "' ");
}

/* Reads a value as libpq does, and returns what follows it; NULL = a quote is missing. */
static const char *
read_value(const char *text, StringInfo value)
{
	bool		is_quoted = *text == '\'';

	for (text += is_quoted; *text != '\0'; text++)
	{
		if (is_quoted ? *text == '\'' : strchr(BLANKS, *text) != NULL)
			return text + 1;
		if (*text == '\\' && *++text == '\0')
			break;
		appendStringInfoChar(value, *text);
	}
	return is_quoted ? NULL : text;
}

/* Of two values the later counts; in a service file the earlier. */
static void
sort_parameter(Parts *parts, const char *name, char *value)
{
	static const char *const secrets[] = {
		"sslpassword", "oauth_client_secret", "scram_client_key", "scram_server_key"
	};

	for (size_t i = 0; i < lengthof(secrets); i++)
		if (strcmp(name, secrets[i]) == 0)
		{
			char	   *earlier = pstrdup(parts->secrets.data);

			resetStringInfo(&parts->secrets);
			appendStringInfo(&parts->secrets, "%s=%s\n%s", name, value, earlier);
			return;
		}
	parts->has_service |= strcmp(name, "service") == 0;
	if (strcmp(name, "password") == 0)
		parts->password = value;
	else if (strcmp(name, "host") == 0)
		parts->hosts = value;
	else if (strcmp(name, "port") == 0)
		parts->ports = value;
	else if (strcmp(name, "options") == 0)
		parts->options = value;
	else
		append_parameter(&parts->plain, name, value);
}

/* Why it cannot be used, without quoting it; NULL = it can. */
static char *
take_apart(const char *text, Parts *parts)
{
	*parts = (Parts) {.hosts = "", .ports = "", .options = ""};
	initStringInfo(&parts->plain);
	initStringInfo(&parts->secrets);
	while (*(text += strspn(text, BLANKS)) != '\0')
	{
		char	   *name = pnstrdup(text, strcspn(text, "=" BLANKS));
		StringInfo	value = makeStringInfo();

		text += strlen(name);
		text += strspn(text, BLANKS);
		if (*text != '=' || (text = read_value(text + 1 + strspn(text + 1, BLANKS), value)) == NULL)
			return "pgraft.replication_conninfo is not a list of keyword=value";
		sort_parameter(parts, name, value->data);
	}
	if (parts->has_service && parts->secrets.len > 0)
		return "pgraft.replication_conninfo has a service and a secret such as sslpassword; move that into the service file";
	return NULL;
}

static PgraftSource *
source_at(const Parts *parts, const char *host, const char *port)
{
	PgraftSource *source = palloc0(sizeof(PgraftSource));
	bool		has_timeout = GetConfigOption("transaction_timeout", true, false) != NULL;
	StringInfo	conninfo = makeStringInfo();

	appendStringInfoString(conninfo, parts->plain.data);
	append_parameter(conninfo, "host", host);
	append_parameter(conninfo, "port", port);
	append_parameter(conninfo, "options",
					 psprintf("%s " OWN_OPTIONS "%s", parts->options,
							  has_timeout ? " -c transaction_timeout=0" : ""));

	/* Paths are bytes.  And default_transaction_read_only does not make a primary a standby. */
	appendStringInfoString(conninfo, "client_encoding=SQL_ASCII target_session_attrs=primary");
	source->conninfo = conninfo->data;
	if (parts->password != NULL)
		source->environment = list_make1(psprintf("PGPASSWORD=%s", parts->password));
	if (parts->secrets.len > 0)
	{
		source->environment = lappend(source->environment, "PGSERVICE=" SERVICE);
		source->service = psprintf("[" SERVICE "]\n%s", parts->secrets.data);
	}
	return source;
}

/*
 * Runs a program that has the source's connection string among its arguments.
 */
bool
pgraft_run_on_source(const PgraftSource *source, PgraftProgram *program)
{
	program->environment = source->environment;
	program->service = source->service;
	return pgraft_run_program(program);
}

/* By psql, which a request to stop can end; libpq in this process would wait. */
static bool
ask(const PgraftSource *source, const char *kind, List *commands, List **fields)
{
	PgraftProgram psql = {.name = "psql", .output = makeStringInfo()};
	ListCell   *cell;

	psql.arguments = list_make5("--no-psqlrc", "--no-password", "--no-align", "--tuples-only",
								"--set=ON_ERROR_STOP=1");
	psql.arguments = list_concat(psql.arguments,
								 list_make3("--field-separator-zero", "--record-separator-zero",
											psprintf("--dbname=%s %s", source->conninfo, kind)));
	foreach(cell, commands)
		psql.arguments = lappend(psql.arguments, psprintf("--command=%s", (char *) lfirst(cell)));
	*fields = NIL;
	if (!pgraft_run_on_source(source, &psql))
		return false;
	for (int at = 0; at < psql.output->len; at += strlen(psql.output->data + at) + 1)
		*fields = lappend(*fields, psql.output->data + at);
	return true;
}

/*
 * Gives the fields of all rows in one list.
 */
bool
pgraft_query_source(const PgraftSource *source, const char *query, List **fields)
{
	return ask(source, AS_CLIENT, list_make1(pstrdup(query)), fields);
}

/* The number in a field of an answer; 0 if that is too short. */
static uint64
number_in(const List *fields, int index)
{
	return index < list_length(fields) ? strtoull(list_nth(fields, index), NULL, 10) : 0;
}

static bool
identify(PgraftSource *source)
{
	PgraftIdentity *identity = &source->identity;
	List	   *fields;

	if (!ask(source, AS_STANDBY, list_make1("IDENTIFY_SYSTEM"), &fields))
		return false;
	identity->system_id = number_in(fields, 0);
	identity->timeline = (TimeLineID) number_in(fields, 1);
	if (identity->timeline <= 1)
		return true;
	if (!ask(source, AS_STANDBY, list_make1(psprintf("TIMELINE_HISTORY %u", identity->timeline)), &fields))
		return false;
	identity->fork_lsn = pgraft_last_fork(pgraft_parse_history(fields == NIL ? NULL : llast(fields)));
	return true;
}

/* The epoch of which a server is the primary; 0 = of none.  A copy has the role of another node. */
static bool
ask_epoch(PgraftSource *source)
{
	List	   *fields;
	unsigned long long epoch;
	unsigned int upstream;

	if (!pgraft_query_source(source,
							 "SELECT setting FROM pg_catalog.pg_settings "
							 "WHERE name IN ('pgraft.node_id', 'pgraft.role') ORDER BY name", &fields))
		return false;
	if (list_length(fields) == 2 && sscanf(lsecond(fields), "%llu:%u", &epoch, &upstream) == 2 &&
		upstream == number_in(fields, 0))
		source->identity.epoch = epoch;
	return true;
}

/* Whether it is the primary; else *difference says why not, unless that is unknown. */
static bool
is_primary(PgraftSource *source, bool may_be_later, char **difference)
{
	PgraftIdentity expected = pgraft_expected_identity();
	const PgraftIdentity *found = &source->identity;

	*difference = NULL;
	if (!identify(source) || (found->system_id == expected.system_id && !ask_epoch(source)))
		return false;
	if (found->epoch > expected.epoch && may_be_later)
		return true;
	*difference = pgraft_compare_identity(found, &expected);

	/* The primary of another epoch may have begun another timeline that looks the same. */
	if (*difference == NULL && (found->epoch == 0 || found->epoch != expected.epoch))
		*difference = psprintf("pgraft has not made it the primary of epoch " UINT64_FORMAT, expected.epoch);
	return *difference == NULL;
}

/*
 * The cluster's primary as the member's record describes it.  With may_be_later also that
 * of a later epoch, on whichever timeline: a server without data has no member to ask.
 * NULL = there is none; *refusal then tells of another server that answered, if any.
 */
PgraftSource *
pgraft_find_source(const char *conninfo, bool may_be_later, char **refusal)
{
	Parts		parts;

	*refusal = take_apart(conninfo, &parts);
	if (*refusal != NULL)
		return NULL;
	parts.hosts = pstrdup(parts.hosts);
	parts.ports = pstrdup(parts.ports);
	while (parts.hosts != NULL && parts.ports != NULL)
	{
		char	   *host = strsep(&parts.hosts, ",");
		char	   *port = strsep(&parts.ports, ",");
		PgraftSource *source = source_at(&parts, host, port);
		char	   *difference;

		if (is_primary(source, may_be_later, &difference))
		{
			*refusal = NULL;
			return source;
		}
		if (difference != NULL && source->identity.epoch > pgraft_expected_identity().epoch)
			*refusal = "the primary has changed meanwhile";
		else if (difference != NULL && *refusal == NULL)
			*refusal = psprintf("the server at %s port %s is not this cluster's primary: %s; check pgraft.replication_address of the members",
								host, port, difference);
	}
	return NULL;
}
