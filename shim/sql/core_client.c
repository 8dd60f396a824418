/*
 * core_client.c
 *	  A backend's connection to the core: one request, one answer.
 *
 * Why it is hard: the answer to a write may be lost after the write was done.  As soon as one
 * byte of a request that changes state has left, every ending other than an answer means that
 * the outcome is unknown, and the error or its context must say so.  And an answer that comes
 * late must never be taken for that of the next request: the connection is closed on every
 * error and cancel, and belongs to one generation of the worker.
 *
 * A request that takes long may get progress messages before its answer.  They become
 * notices, and each restarts the timeout.
 *
 * Threading: the main thread of a backend, one request at a time.  All waiting is on the
 * latch and the socket, so cancel, timeouts and shutdown work.
 *
 * On failure: an error is raised and the connection is closed, except when the core itself
 * answered with an error.
 */
#include "sql/sql.h"

#include <fcntl.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "storage/fd.h"
#include "utils/builtins.h"

/*
 * The core answers within request_timeout.  If it is frozen it does not, and
 * the call ends after this much more.
 */
#define GRACE_MS 1000

#define NS_PER_MS INT64CONST(1000000)

/* Most answers fit: one system call reads them whole. */
#define READ_AHEAD_BYTES 4096

/* Bytes that were received and belong to no frame yet. */
typedef struct ReadAhead
{
	size_t		count;			/* <= sizeof(bytes) */
	char		bytes[READ_AHEAD_BYTES];
} ReadAhead;

/* The socket's index in the wait event set, to which it is added first. */
#define SOCKET_EVENT 0

static pgsocket connection = PGINVALID_SOCKET;
static WaitEventSet *waiting = NULL;	/* latch, postmaster and "connection" */
static uint64 connection_generation = 0;
static uint32 last_request_id = 0;
static uint32 wait_event = 0;

static void
init_wait_event(void)
{
	if (wait_event == 0)
		wait_event = pgraft_new_wait_event("PgraftRequest");
}

void
pgraft_disconnect(void)
{
	if (connection == PGINVALID_SOCKET)
		return;
	if (waiting != NULL)
		FreeWaitEventSet(waiting);
	waiting = NULL;
	close(connection);
	connection = PGINVALID_SOCKET;
	ReleaseExternalFD();
}

/*
 * Whether a request may have reached the core and was not answered.  A request that was sent
 * only in part has no effect: the core acts only on whole ones, and the rest is never sent.
 */
static bool
outcome_is_unknown(const PgraftRequest *request)
{
	return request->changes_state && request->sent_bytes > 0 &&
		request->sent_bytes == (size_t) request->frame.len && !request->answered;
}

static void
add_context(void *arg)
{
	PgraftRequest *request = arg;

	if (outcome_is_unknown(request))
		errcontext("pgraft: request to %s; it had been sent, and its outcome is unknown",
				   request->action);
}

/*
 * Raises the error for a request that was not answered, according to what is known of its
 * outcome.
 */
PGRAFT_NORETURN static void
give_up(PgraftRequest *request, int32 status_of_read, const char *reason)
{
	char	   *message = psprintf("cannot %s - %s", request->action, reason);

	pgraft_disconnect();
	if (outcome_is_unknown(request))
	{
		request->answered = true;	/* the message says that already, so add no context */
		pgraft_raise(PGRAFT_OUTCOME_UNKNOWN,
					 psprintf("the outcome of the request to %s is unknown - %s",
							  request->action, reason),
					 "The request had been sent; it may or may not take effect.",
					 "Read the state back before deciding to repeat it.");
	}
	if (request->changes_state)
		pgraft_raise(PGRAFT_NOT_DONE, message, "The request was not sent completely.",
					 "It is safe to repeat it.");
	pgraft_raise(status_of_read, message, NULL, NULL);
}

