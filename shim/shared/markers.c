/*
 * markers.c
 *	  Reads and writes the files of marker_list.h.
 *
 * A server that has no part in a managed database must start whatever is wrong with data_dir,
 * because only its worker needs that.  So there a data_dir that cannot be searched has no markers.
 *
 * Threading and failure: as files.c.
 */
#include "shared/shared.h"

#include <sys/stat.h>
#include <unistd.h>

#include "common/file_perm.h"

typedef enum Place
{
	IN_DATA_DIR,				/* pgraft.data_dir: it describes the member */
	IN_PGDATA					/* it describes the data, and goes with a copy of it */
} Place;

static const struct
{
	Place		place;
	const char *name;
}			markers[] = {
#define PGRAFT_MARKER(constant, place, name, writer, reader, lifetime) {IN_##place, name},
#include "shared/marker_list.h"
#undef PGRAFT_MARKER
};

/* In the current memory context.  Every process of the server works in PGDATA. */
char *
pgraft_marker_path(PgraftMarker marker)
{
	const char *name = markers[marker].name;

	return markers[marker].place == IN_DATA_DIR ? pgraft_in_data_dir(name) : pstrdup(name);
}

static bool
is_ignored(const char *path)
{
	return !pgraft_manage_replication && !pgraft_has_role() && access(path, F_OK) != 0;
}

bool
pgraft_has_marker(PgraftMarker marker)
{
	char	   *path = pgraft_marker_path(marker);
	bool		exists = !is_ignored(path) && pgraft_exists(path);

	pfree(path);
	return exists;
}

/* Its text, in the current memory context; empty if there is no such file. */
char *
pgraft_read_marker(PgraftMarker marker)
{
	char	   *path = pgraft_marker_path(marker);

	return (is_ignored(path) ? NULL : pgraft_read_text(path)) ?: pstrdup("");
}

/* Those in data_dir are for the owner alone: one may have a password. */
bool
pgraft_write_marker(PgraftMarker marker, const char *text)
{
	return pgraft_write_file(pgraft_marker_path(marker), text, strlen(text),
							 markers[marker].place == IN_DATA_DIR ? PG_FILE_MODE_OWNER : pg_file_create_mode);
}

/* Every start decides this marker again, and flushing it would delay each change of the primary. */
static bool
is_unflushed(PgraftMarker marker)
{
	return marker == PGRAFT_MARKER_ARCHIVE_CLOSED;
}

/* Creates it empty, unless it exists. */
bool
pgraft_set_marker(PgraftMarker marker)
{
	char	   *path = pgraft_marker_path(marker);

	return is_unflushed(marker) ? pgraft_create_unflushed(path) : pgraft_create_empty(path);
}

bool
pgraft_remove_marker(PgraftMarker marker)
{
	char	   *path = pgraft_marker_path(marker);

	return is_ignored(path) || (is_unflushed(marker) ? pgraft_remove_unflushed(path) : pgraft_remove_file(path));
}
