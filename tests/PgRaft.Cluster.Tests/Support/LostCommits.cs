// Kills a primary while clients wait for the answer to COMMIT, in the three ways that can end.
//
// Commits need both standbys, and their WAL senders are frozen one after the other. The first group
// of clients gets its commits to one standby; the second only its tokens, because a trigger holds
// its commits; of the third nothing leaves the primary, so its transaction ids are given out again.
//
// Threading: one test drives it. Failure: what does not happen in time throws.
namespace PgRaft.Cluster.Tests.Support;

internal static class LostCommits
{
    public const int Groups = 3;
    public static readonly TimeSpan Patience = TimeSpan.FromSeconds(120);

    // No key: an order that is written twice must show.
    private const string Orders = """
        CREATE TABLE orders (number int, token text);
        CREATE FUNCTION hold() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN
            PERFORM pg_advisory_lock_shared(1), pg_advisory_unlock_shared(1); RETURN NULL; END$$;
        CREATE CONSTRAINT TRIGGER held AFTER INSERT ON orders INITIALLY DEFERRED
            FOR EACH ROW EXECUTE FUNCTION hold()
        """;

    public static async Task<ManagedCluster> StartAsync(int connections = 100)
    {
        var cluster = await ManagedCluster.StartAsync(
            configure: server => server.Settings["max_connections"] = $"{connections}",
            prepare: primary => primary.ExecuteAsync(Orders));
        await cluster.Servers[1].ExecuteAsync(
            "SELECT pgraft_configure_failover('strict', 2, '2 min')");
        return cluster;
    }

    /// <summary>From now on these standbys get no WAL.</summary>
    public static async Task<Freezer> HoldSendersAsync(TestServer primary, params int[] nodeIds) =>
        await Freezer.ProcessesAsync(await primary.ScalarAsync<int[]>(
            "SELECT array_agg(pid) FROM pg_stat_replication "
                + "WHERE substring(application_name, '^pgraft_([0-9]+)_')::int = ANY ($1)",
            nodeIds));

    /// <summary>Returns when all clients have ended, and all servers follow a new primary.
    /// </summary>
    /// <param name="cluster">From <see cref="StartAsync"/>.</param>
    /// <param name="groupSize">How many clients each group has.</param>
    /// <param name="write">Writes the order with this number, counted from 0.</param>
    public static async Task<TestServer> AtFailoverAsync(
        ManagedCluster cluster, int groupSize, Func<int, Task> write)
    {
        var old = await cluster.SettledAsync(Patience);
        TestServer[] standbys = [.. cluster.Servers.Servers.Where(server => server != old)];
        await using var control = await old.OpenAsync();
        await FailOverAfterAsync(old, "2 min");
        List<Task> clients = [];
        async Task StartGroupAsync(string waitEvent, int waiting)
        {
            clients.AddRange(Enumerable.Range(clients.Count, groupSize).Select(write));
            await Poll.UntilAsync(
                $"{waiting} clients wait for {waitEvent}",
                () => control.ScalarAsync<long>(
                    "SELECT count(*) FROM pg_stat_activity WHERE wait_event = $1", waitEvent),
                count => count == waiting, Patience);
        }

        await using var first = await HoldSendersAsync(old, standbys[0].NodeId);
        await StartGroupAsync("SyncRep", groupSize);
        await control.ExecuteAsync("SELECT pg_advisory_lock(1)");
        await StartGroupAsync("advisory", groupSize);
        string end = await control.ScalarAsync<string>("SELECT pg_current_wal_flush_lsn()::text");
        await Poll.UntilAsync("one standby has the tokens", () => standbys[1].ScalarAsync<bool>(
            "SELECT pg_last_wal_receive_lsn() >= $1::pg_lsn", end));
        await using var second = await HoldSendersAsync(old, standbys[1].NodeId);
        await control.ExecuteAsync("SELECT pg_advisory_unlock(1)");
        await StartGroupAsync("SyncRep", Groups * groupSize);

        await old.KillAsync();
        first.Abandon();
        second.Abandon();
        await FailOverAfterAsync(standbys[0], "3 s");
        await Poll.UntilAsync(
            "a standby is promoted",
            async () => (await Task.WhenAll(standbys.Select(
                s => s.ScalarAsync<bool>("SELECT pg_is_in_recovery()")))).Contains(false),
            Patience);
        await old.StartAsync();
        await Task.WhenAll(clients).WaitAsync(Patience);
        return await cluster.SettledAsync(Patience);
    }

    // Long while the senders are frozen, which would cause a failover too.
    private static Task FailOverAfterAsync(TestServer server, string time) => Poll.UntilAsync(
        $"failover_after is {time}",
        () => server.ScalarAsync<bool>(
            $"SELECT pgraft_configure_failover(failover_after => '{time}') IS NOT NULL"),
        Patience);
}
