// The postmaster and the program are killed after each file operation of a rewind or a copy
// (Support/cut_rejoin.c), and the server is only started again.
using PgRaft.Cluster.Tests.Harness;
using PgRaft.Cluster.Tests.Support;

namespace PgRaft.Cluster.Tests;

public sealed class RejoinCutTests : ServerTest
{
    private const string Begun = "making this server a standby";

    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(10);

    [Fact]
    [Trait("Category", "slow")]
    public async Task A_sample_of_cuts_ends_with_a_whole_standby() =>
        Assert.InRange(await SweepAsync(isCopy: false, oneIn: 12), 5, 60);

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    [Trait("Category", "long")]
    public async Task A_cut_after_each_file_operation_ends_with_a_whole_standby(bool isCopy) =>
        Assert.InRange(await SweepAsync(isCopy, oneIn: 1), 80, 600);

    // A rewind that is cut short goes on as a copy, so it takes one for each of its operations.
    // Returns the number of cuts.
    private async Task<int> SweepAsync(bool isCopy, int oneIn)
    {
        var cluster = await ScatteredData.StartAsync();
        Keep(cluster.Servers);
        var (primary, standby) = (cluster.Servers[1], cluster.Servers[2]);
        string seen = await TestRun.NewDirectoryAsync("seen");
        await (isCopy ? ScatteredData.MakeStrangeAsync(standby) : standby.StopAsync());
        await ScatteredData.AddOthersFilesAsync(standby);
        standby.BinDirectory = await CuttingAsync(seen, oneIn);
        await standby.TryLaunchAsync();
        int cuts = 0;
        for (int round = 1, before = -1; cuts > before && (round == 1 || !isCopy); round++)
        {
            int mark = isCopy ? 0 : standby.Log().Length;
            if (!isCopy)
            {
                await standby.ExecuteAsync("SELECT pg_promote(wait => false)");
            }

            await Poll.UntilAsync(
                "it begins", () => standby.Log()[mark..].Contains(Begun, StringComparison.Ordinal),
                TimeSpan.FromMinutes(1));
            await primary.ExecuteAsync($"INSERT INTO t VALUES ({-round})");
            await StartUntilAsync(standby, $"{1000 + round} {-round}");
            await cluster.FollowedAsync(primary, TimeSpan.FromMinutes(1));
            await CheckFilesAsync(standby);
            (before, cuts) = (cuts, Directory.GetDirectories(seen).Length);
        }

        TestContext.Current.TestOutputHelper?.WriteLine($"{cuts} cuts:\n" + string.Join(
            '\n', Directory.GetDirectories(seen).Select(Path.GetFileName).Order()));
        return cuts;
    }

    private static Task<string> StartUntilAsync(TestServer standby, string rows) => Poll.UntilAsync(
        "it has the primary's rows",
        async () =>
        {
            if (ServerProcesses.ServersBelow(Path.GetDirectoryName(standby.DataDirectory)!) is [])
            {
                await standby.TryLaunchAsync();
            }

            return await standby.ScalarAsync<string>("SELECT count(*) || ' ' || min(i) FROM t");
        },
        found => found == rows, Patience);

    private static async Task CheckFilesAsync(TestServer standby)
    {
        await ScatteredData.CheckOthersFilesAsync(standby);
        Assert.Empty(Directory.GetFileSystemEntries(standby.DataDirectory, "pgraft.?*"));
        Assert.False(File.Exists(Path.Combine(standby.DirectoryBeside, "rejoin")));
        Assert.Single(ScatteredData.OwnEntriesIn(ScatteredData.SpaceOf(standby)));
        Assert.Single(Directory.GetDirectories(
            ScatteredData.WalOf(standby), "archive_status", SearchOption.AllDirectories));
    }

    // A directory with a pg_ctl that starts its server with the library.
    private static async Task<string> CuttingAsync(string seen, int oneIn)
    {
        string directory = await TestRun.NewDirectoryAsync("cut");
        string seed = Environment.GetEnvironmentVariable("PGRAFT_CUT_SEED") ?? "1";
        await Command.RunAsync(
            "gcc", "-Wall", "-Werror", "-shared", "-fPIC", "-o", $"{directory}/cut.so",
            $"{TestRun.Top}/tests/PgRaft.Cluster.Tests/Support/cut_rejoin.c", "-ldl");
        await File.WriteAllTextAsync(
            $"{directory}/pg_ctl",
            $"""
            #!/bin/sh
            export CUT_SEEN='{seen}' CUT_ONE_IN={oneIn} CUT_SEED={seed}
            LD_PRELOAD='{directory}/cut.so' exec '{TestRun.BinDirectory}/pg_ctl' "$@"

            """);
        await Command.RunAsync("chmod", "a+rx", $"{directory}/pg_ctl");
        return directory;
    }
}
