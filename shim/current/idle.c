/*
 * idle.c
 *	  A session waits for its client outside PostgreSQL's own loop, and looks at the first byte
 *	  of the next message without taking it.
 *
 * Meanwhile it does what PostgreSQL does for an idle session.
 *
 * Why it is hard: what the worker finds on an encrypted socket (client_watch.c) can be a record
 * of TLS itself, such as a new key, long before the request.  So its question counts only if
 * the request is in the first record.
 *
 * Threading: a backend between two transactions.
 *
 * On failure: nothing is thrown but what ends the session.
 */
#include "current/current.h"

#include "libpq/libpq.h"
#include "pgstat.h"
#include "storage/sinval.h"

/* So long a session relies on the worker to wake it, if its last wait was no longer. */
#define BUSY_LIMIT_NS INT64CONST(10000000)

/* Read since the wait began. */
static uint64 tls_records = 0;

/* If so, the functions below may wait although a message has come. */
bool
pgraft_has_hidden_input(void)
{
#ifdef ENABLE_GSS
	return be_gssapi_get_enc(MyProcPort);
#else
	return false;
#endif
}

#ifdef USE_OPENSSL
static void
at_tls_message(int is_sent, int version, int type, const void *bytes, size_t size, SSL *ssl, void *arg)
{
	tls_records += !is_sent && type == SSL3_RT_HEADER;
}
#endif

static void
count_tls_records(void)
{
	tls_records = 0;
#ifdef USE_OPENSSL
	if (MyProcPort->ssl_in_use)
		SSL_set_msg_callback(MyProcPort->ssl, at_tls_message);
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
	pgraft_report_idle_statistics();
	if (catchupInterruptPending)
		ProcessCatchupInterrupt();
}

/* PostgreSQL notices a dead postmaster in its read.  A cancel before that was for an earlier request. */
static int
peek_type(bool has_input)
{
	int			type;

	HOLD_CANCEL_INTERRUPTS();
	attend_while_idle();
	while (!has_input && !has_buffered_input())
	{
		WaitEvent	event;

		ModifyWaitEvent(FeBeWaitSet, FeBeWaitSetSocketPos, WL_SOCKET_READABLE, NULL);
		(void) WaitEventSetWait(FeBeWaitSet, -1, &event, 1, WAIT_EVENT_CLIENT_READ);
		if (event.events != WL_LATCH_SET)
			break;
		ResetLatch(MyLatch);
		attend_while_idle();
	}
	pq_startmsgread();
	type = pq_peekbyte();
	pq_endmsgread();
	QueryCancelPending = false;
	RESUME_CANCEL_INTERRUPTS();
	return type;
}

/*
 * The type of the client's next message, or EOF.
 */
int
pgraft_await_message(void)
{
	return peek_type(false);
}

/*
 * The same on a standby, with a question that is sent after the message has come.
 */
int
pgraft_await_request(uint64 *question)
{
	static bool is_busy = false;
	int64		busy_until_ns = pgraft_now_ns() + BUSY_LIMIT_NS;
	bool		is_watched = !has_buffered_input() && pgraft_watch_client();
	int			type;

	count_tls_records();
	type = peek_type(is_watched && is_busy && pgraft_await_collection(busy_until_ns));
	is_busy = pgraft_now_ns() < busy_until_ns;
	*question = is_watched && tls_records <= 1 ? pgraft_question_for_input() : PGRAFT_NEW_QUESTION;
	return type;
}
