/*
 * layout.c
 *	  Prints the layout of everything in pgraft_abi.h, as this compiler sees it.
 *
 * A test builds and runs it, and compares the lines with the C# mirror.  The
 * names are written out here because C cannot list them; the test also checks
 * that every field and constant of the header is printed.
 *
 *	  struct NAME SIZE
 *	  NAME.FIELD OFFSET SIZE
 *	  CONSTANT VALUE
 *	  MACRO "TEXT"
 *
 * Threading: none.
 *
 * On failure: exits with 1 when the output cannot be written.
 */
#include <stddef.h>
#include <stdio.h>

#include "pgraft_abi.h"

#define STRUCT(type) printf("struct %s %zu\n", #type, sizeof(type))
#define FIELD(type, field) \
	printf("%s.%s %zu %zu\n", #type, #field, offsetof(type, field), sizeof(((type *) 0)->field))
#define CONSTANT(name) printf("%s %lld\n", #name, (long long) (name))
#define TEXT(name) printf("%s \"%s\"\n", #name, name)

static void
print_handshake(void)
{
	STRUCT(PgraftHandshake);
	FIELD(PgraftHandshake, abi_version);
	FIELD(PgraftHandshake, config_bytes);
	FIELD(PgraftHandshake, status_bytes);
	FIELD(PgraftHandshake, log_record_bytes);
	FIELD(PgraftHandshake, order_bytes);
	FIELD(PgraftHandshake, database_bytes);
}

static void
print_finding(void)
{
	STRUCT(PgraftFinding);
	FIELD(PgraftFinding, subject);
	FIELD(PgraftFinding, severity);
	FIELD(PgraftFinding, text);
	FIELD(PgraftFinding, advice);
	FIELD(PgraftFinding, code);
}

static void
print_config(void)
{
	STRUCT(PgraftSetting);
	FIELD(PgraftSetting, name);
	FIELD(PgraftSetting, value);
	STRUCT(PgraftConfig);
	FIELD(PgraftConfig, abi_version);
	FIELD(PgraftConfig, struct_bytes);
	FIELD(PgraftConfig, worker_generation);
	FIELD(PgraftConfig, wake_fd);
	FIELD(PgraftConfig, debug);
	FIELD(PgraftConfig, settings_count);
	FIELD(PgraftConfig, findings_count);
	FIELD(PgraftConfig, quorum_since_us);
	FIELD(PgraftConfig, live_members_since_us);
	FIELD(PgraftConfig, may_act_since_us);
	FIELD(PgraftConfig, data_dir);
	FIELD(PgraftConfig, version);
	FIELD(PgraftConfig, settings);
	FIELD(PgraftConfig, findings);
	FIELD(PgraftConfig, permit);
	FIELD(PgraftConfig, database_dir);
	FIELD(PgraftConfig, database_nonce);
	FIELD(PgraftConfig, database_nonce_bytes);
}

static void
print_status(void)
{
	STRUCT(PgraftStatus);
	FIELD(PgraftStatus, sequence);
	FIELD(PgraftStatus, worker_generation);
	FIELD(PgraftStatus, lease_deadline_ns);
	FIELD(PgraftStatus, leader_deadline_ns);
	FIELD(PgraftStatus, no_quorum_deadline_ns);
	FIELD(PgraftStatus, term);
	FIELD(PgraftStatus, commit_index);
	FIELD(PgraftStatus, known_commit_index);
	FIELD(PgraftStatus, applied_index);
	FIELD(PgraftStatus, last_index);
	FIELD(PgraftStatus, first_index);
	FIELD(PgraftStatus, snapshot_index);
	FIELD(PgraftStatus, snapshot_term);
	FIELD(PgraftStatus, log_bytes);
	FIELD(PgraftStatus, messages_processed);
	FIELD(PgraftStatus, heartbeats_sent);
	FIELD(PgraftStatus, elections_triggered);
	FIELD(PgraftStatus, requests_processed);
	FIELD(PgraftStatus, log_records_dropped);
	FIELD(PgraftStatus, written_ns);
	FIELD(PgraftStatus, wall_offset_ns);
	FIELD(PgraftStatus, quorum_since_us);
	FIELD(PgraftStatus, live_members_since_us);
	FIELD(PgraftStatus, may_act_since_us);
	FIELD(PgraftStatus, state);
	FIELD(PgraftStatus, role);
	FIELD(PgraftStatus, node_id);
	FIELD(PgraftStatus, leader_id);
	FIELD(PgraftStatus, members);
	FIELD(PgraftStatus, live_members);
	FIELD(PgraftStatus, requests_pending);
	FIELD(PgraftStatus, queue_full);
	FIELD(PgraftStatus, error_status);
	FIELD(PgraftStatus, leader_unreachable);
	FIELD(PgraftStatus, error);
}

static void
print_log_record(void)
{
	STRUCT(PgraftLogRecord);
	FIELD(PgraftLogRecord, level);
	FIELD(PgraftLogRecord, event_id);
	FIELD(PgraftLogRecord, category);
	FIELD(PgraftLogRecord, text);
}

static void
print_status_codes(void)
{
	CONSTANT(PGRAFT_OK);
	CONSTANT(PGRAFT_NOT_LEADER);
	CONSTANT(PGRAFT_NO_LEADER);
	CONSTANT(PGRAFT_NOT_DONE);
	CONSTANT(PGRAFT_OUTCOME_UNKNOWN);
	CONSTANT(PGRAFT_BAD_ARGUMENT);
	CONSTANT(PGRAFT_TOO_LARGE);
	CONSTANT(PGRAFT_WRONG_STATE);
	CONSTANT(PGRAFT_NOT_ALLOWED);
	CONSTANT(PGRAFT_INTERNAL);
	CONSTANT(PGRAFT_IO_ERROR);
	CONSTANT(PGRAFT_DISK_FULL);
	CONSTANT(PGRAFT_ABI_MISMATCH);
	CONSTANT(PGRAFT_TIMED_OUT);
	CONSTANT(PGRAFT_STOPPING);
	CONSTANT(PGRAFT_BUSY);
	CONSTANT(PGRAFT_NOT_FOUND);
	CONSTANT(PGRAFT_EMPTY);
	CONSTANT(PGRAFT_PROGRESS);
	CONSTANT(PGRAFT_NOT_SUPPORTED);
}

static void
print_worker_states(void)
{
	CONSTANT(PGRAFT_WORKER_STOPPED);
	CONSTANT(PGRAFT_WORKER_STARTING);
	CONSTANT(PGRAFT_WORKER_WAITING);
	CONSTANT(PGRAFT_WORKER_RUNNING);
	CONSTANT(PGRAFT_WORKER_ERROR);
	CONSTANT(PGRAFT_WORKER_REMOVED);
}

static void
print_roles(void)
{
	CONSTANT(PGRAFT_ROLE_WAITING);
	CONSTANT(PGRAFT_ROLE_PASSIVE);
	CONSTANT(PGRAFT_ROLE_FOLLOWER);
	CONSTANT(PGRAFT_ROLE_CANDIDATE);
	CONSTANT(PGRAFT_ROLE_LEADER);
}

static void
print_log_levels(void)
{
	CONSTANT(PGRAFT_LOG_DEBUG);
	CONSTANT(PGRAFT_LOG_INFO);
	CONSTANT(PGRAFT_LOG_WARNING);
	CONSTANT(PGRAFT_LOG_ERROR);
}

static void
print_request_codes(void)
{
	CONSTANT(PGRAFT_REQ_INIT);
	CONSTANT(PGRAFT_REQ_ADD_NODE);
	CONSTANT(PGRAFT_REQ_REMOVE_NODE);
	CONSTANT(PGRAFT_REQ_GET_NODES);
	CONSTANT(PGRAFT_REQ_TEST);
	CONSTANT(PGRAFT_REQ_SET_DEBUG);
	CONSTANT(PGRAFT_REQ_TRANSFER_LEADERSHIP);
	CONSTANT(PGRAFT_REQ_UPDATE_NODE);
	CONSTANT(PGRAFT_REQ_HEALTH);
	CONSTANT(PGRAFT_REQ_LOG_APPEND);
	CONSTANT(PGRAFT_REQ_LOG_WAIT_COMMIT);
	CONSTANT(PGRAFT_REQ_LOG_WAIT_APPLY);
	CONSTANT(PGRAFT_REQ_LOG_GET_ENTRY);
	CONSTANT(PGRAFT_REQ_LOG_GET_STATS);
	CONSTANT(PGRAFT_REQ_LOG_GET_REPLICATION);
	CONSTANT(PGRAFT_REQ_LOG_SYNC);
	CONSTANT(PGRAFT_REQ_ENDPOINT_STATUS);
	CONSTANT(PGRAFT_REQ_HISTORY);
	CONSTANT(PGRAFT_REQ_KV_PUT);
	CONSTANT(PGRAFT_REQ_KV_GET);
	CONSTANT(PGRAFT_REQ_KV_DELETE);
	CONSTANT(PGRAFT_REQ_KV_EXISTS);
	CONSTANT(PGRAFT_REQ_KV_LIST_KEYS);
	CONSTANT(PGRAFT_REQ_KV_GET_STATS);
	CONSTANT(PGRAFT_REQ_KV_CAS);
	CONSTANT(PGRAFT_REQ_KV_GET_ENTRY);
	CONSTANT(PGRAFT_REQ_SNAPSHOT);
	CONSTANT(PGRAFT_REQ_BACKUP);
	CONSTANT(PGRAFT_REQ_RECOVER_CLUSTER);
	CONSTANT(PGRAFT_REQ_FINDINGS);
	CONSTANT(PGRAFT_REQ_RESTORE);
	CONSTANT(PGRAFT_REQ_BACKUP_INFO);
	CONSTANT(PGRAFT_REQ_DATABASE_REPORT);
	CONSTANT(PGRAFT_REQ_DATABASE);
	CONSTANT(PGRAFT_REQ_SWITCHOVER);
	CONSTANT(PGRAFT_REQ_FAILOVER);
	CONSTANT(PGRAFT_REQ_MAINTENANCE);
	CONSTANT(PGRAFT_REQ_SET_FAILOVER);
	CONSTANT(PGRAFT_REQ_DETACH);
	CONSTANT(PGRAFT_REQ_GET_FAILOVER);
	CONSTANT(PGRAFT_REQ_UPSTREAMS);
	CONSTANT(PGRAFT_REQ_UPSTREAM_RESULTS);
	CONSTANT(PGRAFT_REQ_DATABASE_STATUS);
	CONSTANT(PGRAFT_REQ_FAILOVER_HISTORY);
	CONSTANT(PGRAFT_REQ_ZONES);
	CONSTANT(PGRAFT_REQ_SET_CONFIG);
	CONSTANT(PGRAFT_REQ_CONFIG);
	CONSTANT(PGRAFT_REQ_CONFIG_STATUS);
	CONSTANT(PGRAFT_REQ_BEGIN_RESTART);
	CONSTANT(PGRAFT_REQ_RESTART);
	CONSTANT(PGRAFT_REQ_ADD_REPLICA);
	CONSTANT(PGRAFT_REQ_WHY_NEEDED);
	CONSTANT(PGRAFT_REQ_CHANGE_LOGIN_RULES);
	CONSTANT(PGRAFT_REQ_SET_LOGIN_RULES);
	CONSTANT(PGRAFT_REQ_LOGIN_RULES);
	CONSTANT(PGRAFT_REQ_LOGIN_RULES_STATUS);
	CONSTANT(PGRAFT_REQ_READ_INSPECTION);
	CONSTANT(PGRAFT_REQ_RECORDS);
	CONSTANT(PGRAFT_REQ_SET_RECORD);
	CONSTANT(PGRAFT_REQ_GENERATION);
	CONSTANT(PGRAFT_REQ_BUILDS);
}

static void
print_value_tags(void)
{
	CONSTANT(PGRAFT_VALUE_NULL);
	CONSTANT(PGRAFT_VALUE_BOOL);
	CONSTANT(PGRAFT_VALUE_INT32);
	CONSTANT(PGRAFT_VALUE_INT64);
	CONSTANT(PGRAFT_VALUE_TEXT);
}

static void
print_order(void)
{
	STRUCT(PgraftOrder);
	FIELD(PgraftOrder, epoch);
	FIELD(PgraftOrder, tokens);
	FIELD(PgraftOrder, code);
	FIELD(PgraftOrder, upstream);
	FIELD(PgraftOrder, join);
	FIELD(PgraftOrder, needed);
	FIELD(PgraftOrder, standby_count);
	FIELD(PgraftOrder, standbys);
	FIELD(PgraftOrder, member_count);
	FIELD(PgraftOrder, members);
	FIELD(PgraftOrder, conninfo);
	FIELD(PgraftOrder, uses_archive);
	FIELD(PgraftOrder, reserved);
}

static void
print_database(void)
{
	STRUCT(PgraftDatabase);
	FIELD(PgraftDatabase, system_id);
	FIELD(PgraftDatabase, end_lsn);
	FIELD(PgraftDatabase, replayed_lsn);
	FIELD(PgraftDatabase, received_lsn);
	FIELD(PgraftDatabase, oldest_lsn);
	FIELD(PgraftDatabase, needed_lsn);
	FIELD(PgraftDatabase, started_lsn);
	FIELD(PgraftDatabase, confirmed_lsn);
	FIELD(PgraftDatabase, token);
	FIELD(PgraftDatabase, role_epoch);
	FIELD(PgraftDatabase, lag_ms);
	FIELD(PgraftDatabase, stalled_ms);
	FIELD(PgraftDatabase, started_unix_ms);
	FIELD(PgraftDatabase, role_upstream);
	FIELD(PgraftDatabase, role);
	FIELD(PgraftDatabase, timeline);
	FIELD(PgraftDatabase, is_receiving);
	FIELD(PgraftDatabase, is_connecting);
	FIELD(PgraftDatabase, has_checkpoint);
	FIELD(PgraftDatabase, committing);
	FIELD(PgraftDatabase, sessions);
	FIELD(PgraftDatabase, port);
	FIELD(PgraftDatabase, is_ending);
	FIELD(PgraftDatabase, is_shutting_down);
	FIELD(PgraftDatabase, has_pending_restart);
	FIELD(PgraftDatabase, crashes);
	FIELD(PgraftDatabase, is_torn);
	FIELD(PgraftDatabase, is_incomplete);
	FIELD(PgraftDatabase, is_delayed);
	FIELD(PgraftDatabase, is_recovered);
	FIELD(PgraftDatabase, unarchived);
	FIELD(PgraftDatabase, needed_timeline);
	FIELD(PgraftDatabase, has_settings_error);
	FIELD(PgraftDatabase, has_low_limits);
	FIELD(PgraftDatabase, slots);
	FIELD(PgraftDatabase, missing_slots);
	FIELD(PgraftDatabase, server_version);
	FIELD(PgraftDatabase, status);
	FIELD(PgraftDatabase, standby_count);
	FIELD(PgraftDatabase, standbys);
	FIELD(PgraftDatabase, is_caught_up);
	FIELD(PgraftDatabase, standby_lsns);
	FIELD(PgraftDatabase, error);
	FIELD(PgraftDatabase, settings_revision);
	FIELD(PgraftDatabase, settings_marks);
	FIELD(PgraftDatabase, pending_settings);
	FIELD(PgraftDatabase, settings_problem);
	FIELD(PgraftDatabase, has_lost_settings);
	FIELD(PgraftDatabase, is_archive_failing);
	FIELD(PgraftDatabase, is_archiver_stuck);
	FIELD(PgraftDatabase, is_wal_piled_up);
	FIELD(PgraftDatabase, is_wal_paused);
	FIELD(PgraftDatabase, rewind_room_bytes);
	FIELD(PgraftDatabase, dropped_unix_ms);
	FIELD(PgraftDatabase, dropped_lsn);
	FIELD(PgraftDatabase, archive_failure);
	FIELD(PgraftDatabase, pooler_word);
	FIELD(PgraftDatabase, undrained_poolers);
	FIELD(PgraftDatabase, kept_sessions);
	FIELD(PgraftDatabase, lacks_whole_record);
}

static void
print_order_codes(void)
{
	CONSTANT(PGRAFT_ORDER_LOOK);
	CONSTANT(PGRAFT_ORDER_SET_ROLE);
	CONSTANT(PGRAFT_ORDER_PROMOTE);
	CONSTANT(PGRAFT_ORDER_END_SESSIONS);
	CONSTANT(PGRAFT_ORDER_JOIN);
	CONSTANT(PGRAFT_ORDER_SET_TOKENS);
	CONSTANT(PGRAFT_ORDER_CHECK_UPSTREAMS);
	CONSTANT(PGRAFT_ORDER_APPLY_SETTINGS);
	CONSTANT(PGRAFT_ORDER_TRY_LOGIN_RULES);
	CONSTANT(PGRAFT_ORDER_RELOAD);
	CONSTANT(PGRAFT_ORDER_DRAIN);
	CONSTANT(PGRAFT_ORDER_KEEP_SESSIONS);
	CONSTANT(PGRAFT_ORDER_END_KEPT_SESSIONS);
	CONSTANT(PGRAFT_SETTINGS_NONE);
	CONSTANT(PGRAFT_SETTINGS_STALE);
	CONSTANT(PGRAFT_SETTINGS_RESTART);
	CONSTANT(PGRAFT_SETTINGS_LOWERING);
	CONSTANT(PGRAFT_SETTINGS_FOR_PROMOTION);
	CONSTANT(PGRAFT_SETTINGS_NO_READS);
	CONSTANT(PGRAFT_REACH_COMPLETE);
	CONSTANT(PGRAFT_REACH_PARTIAL);
	CONSTANT(PGRAFT_REACH_REFUSED);
	CONSTANT(PGRAFT_REACH_NONE);
	CONSTANT(PGRAFT_REACH_HIGHER_LIMITS);
}

static void
print_joins(void)
{
	CONSTANT(PGRAFT_JOIN_FOLLOW);
	CONSTANT(PGRAFT_JOIN_REWIND);
	CONSTANT(PGRAFT_JOIN_CLONE);
}

static void
print_server_roles(void)
{
	CONSTANT(PGRAFT_SERVER_STARTING);
	CONSTANT(PGRAFT_SERVER_STANDBY);
	CONSTANT(PGRAFT_SERVER_PRIMARY);
}

static void
print_macros(void)
{
	CONSTANT(PGRAFT_ABI_VERSION);
	CONSTANT(PGRAFT_ERROR_TEXT_BYTES);
	CONSTANT(PGRAFT_LOG_TEXT_BYTES);
	CONSTANT(PGRAFT_LOG_CATEGORY_BYTES);
	TEXT(PGRAFT_SOCKET_NAME);
	TEXT(PGRAFT_CORE_HANDSHAKE);
	TEXT(PGRAFT_CORE_START);
	TEXT(PGRAFT_CORE_RELOAD);
	TEXT(PGRAFT_CORE_REQUEST_STOP);
	TEXT(PGRAFT_CORE_NEXT_LOG);
	TEXT(PGRAFT_CORE_NEXT_ORDER);
	TEXT(PGRAFT_CORE_ORDER_DONE);
	CONSTANT(PGRAFT_MAX_STANDBYS);
	CONSTANT(PGRAFT_CONNINFO_BYTES);
	CONSTANT(PGRAFT_PERMIT_NOT_NEEDED);
	CONSTANT(PGRAFT_MAX_FRAME_BYTES);
}

int
main(void)
{
	print_handshake();
	print_finding();
	print_config();
	print_status();
	print_log_record();
	print_status_codes();
	print_worker_states();
	print_roles();
	print_log_levels();
	print_request_codes();
	print_value_tags();
	print_order();
	print_database();
	print_order_codes();
	print_joins();
	print_server_roles();
	print_macros();
	return fflush(stdout) == 0 ? 0 : 1;
}
