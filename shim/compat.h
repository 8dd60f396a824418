/*
 * compat.h
 *	  Every difference between PostgreSQL 14 and 19 that the shim meets.
 *
 * Only this file and compat_buffers.h test PG_VERSION_NUM, so that adding or dropping a version
 * is a change in one place and the other files read as if there were one version.
 *
 * Threading: macros and inline functions only; they follow their callers.
 *
 * On failure: what PostgreSQL does; nothing is added here.
 */
#ifndef PGRAFT_COMPAT_H
#define PGRAFT_COMPAT_H

#include "postgres.h"

#include "access/xlog.h"
#include "catalog/pg_authid_d.h"
#include "fmgr.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "postmaster/bgworker_internals.h"
#if PG_VERSION_NUM >= 150000
#include "access/xlogrecovery.h"
#endif
#include "replication/slot.h"
#include "storage/ipc.h"
#include "storage/latch.h"
#include "storage/proc.h"
#include "storage/shmem.h"
#include "utils/guc.h"
#include "utils/guc_tables.h"
#include "utils/tuplestore.h"
#include "utils/wait_event.h"

#if PG_VERSION_NUM < 140000 || PG_VERSION_NUM >= 200000
#error "pgraft supports PostgreSQL 14 to 19"
#endif

/* PostgreSQL's own macro changed its name and its place in 18. */
#define PGRAFT_NORETURN __attribute__((noreturn))

/* Shared memory is asked for in a hook since 15, in _PG_init before. */
#if PG_VERSION_NUM >= 150000
#define PGRAFT_HAS_SHMEM_REQUEST_HOOK 1
#else
#define PGRAFT_HAS_SHMEM_REQUEST_HOOK 0
#define MarkGUCPrefixReserved(prefix) EmitWarningsOnPlaceholders(prefix)
#endif

/* A wait event set belongs to a resource owner since 17, to a context before. */
#if PG_VERSION_NUM >= 170000
#define pgraft_create_wait_event_set(n) CreateWaitEventSet(NULL, (n))
#else
#define pgraft_create_wait_event_set(n) CreateWaitEventSet(TopMemoryContext, (n))
#endif

/* What a check hook returns is allocated in a memory context since 16, with malloc before. */
#if PG_VERSION_NUM >= 160000
#define pgraft_guc_malloc(size) guc_malloc(LOG, (size))
#define pgraft_guc_free(pointer) guc_free(pointer)
#else
#define pgraft_guc_malloc(size) malloc(size)
#define pgraft_guc_free(pointer) free(pointer)
#endif

/* Extensions can name their wait events since 17. */
#if PG_VERSION_NUM >= 170000
#define pgraft_new_wait_event(name) WaitEventExtensionNew(name)
#else
#define pgraft_new_wait_event(name) ((uint32) PG_WAIT_EXTENSION)
#endif

/* The hook for running a query has lost a parameter in 18. */
#if PG_VERSION_NUM >= 180000
#define PGRAFT_EXECUTOR_RUN_PARAMETERS QueryDesc *query, ScanDirection direction, uint64 count
#define PGRAFT_EXECUTOR_RUN_ARGUMENTS query, direction, count
#else
#define PGRAFT_EXECUTOR_RUN_PARAMETERS QueryDesc *query, ScanDirection direction, uint64 count, bool once
#define PGRAFT_EXECUTOR_RUN_ARGUMENTS query, direction, count, once
#endif

/* The wait for a buffer's pins.  Since 19 its class also has the waits for a buffer's lock. */
#if PG_VERSION_NUM >= 190000
#define PGRAFT_WAIT_BUFFER_PIN ((uint32) WAIT_EVENT_BUFFER_CLEANUP)
#elif PG_VERSION_NUM >= 170000
#define PGRAFT_WAIT_BUFFER_PIN ((uint32) WAIT_EVENT_BUFFER_PIN)
#else
#define PGRAFT_WAIT_BUFFER_PIN PG_WAIT_BUFFER_PIN
#endif

