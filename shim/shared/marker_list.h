/*
 * marker_list.h
 *	  The files by which pgraft's processes tell each other what must outlive them.
 *
 * A row has the constant, the place, the name, who writes the file, who reads it, and when it
 * exists.  Whoever includes this list defines PGRAFT_MARKER.  formats.md has the same table
 * with the contents, and MarkerTableTests compares the two.  Released names never change.
 *
 * "worker" is the shim's main thread there, "core" its C# part, "program" is pgraft for-server,
 * and "scripts" are those of wal/commands.c.
 */

/* The member's state. */
PGRAFT_MARKER(RECORD, DATA_DIR, "database", "core, program", "core, postmaster, worker, scripts", "while the server is a part of a managed database")
PGRAFT_MARKER(FENCED, DATA_DIR, "fenced", "core", "postmaster", "from when a server is found to be no part of the database until `pgraft_detach()`")
PGRAFT_MARKER(RESTORED, DATA_DIR, "restored", "postmaster", "core, postmaster", "from a start with restored data until the server has caught up")
PGRAFT_MARKER(WAS_STANDBY, PGDATA, "pgraft_was_standby", "postmaster, worker", "postmaster", "on a standby, and after its promotion until its first permit")
PGRAFT_MARKER(WAL_MARK, DATA_DIR, "wal_mark", "worker", "postmaster, worker", "from a member's first WAL until its data is replaced")
PGRAFT_MARKER(TIMELINES, DATA_DIR, "timelines", "core", "postmaster, worker, WAL receiver, scripts", "once the member knows the cluster's history")
PGRAFT_MARKER(RESUMPTIONS, DATA_DIR, "resumptions", "core", "backends", "once a restarted primary has continued its timeline")
PGRAFT_MARKER(SERVERS, DATA_DIR, "servers", "core", "the command `pgraft`", "once the leader has named other servers")
PGRAFT_MARKER(MEMBERS, DATA_DIR, "members", "core", "core", "on a read replica, once the leader has answered")
PGRAFT_MARKER(INSPECTION, DATA_DIR, "inspection", "program", "core, worker", "from the first inspection of the host on")
PGRAFT_MARKER(JOBS, DATA_DIR, "jobs", "program", "core, program", "from the first background job on")
PGRAFT_MARKER(JOBS_LOCK, DATA_DIR, "jobs.lock", "program", "program", "as long as `jobs`")
PGRAFT_MARKER(AUTHENTICATES, PGDATA, "pgraft_authenticates", "core", "core", "while the member requires the member key")

/* The cluster's settings. */
PGRAFT_MARKER(SETTINGS, DATA_DIR, "settings", "core", "worker", "once the cluster has settings")
PGRAFT_MARKER(SETTINGS_PENDING, DATA_DIR, "settings.pending", "worker", "postmaster, worker", "while settings wait for a restart")
PGRAFT_MARKER(SETTINGS_BEFORE, DATA_DIR, "settings.before", "postmaster", "postmaster, worker", "from a start with new settings until the server runs")
PGRAFT_MARKER(SETTINGS_FAILED, DATA_DIR, "settings.failed", "postmaster", "worker", "from a failed start until the settings change")
PGRAFT_MARKER(LOGIN_RULES, DATA_DIR, "login_rules", "core", "worker", "from the first trial of login rules on")

/* The WAL archive. */
PGRAFT_MARKER(ARCHIVE_CLOSED, DATA_DIR, "archive_closed", "postmaster, worker", "scripts", "on a standby, unless it needs WAL that no member can give it")
PGRAFT_MARKER(PROMOTED, DATA_DIR, "promoted", "worker", "worker, scripts", "from the order to promote until earlier WAL is offered to the archiver")
PGRAFT_MARKER(UNREGISTERED, DATA_DIR, "unregistered", "worker", "postmaster, worker, scripts", "on a standby, and after its promotion until its first permit")
PGRAFT_MARKER(INHERITED, DATA_DIR, "inherited", "postmaster, worker", "postmaster, worker, scripts", "from the first change of role on")
PGRAFT_MARKER(DROPPED, DATA_DIR, "unarchived_dropped", "postmaster, worker, scripts", "worker, backends", "from the loss of unarchived WAL until it is removed after a new backup")
PGRAFT_MARKER(ARCHIVE_REFUSES, DATA_DIR, "archive_refuses", "scripts", "backends, scripts", "from a promotion until the server is a standby again")
PGRAFT_MARKER(ARCHIVE_OUTPUT, DATA_DIR, "archive_output", "scripts", "worker, scripts", "once a member has run `archive_command`")
PGRAFT_MARKER(UNARCHIVED, PGDATA, "pgraft.unarchived", "worker", "postmaster, worker", "during a rewind or a copy")
PGRAFT_MARKER(RECOVERED, PGDATA, "pgraft.recovered", "postmaster", "postmaster, worker, WAL receiver, scripts", "while the data comes from a recovery that pgraft did not order")
PGRAFT_MARKER(USED_TARGET, PGDATA, "pgraft.used_target", "postmaster, worker", "postmaster, worker", "from the first start with a recovery target on")

/* Rewinds and copies. */
PGRAFT_MARKER(REJOIN, DATA_DIR, "rejoin", "worker, program", "postmaster, program", "while the server is being made a standby")
PGRAFT_MARKER(NEXT_RECORD, DATA_DIR, "database.next", "core", "postmaster, program", "as long as `rejoin`")
PGRAFT_MARKER(REJOIN_FAILED, DATA_DIR, "rejoin.failed", "postmaster", "worker", "from a task that was given up until one succeeds")
PGRAFT_MARKER(REJOIN_LOCK, DATA_DIR, "rejoin.lock", "postmaster, program", "postmaster, the command `pgraft`", "from the first task or trial start on")
PGRAFT_MARKER(REJOIN_LOG, DATA_DIR, "rejoin.log", "postmaster", "the administrator", "once a postmaster with `logging_collector` was replaced")
PGRAFT_MARKER(EXCHANGE, PGDATA, "pgraft.exchange", "program", "program", "while new data takes the place of the old")
PGRAFT_MARKER(REWIND_GUARD, PGDATA, "pgraft_refuses_pg_rewind", "worker", "`pg_rewind`", "from the first start of the worker on")
