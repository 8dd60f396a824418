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
 * Before pg_rewind the data changes places with a shell: as much as a postmaster
 * needs to read its settings and load pgraft.  A server without pgraft refuses to
 * start on it.
 *
 * Why it is hard: after a crash one has to know which entries have changed places.  So
 * the inodes of the new ones are listed before the first does.
 *
 * Threading: as programs.c.
 *
 * On failure: false, to be tried again; what was exchanged stays so.  A file system
 * that cannot exchange, such as NFS, leaves a moment without the entry.
 */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE				/* renameat2 */
#endif
#include "rejoin/rejoin.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "storage/fd.h"

#define LIST "pgraft.exchange"
#define MOST_ENTRIES 256

bool
pgraft_remove_tree(const char *path)
{
	char	   *argv[] = {"/bin/rm", "-rf", "--", pstrdup(path), NULL};

	return pgraft_run_program(argv);
}

/* Without settings, and the logs that PostgreSQL 9 kept in pg_log. */
static bool
is_data(const char *name)
{
	static const char *const others[] = {
		"PG_VERSION", "base", "global", "backup_label", "tablespace_map", "backup_manifest"
	};

	for (size_t i = 0; i < lengthof(others); i++)
		if (strcmp(name, others[i]) == 0)
			return true;
	return strncmp(name, "pg_", 3) == 0 && strchr(name, '.') == NULL && strcmp(name, "pg_log") != 0;
}

/* Complete, or not there. */
static bool
list_entries(void)
{
	FILE	   *list = fopen(LIST ".new", "w");
	DIR		   *dir = opendir(PGRAFT_COPY);
	struct dirent *entry;
	bool		is_written;

	if (list == NULL || dir == NULL)
		return false;
	while ((entry = readdir(dir)) != NULL)
		if (is_data(entry->d_name))
			fprintf(list, "%llu %s\n", (unsigned long long) entry->d_ino, entry->d_name);
	closedir(dir);
	is_written = fflush(list) == 0 && pg_fsync(fileno(list)) == 0;
	return fclose(list) == 0 && is_written && durable_rename(LIST ".new", LIST, LOG) == 0;
}

/*
 * To be called when the new data is complete.  After a power failure it must still be.
 */
bool
pgraft_seal_copy(void)
{
	sync();
	return list_entries();
}

/* Puts one entry in its place, unless it is there; the old one goes into OLD. */
static bool
exchange(unsigned long long inode, const char *name)
{
	char	   *copied = psprintf(PGRAFT_COPY "/%s", name);
	char	   *old = psprintf(PGRAFT_OLD "/%s", name);
	struct stat present;
	bool		has_present = lstat(name, &present) == 0;

	if (!has_present)
		return rename(copied, name) == 0;
	if ((unsigned long long) present.st_ino != inode &&
		renameat2(AT_FDCWD, copied, AT_FDCWD, name, RENAME_EXCHANGE) != 0 &&
		(rename(name, old) != 0 || rename(copied, name) != 0))
		return false;
	return rename(copied, old) == 0 || errno == ENOENT;
}

/* What only the old data had. */
static bool
move_rest(char *const names[], int count)
{
	DIR		   *dir = opendir(".");
	struct dirent *entry;
	bool		is_moved = dir != NULL;

	while (is_moved && (entry = readdir(dir)) != NULL)
	{
		bool		is_new = !is_data(entry->d_name);

		for (int i = 0; i < count && !is_new; i++)
			is_new = strcmp(names[i], entry->d_name) == 0;
		if (!is_new)
			is_moved = rename(entry->d_name, psprintf(PGRAFT_OLD "/%s", entry->d_name)) == 0;
	}
	if (dir != NULL)
		closedir(dir);
	return is_moved;
}

/*
 * Puts the copy in place; what was there is in PGRAFT_OLD then.  Goes on with
 * it in whichever life of the postmaster this is.
 */
bool
pgraft_exchange(void)
{
	FILE	   *list = fopen(LIST, "r");
	char		name[MAXPGPATH];
	char	   *names[MOST_ENTRIES];
	unsigned long long inode;
	int			count = 0;
	bool		is_done = list != NULL && (mkdir(PGRAFT_OLD, 0700) == 0 || errno == EEXIST);

	while (is_done && count < MOST_ENTRIES && fscanf(list, "%llu %1023[^\n]", &inode, name) == 2)
	{
		names[count++] = pstrdup(name);
		is_done = exchange(inode, name);
	}
	if (list == NULL && errno == ENOENT)
		return true;			/* all is done */
	if (list != NULL)
		fclose(list);
	if (is_done && move_rest(names, count))
		return true;
	ereport(LOG, (errmsg("pgraft: could not replace the contents of the data directory: %m")));
	return false;
}

/*
 * The first entry that cannot be moved, because it is another file system; NULL = none.
 */
const char *
pgraft_find_mount(void)
{
	DIR		   *dir = opendir(".");
	struct dirent *entry;
	struct stat own;
	struct stat st;
	const char *found = NULL;

	while (dir != NULL && found == NULL && stat(".", &own) == 0 && (entry = readdir(dir)) != NULL)
		if (is_data(entry->d_name) && lstat(entry->d_name, &st) == 0 && st.st_dev != own.st_dev)
			found = pstrdup(entry->d_name);
	if (dir != NULL)
		closedir(dir);
	return found;
}

/*
 * Makes the shell, with the links of which a later copy reads where its parts go.
 */
bool
pgraft_create_stub_data_dir(void)
{
	char	   *argv[] = {
		"/bin/sh", "-ec",
		"mkdir -m 700 " PGRAFT_COPY " " PGRAFT_COPY "/global;"
		"cp -a PG_VERSION pg_tblspc " PGRAFT_COPY ";"
		"cp -a global/pg_control " PGRAFT_COPY "/global;"
		"if [ -L pg_wal ]; then cp -a pg_wal " PGRAFT_COPY "; fi",
		NULL
	};

	(void) unlink(pgraft_in_data_dir(PGRAFT_USED));
	return pgraft_remove_tree(PGRAFT_COPY) && pgraft_remove_tree(PGRAFT_OLD) &&
		pgraft_run_program(argv) && pgraft_seal_copy();
}

/*
 * Whether the data directory has a shell only.
 */
bool
pgraft_is_stub_data_dir(void)
{
	return access("pg_xact", F_OK) != 0;
}

/*
 * To be called when nothing is left to be put in place.
 */
bool
pgraft_forget_exchange(void)
{
	return unlink(LIST) == 0 || errno == ENOENT;
}

/*
 * What was set aside is the copy now.
 */
bool
pgraft_take_back(void)
{
	return pgraft_remove_tree(PGRAFT_COPY) && rename(PGRAFT_OLD, PGRAFT_COPY) == 0 &&
		pgraft_seal_copy();
}