/* Before 18 an invalidated slot has no position any more, which callers test for instead. */
static inline bool
pgraft_is_invalidated(const ReplicationSlot *slot)
{
#if PG_VERSION_NUM >= 180000
	return slot->data.invalidated != RS_INVAL_NONE;
#else
	return false;
#endif
}

/*
 * Creates a physical slot, which the caller then holds.  An ephemeral one is dropped when it is
 * released, unless it has been made persistent.
 */
#if PG_VERSION_NUM >= 190000
#define pgraft_create_slot(name, persistency) ReplicationSlotCreate((name), false, (persistency), false, false, false, false)
#elif PG_VERSION_NUM >= 170000
#define pgraft_create_slot(name, persistency) ReplicationSlotCreate((name), false, (persistency), false, false, false)
#else
#define pgraft_create_slot(name, persistency) ReplicationSlotCreate((name), false, (persistency), false)
#endif

/* The pid of the process that holds a slot, or 0.  Since 19 the slot has that process's number. */
static inline pid_t
pgraft_holder_of(const volatile ReplicationSlot *slot)
{
#if PG_VERSION_NUM >= 190000
	ProcNumber	number = slot->active_proc;

	return number == INVALID_PROC_NUMBER ? 0 : GetPGProcByNumber(number)->pid;
#else
	return slot->active_pid;
#endif
}

/* Since 16 a process's locks are in ordinary lists. */
#if PG_VERSION_NUM >= 160000
#define pgraft_is_lock_list_empty(list) ((list)->head.next == &(list)->head)
#else
#define pgraft_is_lock_list_empty(list) ((list)->next == (list))
#endif

/* Whether the WAL or the rows that a slot needs are gone. */
#if PG_VERSION_NUM >= 160000
#define pgraft_is_lost_slot(data) ((data)->invalidated != RS_INVAL_NONE)
#else
#define pgraft_is_lost_slot(data) ((data)->invalidated_at != 0 && (data)->restart_lsn == 0)
#endif

/* Acquires a slot, even if it has been invalidated. */
#if PG_VERSION_NUM >= 180000
#define pgraft_acquire_slot(name) ReplicationSlotAcquire((name), true, false)
#else
#define pgraft_acquire_slot(name) ReplicationSlotAcquire((name), true)
#endif

/*
 * Since 19 the temporary slots of REPACK follow the others in the array, a subscriber has a slot
 * that only PostgreSQL's launcher may create, and a logical slot switches decoding on by itself.
 */
#if PG_VERSION_NUM >= 190000
#define PGRAFT_ALL_SLOTS (max_replication_slots + max_repack_replication_slots)
#define PGRAFT_RESERVED_SLOT CONFLICT_DETECTION_SLOT
#define pgraft_allows_logical_slots() (wal_level >= WAL_LEVEL_REPLICA)
#define PGRAFT_LEVEL_FOR_SLOTS "replica or logical,"
#else
#define PGRAFT_ALL_SLOTS max_replication_slots
#define PGRAFT_RESERVED_SLOT "no slot has this name"
#define pgraft_allows_logical_slots() (wal_level >= WAL_LEVEL_LOGICAL)
#define PGRAFT_LEVEL_FOR_SLOTS "logical"
#endif

/* Since 17 a logical slot says whether it is for a failover, and whether it is a copy. */
#if PG_VERSION_NUM >= 170000
#define PGRAFT_HAS_FAILOVER_SLOTS true
#define pgraft_is_failover_slot(data) ((data)->failover)
#define pgraft_is_synced_slot(data) ((data)->synced)
#define pgraft_set_synced_slot(data) ((data)->synced = (data)->failover)
#else
#define PGRAFT_HAS_FAILOVER_SLOTS false
#define pgraft_is_failover_slot(data) true
#define pgraft_is_synced_slot(data) false
#define pgraft_set_synced_slot(data) ((void) 0)
#endif

