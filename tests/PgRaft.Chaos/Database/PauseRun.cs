// Measures for how long no insert is acknowledged when the primary of a managed database is lost or
// changed, many times over, and judges the figures. The program makes the cluster, which has the
// defaults of initdb and of pgraft. The limits are for an idle machine.
//
// A change returns what brings its server back. Threading: one task, beside the load. Failure: what
// does not happen in time throws.
using System.Diagnostics;
using System.Globalization;
using PgRaft.Chaos.Nodes;
using PgRaft.Harness;

namespace PgRaft.Chaos.Database;

internal sealed class PauseRun(
    ManagedCluster cluster, InsertLoad load, int times, Action<string> show)
{
    private const int MostLeaderLosses = 5;

    private static readonly TimeSpan OneStandbyTime = TimeSpan.FromSeconds(60);

    // Longer than a permit lasts, and than failover_after.
    private static readonly TimeSpan LeaderLostTime = TimeSpan.FromSeconds(5);
    private readonly List<double> _workerEnds = [];
    private int _roleChanges;
    private int _missed;

    /// <returns>0 when all limits are kept, else 1.</returns>
    public static async Task<int> RunAsync(int times, string output, Action<string> show)
    {
        await using var cluster =
            await ManagedCluster.InitAsync(configure: UseDefaults, hasDefaults: true);
        await using var load = await InsertLoad.StartAsync(cluster);
        try
        {
            return await new PauseRun(cluster, load, times, show).MeasureAllAsync();
        }
        catch
        {
            cluster.SaveLogs(output);
            throw;
        }
    }

    /// <summary>Takes back what the harness sets to make tests cheaper.</summary>
    public static void UseDefaults(TestServer server) => Array.ForEach(
        ["fsync", "shared_buffers", "max_connections"], name => server.Settings.Remove(name));

    /// <summary>Says what is measured, as each server reports it.</summary>
    public static async Task DescribeAsync(ManagedCluster cluster, Action<string> show)
    {
        foreach (var server in cluster.Servers.Servers)
        {
            show($"node {server.NodeId}: " + await server.ScalarAsync<string>(
                """
                SELECT string_agg(name || '=' || current_setting(name), ' ')
                    || (SELECT format(' mode=%s failover_after=%s', mode, failover_after)
                        FROM pgraft.failover)
                FROM unnest('{fsync, shared_buffers, max_connections, max_wal_size, ssl,
                    pgraft.tls_enabled}'::text[]) name
                """));
        }
    }

    /// <summary>Standbys would do so by themselves, on the shared disk and during the measurement.
    /// </summary>
    public static async Task RemoveOldWalAsync(
        ManagedCluster cluster, InsertLoad load, TestServer primary)
    {
        await primary.ExecuteAsync("SELECT pg_switch_wal(); CHECKPOINT");
        await load.GoesOnAsync();
        await Task.WhenAll(cluster.Servers.Servers.Where(s => s != primary)
            .Select(s => s.ExecuteAsync("CHECKPOINT")));
    }

    private async Task<int> MeasureAllAsync()
    {
        await DescribeAsync(cluster, show);
        await MeasureAsync("all processes of the primary killed", KillAsync, new(1.5, 2.0));
        await MeasureAsync("only its postmaster killed", KillPostmasterAsync, new(1.5, 2.5));
        Report("until its worker has ended", new TimeLimits(Longest: 1).Judge(_workerEnds));
        await MeasureAsync("planned switchover", SwitchOverAsync, new(0.3, 0.5));
        await MeasureAsync(
            "the Raft leader, another server, killed",
            primary => LoseLeaderAsync(primary, KillAsync), new(Longest: 1.5), MostLeaderLosses);
        await MeasureAsync(
            "the Raft leader, another server, frozen",
            primary => LoseLeaderAsync(primary, FreezeAsync), new(Longest: 1.5), MostLeaderLosses);
        Report("changes of roles in these two", ($"{_roleChanges}", _roleChanges == 0));
        await MeasureRestartsAsync();
        await MeasureOneStandbyAsync();
        return _missed == 0 ? 0 : 1;
    }

    private void Report(string what, (string Text, bool IsMet) result)
    {
        _missed += result.IsMet ? 0 : 1;
        show($"{what}: {result.Text}{(result.IsMet ? "" : ": MISSED")}");
    }

    private async Task MeasureRestartsAsync()
    {
        List<double>[] pauses = [[], []];
        for (int i = 0; i < 2 * Math.Min(times, MostLeaderLosses); i++)
        {
            var primary = await cluster.SettledAsync();
            await RemoveOldWalAsync(cluster, load, primary);
            long began = Stopwatch.GetTimestamp();
            await primary.ExecuteAsync(
                $"SELECT pgraft_set_config('max_connections', '{(i % 2 == 0 ? 300 : 100)}')");
            if (await cluster.RestartAsync() is not "finished" and var outcome)
            {
                Report("restart", (outcome, false));
            }

            await load.GoesOnAsync();
            pauses[i % 2].Add(load.LongestPauseSince(began).TotalSeconds);
        }

        Report("max_connections raised", new TimeLimits(Longest: 1).Judge(pauses[0]));
        Report("max_connections lowered", new TimeLimits(Longest: 1).Judge(pauses[1]));
    }

    // A second one would hide that the first has not been sent its WAL.
    private async Task MeasureOneStandbyAsync()
    {
        var primary = await cluster.PrimaryAsync();
        await cluster.FollowedAsync(primary);
        await cluster.Servers.Servers.First(s => s != primary).StopAsync();
        await load.GoesOnAsync(200);
        long began = Stopwatch.GetTimestamp();
        await Task.Delay(OneStandbyTime);
        show(string.Create(
            CultureInfo.InvariantCulture,
            $"one standby, {OneStandbyTime.TotalSeconds:0} s: "
                + $"longest {load.LongestPauseSince(began).TotalSeconds:F2} s"));
    }

    private static async Task<Func<Task>> KillAsync(TestServer primary)
    {
        await primary.KillAsync();
        return primary.StartAsync;
    }

    private static async Task<Func<Task>> FreezeAsync(TestServer server)
    {
        var frozen = await ChaosNode.FreezeAllAsync(server);
        return () => ChaosNode.ThawAsync(frozen);
    }

    private async Task<Func<Task>> KillPostmasterAsync(TestServer primary)
    {
        int worker = primary.WorkerPid;
        var waited = Stopwatch.StartNew();
        ServerProcesses.Kill(primary.Postmaster);
        await Poll.UntilAsync("the worker has ended", () => ServerProcesses.HasEnded(worker));
        _workerEnds.Add(waited.Elapsed.TotalSeconds);
        return async () =>
        {
            await primary.KillAsync();
            await primary.StartAsync();
        };
    }

    private async Task<Func<Task>> SwitchOverAsync(TestServer primary)
    {
        var target = cluster.Servers.Servers.First(s => s != primary);

        // On a standby the call itself may be in the way of replay, and is cancelled then.
        await primary.ExecuteAsync(FormattableString.Invariant(
            $"SELECT pgraft_switchover({target.NodeId})"));
        return () => Task.CompletedTask;
    }

    private async Task<Func<Task>> LoseLeaderAsync(
        TestServer primary, Func<TestServer, Task<Func<Task>>> lose)
    {
        const string Epoch = "SELECT epoch FROM pgraft.failover";
        var leader = cluster.Servers.Servers.First(s => s != primary);
        await cluster.MakeLeaderAsync(leader);
        await load.GoesOnAsync(200);
        long epoch = await primary.ScalarAsync<long>(Epoch);
        var heal = await lose(leader);
        await Task.Delay(LeaderLostTime);
        return async () =>
        {
            await heal();
            var now = await cluster.SettledAsync();
            _roleChanges += await now.ScalarAsync<long>(Epoch) == epoch ? 0 : 1;
        };
    }

    private async Task MeasureAsync(
        string what, Func<TestServer, Task<Func<Task>>> change, TimeLimits limits,
        int mostTimes = int.MaxValue)
    {
        var pauses = new List<double>();
        for (int i = 0; i < Math.Min(times, mostTimes); i++)
        {
            var primary = await cluster.PrimaryAsync();
            await cluster.FollowedAsync(primary);
            await RemoveOldWalAsync(cluster, load, primary);

            // The cluster does this too, but only a second after a change.
            if (await primary.ScalarAsync<bool>("SELECT pgraft_is_leader()"))
            {
                await cluster.MakeLeaderAsync(cluster.Servers.Servers.Last(s => s != primary));
            }

            await load.GoesOnAsync(200);
            long began = Stopwatch.GetTimestamp();
            var heal = await change(primary);
            await load.GoesOnAsync(200);
            pauses.Add(load.LongestPauseSince(began).TotalSeconds);
            await heal();
        }

        Report(what, limits.Judge(pauses));
    }
}
