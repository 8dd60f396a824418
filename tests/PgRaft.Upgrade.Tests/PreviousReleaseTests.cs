// The program of the previous release, built from its commit, sets up a cluster. That is upgraded
// to the release in the tree while clients insert. On the way it loses its primary in both mixtures
// that matter: a new primary under an old Raft leader, and an old primary under a new one.
//
// Threading: one test at a time. Failure: the servers' logs are shown.

using PgRaft.Cluster.Tests.Harness;

namespace PgRaft.Upgrade.Tests;

public sealed class PreviousReleaseTests : ServerTest
{
    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(2);

    [Fact]
    [Trait("Category", "slow")]
    public async Task A_managed_cluster_is_upgraded_under_load_and_fails_over_while_it_is_mixed()
    {
        Assert.SkipWhen(
            Releases.Previous is null,
            "the previous release is not staged: build/stage-previous.sh needs git's history");
        var cluster = await ManagedCluster.InitAsync(
            configure: server => server.BinDirectory = Releases.Previous!);
        Keep(cluster.Servers);
        var (first, second, third) = (cluster.Servers[1], cluster.Servers[2], cluster.Servers[3]);
        await using var load = await InsertLoad.StartAsync(cluster, clients: 2);
        Assert.Equal(Releases.PreviousVersion, await VersionAsync(first));

        await UpgradeAsync(cluster, load, third);
        await third.ExecuteAsync("SET pgraft.read_consistency = current; TABLE probe");
        await RunAsync(third, "takes writes", "status");
        await RunAsync(third, "1.3+unknown", "status");
        await SetAsync(cluster, third, leader: second, "in force");
        await FailOverAsync(cluster, load, primary: third, leader: first);
        await UpgradeAsync(cluster, load, second);
        await FailOverAsync(cluster, load, primary: first, leader: second);
        await cluster.MakePrimaryAsync(first, Patience);
        await SetAsync(cluster, third, leader: second, "in force");
        await UpgradeAsync(cluster, load, first);

        var primary = await cluster.SettledAsync(Patience);
        await UpdateExtensionAsync(primary);
        await OperateAsync(cluster, primary);
        await load.StopAsync();
        Assert.Empty(load.Errors);
        Assert.Empty(load.StaleReads);
        Assert.Empty(load.Overlaps());
        foreach (var server in cluster.Servers.Servers)
        {
            Assert.Empty(await load.LostOnAsync(server));
        }
    }

    internal static async Task UpgradeAsync(
        ManagedCluster cluster, InsertLoad load, TestServer server)
    {
        await server.StopAsync();
        server.BinDirectory = Releases.Now;
        await server.StartAsync();
        await cluster.SettledAsync(Patience);
        await load.GoesOnAsync();
        Assert.Equal(Releases.NowVersion, await VersionAsync(server));
    }

    private static async Task FailOverAsync(
        ManagedCluster cluster, InsertLoad load, TestServer primary, TestServer leader)
    {
        await cluster.MakePrimaryAsync(primary, Patience);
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
        await primary.ExecuteAsync("CREATE VIEW own AS SELECT * FROM pgraft.failover");

        await primary.ExecuteAsync("ALTER EXTENSION pgraft UPDATE");

        Assert.Equal(
            [$"{Releases.NowVersion}|sync|00:00:03|5MB"],
            await primary.RowsAsync(
                "SELECT extversion, mode, failover_after, current_setting('work_mem') "
                    + "FROM pg_extension, own WHERE extname = 'pgraft'"));
    }

    // The new program works with the files and the roles that the old one has made.
    private static async Task OperateAsync(ManagedCluster cluster, TestServer primary)
    {
        var standby = cluster.Servers.Servers.First(server => server != primary);
        await RunAsync(standby, "pgraft join", "token");
        await RunAsync(standby, "in force", "config", "set", "work_mem=6MB", "max_lag=32MB");
        await RunAsync(standby, "is the primary", "switchover", "--to", $"{standby.NodeId}");
        await cluster.SettledAsync(Patience);
        await RunAsync(primary, "", "reinit");
        primary.FindPostmaster();
        await cluster.SettledAsync(Patience);
    }

    // A leader of either release takes a change that a server has tried.
    private static Task<CommandResult> SetAsync(
        ManagedCluster cluster, TestServer server, TestServer leader, string answer) =>
        Poll.UntilAsync(
            $"pgraft config set prints \"{answer}\"",
            async () =>
            {
                await cluster.MakeLeaderAsync(leader);
                return await ProgramSetup.TryRunAsync(server, "config", "set", "work_mem=5MB");
            },
            result => result.Output.Contains(answer, StringComparison.Ordinal), Patience);

    // While the cluster is mixed, status has a warning about the versions.
    private static Task<CommandResult> RunAsync(
        TestServer server, string text, params string[] arguments) => Poll.UntilAsync(
        $"pgraft {arguments[0]} prints \"{text}\"",
        () => ProgramSetup.TryRunAsync(server, arguments),
        result => result.Status is 0 or 6 && result.Output.Contains(text, StringComparison.Ordinal),
        Patience);

    private static Task<string> VersionAsync(TestServer server) =>
        server.ScalarAsync<string>("SELECT pgraft_get_version()");
}
