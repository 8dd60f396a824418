/*
 * files.c
 *	  The files that belong to a slot: pgraft's mark, and the snapshot that decoding begins
 *	  with.
 *
 * The mark lies in the slot's own directory, so it is removed with the slot, and no backup
 * has it.
 *
 * Decoding begins at restart_lsn with a snapshot that PostgreSQL has saved there.  Without
 * that file it would build one from later WAL, and silently skip the transactions before.
 *
 * Threading: any process; a file is replaced as a whole.
 *
 * On failure: an error.
 */
#include "slots/slots.h"

#include <unistd.h>

#include "access/rewriteheap.h"
#include "common/file_perm.h"
#include "storage/fd.h"

#define MARK "pg_replslot/%s/pgraft"
#define MARK_TEXT "timeline %u fork %X/%X\n"
#define MARK_STREAMED "streamed %X/%X on %u\n"
#define MARK_CHECKED "checked\n"
#define SNAPSHOT "pg_logical/snapshots/%X-%X.snap"

static void
replace_file(const char *path, const char *bytes, size_t size)
{
	if (!pgraft_write_file(path, bytes, size, pg_file_create_mode))
		pgraft_raise_file_error("write file", path);
}

/* Returns false if the slot has no mark; *mark is all zeros then. */
bool
pgraft_read_mark(const char *slot, PgraftSlotMark *mark)
{
	char	   *path = psprintf(MARK, slot);
	StringInfoData text;
	const char *line;
	uint32		high;
	uint32		low;

	*mark = (PgraftSlotMark) {0};
	initStringInfo(&text);
	if (!pgraft_append_file(&text, path))
		return false;

	/* A damaged mark counts as the mark of a copy, because a copy is checked before it is used. */
	if (sscanf(text.data, MARK_TEXT, &mark->timeline, &high, &low) == 3)
		mark->fork_lsn = (uint64) high << 32 | low;
	else
		mark->timeline = 0;
	if ((line = strchr(text.data, '\n')) != NULL &&
		sscanf(line + 1, MARK_STREAMED, &high, &low, &mark->streamed_timeline) >= 2)
		mark->streamed_lsn = (uint64) high << 32 | low;
	mark->is_checked = strstr(text.data, MARK_CHECKED) != NULL;
	return true;
}

void
pgraft_write_mark(const char *slot, PgraftSlotMark mark)
{
	char	   *text = psprintf(MARK_TEXT, mark.timeline, LSN_FORMAT_ARGS(mark.fork_lsn));

	if (mark.streamed_lsn != 0)
		text = psprintf("%s" MARK_STREAMED "%s", text, LSN_FORMAT_ARGS(mark.streamed_lsn),
						mark.streamed_timeline, mark.is_checked ? MARK_CHECKED : "");
	replace_file(psprintf(MARK, slot), text, strlen(text));
	pg_atomic_fetch_add_u32(&pgraft_shared()->gate.standbys.slot_marks, 1);
}

List *
pgraft_list_marked(void)
{
	DIR		   *directory = AllocateDir("pg_replslot");
	struct dirent *entry;
	List	   *names = NIL;

	while ((entry = ReadDir(directory, "pg_replslot")) != NULL)
		if (strchr(entry->d_name, '.') == NULL && pgraft_exists(psprintf(MARK, entry->d_name)))
			names = lappend(names, pstrdup(entry->d_name));
	FreeDir(directory);
	return names;
}

/* Appends nothing if there is no snapshot, as for a new slot, which needs none. */
void
pgraft_append_snapshot(StringInfo message, XLogRecPtr lsn)
{
	(void) pgraft_append_file(message, psprintf(SNAPSHOT, LSN_FORMAT_ARGS(lsn)));
}

void
pgraft_write_snapshot(XLogRecPtr lsn, const char *bytes, size_t size)
{
	replace_file(psprintf(SNAPSHOT, LSN_FORMAT_ARGS(lsn)), bytes, size);
}

void
pgraft_remove_snapshot(XLogRecPtr lsn)
{
	(void) unlink(psprintf(SNAPSHOT, LSN_FORMAT_ARGS(lsn)));
}

/*
 * The position in a mapping file's name, at which a catalog was rewritten.  Decoding from an
 * earlier position needs that file.  Other names give an invalid position.
 */
XLogRecPtr
pgraft_lsn_of_mapping(const char *name)
{
	uint32		high;
	uint32		low;
	uint32		other;
	int			length = 0;

	(void) sscanf(name, LOGICAL_REWRITE_FORMAT "%n", &other, &other, &high, &low, &other, &other, &length);
	return length > 0 && name[length] == '\0' ? (uint64) high << 32 | low : InvalidXLogRecPtr;
}

XLogRecPtr
pgraft_find_newest_mapping(void)
{
	DIR		   *directory = AllocateDir(PGRAFT_MAPPINGS);
	struct dirent *entry;
	XLogRecPtr	newest = InvalidXLogRecPtr;

	while ((entry = ReadDir(directory, PGRAFT_MAPPINGS)) != NULL)
	{
		XLogRecPtr	lsn = pgraft_lsn_of_mapping(entry->d_name);

		newest = Max(newest, lsn);
	}
	FreeDir(directory);
	return newest;
}

/* PostgreSQL's state file of a slot ends with the slot's persistent data. */
static bool
is_logical_on_disk(const char *directory)
{
	ReplicationSlotPersistentData data = {0};
	StringInfo	state = makeStringInfo();

	if (pgraft_append_file(state, psprintf("%s/state", directory)) && state->len >= (int) sizeof(data))
		memcpy(&data, state->data + state->len - sizeof(data), sizeof(data));
	return PGRAFT_IS_LOGICAL(&data);
}

/*
 * The postmaster calls this.  At its start PostgreSQL removes slot directories that end in
 * ".tmp".
 */
void
pgraft_discard_slot(const char *name)
{
	char	   *path = psprintf("pg_replslot/%s", name);

	if (rename(path, psprintf("%s.tmp", path)) != 0)
		pgraft_raise_file_error("rename directory", path);
}

void
pgraft_discard_logical_copies(void)
{
	ListCell   *cell;

	foreach(cell, pgraft_list_marked())
		if (is_logical_on_disk(psprintf("pg_replslot/%s", (char *) lfirst(cell))))
			pgraft_discard_slot(lfirst(cell));
}
