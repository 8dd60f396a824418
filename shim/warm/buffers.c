/*
 * buffers.c
 *	  Which pages in shared buffers are hot, and which buffers warming may take.
 *
 * Why it is hard: a read into full buffers turns PostgreSQL's clock until it finds a victim, and
 * a long run of reads would so evict every page, however often readers use it.  Using only free
 * buffers is no way out, because a standby soon has none.  So buffers whose usage count is 0 are
 * put on the free list first.  They keep their pages: PostgreSQL checks the count again when it
 * takes one from that list, and then evicts the page like any victim.
 *
 * PostgreSQL 19 has no such list.  But a round reads no more pages than there are unused buffers,
 * and so turns the clock at most once: a page that is in use loses one count, and stays.
 *
 * Threading: any process.  Tags are read without their lock, so that a scan slows no session.
 *
 * On failure: a tag that changes while it is read gives one wrong hint.
 */
#include "warm/warm.h"

#include "common/hashfn.h"
#include "compat_buffers.h"

/* A page with this usage count was used again after it had been read. */
#define REUSED 2

#define DIGEST_BUFFERS 16384

/* Once buffers are scarce, a page that was used only once is about to leave again. */
static uint32
least_hot_usage(void)
{
	uint32		clock_turns;

	(void) StrategySyncStart(&clock_turns, NULL);
	return clock_turns == 0 ? 1 : REUSED;
}

/*
 * Returns false for a page that is not warmed.  A standby has no unlogged pages, and every login
 * reads the shared catalogs.  The other forks are small, and may be torn on a sound server.
 */
static bool
read_tag(int id, uint32 least_usage, PgraftGroup *page)
{
	BufferDesc *buffer = GetBufferDescriptor(id);
	uint64		state = pgraft_buffer_state(buffer);
	BufferTag	tag = buffer->tag;
	uint32		offset = tag.blockNum % PGRAFT_GROUP_PAGES;

	*page = (PgraftGroup) {{PGRAFT_FILE_OF_TAG(tag), tag.blockNum - offset}, UINT64CONST(1) << offset};
	return (state & BM_VALID) && (state & BM_PERMANENT) && BUF_STATE_GET_USAGECOUNT(state) >= least_usage &&
		tag.forkNum == MAIN_FORKNUM && OidIsValid(page->key.database);
}

/* Adds the hot pages of a range of buffers to the table. */
void
pgraft_list_hot_buffers(HTAB *groups, int from, int to)
{
	uint32		least_usage = least_hot_usage();
	PgraftGroup page;

	for (int id = from; id < to; id++)
		if (read_tag(id, least_usage, &page))
		{
			bool		is_known;
			PgraftHotGroup *group = hash_search(groups, &page.key, HASH_ENTER, &is_known);

			group->hot.pages = page.pages | (is_known ? group->hot.pages : 0);
			CHECK_FOR_INTERRUPTS();
		}
}

/* The result changes with the hot pages.  A sample keeps its cost independent of the memory. */
uint32
pgraft_digest_hot_buffers(void)
{
	uint32		least_usage = least_hot_usage();
	uint32		digest = 0;
	PgraftGroup page;

	for (int id = 0; id < NBuffers; id += 1 + NBuffers / DIGEST_BUFFERS)
		if (read_tag(id, least_usage, &page))
			digest += hash_bytes((unsigned char *) &page, sizeof(page));
	return digest;
}

/* Moves a usage count one step, if that brings it closer to the goal in the given direction. */
static void
step_usage(int id, int step, int goal)
{
	BufferDesc *buffer = GetBufferDescriptor(id);
	uint64		state = LockBufHdr(buffer);
	bool		is_closer = (goal - (int) BUF_STATE_GET_USAGECOUNT(state)) * step > 0;

	pgraft_unlock_buffer(buffer, state, is_closer ? step * (int64) BUF_USAGECOUNT_ONE : 0);
}

/*
 * Takes the pages that this server has out of "missing", and counts them as used.  Their count
 * stays below that of a page which readers use all the time.
 */
void
pgraft_keep_hot_buffers(HTAB *groups)
{
	PgraftGroup page;
	PgraftHotGroup *group;

	for (int id = 0; id < NBuffers; id++)
		if (read_tag(id, 0, &page) && (group = hash_search(groups, &page.key, HASH_FIND, NULL)) != NULL &&
			(group->hot.pages & page.pages) != 0)
		{
			group->missing &= ~page.pages;
			step_usage(id, 1, REUSED);
		}
}

static bool
is_unused(BufferDesc *buffer)
{
	return (pgraft_buffer_state(buffer) & (BUF_REFCOUNT_MASK | BUF_USAGECOUNT_MASK)) == 0;
}

/* Tries to have so many unused buffers on the free list, and returns how many of them there are. */
int64
pgraft_free_unused_buffers(int64 wanted)
{
	int64		count = 0;

	for (int id = 0; id < NBuffers && count < wanted; id++)
		count += pgraft_is_on_free_list(GetBufferDescriptor(id)) && is_unused(GetBufferDescriptor(id));
	for (int id = 0; id < NBuffers && count < wanted; id++)
	{
		BufferDesc *buffer = GetBufferDescriptor(id);

		if (!pgraft_is_on_free_list(buffer) && is_unused(buffer))
		{
			StrategyFreeBuffer(buffer);
			count++;
		}
	}
	return count;
}

/* Lowers all usage counts as one turn of the clock does, but evicts nothing. */
void
pgraft_age_buffers(void)
{
	for (int id = 0; id < NBuffers; id++)
		step_usage(id, -1, 0);
}
