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

-- A standby that only lacks a slot gets reads too.

CREATE OR REPLACE FUNCTION pgraft.pooler_poll(state text, known_logins text) RETURNS json
	LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
DECLARE
	is_primary boolean := NOT pg_is_in_recovery();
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
	IF is_primary THEN
		SELECT max(until) INTO change FROM (
			SELECT usesysid, substring(application_name FROM '^pgraft change until ([0-9]{13})$')::bigint AS until
			FROM pg_stat_get_activity(NULL) WHERE starts_with(application_name, 'pgraft change')) announced
		WHERE until BETWEEN now_ms AND now_ms + 65000 AND pg_has_role(usesysid, 'pgraft_admin', 'MEMBER');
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
					split_part(current_setting('pgraft.role'), ':', 1),
					(SELECT sum(hashtextextended(concat_ws(' ', oid, xmin, rolvaliduntil > now()), 0)) FROM pg_authid),
					(SELECT sum(hashtextextended(concat_ws(' ', roleid, member), 0)) FROM pg_auth_members),
					(SELECT sum(hashtextextended(concat_ws(' ', oid, xmin), 0)) FROM pg_database)), 'UTF8')), 'hex') AS value)
			SELECT value, CASE WHEN value <> known_logins THEN pgraft.get_pooler_logins() END
			INTO digest, logins FROM present;
		END IF;
	END IF;
	RETURN json_build_object('is_primary', is_primary, 'change', change, 'loaded', pg_conf_load_time(),
		'epoch', substring(current_setting('pgraft.role', true) FROM '^[0-9]{1,18}')::bigint,
		'servers', servers, 'digest', digest, 'logins', logins);
END
$$;

-- Operations

-- Tasks, jobs and backups

-- Generations

-- Poolers

-- Before PostgreSQL 18 a role can give itself a verifier of any size, which would hold up every pooler.

CREATE OR REPLACE FUNCTION pgraft.get_pooler_logins() RETURNS json
	LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
	WITH RECURSIVE privileged AS (
		SELECT oid FROM pg_authid WHERE rolsuper OR rolreplication OR rolname IN ('pgraft_join',
			'pg_read_server_files', 'pg_write_server_files', 'pg_execute_server_program')
		UNION
		SELECT m.member FROM pg_auth_members m JOIN privileged p ON m.roleid = p.oid)
	SELECT json_build_object(
		'users', (SELECT json_object_agg(
				encode(decode(replace(rolname, E'\\', E'\\\\'), 'escape'), 'hex'), rolpassword ORDER BY oid)
			FROM pg_authid r
			WHERE rolcanlogin AND CASE WHEN octet_length(rolpassword) <= 512
					THEN rolpassword ~ '^SCRAM-SHA-256[$][0-9A-Za-z+/=:$]+$' END
				AND coalesce(rolvaliduntil > now(), true)
				AND r.oid NOT IN (SELECT oid FROM privileged)),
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
