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
#include <sys/stat.h>
#include <unistd.h>

#include "access/xlog_internal.h"
#include "common/file_perm.h"

#define KEEP_ALL_MB "1000000000"

/* Then the data is copied.  Fewer than the tries after which rejoin.c gives up. */
#define MOST_RECOVERIES 3

/*
 * pg_rewind wants a data directory that was shut down in order.  After the end of
 * all children it was not, so a single-user server, which refuses to be a standby,
 * finishes recovery.  It writes its settings to the control file, wal_log_hints among them.
 */
static bool
finish_recovery(void)
{
	ControlFileData *control = pgraft_read_control(".");
	PgraftProgram server = {.name = "postgres"};

	if (control != NULL && (control->state == DB_SHUTDOWNED || control->state == DB_SHUTDOWNED_IN_RECOVERY))
		return true;
	server.arguments = list_concat(list_make3("--single", "-D", DataDir), pgraft_command_line_settings());
	server.arguments = list_concat(server.arguments,
								   list_make5(psprintf("--config_file=%s", ConfigFileName),
											  psprintf("--data_directory=%s", DataDir),
											  "--recovery_init_sync_method=syncfs",
											  "--wal_keep_size=" KEEP_ALL_MB,	/* pg_rewind reads it */
											  "template1"));
	return pgraft_remove_tree("standby.signal") && pgraft_run_program(&server);
}

/* One that is cut short costs a whole copy, so a request to stop waits for it. */
static bool
run_pg_rewind(const PgraftSource *source, const char *target, bool is_dry_run)
{
	PgraftProgram rewind = {.name = "pg_rewind", .must_finish = !is_dry_run};

	rewind.arguments = list_make4(psprintf("--target-pgdata=%s", target),
								  psprintf("--source-server=%s dbname=postgres", source->conninfo),
								  "--no-ensure-shutdown", "--no-sync");
	if (is_dry_run)
		rewind.arguments = lappend(rewind.arguments, "--dry-run");
	return pgraft_run_on_source(source, &rewind);
}

/*
 * A dry run fails without harm.  If the primary was there all the while, it would fail
 * again: the WAL back to the last common checkpoint is gone, as a rule.
 */
PgraftStage
pgraft_prepare_rewind(const PgraftSource *source)
{
	static int	failed_recoveries = 0;
	List	   *fields;

	if (!finish_recovery())
		return ++failed_recoveries >= MOST_RECOVERIES ? PGRAFT_STAGE_CLONE : PGRAFT_STAGE_DRY_RUN;
	if (run_pg_rewind(source, DataDir, true))
		return pgraft_create_stub_data_dir() ? PGRAFT_STAGE_REWIND : PGRAFT_STAGE_DRY_RUN;
	return pgraft_query_source(source, "SELECT 1", &fields) ? PGRAFT_STAGE_CLONE : PGRAFT_STAGE_DRY_RUN;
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
	List	   *names;
	ListCell   *cell;

	if (!pgraft_list_directory(wal, &names))
		return false;
	foreach(cell, names)
	{
		const char *name = lfirst(cell);
		TimeLineID	timeline;

		if ((IsXLogFileName(name) || IsPartialXLogFileName(name) || IsTLHistoryFileName(name)) &&
			sscanf(name, "%8X", &timeline) == 1 && timeline > newest &&
			!pgraft_remove_tree(psprintf("%s/%s", wal, name)))
			return false;
	}
	return true;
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
		return pgraft_file_failed("open file", path);
	for (; offset < size && written > 0; offset += written)
		written = pwrite(fd, zeros, Min((off_t) sizeof(zeros), size - offset), offset);
	return (close(fd) == 0 && written > 0) || pgraft_file_failed("write file", path);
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
		return errno == ENOENT || pgraft_file_failed("access file", own);
	for (TimeLineID later = next; later <= control->minRecoveryPointTLI; later++)
		if (access(segment_path(target, later, fork_lsn, size), F_OK) == 0)
			return true;
	return zero_from(own, fork_lsn % size, size) &&
		pgraft_rename(own, segment_path(target, next, fork_lsn, size));
}

/* Nothing that has diverged may be replayed. */
static bool
remove_diverged_wal(const char *target)
{
	ControlFileData *control = pgraft_read_control(target);
	TimeLineID	newest = control == NULL ? 0 : control->minRecoveryPointTLI;
	List	   *history = pgraft_read_history(target, newest);
	ListCell   *cell;

	/* pg_rewind has done nothing if it took the two timelines for the same. */
	if (newest == 0 || !remove_own_timelines(target, newest))
		return false;
	foreach(cell, history)
	{
		const PgraftFork *fork = lfirst(cell);
		const ListCell *next = lnext(history, cell);

		if (!cut_at_fork(target, control, fork->ended, fork->lsn,
						 next == NULL ? newest : ((PgraftFork *) lfirst(next))->ended))
			return false;
	}
	return true;
}

/*
 * With the data set aside, which is the copy afterwards.  pg_rewind takes the permissions
 * of new files from that directory, which release 1.1 closed to the group.
 */
bool
pgraft_rewind(const PgraftSource *source)
{
	List	   *places;

	if (chmod(PGRAFT_OLD, pg_dir_create_mode) != 0)
		return pgraft_file_failed("change the permissions of", PGRAFT_OLD);
	return pgraft_list_places(".", &places) && pgraft_isolate_places(PGRAFT_OLD, places) &&
		run_pg_rewind(source, PGRAFT_OLD, false) && pgraft_check_new_data(PGRAFT_OLD, &source->identity) &&
		remove_diverged_wal(PGRAFT_OLD) && pgraft_restore_places(PGRAFT_OLD, places) &&
		pgraft_remove_tree(PGRAFT_COPY) && pgraft_rename(PGRAFT_OLD, PGRAFT_COPY) && pgraft_seal_copy();
}
