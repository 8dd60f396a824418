/*
 * questions.c
 *	  A standby's sessions ask the primary for its position, and wait for replay.
 *
 * One background worker asks for all of them, over one connection.  The first session that
 * needs it starts it, and it ends when nobody has asked for a while.
 *
 * Why it is hard: an answer is only good for a session that came before the question was
 * sent.  So questions have numbers, and a session waits for the next one, with all that come
 * meanwhile.  And equal positions mean equal data only in one history: an answer counts
 * while the member follows the primary of that epoch, which it does not if it has diverged.
 *
 * Threading: backends and the worker; all that they share is under one spinlock.  Replay
 * wakes nobody, so sessions look at it in short naps.
 *
 * On failure: the worker tries again while a session waits.  Waits throw nothing but what
 * CHECK_FOR_INTERRUPTS() does, and return a reason.
 */
#include "current/current.h"

#include <linux/futex.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "postmaster/bgworker.h"
#include "postmaster/interrupt.h"
#include "replication/walreceiver.h"
#include "sql/sql.h"
#include "storage/lwlock.h"
#include "storage/pmsignal.h"
#include "tcop/tcopprot.h"
#include "utils/memutils.h"

#define WORKER_NAME "pgraft current reads"
#define IDLE_LIMIT_MS 60000
#define RETRY_MS 50

/* A worker that has not come by then is registered again. */
#define START_LIMIT_MS 1000

/* Naps for replay begin with one millisecond, and grow to this. */
#define LONGEST_NAP_MS 10

/* In one queue an answer would also wake those who wait for the next. */
#define QUEUES 4

#define NO_ANSWER "The primary has not answered"

/* Invariant: answered <= sent, and wanted <= sent + 1. */
typedef struct Questions
{
	slock_t		lock;
	uint32		queues[QUEUES]; /* futexes by the question's number; count answers */
	Latch	   *worker;			/* NULL = there is none */
	bool		is_asking;		/* it looks again by itself afterwards */
	int64		next_start_ms;
	uint64		wanted;
	int64		wanted_until_ms;
	uint64		sent;
	uint64		answered;
	PgraftPosition position;
	char		failure[PGRAFT_REASON_BYTES];	/* since the last answer */
} Questions;

PGDLLEXPORT void pgraft_asker_main(Datum arg);

static Questions *questions = NULL;

Size
pgraft_questions_bytes(void)
{
	return MAXALIGN(sizeof(Questions));
}

/*
 * In the postmaster, whenever it makes shared memory.
 */
void
pgraft_questions_init(void)
{
	bool		found;

	LWLockAcquire(AddinShmemInitLock, LW_EXCLUSIVE);
	questions = ShmemInitStruct(WORKER_NAME, sizeof(Questions), &found);
	if (!found)
	{
		memset(questions, 0, sizeof(*questions));
		SpinLockInit(&questions->lock);
	}
	LWLockRelease(AddinShmemInitLock);
}

/* Whether the member has found this server's WAL to be of that epoch's history. */
bool
pgraft_follows_in(uint64 epoch)
{
	uint64		role = pg_atomic_read_u64(&pgraft_gate->role);

	return pgraft_upstream_of(role) != 0 &&
		PGRAFT_PERMIT_EPOCH(pgraft_epoch_of(role) << (PGRAFT_PERMIT_END_BITS + 1)) == epoch;
}

/* A read replica that a standby feeds has to ask the primary all the same. */
static const char *
primary_behind_feeder(void)
{
	const char *fed = strstr(PrimaryConnInfo, PGRAFT_FED_OPTION);
	char		host[256];
	int			port;

	if (fed == NULL || sscanf(fed, PGRAFT_FED_OPTION "%d:%255[^']", &port, host) != 2)
		return "";
	return psprintf("host='%s' port=%d", host, port);
}

/* Returns why there is no position, or NULL. */
static const char *
fetch_position(PgraftPosition *position)
{
	const char *failure;
	char	   *text;

	if (pgraft_upstream_of(pg_atomic_read_u64(&pgraft_gate->role)) == 0 || PrimaryConnInfo[0] == '\0')
		return "this server follows no primary of a managed database at present";
	failure = pgraft_ask_upstream(psprintf("%s %s %s application_name='" WORKER_NAME "'",
										   pgraft_replication_conninfo, PrimaryConnInfo,
										   primary_behind_feeder()),
								  "SHOW " PGRAFT_POSITION_SETTING, &text);
	if (failure == NULL)
		failure = pgraft_parse_position(text, position);
	if (failure == NULL && !pgraft_follows_in(position->epoch))
		failure = "this server does not follow it in its present epoch";
	return failure;
}

static void
wake_queue(uint32 *queue)
{
	__atomic_add_fetch(queue, 1, __ATOMIC_SEQ_CST);
	(void) syscall(SYS_futex, queue, FUTEX_WAKE, INT_MAX, NULL, NULL, 0);
}

