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

-- What decides whether a client can log in here, for "pgraft check" to compare among the servers.
-- Passwords are hidden.  Their hash goes only to a role that could copy pg_authid anyway.

CREATE FUNCTION pgraft.get_logins() RETURNS TABLE (source text, fact text, secrets text)
	LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp
	SET standard_conforming_strings = on AS $$
DECLARE
	secret CONSTANT text := '^(ldapbindpasswd|radiussecrets)=.*';
	ident_file text := current_setting('ident_file');
	ident_bytes bigint := (pg_stat_file(ident_file, true)).size;
	maps text[];
BEGIN
	-- The view exists from PostgreSQL 15 on, and fails without its file.
	IF to_regclass('pg_catalog.pg_ident_file_mappings') IS NOT NULL AND ident_bytes IS NOT NULL THEN
		maps := ARRAY(SELECT concat_ws(' ', map_name, sys_name, pg_username)
			FROM pg_ident_file_mappings WHERE map_name IS NOT NULL);
	ELSE
		maps := ARRAY(SELECT btrim(regexp_replace(regexp_replace(line, '#.*', ''), '\s+', ' ', 'g'))
			FROM string_to_table(encode(pg_read_binary_file(ident_file, 0, ident_bytes, true), 'escape'), E'\n') line);
	END IF;
	FOR source, fact, secrets IN
		SELECT 'pg_hba.conf', concat_ws(' ', type, array_to_string(database, ','), array_to_string(user_name, ','),
				address || coalesce('/' || (SELECT min(bits) FROM generate_series(0, 128) bits
					WHERE netmask(set_masklen(netmask::inet, least(bits, masklen(netmask::inet)))) = netmask::inet),
					' ' || netmask, ''),
				auth_method, (SELECT string_agg(regexp_replace(o, secret, '\1=********'), ' ') FROM unnest(options) o)),
			(SELECT encode(sha256(replace(string_agg(o, ' '), '\', '\\')::bytea), 'hex')
				FROM unnest(options) o, pg_roles
				WHERE o ~ secret AND rolname = session_user AND (rolsuper OR rolreplication))
		FROM pg_hba_file_rules WHERE type IS NOT NULL
		UNION ALL
		SELECT 'pg_ident.conf', map, NULL FROM unnest(maps) map WHERE map <> ''
		UNION ALL
		SELECT name, CASE
			WHEN name = 'ssl_cert_file' AND setting = current_setting('pgraft.tls_cert_file', true)
				THEN 'the member''s certificate'
			WHEN name = 'ssl_cert_file' THEN 'a certificate of the server''s own'
			WHEN setting = '' THEN 'not set'
			WHEN name ~ '_(file|dir)$' THEN 'set'
			ELSE setting END, NULL
		FROM pg_settings WHERE name IN ('ssl', 'ssl_cert_file', 'ssl_ca_file', 'ssl_crl_file', 'ssl_crl_dir',
			'ssl_min_protocol_version', 'ssl_max_protocol_version')
	LOOP
		-- The files may be in another encoding than the database.
		BEGIN
			PERFORM convert_to(fact, 'UTF8');
		EXCEPTION WHEN character_not_in_repertoire OR untranslatable_character THEN
			fact := encode(replace(fact, '\', '\\')::bytea, 'escape');
		END;
		RETURN NEXT;
	END LOOP;
END
$$;
COMMENT ON FUNCTION pgraft.get_logins() IS 'this server''s login rules and settings of TLS, to compare servers';
REVOKE ALL ON FUNCTION pgraft.get_logins() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION pgraft.get_logins() TO pgraft_admin;

-- Login rules for the whole cluster.  Changes need a superuser, whatever is granted.

CREATE FUNCTION pgraft.change_login_rules(action text, hba text, ident text, before integer) RETURNS boolean
	AS 'MODULE_PATHNAME', 'pgraft_change_login_rules' LANGUAGE C VOLATILE;
COMMENT ON FUNCTION pgraft.change_login_rules(text, text, text, integer) IS
	'does the work of the functions that change login rules';

CREATE FUNCTION pgraft_add_login_rule(rule text, before integer DEFAULT NULL, ident boolean DEFAULT false)
	RETURNS boolean LANGUAGE sql VOLATILE
	RETURN pgraft.change_login_rules('add', rule, CASE WHEN ident THEN rule END, before);
COMMENT ON FUNCTION pgraft_add_login_rule(text, integer, boolean) IS
	'adds a line to pg_hba.conf or pg_ident.conf of all servers';

CREATE FUNCTION pgraft_remove_login_rule(rule text, ident boolean DEFAULT false)
	RETURNS boolean LANGUAGE sql VOLATILE
	RETURN pgraft.change_login_rules('remove', rule, CASE WHEN ident THEN rule END, NULL);
COMMENT ON FUNCTION pgraft_remove_login_rule(text, boolean) IS
	'removes the line with this text or number from pg_hba.conf or pg_ident.conf of all servers';

CREATE FUNCTION pgraft_load_login_rules(hba text DEFAULT NULL, ident text DEFAULT NULL)
	RETURNS boolean LANGUAGE sql VOLATILE
	RETURN pgraft.change_login_rules('load', hba, ident, NULL);
COMMENT ON FUNCTION pgraft_load_login_rules(text, text) IS
	'replaces the login rules of all servers; without arguments, by this server''s files';

CREATE FUNCTION pgraft_unset_login_rules() RETURNS boolean LANGUAGE sql VOLATILE
	RETURN pgraft.change_login_rules('unset', NULL, NULL, NULL);
COMMENT ON FUNCTION pgraft_unset_login_rules() IS 'lets each server go by its own files again, as they are now';

CREATE FUNCTION pgraft.get_login_rules() RETURNS TABLE (file text, number integer, rule text, comment text)
	AS 'MODULE_PATHNAME', 'pgraft_get_login_rules' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION pgraft.get_login_rules() IS 'the rows of pgraft.login_rules';
CREATE VIEW pgraft.login_rules AS SELECT * FROM pgraft.get_login_rules();
COMMENT ON VIEW pgraft.login_rules IS 'the login rules that all servers are to have; without any, this server''s';

CREATE FUNCTION pgraft.get_login_rules_status() RETURNS TABLE (node_id integer, state text, problem text)
	AS 'MODULE_PATHNAME', 'pgraft_get_login_rules_status' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION pgraft.get_login_rules_status() IS 'the rows of pgraft.login_rules_status';
CREATE VIEW pgraft.login_rules_status AS SELECT * FROM pgraft.get_login_rules_status();
COMMENT ON VIEW pgraft.login_rules_status IS 'how far each server has those rules';

REVOKE ALL ON FUNCTION pgraft.change_login_rules(text, text, text, integer),
	pgraft_add_login_rule(text, integer, boolean), pgraft_remove_login_rule(text, boolean),
	pgraft_load_login_rules(text, text), pgraft_unset_login_rules(), pgraft.get_login_rules(),
	pgraft.get_login_rules_status() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION pgraft.get_login_rules(), pgraft.get_login_rules_status() TO pgraft_monitor;
GRANT SELECT ON pgraft.login_rules, pgraft.login_rules_status TO pgraft_monitor;
