// What is shown of a managed database, compared with what was done to its servers.
using PgRaft.Cluster.Tests.Harness;

namespace PgRaft.Cluster.Tests.Columns;

public sealed class DatabaseColumnTests : ServerTest
{
    private const long Written = 4_000_000;

    [Fact]
    [ValuesOf(
        "pgraft.cluster", "node_id", "role", "timeline", "lag_bytes", "lag", "sync", "address",
        "note", "note_code")]
    [ValuesOf("pgraft_node")]
    [ValuesOf("pgraft.find_node")]
    public async Task Each_server_has_its_role_and_how_far_it_is_behind()
    {
        var cluster = await ManagedCluster.StartAsync();
        Keep(cluster.Servers);
        var primary = await cluster.HandedOverAsync();
        Assert.Equal(2, await primary.ScalarAsync<int>("SELECT pgraft.find_node('2')"));
        await primary.ExecuteAsync("INSERT INTO probe VALUES (7)");
        await Poll.UntilAsync(
            "a commit is replayed",
            () => cluster.Servers[2].ScalarAsync<bool>(
                "SELECT count(*) = 1 FROM probe WHERE i = 7"));
        await cluster.Servers[2].ExecuteAsync("SELECT pg_wal_replay_pause()");
        await primary.ExecuteAsync(
            "CREATE TABLE t AS SELECT repeat('x', 1000) "
                + $"FROM generate_series(1, {Written / 1000})");

        await Poll.UntilAsync(
            "the lag is seen",
            () => cluster.Servers[3].ScalarAsync<bool>(
                $"SELECT lag_bytes > {Written} AND lag > '0.5 s' AND sync = 'async' "
                    + "FROM pgraft.cluster WHERE node_id = 2"));
        Assert.Equal(
            [
                $"1|primary|1||127.0.0.1:{primary.Port}|",
                $"2|standby|1|async|127.0.0.1:{cluster.Servers[2].Port}|"
                    + "its replay is delayed or paused",
                $"3|standby|1|sync|127.0.0.1:{cluster.Servers[3].Port}|",
            ],
            await primary.RowsAsync(
                "SELECT node_id, role, timeline, sync, address, note FROM pgraft.cluster "
                    + "ORDER BY node_id"));
        foreach (var server in cluster.Servers.Servers)
        {
            Assert.Equal(["2|delayed"], await server.RowsAsync(
                "SELECT node_id, note_code FROM pgraft.cluster JOIN pgraft.get_cluster() "
                    + "USING (node_id, note) WHERE node_id = 2"));
        }

        Assert.Equal(
            ["1", "2", "3"],
            await primary.RowsAsync(
                "SELECT pgraft_node(address) FROM pgraft.cluster ORDER BY node_id"));
    }

    [Fact]
    [ValuesOf(
        "pgraft.failover", "epoch", "phase", "primary_id", "successor_id", "mode", "standbys",
        "failover_after", "maintenance_until", "max_lag_bytes", "standbys_in_force",
        "standbys_automatic")]
    public async Task The_rules_are_those_that_were_set()
    {
        const string Rules = """
            SELECT epoch, phase, primary_id, successor_id, mode, standbys, failover_after,
                extract(epoch FROM maintenance_until - now())::int BETWEEN 500 AND 600,
                max_lag_bytes
            FROM pgraft.failover
            """;
        var cluster = await ManagedCluster.StartAsync(
            configure: s => s.Settings["pgraft.election_timeout"] = s.NodeId == 2 ? "2s" : "1s");
        Keep(cluster.Servers);
        var server = cluster.Servers[1];
        Assert.Equal(["1|running|1||sync|1|00:00:03||16777216"], await server.RowsAsync(Rules));

        await using var session = await server.OpenAsync();
        var warnings = new List<string>();
        session.Notice += (_, e) => warnings.Add(e.Notice.MessageText);
        await session.ExecuteAsync("SELECT pgraft_configure_failover(max_lag => 0)");
        await session.ExecuteAsync(
            "SELECT pgraft_configure_failover(max_lag => pg_size_bytes('8kB'))");
        await session.ExecuteAsync("SELECT pgraft_configure_failover('strict', 2, '5 s', 1000)");
        Assert.Equal(["pgraft: max_lag is now only 1000 bytes"], warnings);
        await server.ExecuteAsync("SELECT pgraft_maintenance('10 min')");

        Assert.Equal(["1|running|1||strict|2|00:00:05|True|1000"], await server.RowsAsync(Rules));
        await Poll.UntilAsync(
            "two standbys are in force",
            () => server.ScalarAsync<bool>("SELECT standbys_in_force = 2 FROM pgraft.failover"));
        Assert.False(await server.ScalarAsync<bool>(
            "SELECT standbys_automatic FROM pgraft.failover"));

        // As release 1.1 declared it.
        Assert.Equal(
            ["strict|1000"],
            await server.RowsAsync("SELECT mode, max_lag_bytes FROM pgraft.get_failover()"));

        // The permit is below this member's election timeout, and shorter than by default.
        Assert.Empty(await NoticesAsync(cluster.Servers[2], "1500 ms"));
        Assert.Empty(await NoticesAsync(server, "1334 ms"));
        Assert.Equal(
            ["NOTICE: pgraft: each loss of the Raft leader now pauses commits for the election"],
            await NoticesAsync(server, "1333 ms"));
    }

    private static async Task<List<string>> NoticesAsync(TestServer server, string failoverAfter)
    {
        var notices = new List<string>();
        await using var session = await server.OpenAsync();
        session.Notice += (_, e) => notices.Add($"{e.Notice.Severity}: {e.Notice.MessageText}");
        await session.ExecuteAsync(
            $"SELECT pgraft_configure_failover(failover_after => '{failoverAfter}')");
        return notices;
    }
}
