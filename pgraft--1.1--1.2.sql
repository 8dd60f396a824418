\echo Use "ALTER EXTENSION pgraft UPDATE TO '1.2'" to load this file. \quit

-- The number of standbys that is in force, and whether it follows the members

CREATE FUNCTION pgraft.get_failover_state() RETURNS TABLE (
	epoch bigint, phase text, primary_id integer, successor_id integer, mode text,
	standbys integer, failover_after_ms bigint, maintenance_until_ms bigint, max_lag_bytes bigint,
	standbys_in_force integer, standbys_automatic boolean)
	AS 'MODULE_PATHNAME', 'pgraft_get_failover_state' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION pgraft.get_failover_state() IS 'like pgraft.failover, with times in milliseconds';
COMMENT ON FUNCTION pgraft.get_failover() IS 'like pgraft.get_failover_state, without its last columns';
REVOKE ALL ON FUNCTION pgraft.get_failover_state() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION pgraft.get_failover_state() TO pgraft_monitor;

CREATE OR REPLACE VIEW pgraft.failover AS
	SELECT epoch, phase, primary_id, successor_id, mode, standbys,
		failover_after_ms * interval '1 millisecond' AS failover_after,
		to_timestamp(maintenance_until_ms / 1000.0) AS maintenance_until, max_lag_bytes,
		standbys_in_force, standbys_automatic
	FROM pgraft.get_failover_state();

-- The database as a whole, its zones and its history

CREATE FUNCTION pgraft.get_database() RETURNS TABLE (
	state text, takes_writes boolean, reason text, primary_id integer, survives text,
	survives_servers integer, needed_zones text)
	AS 'MODULE_PATHNAME', 'pgraft_get_database' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION pgraft.get_database() IS 'like pgraft.database, with the zones as one text';

CREATE FUNCTION pgraft.get_zones() RETURNS TABLE (node_id integer, zone text)
	AS 'MODULE_PATHNAME', 'pgraft_get_zones' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION pgraft.get_zones() IS 'the members that have a zone, for pgraft.cluster';

CREATE FUNCTION pgraft.get_failover_history() RETURNS TABLE (
	number bigint, at timestamptz, kind text, epoch bigint, from_node integer, to_node integer,
	cause text, ordered_by text, from_lsn text, to_lsn text, pause_ms bigint)
	AS 'MODULE_PATHNAME', 'pgraft_get_failover_history' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION pgraft.get_failover_history() IS
	'like pgraft.failover_history, with positions as text and the pause in milliseconds';

CREATE VIEW pgraft.database AS
	SELECT state, takes_writes, reason, primary_id, survives, survives_servers,
		pg_catalog.string_to_array(needed_zones, ',') AS needed_zones
	FROM pgraft.get_database();
COMMENT ON VIEW pgraft.database IS
	'whether the database takes writes, and which losses it would survive now; needs no majority';

CREATE OR REPLACE VIEW pgraft.cluster AS
	SELECT node_id, role, timeline, lag_bytes,
		lag_microseconds * interval '1 microsecond' AS lag, sync, address, note,
		(SELECT z.zone FROM pgraft.get_zones() z WHERE z.node_id = c.node_id) AS zone
	FROM pgraft.get_cluster() c;

CREATE VIEW pgraft.failover_history AS
	SELECT number, at, kind, epoch, from_node, to_node, cause, ordered_by,
		from_lsn::pg_catalog.pg_lsn, to_lsn::pg_catalog.pg_lsn,
		pause_ms * interval '1 millisecond' AS pause
	FROM pgraft.get_failover_history();
COMMENT ON VIEW pgraft.failover_history IS
	'the last 100 changes of the primary, of the rules and of maintenance; the same on all members';

REVOKE ALL ON FUNCTION pgraft.get_database(), pgraft.get_zones(), pgraft.get_failover_history()
	FROM PUBLIC;
GRANT EXECUTE ON FUNCTION pgraft.get_database(), pgraft.get_zones(), pgraft.get_failover_history()
	TO pgraft_monitor;
GRANT SELECT ON pgraft.database, pgraft.failover_history TO pgraft_monitor;

-- A member by whatever names it. One function takes all types, and a quoted argument as text.

CREATE FUNCTION pgraft_node(node anycompatible) RETURNS integer
	AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE;
COMMENT ON FUNCTION pgraft_node(anycompatible) IS
	'the node id of the member with this id, address, host name or host:port';
REVOKE ALL ON FUNCTION pgraft_node(anycompatible) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION pgraft_node(anycompatible) TO pgraft_monitor;

-- The port is that of pgraft.port's default unless it is given.  Grants and the comment stay.

CREATE OR REPLACE FUNCTION pgraft_add_node(node_id integer, address text, port integer DEFAULT 7001)
	RETURNS boolean
	AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE;

-- A server that follows the primary, and is no member.  pgraft_remove_node removes it.

CREATE FUNCTION pgraft_add_replica(node_id integer) RETURNS boolean
	AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE;
