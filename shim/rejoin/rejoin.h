/*
 * rejoin.h
 *	  Has the program pgraft replace a server's data by a rewind or a copy, and recognizes
 *	  data that a user has replaced.
 *
 * Threading and failure: see the header of each file.
 */
#ifndef PGRAFT_REJOIN_H
#define PGRAFT_REJOIN_H

#include "gate/gate.h"
#include "wal/wal.h"

#include "catalog/pg_control.h"
#include "nodes/pg_list.h"

/* ---- programs.c ---- */

typedef struct PgraftProgram
{
	const char *name;			/* of a program beside this server's postgres */
	const char *path;			/* if set, this is run instead */
	List	   *arguments;
	List	   *environment;	/* "NAME=VALUE", in addition to the postmaster's */
	StringInfo	output;			/* gets the standard output; NULL = the log does */
	bool		must_finish;	/* if not, it gets a stop request as a blocked SIGTERM */
	bool		keeps_error;	/* the caller must see its failure, even at a stop */
} PgraftProgram;

extern void pgraft_lock_out_others(void);
extern void pgraft_pause(int seconds);
extern bool pgraft_run_program(const PgraftProgram *program);

/* ---- postmaster.c ---- */

extern List *pgraft_command_line_settings(void);
extern List *pgraft_own_arguments(void);
extern bool pgraft_settings_allow_start(void);
extern void pgraft_await_correct_settings(const char *purpose);
extern bool pgraft_is_postmaster_kept(void);
PGRAFT_NORETURN extern void pgraft_replace_postmaster(void);

/* ---- identity.c ---- */

extern ControlFileData *pgraft_read_control(const char *directory);
extern void pgraft_define_restarted_lsn(void);
extern bool pgraft_is_other_database(void);

/* ---- rewind_listing.c ---- */

extern void pgraft_define_rewind_listing(void);

/* ---- wal_mark.c ---- */

extern void pgraft_keep_wal_marks(void);
extern XLogRecPtr pgraft_marked_commit(TimeLineID timeline);
extern bool pgraft_lacks_marked_wal(XLogRecPtr *marked);

/* ---- restored.c ---- */

extern void pgraft_check_restored_data(void);
extern bool pgraft_has_rejoined_with_wal(void);

/* ---- rejoin.c: a diverged server becomes a standby, in stages ---- */

extern void pgraft_rejoin_at_start(void);
extern bool pgraft_may_rejoin(const PgraftOrder *order, PgraftDatabase *server);
extern bool pgraft_plan_rejoin(int32 join, int64 epoch, const char *source);

#endif							/* PGRAFT_REJOIN_H */