/* The set is made once for each connection: making one for every wait costs more than the wait. */
static void
prepare_waiting(void)
{
	waiting = pgraft_create_wait_event_set(3);
	AddWaitEventToSet(waiting, WL_SOCKET_READABLE, connection, NULL, NULL);
	AddWaitEventToSet(waiting, WL_LATCH_SET, PGINVALID_SOCKET, MyLatch, NULL);
	AddWaitEventToSet(waiting, WL_EXIT_ON_PM_DEATH, PGINVALID_SOCKET, NULL, NULL);
}

/* Waits until the socket is ready, or raises the error of the deadline. */
static void
wait_ready(PgraftRequest *request, uint32 event, int64 deadline_ns)
{
	int64		left_ms = (deadline_ns - pgraft_now_ns() + NS_PER_MS - 1) / NS_PER_MS;
	WaitEvent	occurred;

	if (left_ms <= 0)
		give_up(request, PGRAFT_TIMED_OUT, "the cluster worker did not answer in time");
	ModifyWaitEvent(waiting, SOCKET_EVENT, event, NULL);
	if (WaitEventSetWait(waiting, (long) left_ms, &occurred, 1, wait_event) == 1 &&
		(occurred.events & WL_LATCH_SET) != 0)
	{
		ResetLatch(MyLatch);
		CHECK_FOR_INTERRUPTS();
	}
}

/* Opens a non-blocking socket in "connection". */
static void
open_socket(void)
{
	if (!AcquireExternalFD())
		ereport(ERROR,
				(errcode(ERRCODE_INSUFFICIENT_RESOURCES),
				 errmsg("pgraft: cannot connect to the cluster worker: %m")));
	connection = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	if (connection == PGINVALID_SOCKET)
	{
		ReleaseExternalFD();
		ereport(ERROR,
				(errcode_for_socket_access(),
				 errmsg("pgraft: cannot create a socket: %m")));
	}
}

/* Connects; returns false if the core does not listen. */
static bool
try_connect(void)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	char	   *path;
	PgraftShared *shared = pgraft_shared();
	int			saved_errno;

	connection_generation = pg_atomic_read_u64(&shared->worker_generation);
	if (pg_atomic_read_u32(&shared->worker_pid) == 0)
		return false;
	path = pgraft_socket_path();
	strlcpy(address.sun_path, path, sizeof(address.sun_path));
	pfree(path);
	open_socket();
	if (connect(connection, (struct sockaddr *) &address, sizeof(address)) == 0)
	{
		prepare_waiting();
		return true;
	}
	saved_errno = errno;
	pgraft_disconnect();
	if (saved_errno == EAGAIN)
		pgraft_raise(PGRAFT_BUSY, "the cluster worker has too many connections", NULL,
					 "Try again.");
	errno = saved_errno;
	if (errno != ECONNREFUSED && errno != ENOENT)
		ereport(ERROR,
				(errcode_for_socket_access(),
				 errmsg("pgraft: cannot connect to the cluster worker: %m")));
	return false;
}

/*
 * A worker that is starting is waited for: a server may have said that it is
 * ready before its worker is.
 */
static void
connect_to_core(int64 deadline_ns)
{
	for (;;)
	{
		bool		may_come = pgraft_worker_is_starting();
		int64		left_ms = (deadline_ns - pgraft_now_ns()) / NS_PER_MS;

		if (try_connect())
			break;
		if (!may_come || left_ms <= 0)
			pgraft_raise_not_running();

		/* The first call returns at once: what it waits for may have happened. */
		(void) ConditionVariableTimedSleep(&pgraft_shared()->settled, (long) left_ms, wait_event);
	}
	ConditionVariableCancelSleep();
}

/*
 * Whether the kept connection can carry a request.  The same worker must still run, and must
 * neither have closed the connection nor have sent anything since the last answer.
 */
static bool
is_reusable(void)
{
	PgraftShared *shared = pgraft_shared();
	char		byte;

	return connection != PGINVALID_SOCKET &&
		pg_atomic_read_u32(&shared->worker_pid) != 0 &&
		connection_generation == pg_atomic_read_u64(&shared->worker_generation) &&
		recv(connection, &byte, 1, MSG_PEEK) == -1 &&
		(errno == EAGAIN || errno == EWOULDBLOCK);
}

