/*
 * arrival.c
 *	  Finds the moment at which a client has asked for a transaction, and PostgreSQL has
 *	  not begun it.
 *
 * Why it is hard: every hook of a lone statement comes after its snapshot, its locks and the
 * lookup of its tables.  A wait there would hold up the replay that it waits for, and could
 * not find a table that was just created.  But what a backend sends can be intercepted, and
 * after some messages its next step is to read.  There the session waits for its client by
 * itself, looks at the first byte without taking it, and catches up.  Meanwhile it does what
 * PostgreSQL does for an idle session.
 *
 * GSSAPI encryption has a buffer that cannot be looked into.  There only a transaction that
 * starts with BEGIN catches up.
 *
 * Threading: the backend of a client that has had pgraft.read_consistency.
 *
 * On failure: nothing is thrown but what ends the session.  A transaction that has not caught
 * up is refused (consistency.c).
 */
#include "current/current.h"

#include "access/xact.h"
#include "libpq/pqformat.h"
#include "pgstat.h"
#include "shared/client_socket.h"
#include "storage/sinval.h"
#include "utils/snapmgr.h"
#include "utils/timeout.h"

/* Messages of the protocol: from the server, */
#define READY_FOR_QUERY 'Z'
#define COMMAND_COMPLETE 'C'
#define CLOSE_COMPLETE '3'
#define ERROR_RESPONSE 'E'

/* and from the client.  Query, Parse, Bind, Describe, Execute and FunctionCall begin a transaction. */
#define FLUSH 'H'
#define BEGINNINGS "QPBDEF"

static const PQcommMethods *next_methods;

static bool reads_after_flush = false;
static PgraftSequel sequel = PGRAFT_SEQUEL_NONE;

void
pgraft_expect(PgraftSequel next)
{
	sequel = next;
}

static bool
has_hidden_buffer(void)
{
#ifdef ENABLE_GSS
	return be_gssapi_get_enc(MyProcPort);
#else
	return false;
#endif
}

static bool
has_buffered_input(void)
{
#ifdef USE_OPENSSL
	if (MyProcPort->ssl_in_use && SSL_pending(MyProcPort->ssl) > 0)
		return true;
#endif
	return pgraft_has_unread_input();
}

/* As ProcessClientReadInterrupt(), which does nothing before PostgreSQL itself reads. */
static void
attend_while_idle(void)
{
	CheckClientConnectionPending = false;
	CHECK_FOR_INTERRUPTS();
	QueryCancelPending = false;
	pgraft_report_idle_statistics();
	if (catchupInterruptPending)
		ProcessCatchupInterrupt();
}

/* The type of the client's next message, or EOF.  PostgreSQL notices a dead postmaster in its read. */
static int
await_message(void)
{
	WaitEvent	event = {.events = WL_LATCH_SET};
	int			type;

	HOLD_CANCEL_INTERRUPTS();
	while (event.events == WL_LATCH_SET)
	{
		attend_while_idle();
		if (has_buffered_input())
			break;
		ModifyWaitEvent(FeBeWaitSet, FeBeWaitSetSocketPos, WL_SOCKET_READABLE, NULL);
		(void) WaitEventSetWait(FeBeWaitSet, -1, &event, 1, WAIT_EVENT_CLIENT_READ);
		if (event.events == WL_LATCH_SET)
			ResetLatch(MyLatch);
	}
	pq_startmsgread();
	type = pq_peekbyte();
	pq_endmsgread();
	RESUME_CANCEL_INTERRUPTS();
	return type;
}

/* Only where PostgreSQL would wait for the client next. */
static void
before_reading(void)
{
	int			type;

	if (IsTransactionOrTransactionBlock())
		return;
	pgraft_forget_catching_up();
	if (!pgraft_needs_catching_up() || has_hidden_buffer())
		return;
	type = await_message();
	reads_after_flush = type == FLUSH;
	if (type <= 0 || strchr(BEGINNINGS, type) == NULL)
		return;
	if (get_timeout_active(IDLE_SESSION_TIMEOUT))
		disable_timeout(IDLE_SESSION_TIMEOUT, false);
	pgraft_catch_up();
}

/* After SET, BEGIN or COMMIT AND CHAIN a transaction runs, and has no snapshot yet. */
static void
after_command(PgraftSequel next)
{
	if (IsTransactionOrTransactionBlock() ? IsTransactionState() && !FirstSnapshotSet :
		next == PGRAFT_SEQUEL_STATEMENT)
	{
		if (pgraft_needs_catching_up())
			pgraft_catch_up();
	}
	else if (next == PGRAFT_SEQUEL_MESSAGE)
		before_reading();
}

/* Whether an error says that something is not in the catalog, or not allowed by it. */
static bool
is_of_catalog(const char *fields, size_t length)
{
	bool		is_error = false;

	for (const char *field = fields; field < fields + length && *field != '\0'; field += strlen(field) + 1)
	{
		is_error |= strcmp(field, "VERROR") == 0;
		if (field[0] == PG_DIAG_SQLSTATE)
			return is_error && strcmp(field, "C42601") != 0 &&
				(strncmp(field, "C42", 3) == 0 || strncmp(field, "C3F", 3) == 0);
	}
	return false;
}

static void
add_field(StringInfo fields, char code, const char *text)
{
	pq_sendbyte(fields, code);
	pq_send_ascii_string(fields, text);
}

/*
 * Names are looked up before any hook can refuse the statement.  On a server that is behind,
 * "does not exist" would be a stale answer.
 */
static int
put_error(const char *fields, size_t length)
{
	const char *message;
	const char *detail;
	const char *hint;
	StringInfoData own;

	if (!pgraft_describe_failure(&message, &detail, &hint) || !is_of_catalog(fields, length))
		return next_methods->putmessage(ERROR_RESPONSE, fields, length);
	initStringInfo(&own);
	add_field(&own, PG_DIAG_SEVERITY, "ERROR");
	add_field(&own, PG_DIAG_SEVERITY_NONLOCALIZED, "ERROR");
	add_field(&own, PG_DIAG_SQLSTATE, unpack_sql_state(ERRCODE_T_R_SERIALIZATION_FAILURE));
	add_field(&own, PG_DIAG_MESSAGE_PRIMARY, message);
	add_field(&own, PG_DIAG_MESSAGE_DETAIL, detail);
	add_field(&own, PG_DIAG_MESSAGE_HINT, hint);
	pq_sendbyte(&own, '\0');
	return next_methods->putmessage(ERROR_RESPONSE, own.data, own.len);
}

static int
put_message(char type, const char *body, size_t length)
{
	int			status = type == ERROR_RESPONSE ? put_error(body, length) :
		next_methods->putmessage(type, body, length);
	PgraftSequel next = sequel;

	reads_after_flush = type == READY_FOR_QUERY;
	if (type == COMMAND_COMPLETE || type == ERROR_RESPONSE)
		sequel = PGRAFT_SEQUEL_NONE;
	if (status == 0 && type == COMMAND_COMPLETE)
		after_command(next);
	else if (status == 0 && type == CLOSE_COMPLETE)
		before_reading();
	return status;
}

static int
flush(void)
{
	int			status = next_methods->flush();
	bool		reads_next = reads_after_flush;

	reads_after_flush = false;
	if (status == 0 && reads_next)
		before_reading();
	return status;
}

/*
 * For the rest of the session.
 */
void
pgraft_watch_arrivals(void)
{
	static PQcommMethods methods = {.putmessage = put_message, .flush = flush};

	next_methods = pgraft_intercept_socket(&methods);
}
