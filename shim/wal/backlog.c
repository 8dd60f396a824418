/*
 * backlog.c
 *	  Keeps WAL that waits for the archive from filling the disk.
 *
 * A server without room for WAL crashes, and cannot start to archive what it has.  So each server
 * keeps a reserve.  When the waiting WAL reaches that, it is dropped or writes pause, as
 * pgraft.archive_overflow says.  A former primary with such WAL stops receiving.  Nothing of this is
 * stored or agreed on: it follows from pg_wal, so it holds after a restart and without a leader.
 *
 * WAL has "piled up" if files wait that wal_keep_size would not keep.  Otherwise the archive is not
 * why a disk is full, and nothing is paused or dropped.
 *
 * Threading: the worker's main thread.  It sets a timer only while files wait.
 *
 * On failure: the error is logged once, and writes stay paused or allowed as they were.
 */
#include "wal/wal.h"

#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "access/xlog_internal.h"
#include "gate/gate.h"
#include "postmaster/bgwriter.h"
#include "postmaster/pgarch.h"
#include "replication/walreceiver.h"
#include "shared/archive_status.h"
#include "utils/memutils.h"

/* The reserve is twice the room at which a primary hands over (ServerProblems.cs). */
#define PART_OF_DISK 25
#define LEAST_RESERVE (INT64CONST(128) << 20)
#define MOST_RESERVE (INT64CONST(2) << 30)
#define LEAST_RESERVE_SEGMENTS 8

#define PILE_SEGMENTS 3

/* The files are listed every LIST_MS.  Near the reserve, the room is measured every NEAR_MS. */
#define LIST_MS 250
#define NEAR_MS 20

/* An archiver fails if it makes no progress for so long; the shorter time is for a pile. */
#define STUCK_MS 60000
#define STUCK_WITH_PILE_MS 5000

/* After failures the archiver would sleep for a minute. */
#define WAKE_MS 10000

#define CHECKPOINT_MS 5000

/* If archiving has freed no room, a pause lasts until the primary may hand over again (WalDisk.cs). */
#define AFTER_PILE_MS 35000

/* The slot of a standby that was held keeps archived WAL until that standby has caught up. */
#define CATCH_UP_MS 3600000

static struct
{
	int			files;
	char		oldest[MAXFNAMELEN];
	int64		oldest_since_ms;
	XLogSegNo	pile_segment;	/* the PILE_SEGMENTS-th oldest; 0 = fewer wait */
	char		cause[PGRAFT_ERROR_TEXT_BYTES];
	int64		room_bytes;
	int64		reserve_bytes;
	bool		is_piled_up;
	bool		is_failing;
	bool		is_freeing;		/* room has been scarce since the archiver was last done */
	bool		is_held;		/* this standby receives nothing */
	PgraftPause pause;
}			backlog;

static void
read_cause(void)
{
	char	   *text = pgraft_read_marker(PGRAFT_MARKER_ARCHIVE_OUTPUT);

	/* The file is empty for a moment in each attempt. */
	*strchrnul(text, '\n') = '\0';
	if (text[0] != '\0')
		strlcpy(backlog.cause, pgraft_make_printable(text), sizeof(backlog.cause));
}

static void
list_files(void)
{
	bool		may_wait = pgraft_is_managed() && pgraft_manage_replication &&
		(pgraft_count_unarchived() > 0 || backlog.files > 0);
	List	   *names = may_wait ? pgraft_list_segments(".ready") : NIL;
	const char *oldest = names == NIL ? "" : linitial(names);

	backlog.files = list_length(names);
	backlog.pile_segment = backlog.files < PILE_SEGMENTS ? 0 : pgraft_segment_of(list_nth(names, PILE_SEGMENTS - 1));
	if (strcmp(oldest, backlog.oldest) != 0)
	{
		strlcpy(backlog.oldest, oldest, sizeof(backlog.oldest));
		backlog.oldest_since_ms = pgraft_boot_ms();
		backlog.cause[0] = '\0';
	}
	else if (names != NIL)
		read_cause();
}

