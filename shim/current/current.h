/*
 * current.h
 *	  Current reads: a transaction on a standby sees every commit that was
 *	  acknowledged before it began.
 *
 * Threading and failure: see the header of each file.
 */
#ifndef PGRAFT_CURRENT_H
#define PGRAFT_CURRENT_H

#include "replication/replication.h"

/* ---- position.c: what the primary says ---- */

#define PGRAFT_POSITION_SETTING "pgraft.commit_position"

typedef struct PgraftPosition
{
	uint64		epoch;			/* as in a permit */
	TimeLineID	timeline;
	XLogRecPtr	commits;		/* every acknowledged commit ends here or before */
	XLogRecPtr	confirmed;		/* enough standbys have this much; 0 = not known */
} PgraftPosition;

extern void pgraft_define_position(void);
extern bool pgraft_is_permitted(uint64 *epoch);
extern const char *pgraft_parse_position(const char *text, PgraftPosition *position);

/* ---- questions.c: how a standby's sessions ask it ---- */

#define PGRAFT_REASON_BYTES 512

typedef enum PgraftWaitResult
{
	PGRAFT_WAIT_DONE,
	PGRAFT_WAIT_PROMOTED,		/* this server is no standby any more */
	PGRAFT_WAIT_NEW_EPOCH,		/* the position may never come */
	PGRAFT_WAIT_CANCELLED,
	PGRAFT_WAIT_FAILED
} PgraftWaitResult;

typedef struct PgraftWait
{
	int64		give_up_ms;		/* by pgraft_boot_ms() */
	char		reason[PGRAFT_REASON_BYTES];	/* of PGRAFT_WAIT_FAILED */
} PgraftWait;

extern Size pgraft_questions_bytes(void);
extern void pgraft_questions_init(void);
extern PgraftWaitResult pgraft_nap(const PgraftWait *wait, long most_ms);
extern bool pgraft_follows_in(uint64 epoch);
extern PgraftWaitResult pgraft_ask_primary(PgraftWait *wait, PgraftPosition *position);
extern PgraftWaitResult pgraft_await_replay(PgraftWait *wait, const PgraftPosition *position);

/* ---- consistency.c: the setting, and what a transaction may do ---- */

extern void pgraft_define_consistency(void);
extern bool pgraft_needs_catching_up(void);
extern void pgraft_catch_up(void);
extern void pgraft_forget_catching_up(void);
extern bool pgraft_describe_failure(const char **message, const char **detail, const char **hint);

/* ---- arrival.c: the moment before a transaction ---- */

/* What follows the command that is running, if that ends its transaction. */
typedef enum PgraftSequel
{
	PGRAFT_SEQUEL_NONE,
	PGRAFT_SEQUEL_STATEMENT,	/* of the same string */
	PGRAFT_SEQUEL_MESSAGE		/* of the extended protocol */
} PgraftSequel;

extern void pgraft_watch_arrivals(void);
extern void pgraft_expect(PgraftSequel next);

#endif							/* PGRAFT_CURRENT_H */
