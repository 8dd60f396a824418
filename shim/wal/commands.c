/*
 * commands.c
 *	  Runs restore_command and archive_command through restore.sh and archive.sh.
 *
 * Why it is hard: PostgreSQL has no hook for either command, and none that runs early in
 * the startup process or the archiver.  So the settings get variables of their own here,
 * which SHOW and every reload use, and the variables that PostgreSQL executes are derived
 * from them.  The scripts are in the environment, so that messages show little more than
 * the administrator's text.  That text is a quoted argument of the script, which gives it a
 * shell of its own.  PostgreSQL replaces the placeholders in it as always; no value of theirs
 * has a quote.
 *
 * Threading: the postmaster installs it; the hooks run in every process that reloads.
 *
 * On failure: a command that would become too long runs as it is, with a warning.
 */
#include "wal/wal.h"

#include "gate/gate.h"
#include "utils/memutils.h"

/* With this value for %r, a restore_command removes no files from the archive. */
#define NO_RESTART_POINT "000000000000000000000000"

static char *restore_setting;
static char *archive_setting;
static int	archive_mode_setting;
static int	archive_timeout_setting;
static bool is_managed;

/*
 * Returns a restore_command that fetches a file to that path.  Without a name the result
 * is for the archiver, which replaces %f and %%, and from PostgreSQL 16 on fails for any
 * other percent sign.
 */
char *
pgraft_fetch_command(const char *restore, const char *name, const char *path)
{
	StringInfo	text = makeStringInfo();

	for (const char *c = restore; *c != '\0'; c++)
	{
		if (c[0] != '%')
			appendStringInfoChar(text, *c);
		else if (c[1] == 'p' || c[1] == 'r' || c[1] == 'f')
		{
			c++;
			appendStringInfoString(text, *c == 'p' ? path : *c == 'r' ? NO_RESTART_POINT : name ?: "%f");
		}
		else
		{
			appendStringInfoString(text, name != NULL ? "%" : "%%");
			c += c[1] == '%';
		}
	}
	return text->data;
}

/* Quotes a command as one word of the shell. */
static char *
quoted(const char *command)
{
	StringInfo	word = makeStringInfo();

	appendStringInfoChar(word, '\'');
	for (const char *c = command; *c != '\0'; c++)
		if (*c == '\'')
			appendStringInfoString(word, "'\\''");
		else
			appendStringInfoChar(word, *c);
	appendStringInfoChar(word, '\'');
	return word->data;
}

/*
 * Before PostgreSQL 16 a long command is cut off silently.  No placeholder grows by more than
 * 64 bytes.
 */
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
				 errdetail("A failover can wait for the archive. After it, archiving can stop, or a standby can replay WAL that is not the cluster's."),
				 errhint("Put \"archive_command\" and \"restore_command\" into scripts.")));
	free(*variable);
	*variable = copy;
}

/* archive.sh also gets the restore_command, unless that would make its own command too long. */
static void
derive_commands(const char *restore, const char *archive)
{
	MemoryContext scratch = AllocSetContextCreate(CurrentMemoryContext, "pgraft commands", ALLOCSET_SMALL_SIZES);
	MemoryContext caller = MemoryContextSwitchTo(scratch);
	char	   *wrapped = psprintf("set -- %%f %%p %s %s " PGRAFT_FETCHED "; eval \"$PGRAFT_ARCHIVE\"",
								   quoted(archive), quoted(pgraft_fetch_command(restore, NULL, PGRAFT_FETCHED)));

	if (restore[0] == '\0' || !fits(wrapped))
		wrapped = psprintf("set -- %%f %%p %s; eval \"$PGRAFT_ARCHIVE\"", quoted(archive));
	replace(&XLogArchiveCommand, archive, is_managed && archive_mode_setting == ARCHIVE_MODE_ON, wrapped);
	replace(&recoveryRestoreCommand, restore, is_managed,
			psprintf("set -- %%f %%p %s; eval \"$PGRAFT_RESTORE\"", quoted(restore)));
	MemoryContextSwitchTo(caller);
	MemoryContextDelete(scratch);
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

/* The worker causes a reload when a pause of writes begins or ends (pause.c). */
static void
assign_timeout(int newval, void *extra)
{
	XLogArchiveTimeout = MyBackendType == B_CHECKPOINTER && pgraft_is_paused() ? 0 : newval;
}

static const char *
show_archive(void)
{
	return XLogArchivingActive() ? archive_setting : "(disabled)";
}

static void
take_over(const char *name, char **own, GucStringAssignHook assign, GucShowHook show)
{
	__auto_type setting = pgraft_as_string(pgraft_find_setting(name));

	*own = *setting->variable;
	*setting->variable = NULL;
	setting->variable = own;
	setting->assign_hook = assign;
	setting->show_hook = show;
}

/* The value of the setting; XLogArchiveMode may differ from it (unarchived_wal.c). */
ArchiveMode
pgraft_archive_mode(void)
{
	return (ArchiveMode) archive_mode_setting;
}

/* The postmaster calls this once the settings are known. */
void
pgraft_wrap_commands(void)
{
	__auto_type timeout = pgraft_as_int(pgraft_find_setting("archive_timeout"));

	if (setenv("PGRAFT_RESTORE", pgraft_restore_script, 1) != 0 ||
		setenv("PGRAFT_ARCHIVE", pgraft_archive_script, 1) != 0 ||
		setenv("PGRAFT_MEMBER_DIR", pgraft_data_dir_path(), 1) != 0)
		ereport(FATAL, (errmsg("pgraft: could not set an environment variable: %m")));
	archive_mode_setting = XLogArchiveMode;
	pgraft_as_enum(pgraft_find_setting("archive_mode"))->variable = &archive_mode_setting;
	archive_timeout_setting = XLogArchiveTimeout;
	timeout->variable = &archive_timeout_setting;
	timeout->assign_hook = assign_timeout;
	take_over("restore_command", &restore_setting, assign_restore, NULL);
	take_over("archive_command", &archive_setting, assign_archive, show_archive);
	pgraft_as_bool(pgraft_find_setting("pgraft.manage_replication"))->assign_hook = assign_managed;
	assign_managed(pgraft_manage_replication, NULL);
}
