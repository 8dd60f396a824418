/*
 * fetcher.c
 *	  The background worker that fetches the older WAL and mappings which a standby needs for
 *	  the primary's slots (older_files.c).
 *
 * It reads them from the primary with the SQL functions that pg_rewind needs too, the newest
 * segment first, so that there is never a gap.  A slot of its own keeps restartpoints from
 * removing them, until the WAL receiver has made the copies and ends this process.
 *
 * Threading: that worker.
 *
 * On failure: it logs why and ends, and the next one continues with what is missing.
 */
#include "slots/slots.h"

#include <fcntl.h>
#include <unistd.h>

#include "access/xlog_internal.h"
#include "access/xlogarchive.h"
#include "postmaster/interrupt.h"
#include "replication/walreceiver.h"
#include "storage/fd.h"
#include "utils/builtins.h"
#include "utils/memutils.h"

/* Files are read in pieces that even a slow network carries within the time limit of a query. */
#define PIECE_BYTES (512 * 1024)

/* The fetcher keeps its slot so long, which gives the WAL receiver time to make the copies. */
#define LINGER_MS 2000

/* A segment has this name until it is complete.  PostgreSQL removes such files after a crash. */
#define UNFINISHED XLOGDIR "/xlogtemp.0"

/*
 * The fetcher's slot must be logical, because only such a slot keeps mappings.  No database
 * has this id, so replay never conflicts with the slot.
 */
#define NO_DATABASE 2

/* This gives an empty text if the file is gone, and otherwise "x" and the bytes in hex. */
#define READ_PIECE "SELECT 'x' || encode(pg_read_binary_file('%s', %lld, %d, true), 'hex')"
#define LIST_MAPPINGS \
	"SELECT string_agg(name, ' ') FROM pg_ls_dir('" PGRAFT_MAPPINGS "', true, false) name"
#define OLDEST_DECODED \
	"SELECT min(restart_lsn) - '0/0' FROM pg_replication_slots WHERE slot_type = 'logical'"

static PgraftCopies *copies;
static PgraftAskPrimary ask_primary;

/* Ends the process if a step has failed, or if it was asked to end.  Only a failure is logged. */
static void
require(const char *failure)
{
	CHECK_FOR_INTERRUPTS();
	if (failure != NULL && !ShutdownRequestPending)
		ereport(LOG,
				(errmsg(PGRAFT_NOT_FETCHED, failure),
				 errhint("This is tried again. If it lasts, see pgraft.settings_check on this server.")));
	if (failure != NULL || ShutdownRequestPending)
		proc_exit(0);
}

/* All queries run in one session, because any failure ends this process. */
static char *
ask(const char *query)
{
	char	   *value;

	require(ask_primary(query, &value));
	require(value == NULL ? "the primary has answered with no row" : NULL);
	return value;
}

static void
at_exit(int code, Datum arg)
{
	pg_atomic_write_u64(&copies->mapped_lsn, InvalidXLogRecPtr);
	(void) unlink(UNFINISHED);
	if (MyReplicationSlot != NULL)
		ReplicationSlotRelease();
}

static void
keep_files(XLogRecPtr from)
{
	pgraft_create_slot(PGRAFT_FETCHER_SLOT, RS_EPHEMERAL);
	before_shmem_exit(at_exit, (Datum) 0);
	SpinLockAcquire(&MyReplicationSlot->mutex);
	MyReplicationSlot->data.restart_lsn = from;
	MyReplicationSlot->data.database = pgraft_allows_logical_slots() ? NO_DATABASE : InvalidOid;
	SpinLockRelease(&MyReplicationSlot->mutex);
	ReplicationSlotsComputeRequiredLSN();
}

/*
 * Returns the size, or -1 if the primary does not have the file.  The last, empty piece
 * proves that the file was not recycled while it was read.  The target is not truncated:
 * replay may be appending to a mapping, and writes the same bytes at the same places.
 */
