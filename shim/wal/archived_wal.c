/*
 * archived_wal.c
 *	  Keeps a standby from being misled by what a former primary has archived.
 *
 * Why it is hard: a primary that stops archives its last segment, which goes on after
 * the point where its successor's timeline begins.  Until the successor's segment is in
 * the archive too, a standby with a restore_command takes the old one, replays past the
 * fork, and can never follow.  PostgreSQL has no hook for the files that it restores.
 * So a standby that leaves its primary does without the archive until it is on the next
 * timeline.  Where that comes too late, it must at least stream nothing from the new
 * primary: it would confirm commits that it cannot replay.  Its member then rewinds it.
 *
 * Threading: the worker's main thread decides, and the startup process obeys when it reads
 * the settings.  The check of a stream runs in the WAL receiver.
 *
 * On failure: a pause ends by itself, at the first reload after its time.
 */
#include "wal/wal.h"

#include <signal.h>

#include "access/timeline.h"
#include "replication/walreceiver.h"

/* Longer than most changes of the primary.  A standby that is promoted by hand needs its archive. */
#define LONGEST_PAUSE_MS 8000

static WalReceiverFunctionsType receiver_functions;
static walrcv_identify_system_fn next_identify_system;
static walrcv_startstreaming_fn next_start_streaming;

/* Of the server that this WAL receiver is connected to. */
static TimeLineID primary_timeline;

/* Whether WAL that was replayed on one timeline goes on after a later one has left that. */
bool
pgraft_is_past_fork(XLogRecPtr replayed, TimeLineID replayed_on, TimeLineID later)
{
	ListCell   *cell;

	if (later <= replayed_on)
		return false;
	foreach(cell, readTimeLineHistory(later))
	{
		TimeLineHistoryEntry *entry = lfirst(cell);

		if (entry->tli == replayed_on)
			return replayed > entry->end;
	}
	return false;
}

static char *
identify_system(WalReceiverConn *connection, TimeLineID *timeline)
{
	char	   *system_id = next_identify_system(connection, timeline);

	primary_timeline = *timeline;
	return system_id;
}

/* Whatever timeline it asks for: its first answer says how far it has replayed. */
static bool
start_streaming(WalReceiverConn *connection, const WalRcvStreamOptions *options)
{
	TimeLineID	replayed_on;
	XLogRecPtr	replayed = GetXLogReplayRecPtr(&replayed_on);

	if (!options->logical && pgraft_has_role() &&
		pgraft_is_past_fork(replayed, replayed_on, primary_timeline))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("pgraft: this server has diverged, and cannot follow a primary on timeline %u",
						primary_timeline),
				 errdetail("It has replayed timeline %u up to %X/%X, past the point where the two part.",
						   replayed_on, LSN_FORMAT_ARGS(replayed)),
				 errhint("pgraft rewinds it. If that does not begin, see \"note\" in pgraft.cluster.")));
	return next_start_streaming(connection, options);
}

/*
 * In the postmaster: a WAL receiver that loaded its library itself would connect at once.
 */
void
pgraft_check_streams(void)
{
	load_file("libpqwalreceiver", false);
	receiver_functions = *WalReceiverFunctions;
	next_identify_system = receiver_functions.walrcv_identify_system;
	receiver_functions.walrcv_identify_system = identify_system;
	next_start_streaming = receiver_functions.walrcv_startstreaming;
	receiver_functions.walrcv_startstreaming = start_streaming;
	WalReceiverFunctions = &receiver_functions;
}

/*
 * Before the reload that takes a standby's primary away.  One that has its newest WAL
 * from the archive is catching up, and needs it.  A stream that has brought nothing new
 * stands at the beginning of its segment.
 */
void
pgraft_pause_archive(void)
{
	PgraftArchivePause *pause = &pgraft_shared()->gate.archive_pause;
	TimeLineID	replayed_on;
	XLogRecPtr	replayed = GetXLogReplayRecPtr(&replayed_on);

	if (recoveryRestoreCommand[0] == '\0' ||
		GetWalRcvFlushRecPtr(NULL, NULL) < replayed - replayed % wal_segment_size)
		return;
	pause->timeline = replayed_on;
	pg_atomic_write_u64(&pause->end_ms, (uint64) pgraft_boot_ms() + LONGEST_PAUSE_MS);
}

/* It takes effect with the next reload. */
void
pgraft_resume_archive(void)
{
	pg_atomic_write_u64(&pgraft_shared()->gate.archive_pause.end_ms, 0);
}

/*
 * At each look at a standby: ends a pause that is over, and says whether there is one.
 */
bool
pgraft_look_at_archive_pause(TimeLineID replayed_on)
{
	PgraftArchivePause *pause = &pgraft_shared()->gate.archive_pause;
	int64		end_ms = (int64) pg_atomic_read_u64(&pause->end_ms);

	if (end_ms == 0)
		return false;
	if (replayed_on == pause->timeline && pgraft_boot_ms() < end_ms)
		return true;
	pgraft_resume_archive();
	(void) kill(PostmasterPid, SIGHUP);
	return false;
}

/*
 * In the startup process, at each reload.  A value of its own hides the one in the
 * files, which no other process sees changed.
 */
void
pgraft_obey_archive_pause(void)
{
	static bool was_paused = false;
	bool		is_paused = pgraft_boot_ms() <
		(int64) pg_atomic_read_u64(&pgraft_shared()->gate.archive_pause.end_ms);

	if (is_paused != was_paused)
		pgraft_set_for_process("restore_command", is_paused ? "" : NULL);
	was_paused = is_paused;
}
