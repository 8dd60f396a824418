// The figures of pooler.md: three hosts with the defaults, and eight clients of a pooler in
// transaction mode. PGRAFT_TIMES shortens a trial run.
using System.Diagnostics;
using PgRaft.Cluster.Tests.Harness;

namespace PgRaft.Cli.Tests;

[Trait("Category", "long")]
public sealed class PoolerFigureTests : PoolerTest
{
    private const int Clients = 8;
    private const long ResidentLimitBytes = 25_000_000;

    private static readonly int Times =
        int.TryParse(Environment.GetEnvironmentVariable("PGRAFT_TIMES"), out int n) ? n : 20;

    [Fact]
    public async Task Twenty_switchovers_and_a_restart_give_no_error_and_a_short_wait()
    {
        await using var load = new PooledLoad(Clients, await StartAsync());
        List<TimeSpan> waits = [];
        for (int turn = 0; turn < Times; turn++)
        {
            var primary = await PrimaryAsync();
            await load.GoesOnAsync();
            long began = Stopwatch.GetTimestamp();
            await primary.ExpectAsync(0, "is the primary", "switchover");
            await load.GoesOnAsync();
            waits.Add(load.LongestWaitSince(began));
        }

        await (await PrimaryAsync()).ExpectAsync(0, "has finished", "restart");
        await load.GoesOnAsync();

        Assert.Empty(load.Errors);
        Tell(waits);
        TimeLimit.Check("the longest wait, median", Share(waits, 0.5), TimeSpan.FromSeconds(0.6));
    }

    [Fact]
    public async Task When_the_host_of_the_primary_is_lost_nobody_hangs()
    {
        var pooler = await StartAsync();
        await using var load = new PooledLoad(Clients, pooler);
        List<TimeSpan> waits = [];
        for (int turn = 0; turn < Times; turn++)
        {
            var primary = await PrimaryAsync();
            await Poll.UntilAsync(
                "the primary does not lead", () => primary.SqlAsync("SELECT pgraft_is_leader()"),
                answer => answer == "f");
            await load.GoesOnAsync();
            await FilterAsync(primary, "DROP");
            long lost = Stopwatch.GetTimestamp();
            await primary.CrashAsync();
            await load.GoesOnAsync();
            waits.Add(load.RecoveryFrom(lost));
            await FilterAsync(primary, "ACCEPT");
            await primary.PgCtlAsync("start", "-W");
        }

        Tell(waits);
        Assert.Contains("wait for the successor", File.ReadAllText(pooler.LogFile));
        TimeLimit.Check("median", Share(waits, 0.5), TimeSpan.FromSeconds(1.8));
        TimeLimit.Check("95 %", Share(waits, 0.95), TimeSpan.FromSeconds(2.2));
    }

    [Fact]
    public async Task Pgrafts_part_stays_small_while_it_idles()
    {
        await DropProgramFromCacheAsync();
        var pooler = await StartAsync();
        await (await PrimaryAsync()).ExpectAsync(0, "is the primary", "switchover");
        double before = ServerProcesses.ProcessorSeconds(pooler.Pid);

        // The length of the measurement; nothing is waited for.
        var time = TimeSpan.FromSeconds(Times * 6);
        await Task.Delay(time, TestContext.Current.CancellationToken);

        long resident = ServerProcesses.ResidentBytes(pooler.Pid);
        double share = (ServerProcesses.ProcessorSeconds(pooler.Pid) - before) / time.TotalSeconds;
        TestContext.Current.TestOutputHelper?.WriteLine(
            $"resident: {resident / 1e6:F1} MB; processor: {share:P2}");
        Assert.InRange(resident, 1, ResidentLimitBytes);
    }

    // The kernel caches a file that was just copied in large pieces, and one read maps a whole
    // piece. So the figure would depend on how the build has written the program. After this the
    // program is read from the disk, as after a boot.
    private static async Task DropProgramFromCacheAsync()
    {
        await Command.RunAsync("sync", Site.Program);
        await Command.RunAsync("dd", $"if={Site.Program}", "iflag=nocache", "count=0");
    }

    private static TimeSpan Share(List<TimeSpan> times, double share) =>
        times.Order().ElementAt((int)Math.Ceiling(times.Count * share) - 1);

    private static void Tell(List<TimeSpan> times) => TestContext.Current.TestOutputHelper
        ?.WriteLine(string.Join(' ', times.Select(time => $"{time.TotalSeconds:F2}")));

    private static Task<string> FilterAsync(Site site, string policy) => Command.RunAsync(
        "env",
        [
            .. site.OnHost, "sh", "-c",
            $"printf '*filter\\n:INPUT {policy}\\n:OUTPUT {policy}\\nCOMMIT\\n' | iptables-restore",
        ]);

    // Each timeline keeps segments of WAL.
    private async Task<TestPooler> StartAsync()
    {
        await NewClusterOfAsync(
            await NewHostsAsync(), "max_wal_size = 32MB\nmin_wal_size = 32MB\n");
        return await JoinPoolerAsync(Join);
    }
}
