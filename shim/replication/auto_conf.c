/*
 * auto_conf.c
 *	  Settings that pgraft changes automatically, in postgresql.auto.conf.
 *
 * That is where ALTER SYSTEM and pg_basebackup put them; PostgreSQL reads that file after
 * every other, so a line anywhere else would have no effect.  The file is written by programs
 * only, one setting a line.
 *
 * Threading: the worker's main thread, under the lock that ALTER SYSTEM takes; and the
 * postmaster before it has children.
 *
 * On failure: false, with the reason; the file is as it was.
 */
#include "replication/replication.h"

#include "common/file_perm.h"
#include "common/string.h"
#include "storage/lwlock.h"
#include "utils/builtins.h"

#define AUTO_CONF "postgresql.auto.conf"

/* Whether a line of the file is about one of the settings. */
static bool
sets_one_of(const char *line, const PgraftSetting *settings, int count)
{
	line += strspn(line, " \t");
	for (int i = 0; i < count; i++)
	{
		size_t		length = strlen(settings[i].name);

		if (pg_strncasecmp(line, settings[i].name, length) == 0 &&
			strchr(" \t=", line[length]) != NULL)
			return true;
	}
	return false;
}

void
pgraft_append_setting(StringInfo text, const char *name, const char *value)
{
	appendStringInfo(text, "%s = '", name);
	for (; *value != '\0'; value++)
	{
		if (*value == '\'' || *value == '\\')
			appendStringInfoChar(text, *value);
		appendStringInfoChar(text, *value);
	}
	appendStringInfoString(text, "'\n");
}

/* A line break would end the line, and the rest of the value would stay in the file permanently. */
static bool
are_writable(const PgraftSetting *settings, int count)
{
	for (int i = 0; i < count; i++)
	{
		for (const char *at = settings[i].value; at != NULL && *at != '\0'; at++)
		{
			if (!pgraft_is_control_character(*at))
				continue;
			ereport(LOG,
					(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
					 errmsg("pgraft: [8] could not write \"%s\" to \"%s\"", settings[i].name, AUTO_CONF),
					 errdetail("The value contains the control character 0x%02x.", *at),
					 errhint("Check \"pgraft.replication_address\" on all members.")));
			errno = EINVAL;
			return false;
		}
	}
	return true;
}

static bool
replace_settings(const PgraftSetting *settings, int count, bool *has_changed)
{
	StringInfoData before;
	StringInfoData after;

	initStringInfo(&before);
	initStringInfo(&after);
	if (pgraft_try_to_read(&before, AUTO_CONF) == PGRAFT_FILE_UNREADABLE)
		return false;
	for (char *line = before.data; *line != '\0';)
	{
		size_t		length = strcspn(line, "\n");

		if (!sets_one_of(line, settings, count))
		{
			appendBinaryStringInfo(&after, line, (int) length);
			appendStringInfoChar(&after, '\n');
		}
		line += length + (line[length] == '\n' ? 1 : 0);
	}
	for (int i = 0; i < count; i++)
		if (settings[i].value != NULL)
			pgraft_append_setting(&after, settings[i].name, settings[i].value);
	*has_changed = strcmp(before.data, after.data) != 0;
	return !*has_changed || pgraft_write_file(AUTO_CONF, after.data, after.len, pg_file_create_mode);
}

/* Reads a file with PostgreSQL's own parser.  The path must be absolute. */
bool
pgraft_parse_settings(const char *path, bool must_exist, ConfigVariable **items)
{
	ConfigVariable *last = NULL;

	*items = NULL;
	return ParseConfigFile(path, must_exist, NULL, 0, 0, LOG, items, &last);
}

/* The value of the last item with that name that pgraft has not derived; NULL if there is none. */
const char *
pgraft_value_in(const ConfigVariable *item, const char *name)
{
	const char *value = NULL;

	for (; item != NULL; item = item->next)
		if (item->name != NULL && pg_strcasecmp(item->name, name) == 0 && !pgraft_is_derived(item))
			value = item->value;
	return value;
}

/*
 * The role that was written last, whether or not a reload has read it; 0 = none.  If the file
 * cannot be read, the member may have left its primary, so the present role loses its upstream.
 */
uint64
pgraft_written_role(void)
{
	const char *start = "\npgraft.role = '";
	const char *line;
	StringInfoData text;
	uint64		role = pgraft_pack_role(pgraft_role);

	initStringInfo(&text);
	if (pgraft_try_to_read(&text, AUTO_CONF) == PGRAFT_FILE_UNREADABLE)
		role -= pgraft_upstream_of(role);
	else
		role = (line = strstr(text.data, start)) == NULL ? 0 : pgraft_pack_role(line + strlen(start));
	pfree(text.data);
	return role;
}

/*
 * Gives the settings these values, or removes those whose value is NULL.  If the file has
 * changed, the caller must ask the postmaster to reload.
 */
bool
pgraft_alter_system(const PgraftSetting *settings, int count, bool *has_changed)
{
	bool		is_done;

	if (!are_writable(settings, count))
		return false;
	if (!IsUnderPostmaster)
		return replace_settings(settings, count, has_changed);
	LWLockAcquire(AutoFileLock, LW_EXCLUSIVE);
	is_done = replace_settings(settings, count, has_changed);
	LWLockRelease(AutoFileLock);
	return is_done;
}
