/*
 * connection.c
 *	  How this server connects to another: as a standby, and for pgraft's own sessions.  The
 *	  program follows the same rules (OwnConnections.cs), and a test compares the two.
 *
 * Why it is hard: libpq fills every gap of a connection string from the environment and the
 * home directory, which are meant for the administrator's clients or an archive_command.  The
 * connections of the role that the program makes need nothing from there.  A cluster that was
 * set up by hand may rely on them to log in, so there only those variables are removed that
 * would change the connection's target or session.
 *
 * On the other server, the owner of the database "postgres" can give every session settings
 * of their own, such as a search_path with their functions, which would run as the
 * replication role.  So pgraft overrides them with options of the connection.  Finally,
 * applications may have taken all connections of that server.
 *
 * Threading: a process with one thread, because its environment is replaced for a moment.
 *
 * On failure: only memory can run out.
 */
#include "sql/connection.h"

#include "access/htup_details.h"
#include "access/xact.h"
#include "catalog/pg_authid.h"
#include "libpq/libpq-be.h"
#include "utils/syscache.h"

extern char **environ;

#define OWN_ROLE "pgraft_replicator"

/*
 * pgraft's own role authenticates the server through its password, and has no certificate.
 * These paths cannot exist, so libpq reads no files from the home directory.
 */
#define NO_HOME_FILES "sslcert=/dev/null/none sslrootcert=/dev/null/none gssencmode=disable"

static const char *const session_settings[] = {
	"search_path=pg_catalog,pg_temp", "role=none", "local_preload_libraries=",
	"default_transaction_isolation=read committed", "synchronous_commit=on",
	"statement_timeout=0", "lock_timeout=0", "idle_session_timeout=0",
	"idle_in_transaction_session_timeout=0", "exit_on_error=off", "client_min_messages=notice",
	"jit=off", "datestyle=iso,mdy", "intervalstyle=postgres", "bytea_output=hex",
	"standard_conforming_strings=on", "quote_all_identifiers=off", "array_nulls=on",
	"transform_null_equals=off", "pgraft.read_consistency=off"
};

/* No connection of pgraft takes libpq's variables whose names begin like these. */
static const char *const foreign_variables[] = {
	"PGHOST", "PGPORT", "PGDATABASE", "PGOPTIONS", "PGAPPNAME", "PGTARGETSESSIONATTRS",
	"PGLOADBALANCEHOSTS", "PGCLIENTENCODING", "PGDATESTYLE", "PGTZ", "PGGEQO"
};

/* Connections of pgraft's own role also ignore the variables whose names begin like these. */
static const char *const login_variables[] = {
	"PGUSER", "PGPASS", "PGSERVICE", "PGSSL", "PGREQUIRE", "PGCHANNELBINDING", "PGGSS", "PGKRB",
	"PGCONNECT_TIMEOUT", "PGMINPROTOCOLVERSION", "PGMAXPROTOCOLVERSION"
};

/*
 * The settings by which PostgreSQL reserves connections, and how many of those pgraft leaves
 * free.  The second setting exists since 16.
 */
static struct
{
	const char *setting;
	int			left;
	int		   *variable;		/* NULL = the setting is not lowered */
	int			own_value;
}			reserves[] = {
	{.setting = "superuser_reserved_connections", .left = 1}, {.setting = "reserved_connections", .left = 0}
};

/*
 * Whether the connection needs nothing from the environment or the home directory.  If it
 * verifies the server's certificate, it may need the authority's file from there.
 */
static bool
is_self_contained(const char *conninfo)
{
	return strstr(psprintf(" %s ", conninfo), " user=" OWN_ROLE " ") != NULL && strstr(conninfo, "verify-") == NULL;
}

static bool
begins_with_any(const char *text, const char *const *beginnings, size_t count)
{
	for (size_t i = 0; i < count; i++)
		if (strncmp(text, beginnings[i], strlen(beginnings[i])) == 0)
			return true;
	return false;
}

/*
 * Returns the environment in which libpq is to make that connection.  If the string names a
 * password file, PGPASSWORD is removed, because libpq would prefer it.
 */
