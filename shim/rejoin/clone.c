/*
 * clone.c
 *	  A new copy of the primary's data, for when pg_rewind cannot help.
 *
 * The old data stays until the copy is complete, checked and in place; also what a
 * rewind that failed has left of it.  WAL and tablespaces that lie elsewhere are copied
 * beside the old ones (places.c).
 *
 * Threading: as programs.c.
 *
 * On failure: false, to be tried again; the unfinished copy is removed.
 */
#include "rejoin/rejoin.h"

#include "access/xlog_internal.h"

#define TABLESPACES \
	"SELECT oid, location FROM pg_catalog.pg_tablespace, pg_catalog.pg_tablespace_location(oid) location " \
	"WHERE pg_catalog.starts_with(location, '/')"

static const PgraftPlace *
find_place(const List *places, const char *link)
{
	ListCell   *cell;

	foreach(cell, places)
		if (strcmp(((PgraftPlace *) lfirst(cell))->link, link) == 0)
			return lfirst(cell);
	return NULL;
}

/* For one side of OLD=NEW.  The slash keeps a last backslash from hiding that sign. */
static char *
escaped(const char *path)
{
	StringInfo	text = makeStringInfo();

	for (; *path != '\0'; path++)
		appendStringInfo(text, "%s%c", *path == '=' ? "\\" : "", *path);
	appendStringInfoChar(text, '/');
	return text->data;
}

/*
 * Where this server has a tablespace already, the copy goes beside it; the others go
 * beside where the primary's are.  The new places are added to this server's.
 */
static bool
choose_places(const PgraftSource *source, List **places, List **arguments)
{
	const PgraftPlace *wal = find_place(*places, XLOGDIR);
	List	   *fields;
	char	   *next;

	if (!pgraft_query_source(source, TABLESPACES, &fields))
		return false;
	for (int i = 0; i + 1 < list_length(fields); i += 2)
	{
		const PgraftPlace *ours = find_place(*places, psprintf("pg_tblspc/%s", (char *) list_nth(fields, i)));
		const char *theirs = list_nth(fields, i + 1);

		if ((next = pgraft_new_place(ours != NULL ? ours->path : theirs, false, places)) == NULL)
			return false;
		*arguments = lappend(*arguments, psprintf("--tablespace-mapping=%s=%s", escaped(theirs), escaped(next)));
	}
	if (wal == NULL)
		return true;
	if ((next = pgraft_new_place(wal->path, true, places)) == NULL)
		return false;
	*arguments = lappend(*arguments, psprintf("--waldir=%s", next));
	return true;
}

/* pg_basebackup gives the files the permissions that they have on the primary. */
static bool
set_own_modes(void)
{
	List	   *places;
	ListCell   *cell;

	if (!pgraft_list_places(PGRAFT_COPY, &places))
		return false;
	foreach(cell, places)
		if (!pgraft_set_own_modes(((PgraftPlace *) lfirst(cell))->path))
			return false;
	return pgraft_set_own_modes(PGRAFT_COPY);
}

/* The new places are those without a link. */
static void
remove_copy(const List *places)
{
	ListCell   *cell;

	foreach(cell, places)
		if (((PgraftPlace *) lfirst(cell))->link[0] == '\0')
			(void) pgraft_empty_place(lfirst(cell));
	(void) pgraft_remove_tree(PGRAFT_COPY);
}

/* Beside a stub the old data is in OLD, or in COPY if the rewind was all but finished. */
static bool
make_room(void)
{
	const char *label = pgraft_read_text(PGRAFT_COPY "/backup_label");
	const char *old = pgraft_exists(PGRAFT_OLD) ? PGRAFT_OLD :
		label != NULL && strstr(label, PGRAFT_REWIND_LABEL) != NULL ? PGRAFT_COPY : NULL;

	if (pgraft_is_stub_data_dir() && old != NULL && !pgraft_exists(PGRAFT_ASIDE) &&
		!pgraft_rename(old, PGRAFT_ASIDE))
		return false;
	return pgraft_remove_tree(PGRAFT_COPY) && pgraft_remove_tree(PGRAFT_OLD);
}

/*
 * Makes the copy.
 */
bool
pgraft_clone(const PgraftSource *source)
{
	PgraftProgram backup = {.name = "pg_basebackup"};
	List	   *places;

	backup.arguments = list_make5("--no-sync", "--no-password", "--checkpoint=fast",
								  "--pgdata=" PGRAFT_COPY, "--label=" PGRAFT_CLONE_LABEL);
	backup.arguments = lappend(backup.arguments, psprintf("--dbname=%s", source->conninfo));
	if (!make_room() || !pgraft_list_places(".", &places) ||
		!choose_places(source, &places, &backup.arguments))
		return false;
	if (pgraft_run_on_source(source, &backup) && pgraft_check_new_data(PGRAFT_COPY, &source->identity) &&
		set_own_modes() && pgraft_seal_copy())
		return true;
	remove_copy(places);
	return false;
}
