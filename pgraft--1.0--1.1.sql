\echo Use "ALTER EXTENSION pgraft UPDATE TO '1.1'" to load this file. \quit

-- The database that pgraft keeps available

CREATE FUNCTION pgraft.get_cluster() RETURNS TABLE (
	node_id integer, role text, timeline integer, lag_bytes bigint, lag_microseconds bigint,
	sync text, address text, note text)
	AS 'MODULE_PATHNAME', 'pgraft_get_cluster' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION pgraft.get_cluster() IS 'like pgraft.cluster, with the lag in microseconds';

CREATE FUNCTION pgraft.get_failover() RETURNS TABLE (
	epoch bigint, phase text, primary_id integer, successor_id integer, mode text,
	standbys integer, failover_after_ms bigint, maintenance_until_ms bigint, max_lag_bytes bigint)
	AS 'MODULE_PATHNAME', 'pgraft_get_failover' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION pgraft.get_failover() IS 'like pgraft.failover, with times in milliseconds';

CREATE FUNCTION pgraft_switchover(target integer DEFAULT NULL) RETURNS boolean
	AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE;
COMMENT ON FUNCTION pgraft_switchover(integer) IS
	'makes another server the primary, by default the best standby, and waits for it; no commit is lost; clients must reconnect';

CREATE FUNCTION pgraft_failover(accept_loss boolean DEFAULT false) RETURNS boolean
	AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION pgraft_failover(boolean) IS
	'replaces the primary now; refused if commits could be lost, unless accept_loss is true';

CREATE FUNCTION pgraft_maintenance(duration interval DEFAULT NULL) RETURNS timestamptz
	AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE;
COMMENT ON FUNCTION pgraft_maintenance(interval) IS
	'suspends automatic failover for a time, and returns its end; null resumes failover';

CREATE FUNCTION pgraft_configure_failover(
	mode text DEFAULT NULL, standbys integer DEFAULT NULL, failover_after interval DEFAULT NULL,
	max_lag bigint DEFAULT NULL)
	RETURNS boolean
	AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE;
COMMENT ON FUNCTION pgraft_configure_failover(text, integer, interval, bigint) IS
	'sets what a commit waits for (async, sync, strict), how many standbys must have it, how long a primary may be silent before it is replaced, and how many bytes of its WAL the next one may lack in async mode; null leaves a value unchanged';

CREATE FUNCTION pgraft_detach() RETURNS boolean
	AS 'MODULE_PATHNAME' LANGUAGE C VOLATILE STRICT;
COMMENT ON FUNCTION pgraft_detach() IS
	'lets this server commit without the cluster from now on; requires pgraft.manage_replication to be off';

CREATE VIEW pgraft.cluster AS
	SELECT node_id, role, timeline, lag_bytes,
		lag_microseconds * interval '1 microsecond' AS lag, sync, address, note
	FROM pgraft.get_cluster();
COMMENT ON VIEW pgraft.cluster IS
	'one row per member: the role of its database, how far a standby is behind, and whether commits wait for it';

CREATE VIEW pgraft.failover AS
	SELECT epoch, phase, primary_id, successor_id, mode, standbys,
		failover_after_ms * interval '1 millisecond' AS failover_after,
		to_timestamp(maintenance_until_ms / 1000.0) AS maintenance_until, max_lag_bytes
	FROM pgraft.get_failover();
COMMENT ON VIEW pgraft.failover IS
	'the settings of failover, and the change of the primary that is in progress';

REVOKE ALL ON FUNCTION
	pgraft.get_cluster(), pgraft.get_failover(), pgraft_switchover(integer), pgraft_failover(boolean),
	pgraft_maintenance(interval), pgraft_configure_failover(text, integer, interval, bigint),
	pgraft_detach()
	FROM PUBLIC;
GRANT EXECUTE ON FUNCTION pgraft.get_cluster(), pgraft.get_failover() TO pgraft_monitor;
GRANT EXECUTE ON FUNCTION
	pgraft_switchover(integer), pgraft_failover(boolean), pgraft_maintenance(interval),
	pgraft_configure_failover(text, integer, interval, bigint), pgraft_detach()
	TO pgraft_admin;
GRANT SELECT ON pgraft.cluster, pgraft.failover TO pgraft_monitor;

-- Functions of 1.0, in the terms of the glossary.
COMMENT ON FUNCTION pgraft.get_findings() IS
	'findings about settings and measurements, for pgraft.settings_check';
COMMENT ON FUNCTION pgraft.get_endpoint_health() IS
	'whether each member is alive as seen from this one, and since when; null where unknown';
COMMENT ON FUNCTION pgraft_init() IS
	'creates a cluster with this node as its only member, on an empty pgraft.data_dir; true once this node leads';
COMMENT ON FUNCTION pgraft_add_node(integer, text, integer) IS
	'on the leader: sends the node the log, then makes it a member; true once that is committed; fails after pgraft.request_timeout without progress';
COMMENT ON FUNCTION pgraft_test() IS
	'self-test: flushes a file in pgraft.data_dir, and has a majority confirm a read';
COMMENT ON FUNCTION pgraft_backup_info(text) IS
	'verifies the checksum of a whole backup file, and describes it; needs pg_read_server_files too';
COMMENT ON FUNCTION pgraft_restore(text) IS
	'creates a new cluster from a backup, with this node as its only member, on an empty pgraft.data_dir; true once this node leads; needs pg_read_server_files too';
COMMENT ON FUNCTION pgraft_recover_cluster(text) IS
	'after a majority is lost permanently: makes this node the only member; confirm must equal pgraft.cluster_id; true once this node leads';
