/*
 * archive_status.h
 *	  What waits for this server's archiver, and what is to be said of it.
 *
 * Threading and failure: see archive_status.c.
 */
#ifndef PGRAFT_ARCHIVE_STATUS_H
#define PGRAFT_ARCHIVE_STATUS_H

#include "settings/settings.h"

#include "nodes/pg_list.h"

/* In data_dir; unarchived_wal.c writes them. */
#define PGRAFT_REFUSES_FILE "archive_refuses"
#define PGRAFT_DROPPED_FILE "unarchived_dropped"

extern List *pgraft_list_ready_wal(void);
extern PgraftFinding *pgraft_judge_archive(int32 *count);

#endif							/* PGRAFT_ARCHIVE_STATUS_H */
