// What a recovery leaves behind on real servers: old members that come back, and a lost first site.
using System.Text.Json.Nodes;

namespace PgRaft.Cli.Tests;

[Trait("Category", "slow")]
public sealed class GenerationTests : ProgramTest
{
    private const string Recovered = "the cluster was recovered without these members";
    private const string Generation = "SELECT pgraft.get_generation()";

    [Fact]
    public async Task An_old_majority_takes_no_writes_and_both_sides_say_why()
    {
        var (first, invitation) = await NewClusterAsync();
        var (second, third) = (await JoinAsync(invitation), await JoinAsync(invitation));
        await first.AwaitHealthyAsync();
        string before = await first.SqlAsync(Generation);
        await third.PgCtlAsync("stop");
        await third.ExpectAsync(4, "Start it", "recover");
        await first.SqlAsync("INSERT INTO t VALUES (2)");
        await first.CrashAsync();
        await second.CrashAsync();

        // The survivor with less WAL names the one that has more. Without the secret they stay
        // apart, and form no majority.
        await second.PgCtlAsync("start", "-o", "--pgraft.auth_enabled=off");
        await third.PgCtlAsync("start");
        await third.AwaitAsync(3, "node 2 has later commits", "recover");
        await second.CrashAsync();
        await third.AwaitAsync(0, "runs with this server alone", "recover");
        await Task.WhenAll(first.PgCtlAsync("start"), second.PgCtlAsync("start"));

        await first.AwaitAsync(4, Recovered, "status");
        Assert.DoesNotContain("keeps its cluster", await first.ExpectAsync(4, "critical", "check"));
        await first.ExpectAsync(3, "this host was left behind", "pause", "1m");
        await first.ExpectAsync(3, "this host was left behind", "restore", "--to", "1s ago");
        await first.ExpectAsync(4, "--replace brings it back", "status");
        await first.ExpectAsync(0, "Would ask", "remove", "--here", "--check");
        await first.AwaitAsync(3, "this host was left behind", "recover", "--check");
        await Poll.UntilAsync(
            "the survivor tells of them", () => third.TryRunAsync(["check"]),
            result => result.Output.Contains("this cluster was recovered without it"));

        // They remember it while the survivor is down.
        await Task.WhenAll(third.PgCtlAsync("stop"), first.CrashAsync(), second.CrashAsync());
        await Task.WhenAll(first.PgCtlAsync("start"), second.PgCtlAsync("start"));
        await first.AwaitAsync(4, Recovered, "status");
        Assert.NotEqual("", await first.TrySqlAsync("INSERT INTO t VALUES (100)"));
        Assert.Equal("3", await first.ReadFencedAsync("SELECT sum(i) FROM t"));

        await third.PgCtlAsync("start");
        await third.AwaitAsync(6, "node 3 takes writes", "status");
        var again = await third.JsonAsync("recover");
        await first.ExpectAsync(0, "Node 1 has joined", ByRewind(first, again));
        await second.AwaitAsync(6, "not among them", "status");
        await second.ExpectAsync(3, "this host was left behind", "switchover");
        await second.ExpectAsync(0, "this host was left behind", "before-stop");
        await second.CrashAsync();
        await second.ExpectAsync(3, "this host was left behind", "reinit");
        await second.ExpectAsync(0, "Node 2 has joined", second.Join(again)[..^2]);
        Assert.Equal($"{second.RaftPort}", await second.SqlAsync("SHOW pgraft.port"));
        await third.AwaitHealthyAsync();
        Assert.Equal("1", await first.SqlAsync("SELECT sum(i) FROM t"));
        Assert.Matches("^0-[0-9a-f]{16}$", before);
        Assert.StartsWith("1-", await third.SqlAsync(Generation));
        Assert.Equal(
            await third.SqlAsync(Generation), $"{(await first.JsonAsync("status"))["generation"]}");
        Assert.Empty(first.OldData);
        Assert.Single(second.OldData);
    }

    [Fact]
    public async Task A_second_site_takes_over_and_the_first_comes_back_by_a_rewind() =>
        await LoseTheFirstSiteAsync(
            async (site, command) => await site.ExpectAsync(0, "", command));

    [Fact]
    [Trait("Category", "long")]
    public async Task Both_commands_continue_after_a_power_failure_at_each_change()
    {
        HavePowerFailures = true;
        await LoseTheFirstSiteAsync(async (site, command) =>
            Assert.InRange(await site.CutAtEachStepAsync(command), 3, 200));
    }

    private static string[] ByRewind(Site site, JsonNode invitation) =>
        [.. site.Join(invitation).Select(word => word == "--replace" ? "--rewind" : word)];

    private async Task LoseTheFirstSiteAsync(Func<Site, string[], Task> run)
    {
        const string Shared = $"{Generation}, value FROM pgraft.get_records('node_ids')";
        var (first, invitation) = await NewClusterAsync();
        await first.ExpectAsync(0, "", "config", "set", "work_mem=7MB");
        var (replica, other) = (await NewSiteAsync(), await NewSiteAsync());
        await replica.ExpectAsync(0, "has joined", [.. replica.Join(invitation), "--replica"]);
        await other.ExpectAsync(0, "has joined", [.. other.Join(invitation), "--replica"]);
        Assert.True(File.Exists($"{replica.Home}/state"));
        await first.SqlAsync("SELECT pgraft_kv_put('site', 'one')");
        Assert.Equal("t", await replica.SqlAsync("SELECT pgraft.inspect_host()"));
        await replica.ExpectAsync(3, "has a majority", "recover");
        await Poll.UntilAsync(
            "it has the generation and the records",
            async () => await replica.SqlAsync(Shared) == await first.SqlAsync(Shared),
            same => same);
        await other.PgCtlAsync("stop");
        await first.SqlAsync("INSERT INTO t VALUES (2)");
        await Poll.UntilAsync(
            "it has the row", () => replica.SqlAsync("SELECT sum(i) FROM t"), sum => sum == "3");
        await replica.PgCtlAsync("stop");
        await first.SqlAsync("INSERT INTO t VALUES (100)");
        await first.CrashAsync();
        await Task.WhenAll(replica.PgCtlAsync("start"), other.PgCtlAsync("start"));

        await other.ExpectAsync(3, "node 2 has later commits", "recover");
        await run(replica, ["recover"]);

        await replica.SqlAsync("INSERT INTO t VALUES (4)");
        Assert.Equal("one|7MB", await replica.SqlAsync(
            "SELECT pgraft_kv_get('site'), current_setting('work_mem')"));
        await first.PgCtlAsync("start");
        await first.AwaitAsync(4, Recovered, "status");
        Assert.NotEqual("", await first.TrySqlAsync("INSERT INTO t VALUES (1000)"));

        var again = await replica.JsonAsync("recover");
        await other.ExpectAsync(0, "Node 3 has joined", ByRewind(other, again));
        await run(first, ByRewind(first, again));
        await replica.AwaitHealthyAsync();
        Assert.Equal("3", await replica.SqlAsync("SELECT count(*) FROM pgraft.cluster"));
        Assert.Contains(
            "a standby (rewind)",
            string.Concat(((string[])[$"{first.Root}/log", $"{first.Home}/server.log"])
                .Where(File.Exists).Select(File.ReadAllText)));
        await replica.CrashAsync();
        await first.AwaitAsync(6, "takes writes", "status");
        Assert.Equal("7", await first.SqlAsync("SELECT sum(i) FROM t"));
    }
}
