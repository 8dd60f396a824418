/*
 * foreign_timelines.c
 *	  Finds the timeline numbers that servers outside the cluster have taken in the archive.
 *
 * A promotion does not ask the archive, which may be down.  The cluster knows its own numbers, but
 * not that of a restore test that has archived its timeline.  So a standby asks beforehand for the
 * history file of the number that it would take.  If there is one, it is kept with the ending
 * ".skipped", and a promotion skips that number (TimelineFiles.cs).
 *
 * Why a process: only restore_command can read the archive, and nothing may wait for it.
 *
 * Threading: the worker's main thread.  restore.sh ends the command when the worker is gone.
 *
 * On failure: nothing is learnt until the next search.
 */
#include "wal/wal.h"

#include <sys/wait.h>

#include "access/xlog_internal.h"

#define PAUSE_MS 60000

/* A search waits so long in a new epoch, because its processes would slow the change down. */
#define EPOCH_PAUSE_MS 3000

#define FETCHED XLOGDIR "/pgraft.searched"

static pid_t
ask_for_next_number(void)
{
	TimeLineID	timeline;
	char	   *name;
	char	   *kept;
	pid_t		child;

	(void) GetXLogReplayRecPtr(&timeline);
	do
	{
		name = psprintf("%08X.history", ++timeline);
		kept = psprintf(XLOGDIR "/%s.skipped", name);
	} while (pgraft_exists(kept) || pgraft_exists(psprintf(XLOGDIR "/%s", name)));
	return pgraft_spawn((char *[]) {
		"/bin/sh", "-c", "eval \"$PGRAFT_RESTORE\"", "sh", name, FETCHED,
		pgraft_fetch_command(GetConfigOption("restore_command", false, false), name, FETCHED), kept, NULL
	}, &child) == 0 ? child : 0;
}

/* This step of upkeep searches once a minute, in each new epoch, and again after each find. */
void
pgraft_find_foreign_timelines(void)
{
	static pid_t child = 0;
	static int64 due_ms = 0;
	static uint64 seen_epoch = 0;
	uint64		epoch = pgraft_epoch_of(pg_atomic_read_u64(&pgraft_shared()->gate.ordered_role));
	int			status = 1;

	if (epoch != seen_epoch)
		due_ms = pgraft_boot_ms() + EPOCH_PAUSE_MS;
	seen_epoch = epoch;
	if (child != 0 && waitpid(child, &status, WNOHANG) == 0)
		return;
	child = 0;
	if (epoch == 0 || !pgraft_manage_replication || recoveryRestoreCommand[0] == '\0' ||
		(status != 0 && pgraft_boot_ms() < due_ms) ||
		GetRecoveryState() != RECOVERY_STATE_ARCHIVE)
		return;
	due_ms = pgraft_boot_ms() + PAUSE_MS;
	child = ask_for_next_number();
}
