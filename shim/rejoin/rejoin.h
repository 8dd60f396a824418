/*
 * rejoin.h
 *	  Replaces a server's data by a rewind or a copy, inside the postmaster.
 *
 * Threading and failure: see the header of each file.
 */
#ifndef PGRAFT_REJOIN_H
#define PGRAFT_REJOIN_H

#include "gate/gate.h"
#include "wal/wal.h"

/* ---- rejoin.c: a diverged server becomes a standby, in these stages ---- */

typedef enum PgraftStage
{
	PGRAFT_STAGE_DRY_RUN,		/* see whether pg_rewind can help */
	PGRAFT_STAGE_REWIND,			/* set the data aside, and rewind it there */
	PGRAFT_STAGE_CLONE,			/* make a copy of the primary's */
	PGRAFT_STAGE_PLACE,			/* put the rewound data or the copy in place */
	PGRAFT_STAGE_DONE
} PgraftStage;

extern void pgraft_rejoin_install(void);
extern bool pgraft_plan_rejoin(int32 join, int64 epoch, const char *source);

/* ---- rewind.c, clone.c ---- */

/* In the backup_label of a copy that pgraft has made. */
#define PGRAFT_CLONE_LABEL "pgraft rejoin"

extern PgraftStage pgraft_prepare_rewind(const char *source);
extern PgraftStage pgraft_rewind(const char *source);
extern bool pgraft_clone(const char *source);
extern bool pgraft_remove_old(void);

/* ---- exchange.c ---- */

/* Within the data directory: what is to be put in place, and what was there. */
#define PGRAFT_COPY "pgraft.copy"
#define PGRAFT_OLD "pgraft.old"

/* In data_dir: where the links of the old data lead, to be emptied after a clone. */
#define PGRAFT_USED "rejoin.used"

extern bool pgraft_create_stub_data_dir(void);
extern bool pgraft_take_back(void);
extern bool pgraft_seal_copy(void);
extern bool pgraft_exchange(void);
extern bool pgraft_forget_exchange(void);
extern bool pgraft_is_stub_data_dir(void);
extern const char *pgraft_find_mount(void);
extern bool pgraft_remove_tree(const char *path);

/* ---- programs.c ---- */

extern void pgraft_lock_out_others(void);
extern bool pgraft_run_program(char *const argv[]);
extern char *pgraft_program(const char *name);

#endif							/* PGRAFT_REJOIN_H */
