/*
 * slots.h
 *	  The slots that a new primary makes for all members.
 *
 * Threading and failure: see slots.c.
 */
#ifndef PGRAFT_SLOTS_H
#define PGRAFT_SLOTS_H

#include "gate/gate.h"

extern void pgraft_make_slots(const PgraftOrder *order, XLogRecPtr oldest);

#endif							/* PGRAFT_SLOTS_H */
