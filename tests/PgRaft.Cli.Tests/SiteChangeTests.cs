// pgraft switch-site on real servers, while a client commits. The first half of the servers is zone
// A, and the second half begins as read replicas in zone B.
using System.Globalization;

namespace PgRaft.Cli.Tests;

public sealed class SiteChangeTests : PoolerTest
{
    private const string Verb = "switch-site";
    private const string Voters =
        "SELECT string_agg(node_id::text, ' ' ORDER BY node_id) FROM pgraft.nodes";

    [Fact]
    [Trait("Category", "slow")]
    public async Task Two_sites_change_roles_and_back_with_their_files_slots_and_keys()
    {
        var sites = await NewSitesAsync(1);
        var (a, b) = (sites[0], sites[1]);
        await a.SqlAsync("SELECT pg_create_physical_replication_slot('feed', true)");
        await a.SqlAsync("SELECT pgraft_kv_put('key', 'kept')");
        string files = await IdentityOfFilesAsync(sites);
        string started = await b.SqlAsync("SELECT pg_postmaster_start_time()");
        await using var writer = await Writer.StartAsync(sites);

        Assert.Contains("may still have a vote", await TaskAsync(a, "1 replica 2=127.0.0.1:1"));
        Assert.Contains("node 2 answers at its address", await TaskAsync(b, "1 listen"));
        await b.ExpectAsync(0, "Nothing was changed", Verb, "B", "--check");
        await AssertRolesAsync(a, "1");

        await a.ExpectAsync(0, "Node 2 is the primary", Verb, "B");
        await AssertRolesAsync(b, "2");
        Assert.Equal(started, await b.SqlAsync("SELECT pg_postmaster_start_time()"));
        Assert.Equal([a], sites.Where(site => File.Exists($"{site.Home}/state")));
        await b.ExpectAsync(0, "Node 2 is the primary", Verb, "B");

        await a.ExpectAsync(0, "Node 1 is the primary", Verb, "1");
        await AssertRolesAsync(a, "1");
        await writer.StopAsync();
        await Task.WhenAll(sites.Select(writer.AssertNothingLostAsync));
        Assert.Equal(files, await IdentityOfFilesAsync(sites));
        Assert.Equal("kept", await a.SqlAsync(
            "SELECT pgraft_kv_get('key') FROM pg_replication_slots WHERE slot_name = 'feed'"));
    }

    [Fact]
    [Trait("Category", "slow")]
    public async Task Sites_change_roles_although_their_postmasters_miss_the_workers_restart()
    {
        var (first, invitation) = await NewClusterAsync();
        var (delayed, next) = (await NewSiteAsync(), await NewSiteAsync());
        await delayed.ExpectAsync(0, "has joined", delayed.Join(invitation));
        await next.ExpectAsync(0, "has joined", [.. next.Join(invitation), "--replica"]);

        // Any other future read replica is woken by the attempts of its WAL receiver.
        await delayed.SqlAsync("ALTER SYSTEM SET recovery_min_apply_delay = '1h'");
        await RestartToOversleepAsync(delayed);
        await RestartToOversleepAsync(next);
        await first.AwaitAsync(6, "its replay is delayed", "status");
        await first.SqlAsync("INSERT INTO t VALUES (2)");
        await Poll.UntilAsync(
            "the read replica follows",
            () => first.SqlAsync(
                "SELECT note IS NULL AND lag_bytes = 0 FROM pgraft.cluster WHERE node_id = 3"),
            answer => answer == "t");

        string printed = await next.ExpectAsync(0, "Node 3 is the primary", Verb, "3");

        // A step that has failed is repeated, so only the reasons for waiting tell of it.
        Assert.DoesNotContain("does not listen", printed);
        Assert.Equal("3", await next.SqlAsync(Voters));
    }

    [Theory]
    [Trait("Category", "long")]
    [InlineData("sync")]
    [InlineData("strict")]
    public async Task A_change_of_site_is_killed_again_and_again_and_continues_on_any_host(
        string mode)
    {
        var sites = await NewSitesAsync(3);
        await sites[0].ExpectAsync(0, "", "config", "set", $"mode={mode}");
        string files = await IdentityOfFilesAsync(sites);
        await using var writer = await Writer.StartAsync(sites);

        await CutAsync(sites, "B", async () => await sites[0].TrySqlAsync(Voters) != "1 2 3");
        Assert.Contains("switch-site 4 5 6", (await sites[1].TryRunAsync(["status"])).Output);
        await sites[0].ExpectAsync(0, "Node 1 is the primary", Verb, "A");
        await AssertRolesAsync(sites[0], "1 2 3");

        Assert.True(await CutAsync(sites, "B", () => Task.FromResult(false)) > 3);
        await AssertRolesAsync(sites[3], "4 5 6");
        Assert.Equal(files, await IdentityOfFilesAsync(sites));

        // All servers crash in the middle of the way back.
        await CutAsync(sites, "A", async () => await sites[3].TrySqlAsync(Voters) != "4 5 6");
        await Task.WhenAll(sites.Select(site => site.CrashAsync()));
        await Task.WhenAll(sites.Select(site => site.PgCtlAsync("start")));
        await sites[4].ExpectAsync(0, "is the primary", Verb, "A");
        await AssertRolesAsync(sites[0], "1 2 3");
        await writer.StopAsync();
        await Task.WhenAll(sites.Select(writer.AssertNothingLostAsync));
    }