/* Sends what it can; false when the connection is broken. */
static bool
send_some(PgraftRequest *request)
{
	ssize_t		sent = send(connection, request->frame.data + request->sent_bytes,
							request->frame.len - request->sent_bytes, MSG_NOSIGNAL);

	if (sent >= 0)
		request->sent_bytes += sent;
	return sent >= 0 || errno == EAGAIN || errno == EWOULDBLOCK || errno == EINTR;
}

/*
 * Sends the request: the whole of it, or as much as the core wants before it
 * answers and closes, which is how it refuses one that is too large for now.
 * Returns false if the connection broke before its first byte was taken, when
 * another connection may be tried.
 */
static bool
send_request(PgraftRequest *request, int64 deadline_ns)
{
	while (request->sent_bytes < (size_t) request->frame.len)
	{
		if (!send_some(request))
		{
			char		byte;

			/*
			 * The core has closed the connection, so its answer is either here already or
			 * never comes.
			 */
			if (recv(connection, &byte, 1, MSG_PEEK) == 1)
				return true;
			if (request->sent_bytes == 0)
				return false;
			give_up(request, PGRAFT_NO_LEADER, "the cluster worker closed the connection");
		}
		if (request->sent_bytes < (size_t) request->frame.len)
			wait_ready(request, WL_SOCKET_WRITEABLE, deadline_ns);
	}
	return true;
}

/*
 * Receives into a buffer that already holds "bytes", until it holds at least "least" and at
 * most "most".  Returns how many it holds.
 */
static size_t
receive(PgraftRequest *request, char *to, size_t bytes, size_t least, size_t most,
		int64 deadline_ns)
{
	while (bytes < least)
	{
		ssize_t		got = recv(connection, to + bytes, most - bytes, 0);

		if (got > 0)
			bytes += got;
		else if (got == -1 && (errno == EAGAIN || errno == EWOULDBLOCK || errno == EINTR))
			wait_ready(request, WL_SOCKET_READABLE, deadline_ns);
		else
			give_up(request, PGRAFT_NO_LEADER, "the cluster worker closed the connection");
	}
	return bytes;
}

/* Receives a frame; what comes after it stays in "ahead". */
static void
receive_frame(PgraftRequest *request, PgraftResponse *response, ReadAhead *ahead,
			  int64 deadline_ns)
{
	char		header[PGRAFT_FRAME_HEADER_BYTES];
	uint32		bytes;
	size_t		got;
	char	   *values;

	/* This waits before the first read, which would find nothing: the core is not that fast. */
	if (ahead->count < sizeof(header))
		wait_ready(request, WL_SOCKET_READABLE, deadline_ns);
	ahead->count = receive(request, ahead->bytes, ahead->count, sizeof(header),
						   sizeof(ahead->bytes), deadline_ns);
	memcpy(header, ahead->bytes, sizeof(header));
	bytes = pgraft_response_body_bytes(request, header);
	got = Min(ahead->count - sizeof(header), bytes);
	values = palloc(bytes + 1);
	memcpy(values, ahead->bytes + sizeof(header), got);
	ahead->count -= sizeof(header) + got;
	memmove(ahead->bytes, ahead->bytes + sizeof(header) + got, ahead->count);
	(void) receive(request, values, got, bytes, bytes, deadline_ns);
	pgraft_response_parse(response, request, header, values, bytes);

	/*
	 * An answer with id 0 refuses the connection, because the core has too many.  It is
	 * always an error.
	 */
	if (response->request_id != request->request_id &&
		!(response->request_id == 0 && response->status != PGRAFT_OK &&
		  response->status != PGRAFT_PROGRESS))
		give_up(request, PGRAFT_INTERNAL, "the cluster worker's answer belongs to another request");
}

