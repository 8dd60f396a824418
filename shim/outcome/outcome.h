/*
 * outcome.h
 *	  The outcome of a commit whose answer was lost.
 *
 * Threading and failure: see the header of each file.
 */
#ifndef PGRAFT_OUTCOME_H
#define PGRAFT_OUTCOME_H

#include "current/current.h"

/* ---- token.c: what names a transaction, although its id can be given out again ---- */

/* The transaction has a WAL record that ends at lsn, with mark as its last eight bytes. */
typedef struct PgraftToken
{
	uint64		cluster;
	uint64		epoch;
	uint64		timeline;
	uint64		timeline_start;
	uint64		xid;
	uint64		lsn;
	uint64		mark;
	bool		is_signed;		/* otherwise any caller can have made up the fields */
} PgraftToken;

extern void pgraft_parse_token(const char *text, PgraftToken *token);
extern bool pgraft_read_token_mark(XLogRecPtr lsn, TimeLineID file_timeline, uint64 *mark);
extern List *pgraft_require_history(TimeLineID timeline, uint64 oldest_needed);
extern void pgraft_require_managed(const char *function);

#endif							/* PGRAFT_OUTCOME_H */
