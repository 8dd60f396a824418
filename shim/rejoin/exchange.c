/*
 * exchange.c
 *	  Puts other data into the data directory, which stays where it is.
 *
 * The directory may be a mount point, and holds what is this server's own: settings,
 * keys, logs, data_dir.  So the new data lies in a directory within, and its entries
 * change places with those of PostgreSQL's data, which end in another.  An entry that
 * both have is exchanged in one step, because a start must find a data directory at
 * every moment, or the server stays down.
 *
 * Before pg_rewind the data changes places with a stub: as much as a postmaster
 * needs to read its settings and load pgraft.  A server without pgraft refuses to
 * start on it.
 *
 * Why it is hard: after a crash one has to know which entries have changed places.  So
 * the inodes of the new ones are listed before the first does.
 *
 * Threading: as programs.c.
 *
 * On failure: as files.c, to be tried again; what was exchanged stays so.  A file system
 * that cannot exchange, such as NFS, leaves a moment without the entry.
 */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE				/* renameat2 */
#endif
#include "rejoin/rejoin.h"

#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>

#include "access/xlog_internal.h"

#define LIST "pgraft.exchange"

/* Often a link or a disk in memory, and nothing in it outlives a start. */
#define TEMPORARY_STATISTICS "pg_stat_tmp"

/*
 * Whether an entry of the data directory is PostgreSQL's data.  All others stay.
 */
bool
pgraft_is_data_entry(const char *name)
{
	static const char *const names[] = {
		"PG_VERSION", "backup_label", "backup_manifest", "base", "global", "pg_commit_ts",
		"pg_dynshmem", "pg_logical", "pg_multixact", "pg_notify", "pg_replslot", "pg_serial",
		"pg_snapshots", "pg_stat", "pg_subtrans", "pg_tblspc", "pg_twophase", "pg_wal", "pg_xact",
		"tablespace_map"
	};

	for (size_t i = 0; i < lengthof(names); i++)
		if (strcmp(name, names[i]) == 0)
			return true;
	return false;
}

/* Not by d_ino, which differs from st_ino on some file systems. */
static bool
list_entries(void)
{
	StringInfo	list = makeStringInfo();
	List	   *names;
	ListCell   *cell;

	if (!pgraft_list_directory(PGRAFT_COPY, &names))
		return false;
	foreach(cell, names)
	{
		char	   *name = lfirst(cell);
		char	   *path = psprintf(PGRAFT_COPY "/%s", name);
		struct stat st;

		if (!pgraft_is_data_entry(name))
			continue;
		if (lstat(path, &st) != 0)
			return pgraft_file_failed("stat", path);
		appendStringInfo(list, "%llu %s\n", (unsigned long long) st.st_ino, name);
	}
	return pgraft_write_text(LIST, list->data);
}

/*
 * To be called when the new data is complete.  After a power failure it must still be.
 */
bool
pgraft_seal_copy(void)
{
	List	   *places;
	ListCell   *cell;

	if (!pgraft_list_places(PGRAFT_COPY, &places))
		return false;
	foreach(cell, places)
		if (!pgraft_sync_file_system(((PgraftPlace *) lfirst(cell))->path))
			return false;
	return pgraft_sync_file_system(PGRAFT_COPY) && list_entries();
}

/* Puts one entry in its place, unless it is there; the old one goes into OLD. */
static bool
exchange(unsigned long long inode, const char *name)
{
	char	   *copied = psprintf(PGRAFT_COPY "/%s", name);
	char	   *old = psprintf(PGRAFT_OLD "/%s", name);
	struct stat present;

	if (lstat(name, &present) != 0)
		return errno == ENOENT ? pgraft_rename(copied, name) : pgraft_file_failed("stat", name);

	/* Release 1.1 listed more than the data. */
	if (!pgraft_exists(copied) || !pgraft_is_data_entry(name))
		return true;
	if ((unsigned long long) present.st_ino == inode ||
		renameat2(AT_FDCWD, copied, AT_FDCWD, name, RENAME_EXCHANGE) == 0)
		return pgraft_rename(copied, old);
	return pgraft_rename(name, old) && pgraft_rename(copied, name);
}

/* What only the old data had. */
static bool
move_rest(const char *list)
{
	List	   *names;
	ListCell   *cell;

	if (!pgraft_list_directory(".", &names))
		return false;
	foreach(cell, names)
	{
		const char *name = lfirst(cell);

		if (pgraft_is_data_entry(name) && strstr(list, psprintf(" %s\n", name)) == NULL &&
			!pgraft_rename(name, psprintf(PGRAFT_OLD "/%s", name)))
			return false;
	}
	return true;
}

/*
 * Puts the copy in place; what was there is in PGRAFT_OLD then.  Goes on with
 * it in whichever life of the postmaster this is.
 */
bool
pgraft_exchange(void)
{
	char	   *list = pgraft_read_text(LIST);
	char		name[MAXPGPATH];
	unsigned long long inode;
	int			length;

	if (list == NULL)
		return errno == ENOENT; /* all is done */
	if (!pgraft_make_directory(PGRAFT_OLD))
		return false;
	for (char *line = list; sscanf(line, "%llu %1023[^\n]%n", &inode, name, &length) == 2; line += length)
		if (!exchange(inode, name))
			return false;
	return move_rest(list) && pgraft_make_directory(TEMPORARY_STATISTICS) && pgraft_sync_file_system(".");
}

/*
 * Removes all but the data that is in place: the old after an exchange, or an unfinished
 * copy.  The links go last, because they show where the rest is.
 */
bool
pgraft_remove_leftovers(void)
{
	return pgraft_remove_tree(LIST) &&
		pgraft_empty_places(PGRAFT_OLD) && pgraft_remove_tree(PGRAFT_OLD) &&
		pgraft_remove_tree(PGRAFT_COPY) && pgraft_remove_tree(PGRAFT_ASIDE);
}

/*
 * Makes the stub, with the links of which a later copy reads where its parts go.
 */
bool
pgraft_create_stub_data_dir(void)
{
	List	   *places;
	ListCell   *cell;

	if (!pgraft_remove_tree(PGRAFT_COPY) || !pgraft_remove_tree(PGRAFT_OLD) ||
		!pgraft_list_places(".", &places) || !pgraft_make_directory(PGRAFT_COPY) ||
		!pgraft_make_directory(PGRAFT_COPY "/global") || !pgraft_make_directory(PGRAFT_COPY "/pg_tblspc") ||
		!pgraft_copy_small_file("PG_VERSION", PGRAFT_COPY "/PG_VERSION") ||
		!pgraft_copy_small_file(XLOG_CONTROL_FILE, PGRAFT_COPY "/" XLOG_CONTROL_FILE))
		return false;
	foreach(cell, places)
	{
		const PgraftPlace *place = lfirst(cell);

		if (!pgraft_set_link(psprintf(PGRAFT_COPY "/%s", place->link), place->target))
			return false;
	}
	return pgraft_seal_copy();
}

/*
 * Whether the data directory has a stub only.
 */
bool
pgraft_is_stub_data_dir(void)
{
	return !pgraft_exists("pg_xact");
}
