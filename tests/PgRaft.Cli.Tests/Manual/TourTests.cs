// Follows pages of the manual on a cluster that the program makes, as an administrator would, and
// compares what they show with what is printed (ShownOutput). After a block's language stands how
// it runs:
//
//   sh on host2           in a shell on that host, and must succeed; "sql" runs in psql
//   sh on host2 until     is repeated until it succeeds, and prints what the page shows
//   sh on host2 exit 6    must end with that status
//
// Threading: one tour at a time. Failure: each block that differs, with all that it has printed.
// Where network namespaces are not permitted the tests are skipped.
using System.Globalization;
using System.Text.RegularExpressions;
using PgRaft.Cluster.Tests.Docs;

namespace PgRaft.Cli.Tests.Manual;

public sealed partial class TourTests : ProgramTest
{
    private const string Database = """
        psql -c "CREATE ROLE shop LOGIN PASSWORD 'shop'" -c 'CREATE DATABASE shop OWNER shop' \
            -c "CREATE ROLE feed LOGIN REPLICATION PASSWORD 'shop'"
        printf '%s\n' 'local all postgres peer' 'host all all 127.0.0.1/32 scram-sha-256' \
            'host shop,replication shop,feed 10.0.1.0/24 scram-sha-256' >"$PGDATA/pg_hba.conf"
        pg_ctl reload
        """;

    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(90);

    private readonly List<string> _differences = [];
    private ManualHosts _hosts = null!;

    [GeneratedRegex(@"^(sh|sql) on host(\d)( until)?(?: exit (\d))?$")]
    internal static partial Regex Label();

    [Fact]
    [Trait("Category", "slow")]
    public Task The_pages_for_every_day_show_what_their_commands_print() => RunAsync("every day");

    [Theory]
    [Trait("Category", "long")]
    [InlineData("switchover")]
    [InlineData("changes")]
    [InlineData("hosts")]
    [InlineData("losses")]
    [InlineData("change of site")]
    [InlineData("adoption")]
    [InlineData("backups")]
    [InlineData("restore")]
    [InlineData("staging")]
    [InlineData("moment")]
    [InlineData("second site")]
    public Task The_other_pages_show_what_their_commands_print(string tour) => RunAsync(tour);

    private async Task RunAsync(string tour)
    {
        await CreateHostsAsync(tour);
        try
        {
            foreach (string page in Tours.Pages[tour])
            {
                if (page != Tours.Pages[tour][0])
                {
                    await RequireAsync(1, "pgraft status; pgraft switchover --to 1; pgraft status");
                }

                await FollowAsync(page);
            }
        }
        finally
        {
            _differences.ForEach(text => TestContext.Current.TestOutputHelper?.WriteLine(text));
        }

        Assert.True(_differences.Count == 0, $"{_differences.Count} blocks differ; see the output");
    }

    private async Task CreateHostsAsync(string tour)
    {
        var (network, reason) = await HostNetwork.TryCreateAsync(ManualHosts.Count);
        Assert.SkipWhen(network is null, reason);
        Owned.Push(network);
        var sites = new Site[ManualHosts.Count];
        for (int host = 1; host <= sites.Length; host++)
        {
            sites[host - 1] = await NewSiteAsync(network.PlaceOf(host));
        }

        string shared = await TestRun.NewDirectoryAsync("shared");
        _hosts = new(network, sites, shared);
        string listen = tour == "adoption" ? "*" : "localhost";
        string settings = $"wal_level = logical\nlisten_addresses = '{listen}'\n";

        // pgBackRest needs a socket in a directory, and ".." is another one on each host. A copy
        // of other tests' database would be taken for a server of this one.
        bool hasBackups = tour is "backups" or "restore" or "staging" or "moment";
        if (hasBackups)
        {
            File.Copy(BackupToolTests.Program, $"{shared}/pgbackrest");
            settings += "unix_socket_directories = '.., @pgraft'\n";
        }

        await sites[0].CreateDatabaseAsync(mark: null, settings, isNew: hasBackups);
        await RequireAsync(1, Database);
        if (Tours.Pages[tour].Contains("operate/pooler.md"))
        {
            await Command.RunAsync($"{TestRun.Top}/build/pgbouncer.sh", shared);
        }
    }

    private async Task FollowAsync(string name)
    {
        var page = new DocPage($"docs/{name}");
        int done = 0;
        foreach (var block in page.Blocks.Where(block => Label().IsMatch(block.Kind)))
        {
            foreach (var situation in Tours.Situations.Where(s => s.Page == name
                && page.LineOf(s.Line) > done && page.LineOf(s.Line) < block.Line))
            {
                await RequireAsync(situation.Host, situation.Commands);
            }

            await RunAsync($"{page.Path}:{block.Line}", block);
            done = block.Line;
        }
    }

    // A block that only prints something else lets the tour continue, so one run shows all of them.
    private async Task RunAsync(string place, DocBlock block)
    {
        var label = Label().Match(block.Kind).Groups;
        int host = int.Parse(label[2].Value, CultureInfo.InvariantCulture);
        int status = label[4].Success ? int.Parse(label[4].Value, CultureInfo.InvariantCulture) : 0;
        string commands = label[1].Value == "sql"
            ? $"psql -X -v ON_ERROR_STOP=1 <<'SQL'\n{block.Text}\nSQL"
            : block.Text;
        if (Regex.Match(commands, @"move --address (\S+)") is { Success: true } move)
        {
            await _hosts.AddAddressAsync(host, move.Groups[1].Value);
        }

        string? Missing(CommandResult printed) =>
            ShownOutput.FirstMissing(block.Output ?? "", printed.Output);
        var result = await RepeatAsync(
            host, commands,
            printed => !label[3].Success || (printed.Status == status && Missing(printed) is null));
        Assert.True(result.Status == status, $"{place}: status {result.Status}\n{result.Output}");
        if (Missing(result) is { } line)
        {
            _differences.Add($"--- {place} shows \"{line}\", but it prints\n{result.Output}---");
        }
    }

    private async Task RequireAsync(int host, string commands)
    {
        var result = await RepeatAsync(host, commands, printed => printed.Status == 0);
        Assert.True(result.Status == 0, $"{commands}\n{result.Output}");
    }

    // Returns the last result, also if the time is over, because the caller says what is wrong.
    private async Task<CommandResult> RepeatAsync(
        int host, string commands, Func<CommandResult, bool> isDone)
    {
        var last = new CommandResult(-1, "it has not ended");
        try
        {
            await Poll.UntilAsync(
                commands, async () => last = await _hosts.RunAsync(host, commands), isDone,
                Patience);
        }
        catch (TimeoutException)
        {
            return last;
        }

        return last;
    }
}
