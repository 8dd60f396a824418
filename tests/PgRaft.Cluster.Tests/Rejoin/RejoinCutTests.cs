// The postmaster and the program are killed after each file operation of a rewind or a copy
// (Support/cut_rejoin.c), and the server is only started again. Or the disk loses its power at each
// flush, and with it all that was not flushed.
using System.Globalization;
using PgRaft.Cluster.Tests.Harness;
using PgRaft.Cluster.Tests.Support;

namespace PgRaft.Cluster.Tests;

public sealed class RejoinCutTests : ServerTest
{
    // The worker logs this. A cut can lose the program's lines, which pass through the postmaster.
    private const string Begun = "this server becomes a standby of node";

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

    [Fact]
    [Trait("Category", "slow")]
    public async Task A_sample_of_power_failures_ends_with_a_whole_standby() =>
        Assert.InRange(await SweepFlushesAsync(oneIn: 16), 1, 30);

    [Fact]
    [Trait("Category", "long")]
    public async Task A_power_failure_at_each_flush_ends_with_a_whole_standby() =>
        Assert.InRange(await SweepFlushesAsync(oneIn: 1), 40, 300);

    // Before a flush, another file's flush has made all names durable, but no contents. After one,
    // nothing else is on the disk. Returns the number of power failures.
    private async Task<int> SweepFlushesAsync(int oneIn)
    {
        var (made, reason) = await LoopDisk.TryCreateAsync(megabytes: 1024, prefersXfs: false);
        Assert.SkipWhen(made is null, reason);
        using var disk = made;
        var cluster = await ManagedCluster.StartAsync(
            configure: server => server.Settings["fsync"] = server.NodeId == 2 ? "on" : "off",
            prepare: first => first.ExecuteAsync(
                "CREATE TABLE t AS SELECT i FROM generate_series(1, 1000) i"),
            placeOf: id => ServerPlace.Loopback with { Volume = id == 2 ? disk.Path : null });
        Keep(cluster.Servers);
        var (primary, standby) = (cluster.Servers[1], cluster.Servers[2]);
        string seen = await TestRun.NewDirectoryAsync("seen");
        await standby.StopAsync();
        await disk.FlushAsync();
        standby.BinDirectory = await CuttingAsync(seen, oneIn, "CUT_FLUSHES=1");
        await standby.StartAsync();
        HashSet<string> cuts = [];
        for (int round = 1, before = -1; cuts.Count > before; round++)
        {
            (before, int mark) = (cuts.Count, standby.Log().Length);
            await cluster.FollowedAsync(primary, TimeSpan.FromMinutes(1));
            await standby.ExecuteAsync("SELECT pg_promote(wait => false)");
            await Poll.UntilAsync(
                "it begins", () => standby.Log()[mark..].Contains(Begun, StringComparison.Ordinal),
                TimeSpan.FromMinutes(1));
            await primary.ExecuteAsync($"INSERT INTO t VALUES ({-round})");
            await StartUntilAsync(standby, $"{1000 + round} {-round}", async () =>
            {
                string[] fresh = [.. Directory.GetDirectories(seen).Where(cuts.Add)];
                Assert.True(fresh is [_], $"the server has ended by itself\n{standby.LogTail()}");
                await CutPowerAsync(disk, fresh[0].Contains("before", StringComparison.Ordinal));
            });
        }

        Note($"{cuts.Count} cuts:\n{string.Join('\n', cuts.Select(Path.GetFileName).Order())}");
        await standby.StopAsync();
        return cuts.Count;
    }

    private static async Task CutPowerAsync(LoopDisk disk, bool commitsJournal)
    {
        // Until it is reaped, a new postmaster would take the killed one for running.
        int killed = int.Parse(
            File.ReadLines($"{disk.Path}/data/postmaster.pid").First(),
            CultureInfo.InvariantCulture);
        await Poll.UntilAsync("the postmaster is gone", () => !ServerProcesses.Exists(killed));
        if (commitsJournal)
        {
            using var other = File.OpenHandle(
                $"{disk.Path}/{Guid.NewGuid()}", FileMode.CreateNew, FileAccess.Write);
            RandomAccess.FlushToDisk(other);
        }

        disk.ShutDown();
        await disk.RemountAsync();
    }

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

    private static Task<string> StartUntilAsync(
        TestServer standby, string rows, Func<Task>? beforeStart = null) => Poll.UntilAsync(
        "it has the primary's rows",
        async () =>
        {
            if (ServerProcesses.ServersBelow(Path.GetDirectoryName(standby.DataDirectory)!) is [])
            {
                await (beforeStart?.Invoke() ?? Task.CompletedTask);
                await standby.TryLaunchAsync();
            }

            return await standby.ScalarAsync<string>("SELECT count(*) || ' ' || min(i) FROM t");
        },
        found => found == rows, Patience);

    private static async Task CheckFilesAsync(TestServer standby)
    {
        await ScatteredData.CheckOthersFilesAsync(standby);
        Assert.Equal(
            [standby.MemberSettingsFile],
            Directory.GetFileSystemEntries(standby.DataDirectory, "pgraft.?*"));
        Assert.False(File.Exists(Path.Combine(standby.DirectoryBeside, "rejoin")));
        Assert.Single(ScatteredData.OwnEntriesIn(ScatteredData.SpaceOf(standby)));
        Assert.Single(Directory.GetDirectories(
            ScatteredData.WalOf(standby), "archive_status", SearchOption.AllDirectories));
    }

    private static Task<string> CuttingAsync(string seen, int oneIn, string more = "")
    {
        string seed = Environment.GetEnvironmentVariable("PGRAFT_CUT_SEED") ?? "1";
        return Cutting.BinDirectoryAsync(
            "cut_rejoin", $"CUT_SEEN='{seen}' CUT_ONE_IN={oneIn} CUT_SEED={seed} {more}");
    }
}