/* Since 16 replay invalidates a logical slot whose rows it removes. */
#define PGRAFT_REPLAY_CHECKS_SLOTS (PG_VERSION_NUM >= 160000)

/* In 14 only client programs can look for the start of a record. */
#if PG_VERSION_NUM >= 190000
#define pgraft_find_next_record(reader, from) XLogFindNextRecord(reader, from, &(char *) {NULL})
#elif PG_VERSION_NUM >= 150000
#define pgraft_find_next_record(reader, from) XLogFindNextRecord(reader, from)
#else
#define pgraft_find_next_record(reader, from) ((void) (from), InvalidXLogRecPtr)
#endif

/* Since 15 the functions that decode WAL records are in a table that can be changed. */
#define PGRAFT_HAS_DECODER_TABLE (PG_VERSION_NUM >= 150000)

#if PG_VERSION_NUM >= 160000
#define pgraft_wake_physical_senders() WalSndWakeup(true, false)
#else
#define pgraft_wake_physical_senders() WalSndWakeup()
#endif

/* The timeline that a primary writes to, and how far it has flushed its WAL. */
static inline TimeLineID
pgraft_timeline(void)
{
#if PG_VERSION_NUM >= 150000
	return GetWALInsertionTimeLine();
#else
	return RecoveryInProgress() ? 0 : ThisTimeLineID;
#endif
}

static inline XLogRecPtr
pgraft_flushed_lsn(void)
{
#if PG_VERSION_NUM >= 150000
	return GetFlushRecPtr(NULL);
#else
	return GetFlushRecPtr();
#endif
}

/* The counters of transactions have this name since 17. */
#if PG_VERSION_NUM < 170000
#define TransamVariables ShmemVariableCache
#endif

/* Whether PostgreSQL's buffer holds input from the client that has not been read yet. */
#if PG_VERSION_NUM >= 170000
#define pgraft_has_unread_input() (pq_buffer_remaining_data() > 0)
#else
#define pgraft_has_unread_input() pq_buffer_has_data()
#endif

/* Since 15 an idle session reports the statistics that it has put off. */
#if PG_VERSION_NUM >= 150000
#define pgraft_report_idle_statistics() \
	((void) (IdleStatsUpdateTimeoutPending && (IdleStatsUpdateTimeoutPending = false, pgstat_report_stat(true))))
#else
#define pgraft_report_idle_statistics() ((void) 0)
#endif

/* Before 16, restore_command and archive_command are expanded in a buffer of this size. */
#if PG_VERSION_NUM >= 160000
#define PGRAFT_LONGEST_COMMAND PG_INT32_MAX
#else
#define PGRAFT_LONGEST_COMMAND MAXPGPATH
#endif

/* Since 17 the WAL summarizer keeps the WAL that it has not read. */
#if PG_VERSION_NUM >= 170000
#include "postmaster/walsummarizer.h"
#define pgraft_unsummarized_lsn() GetOldestUnsummarizedLSN(NULL, NULL)
#else
#define pgraft_unsummarized_lsn() InvalidXLogRecPtr
#endif

/* All settings, sorted by name; the array is a copy since 16. */
static inline struct config_generic **
pgraft_all_settings(int *count)
{
#if PG_VERSION_NUM >= 160000
	return get_guc_variables(count);
#else
	*count = GetNumConfigOptions();
	return get_guc_variables();
#endif
}

/*
 * These return the part of a setting that depends on its type.  Since 19 it lies within the common
 * part, and before it lies around it.  A cast between the two would compile on every version, and
 * so the names of those structs are forbidden from here on.
 */
