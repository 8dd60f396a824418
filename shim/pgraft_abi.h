/*
 * pgraft_abi.h
 *	  The contract between the C shim and the core library (pgraft_core.so).
 *
 * The shim loads the core with dlopen() in the background worker only.  Both
 * sides are built from this one header: the C# mirror in src/PgRaft.Native is
 * compared with it, field by field, by tests/abi.
 *
 * Rules:
 * - Fields have fixed widths.  Statuses and enumerations only ever grow.
 * - The caller owns all memory.  The core copies what it wants to keep before
 *	 the call returns; strings are NUL-terminated UTF-8 and never NULL.
 * - Nothing blocks and nothing calls back.  Starting and stopping are requests;
 *	 their progress is seen in PgraftStatus and announced on wake_fd.
 * - No export lets an exception out.
 *
 * Threading: every export is called by the worker's main thread only.  Any
 * core thread may write PgraftStatus, one at a time, as described there.
 */
#ifndef PGRAFT_ABI_H
#define PGRAFT_ABI_H

#include <stdint.h>

#include "pgraft_protocol.h"

#define PGRAFT_ABI_VERSION			28u

#define PGRAFT_ERROR_TEXT_BYTES		512
#define PGRAFT_LOG_TEXT_BYTES		1024
#define PGRAFT_LOG_CATEGORY_BYTES	64

/* Name of the request socket inside data_dir; see formats.md. */
#define PGRAFT_SOCKET_NAME			"pgraft.sock"

/*
 * Outcome of a request or of an export.  SQLSTATEs are given by status_map.c.
 */
typedef enum PgraftStatusCode
{
	PGRAFT_OK = 0,
	PGRAFT_NOT_LEADER = 1,		/* 55000: this node is not the leader */
	PGRAFT_NO_LEADER = 2,		/* 57P03: no leader or no quorum */
	PGRAFT_NOT_DONE = 3,		/* 40001: certainly not done, safe to retry */
	PGRAFT_OUTCOME_UNKNOWN = 4, /* 40003: may or may not have been done */
	PGRAFT_BAD_ARGUMENT = 5,	/* 22023 */
	PGRAFT_TOO_LARGE = 6,		/* 54000 */
	PGRAFT_WRONG_STATE = 7,		/* 55000: conflicting change, no cluster yet */
	PGRAFT_NOT_ALLOWED = 8,		/* 42501 */
	PGRAFT_INTERNAL = 9,		/* XX000 */
	PGRAFT_IO_ERROR = 10,		/* 58030 */
	PGRAFT_DISK_FULL = 11,		/* 53100 */
	PGRAFT_ABI_MISMATCH = 12,	/* XX000 */
	PGRAFT_TIMED_OUT = 13,		/* 57P03: a wait or read ended; nothing was
								 * changed */
	PGRAFT_STOPPING = 14,		/* 57P01 */
	PGRAFT_BUSY = 15,			/* 53300: too many connections or requests */
	PGRAFT_NOT_FOUND = 16,		/* 02000 never leaves as an error; 22023 for a
								 * log index out of range */
	PGRAFT_EMPTY = 17,			/* no log record is waiting */
	PGRAFT_PROGRESS = 18,		/* the request continues; its answer follows */
	PGRAFT_NOT_SUPPORTED = 19	/* a member runs a release that cannot do this */
} PgraftStatusCode;

typedef enum PgraftWorkerState
{
	PGRAFT_WORKER_STOPPED = 0,
	PGRAFT_WORKER_STARTING = 1,
	PGRAFT_WORKER_WAITING = 2,	/* runs, but holds no configuration yet */
	PGRAFT_WORKER_RUNNING = 3,
	PGRAFT_WORKER_ERROR = 4,	/* failed; PgraftStatus.error says why */
	PGRAFT_WORKER_REMOVED = 5	/* runs, but is not a member any more */
} PgraftWorkerState;

