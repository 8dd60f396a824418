/*
 * receiver.c
 *	  Gives a member's WAL receiver the secrets that no file may have.
 *
 * Why it is hard: primary_conninfo is in every backup and every copy of a standby, and
 * whoever connects with it would confirm commits in that standby's name.  So it has a
 * placeholder, which is replaced at each connect by a token that exists only in the
 * memory of this postmaster and its children.  The member reports the token, and the
 * leader passes it on to the primary (standbys.c).  A copy has another token, or none.
 *
 * The password is not in primary_conninfo either, because PostgreSQL logs that setting.
 *
 * Threading: the postmaster makes the token; the process that connects uses it.
 *
 * On failure: without random numbers the server does not start.
 */
#include "replication/replication.h"

#include <sys/random.h>

#include "replication/walreceiver.h"

/* As DatabaseOptions.cs writes it. */
#define PLACEHOLDER PGRAFT_TOKEN_OPTION "unknown"

static WalReceiverFunctionsType receiver_functions;
static walrcv_connect_fn next_connect;
static walrcv_get_conninfo_fn next_get_conninfo;
static uint64 token = 0;

/* Never 0. */
uint64
pgraft_own_token(void)
{
	return token;
}

/* Of two values for one parameter the later counts, so the setting only fills gaps. */
static const char *
with_secrets(const char *conninfo)
{
	const char *placeholder = strstr(conninfo, PLACEHOLDER);

	if (placeholder == NULL)
		return conninfo;
	return psprintf("%s %.*s" PGRAFT_TOKEN_OPTION "%llx%s", pgraft_replication_conninfo,
					(int) (placeholder - conninfo), conninfo, (unsigned long long) token,
					placeholder + strlen(PLACEHOLDER));
}

/* A subscription's connection string is the text of a user, and gets no secrets. */
static WalReceiverConn *
connect_with_secrets(const char *conninfo, PGRAFT_CONNECT_PARAMETERS)
{
	return next_connect(MyBackendType == B_WAL_RECEIVER || pgraft_is_slot_sync() ?
						with_secrets(conninfo) : conninfo, PGRAFT_CONNECT_ARGUMENTS);
}

/* For pg_stat_wal_receiver, which monitoring roles read.  PostgreSQL masks only passwords. */
static char *
conninfo_without_token(WalReceiverConn *connection)
{
	char	   *conninfo = next_get_conninfo(connection);
	char	   *secret = psprintf(PGRAFT_TOKEN_OPTION "%llx", (unsigned long long) token);
	char	   *at = conninfo == NULL ? NULL : strstr(conninfo, secret);

	return at == NULL ? conninfo :
		psprintf("%.*s" PLACEHOLDER "%s", (int) (at - conninfo), conninfo, at + strlen(secret));
}

/*
 * In the postmaster, after the library of the WAL receiver was loaded.
 */
void
pgraft_receiver_install(void)
{
	while (token == 0)
		if (getrandom(&token, sizeof(token), 0) != sizeof(token))
			ereport(FATAL, (errmsg("pgraft: could not generate a random token: %m")));
	receiver_functions = *WalReceiverFunctions;
	next_connect = receiver_functions.walrcv_connect;
	receiver_functions.walrcv_connect = connect_with_secrets;
	next_get_conninfo = receiver_functions.walrcv_get_conninfo;
	receiver_functions.walrcv_get_conninfo = conninfo_without_token;
	WalReceiverFunctions = &receiver_functions;
}
