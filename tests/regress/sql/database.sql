-- A database that is not managed: there is nothing to be seen or ordered, and it says how to begin.
SELECT * FROM pgraft.cluster;
SELECT statement, test.outcome('SELECT ' || statement) AS outcome
FROM unnest(ARRAY[
	$$* FROM pgraft.database$$,
	$$* FROM pgraft.failover_history$$,
	$$pgraft_switchover()$$,
	$$pgraft_switchover(1)$$,
	$$pgraft_failover()$$,
	$$pgraft_failover(true)$$,
	$$pgraft_failover('true')$$,
	$$pgraft_failover('1')$$,
	$$pgraft_maintenance('10 min')$$,
	$$pgraft_maintenance('1 month')$$,
	$$pgraft_maintenance()$$,
	$$pgraft_configure_failover()$$,
	$$pgraft_configure_failover('semi')$$,
	$$pgraft_configure_failover(' Strict')$$,
	$$pgraft_configure_failover(standbys => -1)$$,
	$$pgraft_configure_failover(failover_after => '1 ms')$$,
	$$pgraft_configure_failover(failover_after => '1 year')$$,
	$$pgraft_configure_failover(max_lag => -1)$$]) AS statement;

-- Programs of release 1.1 name a function without its arguments: none has a second form.
SELECT 'pgraft_failover'::regproc;
SELECT proname FROM pg_proc WHERE probin LIKE '%pgraft' GROUP BY proname HAVING count(*) > 1;

-- Zones are listed with commas.
ALTER SYSTEM SET pgraft.zone = 'a,b';
ALTER SYSTEM SET pgraft.zone = E'a\nb';

-- Every change of the database commits without a permit.
CREATE TABLE test.unmanaged (i integer);
SELECT pgraft_detach() AS as_before;
DROP TABLE test.unmanaged;
