/*
 * streams.c
 *	  What a member's WAL receiver does before it streams.
 *
 * A standby that has diverged, or whose data a user has recovered, must stream nothing: it
 * would confirm commits that it cannot replay.
 *
 * A wrong address can lead to a promoted copy of the database.  PostgreSQL would follow its
 * timeline permanently, so that timeline is compared with the cluster's before any file is
 * written.
 *
 * A promoted server skips the numbers of foreign timelines in the archive.  PostgreSQL finds
 * a timeline only if there are history files for all numbers below it, and those are not
 * restored (archived_wal.c), so empty ones stand in for them.
 *
 * Threading: the postmaster installs it; it runs in the WAL receiver.
 *
 * On failure: an error ends the WAL receiver, and PostgreSQL starts another.
 */
#include "wal/wal.h"

#include "access/timeline.h"
#include "access/xlogarchive.h"
#include "gate/gate.h"
#include "replication/walreceiver.h"

static WalReceiverFunctionsType receiver_functions;
static walrcv_identify_system_fn next_identify_system;
static walrcv_startstreaming_fn next_start_streaming;

/* The timeline of the server that this WAL receiver is connected to. */
static TimeLineID primary_timeline;

/* Whether the WAL that was replayed on one timeline extends past the fork of a later timeline. */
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

/*
 * The newest file is written first, so that PostgreSQL never takes a stand-in for the newest
 * timeline.
 */
static void
fetch_histories(WalReceiverConn *connection, TimeLineID own)
{
	for (TimeLineID timeline = primary_timeline; timeline > own; timeline--)
	{
		char	   *name;
		char	   *content = PGRAFT_STAND_IN;
		int			length = strlen(PGRAFT_STAND_IN);
		bool		is_real;

		if (existsTimeLineHistory(timeline))
			continue;
		is_real = timeline == primary_timeline || tliInHistory(timeline, readTimeLineHistory(primary_timeline));
		if (is_real)
			walrcv_readtimelinehistoryfile(connection, timeline, &name, &content, &length);
		writeTimeLineHistoryFile(timeline, content, length);
		name = psprintf("%08X.history", timeline);
		if (is_real && XLogArchivingAlways())
			XLogArchiveNotify(name);
		else
			XLogArchiveForceDone(name);
	}
}

/* The last line of a timeline's history file says where that timeline begins. */
static XLogRecPtr
start_of_primary_timeline(WalReceiverConn *connection)
{
	char	   *name;
	char	   *content;
	int			length;
	List	   *forks;

	if (primary_timeline == 1)
		return InvalidXLogRecPtr;
	walrcv_readtimelinehistoryfile(connection, primary_timeline, &name, &content, &length);
	forks = pgraft_parse_timelines(pnstrdup(content, length));
	return forks == NIL ? InvalidXLogRecPtr : ((PgraftTimelineLine *) llast(forks))->lsn;
}

/*
 * A member records the cluster's timelines before it names a primary.  A new copy is not
 * checked: its primary_conninfo has no token option yet, and names the server that it was
 * copied from.
 */
static void
require_registered_timeline(WalReceiverConn *connection)
{
	if (strstr(PrimaryConnInfo, PGRAFT_TOKEN_OPTION) != NULL &&
		pgraft_is_foreign_timeline(primary_timeline, start_of_primary_timeline(connection)))
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("pgraft: the server at the primary's address is on a timeline %u that the cluster has not registered",
						primary_timeline),
				 errdetail("It may be a promoted copy of the database. This server takes nothing from it."),
				 errhint("Check \"pgraft.replication_address\" on the primary, and where its host name leads.")));
}

static char *
identify_system(WalReceiverConn *connection, PGRAFT_IDENTIFY_PARAMETERS)
{
	char	   *system_id = next_identify_system(connection, PGRAFT_IDENTIFY_ARGUMENTS);
	TimeLineID	replayed_on;

	primary_timeline = *timeline;
	if (MyBackendType != B_WAL_RECEIVER || !pgraft_manage_replication || !pgraft_has_role() ||
		strtoull(system_id, NULL, 10) != GetSystemIdentifier())
		return system_id;
	if (pgraft_is_recovered())
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("pgraft: this server follows no primary, because its data comes from a recovery that pgraft did not order"),
				 errhint("See backup-and-recovery.md for how to keep or discard the data.")));
	require_registered_timeline(connection);
	(void) GetXLogReplayRecPtr(&replayed_on);
	fetch_histories(connection, Max(replayed_on, 1));
	return system_id;
}

/*
 * This is checked whichever timeline the receiver asks for, because its first reply reports
 * how far it has replayed.
 */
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
 * The postmaster loads the library, because a WAL receiver that loaded it would connect at
 * once, before its functions could be replaced.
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
