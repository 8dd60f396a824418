/*
 * slots.h
 *	  Keeps the primary's replication slots on every server, and a slot for each member.
 *
 * The primary sends its slots to each member between the WAL, and always before WAL that
 * was written after they changed.  So a standby has a slot as soon as it has any later
 * commit, and its copy never needs rows that its own WAL removes.
 *
 * PostgreSQL's own synchronization (17 and later) is not used.  It needs
 * hot_standby_feedback, looks as seldom as every 30 s, cannot copy a slot until its consumer
 * has moved on, and knows no physical slots.
 *
 * Threading and failure: see the header of each file.
 */
#ifndef PGRAFT_KEPT_SLOTS_H
#define PGRAFT_KEPT_SLOTS_H

#include "shared/shared.h"

#include "nodes/pg_list.h"

/* A member that understands the message below adds this to the options of its connection. */
#define PGRAFT_SLOTS_OPTION " -c pgraft_member.slots=1"

/* The first byte of that message; PostgreSQL's own are 'w' and 'k'. */
#define PGRAFT_SLOTS_MESSAGE 'S'

/*
 * The message has the layout of memory, because physical replication needs the same major
 * version and architecture anyway.
 */
typedef struct PgraftSlotsHead
{
	char		type;
	bool		is_managed;		/* if not, no slots follow */
	uint32		entry_bytes;	/* sizeof(PgraftSlotEntry) */
	uint32		count;			/* of entries, each followed by its snapshot */
	uint32		member_slots;	/* further slots that a primary needs, for members */
	TimeLineID	timeline;		/* of the primary */
	XLogRecPtr	flushed_lsn;	/* the slots fit at least the WAL up to here */
	XLogRecPtr	mapping_lsn;	/* of the newest file in pg_logical/mappings; 0 = none */
} PgraftSlotsHead;

typedef struct PgraftSlotEntry
{
	ReplicationSlotPersistentData data;
	XLogRecPtr	fork_lsn;		/* from the slot's mark */
	uint64		snapshot_bytes; /* size of the file for restart_lsn; 0 = there is none */
} PgraftSlotEntry;

/* ---- kept.c: which slots are kept ---- */

typedef struct PgraftSlot
{
	ReplicationSlotPersistentData data;
	bool		is_active;
} PgraftSlot;

/* "slots" has room for max_replication_slots entries. */
typedef struct PgraftSlotList
{
	int			count;
	int			member_slots;
	PgraftSlot *slots;
} PgraftSlotList;

#define PGRAFT_IS_LOGICAL(data) OidIsValid((data)->database)

extern void pgraft_slots_init(PgraftStandbys *standbys, PgraftCopies *copies);
extern bool pgraft_is_of_cluster(const ReplicationSlotPersistentData *data, bool is_marked);
extern void pgraft_list_slots(PgraftSlotList *list, bool only_kept);
extern void pgraft_count_slots(PgraftDatabase *seen);
extern void pgraft_copy_slot_list(PgraftSlotList *to, const PgraftSlotList *from);
extern bool pgraft_is_same_slot(const ReplicationSlotPersistentData *a,
								const ReplicationSlotPersistentData *b, bool with_progress);
extern bool pgraft_are_same_slots(const PgraftSlotList *a, const PgraftSlotList *b, bool with_progress);
extern void pgraft_remove_slot(const ReplicationSlotPersistentData *data, XLogRecPtr end_of_wal);

/* ---- files.c: marks and snapshots ---- */

#define PGRAFT_MAPPINGS "pg_logical/mappings"

/* A slot with a mark is the cluster's.  On a standby, a slot without one is a user's. */
typedef struct PgraftSlotMark
{
	TimeLineID	timeline;		/* on which it served as the primary's; 0 = it is a copy */
	XLogRecPtr	fork_lsn;		/* fork of a failover since its consumer last connected */
	XLogRecPtr	streamed_lsn;	/* WAL after this may be from an archive; 0 = none is */
	TimeLineID	streamed_timeline;	/* timeline of that stream; 0 = not known */
	bool		is_checked;		/* replay would notice a vacuum of the slot's rows */
} PgraftSlotMark;

extern bool pgraft_read_mark(const char *slot, PgraftSlotMark *mark);
extern void pgraft_write_mark(const char *slot, PgraftSlotMark mark);
extern List *pgraft_list_marked(void);
extern void pgraft_append_snapshot(StringInfo message, XLogRecPtr lsn);
extern void pgraft_write_snapshot(XLogRecPtr lsn, const char *bytes, size_t size);
extern void pgraft_remove_snapshot(XLogRecPtr lsn);
extern XLogRecPtr pgraft_lsn_of_mapping(const char *name);
extern XLogRecPtr pgraft_find_newest_mapping(void);
extern void pgraft_discard_slot(const char *name);
extern void pgraft_discard_logical_copies(void);

/* ---- unstreamed.c: WAL from an archive ---- */

extern void pgraft_mark_end_of_stream(XLogRecPtr (*find_end) (TimeLineID *timeline));
extern bool pgraft_may_lack_rows(const ReplicationSlotPersistentData *data, PgraftSlotMark mark, XLogRecPtr fork_lsn);

/* ---- older_files.c: files that a standby lacks for the slots ---- */

#define PGRAFT_FETCHER_NAME "pgraft files for slots"
#define PGRAFT_FETCHER_SLOT "pgraft_fetch"
#define PGRAFT_NOT_FETCHED "pgraft: could not fetch the files that the primary's replication slots need: %s"

typedef enum PgraftOlderFiles
{
	PGRAFT_FILES_PRESENT,
	PGRAFT_FILES_MISSING,
	PGRAFT_FILES_REMOVED		/* PostgreSQL has removed them, and reads them only after a
								 * restart */
} PgraftOlderFiles;

extern char *pgraft_find_missing_segment(XLogRecPtr from);
extern PgraftOlderFiles pgraft_check_older_files(XLogRecPtr from, bool needs_mappings);
extern void pgraft_want_older_files(XLogRecPtr from);

/* ---- fetcher.c ---- */

/* Runs a query on the primary; returns why that has failed, or NULL. */
typedef const char *(*PgraftAskPrimary) (const char *query, char **value);

PGRAFT_NORETURN extern void pgraft_fetch_older_files(PgraftAskPrimary link);

/* ---- members.c: the slots of the members that follow this server ---- */

#define PGRAFT_SLOT_NAME "pgraft_%u"
#define PGRAFT_UPGRADE_SLOT_NAME "pgraft_upgrade_%u"

extern int32 pgraft_node_of_upgrade_slot(const char *name);

extern void pgraft_make_slot(int32 node_id, bool may_evict);
extern void pgraft_make_slots(const PgraftOrder *order, XLogRecPtr oldest);
extern void pgraft_drop_slots(const PgraftOrder *order);
extern void pgraft_tend_member_slots(XLogRecPtr oldest);

/* ---- start.c, sender.c, copies.c, primary.c, findings.c ---- */

extern void pgraft_note_start_in_slots(bool awaits_promotion);
extern void pgraft_serve_member(bool takes_slots);
extern bool pgraft_receive_slots(const char *message, int size);
extern void pgraft_tend_slots(void);
extern XLogRecPtr pgraft_check_consumer(XLogRecPtr start_lsn);
extern int32 pgraft_find_in_slots(PgraftFinding *findings);
extern char *pgraft_missing_slots_query(void);
extern PgraftFinding pgraft_missing_slots_finding(int32 node_id, const char *names);

#endif							/* PGRAFT_KEPT_SLOTS_H */
