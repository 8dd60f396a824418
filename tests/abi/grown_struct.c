/*
 * grown_struct.c
 *	  Makes the struct that cluster_name names look as if a minor release had added a field.
 *
 * It is preloaded before pgraft.  For PGPROC, pgraft's own check then sees a longer array.  The
 * server's functions for the other sizes cannot be replaced, so the check is compiled once more
 * here, with functions that add to their answers.  On PostgreSQL 19 it asks for less instead.
 */
#include "postgres.h"

#include "replication/slot.h"
#include "replication/walsender.h"
#include "storage/shmem.h"
#include "utils/guc.h"

static Size
growth(const char *name)
{
	return strcmp(cluster_name, name) == 0 ? 8 : 0;
}

#define WalSndShmemSize() (WalSndShmemSize() + growth("WalSnd") * max_wal_senders)
#define ReplicationSlotsShmemSize() (ReplicationSlotsShmemSize() + growth("ReplicationSlot") * max_replication_slots)
#define ShmemInitStruct(name, size, found) \
	ShmemInitStruct(name, (size) - growth((name)[0] == 'W' ? "WalSnd" : "ReplicationSlot"), found)
#define pgraft_check_struct_sizes check_grown_sizes
#include "shared/struct_sizes.c"

PG_MODULE_MAGIC;

static void
at_shmem_startup(void)
{
	check_grown_sizes();
	PreparedXactProcs = (PGPROC *) ((char *) PreparedXactProcs + growth("PGPROC") * ProcGlobal->allProcCount);
}

void
_PG_init(void)
{
	shmem_startup_hook = at_shmem_startup;
}
