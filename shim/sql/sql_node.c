/*
 * sql_node.c
 *	  Finds the member that an operator means by a node id, a host, or a host and a port.
 *
 * It goes by what this member knows, so it needs no leader.  The name server is asked
 * only if no member has the host as it is written.
 *
 * Threading: the main thread of a backend.
 *
 * On failure: an error, also for a null: pgraft_switchover() would take a null result
 * for any standby.
 */
#include "sql/sql.h"

#include <netdb.h>

#include "nodes/value.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"

#define ADDRESS_COLUMN 6
#define DIGITS "0123456789"

PG_FUNCTION_INFO_V1(pgraft_node);

/* Where a member or its PostgreSQL is reached. */
typedef struct Place
{
	int32		node_id;
	char	   *host;
	char	   *port;			/* NULL = any */
} Place;

static List *
add_place(List *places, int32 node_id, char *host, char *port)
{
	Place	   *place = palloc(sizeof(Place));

	*place = (Place) {.node_id = node_id, .host = host, .port = port};
	return lappend(places, place);
}

static List *
get_members(void)
{
	PgraftRequest request;
	PgraftResponse response;
	List	   *members = NIL;

	pgraft_request_init(&request, PGRAFT_REQ_GET_NODES, false, "get the nodes");
	pgraft_call(&request, PGRAFT_NODE_COLUMNS, &response);
	for (uint32 row = 0; row < response.rows; row++)
	{
		bool		isnull;
		int32		node_id = pgraft_next_int32(&response, &isnull);
		text	   *host = pgraft_next_text(&response, &isnull);
		int32		port = pgraft_next_int32(&response, &isnull);

		pgraft_skip_value(&response);
		pgraft_skip_value(&response);
		members = add_place(members, node_id, host == NULL ? "" : text_to_cstring(host),
							psprintf("%d", port));
	}
	return members;
}

/*
 * Returns the addresses in pgraft.cluster, as the leader has last told them: of all servers,
 * or only of the read replicas.
 */
static List *
get_servers(bool are_replicas)
{
	PgraftRequest request;
	PgraftResponse response;
	List	   *servers = NIL;

	pgraft_request_init(&request, PGRAFT_REQ_DATABASE, false, "get the addresses of the servers");
	pgraft_add_bool(&request, true);
	pgraft_call(&request, PGRAFT_CLUSTER_COLUMNS, &response);
	for (uint32 row = 0; row < response.rows; row++)
	{
		bool		isnull;
		int32		node_id = pgraft_next_int32(&response, &isnull);
		text	   *role = pgraft_next_text(&response, &isnull);
		text	   *address;
		char	   *host;
		char	   *colon;

		for (int column = 2; column < ADDRESS_COLUMN; column++)
			pgraft_skip_value(&response);
		address = pgraft_next_text(&response, &isnull);
		for (int column = ADDRESS_COLUMN + 1; column < PGRAFT_CLUSTER_COLUMNS; column++)
			pgraft_skip_value(&response);
		host = address == NULL ? "" : text_to_cstring(address);
		if (are_replicas && (role == NULL || strcmp(text_to_cstring(role), "replica") != 0))
			continue;
		if ((colon = strrchr(host, ':')) != NULL)
			servers = add_place(servers, node_id, pnstrdup(host, colon - host), colon + 1);
		else if (are_replicas)
			servers = add_place(servers, node_id, "?", "?");
	}
	return servers;
}

/*
 * Splits host and port.  An IPv6 address has colons of its own, so it needs brackets before a
 * port.
 */
static Place
take_apart(char *given)
{
	char	   *colon = strchr(given, ':');
	char	   *bracket = strchr(given, ']');

	if (given[0] == '[' && bracket != NULL && (bracket[1] == '\0' || bracket[1] == ':'))
		return (Place) {.host = pnstrdup(given + 1, bracket - given - 1),
		.port = bracket[1] == ':' ? bracket + 2 : NULL};
	if (colon != NULL && colon == strrchr(given, ':'))
		return (Place) {.host = pnstrdup(given, colon - given), .port = colon + 1};
	return (Place) {.host = given};
}

