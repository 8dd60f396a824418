/*
 * archive_status.h
 *	  The files that wait for this server's archiver, and findings about them.
 *
 * Threading and failure: see archive_status.c.
 */
#ifndef PGRAFT_ARCHIVE_STATUS_H
#define PGRAFT_ARCHIVE_STATUS_H

#include "shared/shared.h"

extern List *pgraft_list_ready_wal(void);
extern List *pgraft_list_segments(const char *status);
extern XLogSegNo pgraft_segment_of(const char *name);
extern PgraftFinding *pgraft_judge_archive(int32 *count);

#endif							/* PGRAFT_ARCHIVE_STATUS_H */
