\echo Use "ALTER EXTENSION pgraft UPDATE TO '1.4'" to load this file. \quit

-- Records of the cluster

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