#if PG_VERSION_NUM >= 190000
#define PGRAFT_TYPED_PART(setting, type, member) (&(setting)->member)
#else
#define PGRAFT_TYPED_PART(setting, type, member) ((type *) ((char *) (setting) - offsetof(type, gen)))
#endif
#define PGRAFT_DEFINE_AS(function, kind, type, member) \
	static inline type *function(struct config_generic *setting) \
	{ \
		if (setting->vartype != (kind)) \
			elog(FATAL, "pgraft: the setting \"%s\" has an unexpected type", setting->name); \
		return PGRAFT_TYPED_PART(setting, type, member); \
	}
PGRAFT_DEFINE_AS(pgraft_as_bool, PGC_BOOL, struct config_bool, _bool)
PGRAFT_DEFINE_AS(pgraft_as_int, PGC_INT, struct config_int, _int)
PGRAFT_DEFINE_AS(pgraft_as_enum, PGC_ENUM, struct config_enum, _enum)
PGRAFT_DEFINE_AS(pgraft_as_string, PGC_STRING, struct config_string, _string)
#pragma GCC poison config_bool config_int config_real config_enum config_string

/*
 * 15.0 has InitMaterializedSRF under an older name only, which the later
 * releases of 15 keep: what is built with any of them runs on all.
 */
#if PG_VERSION_NUM >= 150000 && PG_VERSION_NUM < 160000
#define InitMaterializedSRF(fcinfo, flags) SetSingleFuncCall(fcinfo, flags)
#ifndef MAT_SRF_USE_EXPECTED_DESC
#define MAT_SRF_USE_EXPECTED_DESC SRF_SINGLE_USE_EXPECTED
#endif
#endif

/* How many workers are registered with the postmaster.  Their list is doubly linked since 18. */
static inline int
pgraft_count_registered_workers(void)
{
	int			count = 0;
#if PG_VERSION_NUM >= 180000
	dlist_iter	iter;

	dlist_foreach(iter, &BackgroundWorkerList)
#else
	slist_iter	iter;

	slist_foreach(iter, &BackgroundWorkerList)
#endif
		count++;
	return count;
}

#if PG_VERSION_NUM < 150000
#define MAT_SRF_USE_EXPECTED_DESC 0x01

static inline TupleDesc
pgraft_result_desc(FunctionCallInfo fcinfo, ReturnSetInfo *rsinfo, bits32 flags)
{
	TupleDesc	desc;

	if (flags & MAT_SRF_USE_EXPECTED_DESC)
		return CreateTupleDescCopy(rsinfo->expectedDesc);
	if (get_call_result_type(fcinfo, NULL, &desc) != TYPEFUNC_COMPOSITE)
		elog(ERROR, "return type must be a row type");
	return desc;
}

/*
 * Sets up rsinfo for a set returned in a tuplestore, as the function of this
 * name does since 15.
 */
static inline void
InitMaterializedSRF(FunctionCallInfo fcinfo, bits32 flags)
{
	ReturnSetInfo *rsinfo = (ReturnSetInfo *) fcinfo->resultinfo;
	MemoryContext old;

	if (rsinfo == NULL || !IsA(rsinfo, ReturnSetInfo) ||
		!(rsinfo->allowedModes & SFRM_Materialize))
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("set-valued function called in context that cannot accept a set")));
	old = MemoryContextSwitchTo(rsinfo->econtext->ecxt_per_query_memory);
	rsinfo->setDesc = pgraft_result_desc(fcinfo, rsinfo, flags);
	rsinfo->returnMode = SFRM_Materialize;
	rsinfo->setResult = tuplestore_begin_heap((rsinfo->allowedModes & SFRM_Materialize_Random) != 0,
											  false, work_mem);
	MemoryContextSwitchTo(old);
}
#endif

/*
 * From 16 on a sender can miss the signal that there is WAL to send, before the fix
 * "lost wakeups in physical WAL senders" (782d9cf8).  It would sleep until the next
 * commit, which does not come if all clients wait for its standby.
 */
#if PG_VERSION_NUM >= 160000
#define pgraft_wake_senders() WalSndWakeup(true, false)
#else
#define pgraft_wake_senders() ((void) 0)
#endif

