/*
 * identity.c
 *	  Which database a data directory has, and the history of its timelines.
 *
 * Threading: the postmaster, or the worker's main thread.
 *
 * On failure: what cannot be read is not known.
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
pgraft_read_history(const char *directory, TimeLineID timeline)
{
	const char *text = pgraft_read_text(psprintf("%s/pg_wal/%08X.history", directory, timeline));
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

/* The cluster's, from the member's record, which has no strings but the names; 0 = not known. */
static uint64
expected_system_id(void)
{
	static const char name[] = "\"system_id\"";
	const char *record = pgraft_read_text(pgraft_in_data_dir(PGRAFT_NEXT_RECORD));
	const char *field;

	if (record == NULL)
		record = pgraft_read_text(pgraft_in_data_dir(PGRAFT_RECORD));
	if (record == NULL || (field = strstr(record, name)) == NULL)
		return 0;
	field += strlen(name);
	return strtoull(field + strspn(field, ": \t\r\n"), NULL, 10);
}

/* Somebody has put another database here since the member's record was written. */
bool
pgraft_is_other_database(void)
{
	ControlFileData *control = pgraft_read_control(".");
	uint64		expected = expected_system_id();

	return control != NULL && expected != 0 && control->system_identifier != expected;
}
