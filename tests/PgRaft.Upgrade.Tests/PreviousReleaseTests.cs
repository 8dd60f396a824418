// A managed cluster of the previous release, built from its commit, is upgraded to the one in the
// tree while clients insert. On the way it loses its primary in both mixtures that matter: a new
// primary under an old Raft leader, and an old primary under a new one.
//
// Threading: one test at a time. Failure: the servers' logs are shown.

using PgRaft.Cluster.Tests.Harness;

namespace PgRaft.Upgrade.Tests;

public sealed class PreviousReleaseTests : ServerTest
{
    private const string OpenPort =
        "SELECT severity FROM pgraft.settings_check WHERE name = 'pgraft.authenticate_members'";

    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(2);

    [Fact]
    [Trait("Category", "slow")]
    public async Task A_managed_cluster_is_upgraded_under_load_and_fails_over_while_it_is_mixed()
    {
        Assert.SkipWhen(
            Releases.Previous is null,
            "the previous release is not staged: build/stage-previous.sh needs git's history");
        var cluster = await ManagedCluster.StartAsync(
            configure: server => server.BinDirectory = Releases.Previous!);
        Keep(cluster.Servers);
        var (first, second, third) = (cluster.Servers[1], cluster.Servers[2], cluster.Servers[3]);
        await using var load = await InsertLoad.StartAsync(cluster, clients: 2);
        Assert.Equal(Releases.PreviousVersion, await VersionAsync(first));

        await UpgradeAsync(cluster, load, third);
        var refusal = await Assert.ThrowsAsync<Npgsql.PostgresException>(
            () => third.ExecuteAsync("SET pgraft.read_consistency = current; TABLE probe"));
        Assert.Equal("The primary does not run pgraft 1.2 or later.", refusal.Detail);
        await FailOverAsync(cluster, load, primary: third, leader: first);
        await UpgradeAsync(cluster, load, second);
        await FailOverAsync(cluster, load, primary: first, leader: second);
        await MakePrimaryAsync(cluster, first);
        await UpgradeAsync(cluster, load, first);

        var primary = await cluster.SettledAsync(Patience);
        await UpdateExtensionAsync(primary);
        await AuthenticateAsync(cluster, load, primary);
        await load.StopAsync();
        Assert.Empty(load.Errors);
        Assert.Empty(load.StaleReads);
        Assert.Empty(load.Overlaps());
        foreach (var server in cluster.Servers.Servers)
        {
            Assert.Empty(await load.LostOnAsync(server));
        }
    }

    private static async Task UpgradeAsync(
        ManagedCluster cluster, InsertLoad load, TestServer server)
    {
        await server.StopAsync();
        server.BinDirectory = Releases.Now;
        await server.StartAsync();
        await cluster.SettledAsync(Patience);
        await load.GoesOnAsync();
        Assert.Equal(Releases.NowVersion, await VersionAsync(server));
    }

    private static async Task MakePrimaryAsync(ManagedCluster cluster, TestServer server)
    {
        await Poll.UntilAsync(
            $"node {server.NodeId} is the primary",
            async () =>
            {
                var primary = await cluster.SettledAsync(Patience);
                if (primary != server)
                {
                    await server.ScalarAsync<bool>("SELECT pgraft_switchover($1)", server.NodeId);
                }

                return primary == server;
            },
            Patience);
    }

    private static async Task FailOverAsync(
        ManagedCluster cluster, InsertLoad load, TestServer primary, TestServer leader)
    {
        await MakePrimaryAsync(cluster, primary);
        await cluster.MakeLeaderAsync(leader);
        await load.GoesOnAsync();
        string before = leader.Log();

        await primary.KillAsync();

        var next = await cluster.PrimaryAsync(Patience);
        await load.GoesOnAsync();
        Assert.Empty(await load.LostOnAsync(next));
        Assert.Contains(
            $"node {next.NodeId} is appointed as the primary", leader.Log()[before.Length..],
            StringComparison.Ordinal);
        await primary.StartAsync();
        await cluster.SettledAsync(Patience);
    }

    private static async Task UpdateExtensionAsync(TestServer primary)
    {
        Assert.Equal(["sync"], await primary.RowsAsync("SELECT mode FROM pgraft.failover"));
        await primary.ExecuteAsync("CREATE VIEW own AS SELECT * FROM pgraft.failover");

        await primary.ExecuteAsync("ALTER EXTENSION pgraft UPDATE");

        Assert.Equal(
            [$"{Releases.NowVersion}|sync|1"],
            await primary.RowsAsync(
                "SELECT extversion, own.mode, standbys_in_force "
                    + "FROM pg_extension, own, pgraft.failover WHERE extname = 'pgraft'"));
        Assert.Equal(
            ["00:00:03|False|notice"],
            await primary.RowsAsync(
                "SELECT failover_after, standbys_automatic, severity FROM pgraft.failover, "
                    + "pgraft.settings_check WHERE name = 'failover_after'"));
        await primary.ExecuteAsync("SELECT pgraft_configure_failover(standbys => 0)");
        Assert.Equal(
            ["rules|True"],
            await primary.RowsAsync(
                "SELECT kind, cause LIKE '%(automatic)%' FROM pgraft.failover_history "
                    + "WHERE kind = 'rules'"));
    }

    private static async Task AuthenticateAsync(
        ManagedCluster cluster, InsertLoad load, TestServer primary)
    {
        const string Epoch = "SELECT epoch FROM pgraft.failover";
        long epoch = await primary.ScalarAsync<long>(Epoch);
        foreach (var server in cluster.Servers.Servers)
        {
            Assert.Equal(["critical"], await server.RowsAsync(OpenPort));
            server.Settings["pgraft.authenticate_members"] = "on";
            await server.ReloadAsync();
            await server.WaitForLogAsync("members are authenticated");
            Assert.Equal([""], await server.RowsAsync(OpenPort));
            await load.GoesOnAsync();
        }

        Assert.Equal(epoch, await primary.ScalarAsync<long>(Epoch));
    }

    private static Task<string> VersionAsync(TestServer server) =>
        server.ScalarAsync<string>("SELECT pgraft_get_version()");
}