/* Shows a progress message as a notice, if it has a text. */
static void
show_progress(PgraftRequest *request, PgraftResponse *response)
{
	ErrorContextCallback *own_context = error_context_stack;
	bool		isnull = true;
	text	   *word = NULL;

	if (response->columns != 1 || response->rows != 1)
		give_up(request, PGRAFT_INTERNAL, "the cluster worker's progress message is malformed");
	word = pgraft_next_text(response, &isnull);
	if (isnull)
		return;

	/* Our context says that the outcome is unknown, which suits an error but not a notice. */
	error_context_stack = own_context->previous;
	ereport(NOTICE,
			(errmsg_internal("pgraft: %s", text_to_cstring(word))));
	error_context_stack = own_context;
}

static int64
deadline_from_now(void)
{
	return pgraft_now_ns() + (pgraft_request_timeout_ms + GRACE_MS) * NS_PER_MS;
}

static void
receive_response(PgraftRequest *request, PgraftResponse *response, int64 deadline_ns)
{
	ReadAhead	ahead = {.count = 0};

	for (;;)
	{
		receive_frame(request, response, &ahead, deadline_ns);
		if (response->status != PGRAFT_PROGRESS)
			break;
		show_progress(request, response);
		deadline_ns = deadline_from_now();
	}
	if (ahead.count > 0)
		give_up(request, PGRAFT_INTERNAL, "the cluster worker sent data after its answer");
	if (response->status == PGRAFT_OK && request->sent_bytes < (size_t) request->frame.len)
		pgraft_raise_malformed(request, "It arrived before the whole request was sent.");
	request->answered = true;
}

static void
exchange(PgraftRequest *request, PgraftResponse *response)
{
	int64		deadline_ns = deadline_from_now();
	bool		reused = is_reusable();

	pgraft_request_seal(request, ++last_request_id, (uint32) pgraft_request_timeout_ms);
	if (!reused)
	{
		pgraft_disconnect();
		connect_to_core(deadline_ns);
	}
	if (!send_request(request, deadline_ns))
	{
		/* A worker that has just gone may have a successor already. */
		pgraft_disconnect();
		connect_to_core(deadline_ns);
		if (!send_request(request, deadline_ns))
			give_up(request, PGRAFT_NO_LEADER, "the cluster worker closed the connection");
	}
	receive_response(request, response, deadline_ns);
}

/*
 * Raises the error that the core has answered with.  After a defect of the core, or a status
 * that is not known here, the outcome of a request that changes state is unknown.
 */
static void
raise_answer(PgraftRequest *request, PgraftResponse *response)
{
	int32		status = response->status;
	char	   *message = NULL;
	char	   *detail = NULL;
	char	   *hint = NULL;

	if (response->columns == 3 && response->rows == 1)
	{
		message = pgraft_next_error_text(response);
		detail = pgraft_next_error_text(response);
		hint = pgraft_next_error_text(response);
	}
	if (message == NULL)
		message = "the cluster worker gave no reason";
	if (request->changes_state && pgraft_sqlstate(status) == ERRCODE_INTERNAL_ERROR)
	{
		status = PGRAFT_OUTCOME_UNKNOWN;
		message = psprintf("the outcome of the request to %s is unknown - %s",
						   request->action, message);
	}
	pgraft_raise(status, message, detail, hint);
}

/*
 * Sends the request and receives its answer, which has that many columns.
 * Raises the error if the answer is one.
 */
void
pgraft_call(PgraftRequest *request, uint32 columns, PgraftResponse *response)
{
	ErrorContextCallback context = {
		.previous = error_context_stack, .callback = add_context, .arg = request
	};

	(void) pgraft_shared();
	init_wait_event();
	PG_TRY();
	{
		error_context_stack = &context;
		exchange(request, response);
		error_context_stack = context.previous;
	}
	PG_CATCH();
	{
		pgraft_disconnect();
		PG_RE_THROW();
	}
	PG_END_TRY();

	if (response->status != PGRAFT_OK)
		raise_answer(request, response);
	if (response->columns != columns && !(request->may_lack_code && response->columns == columns - 1))
		pgraft_raise_malformed(request, "It does not have the expected number of columns.");
}
