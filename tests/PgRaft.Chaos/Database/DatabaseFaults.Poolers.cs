// What happens to poolers, mostly while they are paused or the primary changes.
//
// Threading: one task. Failure: a pooler that cannot be started again throws.
using PgRaft.Harness;

namespace PgRaft.Chaos.Database;

internal sealed partial class DatabaseFaults
{
    // About as long as the program needs until the new primary takes writes.
    private const int SwitchoverMs = 1200;

    // One fault in so many is chosen among the poolers' kinds.
    private const int PoolersTurn = 5;

    public IReadOnlyList<TestPooler> Poolers { get; init; } = [];

    public static bool PausesPoolers(string kind) =>
        IsOfPooler(kind) || kind is "power-in-switchover" or "power-in-restart";

    private static bool IsOfPooler(string kind) =>
        kind.StartsWith("pooler-", StringComparison.Ordinal);

    private TestPooler AnyPooler() => Poolers[_random.Next(Poolers.Count)];

    // The program may refuse it, and that is no fault.
    private static Task<CommandResult> PlanSwitchoverAsync(TestServer server) =>
        ProgramSetup.TryRunAsync(server, "switchover", "--wait", "2s");

    private async Task DuringSwitchoverAsync(TestServer server, Func<TestPooler, Task> fault)
    {
        var switchover = PlanSwitchoverAsync(server);
        await Task.Delay(_random.Next(SwitchoverMs));
        await fault(AnyPooler());
        await switchover;
    }

    private async Task KillPoolerAsync(TestPooler pooler)
    {
        await pooler.KillAsync();
        await PauseAsync();
        await pooler.RestartAsync();
    }

    private Task KillPgBouncerAsync(TestPooler pooler)
    {
        int pid = pooler.PgBouncerPid;
        _hadNoEffect = pid == 0;
        if (!_hadNoEffect)
        {
            ServerProcesses.Kill(pid);
        }

        return Task.CompletedTask;
    }

    // At times for so long that pgraft's part replaces it.
    private Task FreezePgBouncerAsync(TestPooler pooler) => FreezeAsync(
        [pooler.PgBouncerPid], () => Task.Delay(_random.Next(ShortestMs, 2 * LongestMs)));

    // The former primary comes back while pgraft's part, PgBouncer, or both are still frozen.
    private async Task MissFailoverAsync(TestPooler pooler)
    {
        var primary = await cluster.PrimaryAsync(StartLimit);
        int[] pids = _random.Next(3) switch
        {
            0 => [pooler.Pid],
            1 => [pooler.PgBouncerPid],
            _ => [pooler.Pid, pooler.PgBouncerPid],
        };
        await FreezeAsync(pids, async () =>
        {
            await KillAsync(primary);
            await PauseAsync();
        });
    }

    // The session that has paused the poolers stays, and orders nothing; or its server is killed.
    private async Task AbandonChangeAsync()
    {
        var primary = await cluster.PrimaryAsync(StartLimit);
        try
        {
            await using var session = await primary.OpenAsync();
            await session.ExecuteAsync("CALL pgraft.pause_poolers('2 s')");
            await (_random.Next(2) == 0 ? KillAsync(primary) : PauseAsync());
        }
        catch (Npgsql.NpgsqlException)
        {
            _hadNoEffect = true;
        }
    }
}
