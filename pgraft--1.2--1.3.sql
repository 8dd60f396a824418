\echo Use "ALTER EXTENSION pgraft UPDATE TO '1.3'" to load this file. \quit

-- Commit tokens are signed from this version on.  Servers of release 1.2 do not know such tokens.

CREATE OR REPLACE FUNCTION pgraft_commit_token() RETURNS text
	AS 'MODULE_PATHNAME', 'pgraft_signed_commit_token' LANGUAGE C VOLATILE;

-- Several settings and the rules of failover in one change

CREATE FUNCTION pgraft_change_config(settings jsonb, mode text DEFAULT NULL,
	standbys integer DEFAULT NULL, failover_after interval DEFAULT NULL, max_lag bigint DEFAULT NULL)
	RETURNS boolean AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE;
COMMENT ON FUNCTION pgraft_change_config(jsonb, text, integer, interval, bigint) IS
	'changes settings of all servers, and rules of failover: all of them, or none';
REVOKE ALL ON FUNCTION pgraft_change_config(jsonb, text, integer, interval, bigint) FROM PUBLIC;

-- The leader's rule for replacing a server's data, which "pgraft reinit" asks too.

CREATE FUNCTION pgraft.why_needed(node_id integer) RETURNS text
	AS 'MODULE_PATHNAME', 'pgraft_why_needed' LANGUAGE C VOLATILE;
COMMENT ON FUNCTION pgraft.why_needed(integer) IS
	'why the cluster cannot do without this server now; null if it can';
REVOKE ALL ON FUNCTION pgraft.why_needed(integer) FROM PUBLIC;
GRANT EXECUTE ON FUNCTION pgraft.why_needed(integer) TO pgraft_monitor;

-- A new member also gets pg_ident.conf, and learns which settings belong in pgraft.conf.

CREATE OR REPLACE FUNCTION pgraft.enroll() RETURNS json
	LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	secret_file text := current_setting('pgraft.cluster_secret_file');
	ident_file text := current_setting('ident_file');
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
		'ident', translate(encode(pg_read_binary_file(
			ident_file, 0, (pg_stat_file(ident_file, true)).size, true), 'base64'), E'\n', ''),
		'overrides', ARRAY(SELECT DISTINCT lower(name) FROM pg_file_settings
			WHERE name IS NOT NULL AND sourcefile LIKE '%/pgraft.conf'),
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

-- For "pgraft adopt", which has no other way to change a file on another host

CREATE FUNCTION pgraft.finish_adoption() RETURNS void
	LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	file text := (SELECT sourcefile FROM pg_settings
		WHERE name = 'pgraft.previous_security' AND sourcefile LIKE '%.pgraft/adoption.conf');
BEGIN
	IF file IS NOT NULL THEN
		EXECUTE format('COPY (SELECT WHERE false) TO %L', file);
		PERFORM pg_reload_conf();
	END IF;
END
$$;
COMMENT ON FUNCTION pgraft.finish_adoption() IS 'ends this server''s tolerance of members that are not adopted';
REVOKE ALL ON FUNCTION pgraft.finish_adoption() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION pgraft.finish_adoption() TO pgraft_admin;