typedef enum PgraftRole
{
	PGRAFT_ROLE_WAITING = 0,	/* no configuration */
	PGRAFT_ROLE_PASSIVE = 1,	/* has one, but is not a voter in it */
	PGRAFT_ROLE_FOLLOWER = 2,
	PGRAFT_ROLE_CANDIDATE = 3,
	PGRAFT_ROLE_LEADER = 4
} PgraftRole;

typedef enum PgraftLogLevel
{
	PGRAFT_LOG_DEBUG = 0,
	PGRAFT_LOG_INFO = 1,
	PGRAFT_LOG_WARNING = 2,
	PGRAFT_LOG_ERROR = 3
} PgraftLogLevel;

/*
 * What the core was built with.  The shim refuses to go on unless every field
 * equals its own idea of it.
 */
typedef struct PgraftHandshake
{
	uint32_t	abi_version;
	uint32_t	config_bytes;	/* sizeof(PgraftConfig) */
	uint32_t	status_bytes;	/* sizeof(PgraftStatus) */
	uint32_t	log_record_bytes;	/* sizeof(PgraftLogRecord) */
	uint32_t	order_bytes;	/* sizeof(PgraftOrder) */
	uint32_t	database_bytes; /* sizeof(PgraftDatabase) */
} PgraftHandshake;

/*
 * Whether this server may commit.  One word, so that one atomic read always gets
 * parts that belong together:
 *
 * - the epoch that it counts for;
 * - whether it is held: commits under way may end, and no other begins;
 * - its end, in milliseconds of CLOCK_BOOTTIME; 0 = there is none, and the epoch
 *	 is over for this server or has not begun; all ones = it needs none, because
 *	 replication is not managed.
 *
 * The core writes it; gate.c has the rest.
 */
#define PGRAFT_PERMIT_END_BITS		40
#define PGRAFT_PERMIT_END(permit)	((permit) & ((UINT64_C(1) << PGRAFT_PERMIT_END_BITS) - 1))
#define PGRAFT_PERMIT_HELD			(UINT64_C(1) << PGRAFT_PERMIT_END_BITS)
#define PGRAFT_PERMIT_EPOCH(permit) ((permit) >> (PGRAFT_PERMIT_END_BITS + 1))
#define PGRAFT_PERMIT_NOT_NEEDED	((UINT64_C(1) << PGRAFT_PERMIT_END_BITS) - 1)

typedef struct PgraftSetting
{
	const char *name;
	const char *value;			/* a number is in the setting's own unit */
} PgraftSetting;

/* A finding about a setting, made by the shim (guc_findings.c). */
typedef struct PgraftFinding
{
	const char *subject;		/* name of the setting */
	const char *severity;		/* notice, warning or critical */
	const char *text;
	const char *advice;
	const char *code;			/* NULL = the subject, if that has only this finding */
} PgraftFinding;

/*
 * The settings, given at the start and again at every reload.  At a reload the core takes
 * over those that can be reloaded, and ignores the rest.
 */
typedef struct PgraftConfig
{
	uint32_t	abi_version;	/* PGRAFT_ABI_VERSION */
	uint32_t	struct_bytes;	/* sizeof(PgraftConfig) */
	uint64_t	worker_generation;	/* counts the worker's starts; copied to PgraftStatus */
	int32_t		wake_fd;		/* eventfd; the core adds 1 when a log record
								 * or a change of state waits */
	int32_t		debug;			/* 0 or 1: emit debug records */
	int32_t		settings_count;
	int32_t		findings_count;
	int64_t		quorum_since_us;	/* at start: since when the answers to the
									 * three questions have been unknown, Unix
									 * time; 0 = not known */
	int64_t		live_members_since_us;
	int64_t		may_act_since_us;
	const char *data_dir;		/* absolute path */
	const char *version;		/* of the extension, e.g. "1.0" */
	const PgraftSetting *settings;	/* pgraft.*; see NodeSettings.cs */
	const PgraftFinding *findings;	/* taken over at a reload, too */
	uint64_t   *permit;			/* in shared memory; NULL in tests that have none */
	const char *database_dir;	/* PostgreSQL's data directory, absolute */
	const uint8_t *database_nonce;	/* random bytes that only physical copies of
									 * the database share */
	int64_t		database_nonce_bytes;	/* 0 = there are none */
} PgraftConfig;

