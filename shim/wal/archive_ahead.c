/*
 * archive_ahead.c
 *	  Asks the archive whether a primary that starts has written more than its data has.
 *
 * Data that is put back from a snapshot together with the member's files shows no sign of that, and
 * the standbys may have no more WAL either.  If the server continued its timeline, the archive
 * would have other WAL under the same names, and standbys would restore that.
 *
 * A segment is archived only when it is full.  So the archive normally has neither the segment in
 * which the server's WAL ends nor a later one.  After a crash within a record it may have some, but
 * then pg_wal has them with the same bytes.
 *
 * Threading: the postmaster, before it has children and before commands.c wraps the command.
 *
 * On failure: a restore_command that fails or takes too long tells nothing, and the server
 * starts.
 */
#include "wal/wal.h"

#include <fcntl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "access/xlog_internal.h"
#include "catalog/pg_control.h"
#include "common/controldata_utils.h"

#define LIMIT_S "5"

/* This is the exit status of timeout(1) when the time is up. */
#define TIMED_OUT 124

static bool
fetch(const char *name)
{
	/*
	 * The command's output is discarded, because it usually only says that the archive lacks the
	 * file.
	 */
	char	   *arguments[] = {
		"timeout", "-k", "1", LIMIT_S, "/bin/sh", "-c", "exec /bin/sh -c \"$0\" sh </dev/null >/dev/null 2>&1",
		pgraft_fetch_command(recoveryRestoreCommand, name, PGRAFT_FETCHED), NULL
	};
	pid_t		child;
	int			status;

	(void) unlink(PGRAFT_FETCHED);
	if (pgraft_spawn(arguments, &child) != 0 || waitpid(child, &status, 0) != child)
		return false;
	if (WIFSIGNALED(status) || WEXITSTATUS(status) == TIMED_OUT)
		ereport(LOG,
				(errmsg("pgraft: \"restore_command\" did not answer within " LIMIT_S " s"),
				 errdetail("It is not known whether the archive has later WAL than this server.")));
	return status == 0;
}

/* Whether the fetched file is a segment of this database that differs from the server's. */
static bool
is_other_wal(XLogRecPtr lsn, TimeLineID timeline, uint64 system_id, bool *is_same)
{
	int			fetched = open(PGRAFT_FETCHED, O_RDONLY | O_CLOEXEC);
	int			own = pgraft_open_wal(lsn, timeline, O_RDONLY);
	PGAlignedXLogBlock theirs;
	PGAlignedXLogBlock ours;
	bool		is_ours = pread(fetched, theirs.data, XLOG_BLCKSZ, 0) == XLOG_BLCKSZ &&
		((XLogLongPageHeader) theirs.data)->xlp_sysid == system_id;

	*is_same = is_ours;
	while (*is_same && read(fetched, theirs.data, XLOG_BLCKSZ) == XLOG_BLCKSZ)
		*is_same = read(own, ours.data, XLOG_BLCKSZ) == XLOG_BLCKSZ && memcmp(theirs.data, ours.data, XLOG_BLCKSZ) == 0;
	if (fetched >= 0)
		close(fetched);
	if (own >= 0)
		close(own);
	return is_ours && !*is_same;
}

/*
 * Returns whether the archive has later WAL than this data, which would start as a primary.
 */
bool
pgraft_is_archive_ahead(void)
{
	bool		is_crc_right;
	ControlFileData *control;
	TimeLineID	timeline;
	XLogRecPtr	lsn;
	char		name[MAXFNAMELEN];
	bool		is_ahead = false;
	bool		is_same = true;

	if (recoveryRestoreCommand[0] == '\0')
		return false;
	control = get_controlfile(DataDir, &is_crc_right);

	/* Until its first checkpoint, a promoted server's timeline is only that of its minRecoveryPoint. */
	timeline = Max(control->checkPointCopy.ThisTimeLineID, control->minRecoveryPointTLI);
	lsn = timeline == control->checkPointCopy.ThisTimeLineID ? control->checkPoint : control->minRecoveryPoint;
	for (lsn = pgraft_find_end_of_wal(lsn, timeline); is_same; lsn += wal_segment_size)
	{
		XLogFileName(name, timeline, lsn / wal_segment_size, wal_segment_size);
		if (!fetch(name))
			break;
		is_ahead = is_other_wal(lsn, timeline, control->system_identifier, &is_same);
	}
	(void) unlink(PGRAFT_FETCHED);
	if (is_ahead)
		ereport(LOG,
				(errmsg("pgraft: the archive has later WAL than this server's data, in \"%s\"", name),
				 errdetail("The data was put back from a snapshot or a copy. The cluster does not count on this server until it has caught up.")));
	return is_ahead;
}
