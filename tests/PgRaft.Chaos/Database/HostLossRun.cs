// Measures how long clients wait when whole hosts are lost, with the defaults of a new cluster.
//
// A host is lost when its packets are dropped and its processes killed, so no connection is reset.
// The clients are psql with the manual's connection string, a new one every 100 ms. Trying the
// hosts in random order needs the psql of PostgreSQL 16 or later, which PGRAFT_PSQL names. The
// limits are for an idle machine.
// Threading: one task, beside the load. Failure: what does not happen in time throws.
using System.Diagnostics;
using PgRaft.Harness;

namespace PgRaft.Chaos.Database;

internal sealed class HostLossRun(HostNetwork network, ManagedCluster cluster, InsertLoad load)
{
    private const string Timeouts =
        "connect_timeout=2 keepalives_idle=2 keepalives_interval=1 keepalives_count=3";

    private const string Quiet = "SELECT pgraft_configure_failover(failover_after => '500 ms')";
    private const int ClientMs = 100;
    private const int Threads = 64;

    private static readonly string Psql = Environment.GetEnvironmentVariable("PGRAFT_PSQL")
        ?? Path.Combine(TestRun.BinDirectory, "psql");

    /// <returns>0 when all limits are kept, else 1.</returns>
    public static async Task<int> RunAsync(int times, string output, Action<string> show)
    {
        // Each client that waits holds threads, and the pool adds one only every half second.
        ThreadPool.SetMinThreads(Threads, Threads);
        bool isMet = true;
        void Report(string what, TimeLimits limits, IEnumerable<double> seconds)
        {
            var result = limits.Judge(seconds);
            isMet &= result.IsMet;
            show($"{what}: {result.Text}{(result.IsMet ? "" : ": MISSED")}");
        }

        await WithClusterAsync(3, null, output, show, async run =>
        {
            Report("the primary's host", new(2.2, 2.5), await run.MeasureAsync(times, PrimaryOf));
            await (await run.SettledAsync()).ExecuteAsync(Quiet);
            Report(
                "with failover_after = 500 ms, and the hosts in random order", new(0.8, 1.2),
                await run.MeasureAsync(times, PrimaryOf, "load_balance_hosts=random"));
            Report(
                "the same with the hosts in order, where a lost one costs 2 s", new(2.2, 2.5),
                await run.MeasureAsync(times, PrimaryOf));
        });
        await WithClusterAsync(5, "AABBC", output, show, async run => Report(
            "of 2 + 2 + 1, the primary and each other server in turn", new(Longest: 5),
            await run.MeasureAsync(
                times, (primary, others, turn) => [primary, others[turn % others.Length]])));
        return isMet ? 0 : 1;
    }

    /// <summary>Has the program make a cluster with defaults, each server on a host of its own.
    /// </summary>
    public static async Task<(HostNetwork, ManagedCluster)> StartAsync(int size, string? zones)
    {
        var (network, reason) = await HostNetwork.TryCreateAsync(size);
        return network is null ? throw new InvalidOperationException(reason) : (
            network,
            await ManagedCluster.InitAsync(
                size, placeOf: network.PlaceOf, hasDefaults: true, configure: server =>
                {
                    PauseRun.UseDefaults(server);
                    if (zones is not null)
                    {
                        server.Settings["pgraft.zone"] = $"'{zones[server.NodeId - 1]}'";
                    }
                }));
    }

    private static TestServer[] PrimaryOf(TestServer primary, TestServer[] others, int turn) =>
        [primary];

    private static async Task WithClusterAsync(
        int size, string? zones, string output, Action<string> show,
        Func<HostLossRun, Task> measure)
    {
        var (network, cluster) = await StartAsync(size, zones);
        await using (network)
        await using (cluster)
        {
            try
            {
                await PauseRun.DescribeAsync(cluster, show);
                await using var load = await InsertLoad.StartAsync(cluster);
                await measure(new HostLossRun(network, cluster, load));
                await load.StopAsync();
                if (await load.LostOnAsync(await cluster.PrimaryAsync()) is [_, ..] lost)
                {
                    throw new InvalidOperationException($"{lost.Count} inserts were lost");
                }
            }
            finally
            {
                cluster.SaveLogs(output);
            }
        }
    }

    // The primary does not lead, as a second after each change.
    private async Task<TestServer> SettledAsync()
    {
        var primary = await cluster.SettledAsync(TimeSpan.FromMinutes(2));
        await Poll.UntilAsync("the database is healthy", () => primary.ScalarAsync<bool>(
            "SELECT state = 'healthy' AND NOT pgraft_is_leader() FROM pgraft.database"));
        return primary;
    }

    private async Task<List<double>> MeasureAsync(
        int times, Func<TestServer, TestServer[], int, TestServer[]> choose, string options = "")
    {
        var pauses = new List<double>();
        for (int turn = 0; turn < times; turn++)
        {
            await PauseRun.RemoveOldWalAsync(cluster, load, await SettledAsync());
            var primary = await SettledAsync();
            var lost = choose(primary, [.. cluster.Servers.Servers.Where(s => s != primary)], turn);
            await load.GoesOnAsync();
            await Task.WhenAll(lost.Select(s => FilterAsync(s, "DROP")));
            long began = Stopwatch.GetTimestamp();
            var killed = Task.WhenAll(lost.Select(s => s.KillAsync()));
            long ended = await FirstInsertAsync(options);
            pauses.Add(Stopwatch.GetElapsedTime(began, ended).TotalSeconds);
            await killed;
            await Task.WhenAll(lost.Select(s => FilterAsync(s, "ACCEPT")));
            await Task.WhenAll(lost.Select(s => s.StartAsync()));
        }

        return pauses;
    }

    private Task<string> FilterAsync(TestServer server, string policy) => network.RunOnAsync(
        server.NodeId,
        $"printf '*filter\\n:INPUT {policy}\\n:OUTPUT {policy}\\nCOMMIT\\n' | iptables-restore");

    // When it was acknowledged.
    private async Task<long> FirstInsertAsync(string options)
    {
        var servers = cluster.Servers.Servers;
        string connection = $"host={string.Join(',', servers.Select(s => s.Place.Address))} "
            + $"port={string.Join(',', servers.Select(s => s.Port))} user={TestRun.SuperUser} "
            + $"dbname=postgres target_session_attrs=read-write {Timeouts} {options}";
        var first = new TaskCompletionSource<long>();
        var clients = new List<Task<string>>();
        using var pace = new PeriodicTimer(TimeSpan.FromMilliseconds(ClientMs));
        while (!first.Task.IsCompleted && clients.Count * ClientMs < 20_000)
        {
            clients.Add(InsertAsync(connection, first));
            await pace.WaitForNextTickAsync();
        }

        string[] outputs = await Task.WhenAll(clients);
        return first.Task.IsCompleted
            ? await first.Task
            : throw new TimeoutException($"no insert; {Psql} said last: {outputs[^1]}");
    }

    private static async Task<string> InsertAsync(
        string connection, TaskCompletionSource<long> first)
    {
        var result = await Command.TryRunAsync(
            Psql, "-X", "-c", "INSERT INTO probe VALUES (1)", connection);
        if (result.Status == 0)
        {
            first.TrySetResult(Stopwatch.GetTimestamp());
        }

        return result.Output;
    }
}