/* Recycled segments are room for WAL, but not for other files.  So they count only in part. */
static void
measure_room(TimeLineID timeline, XLogSegNo last)
{
	struct statvfs disk;
	char		path[MAXPGPATH];
	int64		most_bytes;

	if (statvfs(XLOGDIR, &disk) != 0)
		pgraft_raise_file_error("measure directory", XLOGDIR);
	backlog.reserve_bytes = Max(Min((int64) (disk.f_blocks * disk.f_frsize) / PART_OF_DISK, MOST_RESERVE),
								Max(LEAST_RESERVE, (int64) LEAST_RESERVE_SEGMENTS * wal_segment_size));

	/* Some file systems tell no size. */
	backlog.room_bytes = disk.f_blocks == 0 ? PG_INT64_MAX / 4 : (int64) (disk.f_bavail * disk.f_frsize);
	most_bytes = Min(4 * backlog.room_bytes, 2 * backlog.reserve_bytes);
	for (; backlog.room_bytes < most_bytes; backlog.room_bytes += wal_segment_size)
	{
		last++;
		XLogFilePath(path, timeline, last, wal_segment_size);
		if (access(path, F_OK) != 0)
			break;
	}
}

/* What is in force ends only with a quarter more room, so that it does not end with each file. */
static bool
is_below(int64 bytes, bool is_in_force)
{
	return backlog.is_piled_up && backlog.room_bytes < bytes + (is_in_force ? bytes / 4 : 0);
}

/* With "gap", writes pause only if dropping has not helped, as when a slot needs the same WAL. */
static void
limit_growth(bool is_standby)
{
	static int64 piled_up_ms = 0;
	int64		half_bytes = backlog.reserve_bytes / 2;
	int64		pause_bytes = pgraft_archive_overflow == PGRAFT_OVERFLOW_GAP ? half_bytes : backlog.reserve_bytes;

	if (backlog.is_piled_up)
		piled_up_ms = pgraft_boot_ms();
	else if (backlog.pause != PGRAFT_PAUSE_NONE && backlog.room_bytes < pause_bytes + pause_bytes / 4 &&
			 pgraft_boot_ms() - piled_up_ms < AFTER_PILE_MS)
		return;
	backlog.is_held = is_standby && is_below(half_bytes, backlog.is_held);
	backlog.pause = is_standby ? PGRAFT_PAUSE_NONE :
		is_below(backlog.reserve_bytes / 3, backlog.pause == PGRAFT_PAUSE_ALL) ? PGRAFT_PAUSE_ALL :
		is_below(pause_bytes, backlog.pause != PGRAFT_PAUSE_NONE) ? PGRAFT_PAUSE_WRITES : PGRAFT_PAUSE_NONE;
	pg_atomic_write_u32(&pgraft_gate->is_receiver_held, backlog.is_held);
	pgraft_set_pause(backlog.pause);
}

static void
judge_archiver(void)
{
	static int64 woken_ms = 0;
	int64		stuck_ms = pgraft_boot_ms() - backlog.oldest_since_ms;
	bool		is_pressing = is_below(backlog.reserve_bytes, true) ||
		is_below((int64) backlog.files * wal_segment_size, backlog.is_failing);

	backlog.is_failing = backlog.files > 0 &&
		(is_pressing || stuck_ms >= STUCK_MS ||
		 (stuck_ms >= STUCK_WITH_PILE_MS && (backlog.is_failing || (backlog.is_piled_up && backlog.cause[0] != '\0'))));
	if (backlog.is_failing && pgraft_boot_ms() - woken_ms >= WAKE_MS)
	{
		woken_ms = pgraft_boot_ms();
		PgArchWakeup();
	}
}

/*
 * WAL since the last checkpoint cannot be removed.  So one is requested while room is lacking, which
 * PostgreSQL skips if nothing has happened, and one when the archive has caught up.  A standby also
 * lacks room afterwards, when it gets the WAL of the whole outage at once.
 */
