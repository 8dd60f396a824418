/*
 * timelines.c
 *	  Parses lists of timelines: PostgreSQL's history files, and the marker "timelines".
 *
 * Both have a number and a position in each line.  They are compared by value only, because
 * PostgreSQL's versions write positions differently.
 *
 * Threading: any process.
 *
 * On failure: a line that has no such pair is skipped, as comments are.
 */
#include "shared/shared.h"

/* A list of PgraftTimelineLine, in the order of the text, which may be NULL. */
List *
pgraft_parse_timelines(const char *text)
{
	List	   *lines = NIL;

	for (char *rest = text == NULL ? NULL : pstrdup(text); rest != NULL;)
	{
		PgraftTimelineLine *line = palloc(sizeof(PgraftTimelineLine));
		uint32		high;
		uint32		low;

		if (sscanf(strsep(&rest, "\n"), "%u %X/%X", &line->timeline, &high, &low) != 3)
			continue;
		line->lsn = (uint64) high << 32 | low;
		lines = lappend(lines, line);
	}
	return lines;
}
