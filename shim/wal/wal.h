/*
 * wal.h
 *	  Keeps a standby to the WAL of the cluster's history.
 *
 * Threading and failure: see the header of each file.
 */
#ifndef PGRAFT_WAL_H
#define PGRAFT_WAL_H

#include "shared/shared.h"

/* ---- archived_wal.c ---- */

extern bool pgraft_is_past_fork(XLogRecPtr replayed, TimeLineID replayed_on, TimeLineID later);
extern void pgraft_check_streams(void);
extern void pgraft_pause_archive(void);
extern void pgraft_resume_archive(void);
extern bool pgraft_look_at_archive_pause(TimeLineID replayed_on);
extern void pgraft_obey_archive_pause(void);

/* ---- torn_record.c ---- */

extern bool pgraft_is_torn(XLogRecPtr end, TimeLineID timeline, bool is_waiting);
extern bool pgraft_cut_torn_record(XLogRecPtr end, TimeLineID timeline);

/* ---- standby_start.c ---- */

extern void pgraft_prepare_standby_start(void);
extern bool pgraft_is_kept_on_timeline(void);

#endif							/* PGRAFT_WAL_H */
