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
