\echo Use "ALTER EXTENSION pgraft UPDATE TO '1.4'" to load this file. \quit

-- This script runs as a superuser, and users may have created functions and operators in the extension's
-- schema.  So that schema is not searched, and a new object must name its own.
SET LOCAL search_path = pg_catalog, pg_temp;

-- Records of the cluster

CREATE FUNCTION pgraft.get_records(prefix text DEFAULT '', linearizable boolean DEFAULT false)
	RETURNS TABLE (name text, value text, revision bigint, changed_at timestamptz)
	AS 'MODULE_PATHNAME', 'pgraft_get_records' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION pgraft.get_records(text, boolean) IS 'what the program keeps for the whole cluster';

CREATE FUNCTION pgraft.set_record(name text, expected_revision bigint, value text, event text DEFAULT NULL)
	RETURNS bigint AS 'MODULE_PATHNAME', 'pgraft_set_record' LANGUAGE C VOLATILE;
COMMENT ON FUNCTION pgraft.set_record(text, bigint, text, text) IS
	'sets or deletes one of those records, if it has the expected revision';

REVOKE ALL ON FUNCTION pgraft.get_records(text, boolean), pgraft.set_record(text, bigint, text, text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION pgraft.get_records(text, boolean), pgraft.set_record(text, bigint, text, text)
	TO pgraft_admin;

-- Codes of reasons, notes and findings.  A function's columns cannot change, and users' views may depend
-- on the old functions, so each gets a second declaration.

CREATE FUNCTION pgraft.get_coded_cluster() RETURNS TABLE (
	node_id integer, role text, timeline integer, lag_bytes bigint, lag_microseconds bigint,
	sync text, address text, note text, note_code text)
	AS 'MODULE_PATHNAME', 'pgraft_get_cluster' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION pgraft.get_coded_cluster() IS 'like pgraft.get_cluster, with a code';

CREATE FUNCTION pgraft.get_coded_database() RETURNS TABLE (
	state text, takes_writes boolean, reason text, primary_id integer, survives text,
	survives_servers integer, needed_zones text, reason_code text)
	AS 'MODULE_PATHNAME', 'pgraft_get_database' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION pgraft.get_coded_database() IS 'like pgraft.get_database, with a code';

CREATE FUNCTION pgraft.get_coded_restart() RETURNS TABLE (
	state text, reason text, reason_code text)
	AS 'MODULE_PATHNAME', 'pgraft_get_restart' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION pgraft.get_coded_restart() IS 'like pgraft.get_restart, with a code';

CREATE FUNCTION pgraft.get_coded_findings() RETURNS TABLE (
	subject text, value text, severity text, finding text, advice text, code text)
	AS 'MODULE_PATHNAME', 'pgraft_get_findings' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION pgraft.get_coded_findings() IS 'like pgraft.get_findings, with a code';

DO $$
DECLARE
	name text;
	role text;
BEGIN
	FOREACH name IN ARRAY ARRAY['cluster', 'database', 'restart', 'findings'] LOOP
		EXECUTE pg_catalog.format('REVOKE ALL ON FUNCTION pgraft.get_coded_%s() FROM PUBLIC', name);
		FOR role IN SELECT CASE a.grantee WHEN 0::oid THEN 'PUBLIC' ELSE a.grantee::regrole::text END
			FROM pg_catalog.pg_proc p, pg_catalog.aclexplode(p.proacl) a
			WHERE p.oid = pg_catalog.format('pgraft.get_%s()', name)::regprocedure::oid
		LOOP
			EXECUTE pg_catalog.format('GRANT EXECUTE ON FUNCTION pgraft.get_coded_%s() TO %s', name, role);
		END LOOP;
	END LOOP;
END
$$;

CREATE OR REPLACE VIEW pgraft.cluster AS
	SELECT node_id, role, timeline, lag_bytes,
		lag_microseconds::float8 * interval '1 microsecond' AS lag, sync, address, note,
		(SELECT z.zone FROM pgraft.get_zones() z WHERE z.node_id = c.node_id) AS zone, note_code
	FROM pgraft.get_coded_cluster() c;

CREATE OR REPLACE VIEW pgraft.database AS
	SELECT state, takes_writes, reason, primary_id, survives, survives_servers,
		pg_catalog.string_to_array(needed_zones, ',') AS needed_zones, reason_code
	FROM pgraft.get_coded_database();

CREATE OR REPLACE VIEW pgraft.restart AS SELECT * FROM pgraft.get_coded_restart();

CREATE OR REPLACE VIEW pgraft.settings_check AS
	WITH findings AS MATERIALIZED (SELECT * FROM pgraft.get_coded_findings()),
		settings AS (SELECT name FROM pg_catalog.pg_settings WHERE name LIKE 'pgraft.%')
	SELECT s.name, pg_catalog.current_setting(s.name) AS value, f.severity, f.finding, f.advice, f.code
	FROM settings s LEFT JOIN findings f ON f.subject = s.name
	UNION ALL
	SELECT subject, value, severity, finding, advice, code FROM findings
	WHERE subject NOT IN (SELECT name FROM settings)
	UNION ALL
	SELECT 'extension', e.extversion,
		CASE WHEN e.extversion <> l.version THEN 'warning' END,
		CASE WHEN e.extversion <> l.version THEN 'the library has version ' || l.version END,
		CASE WHEN e.extversion <> l.version THEN 'Run ALTER EXTENSION pgraft UPDATE in this database.' END,
		CASE WHEN e.extversion <> l.version THEN 'extension' END
	FROM pg_catalog.pg_extension e, @extschema@.pgraft_get_version() AS l(version)
	WHERE e.extname = 'pgraft';

-- A user's operator in the extension's schema could fit these views' numbers better than PostgreSQL's.

CREATE OR REPLACE VIEW pgraft.failover AS
	SELECT epoch, phase, primary_id, successor_id, mode, standbys,
		failover_after_ms::float8 * interval '1 millisecond' AS failover_after,
		pg_catalog.to_timestamp(maintenance_until_ms::numeric / 1000.0) AS maintenance_until, max_lag_bytes,
		standbys_in_force, standbys_automatic
	FROM pgraft.get_failover_state();

CREATE OR REPLACE VIEW pgraft.failover_history AS
	SELECT number, at, kind, epoch, from_node, to_node, cause, ordered_by,
		from_lsn::pg_catalog.pg_lsn, to_lsn::pg_catalog.pg_lsn,
		pause_ms::float8 * interval '1 millisecond' AS pause
	FROM pgraft.get_failover_history();

-- A pooler asks with pgraft.pooler_poll(), and then waits until the answer would be another (shim/pooler).

CREATE FUNCTION pgraft.hear_pooler(state text, with_lists boolean) RETURNS boolean
	AS 'MODULE_PATHNAME', 'pgraft_hear_pooler' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION pgraft.hear_pooler(text, boolean) IS 'passes the state of a pooler on to the leader';

CREATE PROCEDURE pgraft.pooler_wait() AS 'MODULE_PATHNAME', 'pgraft_pooler_wait' LANGUAGE C;
COMMENT ON PROCEDURE pgraft.pooler_wait() IS 'exchanges heartbeats with a pooler until there is news for it';

CREATE FUNCTION pgraft.drain_poolers() RETURNS integer
	AS 'MODULE_PATHNAME', 'pgraft_drain_poolers' LANGUAGE C VOLATILE;
COMMENT ON FUNCTION pgraft.drain_poolers() IS
	'asks the poolers to take their readers off this standby, and counts those that have not';

-- PgBouncer does not tell whether a client in session mode is in a transaction.

CREATE FUNCTION pgraft.count_pooled_transactions(pids text, older_than interval) RETURNS bigint
	LANGUAGE plpgsql STRICT SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF NOT EXISTS (SELECT FROM pgraft.poolers WHERE 'pgraft_' || name = session_user) THEN
		RAISE insufficient_privilege USING MESSAGE = 'pgraft: this session is not that of a pooler',
			HINT = 'A pooler that was removed must join again.';
	END IF;
	RETURN (SELECT count(*) FROM pg_stat_get_activity(NULL)
		WHERE pid::text = ANY (string_to_array(pids, ' ')) AND client_addr = inet_client_addr()
			AND xact_start < now() - older_than);
END
$$;
COMMENT ON FUNCTION pgraft.count_pooled_transactions(text, interval) IS
	'tells a pooler that stops how many transactions of its clients still run';

REVOKE ALL ON FUNCTION pgraft.hear_pooler(text, boolean), pgraft.drain_poolers() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION pgraft.drain_poolers() TO pgraft_admin;
GRANT EXECUTE ON ROUTINE pgraft.pooler_wait(), pgraft.count_pooled_transactions(text, interval) TO PUBLIC;

-- A standby that only lacks a slot gets reads too.  "wait_ms" is how long the answer holds without news.

CREATE OR REPLACE FUNCTION pgraft.pooler_poll(state text, known_logins text) RETURNS json
	LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	is_primary boolean;
	is_draining boolean;
	wait_ms bigint;
	now_ms bigint := extract(epoch FROM clock_timestamp()) * 1000;
	change bigint;
	servers json;
	logins json;
	digest text;
BEGIN
	IF NOT EXISTS (SELECT FROM pg_authid WHERE rolname = session_user AND rolcanlogin
			AND starts_with(rolname, 'pgraft_pooler_') AND pg_has_role(oid, to_regrole('pgraft_join'), 'MEMBER')) THEN
		RAISE insufficient_privilege USING MESSAGE = 'pgraft: this session is not that of a pooler',
			HINT = 'A pooler that was removed must join again.';
	END IF;
	PERFORM set_config('application_name', 'pgraft pooler: ' || state, false);
	BEGIN
		is_draining := pgraft.hear_pooler(state, known_logins IS NOT NULL);
		wait_ms := 1800000;
		IF known_logins IS NOT NULL THEN
			SELECT least(wait_ms, ceil(extract(epoch FROM min(rolvaliduntil) - now()) * 1000)) INTO wait_ms
			FROM pg_authid WHERE rolvaliduntil BETWEEN now() AND now() + interval '1 hour';
			-- The end of such a statement changes pgraft.get_pooler_renewal(), and is no news.
			IF EXISTS (SELECT FROM pg_stat_get_activity(NULL) a
				WHERE a.state = 'active' AND a.query ~* 'alter[[:space:]].*[.]read_consistency') THEN
				wait_ms := 0;
			END IF;
		END IF;
	EXCEPTION WHEN undefined_function THEN
		NULL;					-- This server still runs the library of 1.3, so the pooler keeps asking.
	END;
	is_primary := NOT pg_is_in_recovery();
	IF is_primary THEN
		SELECT max(until) INTO change FROM (
			SELECT usesysid, substring(application_name FROM '^pgraft change until ([0-9]{13})$')::bigint AS until
			FROM pg_stat_get_activity(NULL) WHERE starts_with(application_name, 'pgraft change')) announced
		WHERE until BETWEEN now_ms AND now_ms + 3605000 AND pg_has_role(usesysid, 'pgraft_admin', 'MEMBER');
	END IF;
	IF known_logins IS NOT NULL THEN
		BEGIN
			PERFORM set_config('pgraft.request_timeout', '200', true);
			SELECT json_agg(c) INTO servers
			FROM (SELECT node_id, address, role, note IS NULL OR note_code = 'lacks_slots' AS is_well
				FROM pgraft.cluster) c;
		EXCEPTION WHEN OTHERS THEN
			NULL;				-- No leader has answered, and the pooler keeps its list.
		END;
		IF is_primary THEN
			-- The digest stands for all that the logins are made from, in the same snapshot, and costs
			-- far less.  It has no password in it.  After a failover a transaction id can come again.
			WITH present AS MATERIALIZED (SELECT encode(sha256(
				pg_read_binary_file(current_setting('pgraft.tls_ca_file')) || convert_to(concat_ws(' ',
					split_part(current_setting('pgraft.role'), ':', 1), pgraft.get_pooler_renewal(),
					(SELECT sum(hashtextextended(concat_ws(' ', oid, xmin, rolvaliduntil > now()), 0)) FROM pg_authid),
					(SELECT sum(hashtextextended(concat_ws(' ', roleid, member), 0)) FROM pg_auth_members),
					(SELECT sum(hashtextextended(concat_ws(' ', oid, xmin), 0)) FROM pg_database)), 'UTF8')), 'hex') AS value)
			SELECT value, CASE WHEN value <> known_logins THEN pgraft.get_pooler_logins() END
			INTO digest, logins FROM present;
		END IF;
	END IF;
	RETURN json_build_object('is_primary', is_primary, 'change', change, 'loaded', pg_conf_load_time(),
		'epoch', substring(current_setting('pgraft.role', true) FROM '^[0-9]{1,18}')::bigint,
		'servers', servers, 'digest', digest, 'logins', logins, 'is_draining', is_draining, 'wait_ms', wait_ms);
END
$$;

-- Warm standbys

CREATE FUNCTION pgraft.get_warmth(OUT state text, OUT hot_pages bigint, OUT warm_pages bigint, OUT note text)
	AS 'MODULE_PATHNAME', 'pgraft_get_warmth' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION pgraft.get_warmth() IS 'how many of the primary''s hot pages this standby has in memory';

CREATE FUNCTION pgraft.hurry_warming(duration interval) RETURNS boolean
	AS 'MODULE_PATHNAME', 'pgraft_hurry_warming' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION pgraft.hurry_warming(interval) IS 'has this standby load the primary''s hot pages now';

REVOKE ALL ON FUNCTION pgraft.get_warmth(), pgraft.hurry_warming(interval) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION pgraft.get_warmth() TO pgraft_monitor;
GRANT EXECUTE ON FUNCTION pgraft.hurry_warming(interval) TO pgraft_admin;

-- Tasks, jobs and backups

-- A member has another host do something by naming one of the program's tasks (HostTasks.cs).  A log may
-- show the request, so secrets in it are encrypted.

CREATE FUNCTION pgraft.run_program(task text, request text) RETURNS text
	AS 'MODULE_PATHNAME', 'pgraft_answer_task' LANGUAGE C STRICT VOLATILE;
COMMENT ON FUNCTION pgraft.run_program(text, text) IS 'has the program pgraft do a task on this host';

CREATE FUNCTION pgraft.require_member() RETURNS void
	LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	IF NOT EXISTS (SELECT FROM pg_roles WHERE rolname = session_user AND (rolsuper OR rolname = 'pgraft_replicator')) THEN
		RAISE insufficient_privilege USING MESSAGE = 'pgraft: only a member may call this function',
			HINT = 'Run the program pgraft on a server''s host.';
	END IF;
END
$$;
COMMENT ON FUNCTION pgraft.require_member() IS 'fails unless a member or a superuser has logged in';

CREATE FUNCTION pgraft.run_task(task text, request text) RETURNS text
	LANGUAGE sql STRICT SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
	SELECT pgraft.require_member();
	-- That task signs what it is given, so only this script may ask for it.
	SELECT pgraft.run_program(task, request) WHERE task <> 'seal-plan';
$$;
COMMENT ON FUNCTION pgraft.run_task(text, text) IS 'does a task on this host for another member';

CREATE OR REPLACE FUNCTION pgraft.try_repository() RETURNS text
	LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
	SELECT nullif(pgraft.run_program('try-repository'::text, ''::text), '');
$$;

CREATE OR REPLACE FUNCTION pgraft.try_upgrade(major integer, saves_state boolean) RETURNS text
	LANGUAGE sql STRICT SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
	SELECT nullif(pgraft.run_program(CASE WHEN saves_state THEN 'save-for-upgrade' ELSE 'try-upgrade' END, major::text), '');
$$;

CREATE OR REPLACE FUNCTION pgraft.rotate(request text) RETURNS json
	LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	home text := regexp_replace(current_setting('pgraft.cluster_secret_file'), '[^/]*$', '');
BEGIN
	IF request IS NULL THEN
		RETURN CASE WHEN home LIKE '%.pgraft/'
			THEN pg_read_file(home || 'rotation/secrets.json', 0, 65536, true)::json->'stage' END;
	END IF;
	PERFORM pgraft.require_member();
	IF request = 'password' THEN
		EXECUTE format('ALTER ROLE pgraft_replicator PASSWORD %L',
			pg_read_file(home || 'rotation/secrets.json')::json->>'verifier');
		RETURN NULL;
	END IF;
	RETURN pgraft.run_program('rotate'::text, request);
END
$$;

CREATE FUNCTION pgraft.read_state() RETURNS bytea
	AS 'MODULE_PATHNAME', 'pgraft_read_state' LANGUAGE C VOLATILE;
COMMENT ON FUNCTION pgraft.read_state() IS 'what pgraft_backup() writes';

CREATE OR REPLACE FUNCTION pgraft.get_state(known_index bigint) RETURNS bytea
	LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	state bytea;
BEGIN
	IF known_index IS DISTINCT FROM @extschema@.pgraft_get_applied_index() THEN
		state := pgraft.read_state();
	END IF;
	-- The state has the login rules as they were written, and pgraft_admin may not see their passwords.
	IF position('ldapbindpasswd'::bytea IN state) > 0 OR position('radiussecrets'::bytea IN state) > 0 THEN
		PERFORM pgraft.require_member();
	END IF;
	RETURN state;
END
$$;

-- Where the local superuser needs a password, backups are made as pgraft_replicator, which can copy the
-- whole database anyway.  It has pgBackRest's functions only meanwhile, because pg_upgrade fails on a
-- privilege for a function that the next version has renamed.  The user's event triggers do not fire.

CREATE FUNCTION pgraft.allow_backup(is_allowed boolean) RETURNS void
	LANGUAGE plpgsql STRICT SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET session_replication_role = replica AS $$
BEGIN
	PERFORM pgraft.require_member();
	EXECUTE format(
		CASE WHEN is_allowed THEN 'GRANT EXECUTE ON FUNCTION %s TO pgraft_replicator'
			ELSE 'REVOKE EXECUTE ON FUNCTION %s FROM pgraft_replicator' END,
		(SELECT string_agg(oid::regprocedure::text, ', ') FROM pg_proc
		WHERE pronamespace = 'pg_catalog'::regnamespace AND proname IN ('pg_backup_start', 'pg_backup_stop',
			'pg_start_backup', 'pg_stop_backup', 'pg_create_restore_point', 'pg_switch_wal')));
END
$$;
COMMENT ON FUNCTION pgraft.allow_backup(boolean) IS 'lets pgBackRest work as the members'' role, or ends that';

-- A new server also learns which values of pgraft.conf the cluster's settings hide.  This function has only
-- its caller's rights, and reads none of the cluster's secrets itself.

CREATE FUNCTION pgraft.describe_host(rotation json, secret text, passfile text, authority text, authority_key text)
	RETURNS json LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
	SELECT json_build_object(
		'rotation', rotation,
		'cluster', current_setting('pgraft.cluster_id'),
		'system_id', (SELECT system_identifier::text FROM pg_control_system()),
		'major', current_setting('server_version_num')::integer / 10000,
		'secret', secret, 'passfile', passfile, 'authority', authority, 'authority_key', authority_key,
		'hba', translate(encode(pg_read_binary_file(current_setting('hba_file')), 'base64'), E'\n', ''),
		'ident', translate(encode(pg_read_binary_file(
			current_setting('ident_file'), 0, (pg_stat_file(current_setting('ident_file'), true)).size, true), 'base64'), E'\n', ''),
		'overrides', ARRAY(SELECT DISTINCT lower(name) FROM pg_file_settings
			WHERE name IS NOT NULL AND sourcefile LIKE '%/pgraft.conf'),
		'hidden', (SELECT json_object_agg(lower(name), setting ORDER BY seqno) FROM pg_file_settings
			WHERE sourcefile LIKE '%/pgraft.conf'
				AND lower(name) = ANY (string_to_array(current_setting('pgraft.shared_settings', true), ', '))),
		'settings', (SELECT json_object_agg(name, setting) FROM (
			SELECT DISTINCT ON (name) name, setting FROM (
				SELECT lower(name) AS name, setting, seqno FROM pg_file_settings WHERE name IS NOT NULL
				UNION ALL
				SELECT name, setting, NULL FROM pg_settings WHERE name IN ('max_connections',
					'max_worker_processes', 'max_wal_senders', 'max_prepared_transactions',
					'max_locks_per_transaction', 'wal_level', 'listen_addresses', 'port')) every
			ORDER BY name, seqno DESC NULLS FIRST) last));
$$;
COMMENT ON FUNCTION pgraft.describe_host(json, text, text, text, text) IS
	'this server''s settings and login rules, with the given secrets';
REVOKE ALL ON FUNCTION pgraft.describe_host(json, text, text, text, text) FROM PUBLIC;

CREATE FUNCTION pgraft.get_host_settings() RETURNS json
	LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
	SELECT pgraft.require_member();
	SELECT pgraft.describe_host(NULL::json, ''::text, ''::text, ''::text, NULL::text);
$$;
COMMENT ON FUNCTION pgraft.get_host_settings() IS 'what pgraft.enroll() gives, without the secrets';

CREATE OR REPLACE FUNCTION pgraft.enroll() RETURNS json
	LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	secret_file text := current_setting('pgraft.cluster_secret_file');
	rotation_file text := regexp_replace(secret_file, '[^/]*$', 'rotation/secrets.json');
	passfile text := pg_read_file(regexp_replace(secret_file, '[^/]*$', 'pgpass'));
	rotation json;
BEGIN
	-- A backup saves the settings too.
	IF NOT EXISTS (SELECT FROM pg_roles WHERE rolname = session_user AND rolsuper) THEN
		-- The files are read before the checks, so a new password is never taken for the old one.
		rotation := pg_read_file(rotation_file, 0, 65536, true);
		PERFORM pgraft.require_token();
		IF rotation->>'stage' NOT IN ('Closed', 'Switched') THEN
			RAISE object_not_in_prerequisite_state USING MESSAGE = 'pgraft: the cluster''s secrets are being replaced',
				HINT = 'Finish "pgraft rotate" first, and use a new token.';
		END IF;
	END IF;
	RETURN pgraft.describe_host(rotation, pg_read_file(secret_file), passfile,
		pg_read_file(current_setting('pgraft.tls_ca_file')),
		pg_read_file(nullif(current_setting('pgraft.tls_ca_key_file'), '')));
END
$$;

-- The backups' plan is a record of the cluster (PlanRecord.cs), and the table of release 1.3 becomes a view.

CREATE FUNCTION pgraft.get_backup_plan() RETURNS TABLE (
	repository text, every interval, keep interval, last_backup_at timestamptz, restorable_from timestamptz,
	failed_at timestamptz, failure text, verified_at timestamptz, verify_failure text,
	schedule text, time_zone text, is_tuned boolean, last_backup text, checked_at timestamptz,
	check_failure text, missing text, gap_found_at timestamptz, damaged_backup text, warnings text, rival text,
	second_repository text, second_last_backup_at timestamptz, second_restorable_from timestamptz,
	second_failed_at timestamptz, second_failure text, second_missing text, second_problem text,
	verify_every interval, verify_since timestamptz, verify_obstacle text, proven_at timestamptz,
	proof_seconds integer)
	LANGUAGE plpgsql ROWS 1 SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
BEGIN
	RETURN QUERY SELECT plan.*
	FROM pgraft.get_records('backup/plan'::text, false) r, json_populate_record(NULL::pgraft.backup_plan, r.value::json) plan
	WHERE r.name = 'backup/plan';
EXCEPTION WHEN feature_not_supported OR object_not_in_prerequisite_state THEN
	-- A server without records has no plan.
	RETURN;
END
$$;
COMMENT ON FUNCTION pgraft.get_backup_plan() IS 'the row of pgraft.backup_plan';

REVOKE ALL ON FUNCTION pgraft.run_program(text, text), pgraft.require_member(), pgraft.run_task(text, text),
	pgraft.read_state(), pgraft.allow_backup(boolean), pgraft.get_host_settings(), pgraft.get_backup_plan() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION pgraft.run_task(text, text), pgraft.allow_backup(boolean), pgraft.get_host_settings()
	TO pgraft_admin;
GRANT EXECUTE ON FUNCTION pgraft.get_backup_plan() TO pgraft_monitor, pg_read_all_data;

-- A rollback does not take the record back.  That does no harm, because the table counts while it exists.
DO $$
DECLARE
	plan text;
	grants text;
BEGIN
	LOCK pgraft.backup_plan;

	-- The answer is empty for a row that came with a copy of another cluster's database.
	SELECT pgraft.run_program('seal-plan'::text, (to_jsonb(p) - 'state'::text - 'settings'::text
		|| jsonb_build_object('keep_days', ceil(extract(epoch FROM keep) / 86400)::integer))::text) INTO plan
	FROM pgraft.backup_plan p WHERE EXISTS (SELECT FROM pg_settings WHERE name = 'pgraft.manage_replication' AND setting = 'on');

	-- Whoever may read one of the columns that stay keeps that right.
	SELECT string_agg(format(
		'GRANT SELECT (%I) ON pgraft.backup_plan TO %s; GRANT EXECUTE ON FUNCTION pgraft.get_backup_plan() TO %2$s;',
		a.attname, CASE acl.grantee WHEN 0 THEN 'PUBLIC' ELSE acl.grantee::regrole::text END), ' ') INTO grants
	FROM pg_class c JOIN pg_attribute a ON a.attrelid = c.oid, aclexplode(c.relacl || a.attacl) acl
	WHERE c.oid = 'pgraft.backup_plan'::regclass AND a.attnum BETWEEN 1 AND 9 AND acl.privilege_type = 'SELECT'
		AND acl.grantee NOT IN (c.relowner, 'pgraft_monitor'::regrole::oid);

	DROP TABLE pgraft.backup_plan;
	CREATE VIEW pgraft.backup_plan AS SELECT * FROM pgraft.get_backup_plan();
	REVOKE ALL ON pgraft.backup_plan FROM PUBLIC;
	GRANT SELECT ON pgraft.backup_plan TO pgraft_monitor;
	IF grants IS NOT NULL THEN
		EXECUTE grants;
	END IF;
	IF plan <> '' THEN
		PERFORM pgraft.set_record('backup/plan'::text, NULL::bigint, plan, NULL::text);
	END IF;
END
$$;
COMMENT ON VIEW pgraft.backup_plan IS 'where and how often backups are made, and how the last ones have ended';

-- Generations

-- It is open to all who may use the schema, because poolers ask it, and it is no secret.
CREATE FUNCTION pgraft.get_generation() RETURNS text
	AS 'MODULE_PATHNAME', 'pgraft_get_generation' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION pgraft.get_generation() IS
	'the identity that a recovery, a restore or a major upgrade gives the cluster';
GRANT EXECUTE ON FUNCTION pgraft.get_generation() TO PUBLIC;

-- Builds

CREATE FUNCTION pgraft.get_builds() RETURNS TABLE (node_id integer, build text)
	AS 'MODULE_PATHNAME', 'pgraft_get_builds' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION pgraft.get_builds() IS 'the version and the commit that each member runs';
REVOKE ALL ON FUNCTION pgraft.get_builds() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION pgraft.get_builds() TO pgraft_monitor;

-- Poolers

-- A connection keeps what its login has read, and keeps its database from being dropped, renamed or copied.
-- Those commands wait five seconds for it.  Reading the locks is costly, so the statements are looked at first.

CREATE FUNCTION pgraft.get_pooler_renewal() RETURNS text
	LANGUAGE plpgsql STABLE SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	rules text;
	renewal text;
BEGIN
	BEGIN
		rules := concat(encode(sha256(pg_read_binary_file(current_setting('hba_file'))), 'hex'),
			(pg_stat_file(current_setting('hba_file'))).modification <= pg_conf_load_time());
	EXCEPTION WHEN undefined_file OR insufficient_privilege THEN
		NULL;					-- The server keeps its rules too.
	END;
	WITH sessions AS (SELECT * FROM pg_stat_get_activity(NULL) WHERE backend_type = 'client backend')
	SELECT coalesce(sum(hashtextextended(fact, 0)), 0) INTO renewal FROM (
		SELECT rules
		UNION ALL
		SELECT s::text FROM pg_db_role_setting s
		UNION ALL
		SELECT concat(oid, datacl, datallowconn) FROM pg_database WHERE datacl IS NOT NULL OR NOT datallowconn
		UNION ALL
		SELECT DISTINCT usesysid::text FROM sessions
		WHERE NOT starts_with(application_name, 'pgraft') AND (SELECT oid FROM pg_authid WHERE oid = usesysid) IS NULL
		UNION ALL
		-- Such a statement has committed, and waits until the standbys have the setting.
		SELECT pid::text FROM sessions WHERE state = 'active' AND query ~* 'alter[[:space:]].*[.]read_consistency'
		UNION ALL
		SELECT virtualtransaction FROM pg_locks l
		WHERE EXISTS (SELECT FROM sessions WHERE state = 'active' AND query ~* '(drop|create|alter)[[:space:]]+database')
			AND locktype = 'object' AND classid = 'pg_database'::regclass AND mode IN ('ShareLock', 'AccessExclusiveLock')
			AND EXISTS (SELECT FROM sessions s WHERE s.datid = l.objid AND s.pid <> l.pid)) facts (fact);
	RETURN renewal;
END
$$;
COMMENT ON FUNCTION pgraft.get_pooler_renewal() IS 'changes when poolers must replace their connections';

-- Before PostgreSQL 18 a role can give itself a verifier of any size, which would hold up every pooler.

CREATE FUNCTION pgraft.get_pooler_roles() RETURNS TABLE (name name, obstacle text)
	LANGUAGE sql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
	WITH RECURSIVE privileged AS (
		SELECT oid FROM pg_authid WHERE rolsuper OR rolreplication OR rolname IN ('pgraft_join',
			'pg_read_server_files', 'pg_write_server_files', 'pg_execute_server_program')
		UNION
		SELECT m.member FROM pg_auth_members m JOIN privileged p ON m.roleid = p.oid)
	SELECT rolname, CASE
			WHEN oid IN (SELECT oid FROM privileged) THEN 'privileged'
			WHEN rolname = 'pgbouncer' OR rolname ~ E'[\x01-\x1f]' THEN 'name'
			WHEN rolpassword IS NULL THEN 'no_password'
			WHEN rolvaliduntil <= now() THEN 'expired'
			WHEN octet_length(rolpassword) > 512 THEN 'verifier'
			WHEN starts_with(rolpassword, 'md5') THEN 'md5'
			WHEN rolpassword !~ '^SCRAM-SHA-256[$][0-9A-Za-z+/=:$]+$'
				OR length(split_part(split_part(rolpassword, '$', 2), ':', 2)) > 128 THEN 'verifier' END
	FROM pg_authid WHERE rolcanlogin
$$;
COMMENT ON FUNCTION pgraft.get_pooler_roles() IS 'the roles that can log in, and what keeps each from using a pooler';
REVOKE ALL ON FUNCTION pgraft.get_pooler_renewal(), pgraft.get_pooler_roles() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION pgraft.get_pooler_roles() TO pgraft_admin;

CREATE OR REPLACE FUNCTION pgraft.get_pooler_logins() RETURNS json
	LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	SELECT json_build_object(
		'users', (SELECT json_object_agg(
				encode(decode(replace(rolname, E'\\', E'\\\\'), 'escape'), 'hex'), rolpassword ORDER BY oid)
			FROM pgraft.get_pooler_roles() JOIN pg_authid ON rolname = name WHERE obstacle IS NULL),
		'renewal', pgraft.get_pooler_renewal(),
		'databases', ARRAY(SELECT datname FROM pg_database
			WHERE datallowconn AND datname ~ '^[A-Za-z0-9_.-]+$' ORDER BY oid),
		'authority', ARRAY(SELECT (regexp_matches(
			encode(pg_read_binary_file(current_setting('pgraft.tls_ca_file')), 'escape'),
			'-----BEGIN CERTIFICATE-----[^-]*-----END CERTIFICATE-----', 'g'))[1]))
$$;

-- A procedure that commits cannot have a SET clause.  So this one sets the path in each of its
-- transactions, or a user's operator in the caller's path could run with the caller's rights.

CREATE OR REPLACE PROCEDURE pgraft.pause_poolers(wait interval DEFAULT '00:00:05') LANGUAGE plpgsql AS $$
DECLARE
	give_up pg_catalog.timestamptz;
	until bigint;
	late pg_catalog.record;
BEGIN
	SET LOCAL search_path = pg_catalog, pg_temp;
	give_up := clock_timestamp() + wait;
	IF (wait BETWEEN interval '0' AND interval '1 minute') IS NOT TRUE THEN
		RAISE invalid_parameter_value USING MESSAGE = 'pgraft: poolers are waited for at most 1 minute';
	END IF;
	IF pg_is_in_recovery() THEN
		RAISE object_not_in_prerequisite_state USING MESSAGE = 'pgraft: only the primary can pause the poolers',
			HINT = 'Connect to the primary, or run "pgraft switchover".';
	END IF;

	-- Three seconds more are for the change to begin.
	until := extract(epoch FROM give_up) * 1000 + 3000;
	PERFORM set_config('application_name', concat('pgraft change until ', until), false);
	NOTIFY pgraft_poolers;
	LOOP
		COMMIT;
		SET LOCAL search_path = pg_catalog, pg_temp;
		EXIT WHEN clock_timestamp() >= give_up OR NOT EXISTS (
			SELECT FROM pgraft.poolers WHERE state NOT IN ('not connected', 'silent')
				AND paused_until IS DISTINCT FROM to_timestamp(until / 1000.0));
		PERFORM pg_sleep(0.005);
	END LOOP;
	FOR late IN SELECT * FROM pgraft.poolers
		WHERE paused_until IS DISTINCT FROM to_timestamp(until / 1000.0)
	LOOP
		RAISE WARNING 'pgraft: % at % has not paused (%), so its clients may get errors',
			late.name, late.address, late.state;
	END LOOP;
END
$$;

-- For the program, before a switchover.  PostgreSQL 14 has no role that may make a checkpoint.

CREATE FUNCTION pgraft.checkpoint() RETURNS void
	LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS 'CHECKPOINT';
COMMENT ON FUNCTION pgraft.checkpoint() IS 'makes a checkpoint, so that this server restarts sooner';
REVOKE ALL ON FUNCTION pgraft.checkpoint() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION pgraft.checkpoint() TO pgraft_admin;

CREATE FUNCTION pgraft.switch_wal() RETURNS pg_lsn
	LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS 'SELECT pg_switch_wal()';
COMMENT ON FUNCTION pgraft.switch_wal() IS 'begins a new WAL segment, so that standbys follow a successor sooner';
REVOKE ALL ON FUNCTION pgraft.switch_wal() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION pgraft.switch_wal() TO pgraft_admin;

-- For the program.  A user's function beside pgraft_node(anycompatible) would fit any call better.

CREATE FUNCTION pgraft.find_node(node text) RETURNS integer
	AS 'MODULE_PATHNAME', 'pgraft_node' LANGUAGE C VOLATILE;
COMMENT ON FUNCTION pgraft.find_node(text) IS 'like pgraft_node, in a schema where users create nothing';
REVOKE ALL ON FUNCTION pgraft.find_node(text) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION pgraft.find_node(text) TO pgraft_monitor;

-- What a pooler has read back from its PgBouncer goes into its role's comment, so that it is known
-- while the pooler is down too.  pgraft.add_pooler() resets it.

CREATE FUNCTION pgraft.describe_pooler(pool_mode text, keeps_prepared boolean) RETURNS void
	LANGUAGE plpgsql STRICT SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	own record;
BEGIN
	SELECT * INTO own FROM pgraft.poolers WHERE 'pgraft_' || name = session_user;
	IF NOT FOUND THEN
		RAISE insufficient_privilege USING MESSAGE = 'pgraft: this session is not that of a pooler',
			HINT = 'A pooler that was removed must join again.';
	ELSIF pool_mode NOT IN ('session', 'transaction', 'statement') THEN
		RAISE invalid_parameter_value USING MESSAGE = format('pgraft: %L is not a pool mode', pool_mode);
	ELSIF (own.pool_mode, own.keeps_prepared) IS DISTINCT FROM (pool_mode, keeps_prepared) THEN
		EXECUTE format('COMMENT ON ROLE %I IS %L', session_user, concat_ws(' ', own.address, pool_mode, keeps_prepared));
	END IF;
END
$$;
COMMENT ON FUNCTION pgraft.describe_pooler(text, boolean) IS 'records how the PgBouncer of the calling pooler works';

CREATE OR REPLACE VIEW pgraft.poolers AS
	SELECT p.*, (SELECT CASE pg_catalog.split_part(pg_catalog.shobj_description(oid, 'pg_authid'::name), ' ', 3)
			WHEN 't' THEN true WHEN 'f' THEN false END
		FROM pg_catalog.pg_roles WHERE rolname::text = 'pgraft_'::text || p.name) AS keeps_prepared
	FROM pgraft.get_poolers() p;

-- The grants that were copied above for users' roles must not count as the extension's own, or pg_dump would
-- leave them out.  Such an entry also breaks pg_upgrade once its role is dropped, and from PostgreSQL 17 on
-- keeps the role from being dropped.

WITH copied (classoid, objoid, owner) AS (
	SELECT tableoid, oid, relowner FROM pg_class WHERE oid = 'pgraft.backup_plan'::regclass
	UNION ALL
	SELECT tableoid, oid, proowner FROM pg_proc
	WHERE pronamespace = 'pgraft'::regnamespace AND proname ~ '^get_(coded_|backup_plan)'),
gone AS (
	DELETE FROM pg_init_privs WHERE (classoid, objoid) IN (
		SELECT classoid, objoid FROM copied JOIN pg_init_privs USING (classoid, objoid), aclexplode(initprivs)
		WHERE grantee NOT IN (owner, 'pgraft_monitor'::regrole::oid, 'pg_read_all_data'::regrole::oid))
	RETURNING classoid, objoid)
DELETE FROM pg_shdepend WHERE deptype = 'i' AND (classid, objid) IN (TABLE gone)
	AND dbid = (SELECT oid FROM pg_database WHERE datname = current_database());
