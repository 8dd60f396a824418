/*
 * loader.c
 *	  The background worker that reads some missing pages of one database into shared buffers.
 *
 * Why it is hard: replay may drop, rewrite or truncate a relation at any time, and a buffer that
 * is left beyond a file's end would make replay fail later.  Only the relation's lock prevents
 * that, but replay waits for whoever holds it.  So each group of pages has a transaction of its
 * own, which does not wait for the lock and has no snapshot while it reads.  The loader holds
 * nothing while it pauses.
 *
 * Threading: that worker, while its warmer waits.
 *
 * On failure: the group is left out, and the error becomes the note.
 */
#include "warm/warm.h"

#include "access/relation.h"
#include "access/xact.h"
#include "compat_buffers.h"
#include "postmaster/interrupt.h"
#include "storage/lmgr.h"
#include "utils/rel.h"
#include "utils/snapmgr.h"

#define MILLISECOND_NS 1000000

/* The loader reads for at most one in so many parts of the time, which spares a slow disk. */
#define TIME_PARTS 4

#define LONGEST_PAUSE_MS 1000

PGDLLEXPORT void pgraft_loader_main(Datum arg);

/* Returns NULL if the file belongs to no relation any more, or replay has locked that. */
static Relation
try_open(const PgraftGroupKey *key)
{
	Oid			id = pgraft_relation_of_file(key->tablespace, key->file);

	if (!OidIsValid(id))
		return NULL;
	if (!ConditionalLockRelationOid(id, AccessShareLock))
	{
		pgraft_note_warming("some hot pages belong to a relation that is locked");
		pgraft_warm->state.is_unfinished = true;
		return NULL;
	}
	return pgraft_relation_of_file(key->tablespace, key->file) == id ? try_relation_open(id, NoLock) : NULL;
}

/* Returns how many of the pages exist. */
static int
read_pages(Relation relation, const PgraftGroup *group)
{
	BlockNumber blocks[PGRAFT_GROUP_PAGES + 1];
	uint64		size = RelationIsPermanent(relation) && RELKIND_HAS_STORAGE(relation->rd_rel->relkind) ?
		smgrnblocks(RelationGetSmgr(relation), MAIN_FORKNUM) : 0;
	int			count = 0;

	for (uint64 i = 0; i < PGRAFT_GROUP_PAGES && group->key.first + i < size; i++)
		if (group->pages >> i & 1)
			blocks[count++] = (BlockNumber) (group->key.first + i);
	blocks[count] = InvalidBlockNumber;
	pgraft_read_blocks(relation, blocks);
	return count;
}

/* Pauses of less than a millisecond add up. */
static void
pause_after(int pages, int64 taken_ns)
{
	static int64 owed_ns = 0;
	int64		allowed_ns = (int64) pages * BLCKSZ * 1000 * MILLISECOND_NS / ((int64) pgraft_warm_rate_mb << 20);

	owed_ns += Max(allowed_ns, TIME_PARTS * taken_ns) - taken_ns;
	while (owed_ns >= MILLISECOND_NS && pgraft_may_continue_warming())
	{
		int64		begun_ns = pgraft_now_ns();

		(void) WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH,
						 (long) Min(owed_ns / MILLISECOND_NS, LONGEST_PAUSE_MS), PG_WAIT_EXTENSION);
		ResetLatch(MyLatch);
		CHECK_FOR_INTERRUPTS();
		owed_ns -= pgraft_now_ns() - begun_ns;
	}
}

static void
load_group(void *argument)
{
	const PgraftGroup *group = argument;
	int64		begun_ns = pgraft_now_ns();
	int			pages = 0;
	Relation	relation;

	SetCurrentStatementStartTimestamp();
	StartTransactionCommand();
	if ((relation = try_open(&group->key)) != NULL)
	{
		InvalidateCatalogSnapshot();
		pages = read_pages(relation, group);
		relation_close(relation, NoLock);
	}
	CommitTransactionCommand();
	SpinLockAcquire(&pgraft_warm->lock);
	pgraft_warm->state.warm_pages += pages;
	SpinLockRelease(&pgraft_warm->lock);
	CHECK_FOR_INTERRUPTS();
	if (!pgraft_is_warming_hurried())
		pause_after(pages, pgraft_now_ns() - begun_ns);
}

void
pgraft_loader_main(Datum arg)
{
	pqsignal(SIGTERM, SignalHandlerForShutdownRequest);
	pqsignal(SIGHUP, SignalHandlerForConfigReload);
	BackgroundWorkerUnblockSignals();

	/* Replay may have locked a catalog.  And a damaged page must not get into memory unasked. */
	SetConfigOption("lock_timeout", "10ms", PGC_SUSET, PGC_S_OVERRIDE);
	SetConfigOption("zero_damaged_pages", "off", PGC_SUSET, PGC_S_OVERRIDE);
	SetConfigOption("ignore_checksum_failure", "off", PGC_SUSET, PGC_S_OVERRIDE);
	BackgroundWorkerInitializeConnectionByOid(pgraft_warm->groups[0].key.database, InvalidOid, BGWORKER_BYPASS_ALLOWCONN);

	/* Replay and readers take from the free list too, so it can be empty early. */
	for (int i = 0; i < pgraft_warm->group_count && have_free_buffer() && pgraft_may_continue_warming(); i++)
	{
		ErrorData  *error = pgraft_attempt(load_group, &pgraft_warm->groups[i]);

		if (error == NULL)
			continue;
		AbortOutOfAnyTransaction();
		pgraft_note_warming(error->message);
		pgraft_warm->state.is_unfinished |= error->sqlerrcode != ERRCODE_DATA_CORRUPTED;
	}
	pgraft_warm->state.is_unfinished |= !have_free_buffer();
	pgraft_warm->is_loaded = true;
	proc_exit(0);
}
