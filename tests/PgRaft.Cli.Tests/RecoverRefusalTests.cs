// pgraft recover makes no second primary beside one of which it can know.
namespace PgRaft.Cli.Tests;

[Trait("Category", "slow")]
public sealed class RecoverRefusalTests : PoolerTest
{
    [Fact]
    public async Task A_pooler_that_reaches_the_primary_stops_a_recovery_and_the_advice_for_one()
    {
        await NewClusterOfAsync([await NewSiteAsync(), await NewSiteAsync(), await NewSiteAsync()]);
        await Sites[0].SqlAsync("SELECT pgraft_maintenance('10 min')");
        await JoinPoolerAsync(Join);
        var third = Sites[2];
        await AwaitStatesAsync(third, "serving");

        // The third is cut off: its worker proves no secret, and its program knows no server.
        await third.SqlAsync("SELECT pgraft_snapshot()");
        await third.PgCtlAsync("restart", "-o", "--pgraft.auth_enabled=off");
        File.WriteAllText($"{third.Home}/raft/servers", "");

        var status = await third.AwaitAsync(4, "reaches a primary", "status");
        Assert.DoesNotContain("pgraft recover", status.Output);
        await third.ExpectAsync(3, "the cluster still works: the pooler", "recover");
    }

    [Fact]
    [Trait("Category", "long")]
    public async Task A_read_replica_that_hears_the_primary_stops_the_recovery_of_another()
    {
        var (_, invitation) = await NewClusterAsync();
        var (near, far) = (await NewSiteAsync(), await NewSiteAsync());
        await near.ExpectAsync(0, "has joined", [.. near.Join(invitation), "--replica"]);
        await far.ExpectAsync(0, "has joined", [.. far.Join(invitation), "--replica"]);
        await far.PgCtlAsync("restart", "-o", "--pgraft.auth_enabled=off");
        File.WriteAllText($"{far.Home}/raft/servers", $"2 {near.Address}:{near.Port}\n");

        await far.ExpectAsync(3, "node 2 hears that node 1 takes writes", "recover");

        // A server that refuses the password runs, and may be of a newer generation.
        string passwords = $"{far.Home}/pgpass";
        File.WriteAllLines(passwords, File.ReadAllLines(passwords).Select(line => $"{line}0"));
        var refusal = await far.TryRunAsync(["recover"]);
        Assert.True(
            refusal.Status != 0 && refusal.Output.Contains("probably begun again"), refusal.Output);
    }

    [Fact]
    public async Task A_recovery_that_was_cut_does_not_continue_when_the_cluster_is_back()
    {
        var (first, invitation) = await NewClusterAsync();
        var replica = await NewSiteAsync();
        await replica.ExpectAsync(0, "has joined", [.. replica.Join(invitation), "--replica"]);
        string servers = File.ReadAllText($"{replica.Home}/raft/servers");
        File.WriteAllText($"{replica.Home}/raft/servers", "");
        await first.SqlAsync("SELECT pgraft_configure_failover(failover_after => '8 s')");
        await replica.ExpectAsync(3, "node 2 hears that node 1 takes writes", "recover");
        File.WriteAllText($"{replica.Home}/raft/servers", servers);

        await first.CrashAsync();
        File.Move($"{replica.Home}/state", $"{replica.Root}/state");
        await replica.ExpectAsync(3, "has no copy of the cluster's state", "recover");
        File.Move($"{replica.Root}/state", $"{replica.Home}/state");
        await replica.CutAsync("setup.jsonFounding", ["recover"]);
        await first.PgCtlAsync("start");
        await Poll.UntilAsync(
            "it writes", () => first.TrySqlAsync("INSERT INTO t VALUES (2)"), error => error == "");

        await replica.ExpectAsync(3, "has a majority", "recover");
    }
}
