/*
 * wal.h
 *	  Keeps standbys to the WAL of the cluster's history, and its archive complete.
 *
 * Threading and failure: see the header of each file.
 */
#ifndef PGRAFT_WAL_H
#define PGRAFT_WAL_H

#include "shared/shared.h"

/* This is the content of a stand-in for a history file.  TimelineFiles.cs writes the same. */
#define PGRAFT_STAND_IN "# pgraft: this timeline is not a part of the cluster's history\n"

/* A file that is restored only to be examined gets this path, in the data directory. */
#define PGRAFT_FETCHED "pg_wal/pgraft.fetched"

/* ---- commands.c ---- */

/* The Makefile generates these from restore.sh and archive.sh. */
extern const char pgraft_restore_script[];
extern const char pgraft_archive_script[];

extern void pgraft_wrap_commands(void);
extern char *pgraft_fetch_command(const char *restore, const char *name, const char *path);
extern ArchiveMode pgraft_archive_mode(void);

/* ---- archived_wal.c: what is restored ---- */

extern void pgraft_prepare_restore(bool has_own_wal);
extern bool pgraft_is_of_ended_timeline(const char *name);
extern bool pgraft_is_foreign_timeline(TimeLineID timeline, XLogRecPtr start);

/* ---- unarchived_wal.c: what is archived ---- */

extern void pgraft_prepare_archiver(void);
extern void pgraft_keep_leftovers(void);
extern void pgraft_share_leftovers(void);
extern void pgraft_set_unarchived_aside(void);
extern void pgraft_adopt_leftovers(void);
extern void pgraft_inherit_wal(void);
extern void pgraft_tend_archiver(void);
extern int32 pgraft_count_unarchived(void);

/* ---- backlog.c, old_segments.c: room for what is not archived ---- */

extern long pgraft_tend_backlog(void);
extern void pgraft_look_at_backlog(PgraftDatabase *seen);
extern bool pgraft_remove_old_segments(XLogSegNo kept_from, bool must_drop);
extern void pgraft_look_at_dropped(PgraftDatabase *seen);

/* ---- new_timeline.c: which names are archived ---- */

extern bool pgraft_has_history(TimeLineID timeline);
extern void pgraft_remove_last_stand_ins(TimeLineID reached);
extern bool pgraft_is_of_unregistered_timeline(const char *name);
extern void pgraft_release_timeline(TimeLineID own, bool has_permit);

/* ---- foreign_timelines.c ---- */

extern void pgraft_find_foreign_timelines(void);

/* ---- archive_ahead.c ---- */

extern bool pgraft_is_archive_ahead(void);

/* ---- recovered.c ---- */

extern bool pgraft_is_recovered(void);
extern void pgraft_note_recovery(void);
extern void pgraft_ignore_used_target(void);
extern void pgraft_note_recovery_end(void);

/* ---- streams.c ---- */

extern bool pgraft_is_past_fork(XLogRecPtr replayed, TimeLineID replayed_on, TimeLineID later);
extern void pgraft_check_streams(void);

/* ---- torn_record.c ---- */

extern bool pgraft_has_whole_record(XLogRecPtr end, XLogRecPtr upto, TimeLineID timeline,
									TimeLineID earlier);
extern bool pgraft_is_torn(XLogRecPtr end, TimeLineID timeline, bool is_waiting);
extern bool pgraft_cut_torn_record(XLogRecPtr end, TimeLineID timeline);

/* ---- standby_start.c ---- */

extern void pgraft_prepare_standby_start(void);

#endif							/* PGRAFT_WAL_H */