static void
make_room(XLogSegNo kept_from, bool is_listed)
{
	static int64 requested_ms = 0;
	static int64 freeing_until_ms = 0;
	int64		now_ms = pgraft_boot_ms();
	bool		must_drop = pgraft_archive_overflow == PGRAFT_OVERFLOW_GAP && is_below(backlog.reserve_bytes, false);

	backlog.is_freeing |= is_below(2 * backlog.reserve_bytes, false);
	if (!is_listed || !pgraft_is_managed())
		return;
	if ((must_drop || (RecoveryInProgress() && backlog.room_bytes < 2 * backlog.reserve_bytes)) &&
		now_ms - requested_ms >= CHECKPOINT_MS)
	{
		requested_ms = now_ms;
		RequestCheckpoint(CHECKPOINT_IMMEDIATE);
	}
	if (backlog.is_freeing)
		freeing_until_ms = now_ms + CATCH_UP_MS;
	else if (now_ms >= freeing_until_ms || backlog.room_bytes >= 2 * backlog.reserve_bytes)
		return;
	if (pgraft_remove_old_segments(kept_from, must_drop) && backlog.is_freeing && backlog.files == 0)
	{
		backlog.is_freeing = false;
		RequestCheckpoint(CHECKPOINT_IMMEDIATE | CHECKPOINT_FORCE);
	}
}

static void
tend(void *unused)
{
	static int64 listed_ms = 0;
	bool		is_standby = RecoveryInProgress();
	TimeLineID	timeline = is_standby ? 0 : pgraft_timeline();
	XLogRecPtr	end = is_standby ? GetXLogReplayRecPtr(&timeline) : pgraft_flushed_lsn();
	XLogSegNo	kept_from = (end - Min(end, (uint64) wal_keep_size_mb << 20)) / wal_segment_size;

	/* Nothing holds writes back while WAL is dropped, so that must not wait. */
	bool		is_listed = pgraft_boot_ms() - listed_ms >= LIST_MS ||
		(!is_standby && backlog.pause == PGRAFT_PAUSE_NONE && is_below(backlog.reserve_bytes, false));

	if (is_listed)
	{
		list_files();
		listed_ms = pgraft_boot_ms();
	}
	if (backlog.files > 0 || is_listed)
		measure_room(timeline, Max(end, is_standby ? GetWalRcvFlushRecPtr(NULL, NULL) : 0) / wal_segment_size);
	backlog.is_piled_up = backlog.pile_segment != 0 && backlog.pile_segment < kept_from;
	limit_growth(is_standby);
	judge_archiver();
	make_room(kept_from, is_listed);
}

/* Returns after how many milliseconds it must be called again; -1 = at the worker's next event. */
long
pgraft_tend_backlog(void)
{
	static bool has_failed = false;
	static int64 due_ms = 0;
	int64		began_ms = pgraft_boot_ms();

	if (XLogArchivingActive() && began_ms >= due_ms && GetRecoveryState() != RECOVERY_STATE_CRASH)
	{
		MemoryContext scratch = AllocSetContextCreate(CurrentMemoryContext, "pgraft backlog", ALLOCSET_SMALL_SIZES);
		MemoryContext caller = MemoryContextSwitchTo(scratch);
		ErrorData  *error = pgraft_attempt(tend, NULL);

		if (error != NULL && !has_failed)
			pgraft_log_error(error);
		has_failed = error != NULL;
		MemoryContextSwitchTo(caller);
		MemoryContextDelete(scratch);

		/* The core's orders get at least half of the time, because the permit depends on them. */
		due_ms = 2 * pgraft_boot_ms() - began_ms;
	}
	return backlog.files == 0 ? -1 : backlog.room_bytes < 4 * backlog.reserve_bytes ? NEAR_MS : LIST_MS;
}

/* Waiting files outlast a rewind as hard links in the data directory (unarchived_wal.c). */
static bool
may_rewind(void)
{
	struct stat data;
	struct stat wal;

	return pgraft_archive_overflow == PGRAFT_OVERFLOW_GAP ||
		(stat(".", &data) == 0 && stat(XLOGDIR, &wal) == 0 && data.st_dev == wal.st_dev);
}

void
pgraft_look_at_backlog(PgraftDatabase *seen)
{
	seen->is_wal_piled_up = backlog.is_piled_up;
	seen->is_archive_failing = backlog.is_failing;
	seen->is_archiver_stuck = backlog.files > 0 && pgraft_boot_ms() - backlog.oldest_since_ms >= STUCK_WITH_PILE_MS;
	seen->is_wal_paused = backlog.is_held || backlog.pause != PGRAFT_PAUSE_NONE;
	seen->rewind_room_bytes = backlog.is_piled_up && may_rewind() ? backlog.room_bytes : 0;
	strlcpy(seen->archive_failure, backlog.cause, sizeof(seen->archive_failure));
	pgraft_look_at_dropped(seen);
}
