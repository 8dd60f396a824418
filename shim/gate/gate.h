/*
 * gate.h
 *	  Who may commit and read, and which standbys confirm commits.
 *
 * Threading and failure: see the header of each file.
 */
#ifndef PGRAFT_GATE_H
#define PGRAFT_GATE_H

#include "shared/shared.h"

#include "nodes/plannodes.h"

/* ---- gate.c: who may commit ---- */

/* How long a session waits for a permit, or for standbys after the commit record. */
#define PGRAFT_WAIT_LIMIT_MS 5000

/* How often a session polls the standbys' positions when their confirmation would not wake it. */
#define PGRAFT_STANDBY_LOOK_MS 10

#define PGRAFT_NOT_PRIMARY "pgraft: this server is not the primary"
#define PGRAFT_LOST_CONTACT \
	"pgraft: this server has lost contact with its cluster, and another server may be the primary"

extern PgraftGate *pgraft_gate;

extern void pgraft_gate_init(PgraftGate *gate);
extern void pgraft_gate_install(void);
extern void pgraft_gate_tell(void);
extern void pgraft_gate_close(void);
extern bool pgraft_is_committing(void);
extern uint32 pgraft_permit_wait_event(void);

/*
 * A server that is replaced loses its permit before its list of standbys is emptied.  So a permit
 * that is read after that list vouches for it.  The barrier keeps that order: on ARM even this load
 * may pass an earlier plain one.  On x86-64 it costs no instruction.
 */
static inline uint64
pgraft_read_permit(void)
{
	pg_read_barrier();
	return __atomic_load_n(&pgraft_gate->permit, __ATOMIC_SEQ_CST);
}

/* A permit that is held still lets sessions read, and lets commits that are under way finish. */
static inline bool
pgraft_permit_allows(uint64 permit, bool may_be_held)
{
	uint64		end = PGRAFT_PERMIT_END(permit);

	return end == PGRAFT_PERMIT_NOT_NEEDED ||
		((int64) end > pgraft_boot_ms() && (may_be_held || !(permit & PGRAFT_PERMIT_HELD)));
}

/* ---- reads.c: who may connect and read ---- */

extern void pgraft_reads_install(void);
extern void pgraft_look_before_reading(void);
extern void pgraft_look_as_primary(void);

/* ---- pause.c: no WAL while there is no room for it ---- */

typedef enum PgraftPause
{
	PGRAFT_PAUSE_NONE,
	PGRAFT_PAUSE_WRITES,
	PGRAFT_PAUSE_ALL			/* reads of users' tables are refused too */
} PgraftPause;

extern void pgraft_pause_install(void);
extern void pgraft_set_pause(PgraftPause pause);
extern void pgraft_pause_statement(const PlannedStmt *plan);
extern void pgraft_pause_function(Oid function);
extern void pgraft_await_end_of_pause(void);

static inline bool
pgraft_is_paused(void)
{
	return unlikely(pg_atomic_read_u32(&pgraft_gate->pause) != PGRAFT_PAUSE_NONE);
}

/* ---- unconfirmed.c: commits that other sessions must not see yet ---- */

extern void pgraft_intercept_signals(void);
extern void pgraft_shield_commit(void);
extern void pgraft_unshield_commit(void);
extern void pgraft_note_unconfirmed(XLogRecPtr upto);
extern bool pgraft_shows_unconfirmed(void);

/*
 * The order of the two reads matters: a session notes its position before it stops counting
 * as terminated.
 */
static inline bool
pgraft_may_show_unconfirmed(void)
{
	if (pg_atomic_read_u32(&pgraft_gate->terminated) != 0)
		return true;
	pg_read_barrier();
	return pg_atomic_read_u64(&pgraft_gate->unconfirmed_lsn) != 0;
}

/* ---- standbys.c ---- */

/* The application_name of a member that follows has its node id and its epoch. */
#define PGRAFT_STANDBY_NAME "pgraft_%u_%llu"

/* The application_name of a member that rewinds or copies its data has the epoch that it knows. */
#define PGRAFT_COPY_NAME "pgraft_copy_%llu"

/* A member that follows puts this into the options of its connection, before its token. */
#define PGRAFT_TOKEN_OPTION "-c pgraft_member.token="

/*
 * A read replica that asks a standby for WAL has this option, followed by the primary's
 * PORT:HOST.
 */
#define PGRAFT_FED_OPTION "-c pgraft_member.fed="

extern void pgraft_standbys_init(PgraftStandbys *standbys);
extern bool pgraft_admit_copy(const struct Port *port);
extern void pgraft_admit_standby(const char *application_name, const char *options);
extern void pgraft_set_tokens(const PgraftOrder *order);
extern bool pgraft_awaits_standbys(void);
extern bool pgraft_standbys_have(XLogRecPtr upto, int commit_level);
extern XLogRecPtr pgraft_confirmed_lsn(void);
extern void pgraft_list_standbys(PgraftDatabase *seen);
extern bool pgraft_set_quorum(int needed, const int32 *node_ids, int count);

#endif							/* PGRAFT_GATE_H */
