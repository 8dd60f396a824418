// Base of the tests with poolers: a cluster whose user "app" needs TLS and a password.
// Threading: classes run side by side. Failure: the poolers' logs are shown too.
using System.Text.Json.Nodes;

namespace PgRaft.Cli.Tests;

public abstract class PoolerTest : ProgramTest
{
    private protected const string Node = "SELECT current_setting('pgraft.node_id')";

    private protected Site[] Sites { get; private set; } = [];

    /// <summary>"join", the first server, and the token.</summary>
    private protected string[] Join { get; private set; } = [];

    /// <summary>Its sites are in the order of their node ids.</summary>
    private protected async Task<JsonNode> NewClusterOfAsync(
        Site[] sites, string settings = "", bool isNew = false)
    {
        Sites = sites;
        await sites[0].CreateDatabaseAsync(settings: settings, isNew: isNew);
        string rules = $"{sites[0].Config}/pg_hba.conf";
        File.WriteAllText(rules, "local all all trust\nhostssl all all all scram-sha-256\n");
        await sites[0].SqlAsync(TestPooler.CreateUser);
        var invitation = await sites[0].JsonAsync(sites[0].Init);
        Join = ((string)invitation["command"]!).Split(' ')[1..];

        // Joins take long enough for a busy machine to replace the primary.
        await sites[0].SqlAsync("SELECT pgraft_maintenance('10 min')");
        foreach (var site in sites[1..])
        {
            await site.ExpectAsync(0, "has joined", site.Join(invitation));
        }

        await sites[0].SqlAsync("SELECT pgraft_maintenance()");
        return invitation;
    }

    private protected async Task<TestPooler> NewPoolerAsync()
    {
        var pooler = await TestPooler.CreateAsync();
        Owned.Push(new ShownPooler(pooler));
        return pooler;
    }

    private protected async Task<TestPooler> JoinPoolerAsync(params string[] join)
    {
        var pooler = await NewPoolerAsync();
        Expect(0, "has joined", await pooler.JoinAsync([.. join, "--pool-mode", "transaction"]));
        return pooler;
    }

    private protected async Task<Site> PrimaryAsync()
    {
        var status = await Sites[0].AwaitAsync(0, "\"state\":\"healthy\"", "status", "--json");
        return Sites[(int)JsonNode.Parse(status.Output.Split('\n')[0])!["primary_id"]! - 1];
    }

    private protected static Task AwaitStatesAsync(Site site, string states) => Poll.UntilAsync(
        $"the poolers are {states}",
        () => site.TrySqlAsync("SELECT string_agg(state, ', ' ORDER BY state) FROM pgraft.poolers"),
        answer => answer == states);

    private protected static void Expect(int status, string text, CommandResult result) =>
        Assert.True(
            result.Status == status && result.Output.Contains(text),
            $"not {status} with \"{text}\", but {result.Status}: {result.Output}");
}
