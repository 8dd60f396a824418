-- A founding member whose two peers do not exist: no leader, no majority, for ever.
-- Nothing may be promised, and each error says what is the matter.
SET pgraft.request_timeout = 200;
SELECT test.poll($$pgraft_get_worker_state() = 'RUNNING'$$) AS running;
SELECT pgraft_is_leader(), pgraft_get_leader(), pgraft_get_applied_index();
SELECT node_id, leader_id, state <> 'leader' AS not_leader, num_nodes FROM pgraft_get_cluster_status();
SELECT node_id, is_leader FROM pgraft_get_nodes();
SELECT test.poll($$(SELECT quorum IS FALSE FROM pgraft.health)$$) AS lost;
SELECT healthy, is_leader, leader_id, quorum, live_members, members, worker, lag, may_act,
	quorum_since = may_act_since AND quorum_since = live_members_since AS since FROM pgraft.health;
SELECT node_id, is_alive, last_error IS NOT NULL AS why FROM pgraft.endpoint_health ORDER BY node_id;

-- What a call ends with, and all that its error says, but for times.
CREATE FUNCTION test.report(statement text) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
	detail text;
	hint text;
BEGIN
	EXECUTE statement;
	RETURN 'ok';
EXCEPTION WHEN OTHERS THEN
	GET STACKED DIAGNOSTICS detail = PG_EXCEPTION_DETAIL, hint = PG_EXCEPTION_HINT;
	RETURN regexp_replace(concat_ws(E'\n', SQLSTATE || ' ' || SQLERRM, nullif(detail, ''), nullif(hint, '')),
		'[0-9]+\.[0-9] s', 'N s');
END
$$;

CREATE TABLE test.calls (place serial, call text);
INSERT INTO test.calls (call) VALUES
	('pgraft_get_version()'), ('pgraft_is_leader()'), ('pgraft_get_leader()'), ('pgraft_get_term()'),
	('pgraft_get_worker_state()'), ('pgraft_get_applied_index()'), ('pgraft_get_cluster_status()'),
	('pgraft_get_queue_status()'), ('pgraft_get_nodes()'), ('pgraft_get_nodes_from_raft()'),
	('pgraft.get_endpoint_status()'), ('pgraft_log_get_stats()'),
	('pgraft_log_get_replication_status()'), ('pgraft_kv_get_stats()'), ('pgraft_set_debug(false)'),
	('pgraft_init()'), ('pgraft_add_node(4, ''127.0.0.1'', 7004)'), ('pgraft_remove_node(2)'),
	('pgraft_update_node(2, ''127.0.0.1'', 7004)'), ('pgraft_transfer_leadership(2)'),
	('pgraft_test()'), ('pgraft_node(2)'), ('pgraft_add_replica(4)'),
	('pgraft_replicate_entry(''data'')'), ('pgraft_log_append(1, ''data'')'),
	('pgraft_log_commit(1)'), ('pgraft_log_apply(1)'), ('pgraft_log_get_entry(1)'),
	('pgraft_log_sync_with_leader()'),
	('pgraft_kv_put(''key'', ''value'')'), ('pgraft_kv_get(''key'')'),
	('pgraft_kv_get(''key'', ''local'')'), ('pgraft_kv_delete(''key'')'),
	('pgraft_kv_cas(''key'', 0, ''value'')'), ('pgraft_kv_exists(''key'')'), ('pgraft_kv_get_entry(''key'')'),
	('pgraft_kv_list_keys()'), ('pgraft_transfer_leadership()'),
	('pgraft_snapshot()'), ('pgraft_backup(''/tmp/no-quorum.backup'')'),
	('pgraft_backup_info(''/no/such/file'')'), ('pgraft_restore(''/no/such/file'')'),
	('pgraft_recover_cluster(''other-cluster'')'),
	('pgraft_health_check()'), ('pgraft.get_health()'), ('pgraft.get_endpoint_health()'),
	('pgraft.get_findings()'), ('pgraft.get_leadership_changes()'),
	('pgraft.get_cluster()'), ('pgraft.get_failover()'), ('pgraft.get_failover_state()'),
	('pgraft.get_database()'), ('pgraft.get_failover_history()'), ('pgraft.get_zones()'),
	('pgraft.why_needed(2)'), ('pgraft_change_config(''{"work_mem": "8MB"}'')'),
	('pgraft_switchover(2)'), ('pgraft_failover(true)'),
	('pgraft_maintenance(''1 min'')'), ('pgraft_configure_failover(''sync'')'),
	('pgraft_set_config(''work_mem'', ''8MB'')'), ('pgraft_begin_restart()'), ('pgraft.get_config()'),
	('pgraft.get_config_status()'), ('pgraft.get_restart()'),
	('pgraft.get_coded_cluster()'), ('pgraft.get_coded_database()'), ('pgraft.get_coded_restart()'),
	('pgraft.get_coded_findings()'), ('pgraft.find_node(''2'')'),
	('pgraft.hold_restart(true, true)'), ('pgraft.drain_poolers()'),
	('pgraft.get_warmth()'), ('pgraft.hurry_warming(''1 s'')'),
	('1; CALL pgraft.pooler_wait()'), ('pgraft.hear_pooler(''starting'', true)'),
	('pgraft.get_records()'), ('pgraft.set_record(''name'', 0, ''value'')'), ('pgraft.get_generation()'),
	('pgraft.get_builds()'),
	('pgraft.change_login_rules(''load'', NULL, NULL, NULL)'), ('pgraft.get_login_rules()'),
	('pgraft.get_login_rules_status()'), ('pgraft_add_login_rule(NULL)'), ('pgraft.inspect_host()'),
	('pgraft.run_program(''none'', '''')'), ('pgraft.read_state()'),
	('pgraft_commit_token()'), ('pgraft_commit_outcome(''none'')'), ('pgraft_detach()');
\pset format unaligned
SELECT call, test.report('SELECT ' || call) AS outcome FROM test.calls ORDER BY place;
\pset format aligned

-- A host with three members names none.
SELECT regexp_replace(test.report(format('SELECT pgraft_node(%L)', node)), ':[0-9]+', ':N', 'g') AS outcome
FROM unnest(ARRAY['127.0.0.1', '4']) AS node;
SELECT pgraft_node(address || ':' || port) FROM pgraft.nodes ORDER BY node_id;

-- All functions of the library are among them.
SELECT p.proname AS missing
FROM pg_depend d JOIN pg_extension e ON d.refobjid = e.oid AND d.deptype = 'e'
	JOIN pg_proc p ON d.classid = 'pg_proc'::regclass AND d.objid = p.oid
WHERE e.extname = 'pgraft' AND p.probin IS NOT NULL
	AND NOT EXISTS (SELECT FROM test.calls WHERE position(p.proname || '(' IN call) > 0)
ORDER BY 1;

-- Where the majority is gone for ever there is one way on.
RESET pgraft.request_timeout;
SELECT pgraft_recover_cluster('pgraft-cluster');
SELECT pgraft_is_leader(), pgraft_kv_put('key', 'value'), pgraft_kv_get('key');
SELECT node_id, is_leader FROM pgraft_get_nodes();
