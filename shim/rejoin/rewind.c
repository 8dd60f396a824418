/*
 * rewind.c
 *	  Gives a server whose WAL has diverged the primary's history, with pg_rewind.
 *
 * Why it is hard: pg_rewind cannot be repeated once it was cut short, and on its way
 * it empties the server's settings, without which the next start would not load
 * pgraft.  So the data is set aside first, and comes back when it is whole.
 *
 * Threading: as programs.c.
 *
 * On failure: what the task is next says how to go on.
 */
#include "rejoin/rejoin.h"

#include <fcntl.h>
#include <unistd.h>

#include "access/xlog_internal.h"
#include "catalog/pg_control.h"
#include "common/controldata_utils.h"
#include "storage/fd.h"

#define KEEP_ALL_MB "1000000000"

/* Then the data is copied.  Fewer than the tries after which rejoin.c gives up. */
#define MOST_RECOVERIES 3

/*
 * pg_rewind wants a data directory that was shut down in order.  After the end of
 * all children it was not, so a single-user server, which refuses to be a standby,
 * finishes recovery.
 */
static bool
finish_recovery(void)
{
	bool		is_crc_right;
	ControlFileData *control = get_controlfile(DataDir, &is_crc_right);
	char	   *argv[] = {
		my_exec_path, "--single", "-D", DataDir,
		"-c", psprintf("config_file=%s", ConfigFileName),
		"-c", "recovery_init_sync_method=syncfs",
		"-c", "wal_keep_size=" KEEP_ALL_MB,	/* pg_rewind reads it */
		"template1", NULL
	};

	if (control->state == DB_SHUTDOWNED || control->state == DB_SHUTDOWNED_IN_RECOVERY)
		return true;
	if (unlink("standby.signal") != 0 && errno != ENOENT)
		return false;
	return pgraft_run_program(argv);
}

static bool
is_there(const char *source)
{
	char	   *argv[] = {
		pgraft_program("psql"), "--no-psqlrc", "--quiet", "--dbname",
		psprintf("%s dbname=postgres", source), "--command", "SELECT", "--output", "/dev/null", NULL
	};

	return pgraft_run_program(argv);
}

static bool
run_pg_rewind(const char *source, char *target, char *option)
{
	char	   *argv[] = {
		pgraft_program("pg_rewind"), "--target-pgdata", target,
		"--source-server", psprintf("%s dbname=postgres", source),
		"--no-ensure-shutdown", "--no-sync", option, NULL
	};

	return pgraft_run_program(argv);
}

/*
 * A dry run fails without harm.  If the primary was there all the while, it would fail
 * again: the WAL back to the last common checkpoint is gone, as a rule.
 */
PgraftStage
pgraft_prepare_rewind(const char *source)
{
	static int	failed_recoveries = 0;
	bool		was_there;

	if (!finish_recovery())
		return ++failed_recoveries >= MOST_RECOVERIES && is_there(source) ?
			PGRAFT_STAGE_CLONE : PGRAFT_STAGE_DRY_RUN;
	was_there = is_there(source);
	if (run_pg_rewind(source, DataDir, "--dry-run"))
		return pgraft_create_stub_data_dir() ? PGRAFT_STAGE_REWIND : PGRAFT_STAGE_DRY_RUN;
	return was_there && is_there(source) ? PGRAFT_STAGE_CLONE : PGRAFT_STAGE_DRY_RUN;
}

/*
 * pg_rewind keeps the segment in which this server has left the primary's timeline, under
 * the number of its own.  The next primary may use that number, and this server would then
 * replay its old WAL for the new.
 */
static bool
remove_own_timelines(const char *target, TimeLineID newest)
{
	char	   *wal = psprintf("%s/pg_wal", target);
	DIR		   *dir = AllocateDir(wal);
	struct dirent *entry;
	bool		is_done = true;

	while (is_done && (entry = ReadDirExtended(dir, wal, LOG)) != NULL)
	{
		TimeLineID	timeline;

		if ((IsXLogFileName(entry->d_name) || IsPartialXLogFileName(entry->d_name) ||
			 IsTLHistoryFileName(entry->d_name)) &&
			sscanf(entry->d_name, "%8X", &timeline) == 1 && timeline > newest)
			is_done = unlink(psprintf("%s/%s", wal, entry->d_name)) == 0;
	}
	FreeDir(dir);
	return is_done;
}