/*
 * The state of the node, in shared memory: the core writes, every backend
 * reads.
 *
 * Protocol: the writer adds 1 to sequence (now odd), writes, adds 1 (even),
 * with full barriers between.  A reader copies and retries while sequence is
 * odd or has changed; after a bounded number of tries it must treat everything
 * as unknown (a frozen worker may have stopped in the middle).
 *
 * lease_deadline_ns may also be read alone, atomically: it is the one fact
 * pgraft_is_leader() needs.  It is 0 unless this node is the leader.
 *
 * Times in ns are CLOCK_MONOTONIC nanoseconds.
 *
 * The answers to the three questions of a failover manager (answers.c) follow
 * from the rest; since when they are what they are cannot, and is told here.
 * What ends after written_ns changes them with nobody to write it down.
 */
typedef struct PgraftStatus
{
	uint64_t	sequence;
	uint64_t	worker_generation;
	int64_t		lease_deadline_ns;	/* leader: no other leader before this */
	int64_t		leader_deadline_ns; /* follower: leader_id counts as known
									 * until then */
	int64_t		no_quorum_deadline_ns;	/* too few members answered this node,
										 * which had asked all: counts until
										 * then; 0 = not known */
	int64_t		term;
	int64_t		commit_index;
	int64_t		known_commit_index; /* committed anywhere, as far as heard */
	int64_t		applied_index;
	int64_t		last_index;
	int64_t		first_index;	/* of the first entry still in the log */
	int64_t		snapshot_index;
	int64_t		snapshot_term;
	int64_t		log_bytes;		/* on disk: log and snapshots */
	int64_t		messages_processed; /* RPCs received from peers */
	int64_t		heartbeats_sent;
	int64_t		elections_triggered;	/* elections this node started */
	int64_t		requests_processed;
	int64_t		log_records_dropped;
	int64_t		written_ns;		/* when the node's part was last written */
	int64_t		wall_offset_ns; /* wall clock minus CLOCK_MONOTONIC at that time */
	int64_t		quorum_since_us;	/* since when the answers were what they
									 * were then, Unix time; 0 = not known */
	int64_t		live_members_since_us;
	int64_t		may_act_since_us;
	int32_t		state;			/* PgraftWorkerState */
	int32_t		role;			/* PgraftRole */
	int32_t		node_id;
	int32_t		leader_id;		/* 0 = none known */
	int32_t		members;
	int32_t		live_members;	/* that answered lately, -1 = not known; good
								 * while the lease or no_quorum_deadline_ns
								 * lasts */
	int32_t		requests_pending;
	int32_t		queue_full;		/* 0 or 1 */
	int32_t		error_status;	/* PgraftStatusCode when state is ERROR */
	int32_t		leader_unreachable; /* 0 or 1: this node follows leader_id and
									 * cannot connect to it */
	char		error[PGRAFT_ERROR_TEXT_BYTES]; /* NUL-terminated UTF-8 */
} PgraftStatus;

typedef struct PgraftLogRecord
{
	int32_t		level;			/* PgraftLogLevel */
	int32_t		event_id;
	char		category[PGRAFT_LOG_CATEGORY_BYTES];
	char		text[PGRAFT_LOG_TEXT_BYTES];
} PgraftLogRecord;

/*
 * What the core wants done with PostgreSQL, by the worker's main thread.  All are
 * quick; PgraftDatabase shows what came of them.
 */