char	  **
pgraft_environment_for(const char *conninfo)
{
	bool		has_own_login = is_self_contained(conninfo);
	size_t		count = 0;
	char	  **kept;

	while (environ[count] != NULL)
		count++;
	kept = palloc0(sizeof(char *) * (count + 1));
	count = 0;
	for (char **variable = environ; *variable != NULL; variable++)
		if (!begins_with_any(*variable, foreign_variables, lengthof(foreign_variables)) &&
			!(has_own_login && begins_with_any(*variable, login_variables, lengthof(login_variables))) &&
			!(strstr(conninfo, "passfile") != NULL && strstr(*variable, "PGPASSWORD=") == *variable))
			kept[count++] = *variable;
	return kept;
}

/*
 * Returns the environment that the process had, which the caller puts back in the same way.
 */
char	  **
pgraft_swap_environment(char **next)
{
	char	  **previous = environ;

	environ = next;
	return previous;
}

/*
 * Of two values for a parameter libpq takes the later, so the string's own values stay in
 * effect.
 */
const char *
pgraft_without_home_files(const char *conninfo)
{
	return is_self_contained(conninfo) ? psprintf(NO_HOME_FILES " %s", conninfo) : conninfo;
}

/*
 * Makes a replication connection string into one for an SQL session on the same server.  The
 * session is read-only, because a primary without a permit admits no others.
 */
char *
pgraft_as_session(const char *conninfo, const char *options)
{
	StringInfoData text;

	initStringInfo(&text);
	appendStringInfo(&text, "%s replication=false dbname=postgres client_encoding=SQL_ASCII options='", conninfo);
	for (size_t i = 0; i < lengthof(session_settings); i++)
	{
		appendStringInfoString(&text, " -c ");
		for (const char *c = session_settings[i]; *c != '\0'; c++)
			appendStringInfo(&text, *c == ' ' ? "\\\\%c" : "%c", *c);
	}
	if (GetConfigOption("transaction_timeout", true, false) != NULL)
		appendStringInfoString(&text, " -c transaction_timeout=0");
	appendStringInfo(&text, " -c default_transaction_read_only=on -c statement_timeout=4s -c client_min_messages=error %s'",
					 options);
	return text.data;
}

/* Removes what only a verbose error of libpq has: the SQLSTATE, and the place in the source. */
char *
pgraft_without_verbosity(char *error)
{
	char	   *at;

	while ((at = strstr(error, "\nLOCATION:  ")) != NULL)
	{
		const char *rest = strchrnul(at + 1, '\n');

		memmove(at, rest, strlen(rest) + 1);
	}
	for (at = error; (at = strstr(at, ":  ")) != NULL;)
	{
		at += strlen(":  ");
		if (strspn(at, "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ") == 5 && strncmp(at + 5, ": ", 2) == 0)
			memmove(at, at + 7, strlen(at + 7) + 1);
	}
	return error;
}

/*
 * Puts the values back when the login's transaction ends, so that the session shows the true
 * ones.
 */
static void
restore_reserved_connections(XactEvent event, void *arg)
{
	for (size_t i = 0; i < lengthof(reserves); i++)
	{
		if (reserves[i].variable != NULL)
			*reserves[i].variable = reserves[i].own_value;
		reserves[i].variable = NULL;
	}
}

static void
lower_reserved_connections(void)
{
	int			count;
	struct config_generic **settings = pgraft_all_settings(&count);

	RegisterXactCallback(restore_reserved_connections, NULL);
	for (int at = 0; at < count; at++)
		for (size_t i = 0; i < lengthof(reserves); i++)
			if (strcmp(settings[at]->name, reserves[i].setting) == 0)
			{
				reserves[i].variable = pgraft_as_int(settings[at])->variable;
				reserves[i].own_value = *reserves[i].variable;
				*reserves[i].variable = Min(reserves[i].own_value, reserves[i].left);
			}
}

/*
 * Lets an authenticated session of pgraft's take a reserved connection, except the last,
 * which stays for the administrator.  PostgreSQL has a role for this only from 16 on, and it
 * covers only "reserved_connections", which existing clusters have not set.  So the two
 * settings that PostgreSQL is about to check are lowered in this process, until the login
 * ends.
 */
void
pgraft_admit_to_reserved_connections(const Port *port)
{
	HeapTuple	role;
	bool		is_own;

	if (port->application_name == NULL || strncmp(port->application_name, "pgraft", strlen("pgraft")) != 0 ||
		!HeapTupleIsValid(role = SearchSysCache1(AUTHNAME, CStringGetDatum(port->user_name))))
		return;
	is_own = ((Form_pg_authid) GETSTRUCT(role))->rolreplication || pgraft_is_join_token(port->user_name);
	ReleaseSysCache(role);
	if (is_own)
		lower_reserved_connections();
}
