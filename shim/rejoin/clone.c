/*
 * clone.c
 *	  A new copy of the primary's data, for when pg_rewind cannot help.
 *
 * The old data stays until the copy is complete.  WAL and tablespaces that lie
 * elsewhere are copied into a directory of their own there, "pgraft.NODE.1" or
 * "pgraft.NODE.2", whichever is not in use; the list of what to empty when the copy is in place is in
 * data_dir.
 *
 * Threading: as programs.c.
 *
 * On failure: false, to be tried again.
 */
#include "rejoin/rejoin.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "storage/fd.h"

#define TABLESPACES "pgraft.tablespaces"
#define MOST_PLACES 256

/* Arguments for pg_basebackup, and what to remove when it is done. */
typedef struct Places
{
	char	   *argv[2 * MOST_PLACES + 32];
	int			argc;
	char	   *used[MOST_PLACES];	/* as they were */
	int			used_count;
} Places;

static char *
read_link(const char *path)
{
	char		target[MAXPGPATH];
	ssize_t		length = readlink(path, target, sizeof(target) - 1);

	if (length <= 0)
		return NULL;
	target[length] = '\0';
	return pstrdup(target);
}

/*
 * Where to copy to, beside what a link leads to now: its first place is what the
 * administrator chose, the others are below it.
 */
static char *
next_place(const char *used, char **chosen)
{
	char	   *first = psprintf("/pgraft.%d.1", pgraft_node_id);
	char	   *second = psprintf("/pgraft.%d.2", pgraft_node_id);
	const char *last = strrchr(used, '/');
	int			node_id;
	int			turn;
	bool		is_ours = last != NULL && sscanf(last, "/pgraft.%d.%d", &node_id, &turn) == 2;

	*chosen = is_ours ? pnstrdup(used, last - used) : pstrdup(used);
	return psprintf("%s%s", *chosen, is_ours && strcmp(last, first) == 0 ? second : first);
}

static void
add_option(Places *places, const char *option, char *value)
{
	places->argv[places->argc++] = pstrdup(option);
	places->argv[places->argc++] = value;
}

/* The next place, without what a copy that was cut short has left there. */
static char *
clear_place(const char *used)
{
	char	   *chosen;
	char	   *next = next_place(used, &chosen);

	(void) pgraft_remove_tree(next);
	return next;
}

/* Where to copy what a link leads to now. */
static char *
replace_place(Places *places, char *used)
{
	places->used[places->used_count++] = used;
	return clear_place(used);
}

/*
 * Asks the primary for its tablespaces, as "OID LOCATION" a line.  Where this server has
 * one of them already, the copy goes beside it; the others go below where the primary's
 * are.
 */
static bool
find_tablespaces(const char *source, Places *places)
{
	char	   *argv[] = {
		pgraft_program("psql"), "--no-psqlrc", "--tuples-only", "--no-align", "--field-separator= ",
		"--output=" TABLESPACES, "--dbname", psprintf("%s dbname=postgres", source), "--command",
		"SELECT oid, pg_tablespace_location(oid) FROM pg_tablespace WHERE pg_tablespace_location(oid) LIKE '/%'",
		NULL
	};
	FILE	   *list = pgraft_run_program(argv) ? fopen(TABLESPACES, "r") : NULL;
	unsigned int oid;
	char		theirs[MAXPGPATH];

	if (list == NULL)
		return false;
	while (places->used_count < MOST_PLACES && fscanf(list, "%u %1023[^\n]", &oid, theirs) == 2)
	{
		char	   *ours = read_link(psprintf("pg_tblspc/%u", oid));

		char	   *next = ours != NULL ? replace_place(places, ours) : clear_place(theirs);

		add_option(places, "--tablespace-mapping", psprintf("%s=%s", theirs, next));
	}
	fclose(list);
	return unlink(TABLESPACES) == 0;
}

static bool
copy_primary(const char *source, Places *places)
{
	char	   *wal = read_link("pg_wal");

	places->argv[places->argc++] = pgraft_program("pg_basebackup");
	places->argv[places->argc++] = "--no-sync";
	add_option(places, "--pgdata", PGRAFT_COPY);
	add_option(places, "--checkpoint", "fast");
	add_option(places, "--label", PGRAFT_CLONE_LABEL);
	add_option(places, "--dbname", pstrdup(source));
	if (!pgraft_remove_tree(PGRAFT_COPY) || !pgraft_remove_tree(PGRAFT_OLD) ||
		!find_tablespaces(source, places))
		return false;
	if (wal != NULL)
		add_option(places, "--waldir", replace_place(places, wal));
	places->argv[places->argc] = NULL;
	return pgraft_run_program(places->argv);
}

/* Outlives a crash, like the task. */
static bool
list_used(const Places *places)
{
	FILE	   *list = fopen(pgraft_in_data_dir(PGRAFT_USED), "w");
	bool		is_written;

	if (list == NULL)
		return false;
	for (int i = 0; i < places->used_count; i++)
		fprintf(list, "%s\n", places->used[i]);
	is_written = fflush(list) == 0 && pg_fsync(fileno(list)) == 0;
	return fclose(list) == 0 && is_written;
}

/* Of a place that the administrator chose only what PostgreSQL had there. */
static bool
empty_place(const char *used)
{
	char	   *chosen;
	char	   *argv[] = {
		"/bin/sh", "-c",
		"cd -- \"$0\" && rm -rf -- PG_[0-9]* archive_status summaries "
		"[0-9A-F][0-9A-F][0-9A-F][0-9A-F][0-9A-F][0-9A-F][0-9A-F][0-9A-F]*",
		pstrdup(used), NULL
	};

	(void) next_place(used, &chosen);
	return strcmp(chosen, used) != 0 ? pgraft_remove_tree(used) : pgraft_run_program(argv);
}

/*
 * Makes the copy.
 */
bool
pgraft_clone(const char *source)
{
	Places	   *places = palloc0(sizeof(Places));

	return copy_primary(source, places) && list_used(places) && pgraft_seal_copy();
}

/*
 * Removes what the new data has replaced, once that is in place.
 */
bool
pgraft_remove_old(void)
{
	FILE	   *list = fopen(pgraft_in_data_dir(PGRAFT_USED), "r");
	char		used[MAXPGPATH];
	bool		is_clean = true;

	while (list != NULL && fscanf(list, "%1023[^\n]\n", used) == 1)
		is_clean = empty_place(used) && is_clean;
	if (list != NULL)
		fclose(list);
	return pgraft_remove_tree(PGRAFT_COPY) && pgraft_remove_tree(PGRAFT_OLD) && is_clean &&
		(unlink(pgraft_in_data_dir(PGRAFT_USED)) == 0 || errno == ENOENT) && pgraft_forget_exchange();
}
