/*
 * kept_wal.c
 *	  Keeps wal_keep_size at least as large as max_wal_size.
 *
 * A rewind needs the WAL from the checkpoint before the fork.
 *
 * Why it is hard: pgraft's value must come down again, so it has to be told from the user's.
 * ALTER SYSTEM drops comments, and copies of a server take its lines along.  So the value itself
 * has the mark: it is written with a plus sign.  It follows the user's line, which stays.
 *
 * Threading: the worker's main thread.
 *
 * On failure: an error, and the next pass of upkeep tries again.
 */
#include "replication/replication.h"

#include "utils/timestamp.h"

#define NAME "wal_keep_size"

bool
pgraft_is_derived(const ConfigVariable *item)
{
	return pg_strcasecmp(item->name, NAME) == 0 && item->value[0] == '+';
}

static int
megabytes_of(const char *value)
{
	int			megabytes;

	return value != NULL && parse_int(value, &megabytes, GUC_UNIT_MB, NULL) ? megabytes : 0;
}

/* The last value in a file, whether it is the user's or pgraft's; empty if there is none. */
static const char *
last_value(const ConfigVariable *item)
{
	const char *value = "";

	for (; item != NULL; item = item->next)
		if (item->name != NULL && pg_strcasecmp(item->name, NAME) == 0)
			value = item->value;
	return value;
}

static void
derive(const ConfigVariable *configured, const ConfigVariable *altered)
{
	const char *own = pgraft_value_in(altered, NAME);
	const char *shared = pgraft_value_in(altered, "pgraft.shared_settings");
	const char *derived = NULL;
	bool		has_changed = false;
	int			wanted_mb;

	/* Release 1.3 has written its value without the mark. */
	if (own != NULL && strcmp(own, psprintf("%dMB", max_wal_size_mb)) == 0 && strstr(shared ?: "", NAME) == NULL)
		own = NULL;
	wanted_mb = Max(max_wal_size_mb, megabytes_of(own ?: pgraft_value_in(configured, NAME)));
	if (wanted_mb != megabytes_of(own ?: last_value(configured)))
		derived = psprintf("+%dMB", wanted_mb);
	if (strcmp(last_value(altered), derived ?: own ?: "") == 0)
		return;
	if (!pgraft_alter_system((PgraftSetting[]) {{NAME, own}, {NAME, derived}}, 2, &has_changed))
		pgraft_raise_file_error("write file", PG_AUTOCONF_FILENAME);
	(void) kill(PostmasterPid, SIGHUP);
}

/* This step of upkeep reads the files once for each reload. */
void
pgraft_derive_wal_keep_size(void)
{
	static TimestampTz reloaded = 0;
	ConfigVariable *configured;
	ConfigVariable *altered;

	if (reloaded == PgReloadTime || !pgraft_manage_replication || !pgraft_has_role())
		return;
	if (pgraft_parse_settings(ConfigFileName, true, &configured) &&
		pgraft_parse_settings(psprintf("%s/" PG_AUTOCONF_FILENAME, DataDir), false, &altered))
		derive(configured, altered);
	reloaded = PgReloadTime;
}