/* Returns the host's IP addresses as texts, or NIL if the name is not known. */
static List *
addresses_of(const char *host)
{
	struct addrinfo hints = {.ai_socktype = SOCK_STREAM};
	struct addrinfo *found;
	List	   *addresses = NIL;
	char		address[NI_MAXHOST];

	CHECK_FOR_INTERRUPTS();
	if (host[0] == '\0' || getaddrinfo(host, NULL, &hints, &found) != 0)
		return NIL;
	for (const struct addrinfo *at = found; at != NULL; at = at->ai_next)
		if (getnameinfo(at->ai_addr, at->ai_addrlen, address, sizeof(address), NULL, 0, NI_NUMERICHOST) == 0)
			addresses = lappend(addresses, makeString(pstrdup(address)));
	freeaddrinfo(found);
	return addresses;
}

/* Node ids of the places with that port, and with that host or one of its addresses. */
static List *
find_at(const List *places, Place wanted, const List *addresses)
{
	List	   *found = NIL;
	ListCell   *cell;

	foreach(cell, places)
	{
		const Place *place = lfirst(cell);

		if ((wanted.port == NULL || strcmp(wanted.port, place->port) == 0) &&
			(pg_strcasecmp(wanted.host, place->host) == 0 ||
			 (addresses != NIL && list_intersection(addresses, addresses_of(place->host)) != NIL)))
			found = list_append_unique_int(found, place->node_id);
	}
	return found;
}

/* Returns the members that the text fits.  A number is always a node id, never a host. */
static List *
find_members(const List *members, char *given)
{
	List	   *found = NIL;
	List	   *fitting;
	ListCell   *cell;
	const char *digits = given + (given[0] == '-');

	if (digits[strspn(digits, DIGITS)] == '\0')
		fitting = list_make1_int((int) Min(Max(strtoll(given, NULL, 10), 0), PG_INT32_MAX));
	else
	{
		List	   *places = list_concat_copy(members, get_servers(false));
		Place		wanted = take_apart(given);

		if ((fitting = find_at(places, wanted, NIL)) == NIL)
			fitting = find_at(places, wanted, addresses_of(wanted.host));
	}
	foreach(cell, members)
		if (list_member_int(fitting, ((Place *) lfirst(cell))->node_id))
			found = lappend(found, lfirst(cell));
	return found;
}

static char *
describe(const List *members)
{
	StringInfo	text = makeStringInfo();
	ListCell   *cell;

	foreach(cell, members)
	{
		const Place *member = lfirst(cell);
		bool		is_ipv6 = strchr(member->host, ':') != NULL;

		appendStringInfo(text, "%snode %d at %s%s%s:%s", text->len == 0 ? "" : ", ", member->node_id,
						 is_ipv6 ? "[" : "", member->host, is_ipv6 ? "]" : "", member->port);
	}
	return text->data;
}

Datum
pgraft_node(PG_FUNCTION_ARGS)
{
	Oid			output;
	bool		is_varlena;
	char	   *given;
	List	   *members;
	List	   *found;

	pgraft_reject_null(fcinfo, 0, "node");
	getTypeOutputInfo(get_fn_expr_argtype(fcinfo->flinfo, 0), &output, &is_varlena);
	given = OidOutputFunctionCall(output, PG_GETARG_DATUM(0));
	members = list_concat(get_members(), get_servers(true));
	found = find_members(members, given);
	if (found == NIL)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("pgraft: no member is known as \"%s\"", given),
				 members == NIL ? errdetail("This node belongs to no cluster.") :
				 errdetail("The members are %s.", describe(members)),
				 errhint("Give a node id, a host, or host:port.")));
	if (list_length(found) > 1)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("pgraft: more than one member is known as \"%s\"", given),
				 errdetail("It fits %s.", describe(found)),
				 errhint("Give the node id, or host:port.")));
	PG_RETURN_INT32(((Place *) linitial(found))->node_id);
}