typedef enum PgraftOrderCode
{
	PGRAFT_ORDER_LOOK = 1,		/* nothing: PgraftDatabase is the answer */
	PGRAFT_ORDER_SET_ROLE = 2,	/* set which server to follow, or the standbys */
	PGRAFT_ORDER_PROMOTE = 3,
	PGRAFT_ORDER_END_SESSIONS = 4,	/* end the sessions of clients, unless they are kept */
	PGRAFT_ORDER_JOIN = 5,		/* become a standby: the worker ends, and the
								 * server restarts inside its postmaster */
	PGRAFT_ORDER_SET_TOKENS = 6,	/* set the tokens that identify standbys */
	PGRAFT_ORDER_CHECK_UPSTREAMS = 7,	/* start the process that tries the other
										 * servers */
	PGRAFT_ORDER_APPLY_SETTINGS = 8,	/* the cluster's: epoch is their revision,
										 * needed says whether for a promotion */
	PGRAFT_ORDER_TRY_LOGIN_RULES = 9,	/* the error has a rule's index and the parser's
										 * words: BAD_ARGUMENT if it is invalid,
										 * WRONG_STATE if it cannot match */
	PGRAFT_ORDER_RELOAD = 10,
	PGRAFT_ORDER_DRAIN = 11,	/* poolers are to send no more readers here */
	PGRAFT_ORDER_KEEP_SESSIONS = 12,	/* idle ones stay, but run no statement */
	PGRAFT_ORDER_END_KEPT_SESSIONS = 13 /* needed says how many at most */
} PgraftOrderCode;

/* What is left to do about the cluster's settings; see SettingsState.cs. */
typedef enum PgraftSettingsMark
{
	PGRAFT_SETTINGS_NONE = 0,
	PGRAFT_SETTINGS_STALE = 1,
	PGRAFT_SETTINGS_RESTART = 2,
	PGRAFT_SETTINGS_LOWERING = 4,
	PGRAFT_SETTINGS_FOR_PROMOTION = 8,
	PGRAFT_SETTINGS_NO_READS = 16
} PgraftSettingsMark;

/* How far a member gets with another's server, in PGRAFT_REQ_UPSTREAM_RESULTS. */
typedef enum PgraftReach
{
	PGRAFT_REACH_COMPLETE = 0,
	PGRAFT_REACH_PARTIAL = 1,	/* it could follow, but something is missing */
	PGRAFT_REACH_REFUSED = 2,
	PGRAFT_REACH_NONE = 3,		/* nothing answers, or an error of its disk */
	PGRAFT_REACH_HIGHER_LIMITS = 4	/* its WAL could not be replayed here */
} PgraftReach;

/* How a server becomes a standby. */
typedef enum PgraftJoin
{
	PGRAFT_JOIN_FOLLOW = 0,		/* with its data as it is */
	PGRAFT_JOIN_REWIND = 1,		/* after pg_rewind, or a copy if that refuses */
	PGRAFT_JOIN_CLONE = 2		/* with a copy of the primary's data */
} PgraftJoin;

#define PGRAFT_MAX_STANDBYS		56
#define PGRAFT_CONNINFO_BYTES	2048

typedef struct PgraftOrder
{
	int64_t		epoch;			/* SET_ROLE: of the role */
	uint64_t	tokens[PGRAFT_MAX_STANDBYS];	/* SET_TOKENS: of members; 0 = its
												 * release has none */
	int32_t		code;			/* PgraftOrderCode */
	int32_t		upstream;		/* node id of the primary to follow; 0 = none */
	int32_t		join;			/* PgraftJoin */
	int32_t		needed;			/* so many of the standbys must have a commit */
	int32_t		standby_count;
	int32_t		standbys[PGRAFT_MAX_STANDBYS];	/* their node ids */
	int32_t		member_count;	/* members whose slots are kept */
	int32_t		members[PGRAFT_MAX_STANDBYS];	/* node ids; in SET_ROLE those of
												 * read replicas are negative */
	char		conninfo[PGRAFT_CONNINFO_BYTES];	/* of the primary to follow */
	int32_t		uses_archive;	/* SET_ROLE, 0 or 1: restore_command may run */
	int32_t		reserved;
} PgraftOrder;

