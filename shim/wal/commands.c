/*
 * commands.c
 *	  Runs restore_command and archive_command inside scripts of pgraft's.
 *
 * Why it is hard: PostgreSQL has no hook for either command, and none that runs early in
 * the startup process or the archiver.  So the settings get variables of their own here,
 * which SHOW and every reload use, and the variables that PostgreSQL executes are derived
 * from them.  The scripts are in the environment, so that messages show little more than
 * the administrator's text.  A script gets %f and %p as $1 and $2, and the administrator's
 * commands as the functions "archive" and "restore".
 *
 * Threading: the postmaster installs it; the hooks run in every process that reloads.
 *
 * On failure: a command that would become too long runs as it is, with a warning.
 */
#include "wal/wal.h"

/* A %r that permits no cleanup. */
#define NO_RESTART_POINT "000000000000000000000000"

static char *restore_setting;
static char *archive_setting;
static int	archive_mode_setting;
static bool is_managed;

/*
 * A restore_command that fetches a file to PGRAFT_FETCHED.  Without a name, %f and %% stay
 * for the archiver to replace.
 */
void
pgraft_append_fetch(StringInfo text, const char *restore, const char *name)
{
	for (const char *c = restore; *c != '\0'; c++)
	{
		if (c[0] != '%' || c[1] == '\0')
			appendStringInfoChar(text, *c);
		else if (*++c == 'p' || *c == 'r')
			appendStringInfoString(text, *c == 'p' ? PGRAFT_FETCHED : NO_RESTART_POINT);
		else if (name != NULL && (*c == 'f' || *c == '%'))
			appendStringInfoString(text, *c == 'f' ? name : "%");
		else
			appendBinaryStringInfo(text, c - 1, 2);
	}
}

/* Before PostgreSQL 16 a command is cut off silently; no placeholder grows by more than 64. */
static bool
fits(const char *command)
{
	size_t		length = strlen(command);

	for (const char *c = strchr(command, '%'); c != NULL; c = strchr(c + 1, '%'))
		length += 64;
	return length < PGRAFT_LONGEST_COMMAND;
}

static void
replace(char **variable, const char *plain, bool is_wrapped, const char *wrapped)
{
	bool		is_wanted = is_wrapped && plain[0] != '\0';
	bool		is_too_long = is_wanted && !fits(wrapped);
	char	   *copy = strdup(is_wanted && !is_too_long ? wrapped : plain);

	if (copy == NULL)
		return;
	if (is_too_long && !IsUnderPostmaster)
		ereport(WARNING,
				(errmsg("pgraft: \"%s\" runs without pgraft's checks, because it is too long",
						variable == &XLogArchiveCommand ? "archive_command" : "restore_command"),
				 errdetail("After a failover, archiving can stop, or a standby can replay WAL that is not the cluster's."),
				 errhint("Put \"archive_command\" and \"restore_command\" into scripts.")));
	free(*variable);
	*variable = copy;
}

/* The line break ends a comment in the administrator's text. */
static void
derive_commands(const char *restore, const char *archive)
{
	StringInfoData text;

	initStringInfo(&text);
	appendStringInfo(&text, "restore() (:; %s\n); set -- %%f %%p; eval \"$PGRAFT_RESTORE\"", restore);
	replace(&recoveryRestoreCommand, restore, is_managed, text.data);

	resetStringInfo(&text);
	appendStringInfo(&text, "archive() (:; %s\n); ", archive);
	if (restore[0] != '\0')
	{
		appendStringInfoString(&text, "restore() (:; ");
		pgraft_append_fetch(&text, restore, NULL);
		appendStringInfoString(&text, "\n); ");
	}
	appendStringInfo(&text, "set -- %%f %%p %s; eval \"$PGRAFT_ARCHIVE\"", restore[0] != '\0' ? PGRAFT_FETCHED : "''");
	replace(&XLogArchiveCommand, archive, is_managed && archive_mode_setting == ARCHIVE_MODE_ON, text.data);
	pfree(text.data);
}

static void
assign_restore(const char *newval, void *extra)
{
	derive_commands(newval, archive_setting);
}

static void
assign_archive(const char *newval, void *extra)
{
	derive_commands(restore_setting, newval);
}

static void
assign_managed(bool newval, void *extra)
{
	is_managed = newval;
	derive_commands(restore_setting, archive_setting);
}

static const char *
show_archive(void)
{
	return XLogArchivingActive() ? archive_setting : "(disabled)";
}

static struct config_string *
take_over(const char *name, char **own, GucStringAssignHook assign)
{
	struct config_string *setting = (struct config_string *) pgraft_find_setting(name);

	*own = *setting->variable;
	*setting->variable = NULL;
	setting->variable = own;
	setting->assign_hook = assign;
	return setting;
}

/* As it is set; XLogArchiveMode may differ (unarchived_wal.c). */
ArchiveMode
pgraft_archive_mode(void)
{
	return (ArchiveMode) archive_mode_setting;
}

/*
 * In the postmaster, once the settings are known.
 */
void
pgraft_wrap_commands(void)
{
	if (setenv("PGRAFT_RESTORE", pgraft_restore_script, 1) != 0 ||
		setenv("PGRAFT_ARCHIVE", pgraft_archive_script, 1) != 0 ||
		setenv("PGRAFT_MEMBER_DIR", pgraft_data_dir_path(), 1) != 0)
		ereport(FATAL, (errmsg("pgraft: could not set an environment variable: %m")));
	archive_mode_setting = XLogArchiveMode;
	((struct config_enum *) pgraft_find_setting("archive_mode"))->variable = &archive_mode_setting;
	(void) take_over("restore_command", &restore_setting, assign_restore);
	take_over("archive_command", &archive_setting, assign_archive)->show_hook = show_archive;
	((struct config_bool *) pgraft_find_setting("pgraft.manage_replication"))->assign_hook = assign_managed;
	assign_managed(pgraft_manage_replication, NULL);
}
