/*
 * gate.h
 *	  Who may commit, and which standbys confirm commits.
 *
 * Threading and failure: see the header of each file.
 */
#ifndef PGRAFT_GATE_H
#define PGRAFT_GATE_H

#include "shared/shared.h"

/* ---- gate.c: who may commit ---- */

extern void pgraft_gate_init(PgraftGate *gate);
extern void pgraft_gate_install(void);
extern void pgraft_gate_tell(void);
extern void pgraft_gate_close(void);

/* ---- standbys.c ---- */

/* application_name of a member that follows: node id and epoch. */
#define PGRAFT_STANDBY_NAME "pgraft_%u_%llu"

/* That of a member that rewinds or copies its data: the epoch that it knows. */
#define PGRAFT_COPY_NAME "pgraft_copy_%llu"

/* Among the options of a member that follows, before its token. */
#define PGRAFT_TOKEN_OPTION "-c pgraft_member.token="

extern void pgraft_standbys_init(PgraftStandbys *standbys);
extern bool pgraft_admit_copy(const char *application_name);
extern void pgraft_admit_standby(const char *application_name, const char *options);
extern void pgraft_set_tokens(const PgraftOrder *order);
extern bool pgraft_standbys_have(XLogRecPtr upto);
extern void pgraft_list_standbys(PgraftDatabase *seen);
extern bool pgraft_set_quorum(int needed, const int32 *node_ids, int count);

/* ---- slots.c ---- */

#define PGRAFT_SLOT_NAME "pgraft_%u"

extern void pgraft_make_slot(int32 node_id, bool may_evict);
extern void pgraft_drop_slots(const PgraftOrder *order);
extern void pgraft_drop_slots_left(void);

#endif							/* PGRAFT_GATE_H */
