\echo Use "ALTER EXTENSION pgraft UPDATE TO '1.3'" to load this file. \quit

-- Commit tokens are signed from this version on.  Servers of release 1.2 do not know such tokens.

CREATE OR REPLACE FUNCTION pgraft_commit_token() RETURNS text
	AS 'MODULE_PATHNAME', 'pgraft_signed_commit_token' LANGUAGE C VOLATILE;
