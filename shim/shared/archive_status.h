/*
 * archive_status.h
 *	  What waits for this server's archiver, and what is to be said of it.
 *
 * Threading and failure: see archive_status.c.
 */
#ifndef PGRAFT_ARCHIVE_STATUS_H
#define PGRAFT_ARCHIVE_STATUS_H

#include "shared/shared.h"

extern List *pgraft_list_ready_wal(void);
extern PgraftFinding *pgraft_judge_archive(int32 *count);

#endif							/* PGRAFT_ARCHIVE_STATUS_H */
