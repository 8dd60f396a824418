// What is shown of a managed database as a whole, of its zones and of its history.
using PgRaft.Cluster.Tests.Harness;

namespace PgRaft.Cluster.Tests.Columns;

public sealed class DatabaseStatusColumnTests : ServerTest
{
    private const string Status = """
        SELECT state, takes_writes, primary_id, survives, survives_servers, needed_zones::text
        FROM pgraft.database
        """;

    [Fact]
    [ValuesOf(
        "pgraft.database", "state", "takes_writes", "reason", "primary_id", "survives",
        "survives_servers", "needed_zones", "reason_code")]
    [ValuesOf("pgraft.cluster", "zone")]
    public async Task Five_servers_in_three_zones_survive_the_primarys_zone_as_they_say()
    {
        string[] zones = ["' A '", "A", "B", "b", "'eu west'"];
        var cluster = await ManagedCluster.StartAsync(
            5, s => s.Settings["pgraft.zone"] = zones[s.NodeId - 1]);
        Keep(cluster.Servers);
        var last = cluster.Servers[5];
        await StatusAsync(last, "healthy|True|1|any two servers, or zone A, B or eu west|2|{}");
        Assert.Equal(
            ["A", "A", "B", "b", "eu west"],
            await last.RowsAsync("SELECT zone FROM pgraft.cluster ORDER BY node_id"));
        await using var load = await InsertLoad.StartAsync(cluster);

        await Task.WhenAll(cluster.Servers[1].KillAsync(), cluster.Servers[2].KillAsync());

        var primary = await cluster.PrimaryAsync();
        await load.GoesOnAsync();
        await load.StopAsync();
        Assert.Empty(await load.LostOnAsync(primary));
        await StatusAsync(
            last, $"degraded|True|{primary.NodeId}|zone A; not node 3, 4 or 5, not zone B or "
                + "eu west|0|{B,\"eu west\"}");
        Assert.Contains(
            "node 2: it has not reported recently",
            await last.ScalarAsync<string>("SELECT reason FROM pgraft.database"),
            StringComparison.Ordinal);
        Assert.Equal(
            ["the loss of zone B or eu west would stop writes"],
            await last.RowsAsync("SELECT finding FROM pgraft.settings_check WHERE name = 'zones'"));

        await Task.WhenAll(cluster.Servers[3].KillAsync(), cluster.Servers[4].KillAsync());

        await Poll.UntilAsync("nothing is known", async () =>
        {
            var settings = last.ConnectionSettings;
            settings.Options = "-c default_transaction_read_only=on";
            await using var connection = await TestServer.OpenAsync(settings.ConnectionString);
            return await connection.ScalarAsync<bool>(
                "SELECT state = 'unknown' AND takes_writes IS NULL AND reason_code = 'no_leader' "
                    + "FROM pgraft.database");
        });
    }

    [Fact]
    [ValuesOf(
        "pgraft.failover_history", "number", "at", "kind", "epoch", "from_node", "to_node", "cause",
        "ordered_by", "from_lsn", "to_lsn", "pause")]
    public async Task The_history_outlasts_the_servers_and_each_logs_it_once()
    {
        var cluster = await ManagedCluster.StartAsync(
            configure: s => s.Settings["log_min_messages"] = "warning");
        Keep(cluster.Servers);
        var (first, second, third) = (cluster.Servers[1], cluster.Servers[2], cluster.Servers[3]);
        await first.ExecuteAsync("CREATE ROLE \"on call\" LOGIN IN ROLE pgraft_admin");
        await cluster.FollowedAsync(first);
        var settings = first.ConnectionSettings;
        settings.Username = "on call";
        await using (var session = await TestServer.OpenAsync(settings.ConnectionString))
        {
            // The old primary keeps this session until it has answered.
            Assert.True(await session.ScalarAsync<bool>("SELECT pgraft_switchover(2)"));
        }

        await cluster.FollowedAsync(second);
        await second.KillAsync();
        int next = (await cluster.PrimaryAsync()).NodeId;
        await second.StartAsync();
        await cluster.SettledAsync(TimeSpan.FromSeconds(90));
        await third.WaitForLogAsync("history: failover");
        await third.RestartAsync();

        // A primary that is killed may have reported WAL that no standby has got.
        string[] wanted =
        [
            "switchover|2|1|2|as requested|on call on node 1|True",
            $"failover|3|2|{next}|the primary is silent||True",
        ];
        await Poll.UntilAsync(
            "both changes",
            () => third.RowsAsync("""
                SELECT kind, epoch, from_node, to_node, cause, ordered_by,
                    (from_lsn <= to_lsn OR (kind = 'failover' AND to_lsn > '0/0'))
                        AND pause BETWEEN '1 ms' AND now() - at
                FROM pgraft.failover_history WHERE from_node IS NOT NULL AND epoch < 4
                ORDER BY number
                """),
            rows => rows.SequenceEqual(wanted));
        await Task.WhenAll(
            cluster.Servers.Servers.Select(s => s.WaitForLogAsync("history: failover")));
        Assert.All(cluster.Servers.Servers, server => Assert.Single(
            server.Log().Split('\n'),
            l => l.Contains("history: failover from node 2", StringComparison.Ordinal)));
    }

    [Fact]
    [ValuesOf("pgraft.why_needed")]
    public async Task Each_member_tells_whether_the_leader_can_do_without_a_server()
    {
        var cluster = await ManagedCluster.StartAsync();
        Keep(cluster.Servers);
        var first = cluster.Servers[1];
        await cluster.FollowedAsync(first);
        const string Both = "SELECT pgraft.why_needed(1), pgraft.why_needed(2) IS NULL";

        foreach (var server in cluster.Servers.Servers)
        {
            await Poll.UntilAsync(
                "a standby can be spared", () => server.RowsAsync(Both),
                rows => rows is ["it is the primary|True"]);
        }

        Assert.Equal("22023", (await first.ErrorOfAsync("SELECT pgraft.why_needed(9)")).SqlState);
        Assert.Equal(
            "22023", (await first.ErrorOfAsync("SELECT pgraft.why_needed(NULL)")).SqlState);
    }

    private static Task<string> StatusAsync(TestServer server, string wanted) => Poll.UntilAsync(
        wanted, async () => (await server.RowsAsync(Status)).Single(), row => row == wanted);
}