/* Numbered first, sent second.  False if it has failed. */
static bool
ask_once(void)
{
	PgraftPosition position;
	const char *failure;
	uint64		number;
	uint64		answered;

	SpinLockAcquire(&questions->lock);
	answered = questions->answered;
	number = ++questions->sent;
	questions->is_asking = true;
	SpinLockRelease(&questions->lock);
	failure = fetch_position(&position);
	SpinLockAcquire(&questions->lock);
	questions->is_asking = false;
	strlcpy(questions->failure, failure == NULL ? "" : failure, sizeof(questions->failure));
	if (failure == NULL)
	{
		questions->position = position;
		questions->answered = number;
	}
	SpinLockRelease(&questions->lock);
	for (uint64 i = 0; failure == NULL && i < Min(number - answered, QUEUES); i++)
		wake_queue(&questions->queues[(number - i) % QUEUES]);
	return failure == NULL;
}

static void
leave(int code, Datum arg)
{
	SpinLockAcquire(&questions->lock);
	questions->worker = NULL;
	questions->is_asking = false;
	questions->next_start_ms = 0;
	SpinLockRelease(&questions->lock);
}

static bool
take_place(void)
{
	bool		is_free;

	SpinLockAcquire(&questions->lock);
	is_free = questions->worker == NULL;
	if (is_free)
		questions->worker = MyLatch;
	SpinLockRelease(&questions->lock);
	if (is_free)
		before_shmem_exit(leave, 0);
	return is_free;
}

static bool
is_wanted(int64 now_ms)
{
	bool		is_open;

	SpinLockAcquire(&questions->lock);
	is_open = questions->wanted > questions->answered && now_ms < questions->wanted_until_ms;
	SpinLockRelease(&questions->lock);
	return is_open;
}

void
pgraft_asker_main(Datum arg)
{
	MemoryContext scratch = AllocSetContextCreate(TopMemoryContext, WORKER_NAME, ALLOCSET_DEFAULT_SIZES);
	int64		leave_ms = pgraft_boot_ms() + IDLE_LIMIT_MS;
	int64		retry_ms = 0;

	pqsignal(SIGTERM, die);
	pqsignal(SIGHUP, SignalHandlerForConfigReload);
	BackgroundWorkerUnblockSignals();
	if (!take_place())
		proc_exit(0);
	MemoryContextSwitchTo(scratch);
	for (int64 now_ms; (now_ms = pgraft_boot_ms()) < leave_ms && RecoveryInProgress();)
	{
		CHECK_FOR_INTERRUPTS();
		if (ConfigReloadPending)
		{
			ConfigReloadPending = false;
			ProcessConfigFile(PGC_SIGHUP);
		}
		if (now_ms >= retry_ms && is_wanted(now_ms))
		{
			retry_ms = ask_once() ? 0 : pgraft_boot_ms() + RETRY_MS;
			leave_ms = now_ms + IDLE_LIMIT_MS;
			MemoryContextReset(scratch);
			continue;
		}
		(void) WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH,
						 (long) ((now_ms < retry_ms ? retry_ms : leave_ms) - now_ms), PG_WAIT_EXTENSION);
		ResetLatch(MyLatch);
	}
	proc_exit(0);
}

static void
start_worker(void)
{
	BackgroundWorker worker = {
		.bgw_name = WORKER_NAME,
		.bgw_type = WORKER_NAME,
		.bgw_flags = BGWORKER_SHMEM_ACCESS,
		.bgw_start_time = BgWorkerStart_ConsistentState,
		.bgw_restart_time = BGW_NEVER_RESTART,
		.bgw_library_name = "pgraft",
		.bgw_function_name = "pgraft_asker_main"
	};

	if (RegisterDynamicBackgroundWorker(&worker, NULL))
		return;
	SpinLockAcquire(&questions->lock);
	strlcpy(questions->failure, "the process that asks it has no place among \"max_worker_processes\"",
			sizeof(questions->failure));
	SpinLockRelease(&questions->lock);
}

static uint32
wait_event(void)
{
	static uint32 event = 0;

	if (event == 0)
		event = pgraft_new_wait_event("PgraftCurrentRead");
	return event;
}

/* Shortens a wait to the time that is left, if there may be one. */
static PgraftWaitResult
limit_wait(const PgraftWait *wait, long *ms)
{
	int64		left_ms = wait->give_up_ms - pgraft_boot_ms();

	CHECK_FOR_INTERRUPTS();
	if (QueryCancelPending || ProcDiePending)
		return PGRAFT_WAIT_CANCELLED;

	/* Replay may wait for a barrier, which cannot be passed while interrupts are held. */
	if (left_ms <= 0 || (ProcSignalBarrierPending && InterruptHoldoffCount > 0))
		return PGRAFT_WAIT_FAILED;
	*ms = (long) Min(left_ms, *ms);
	return PGRAFT_WAIT_DONE;
}

/*
 * One wait for the latch or the clock.  PGRAFT_WAIT_DONE means that there is time for more.
 */
