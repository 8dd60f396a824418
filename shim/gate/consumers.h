/*
 * consumers.h
 *	  Holds logical consumers back by the standbys.
 *
 * Threading and failure: see consumers.c and standbys.c.
 */
#ifndef PGRAFT_CONSUMERS_H
#define PGRAFT_CONSUMERS_H

#include "gate/gate.h"

extern void pgraft_consumers_init(PgraftStandbys *standbys);
extern void pgraft_watch_consumer(void);
extern XLogRecPtr pgraft_confirmed_lsn(void);

#endif							/* PGRAFT_CONSUMERS_H */
