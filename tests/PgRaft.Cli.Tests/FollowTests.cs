// --all on real servers that no unit of systemd runs; tests/hosts/follow.sh has those with one.
using System.Text.Json.Nodes;

namespace PgRaft.Cli.Tests;

[Trait("Category", "slow")]
public sealed class FollowTests : BackupTest
{
    private const string Leftovers = """
        SELECT name FROM pgraft.get_records('follow/')
        UNION ALL SELECT rolname::text FROM pg_roles WHERE starts_with(rolname, 'pgraft_token_')
        """;

    private static readonly string[] GoBack = ["restore", "--to-point", "good", "--all"];

    [Fact]
    public async Task A_standby_and_a_witness_follow_a_restore()
    {
        var (sites, invitation) = await StartWithBackupsAsync(2);
        var witness = await AddWitnessAsync(invitation);
        File.AppendAllText($"{witness.Data}/witness.conf", "# a line of the user\n");
        await MakeMistakeAsync(sites[0]);

        var result = await sites[0].JsonAsync(GoBack);

        Assert.Equal("2 standby followed, 3 witness followed", OutcomesOf(result));
        Assert.Null(result["token"]);
        Assert.Equal("1", await RowsAsync(sites[1]));
        Assert.Equal("3", await sites[0].SqlAsync("SELECT count(*) FROM pgraft.nodes"));
        Assert.Equal("", await sites[0].SqlAsync(Leftovers));
        Assert.Contains("a line of the user", File.ReadAllText($"{witness.Data}/witness.conf"));
    }

    [Fact]
    [Trait("Category", "long")]
    public async Task Replicas_and_poolers_follow_an_interrupted_restore_and_a_lost_host_is_named()
    {
        var (sites, invitation) = await StartWithBackupsAsync(3);
        var (first, replica) = (sites[0], await NewUnusedHostAsync());
        await replica.ExpectAsync(0, "has joined", [.. replica.Join(invitation), "--replica"]);
        var removed = await AddPoolerAsync(invitation);
        await MakeMistakeAsync(first);
        var added = await AddPoolerAsync(invitation);
        Assert.Equal(0, (await removed.RunAsync("remove", "--here")).Status);
        await sites[2].CrashAsync();
        await Poll.UntilAsync(
            "the leader misses it",
            () => first.TrySqlAsync("SELECT role FROM pgraft.cluster WHERE node_id = 3"),
            role => role == "unknown");

        await first.CutAsync("setup.jsonFounding", GoBack);
        Assert.Equal("1 2", await RowsAsync(sites[1]));
        var result = await ExpectSomeLeftAsync(first, GoBack[..^1]);

        Assert.Equal(
            "2 standby followed, 3 unknown unreachable, 4 replica followed, pooler followed",
            OutcomesOf(result));
        Assert.Equal("1", await RowsAsync(replica));
        Assert.Equal($"2|{added.Address}:{added.Port}", await first.SqlAsync(
            "SELECT (SELECT count(*) FROM pgraft.nodes), address FROM pgraft.poolers"));
        await sites[2].ExpectAsync(0, "has joined", sites[2].Join(result));
    }

    [Fact]
    [Trait("Category", "long")]
    public async Task An_unfit_host_refuses_beforehand_and_one_that_fails_later_is_named()
    {
        var (sites, _) = await StartWithBackupsAsync(2);
        var (first, second) = (sites[0], sites[1]);
        await MakeMistakeAsync(first);
        await first.ExpectAsync(2, "concerns only this host", [.. GoBack, "--copy"]);
        await first.ExpectAsync(0, "follows by itself", [.. GoBack, "--check"]);
        Assert.False(File.Exists($"{second.Home}/order"));
        Assert.Contains(
            "no order to follow", await second.TrySqlAsync("SELECT pgraft.run_task('follow', '')"));

        File.Move($"{second.Home}/setup.json", $"{second.Root}/setup.json");
        await first.ExpectAsync(3, "cannot follow by itself", GoBack);
        File.Move($"{second.Root}/setup.json", $"{second.Home}/setup.json");
        Assert.Equal("1 2", await RowsAsync(first));

        JsonNode result;
        using (File.Open($"{second.Home}/lock", FileMode.Open, FileAccess.Write, FileShare.None))
        {
            result = await ExpectSomeLeftAsync(first, GoBack);
        }

        Assert.Equal("2 standby failed", OutcomesOf(result));
        Assert.Contains("another pgraft", $"{result["hosts"]![0]!["reason"]}");
        await second.ExpectAsync(0, "has joined", second.Join(result));
    }