PgraftWaitResult
pgraft_nap(const PgraftWait *wait, long most_ms)
{
	PgraftWaitResult result = limit_wait(wait, &most_ms);

	if (result != PGRAFT_WAIT_DONE)
		return result;
	(void) WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH, most_ms, wait_event());
	ResetLatch(MyLatch);
	return result;
}

/*
 * The same for a queue.  One call wakes all of it, where latches cost a signal for each
 * session.  An interrupt that comes just before the wait is noticed after it.
 */
static PgraftWaitResult
stand_in_queue(const PgraftWait *wait, uint32 *queue, uint32 answers)
{
	long		most_ms = RETRY_MS;
	PgraftWaitResult result = limit_wait(wait, &most_ms);
	struct timespec limit = {.tv_nsec = most_ms * 1000000};

	if (result != PGRAFT_WAIT_DONE)
		return result;
	pgstat_report_wait_start(wait_event());
	(void) syscall(SYS_futex, queue, FUTEX_WAIT, answers, &limit, NULL, 0);
	pgstat_report_wait_end();
	if (!PostmasterIsAlive())
		proc_exit(1);
	return result;
}

/* Returns the number of the first question that has not been sent. */
static uint64
want_next(int64 give_up_ms)
{
	uint64		number;
	Latch	   *worker;

	SpinLockAcquire(&questions->lock);
	number = questions->wanted = questions->sent + 1;
	questions->wanted_until_ms = Max(questions->wanted_until_ms, give_up_ms);
	worker = questions->is_asking ? NULL : questions->worker;
	SpinLockRelease(&questions->lock);
	if (worker != NULL)
		SetLatch(worker);
	return number;
}

/* Without an answer it sees to it that there is a worker. */
static bool
take_answer(uint64 number, PgraftPosition *position)
{
	int64		now_ms = pgraft_boot_ms();
	bool		is_answered;
	bool		must_start;

	SpinLockAcquire(&questions->lock);
	is_answered = questions->answered >= number;
	*position = questions->position;
	must_start = !is_answered && questions->worker == NULL && now_ms >= questions->next_start_ms;
	if (must_start)
		questions->next_start_ms = now_ms + START_LIMIT_MS;
	SpinLockRelease(&questions->lock);
	if (must_start)
		start_worker();
	return is_answered;
}

/*
 * The position of a primary that had a permit at some moment during this call.
 */
PgraftWaitResult
pgraft_ask_primary(PgraftWait *wait, PgraftPosition *position)
{
	PgraftWaitResult result = PGRAFT_WAIT_DONE;
	char		failure[PGRAFT_REASON_BYTES];
	uint64		number = want_next(wait->give_up_ms);
	uint32	   *queue = &questions->queues[number % QUEUES];

	while (result == PGRAFT_WAIT_DONE)
	{
		/* Counted first, looked second: no answer slips through between. */
		uint32		answers = __atomic_load_n(queue, __ATOMIC_SEQ_CST);

		if (take_answer(number, position))
			break;
		result = RecoveryInProgress() ? stand_in_queue(wait, queue, answers) : PGRAFT_WAIT_PROMOTED;
	}
	if (result != PGRAFT_WAIT_FAILED)
		return result;
	SpinLockAcquire(&questions->lock);
	memcpy(failure, questions->failure, sizeof(failure));
	SpinLockRelease(&questions->lock);
	snprintf(wait->reason, sizeof(wait->reason), NO_ANSWER "%s%s.", failure[0] == '\0' ? "" : ": ", failure);
	return result;
}

static void
explain_lag(PgraftWait *wait, XLogRecPtr replayed, XLogRecPtr wanted)
{
	snprintf(wait->reason, sizeof(wait->reason), "It has replayed up to %X/%X, and the primary was at %X/%X.%s",
			 LSN_FORMAT_ARGS(replayed), LSN_FORMAT_ARGS(wanted),
			 GetRecoveryPauseState() != RECOVERY_NOT_PAUSED ? " Replay is paused." :
			 recovery_min_apply_delay > 0 ? " Replay is delayed by \"recovery_min_apply_delay\"." : "");
}

/*
 * Waits until this server shows all commits of a position.
 */
PgraftWaitResult
pgraft_await_replay(PgraftWait *wait, const PgraftPosition *position)
{
	for (long naps = 0;; naps++)
	{
		TimeLineID	timeline;
		XLogRecPtr	replayed = GetXLogReplayRecPtr(&timeline);
		PgraftWaitResult result;

		if (!RecoveryInProgress())
			return PGRAFT_WAIT_PROMOTED;
		if (!pgraft_follows_in(position->epoch))
			return PGRAFT_WAIT_NEW_EPOCH;
		if (timeline == position->timeline && replayed >= position->commits)
			return PGRAFT_WAIT_DONE;
		result = pgraft_nap(wait, Min(1 + naps / LONGEST_NAP_MS, LONGEST_NAP_MS));
		if (result == PGRAFT_WAIT_FAILED)
			explain_lag(wait, replayed, position->commits);
		if (result != PGRAFT_WAIT_DONE)
			return result;
	}
}
