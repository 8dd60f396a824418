/*
 * places.c
 *	  The directories that pg_wal and the links of tablespaces lead to.
 *
 * The administrator chose them, and may keep anything else in them: dumps, lost+found,
 * the tablespace of another major version.  Only the entries that PostgreSQL makes there
 * are this server's, and only those are ever moved or removed.
 *
 * A copy goes into a directory "pgraft.NODE.N" there, beside the old data.  pg_rewind
 * would remove whatever the primary does not have, so while it runs this server's entries
 * are in a directory of their own, to which the link then leads.
 *
 * Threading: the postmaster, or the worker's main thread.
 *
 * On failure: as files.c.
 */
#include "rejoin/rejoin.h"

#include <unistd.h>

#include "access/xlog_internal.h"
#include "catalog/catversion.h"
#include "common/relpath.h"

#define MOST_COPIES 100

static bool
is_numbered(const char *name, const char *prefix)
{
	size_t		length = strlen(prefix);

	return strncmp(name, prefix, length) == 0 && name[length] != '\0' &&
		name[length + strspn(name + length, "0123456789")] == '\0';
}

static bool
is_wal_entry(const char *name)
{
	static const char *const others[] = {"archive_status", "summaries", "RECOVERYXLOG", "RECOVERYHISTORY"};
	int			end = 0;

	for (size_t i = 0; i < lengthof(others); i++)
		if (strcmp(name, others[i]) == 0)
			return true;
	(void) sscanf(name, "%*24[0-9A-F].%*8[0-9A-F].backup%n", &end);
	return IsXLogFileName(name) || IsPartialXLogFileName(name) || IsTLHistoryFileName(name) ||
		(end == XLOG_FNAME_LEN + sizeof(".00000000.backup") - 1 && name[end] == '\0') ||
		is_numbered(name, "xlogtemp.");
}

bool
pgraft_is_own_entry(const PgraftPlace *place, const char *name)
{
	return place->is_wal ? is_wal_entry(name) : strcmp(name, TABLESPACE_VERSION_DIRECTORY) == 0;
}

/* A relative link means what it would in the data directory, wherever it is at present. */
static bool
add_place(const char *directory, char *link, List **places)
{
	char	   *file = psprintf("%s/%s", directory, link);
	PgraftPlace *place = palloc0(sizeof(PgraftPlace));
	char		resolved[PATH_MAX];

	if (!pgraft_is_link(file))
		return true;
	place->link = link;
	place->is_wal = strcmp(link, XLOGDIR) == 0;
	place->target = pgraft_read_link(file);
	if (place->target == NULL)
		return false;
	if (is_absolute_path(place->target))
		place->path = pstrdup(place->target);
	else
	{
		place->path = psprintf("%s/%s%s", DataDir, place->is_wal ? "" : "pg_tblspc/", place->target);
		if (realpath(place->path, resolved) != NULL)
			place->path = pstrdup(resolved);
	}
	for (size_t end = strlen(place->path); end > 1 && place->path[end - 1] == '/'; end--)
		place->path[end - 1] = '\0';
	*places = lappend(*places, place);
	return true;
}

/*
 * A list of PgraftPlace for the data in a directory.
 */
bool
pgraft_list_places(const char *directory, List **places)
{
	List	   *oids;
	ListCell   *cell;
	bool		is_read = pgraft_list_directory(psprintf("%s/pg_tblspc", directory), &oids);

	*places = NIL;
	foreach(cell, oids)
		if (is_numbered(lfirst(cell), ""))
			is_read = is_read && add_place(directory, psprintf("pg_tblspc/%s", (char *) lfirst(cell)), places);
	return is_read && add_place(directory, XLOGDIR, places);
}

/* The directory that the administrator chose: the same, or the one above a copy's. */
static char *
chosen_directory(const char *path)
{
	const char *last = strrchr(path, '/');
	int			end = 0;

	(void) sscanf(last, "/pgraft.%*[0-9].%*[0-9]%n", &end);
	return end > 0 && last[end] == '\0' ? pnstrdup(path, last - path) : pstrdup(path);
}

