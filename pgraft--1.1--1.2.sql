\echo Use "ALTER EXTENSION pgraft UPDATE TO '1.2'" to load this file. \quit

-- The number of standbys that is in force

CREATE FUNCTION pgraft.get_failover_state() RETURNS TABLE (
	epoch bigint, phase text, primary_id integer, successor_id integer, mode text,
	standbys integer, failover_after_ms bigint, maintenance_until_ms bigint, max_lag_bytes bigint,
	standbys_in_force integer)
	AS 'MODULE_PATHNAME', 'pgraft_get_failover_state' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION pgraft.get_failover_state() IS 'like pgraft.failover, with times in milliseconds';
COMMENT ON FUNCTION pgraft.get_failover() IS 'like pgraft.get_failover_state, without its last column';
REVOKE ALL ON FUNCTION pgraft.get_failover_state() FROM PUBLIC;
GRANT EXECUTE ON FUNCTION pgraft.get_failover_state() TO pgraft_monitor;

CREATE OR REPLACE VIEW pgraft.failover AS
	SELECT epoch, phase, primary_id, successor_id, mode, standbys,
		failover_after_ms * interval '1 millisecond' AS failover_after,
		to_timestamp(maintenance_until_ms / 1000.0) AS maintenance_until, max_lag_bytes,
		standbys_in_force
	FROM pgraft.get_failover_state();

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
