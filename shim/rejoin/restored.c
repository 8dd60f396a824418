/*
 * restored.c
 *	  Recognizes data that was put back from a backup, a snapshot or a copy of the files.
 *
 * Such data lacks commits that this member had, and that the cluster counts on.  Recovery
 * removes the evidence: it deletes backup_label, and passes the marked WAL (wal_mark.c).  So
 * the marker "restored" in data_dir records the fact until the member has caught up.
 *
 * A promotion removes its evidence too, standby.signal, and the worker may be down meanwhile.
 * The marker "pgraft_was_standby" tells such data from a primary's that was put back.  It is
 * in the data directory, so that it is replaced with the data.
 *
 * Threading: the postmaster, before recovery.
 *
 * On failure: the server does not start, because the cluster would trust its data.
 */
#include "rejoin/rejoin.h"

/* These lines are in the backup_label after a rewind, and after a copy that pgraft has made. */
#define REWIND_LABEL "\nBACKUP METHOD: pg_rewind\n"
#define CLONE_LABEL "\nLABEL: pgraft rejoin\n"

static bool
is_own_label(const char *label)
{
	return strstr(label, REWIND_LABEL) != NULL || strstr(label, CLONE_LABEL) != NULL;
}

/*
 * Whether the data comes from a rewind or a copy of the primary, and pg_wal has the segment at
 * which its recovery begins.  PostgreSQL renames the label when that recovery has begun.
 */
bool
pgraft_has_rejoined_with_wal(void)
{
	const char *label = pgraft_read_text("backup_label") ?: pgraft_read_text("backup_label.old");
	char		segment[25];

	return label != NULL && is_own_label(label) &&
		sscanf(label, "START WAL LOCATION: %*X/%*X (file %24[0-9A-F]", segment) == 1 &&
		pgraft_exists(psprintf("pg_wal/%s", segment));
}

/*
 * Whether the data is a user's backup.  A rewind, and a copy that pgraft has just made, have
 * a backup_label too, but lose no acknowledged commit.
 */
static bool
is_backup(void)
{
	const char *label = pgraft_read_text("backup_label");

	return label != NULL && !is_own_label(label);
}

static bool
was_primary(void)
{
	return pgraft_was_primary_since(1) && !pgraft_exists("backup_label") &&
		!pgraft_has_marker(PGRAFT_MARKER_RESTORED);
}

/*
 * Whether the data has left recovery since it was a standby's, and has had no permit since.
 * It then has WAL of its own, perhaps on a timeline with the very number and start of one of the
 * cluster's.  The member can tell them apart only while the server is a primary.  Without a
 * record it remembers no timeline, and would take a primary for an independent one.
 */
static bool
was_promoted(void)
{
	ControlFileData *control = pgraft_read_control(".");

	return pgraft_has_marker(PGRAFT_MARKER_WAS_STANDBY) && pgraft_has_marker(PGRAFT_MARKER_RECORD) &&
		!pgraft_exists("backup_label") && control != NULL &&
		control->state != DB_IN_ARCHIVE_RECOVERY && control->state != DB_SHUTDOWNED_IN_RECOVERY;
}

static bool
would_start_writing(void)
{
	return pgraft_manage_replication && !pgraft_exists("standby.signal") && !pgraft_is_recovered();
}

/*
 * Without standby.signal a standby, or old data of any server, would write WAL of its own
 * on the cluster's timeline, and nothing would tell it from the primary's.  Only a
 * server that was the primary itself, or was promoted, may start as one.  An administrator's
 * own recovery to a point in time is left alone.
 */
static void
begin_as_standby(bool is_older)
{
	if (!would_start_writing() || !(pgraft_has_role() || is_older) || was_primary() ||
		(!is_older && was_promoted()))
		return;
	if (!pgraft_create_empty("standby.signal"))
		ereport(FATAL, (errmsg("pgraft: could not create standby.signal: %m")));
	ereport(LOG,
			(errmsg("pgraft: starting this server as a standby"),
			 errdetail("Its data is a backup, or that of a standby."),
			 errhint("To start it as a server of its own, set \"pgraft.manage_replication\" to off, remove \"pgraft.role\" from postgresql.auto.conf, and remove standby.signal.")));
}

void
pgraft_check_restored_data(void)
{
	bool		is_member = pgraft_has_marker(PGRAFT_MARKER_RECORD);
	XLogRecPtr	marked;
	bool		is_older = is_member && pgraft_lacks_marked_wal(&marked);

	if (is_older)
		ereport(LOG,
				(errmsg("pgraft: this server's data lacks WAL that it had before, up to %X/%X",
						LSN_FORMAT_ARGS(marked)),
				 errdetail("The data was put back from a backup, a snapshot or a copy. The cluster does not count on this server until it has caught up.")));
	else if (is_member && would_start_writing() && was_primary())
		is_older = pgraft_is_archive_ahead();
	if ((is_older || (is_member && is_backup())) && !pgraft_set_marker(PGRAFT_MARKER_RESTORED))
		ereport(FATAL, (errmsg("pgraft: could not write to pgraft.data_dir: %m")));
	begin_as_standby(is_older);

	/* A standby starts even if the marker cannot be written, as on a full disk. */
	if (pgraft_is_recovered())
		(void) pgraft_remove_marker(PGRAFT_MARKER_WAS_STANDBY);
	else if (pgraft_manage_replication && pgraft_exists("standby.signal"))
		(void) pgraft_set_marker(PGRAFT_MARKER_WAS_STANDBY);

	/*
	 * The mark is removed, because the data may never reach it again, as after an accepted
	 * loss.  Each start would then take the data for restored.
	 */
	if (is_older || !is_member)
		(void) pgraft_remove_marker(PGRAFT_MARKER_WAL_MARK);
}
