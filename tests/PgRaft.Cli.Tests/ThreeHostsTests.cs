// The life of a cluster on hosts of their own, with no option but the data directory.
namespace PgRaft.Cli.Tests;

[Trait("Category", "slow")]
public sealed class ThreeHostsTests : ProgramTest
{
    [Fact]
    public async Task Three_commands_make_a_database_that_survives_the_loss_of_its_primary()
    {
        var (network, reason) = await HostNetwork.TryCreateAsync(3);
        Assert.SkipWhen(network is null, reason);
        Owned.Push(network);
        var (first, invitation) = await NewClusterAsync(network.PlaceOf(1), "--name", "shop");
        Site[] others =
            [await NewSiteAsync(network.PlaceOf(2)), await NewSiteAsync(network.PlaceOf(3))];

        var joined =
            await Task.WhenAll(others.Select(site => site.JsonAsync(site.Join(invitation))));

        Assert.Equal([2, 3], joined.Select(result => (int)result["node_id"]!).Order());
        await first.AwaitAsync(0, "any one server", "status");
        await AssertSecureAsync(first, others[0]);
        await first.SqlAsync("INSERT INTO t VALUES (2)");
        await first.CrashAsync();
        await first.AwaitAsync(6, "node 1: it has not reported", "status");
        await first.ExpectAsync(6, "node 1: unknown: server: it was not checked", "check");
        string uri = (string)(await first.JsonAsync("uri"))["uri"]!;
        Assert.Contains(network.PlaceOf(1).Address, uri);
        Assert.Equal("f\n", await Command.RunPostgresAsync(
            "psql", "-qAtX", "-c", "SELECT pg_is_in_recovery()",
            $"{uri}&user=pgraft_replicator&passfile={first.Home}/pgpass"));

        await first.PgCtlAsync("start");
        await first.AwaitHealthyAsync();
        await others[0].ExpectAsync(
            0, "Node 1 is the primary", "switchover", "--to", network.PlaceOf(1).Address);
        Assert.Equal("3", await first.SqlAsync("SELECT sum(i) FROM t"));
        Assert.Matches(
            @"(?s)failover +1 .*switchover +\d +1 ", await first.ExpectAsync(0, "", "history"));
        await first.AwaitHealthyAsync();
        await AssertTruthWithoutMajorityAsync(first, others);
    }

    private static async Task AssertSecureAsync(Site primary, Site standby)
    {
        Assert.Equal("2", await primary.SqlAsync(
            "SELECT count(*) FROM pg_stat_replication JOIN pg_stat_ssl USING (pid) "
                + "WHERE ssl AND usename = 'pgraft_replicator' AND state = 'streaming'"));
        Assert.Equal("on\non", await standby.SqlAsync(
            "SELECT setting FROM pg_settings WHERE name ~ '^pgraft.(tls|auth)_enabled'"));
        Assert.Equal("", await Command.RunAsync(
            "find", standby.Home, "-perm", "/077", "-o", "!", "-user", TestRun.ServerUser));
        await standby.AwaitAsync(0, "healthy", "check");
    }

    private static async Task AssertTruthWithoutMajorityAsync(Site primary, Site[] others)
    {
        await Task.WhenAll(others.Select(site => site.CrashAsync()));
        await primary.AwaitAsync(4, "there is no majority", "status");
        await others[0].AwaitAsync(4, "As far as node 1 knows", "status");
        await primary.CrashAsync();
        await primary.ExpectAsync(4, "\"takes_writes\":null", "status", "--json");
        await primary.ExpectAsync(4, "no member of a cluster answers", "switchover");
    }
}
