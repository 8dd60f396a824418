/*
 * compat_buffers.h
 *	  The differences between PostgreSQL's versions in shared buffers, which only warming needs.
 *
 * Threading and failure: as in compat.h.
 */
#ifndef PGRAFT_COMPAT_BUFFERS_H
#define PGRAFT_COMPAT_BUFFERS_H

#include "compat.h"

#include "storage/buf_internals.h"

/* Since 19 a buffer's state has 64 bits, and others may change it while its header is locked. */
#if PG_VERSION_NUM >= 190000
#define pgraft_buffer_state(buffer) pg_atomic_read_u64(&(buffer)->state)
#define pgraft_unlock_buffer(buffer, locked, added) \
	((void) pg_atomic_fetch_add_u64(&(buffer)->state, (added)), UnlockBufHdr(buffer))
#else
#define pgraft_buffer_state(buffer) pg_atomic_read_u32(&(buffer)->state)
#define pgraft_unlock_buffer(buffer, locked, added) UnlockBufHdr((buffer), (uint32) ((locked) + (added)))
#endif

/* Since 19 there is no free list: the clock finds every unused buffer. */
#if PG_VERSION_NUM >= 190000
#define pgraft_is_on_free_list(buffer) true
#define StrategyFreeBuffer(buffer) ((void) 0)
#define have_free_buffer() true
#else
#define pgraft_is_on_free_list(buffer) ((buffer)->freeNext != FREENEXT_NOT_IN_LIST)
#endif

/* A buffer's database, tablespace and file, and a file's relation, have other names since 16. */
#if PG_VERSION_NUM >= 160000
#include "utils/relfilenumbermap.h"
#define PGRAFT_FILE_OF_TAG(tag) (tag).dbOid, (tag).spcOid, (tag).relNumber
#define pgraft_relation_of_file(tablespace, file) RelidByRelfilenumber(tablespace, file)
#else
#include "utils/relfilenodemap.h"
#define PGRAFT_FILE_OF_TAG(tag) (tag).rnode.dbNode, (tag).rnode.spcNode, (tag).rnode.relNode
#define pgraft_relation_of_file(tablespace, file) RelidByRelfilenode(tablespace, file)
#endif

/*
 * Reads blocks of the main fork into shared buffers; InvalidBlockNumber ends the array.  Since 17
 * neighbours are read together, also with direct I/O.  Before, the kernel is told of all at once.
 */
#if PG_VERSION_NUM >= 170000
#include "storage/read_stream.h"

static inline BlockNumber
pgraft_next_block(ReadStream *stream, void *cursor, void *unused)
{
	const BlockNumber **next = cursor;

	return **next == InvalidBlockNumber ? InvalidBlockNumber : *(*next)++;
}

static inline void
pgraft_read_blocks(Relation relation, const BlockNumber *blocks)
{
	ReadStream *stream = read_stream_begin_relation(READ_STREAM_MAINTENANCE | READ_STREAM_FULL, NULL, relation,
													MAIN_FORKNUM, pgraft_next_block, &blocks, 0);

	for (Buffer buffer; (buffer = read_stream_next_buffer(stream, NULL)) != InvalidBuffer;)
		ReleaseBuffer(buffer);
	read_stream_end(stream);
}
#else
#include "storage/bufmgr.h"

static inline void
pgraft_read_blocks(Relation relation, const BlockNumber *blocks)
{
	for (const BlockNumber *block = blocks; *block != InvalidBlockNumber; block++)
		(void) PrefetchBuffer(relation, MAIN_FORKNUM, *block);
	for (const BlockNumber *block = blocks; *block != InvalidBlockNumber; block++)
		ReleaseBuffer(ReadBuffer(relation, *block));
}
#endif

#endif							/* PGRAFT_COMPAT_BUFFERS_H */
