/*
 * limits.c
 *	  The five limits that a standby needs as high as its primary has them.
 *
 * With a lower one PostgreSQL pauses replay, or ends if it takes no connections yet; then
 * there would be no member to repair it.  So a standby starts with at least those of its
 * control file, which has the limits of the WAL that it has reached.  The exception is a
 * standby that is to be promoted with lower limits: it starts without hot standby, and then
 * the primary's limits do not matter.
 *
 * Threading: the postmaster, and the worker's main thread.
 *
 * On failure: PostgreSQL does what it would without pgraft.
 */
#include "replication/replication.h"

#define FOR_PROMOTION "PGRAFT_START_FOR_PROMOTION"

static const struct
{
	const char *name;
	size_t		offset;
}			limits[] = {
	{"max_connections", offsetof(ControlFileData, MaxConnections)},
	{"max_worker_processes", offsetof(ControlFileData, max_worker_processes)},
	{"max_wal_senders", offsetof(ControlFileData, max_wal_senders)},
	{"max_prepared_transactions", offsetof(ControlFileData, max_prepared_xacts)},
	{"max_locks_per_transaction", offsetof(ControlFileData, max_locks_per_xact)}
};

/*
 * The setting hot_standby points here while PostgreSQL's own variable is forced off.  So the
 * setting still reads "on", and no restart is pending for it.
 */
static bool hot_standby = false;

/* The value of a limit in the control file; -1 if the name is none of the five. */
int
pgraft_limit_in(const ControlFileData *control, const char *name)
{
	for (size_t i = 0; i < lengthof(limits); i++)
		if (strcmp(name, limits[i].name) == 0)
			return *(const int *) ((const char *) control + limits[i].offset);
	return -1;
}

bool
pgraft_is_limit(const char *name)
{
	static const ControlFileData none;

	return pgraft_limit_in(&none, name) == 0;
}

/* The name of the first limit that is too low; NULL if there is none. */
static const char *
find_low_limit(const ControlFileData *control)
{
	for (size_t i = 0; i < lengthof(limits) && control != NULL; i++)
		if (atoi(GetConfigOption(limits[i].name, false, false)) < pgraft_limit_in(control, limits[i].name))
			return limits[i].name;
	return NULL;
}

bool
pgraft_has_low_limits(void)
{
	return find_low_limit(pgraft_read_control(".")) != NULL;
}

/* Tells the postmaster that replaces this one to start without hot standby. */
void
pgraft_start_for_promotion(void)
{
	(void) setenv(FOR_PROMOTION, "1", 1);
}

bool
pgraft_awaits_promotion(void)
{
	return hot_standby && RecoveryInProgress();
}

static bool
needs_primarys_limits(void)
{
	return pgraft_manage_replication && EnableHotStandby && pgraft_exists("standby.signal");
}

/*
 * Whether the WAL needs higher limits than this standby has, so that another start would get
 * further.
 */
bool
pgraft_has_met_higher_limits(void)
{
	return needs_primarys_limits() && pgraft_has_low_limits();
}

/* The postmaster calls this before shared memory is sized. */
void
pgraft_fit_limits(void)
{
	bool		is_for_promotion = getenv(FOR_PROMOTION) != NULL;
	ControlFileData *control;
	const char *name;

	(void) unsetenv(FOR_PROMOTION);
	if (!needs_primarys_limits())
		return;
	if (is_for_promotion && !pgraft_exists("backup_label"))
	{
		pgraft_as_bool(pgraft_find_setting("hot_standby"))->variable = &hot_standby;
		hot_standby = true;
		EnableHotStandby = false;
		return;
	}
	control = pgraft_read_control(".");
	while ((name = find_low_limit(control)) != NULL)
	{
		SetConfigOption(name, psprintf("%d", pgraft_limit_in(control, name)), PGC_POSTMASTER, PGC_S_OVERRIDE);
		ereport(LOG,
				(errmsg("pgraft: [12] this standby starts with %s = %d, which the primary's WAL needs",
						name, pgraft_limit_in(control, name))));
	}
}