/* WAL and a tablespace may share a place. */
static char *
isolation_of(const PgraftPlace *place)
{
	return psprintf("%s/pgraft.%d.rewind%s", place->path, pgraft_node_id, place->is_wal ? "_wal" : "");
}

/* With any_kind also as a place of the other kind. */
static bool
is_among(const PgraftPlace *place, const List *places, bool any_kind)
{
	ListCell   *cell;

	foreach(cell, places)
	{
		const PgraftPlace *other = lfirst(cell);

		if ((any_kind || other->is_wal == place->is_wal) && pgraft_is_same_file(other->path, place->path))
			return true;
	}
	return false;
}

/* Moves this server's entries to another directory, or with NULL removes them. */
static bool
move_entries(const PgraftPlace *place, const char *from, const char *to)
{
	List	   *names;
	ListCell   *cell;
	bool		is_done = pgraft_list_directory(from, &names);

	foreach(cell, names)
	{
		const char *name = lfirst(cell);
		char	   *path = psprintf("%s/%s", from, name);

		if (is_done && pgraft_is_own_entry(place, name))
			is_done = to == NULL ? pgraft_remove_tree(path) : pgraft_rename(path, psprintf("%s/%s", to, name));
	}
	return is_done;
}

/* A copy's directory goes too, unless somebody has put something in it. */
bool
pgraft_empty_place(const PgraftPlace *place)
{
	if (!move_entries(place, place->path, NULL) || !pgraft_remove_tree(isolation_of(place)))
		return false;
	if (strcmp(chosen_directory(place->path), place->path) != 0)
		(void) rmdir(place->path);
	return true;
}

/*
 * An empty place for a copy, beside one of this server or of the primary.  It is none of
 * those that are taken, and is added to them.  What a copy that was cut short has left is
 * removed.
 */
char *
pgraft_new_place(const char *beside, bool is_wal, List **taken)
{
	PgraftPlace *place = palloc0(sizeof(PgraftPlace));

	place->is_wal = is_wal;
	place->link = "";
	for (int number = 1; number <= MOST_COPIES; number++)
	{
		place->path = psprintf("%s/pgraft.%d.%d", chosen_directory(beside), pgraft_node_id, number);
		if (is_among(place, *taken, true))
			continue;
		if (!pgraft_empty_place(place))
			return NULL;
		if (!pgraft_exists(place->path))
		{
			*taken = lappend(*taken, place);
			return place->path;
		}
	}
	errno = EEXIST;
	(void) pgraft_file_failed("create directory", place->path);
	return NULL;
}

/*
 * Removes the WAL and tablespaces of data that is no longer needed, which is in a
 * directory; but not where the data directory has a link to the same place.
 */
bool
pgraft_empty_places(const char *directory)
{
	List	   *in_use;
	List	   *places;
	ListCell   *cell;

	if (!pgraft_list_places(".", &in_use) || !pgraft_list_places(directory, &places))
		return false;
	foreach(cell, places)
		if (!is_among(lfirst(cell), in_use, false) && !pgraft_empty_place(lfirst(cell)))
			return false;
	return true;
}

/*
 * Before pg_rewind, for the data that was set aside in a directory.
 */
bool
pgraft_isolate_places(const char *directory, const List *places)
{
	ListCell   *cell;

	foreach(cell, places)
	{
		const PgraftPlace *place = lfirst(cell);
		char	   *isolation = isolation_of(place);

		if (!pgraft_remove_tree(isolation) || !pgraft_make_directory(isolation) ||
			!move_entries(place, place->path, isolation) ||
			!pgraft_set_link(psprintf("%s/%s", directory, place->link), isolation))
			return false;
	}
	return true;
}

/*
 * After it.  It has removed the links of tablespaces that were dropped, and has brought
 * along what else the primary has in these places.
 */
bool
pgraft_restore_places(const char *directory, const List *places)
{
	ListCell   *cell;

	foreach(cell, places)
	{
		const PgraftPlace *place = lfirst(cell);
		char	   *link = psprintf("%s/%s", directory, place->link);
		char	   *isolation = isolation_of(place);

		if (!move_entries(place, isolation, place->path) ||
			(pgraft_is_link(link) && !pgraft_set_link(link, place->target)) ||
			!pgraft_remove_tree(isolation))
			return false;
	}
	return true;
}