/*
 * The parameters that follow the connection string in the WAL receiver's function for
 * connecting.
 */
#if PG_VERSION_NUM >= 170000
#define PGRAFT_CONNECT_PARAMETERS \
	bool replication, bool logical, bool must_use_password, const char *name, char **error
#define PGRAFT_CONNECT_ARGUMENTS replication, logical, must_use_password, name, error
#elif PG_VERSION_NUM >= 160000
#define PGRAFT_CONNECT_PARAMETERS bool logical, bool must_use_password, const char *name, char **error
#define PGRAFT_CONNECT_ARGUMENTS logical, must_use_password, name, error
#else
#define PGRAFT_CONNECT_PARAMETERS bool logical, const char *name, char **error
#define PGRAFT_CONNECT_ARGUMENTS logical, name, error
#endif

/* Since 17 a worker of a standby connects with primary_conninfo to synchronize slots. */
#if PG_VERSION_NUM >= 170000
#define pgraft_is_slot_sync() (MyBackendType == B_SLOTSYNC_WORKER)
#else
#define pgraft_is_slot_sync() false
#endif

/* Since 19 the WAL receiver's function for IDENTIFY_SYSTEM also returns the server's position. */
#if PG_VERSION_NUM >= 190000
#define PGRAFT_IDENTIFY_PARAMETERS TimeLineID *timeline, XLogRecPtr *lsn
#define PGRAFT_IDENTIFY_ARGUMENTS timeline, lsn
#else
#define PGRAFT_IDENTIFY_PARAMETERS TimeLineID *timeline
#define PGRAFT_IDENTIFY_ARGUMENTS timeline
#endif

/* Since 19 a promotion waits until every process has checked for interrupts. */
#define PGRAFT_PROMOTION_HAS_BARRIER (PG_VERSION_NUM >= 190000)

/* The archiver has this wait event since 15. */
#if PG_VERSION_NUM >= 150000
#define PGRAFT_IS_ARCHIVE_COMMAND(event) ((event) == (uint32) WAIT_EVENT_ARCHIVE_COMMAND)
#else
#define PGRAFT_IS_ARCHIVE_COMMAND(event) false
#endif

/* These have other names since 19, and each type of process has its own log_min_messages. */
#if PG_VERSION_NUM >= 190000
#define CHECKPOINT_IMMEDIATE CHECKPOINT_FAST
#define WalRcvForceReply() WalRcvRequestApplyReply()
#define pgraft_signal_conflict(vxid) SignalRecoveryConflictWithVirtualXID((vxid), RECOVERY_CONFLICT_SNAPSHOT)
#define pgraft_least_logged_level log_min_messages[MyBackendType]
#else
#define pgraft_signal_conflict(vxid) CancelVirtualTransaction((vxid), PROCSIG_RECOVERY_CONFLICT_SNAPSHOT)
#define pgraft_least_logged_level log_min_messages
#endif

/*
 * The size of one of PostgreSQL's areas of shared memory.  Since 19 no function tells it, but the
 * search for the area fails if it does not have the expected size.  That error, which names both
 * sizes, is logged.  The result is then 0, and the process must end.
 */
#if PG_VERSION_NUM >= 190000
static inline Size
pgraft_confirm_area(const char *name, Size expected_bytes)
{
	bool		is_found;

	PG_TRY();
	{
		(void) ShmemInitStruct(name, expected_bytes, &is_found);
	}
	PG_CATCH();
	{
		EmitErrorReport();
		FlushErrorState();
		is_found = false;
	}
	PG_END_TRY();
	return is_found ? expected_bytes : 0;
}

#define pgraft_area_bytes(name, function, expected_bytes) pgraft_confirm_area((name), (expected_bytes))
#else
#define pgraft_area_bytes(name, function, expected_bytes) function()
#endif

#endif							/* PGRAFT_COMPAT_H */
