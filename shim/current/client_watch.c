/*
 * client_watch.c
 *	  The worker that asks the primary watches the sockets of idle sessions.
 *
 * A session that asked by itself would be woken twice for each transaction: by its client, and
 * by the answer.  So it puts its socket into an epoll set that all processes inherit.  The
 * worker finds the request there without reading it, asks, and then wakes the session.
 *
 * Why it is hard: the question must follow this request, and not an earlier one.  So each
 * watch has a number, and gives at most one event, which the kernel checks when it is taken.
 *
 * Threading: a place has one writer for each field, and no lock.
 *
 * On failure: no session depends on the worker.  It sleeps here only briefly, and without the
 * number of a question it asks by itself.
 */
#include "current/current.h"

#include <sys/epoll.h>
#include <unistd.h>

#include "libpq/libpq-be.h"
#include "storage/lwlock.h"
#include "storage/proc.h"

/* One futex tells so many sessions apart. */
#define GROUP_SIZE 32

#define MOST_COLLECTED 256

typedef struct Place
{
	uint32		watch;			/* its sessions count them */
	uint32		collected;		/* the watch in which the worker has found input, */
	uint64		question;		/* before it sent this */
} Place;

typedef struct PlaceGroup
{
	uint32		wakings;		/* a futex, with a bit for each place */
	uint32		due;			/* the worker's: those to wake */
	Place		places[GROUP_SIZE];
} PlaceGroup;

static int	watched = -1;
static PlaceGroup *groups;

/* As when shared memory was requested.  Sessions beyond are not watched. */
static int	group_count = 0;

/* Of a session. */
static PlaceGroup *my_group = NULL;
static int	my_index;

Size
pgraft_client_watch_bytes(void)
{
	if (group_count == 0)
		group_count = MaxConnections / GROUP_SIZE + 1;
	return MAXALIGN(sizeof(PlaceGroup) * group_count);
}

/*
 * In the postmaster, whenever it makes shared memory.
 */
void
pgraft_client_watch_init(void)
{
	bool		found;

	LWLockAcquire(AddinShmemInitLock, LW_EXCLUSIVE);
	groups = ShmemInitStruct("pgraft watched clients", pgraft_client_watch_bytes(), &found);
	if (!found)
		memset(groups, 0, pgraft_client_watch_bytes());
	LWLockRelease(AddinShmemInitLock);
	if (watched >= 0)
		(void) close(watched);
	if ((watched = epoll_create1(EPOLL_CLOEXEC)) < 0)
		ereport(FATAL,
				(errcode(ERRCODE_INSUFFICIENT_RESOURCES), errmsg("pgraft: could not create an epoll set: %m")));
}

/*
 * In a session that has read all its input.  False if it is not watched.  Its socket leaves the
 * set when it is closed.
 */
bool
pgraft_watch_client(void)
{
	static int	operation = EPOLL_CTL_ADD;
	int			number = (int) (MyProc - ProcGlobal->allProcs);
	struct epoll_event event = {.events = EPOLLIN | EPOLLONESHOT};

	if (number >= group_count * GROUP_SIZE || !pgraft_has_asker())
		return false;
	my_group = &groups[number / GROUP_SIZE];
	my_index = number % GROUP_SIZE;
	event.data.u64 = (uint64) ++my_group->places[my_index].watch << 32 | (uint32) number;
	if (epoll_ctl(watched, operation, MyProcPort->sock, &event) != 0)
		return false;
	operation = EPOLL_CTL_MOD;
	return true;
}

/*
 * In a watched session: a question that is sent after its input has come.
 */
uint64
pgraft_question_for_input(void)
{
	Place	   *place = &my_group->places[my_index];

	return __atomic_load_n(&place->collected, __ATOMIC_ACQUIRE) == place->watch ? place->question :
		PGRAFT_NEW_QUESTION;
}

/*
 * In a watched session.  Whether the worker has found input before a signal or the deadline.
 */
bool
pgraft_await_collection(int64 deadline_ns)
{
	for (;;)
	{
		/* Counted first, looked second: no waking slips through between. */
		uint32		wakings = __atomic_load_n(&my_group->wakings, __ATOMIC_SEQ_CST);

		if (pgraft_question_for_input() != PGRAFT_NEW_QUESTION)
			return true;
		if (!pgraft_futex_wait(&my_group->wakings, wakings, 1U << my_index, deadline_ns, WAIT_EVENT_CLIENT_READ))
			return false;
	}
}

/* Readable while there is something to collect. */
int
pgraft_watched_clients(void)
{
	return watched;
}

/*
 * In the worker, with a question that it has not sent yet.  Whether any session has input.
 */
bool
pgraft_collect_requests(uint64 question)
{
	struct epoll_event events[MOST_COLLECTED];
	int			count = epoll_wait(watched, events, lengthof(events), 0);

	for (int i = 0; i < count; i++)
	{
		uint32		number = (uint32) events[i].data.u64;
		PlaceGroup *group = &groups[number / GROUP_SIZE];
		Place	   *place = &group->places[number % GROUP_SIZE];

		place->question = question;
		__atomic_store_n(&place->collected, (uint32) (events[i].data.u64 >> 32), __ATOMIC_RELEASE);
		group->due |= 1U << number % GROUP_SIZE;
	}
	return count > 0;
}

void
pgraft_wake_collected(void)
{
	for (PlaceGroup *group = groups; group < groups + group_count; group++)
	{
		if (group->due == 0)
			continue;
		pgraft_futex_wake(&group->wakings, group->due);
		group->due = 0;
	}
}