static off_t
fetch_file(const char *path, const char *to)
{
	static char bytes[PIECE_BYTES];
	int			fd = BasicOpenFile(to, O_WRONLY | O_CREAT | O_CLOEXEC);
	off_t		size = 0;
	char	   *piece;

	require(fd < 0 ? psprintf("could not create file \"%s\": %m", to) : NULL);
	while (strlen(piece = ask(psprintf(READ_PIECE, path, (long long) size, PIECE_BYTES))) > 1)
	{
		ssize_t		length = (ssize_t) hex_decode(piece + 1, strnlen(piece + 1, 2 * PIECE_BYTES), bytes);

		errno = ENOSPC;
		require(pwrite(fd, bytes, length, size) != length ? psprintf("could not write file \"%s\": %m", to) : NULL);
		size += length;
		pfree(piece);
	}
	require(pg_fsync(fd) != 0 || close(fd) != 0 ? psprintf("could not write file \"%s\": %m", to) : NULL);
	return piece[0] == '\0' ? -1 : size;
}

/* Fetches the mappings up to the position of replay, which creates the later ones itself. */
static void
fetch_mappings(XLogRecPtr from)
{
	XLogRecPtr	replayed = GetXLogReplayRecPtr(NULL);
	XLogRecPtr	oldest;

	for (char *rest = ask(LIST_MAPPINGS); rest != NULL;)
	{
		char	   *name = strsep(&rest, " ");
		char	   *path = psprintf(PGRAFT_MAPPINGS "/%s", name);
		XLogRecPtr	lsn = pgraft_lsn_of_mapping(name);

		if (lsn >= from && lsn <= replayed)
			(void) fetch_file(path, path);
	}
	fsync_fname(PGRAFT_MAPPINGS, true);

	/* This is asked last, because the primary removes the mappings that its slots have passed. */
	oldest = strtoull(ask(OLDEST_DECODED), NULL, 10);
	if (!XLogRecPtrIsInvalid(oldest))
		pg_atomic_write_u64(&copies->mapped_lsn, Max(from, oldest));
}

static void
tell_receiver(void)
{
	pg_atomic_write_u32(&copies->has_new_files, 1);
	WalRcvForceReply();
}

/* Returns the name of a missing segment that the primary lacks too, or NULL. */
static const char *
fetch_segments(XLogRecPtr from)
{
	for (;; tell_receiver())
	{
		XLogRecPtr	wanted = pg_atomic_read_u64(&copies->wanted_lsn);
		char	   *name;
		char	   *path;

		MemoryContextReset(CurrentMemoryContext);
		if (wanted < from || (name = pgraft_find_missing_segment(wanted)) == NULL)
			return NULL;
		path = psprintf(XLOGDIR "/%s", name);
		if (fetch_file(path, UNFINISHED) != wal_segment_size)
			return name;
		XLogArchiveForceDone(name);
		(void) durable_rename(UNFINISHED, path, ERROR);
	}
}

static void
linger(void)
{
	int64		end_ms = pgraft_boot_ms() + LINGER_MS;

	for (int64 left_ms = LINGER_MS; left_ms > 0 && !ShutdownRequestPending; left_ms = end_ms - pgraft_boot_ms())
	{
		(void) WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH, (long) left_ms, PG_WAIT_EXTENSION);
		ResetLatch(MyLatch);
	}
}

void
pgraft_fetch_older_files(PgraftAskPrimary link)
{
	XLogRecPtr	from;
	const char *lacking;

	pqsignal(SIGTERM, SignalHandlerForShutdownRequest);
	BackgroundWorkerUnblockSignals();
	copies = &pgraft_shared()->gate.copies;
	if (XLogRecPtrIsInvalid(from = pg_atomic_read_u64(&copies->wanted_lsn)))
		proc_exit(0);
	ask_primary = link;
	MemoryContextSwitchTo(AllocSetContextCreate(TopMemoryContext, PGRAFT_FETCHER_NAME, ALLOCSET_DEFAULT_SIZES));
	keep_files(from);
	fetch_mappings(from);
	tell_receiver();
	lacking = fetch_segments(from);
	linger();
	require(lacking == NULL ? NULL : psprintf("the primary does not have %s", lacking));
	proc_exit(0);
}
