\echo Use "ALTER EXTENSION pgraft UPDATE TO '1.4'" to load this file. \quit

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

-- Codes of reasons, notes and findings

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
