/*
 * struct_sizes.c
 *	  Refuses a server whose private structs are not those that the shim was built for.
 *
 * The shim indexes PostgreSQL's arrays of WAL senders, slots and processes.  A minor release may
 * append a field to such a struct.  The shim would then copy the wrong slot or signal the wrong
 * process, and nothing else would notice.
 *
 * Threading: the process that has just created shared memory.
 *
 * On failure: the server does not start.
 */
#include "shared/shared.h"

#include "replication/walsender.h"
#include "replication/walsender_private.h"
#include "storage/proc.h"

static void
require_size(const char *name, Size server_bytes, int count, Size own_bytes)
{
	if (server_bytes != own_bytes)
		ereport(FATAL,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("pgraft: this library does not fit PostgreSQL %s, whose struct %s has another size",
						GetConfigOption("server_version", false, false), name),
				 server_bytes == 0 ? 0 :
				 errdetail("The library was built for PostgreSQL %s. It expects %zu bytes for %d of them, and the server uses %zu.",
						   PG_VERSION, own_bytes, count, server_bytes),
				 errhint("Install a pgraft that was built with this server's headers.")));
}

void
pgraft_check_struct_sizes(void)
{
	Size		senders_bytes = offsetof(WalSndCtlData, walsnds) + max_wal_senders * sizeof(WalSnd);
	Size		slots_bytes = offsetof(ReplicationSlotCtlData, replication_slots) + PGRAFT_ALL_SLOTS * sizeof(ReplicationSlot);

	if (max_wal_senders > 0)
		require_size("WalSnd", pgraft_area_bytes("Wal Sender Ctl", WalSndShmemSize, senders_bytes),
					 max_wal_senders, senders_bytes);
	if (PGRAFT_ALL_SLOTS > 0)
		require_size("ReplicationSlot", pgraft_area_bytes("ReplicationSlot Ctl", ReplicationSlotsShmemSize, slots_bytes),
					 PGRAFT_ALL_SLOTS, slots_bytes);

	/* The PGPROCs of prepared transactions follow the others in one array, which gives its size. */
	require_size("PGPROC", (char *) PreparedXactProcs - (char *) ProcGlobal->allProcs,
				 (int) ProcGlobal->allProcCount, ProcGlobal->allProcCount * sizeof(PGPROC));
}