static char *
segment_path(const char *target, TimeLineID timeline, XLogRecPtr lsn, uint32 segment_size)
{
	char		name[MAXFNAMELEN];

	XLogFileName(name, timeline, lsn / segment_size, segment_size);
	return psprintf("%s/pg_wal/%s", target, name);
}

static bool
zero_from(const char *path, off_t offset, off_t size)
{
	static const char zeros[XLOG_BLCKSZ];
	int			fd = open(path, O_WRONLY | O_CLOEXEC);
	ssize_t		written = 1;

	if (fd < 0)
		return false;
	for (; offset < size && written > 0; offset += written)
		written = pwrite(fd, zeros, Min((off_t) sizeof(zeros), size - offset), offset);
	return close(fd) == 0 && written > 0;
}

/*
 * Where a timeline ends, PostgreSQL reads the next one's segment.  If the primary had
 * removed that, it would read this server's own, and replay what has diverged.  So that
 * segment becomes the next timeline's, as if it had been streamed up to the fork.  The rest
 * comes from an archive, or the member finds that it is gone, and copies the data.
 */
static bool
cut_at_fork(const char *target, const ControlFileData *control, TimeLineID timeline,
			XLogRecPtr fork_lsn, TimeLineID next)
{
	uint32		size = control->xlog_seg_size;
	char	   *own = segment_path(target, timeline, fork_lsn, size);

	if (access(own, F_OK) != 0)
		return errno == ENOENT;
	for (TimeLineID later = next; later <= control->minRecoveryPointTLI; later++)
		if (access(segment_path(target, later, fork_lsn, size), F_OK) == 0)
			return true;
	return zero_from(own, fork_lsn % size, size) &&
		rename(own, segment_path(target, next, fork_lsn, size)) == 0;
}

/* Each line of the primary's history file has a timeline, and where it ends. */
static bool
cut_at_forks(const char *target, const ControlFileData *control)
{
	TimeLineID	newest = control->minRecoveryPointTLI;
	TimeLineID	ended = 0;
	XLogRecPtr	fork_lsn = InvalidXLogRecPtr;
	char		line[MAXPGPATH];
	bool		is_done = true;
	FILE	   *history;

	if (newest == 1)
		return true;
	history = AllocateFile(psprintf("%s/pg_wal/%08X.history", target, newest), "r");
	if (history == NULL)
		return false;
	while (is_done && fgets(line, sizeof(line), history) != NULL)
	{
		TimeLineID	timeline;
		uint32		high;
		uint32		low;

		if (sscanf(line, "%u\t%X/%X", &timeline, &high, &low) != 3)
			continue;
		is_done = ended == 0 || cut_at_fork(target, control, ended, fork_lsn, timeline);
		ended = timeline;
		fork_lsn = ((uint64) high << 32) | low;
	}
	FreeFile(history);
	return is_done && ended != 0 && cut_at_fork(target, control, ended, fork_lsn, newest);
}

/* Nothing that has diverged may be replayed. */
static bool
remove_diverged_wal(const char *target)
{
	bool		is_crc_right;
	ControlFileData *control = get_controlfile(target, &is_crc_right);

	return is_crc_right && control->minRecoveryPointTLI != 0 &&
		remove_own_timelines(target, control->minRecoveryPointTLI) && cut_at_forks(target, control);
}

/*
 * With the data set aside.
 */
PgraftStage
pgraft_rewind(const char *source)
{
	return run_pg_rewind(source, PGRAFT_OLD, NULL) && remove_diverged_wal(PGRAFT_OLD) &&
		pgraft_take_back() ? PGRAFT_STAGE_PLACE : PGRAFT_STAGE_CLONE;
}