typedef enum PgraftServerRole
{
	PGRAFT_SERVER_STARTING = 0, /* recovers, and will be a primary or a standby */
	PGRAFT_SERVER_STANDBY = 1,
	PGRAFT_SERVER_PRIMARY = 2
} PgraftServerRole;

/*
 * PostgreSQL as the worker's main thread sees it.
 */
typedef struct PgraftDatabase
{
	uint64_t	system_id;
	uint64_t	end_lsn;		/* end of its WAL that is on disk; 0 = not known */
	uint64_t	replayed_lsn;	/* of a standby */
	uint64_t	received_lsn;	/* of a standby that gets no more WAL and has replayed
								 * all: with a last, incomplete record; else 0 */
	uint64_t	oldest_lsn;		/* of a primary: oldest WAL that a standby can get */
	uint64_t	needed_lsn;		/* of an incomplete standby: up to where its data
								 * needs WAL; 0 = its own WAL says so */
	uint64_t	started_lsn;	/* of a primary: end of the WAL that it began with */
	uint64_t	confirmed_lsn;	/* end of a commit on this timeline that standbys
								 * had confirmed to this server; 0 = none is known */
	uint64_t	token;			/* the token that its WAL receiver connects with */
	int64_t		role_epoch;		/* epoch of the SET_ROLE that is in force */
	int64_t		lag_ms;			/* of a standby: age of the last commit that it has
								 * replayed, if it has received newer ones */
	int64_t		stalled_ms;		/* how long its WAL has waited for
								 * a disk that finishes no write */
	int64_t		started_unix_ms;	/* when its postmaster started */
	int32_t		role_upstream;
	int32_t		role;			/* PgraftServerRole */
	int32_t		timeline;		/* the timeline that its WAL ends on */
	int32_t		is_receiving;	/* 0 or 1: it may still get WAL */
	int32_t		is_connecting;	/* 0 or 1: it may get WAL, but is not connected yet */
	int32_t		has_checkpoint; /* 0 or 1: of a primary, on this timeline */
	int32_t		committing;		/* transactions between the gate's two checks */
	int32_t		sessions;		/* of clients */
	int32_t		port;			/* of PostgreSQL, as standbys reach it */
	int32_t		is_ending;		/* 0 or 1: the server stops or restarts, or its
								 * postmaster is gone */
	int32_t		is_shutting_down;	/* 0 or 1: it ends, and so does its postmaster */
	int32_t		has_pending_restart;	/* 0 or 1: a new setting needs a restart */
	int32_t		crashes;		/* within the last minute */
	int32_t		is_torn;		/* 0 or 1: of a standby, see torn_record.c */
	int32_t		is_incomplete;	/* 0 or 1: a standby that was copied or rewound,
								 * and has not the WAL yet that its data needs */
	int32_t		is_delayed;		/* 0 or 1: a standby whose replay somebody has
								 * delayed or paused */
	int32_t		is_recovered;	/* 0 or 1: its data comes from a recovery that
								 * somebody has ordered, such as to a point in time */
	int32_t		unarchived;		/* WAL files that wait for its archiver */
	int32_t		needed_timeline;	/* the timeline that needed_lsn is on */
	int32_t		has_settings_error; /* 0 or 1: the last reload changed nothing,
									 * because a file has an error */
	int32_t		has_low_limits; /* 0 or 1: replay has stopped, because the primary
								 * allows more connections, workers or locks */
	int32_t		slots;			/* number of slots that every server must keep */
	int32_t		missing_slots;	/* of the primary's; -1 = none has told it its
								 * slots since it has started */
	int32_t		server_version; /* as server_version_num */
	int32_t		status;			/* PgraftStatusCode of the order */
	int32_t		standby_count;	/* of a primary: members that follow it */
	int32_t		standbys[PGRAFT_MAX_STANDBYS];	/* node ids */
	int32_t		is_caught_up[PGRAFT_MAX_STANDBYS];	/* 0 or 1 */
	uint64_t	standby_lsns[PGRAFT_MAX_STANDBYS];	/* how far each has flushed the WAL */
	char		error[PGRAFT_ERROR_TEXT_BYTES]; /* the reason, if status is not PGRAFT_OK */
	int64_t		settings_revision;	/* of the last APPLY_SETTINGS */
	int64_t		settings_marks; /* PgraftSettingsMark */
	char		pending_settings[PGRAFT_ERROR_TEXT_BYTES];	/* names of those that wait for a restart */
	char		settings_problem[PGRAFT_ERROR_TEXT_BYTES];
	int64_t		has_lost_settings;	/* 0 or 1: pgraft's own have vanished from the
									 * files, and the server keeps their values */
	int32_t		is_archive_failing; /* 0 or 1, as the next three; see wal/backlog.c */
	int32_t		is_archiver_stuck;
	int32_t		is_wal_piled_up;
	int32_t		is_wal_paused;	/* it refuses writes, or receives no WAL */
	int64_t		rewind_room_bytes;	/* beside WAL that has piled up; 0 = a rewind
									 * would lose that WAL */
	int64_t		dropped_unix_ms;	/* when unarchived WAL was dropped; 0 = never */
	uint64_t	dropped_lsn;	/* where that gap begins; 0 = not known */
	char		archive_failure[PGRAFT_ERROR_TEXT_BYTES];
	int64_t		pooler_word;	/* the best that a pooler has just told: 0 nothing, 1 it
								 * misses the primary, 2 its clients fail, 3 it serves */
	int64_t		undrained_poolers;	/* poolers that may have readers here */
	int64_t		kept_sessions;	/* a part of sessions, counted after them */
	int64_t		lacks_whole_record; /* 0 or 1: a standby gets no more WAL, and has
									 * received no whole record after replayed_lsn */
} PgraftDatabase;

