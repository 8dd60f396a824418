/*
 * layout.c
 *	  Finds links and mounts with which a server's data cannot be replaced.
 *
 * The old data is renamed and later removed.  A mount point cannot be renamed, and
 * whatever lies within the data goes with it.  Both must be known before anything moves.
 *
 * Threading: the worker's main thread before it plans a task, and the postmaster before
 * it begins one.
 *
 * On failure: what cannot be looked at is an obstacle too.
 */
#include "rejoin/rejoin.h"

#include <mntent.h>
#include <sys/stat.h>

#include "access/xlog_internal.h"

static char *
real_path(const char *path)
{
	char		resolved[PATH_MAX];

	return pstrdup(realpath(path, resolved) != NULL ? resolved : path);
}

/* The entry of a directory that a path is or lies in, both without links; "" = none. */
static char *
entry_of(const char *directory, const char *path)
{
	const char *rest = path_is_prefix_of_path(directory, path) ? path + strlen(directory) : "";

	rest += strspn(rest, "/");
	return pnstrdup(rest, strcspn(rest, "/"));
}

/* Whether a path without links is one that a rewind or a copy replaces, or lies in one. */
static bool
is_replaced(const char *path, const List *places)
{
	ListCell   *cell;

	foreach(cell, places)
	{
		const PgraftPlace *place = lfirst(cell);

		if (pgraft_is_own_entry(place, entry_of(real_path(place->path), path)))
			return true;
	}
	return pgraft_is_data_entry(entry_of(real_path("."), path));
}

/*
 * The first mount point among what is replaced; NULL = none.  A bind mount has the device
 * of what is around it, so the kernel's list is read.
 */
static const char *
find_mount(void)
{
	FILE	   *mounts = setmntent("/proc/self/mounts", "re");
	char	   *own = real_path(".");
	struct mntent *mount;
	const char *found = NULL;
	List	   *places;

	if (mounts == NULL)
		return NULL;
	(void) pgraft_list_places(".", &places);
	while (found == NULL && (mount = getmntent(mounts)) != NULL)
		if (is_replaced(mount->mnt_dir, places))
			found = pstrdup(mount->mnt_dir + (path_is_prefix_of_path(own, mount->mnt_dir) ? strlen(own) + 1 : 0));
	endmntent(mounts);
	return found;
}

/* PostgreSQL's programs copy and rewind no other. */
static const char *
find_unknown_link(const List *names)
{
	ListCell   *cell;

	foreach(cell, names)
	{
		const char *name = lfirst(cell);

		if (pgraft_is_data_entry(name) && strcmp(name, XLOGDIR) != 0 && pgraft_is_link(name))
			return name;
	}
	return NULL;
}

/*
 * Why this server's data cannot be replaced, and what to do; NULL = it can.
 */
char *
pgraft_check_layout(void)
{
	const char *found;
	List	   *names;
	List	   *places;
	ListCell   *cell;

	if (!pgraft_list_directory(".", &names) || !pgraft_list_places(".", &places))
		return psprintf("the data directory cannot be read: %m");
	if ((found = find_mount()) != NULL)
		return psprintf("%s in the data directory is a mount point, so the data cannot be replaced; make it a link to a directory on that disk",
						found);
	if ((found = find_unknown_link(names)) != NULL)
		return psprintf("%s in the data directory is a link, so the data cannot be replaced; only pg_wal and tablespaces may lie elsewhere",
						found);
	if (is_replaced(real_path(pgraft_data_dir_path()), places))
		return "pgraft.data_dir lies in one of PostgreSQL's own directories, so the data cannot be replaced; move it";
	foreach(cell, places)
	{
		const PgraftPlace *place = lfirst(cell);

		if (is_replaced(real_path(place->path), places))
			return psprintf("%s leads into one of PostgreSQL's own directories, so the data cannot be replaced; move %s",
							place->link, place->path);
	}
	return NULL;
}
