/*
 * identity.c
 *	  Whether data is the cluster's, by its system identifier and timeline.
 *
 * pg_basebackup copies whatever answers at an address.  So the source is compared with
 * what the member has written down before it asked for the rewind or copy, and the
 * result with the source, before any of the old data is given up.
 *
 * Threading: the postmaster.
 *
 * On failure: what cannot be read is not known, and matches nothing.
 */
#include "rejoin/rejoin.h"

#include "common/controldata_utils.h"

/* NULL = there is none, or it is damaged. */
ControlFileData *
pgraft_read_control(const char *directory)
{
	bool		is_crc_right = false;
	ControlFileData *control = pgraft_exists(psprintf("%s/global/pg_control", directory)) ?
		get_controlfile(directory, &is_crc_right) : NULL;

	return is_crc_right ? control : NULL;
}

/* A list of PgraftFork, the oldest first. */
List *
pgraft_parse_history(const char *text)
{
	List	   *history = NIL;

	while (text != NULL && *(text += strspn(text, " \t\r\n")) != '\0')
	{
		PgraftFork *fork = palloc(sizeof(PgraftFork));
		uint32		high;
		uint32		low;

		if (sscanf(text, "%u\t%X/%X", &fork->ended, &high, &low) == 3)
		{
			fork->lsn = (uint64) high << 32 | low;
			history = lappend(history, fork);
		}
		text = strchr(text, '\n');
	}
	return history;
}

List *
pgraft_read_history(const char *directory, TimeLineID timeline)
{
	return pgraft_parse_history(pgraft_read_text(psprintf("%s/pg_wal/%08X.history", directory, timeline)));
}

/* Where the timeline begins that has this history. */
XLogRecPtr
pgraft_last_fork(const List *history)
{
	return history == NIL ? InvalidXLogRecPtr : ((PgraftFork *) llast(history))->lsn;
}

/* What follows the name of a field.  The record has no strings but the names. */
static const char *
json_field(const char *json, const char *name)
{
	char	   *quoted = psprintf("\"%s\"", name);
	const char *found = strstr(json, quoted);

	return found == NULL ? "" : found + strlen(quoted) + strspn(found + strlen(quoted), ": \t\r\n");
}

static uint64
json_number(const char *json, const char *name)
{
	return strtoull(json_field(json, name), NULL, 10);
}

/*
 * The cluster's, from the member's record; all 0 without one.
 */
PgraftIdentity
pgraft_expected_identity(void)
{
	char	   *record = pgraft_read_text(pgraft_in_data_dir(PGRAFT_NEXT_RECORD));
	PgraftIdentity expected = {0};
	const char *line;
	const char *newest;

	if (record == NULL)
		record = pgraft_read_text(pgraft_in_data_dir(PGRAFT_RECORD));
	if (record == NULL)
		return expected;
	expected.system_id = json_number(record, "system_id");
	expected.epoch = json_number(record, "epoch");
	line = json_field(record, "line");
	newest = strrchr(pnstrdup(line, strcspn(line, "]")), '{');
	if (newest != NULL)
	{
		expected.timeline = (TimeLineID) json_number(newest, "number");
		expected.fork_lsn = json_number(newest, "start_lsn");
	}
	return expected;
}

/*
 * How the one differs, as a clause; NULL = it does not.  Servers that were promoted apart
 * use the same number for their timelines, but hardly the same position.
 */
char *
pgraft_compare_identity(const PgraftIdentity *found, const PgraftIdentity *expected)
{
	if (found->system_id != expected->system_id)
		return psprintf("its system identifier is " UINT64_FORMAT ", not " UINT64_FORMAT,
						found->system_id, expected->system_id);
	if (found->timeline != expected->timeline || found->fork_lsn != expected->fork_lsn)
		return psprintf("it is on timeline %u from %X/%X, not on timeline %u from %X/%X",
						found->timeline, LSN_FORMAT_ARGS(found->fork_lsn),
						expected->timeline, LSN_FORMAT_ARGS(expected->fork_lsn));
	return NULL;
}

/*
 * Whether a copy or rewound data is of the server that was checked: each program makes
 * a connection of its own.
 */
bool
pgraft_check_new_data(const char *directory, const PgraftIdentity *source)
{
	ControlFileData *control = pgraft_read_control(directory);
	PgraftIdentity found = {0};
	char	   *difference;

	if (control != NULL)
	{
		found.system_id = control->system_identifier;
		found.timeline = Max(control->minRecoveryPointTLI, control->checkPointCopy.ThisTimeLineID);
		found.fork_lsn = pgraft_last_fork(pgraft_read_history(directory, found.timeline));
	}
	difference = pgraft_compare_identity(&found, source);
	if (difference == NULL)
		return true;
	ereport(LOG,
			(errmsg("pgraft: the new data in \"%s\" is not the primary's: %s", directory, difference),
			 errdetail("It is not used.")));
	pgraft_keep_error(psprintf("the new data is not the primary's: %s", difference));
	return false;
}