COMMENT ON FUNCTION pgraft_add_replica(integer) IS
	'lets the server with this node id follow as a read replica';
REVOKE ALL ON FUNCTION pgraft_add_replica(integer) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION pgraft_add_replica(integer) TO pgraft_admin;

-- Two views lead to other functions now.  They go to whoever had the old ones.

DO $$
DECLARE
	granted record;
BEGIN
	FOR granted IN
		SELECT f.new, CASE a.grantee WHEN 0 THEN 'PUBLIC' ELSE a.grantee::pg_catalog.regrole::text END AS role
		FROM (VALUES ('pgraft.get_cluster()', 'pgraft.get_zones()'),
				('pgraft.get_failover()', 'pgraft.get_failover_state()')) f(old, new)
			JOIN pg_catalog.pg_proc p ON p.oid = f.old::pg_catalog.regprocedure::pg_catalog.oid,
			pg_catalog.aclexplode(p.proacl) a
	LOOP
		EXECUTE pg_catalog.format('GRANT EXECUTE ON FUNCTION %s TO %s', granted.new, granted.role);
	END LOOP;
END
$$;

-- A finding is shown also to a role that may not see the value of its setting.

CREATE OR REPLACE VIEW pgraft.settings_check AS
	WITH findings AS MATERIALIZED (SELECT * FROM pgraft.get_findings()),
		settings AS (SELECT name FROM pg_catalog.pg_settings WHERE name LIKE 'pgraft.%')
	SELECT s.name, pg_catalog.current_setting(s.name) AS value, f.severity, f.finding, f.advice
	FROM settings s LEFT JOIN findings f ON f.subject = s.name
	UNION ALL
	SELECT subject, value, severity, finding, advice FROM findings
	WHERE subject NOT IN (SELECT name FROM settings)
	UNION ALL
	SELECT 'extension', e.extversion,
		CASE WHEN e.extversion <> l.version THEN 'warning' END,
		CASE WHEN e.extversion <> l.version THEN 'the library has version ' || l.version END,
		CASE WHEN e.extversion <> l.version THEN 'Run ALTER EXTENSION pgraft UPDATE in this database.' END
	FROM pg_catalog.pg_extension e, @extschema@.pgraft_get_version() AS l(version)
	WHERE e.extname = 'pgraft';

-- Settings for the whole cluster, and the restart for them.  Their values may have secrets.

CREATE FUNCTION pgraft_set_config(name text, value text) RETURNS boolean
	AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE;
COMMENT ON FUNCTION pgraft_set_config(text, text) IS
	'changes a setting on all servers; with NULL each goes by its postgresql.conf again';

CREATE FUNCTION pgraft_begin_restart(pending_only boolean DEFAULT true) RETURNS boolean
	AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE;
COMMENT ON FUNCTION pgraft_begin_restart(boolean) IS
	'begins to restart the servers one after another; pgraft.restart shows the outcome';

CREATE FUNCTION pgraft.get_config() RETURNS TABLE (name text, value text)
	AS 'MODULE_PATHNAME', 'pgraft_get_config' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION pgraft.get_config() IS 'the rows of pgraft.config';
CREATE VIEW pgraft.config AS SELECT * FROM pgraft.get_config();
COMMENT ON VIEW pgraft.config IS 'the settings that all servers are to have';

CREATE FUNCTION pgraft.get_config_status() RETURNS TABLE (
	node_id integer, state text, pending_restart text, problem text)
	AS 'MODULE_PATHNAME', 'pgraft_get_config_status' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION pgraft.get_config_status() IS 'the rows of pgraft.config_status';
CREATE VIEW pgraft.config_status AS SELECT * FROM pgraft.get_config_status();
COMMENT ON VIEW pgraft.config_status IS 'how far each server has those settings';

CREATE FUNCTION pgraft.get_restart() RETURNS TABLE (state text, reason text)
	AS 'MODULE_PATHNAME', 'pgraft_get_restart' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION pgraft.get_restart() IS 'the rows of pgraft.restart';
CREATE VIEW pgraft.restart AS SELECT * FROM pgraft.get_restart();
COMMENT ON VIEW pgraft.restart IS 'how far the last restart of the servers has come';

REVOKE ALL ON FUNCTION pgraft_set_config(text, text), pgraft_begin_restart(boolean),
	pgraft.get_config(), pgraft.get_config_status(), pgraft.get_restart() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION pgraft_begin_restart(boolean) TO pgraft_admin;
GRANT EXECUTE ON FUNCTION pgraft.get_config() TO pg_read_all_settings;
GRANT EXECUTE ON FUNCTION pgraft.get_config_status(), pgraft.get_restart() TO pgraft_monitor;
GRANT SELECT ON pgraft.config TO pg_read_all_settings;
GRANT SELECT ON pgraft.config_status, pgraft.restart TO pgraft_monitor;

