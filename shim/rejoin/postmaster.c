/*
 * postmaster.c
 *	  Replaces the postmaster by a new one in the same process, so that systemd, a
 *	  container or pg_ctl see no change.
 *
 * Why it is hard: PostgreSQL has changed its directory since it was started, so each
 * relative path in its command line and environment would now mean something else.
 *
 * Threading: the postmaster, without children and with signals blocked.  They stay
 * pending, and the new postmaster gets them.
 *
 * On failure: the server ends.
 */
#include "rejoin/rejoin.h"

#include <fcntl.h>
#include <unistd.h>

#include "common/file_perm.h"
#include "libpq/hba.h"
#include "postmaster/syslogger.h"

#define CORRECTION_PAUSE_S 5

#define COMMAND_LINE "/proc/self/cmdline"

/* These options of the program postgres take a value. */
#define OPTIONS_WITH_VALUE "BCcDdfhkNoprStW-"

static bool is_kept = false;

/*
 * The settings of this postmaster's command line as options for another server, in
 * whichever way they were written.
 */
List *
pgraft_command_line_settings(void)
{
	List	   *options = NIL;
	int			count;
	struct config_generic **settings = pgraft_all_settings(&count);

	for (int i = 0; i < count; i++)
	{
		const char *name = settings[i]->name;

		/* That setting is left out, because it shows a masked text instead of its value. */
		if (settings[i]->source == PGC_S_ARGV && strcmp(name, "pgraft.replication_conninfo") != 0)
			options = lappend(options, psprintf("--%s=%s", name, GetConfigOption(name, false, false)));
	}
	return options;
}

/* The kernel still has the words that this process was started with. */
static List *
read_command_line(void)
{
	int			fd = open(COMMAND_LINE, O_RDONLY | O_CLOEXEC);
	List	   *words = NIL;
	StringInfoData all;

	initStringInfo(&all);
	if (fd < 0 || !pgraft_read_rest(fd, &all))
		ereport(FATAL, (errcode_for_file_access(), errmsg("pgraft: could not read file \"%s\": %m", COMMAND_LINE)));
	close(fd);
	for (char *word = all.data; word < all.data + all.len; word += strlen(word) + 1)
		words = lappend(words, word);
	return words;
}

/*
 * The directory that -D or PGDATA has named: the data directory, or one that has only the
 * settings.
 */
static char *
settings_directory(void)
{
	char	   *beside = pstrdup(ConfigFileName);
	bool		is_default = strcmp(strrchr(beside, '/'), "/postgresql.conf") == 0;

	get_parent_directory(beside);
	return is_default && path_is_prefix_of_path(beside, HbaFileName) ? beside : DataDir;
}

/* Returns the value of an option, with a relative path made absolute. */
static char *
absolute_value(char option, char *value)
{
	static const char *const paths[] = {"config_file", "data_directory", "hba_file", "ident_file", "hosts_file"};
	char	   *name;
	char	   *path;

	if (option == 'D')
		return is_absolute_path(value) ? value : settings_directory();
	if (option != 'c' && option != '-')
		return value;
	ParseLongOption(value, &name, &path);
	for (size_t i = 0; i < lengthof(paths) && path != NULL; i++)
		if (pg_strcasecmp(name, paths[i]) == 0 && !is_absolute_path(path))
			return psprintf("%s=%s", name, GetConfigOption(name, false, false));
	return value;
}

/*
 * Returns the command line with absolute paths, and makes PGDATA absolute too.  An option's
 * value may be attached to it, or be the next word.
 */
static List *
make_paths_absolute(void)
{
	List	   *words = read_command_line();
	const char *directory = getenv("PGDATA");

	if (directory != NULL && !is_absolute_path(directory))
		(void) setenv("PGDATA", settings_directory(), 1);
	for (int i = 1; i < list_length(words); i++)
	{
		char	   *word = list_nth(words, i);
		char	   *option = word[0] == '-' ? strpbrk(word + 1, OPTIONS_WITH_VALUE) : NULL;

		if (option != NULL && option[1] != '\0')
			lfirst(list_nth_cell(words, i)) = psprintf("%.*s%s", (int) (option + 1 - word), word,
													   absolute_value(*option, option + 1));
		else if (option != NULL && ++i < list_length(words))
			lfirst(list_nth_cell(words, i)) = absolute_value(*option, list_nth(words, i));
	}
	return words;
}

/* The arguments with which another postmaster of this server can be started. */
List *
pgraft_own_arguments(void)
{
	return list_delete_first(make_paths_absolute());
}

/*
 * Whether a new postmaster would start.  A running one survives a mistyped line in its
 * settings or in pg_hba.conf, but a new one does not.
 */
bool
pgraft_settings_allow_start(void)
{
	PgraftProgram check = {.name = "postgres", .output = makeStringInfo(), .must_finish = true};

	/* Asking for pgraft's setting also fails if it has vanished from the files. */
	check.arguments = lappend(pgraft_own_arguments(), pgraft_manage_replication ? "-Cpgraft.manage_replication" : "-Cport");
	is_kept = !pgraft_run_program(&check) || !load_hba();
	return !is_kept;
}

/*
 * Waits for a correction, when only a new postmaster can continue.  In the log, the purpose
 * follows the words "waits to".
 */
void
pgraft_await_correct_settings(const char *purpose)
{
	while (!pgraft_settings_allow_start())
	{
		ereport(LOG,
				(errmsg("pgraft: this server waits to %s, because it could not start with its configuration", purpose),
				 errhint("Correct the error above. The server then starts automatically.")));
		pgraft_pause(CORRECTION_PAUSE_S);
	}
}

/* Whether this postmaster was not replaced at a restart, because its configuration had an error. */
bool
pgraft_is_postmaster_kept(void)
{
	return is_kept;
}

/*
 * Without this, the new postmaster would inherit open files, before 16 even the listening
 * sockets.
 */
static void
close_files_on_exec(void)
{
	List	   *numbers;
	ListCell   *cell;

	(void) pgraft_list_directory("/proc/self/fd", &numbers);
	foreach(cell, numbers)
		if (atoi(lfirst(cell)) > STDERR_FILENO)
			(void) fcntl(atoi(lfirst(cell)), F_SETFD, FD_CLOEXEC);
}

/* The new postmaster accepts the old postmaster.pid, because that has its own process id. */
void
pgraft_replace_postmaster(void)
{
	List	   *words = make_paths_absolute();
	char	  **argv = palloc0((list_length(words) + 1) * sizeof(char *));
	ListCell   *cell;

	foreach(cell, words)
		argv[foreach_current_index(cell)] = lfirst(cell);

	/* stderr is a pipe to the old logger, which would stay alive as long as the pipe is open. */
	if (Logging_collector)
	{
		int			fd = open(pgraft_marker_path(PGRAFT_MARKER_REJOIN_LOG), O_WRONLY | O_CREAT | O_APPEND, pg_file_create_mode);

		(void) dup2(fd, STDOUT_FILENO);
		(void) dup2(fd, STDERR_FILENO);
	}
	close_files_on_exec();
	execv(my_exec_path, argv);
	ereport(FATAL, (errmsg("pgraft: could not execute \"%s\": %m", my_exec_path)));
	pg_unreachable();
}
