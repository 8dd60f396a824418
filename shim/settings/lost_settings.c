/*
 * lost_settings.c
 *	  Keeps the values of a member whose settings have vanished from its files.
 *
 * A template of postgresql.conf without the include of pgraft.conf is a mistake, and no
 * order to switch management off.  A reload would give each such setting its default.
 * PostgreSQL asks the setting's check hook first, and keeps the value if that refuses.  So
 * the member goes on, reports the problem, and hands over if it is the primary.
 *
 * Why it is hard: the defaults come in any order.  But before the first, PostgreSQL has
 * marked the settings that the files still have, and pgraft.manage_replication stands for all.
 *
 * Threading: the main thread of any process.
 *
 * On failure: none.
 */
#include "settings/settings.h"

#include <unistd.h>

#include "access/parallel.h"

/* Whether the server takes part in a managed database, and nothing says so any more. */
bool
pgraft_has_lost_settings(void)
{
	static struct config_generic *manage = NULL;

	if (!pgraft_manage_replication)
		return false;
	if (manage == NULL)
		manage = pgraft_find_setting("pgraft.manage_replication");
	return manage->source == PGC_S_DEFAULT;
}

/* For a check hook.  At a start and in a parallel worker the defaults only initialize. */
bool
pgraft_may_take(GucSource source)
{
	struct config_generic *manage;

	if (source != PGC_S_DEFAULT || !pgraft_manage_replication ||
		process_shared_preload_libraries_in_progress || InitializingParallelWorker)
		return true;
	manage = pgraft_find_setting("pgraft.manage_replication");
	if (manage->source > PGC_S_FILE || (manage->status & GUC_IS_IN_FILE) ||
		(access(pgraft_in_data_dir("database"), F_OK) != 0 && errno == ENOENT))
		return true;
	GUC_check_errmsg("pgraft: a setting has vanished from the configuration, and keeps its value");
	GUC_check_errhint(PGRAFT_LOST_ADVICE);
	return false;
}

bool
pgraft_keep_bool(bool *newval, void **extra, GucSource source)
{
	return pgraft_may_take(source);
}

bool
pgraft_keep_int(int *newval, void **extra, GucSource source)
{
	return pgraft_may_take(source);
}

bool
pgraft_keep_string(char **newval, void **extra, GucSource source)
{
	return pgraft_may_take(source);
}
