// pgraft_failover(true) in an epoch that is vacant because the reports do not cover all commits.
using PgRaft.Core.Failover;
using PgRaft.Server.Database;
using PgRaft.Server.Tests.Fakes;

using Xunit;

namespace PgRaft.Server.Tests.Database;

public sealed class ForcedFailoverTests
{
    private static readonly FailoverState Vacant = ScriptedLeader.Running.Ended(1) with
    {
        Quorums = [new SyncQuorum(4, 1, 5)],
    };

    [Fact]
    public async Task It_returns_when_there_is_a_primary()
    {
        await using var script = new ScriptedLeader(Vacant);
        await script.HearAsync(script.Promise(1, 10), script.Promise(2, 50), script.Promise(3, 70));
        await StayVacantAsync(Permits.LongestMs);

        var order = ForceAsync(script);
        await script.HearAsync(script.Promise(3, 70), script.Primary(3));

        await Eventually.InTimeAsync(order);
    }

    [Theory]
    [InlineData(SyncMode.Sync)]
    [InlineData(SyncMode.Strict)]
    public async Task Commits_of_the_new_primary_wait_for_a_standby(SyncMode mode)
    {
        await using var script = new ScriptedLeader(Vacant with { Mode = mode });
        await script.HearAsync(script.Promise(1, 10), script.Promise(2, 50), script.Promise(3, 70));
        await StayVacantAsync(Permits.LongestMs);

        _ = ForceAsync(script);
        await script.HearAsync(script.Promise(3, 70), script.Primary(3));

        Assert.Equal([new SyncQuorum(3, 0), new SyncQuorum(3, 1, 1, 2)], script.State.Quorums);
    }

    [Theory]
    [InlineData(0, Permits.LongestMs)]
    [InlineData(1, 5100)]
    public async Task A_standby_that_still_replays_is_waited_for(int priority, int vacantMs)
    {
        await using var script = new ScriptedLeader(Vacant);
        var replaying = script.Standby(3) with { Priority = priority };
        await script.HearAsync(script.Promise(1, 10), script.Promise(2, 50), replaying);
        await StayVacantAsync(vacantMs);

        _ = ForceAsync(script);
        await script.HearAsync(replaying, script.Promise(3, 70), script.Primary(3));

        Assert.Equal(3, script.State.Primary);
    }

    // The last primary, node 4, does not report. Nobody is appointed while it may have a permit.
    private static Task StayVacantAsync(int durationMs)
    {
        long endMs = DatabaseLeader.NowMs + durationMs;
        return Eventually.TrueAsync(() => DatabaseLeader.NowMs >= endMs, "the epoch is old");
    }

    private static Task ForceAsync(ScriptedLeader script) =>
        script.Operator.FailOverAsync(acceptsLoss: true, TestContext.Current.CancellationToken);
}
