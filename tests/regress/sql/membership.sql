-- Changes of membership that must be refused; those that succeed need servers,
-- and are in the cluster tests.
SELECT statement, test.outcome('SELECT ' || statement) AS outcome
FROM unnest(ARRAY[
	$$pgraft_add_node(0, '127.0.0.1', 7002)$$,
	$$pgraft_add_node(65536, '127.0.0.1', 7002)$$,
	$$pgraft_add_node(-1, '127.0.0.1', 7002)$$,
	$$pgraft_add_node(2, '', 7002)$$,
	$$pgraft_add_node(2, 'two words', 7002)$$,
	$$pgraft_add_node(2, '127.0.0.1', 0)$$,
	$$pgraft_add_node(2, '127.0.0.1', 65536)$$,
	$$pgraft_remove_node(0)$$,
	$$pgraft_update_node(0, '127.0.0.1', 7002)$$,
	$$pgraft_update_node(1, 'two words', 7002)$$,
	$$pgraft_update_node(1, '127.0.0.1', 65536)$$]) AS statement;

-- Already there, not there, the last one.
SELECT test.outcome($$SELECT pgraft_add_node(1, '127.0.0.1', 7001)$$) AS already_member;
SELECT test.outcome($$SELECT pgraft_add_node('1', '127.0.0.1')$$) AS without_port,
	pg_get_function_arguments('pgraft_add_node'::regproc) AS arguments;
SELECT test.outcome('SELECT pgraft_remove_node(9)') AS no_member;
SELECT test.outcome($$SELECT pgraft_update_node(9, '127.0.0.1', 7009)$$) AS no_member_to_move;
SELECT test.outcome('SELECT pgraft_remove_node(1)') AS last_member;
SELECT node_id, is_leader FROM pgraft.nodes;

-- Leadership can only go to another member that answers; to the leader itself it
-- has gone already.
SELECT statement, test.outcome('SELECT ' || statement) AS outcome
FROM unnest(ARRAY[
	$$pgraft_transfer_leadership()$$,
	$$pgraft_transfer_leadership(NULL)$$,
	$$pgraft_transfer_leadership(1)$$,
	$$pgraft_transfer_leadership(9)$$,
	$$pgraft_transfer_leadership(0)$$,
	$$pgraft_transfer_leadership(-1)$$,
	$$pgraft_transfer_leadership(65536)$$]) AS statement;
SELECT pgraft_transfer_leadership(9);
SELECT pgraft_transfer_leadership();
SELECT pgraft_is_leader() AS still_leader;

-- A member by whatever names it.
SELECT pgraft_transfer_leadership(pgraft_node(pgraft_get_leader())) AS to_leader;
SELECT pgraft_node(1) AS id, pgraft_node('1') AS quoted, pgraft_node('127.0.0.1') AS address,
	pgraft_node(inet '127.0.0.1') AS inet, pgraft_node('LocalHost') AS name,
	pgraft_node('localhost:' || current_setting('pgraft.port')) AS with_port,
	pgraft_node('[127.0.0.1]:' || current_setting('pgraft.port')) AS in_brackets;
SELECT node, test.outcome(format('SELECT pgraft_node(%L)', node)) AS outcome
FROM unnest(ARRAY[NULL, '', '0', '-1', '9', '4294967297', '99999999999999999999', '127.0.0.9',
	'127.0.0.1:1', '127.0.0.1:', ':', '::1', '[::1]:1', '[]']) AS node;

-- Where it is already, another place, and back.
SELECT last_index FROM pgraft.log_stats \gset
SELECT pgraft_update_node(1, '127.0.0.1', current_setting('pgraft.port')::integer) AS same_place;
SELECT last_index - :last_index AS entries FROM pgraft.log_stats;
SELECT pgraft_update_node(1, 'localhost', 7777) AS moved;
SELECT last_index - :last_index AS entries FROM pgraft.log_stats;
SELECT node_id, address, port, is_leader FROM pgraft.nodes;
SELECT pgraft_update_node(1, '127.0.0.1', current_setting('pgraft.port')::integer) AS moved_back;
SELECT address, port = current_setting('pgraft.port')::integer AS port, is_leader FROM pgraft.nodes;
