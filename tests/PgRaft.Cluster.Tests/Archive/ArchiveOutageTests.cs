// Both of the user's commands hang while the file "outage" exists, so whatever waits for one never
// ends. In the mode strict, a commit also shows that a standby follows the new primary.
using PgRaft.Cluster.Tests.Harness;
using PgRaft.Cluster.Tests.Support;

namespace PgRaft.Cluster.Tests;

[Trait("Category", "slow")]
public sealed class ArchiveOutageTests : ServerTest
{
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(90);

    private readonly WalArchive _archive = new();

    private string Outage => $"{_archive.Location}/outage";

    [Fact]
    [Trait("Category", "versions")]
    public async Task No_change_of_the_primary_waits_for_an_archive_that_hangs()
    {
        var cluster = await ManagedCluster.StartAsync(configure: Configure);
        Keep(cluster.Servers);
        var (first, second, third) = (cluster.Servers[1], cluster.Servers[2], cluster.Servers[3]);
        await first.ExecuteAsync("SELECT pgraft_configure_failover('strict', 2)");
        await File.WriteAllTextAsync(Outage, "", TestContext.Current.CancellationToken);
        List<string> files = [await FillSegmentAsync(first)];

        // Commits need a standby that has to be copied, and its command would use the backups.
        await ScatteredData.MakeStrangeAsync(third);
        third.Settings["pgraft.clone_command"] = $"'sh {_archive.Location}/hang %p'";
        await third.TryStartAsync();
        await Poll.UntilAsync(
            "the copy begins without that command",
            () => third.Log().Contains("clone_command is not used", StringComparison.Ordinal),
            Patience);
        await cluster.SettledAsync(Patience);
        await first.ExecuteAsync("SELECT pgraft_configure_failover('strict', 1)");

        await Conditions.UntilAsync(third, "pgraft_switchover(2)");
        await third.RestartAsync();
        files.Add(await FillSegmentAsync(await cluster.SettledAsync(Patience)));

        // Standbys without a primary turn to the archive, so this failover finds calls that hang.
        await second.ExecuteAsync("SELECT pgraft_maintenance('1 hour')");
        int[] seen = [first.Log().Length, third.Log().Length];
        await second.KillAsync();
        await Poll.UntilAsync(
            "both standbys wait for the archive",
            () => ((string[])[first.Log()[seen[0]..], third.Log()[seen[1]..]]).All(
                log => log.Contains("restore_command hangs", StringComparison.Ordinal)));
        await third.ExecuteAsync("SELECT pgraft_maintenance(NULL)");
        var last = await cluster.SettledAsync(Patience);
        files.Add(await FillSegmentAsync(last));

        // Commits now need the former primary, which has to be rewound.
        await last.ExecuteAsync("SELECT pgraft_configure_failover('strict', 2)");
        await second.TryStartAsync();
        await cluster.SettledAsync(Patience);
        Assert.Contains("(rewind)", second.Log(), StringComparison.Ordinal);

        File.Delete(Outage);
        await _archive.WaitForAsync([.. files, "00000002.history", "00000003.history"], Patience);
    }

    // From PostgreSQL 19 on, a promotion waits for the archiver, which a former primary still has.
    [Fact]
    [Trait("Category", "release")]
    [Trait("Category", "versions")]
    public async Task A_standby_whose_archiver_hangs_is_promoted_and_archives_its_files_later()
    {
        var cluster = await ManagedCluster.StartAsync(configure: Configure);
        Keep(cluster.Servers);
        var (first, third) = (cluster.Servers[1], cluster.Servers[3]);
        await File.WriteAllTextAsync(Outage, "", TestContext.Current.CancellationToken);
        string file = await FillSegmentAsync(first);
        await Conditions.UntilAsync(third, "pgraft_switchover(2)");
        await cluster.SettledAsync(Patience);
        string output = Path.Combine(first.DirectoryBeside, "archive_output");
        await Poll.UntilAsync("its command has run", () => File.Exists(output));
        int seen = File.ReadLines(output).Count();
        await Poll.UntilAsync("the command hangs", () => File.ReadLines(output).Count() > seen);

        await Conditions.UntilAsync(third, "pgraft_switchover(1)");

        Assert.Same(first, await cluster.SettledAsync(Patience));
        File.Delete(Outage);
        await _archive.WaitForAsync([file, "00000003.history"], Patience);
    }

    private static async Task<string> FillSegmentAsync(TestServer primary)
    {
        await primary.ExecuteAsync("INSERT INTO probe VALUES (1)");
        string name = await primary.ScalarAsync<string>("SELECT pg_walfile_name(pg_switch_wal())");
        await primary.ExecuteAsync("INSERT INTO probe VALUES (1)");
        return name;
    }

    private void Configure(TestServer server)
    {
        _archive.Configure(server);
        string hang = $"{_archive.Location}/hang";
        File.WriteAllText(hang, $"while [ -e {Outage} ]; do echo $1 hangs >&2; sleep 1; done");
        foreach (string name in (string[])["archive_command", "restore_command"])
        {
            server.Settings[name] = $"'sh {hang} {name}; {server.Settings[name][1..]}";
        }
    }
}
