// Whether the defaults of a new cluster replace a primary that is only slow: on a machine with a
// load average of 20, with checkpoints, and with a network that stalls for up to half a second.
//
// Busy processes make up what the machine's load lacks. Each has a session of its own, as each
// process of PostgreSQL has, because Linux shares the processors among sessions.
// Threading: one task, beside the load. Failure: what does not happen in time throws.
using System.Diagnostics;
using System.Globalization;
using PgRaft.Harness;

namespace PgRaft.Chaos.Database;

internal static class BusyRun
{
    private const int WantedLoad = 20;
    private const int LongestStallMs = 500;
    private const int CheckpointRounds = 10;

    // Real-time priority, or the stall would last until its shell gets a processor again.
    private const string Stall = """
        chrt -f 50 sh -e -c '
            policy() { printf "*filter\n:INPUT $1\n:OUTPUT $1\nCOMMIT\n" | iptables-restore; }
            policy DROP; sleep $0; policy ACCEPT'
        """;

    /// <returns>0 when the first epoch lasts, else 1.</returns>
    public static async Task<int> RunAsync(ChaosOptions options, Action<string> show)
    {
        var (network, cluster) = await HostLossRun.StartAsync(3, null);
        var busy = new Stack<Process>();
        await using (network)
        await using (cluster)
        {
            try
            {
                return await MeasureAsync(options, network, cluster, busy, show);
            }
            finally
            {
                Array.ForEach([.. busy], End);
                cluster.SaveLogs(options.Output);
            }
        }
    }

    private static async Task<int> MeasureAsync(
        ChaosOptions options, HostNetwork network, ManagedCluster cluster, Stack<Process> busy,
        Action<string> show)
    {
        await using var load = await InsertLoad.StartAsync(cluster);
        var random = new Random(options.Seed);
        var loads = new List<double>();
        long began = Stopwatch.GetTimestamp();
        using var pace = new PeriodicTimer(TimeSpan.FromSeconds(3));
        while (Stopwatch.GetElapsedTime(began).TotalSeconds < options.Busy)
        {
            loads.Add(await AdjustAsync(busy));
            double seconds = random.Next(LongestStallMs / 5, LongestStallMs + 1) / 1000.0;
            await network.RunOnAsync(
                random.Next(1, 4),
                string.Create(CultureInfo.InvariantCulture, $"{Stall} {seconds}"));
            if (loads.Count % CheckpointRounds == 0)
            {
                await Poll.UntilAsync("a checkpoint", async () =>
                {
                    await (await cluster.PrimaryAsync()).ExecuteAsync("CHECKPOINT");
                    return true;
                });
            }

            await pace.WaitForNextTickAsync();
        }

        var primary = await cluster.PrimaryAsync();
        long failovers = await primary.ScalarAsync<long>("SELECT epoch - 1 FROM pgraft.failover");
        long fallbacks = await primary.ScalarAsync<long>(
            "SELECT count(*) FROM pgraft.failover_history WHERE cause LIKE '%no standby'");
        show(string.Create(
            CultureInfo.InvariantCulture,
            $"{options.Busy} s at a load average of {loads.Average():F0}, {loads.Count} stalls, "
                + $"{load.Acknowledged} inserts: {failovers} failovers, {fallbacks} times without "
                + $"a standby, longest pause {load.LongestPauseSince(began).TotalSeconds:F2} s"));
        return failovers == 0 ? 0 : 1;
    }

    // Returns the load average. That follows slowly, so the step goes by what is runnable now.
    private static async Task<double> AdjustAsync(Stack<Process> busy)
    {
        string[] fields = (await File.ReadAllTextAsync("/proc/loadavg")).Split(' ', '/');
        int runnable = int.Parse(fields[3], CultureInfo.InvariantCulture);
        if (runnable < WantedLoad && busy.Count < WantedLoad)
        {
            busy.Push(Process.Start(
                "setsid",
                ["sh", "-c", $"while [ -d /proc/{Environment.ProcessId} ]; do :; done"]));
        }
        else if (runnable > WantedLoad && busy.TryPop(out var one))
        {
            End(one);
        }

        return double.Parse(fields[0], CultureInfo.InvariantCulture);
    }

    private static void End(Process process)
    {
        process.Kill();
        process.Dispose();
    }
}