-- Tokens for "pgraft join".  A token is a role that expires, so PostgreSQL's own login proves both
-- sides.  It leads to all secrets of the cluster: "pgraft init" grants these functions to roles of
-- its own, and pgraft_admin does not have them.

CREATE FUNCTION pgraft.revoke_token(id text) RETURNS boolean
	LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	token regrole := to_regrole(quote_ident('pgraft_token_' || id));
BEGIN
	IF token IS NULL THEN
		RAISE invalid_parameter_value USING MESSAGE = format('pgraft: there is no token %L', id),
			HINT = '"pgraft token --list" shows them.';
	END IF;
	BEGIN
		EXECUTE format('DROP ROLE %s', token);
	EXCEPTION WHEN dependent_objects_still_exist THEN
		EXECUTE format('ALTER ROLE %s NOLOGIN VALID UNTIL ''-infinity''', token);
	END;
	RETURN true;
END
$$;
COMMENT ON FUNCTION pgraft.revoke_token(text) IS 'ends a token for "pgraft join"';

CREATE FUNCTION pgraft.add_token(id text, verifier text, valid_for interval) RETURNS timestamptz
	LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET datestyle = iso AS $$
BEGIN
	IF (id ~ '^[a-z0-9]{1,32}$' AND starts_with(verifier, 'SCRAM-SHA-256$')) IS NOT TRUE THEN
		RAISE invalid_parameter_value USING
			MESSAGE = 'pgraft: a token needs an id of small letters and digits, and a SCRAM verifier',
			HINT = '"pgraft token" makes both.';
	END IF;
	IF (valid_for BETWEEN interval '1 second' AND interval '30 days') IS NOT TRUE THEN
		RAISE invalid_parameter_value USING MESSAGE = 'pgraft: a token is valid for 1 second to 30 days';
	END IF;
	PERFORM pgraft.revoke_token(substring(rolname FROM '^pgraft_token_(.*)'))
	FROM pg_roles WHERE starts_with(rolname, 'pgraft_token_') AND rolvaliduntil < now();
	EXECUTE format('CREATE ROLE %I LOGIN PASSWORD %L VALID UNTIL %L IN ROLE pgraft_join',
		'pgraft_token_' || id, verifier, now() + valid_for);
	RETURN now() + valid_for;
END
$$;
COMMENT ON FUNCTION pgraft.add_token(text, text, interval) IS
	'creates a token for "pgraft join", and removes those that have expired';

CREATE FUNCTION pgraft.enroll() RETURNS json
	LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	secret_file text := current_setting('pgraft.cluster_secret_file');
BEGIN
	-- A session outlasts the password with which it began.
	IF NOT EXISTS (SELECT FROM pg_roles WHERE rolname = session_user
			AND starts_with(rolname, 'pgraft_token_') AND rolvaliduntil > clock_timestamp()) THEN
		RAISE insufficient_privilege USING MESSAGE = 'pgraft: this session has no valid token',
			HINT = 'Run "pgraft token" on a member.';
	END IF;
	RETURN json_build_object(
		'cluster', current_setting('pgraft.cluster_id'),
		'system_id', (SELECT system_identifier::text FROM pg_control_system()),
		'major', current_setting('server_version_num')::integer / 10000,
		'secret', pg_read_file(secret_file),
		'passfile', pg_read_file(regexp_replace(secret_file, '[^/]*$', 'pgpass')),
		'authority', pg_read_file(current_setting('pgraft.tls_ca_file')),
		'authority_key', pg_read_file(nullif(current_setting('pgraft.tls_ca_key_file'), '')),
		'hba', translate(encode(pg_read_binary_file(current_setting('hba_file')), 'base64'), E'\n', ''),
		'settings', (SELECT json_object_agg(name, setting) FROM (
			SELECT DISTINCT ON (name) name, setting FROM (
				SELECT lower(name) AS name, setting, seqno FROM pg_file_settings WHERE name IS NOT NULL
				UNION ALL
				SELECT name, setting, NULL FROM pg_settings WHERE name IN ('max_connections',
					'max_worker_processes', 'max_wal_senders', 'max_prepared_transactions',
					'max_locks_per_transaction', 'wal_level', 'listen_addresses', 'port')) every
			ORDER BY name, seqno DESC NULLS FIRST) last));
END
$$;
COMMENT ON FUNCTION pgraft.enroll() IS 'the secrets and settings that a new member needs, for a token';

REVOKE ALL ON FUNCTION pgraft.add_token(text, text, interval), pgraft.revoke_token(text), pgraft.enroll()
	FROM PUBLIC;

-- The outcome of a commit whose answer was lost; for everybody

CREATE FUNCTION pgraft_commit_token() RETURNS text
	AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE;
COMMENT ON FUNCTION pgraft_commit_token() IS 'names the running transaction, for pgraft_commit_outcome';

CREATE FUNCTION pgraft_commit_outcome(token text) RETURNS text
	AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION pgraft_commit_outcome(text) IS
	'committed, rolled back, or unknown as yet: what has become of the transaction of a token';