    [Fact(Explicit = true)]
    [Trait("Category", "long")]
    public async Task All_hosts_follow_an_upgrade_its_way_back_and_its_end()
    {
        HasNewMajor = true;
        var (sites, invitation) = await StartAsync(1);
        sites = [sites[0], await NewHostAsync()];
        await sites[1].ExpectAsync(0, "has joined", sites[1].Join(invitation));
        await AddWitnessAsync(invitation);
        Array.ForEach(sites, site => site.Deadline = TimeSpan.FromMinutes(5));
        string old = await NewMajor.RunningOn(sites[0]);
        await sites[0].SqlAsync(
            "UPDATE pg_attribute SET attoptions = NULL WHERE attrelid >= 16384");

        await sites[0].JsonAsync([.. NewMajor.Upgrade, "--all"]);
        Assert.Equal(NewMajor.Version, await NewMajor.RunningOn(sites[1]));
        await sites[1].JsonAsync("upgrade", "--back", "--all");
        Assert.Equal(old, await NewMajor.RunningOn(sites[0]));

        // The first server was started without the new programs in its path, so it cannot follow.
        await sites[0].AwaitAsync(0, "is the primary", "switchover", "--to", "1");
        await sites[0].AwaitHealthyAsync();
        await sites[0].JsonAsync([.. NewMajor.Upgrade, "--all"]);
        var result = await sites[1].JsonAsync("upgrade", "--finish", "--all");

        Assert.Equal("1 primary followed", OutcomesOf(result));
        Assert.DoesNotContain(sites, site => Path.Exists($"{site.Home}/upgrade"));
        await sites[0].AwaitHealthyAsync();
        await sites[0].CrashAsync();
        await InsertAsync(sites[1], 2);
    }

    private static string OutcomesOf(JsonNode result) => string.Join(
        ", ",
        result["hosts"]!.AsArray()
            .Select(h => $"{h!["node_id"]} {h["role"]} {h["outcome"]}".Trim()));

    private static async Task<JsonNode> ExpectSomeLeftAsync(Site site, string[] command) =>
        JsonNode.Parse((await site.ExpectAsync(6, "", [.. command, "--json"])).Split('\n')[0])!;

    private static async Task MakeMistakeAsync(Site primary)
    {
        await primary.SqlAsync("SELECT pg_create_restore_point('good')");
        await InsertAsync(primary, 2);
    }

    // Backups are set up first, because their restart would otherwise switch over.
    private async Task<(Site[] Sites, JsonNode Invitation)> StartWithBackupsAsync(int count)
    {
        var (sites, invitation) = await StartAsync(1, "archive_mode = on\n");
        sites[0].Deadline = TimeSpan.FromMinutes(4);
        await sites[0].ExpectAsync(0, "", "backup", "setup", "--repo", Repo);
        while (sites.Length < count)
        {
            sites = [.. sites, await AddAsync(invitation)];
        }

        return (sites, invitation);
    }

    private async Task<TestPooler> AddPoolerAsync(JsonNode invitation)
    {
        var pooler = await TestPooler.CreateAsync();
        Owned.Push(new ShownPooler(pooler));
        var joined = await pooler.JoinAsync($"{invitation["command"]}".Split(' ')[1..]);
        Assert.True(joined.Status == 0, joined.Output);
        return pooler;
    }
}
