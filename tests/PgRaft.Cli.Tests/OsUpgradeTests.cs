// The steps of os-upgrade.md, on hosts whose upgrade really changes the sort order (other_order.c).
// The cluster is a plain one, because its servers need a locale that only their environment has.
using PgRaft.Cluster.Tests.Docs;

namespace PgRaft.Cli.Tests;

[Trait("Category", "slow")]
public sealed class OsUpgradeTests : ProgramTest
{
    private const string Shop = "the shop's";
    private const string Locale = "xx_XX.utf8";
    private const string AllFound = "100|100";

    private readonly Queue<DocBlock> _steps = new(new DocPage("docs/operate/os-upgrade.md").Blocks);
    private string _system = "";
    private string _order = "";

    [Fact]
    public async Task The_primary_finds_every_row_whenever_the_page_lets_applications_run()
    {
        var sites = await StartAsync();
        var first = sites[0];

        await RunAsync("pause", first);
        foreach (var standby in sites[1..])
        {
            await UpgradeAsync(standby);
            await AwaitFollowedAsync(first);
            await AwaitFoundAsync(standby, findsAll: false);
        }

        await first.AwaitAsync(6, "node 2, 3: warning: collation", "check");
        await AwaitFoundAsync(first, findsAll: true);
        await RunAsync("sessions", first);
        string printed = await RunAsync("failover", sites[1]);
        Assert.Matches("Node [23] is the primary", printed);
        var next = sites[printed.Contains("Node 2 is the primary") ? 1 : 2];
        await AwaitFollowedAsync(next);
        await AwaitFoundAsync(next, findsAll: false);

        await RunAsync("reindex", next);
        await RunAsync("refresh", next);
        await AwaitFoundAsync(next, findsAll: true);
        await AwaitFoundAsync(first, findsAll: false);
        await UpgradeAsync(first);
        await RunAsync("resume", next);

        Assert.Empty(_steps);
        await next.AwaitAsync(0, "healthy", "check");
        await Task.WhenAll(sites.Select(site => AwaitFoundAsync(site, findsAll: true)));
    }

    private static async Task AwaitFollowedAsync(Site primary) => await Poll.UntilAsync(
        "both standbys follow",
        () => primary.TrySqlAsync(
            "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming'"),
        count => count == "2", Command.Deadline);

    // Each row is looked up through both indexes.
    private static async Task AwaitFoundAsync(Site site, bool findsAll) => await Poll.UntilAsync(
        findsAll ? "the indexes find every row" : "the indexes miss rows",
        () => ShellAsync(site, $"""
            psql -qAtX -d "{Shop}" -c 'SET enable_seqscan = off' -c 'SELECT
                count((SELECT 1 FROM names WHERE a = i::text)),
                count((SELECT 1 FROM names WHERE b = i::text))
                FROM generate_series(1, 100) i' 2>/dev/null
            """),
        result => result.Status == 0 && (result.Output.Trim() == AllFound) == findsAll,
        Command.Deadline);

    private static Task<CommandResult> ShellAsync(Site site, string commands) =>
        Command.TryRunAsServerUserAsync(
            "env", "-C", site.Root, $"PATH={TestRun.BinDirectory}:/usr/bin:/bin", "PGHOST=@pgraft",
            $"PGPORT={site.Port}", $"PGUSER={TestRun.SuperUser}", $"PGDATA={site.Data}", "bash",
            "-ec", $"sudo() {{ [ $1 != -u ] || shift 2; \"$@\"; }}\n{commands}");

    private static async Task<string> RequireAsync(Site site, string commands)
    {
        var result = await ShellAsync(site, commands);
        Assert.True(result.Status == 0, $"{commands}\n{result.Output}");
        return result.Output;
    }

    private Task<string> RunAsync(string step, Site site)
    {
        Assert.Equal($"sh {step}", _steps.Peek().Kind);
        return RequireAsync(site, _steps.Dequeue().Text);
    }

    private Task<string> UpgradeAsync(Site site) => RequireAsync(
        site, $"LOCPATH={_system} LD_PRELOAD={_order} pg_ctl restart -l log");

    private async Task<Site[]> StartAsync()
    {
        _system = await TestRun.NewDirectoryAsync("system");
        Directory.CreateSymbolicLink($"{_system}/{Locale}", "/usr/lib/locale/C.utf8");
        _order = await PreloadedLibrary.CompileAsync("PgRaft.Cli.Tests/other_order.c");
        Site[] sites = [await NewSiteAsync(), await NewSiteAsync(), await NewSiteAsync()];
        var first = sites[0];
        await first.CreateDatabaseAsync(isNew: true);
        await RequireAsync(first, $"LOCPATH={_system} pg_ctl restart -l log");
        await first.SqlAsync($"CREATE DATABASE \"{Shop}\" TEMPLATE template0 LOCALE '{Locale}'");
        await first.SqlInAsync(Shop, $"""
            CREATE COLLATION "Own" (locale = '{Locale}');
            CREATE TABLE names (a text UNIQUE, b text COLLATE "Own" UNIQUE);
            INSERT INTO names SELECT i, i FROM generate_series(1, 100) i
            """);
        var invitation = await first.JsonAsync(first.Init);
        await first.SqlAsync("SELECT pgraft_configure_failover(failover_after => '10 s')");
        foreach (var site in sites[1..])
        {
            site.Variables = [$"LOCPATH={_system}"];
            await site.ExpectAsync(0, "has joined", site.Join(invitation));
        }

        return sites;
    }
}