/*
 * The exports.  Each returns a PgraftStatusCode.
 *
 * pgraft_core_handshake: fills *out.  To be called first.
 * pgraft_core_start: checks the settings, takes over *status (which the caller
 *	 has zeroed and keeps mapped for the life of the process) and starts the
 *	 node in the background.  PGRAFT_WRONG_STATE when called twice.
 * pgraft_core_reload: takes over reloadable settings.
 * pgraft_core_request_stop: begins an orderly stop; status.state becomes
 *	 STOPPED when it is over.  May be called more than once.
 * pgraft_core_next_log: moves the oldest waiting record to *out, or answers
 *	 PGRAFT_EMPTY.
 * pgraft_core_next_order: copies the order that waits to *out, or answers
 *	 PGRAFT_EMPTY.  There is never more than one.
 * pgraft_core_order_done: what PostgreSQL is like after it.
 */
typedef int32_t (*pgraft_core_handshake_fn) (PgraftHandshake *out);
typedef int32_t (*pgraft_core_start_fn) (const PgraftConfig *config, PgraftStatus *status);
typedef int32_t (*pgraft_core_reload_fn) (const PgraftConfig *config);
typedef int32_t (*pgraft_core_request_stop_fn) (void);
typedef int32_t (*pgraft_core_next_log_fn) (PgraftLogRecord *out);
typedef int32_t (*pgraft_core_next_order_fn) (PgraftOrder *out);
typedef int32_t (*pgraft_core_order_done_fn) (const PgraftDatabase *seen);

#define PGRAFT_CORE_HANDSHAKE		"pgraft_core_handshake"
#define PGRAFT_CORE_START			"pgraft_core_start"
#define PGRAFT_CORE_RELOAD			"pgraft_core_reload"
#define PGRAFT_CORE_REQUEST_STOP	"pgraft_core_request_stop"
#define PGRAFT_CORE_NEXT_LOG		"pgraft_core_next_log"
#define PGRAFT_CORE_NEXT_ORDER		"pgraft_core_next_order"
#define PGRAFT_CORE_ORDER_DONE		"pgraft_core_order_done"

#endif							/* PGRAFT_ABI_H */
