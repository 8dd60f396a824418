/*
 * rejoin.h
 *	  Replaces a server's data by a rewind or a copy, inside the postmaster, and
 *	  recognizes data that somebody else has replaced.
 *
 * Threading and failure: see the header of each file.
 */
#ifndef PGRAFT_REJOIN_H
#define PGRAFT_REJOIN_H

#include "gate/gate.h"
#include "wal/wal.h"

#include "catalog/pg_control.h"
#include "nodes/pg_list.h"

/* In data_dir: what the member remembers, and will once the data is the primary's. */
#define PGRAFT_RECORD "database"
#define PGRAFT_NEXT_RECORD PGRAFT_RECORD ".next"

/* ---- files.c ---- */

extern void pgraft_keep_error(const char *text);
extern char *pgraft_take_error(void);
extern bool pgraft_file_failed(const char *action, const char *path);
extern bool pgraft_exists(const char *path);
extern bool pgraft_is_link(const char *path);
extern bool pgraft_is_same_file(const char *one, const char *other);
extern char *pgraft_read_link(const char *path);
extern bool pgraft_list_directory(const char *path, List **names);
extern bool pgraft_read_rest(int fd, StringInfo content);
extern char *pgraft_read_text(const char *path);
extern bool pgraft_write_text(const char *path, const char *text);
extern bool pgraft_create_empty(const char *path);
extern bool pgraft_copy_small_file(const char *from, const char *to);
extern bool pgraft_make_directory(const char *path);
extern bool pgraft_set_link(const char *path, const char *target);
extern bool pgraft_rename(const char *from, const char *to);
extern bool pgraft_remove_tree(const char *path);
extern bool pgraft_set_own_modes(const char *path);
extern bool pgraft_sync_file_system(const char *path);

/* ---- programs.c ---- */

typedef struct PgraftProgram
{
	const char *name;			/* beside this server's own program */
	List	   *arguments;
	List	   *environment;	/* "NAME=VALUE", in addition to the postmaster's */
	const char *service;		/* the text of a libpq service file; NULL = none */
	StringInfo	output;			/* gets the standard output; NULL = the log does */
	bool		must_finish;	/* only an immediate shutdown ends it */
	bool		keeps_error;	/* a server whose failure the caller must see and undo */
} PgraftProgram;

extern void pgraft_lock_out_others(void);
extern void pgraft_exit_if_stopped(void);
extern void pgraft_pause(int seconds);
extern bool pgraft_run_program(const PgraftProgram *program);

/* ---- postmaster.c ---- */

extern List *pgraft_command_line_settings(void);
extern List *pgraft_own_arguments(void);
extern bool pgraft_settings_allow_start(void);
extern bool pgraft_is_postmaster_kept(void);
PGRAFT_NORETURN extern void pgraft_replace_postmaster(void);

/* ---- identity.c ---- */

/* Which database, and which branch of its history. */
typedef struct PgraftIdentity
{
	uint64		system_id;
	uint64		epoch;
	TimeLineID	timeline;		/* 0 = not known */
	XLogRecPtr	fork_lsn;		/* where that begins; 0 for the first */
} PgraftIdentity;

/* A line of a timeline history file. */
typedef struct PgraftFork
{
	TimeLineID	ended;
	XLogRecPtr	lsn;
} PgraftFork;

extern ControlFileData *pgraft_read_control(const char *directory);
extern List *pgraft_parse_history(const char *text);
extern List *pgraft_read_history(const char *directory, TimeLineID timeline);
extern XLogRecPtr pgraft_last_fork(const List *history);
extern PgraftIdentity pgraft_expected_identity(void);
extern char *pgraft_compare_identity(const PgraftIdentity *found, const PgraftIdentity *expected);
extern bool pgraft_check_new_data(const char *directory, const PgraftIdentity *source);

/* ---- source.c ---- */

/* The one server that the data comes from. */
typedef struct PgraftSource
{
	char	   *conninfo;		/* without secrets */
	List	   *environment;	/* they are here, */
	char	   *service;		/* and here */
	PgraftIdentity identity;
} PgraftSource;

extern PgraftSource *pgraft_find_source(const char *conninfo, bool may_be_later, char **refusal);
extern bool pgraft_query_source(const PgraftSource *source, const char *query, List **fields);
extern bool pgraft_run_on_source(const PgraftSource *source, PgraftProgram *program);

/* ---- places.c: WAL and tablespaces behind links ---- */

typedef struct PgraftPlace
{
	char	   *link;			/* "pg_wal" or "pg_tblspc/OID" */
	char	   *target;			/* as the link has it */
	char	   *path;			/* absolute */
	bool		is_wal;
} PgraftPlace;

extern bool pgraft_list_places(const char *directory, List **places);
extern char *pgraft_new_place(const char *beside, bool is_wal, List **taken);
extern bool pgraft_empty_place(const PgraftPlace *place);
extern bool pgraft_empty_places(const char *directory);
extern bool pgraft_isolate_places(const char *directory, const List *places);
extern bool pgraft_restore_places(const char *directory, const List *places);
extern bool pgraft_is_own_entry(const PgraftPlace *place, const char *name);

/* ---- exchange.c ---- */

/* Within the data directory: what is to be put in place, and what was there. */
#define PGRAFT_COPY "pgraft.copy"
#define PGRAFT_OLD "pgraft.old"

/* What is left of the old data after a rewind that failed. */
#define PGRAFT_ASIDE "pgraft.aside"

extern bool pgraft_is_data_entry(const char *name);
extern bool pgraft_create_stub_data_dir(void);
extern bool pgraft_is_stub_data_dir(void);
extern bool pgraft_seal_copy(void);
extern bool pgraft_exchange(void);
extern bool pgraft_remove_leftovers(void);

/* ---- layout.c ---- */

extern char *pgraft_check_layout(void);

/* ---- rewind.c, clone.c ---- */

/* In the backup_label of data that was rewound, and of a copy that pgraft has made. */
#define PGRAFT_REWIND_LABEL "\nBACKUP METHOD: pg_rewind\n"
#define PGRAFT_CLONE_LABEL "pgraft rejoin"

typedef enum PgraftStage
{
	PGRAFT_STAGE_DRY_RUN,		/* see whether pg_rewind can help */
	PGRAFT_STAGE_REWIND,		/* set the data aside, and rewind it there */
	PGRAFT_STAGE_CLONE,			/* make a copy of the primary's */
	PGRAFT_STAGE_PLACE,			/* put the rewound data or the copy in place */
	PGRAFT_STAGE_DONE
} PgraftStage;

extern PgraftStage pgraft_prepare_rewind(const PgraftSource *source);
extern bool pgraft_rewind(const PgraftSource *source);
extern bool pgraft_clone(const PgraftSource *source);

/* ---- wal_mark.c ---- */

extern void pgraft_keep_wal_mark(void);
extern bool pgraft_lacks_marked_wal(XLogRecPtr *marked);
extern bool pgraft_forget_wal_mark(void);

/* ---- restored.c ---- */

extern void pgraft_check_restored_data(void);

/* ---- rejoin.c: a diverged server becomes a standby, in stages ---- */

extern void pgraft_rejoin_install(void);
extern bool pgraft_may_rejoin(const PgraftOrder *order, PgraftDatabase *server);
extern bool pgraft_plan_rejoin(int32 join, int64 epoch, const char *source);

#endif							/* PGRAFT_REJOIN_H */