    [Fact]
    [Trait("Category", "long")]
    public async Task A_former_member_recovers_the_cluster_only_when_the_other_site_is_lost()
    {
        var sites = await NewSitesAsync(1);
        await sites[1].ExpectAsync(0, "Node 2 is the primary", Verb, "B");

        // The way back has ended while this server waits for its vote.
        Assert.Equal("", await TaskAsync(sites[0], "1 listen"));
        await sites[0].ExpectAsync(3, "has a majority", "recover");

        await sites[1].CrashAsync();
        await sites[0].ExpectAsync(0, "runs with this server alone", "recover");
        await sites[0].SqlAsync("INSERT INTO t VALUES (2)");
    }

    [Fact]
    [Trait("Category", "long")]
    public async Task The_clients_of_a_pooler_get_no_error_from_a_change_of_site()
    {
        var invitation = await NewClusterOfAsync(
            [await NewSiteAsync(), await NewSiteAsync(), await NewSiteAsync()]);
        var other = await NewSiteAsync();
        await other.ExpectAsync(0, "has joined", [.. other.Join(invitation), "--replica"]);
        await Sites[0].SqlAsync("SELECT pgraft_configure_failover(failover_after => '5 s')");
        var pooler = await JoinPoolerAsync(Join);
        await using var load = new PooledLoad(3, pooler);
        await load.GoesOnAsync();

        foreach (string nodes in (string[])["4", "1,2,3"])
        {
            await other.ExpectAsync(0, $"Node {nodes[0]} is the primary", Verb, nodes);
            await load.GoesOnAsync();
        }

        Assert.Empty(load.Errors);
    }

    private static Task<string> TaskAsync(Site site, string request) =>
        site.TrySqlAsync($"SELECT pgraft.run_task('site', '{request}')");

    private static async Task RestartToOversleepAsync(Site site)
    {
        string library = await PreloadedLibrary.CompileAsync("PgRaft.Cli.Tests/long_sleep.c");
        var restart = await Command.TryRunAsServerUserAsync(
            "env", $"LD_PRELOAD={library}", $"{TestRun.BinDirectory}/pg_ctl", "restart", "-D",
            site.Config, "-l", $"{site.Root}/log");
        Assert.True(restart.Status == 0, restart.Output);
    }

    private static async Task AssertRolesAsync(Site member, string voters)
    {
        Assert.Equal(voters, await member.SqlAsync(Voters));
        Assert.Equal("t|0", await member.SqlAsync("""
            SELECT 2 * count(*) FILTER (WHERE role = 'replica') = count(*),
                (SELECT count(*) FROM pgraft.get_records('site', true))
            FROM pgraft.cluster
            """));
    }

    // A copy would make a new file for the table.
    private static async Task<string> IdentityOfFilesAsync(Site[] sites)
    {
        string table = await sites[0].SqlAsync("SELECT pg_relation_filepath('t')");
        return await Command.RunAsync(
            "stat", ["-c", "%i %W", .. sites.Select(site => $"{site.Data}/{table}")]);
    }

    // Each run is on the next host, and is killed a little later. Returns how many were killed.
    private static async Task<int> CutAsync(Site[] sites, string zone, Func<Task<bool>> isFar)
    {
        for (int cuts = 0; ; cuts++)
        {
            string seconds = (0.3 + (0.11 * cuts)).ToString("0.00", CultureInfo.InvariantCulture);
            var result = await sites[cuts % sites.Length].TryRunAsync(
                [Verb, zone], "timeout", "--foreground", "--preserve-status", "-sKILL", seconds);

            // The order of a run that was killed may still end the next run's session.
            Assert.True(result.Status is 0 or 4 or 5 or Site.Killed && cuts < 100, result.Output);
            if (result.Status == 0 || await isFar())
            {
                return cuts;
            }
        }
    }

    private async Task<Site[]> NewSitesAsync(int size)
    {
        var (first, invitation) = await NewClusterAsync(null, "--zone", "A");
        List<Site> sites = [first];
        while (sites.Count < 2 * size)
        {
            var site = await NewSiteAsync();
            string[] place = sites.Count < size ? ["--zone", "A"] : ["--zone", "B", "--replica"];
            await site.ExpectAsync(0, "has joined", [.. site.Join(invitation), .. place]);
            sites.Add(site);
        }

        return [.. sites];
    }
}
