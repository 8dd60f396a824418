// A primary whose disk hangs still asks for permits, and may be the Raft leader. Neither may delay
// its replacement.
using PgRaft.Core.Failover;

using Xunit;

namespace PgRaft.Server.Tests.Database;

public sealed class StalledPrimaryTests
{
    private const int UsualPermitMs = 2000;
    private static readonly int FailoverAfterMs = ScriptedLeader.Running.FailoverAfterMs;

    [Theory]
    [InlineData(5000, UsualPermitMs)]
    [InlineData(700, 700)]
    public async Task Its_permit_ends_when_it_is_to_be_replaced(int leftMs, int permitMs)
    {
        await using var script = new ScriptedLeader(ScriptedLeader.Running);

        var answer = await HearStallAsync(script, FailoverAfterMs - leftMs);

        Assert.Equal((1, permitMs), (answer.PermitEpoch, answer.PermitMs));
    }

    [Fact]
    public async Task It_gets_no_permit_after_that()
    {
        await using var script = new ScriptedLeader(ScriptedLeader.Running);

        var answer = await HearStallAsync(script, FailoverAfterMs + 1);

        Assert.Equal(0, answer.PermitEpoch);
        Assert.Equal(EpochPhase.Vacant, script.State.Phase);
    }

    [Fact]
    public async Task It_is_not_appointed_again()
    {
        await using var script = new ScriptedLeader(ScriptedLeader.Running.Ended(1));

        await script.HearAsync(
            script.Promise(1, 100) with { Role = ServerRole.Primary, StalledMs = FailoverAfterMs },
            script.Promise(2, 100), script.Promise(3, 100));

        Assert.Equal((EpochPhase.Promoting, 2), (script.State.Phase, script.State.Primary));
    }

    [Theory]
    [InlineData(long.MaxValue, 1)]
    [InlineData(0, 0)]
    public async Task One_that_is_not_replaced_keeps_epoch_permit_and_leadership(
        long pausedUntilMs, int priorityOfOthers)
    {
        await using var script = new ScriptedLeader(
            ScriptedLeader.Running with { PausedUntilMs = pausedUntilMs });
        var yielded = WatchYield(script);

        var answer = await HearStallAsync(script, FailoverAfterMs + 1, priorityOfOthers);

        Assert.Equal((1, UsualPermitMs), (answer.PermitEpoch, answer.PermitMs));
        Assert.Equal(EpochPhase.Running, script.State.Phase);
        Assert.False(yielded.IsCompleted);
    }

    [Fact]
    public async Task It_gives_up_Raft_leadership_before_it_is_to_be_replaced()
    {
        await using var script = new ScriptedLeader(ScriptedLeader.Running);
        var yielded = WatchYield(script);

        await HearStallAsync(script, FailoverAfterMs - 5000);
        Assert.False(yielded.IsCompleted);

        await HearStallAsync(script, FailoverAfterMs - 700);
        await yielded.WaitAsync(TimeSpan.FromSeconds(10), TestContext.Current.CancellationToken);
        Assert.Equal(EpochPhase.Running, script.State.Phase);
    }

    [Fact]
    public async Task A_Raft_leader_on_another_server_stays()
    {
        await using var script = new ScriptedLeader(
            ScriptedLeader.Running with { Primary = 2, Quorums = [new SyncQuorum(2, 1, 1, 3)] });
        var yielded = WatchYield(script);

        var answer = await script.HearAsync(
            script.Standby(1), script.Standby(3),
            script.Primary(2, 1, 3) with { StalledMs = FailoverAfterMs - 700 });

        Assert.Equal(700, answer.PermitMs);
        Assert.False(yielded.IsCompleted);
    }

    private static Task<DatabaseAnswer> HearStallAsync(
        ScriptedLeader script, int stalledMs, int priorityOfOthers = 1) => script.HearAsync(
            script.Standby(2) with { Priority = priorityOfOthers },
            script.Standby(3) with { Priority = priorityOfOthers },
            script.Primary(1, 2, 3) with { StalledMs = stalledMs });

    private static Task WatchYield(ScriptedLeader script)
    {
        var yielded = new TaskCompletionSource();
        script.Node.OnYield = _ =>
        {
            yielded.TrySetResult();
            return Task.FromResult(2);
        };
        return yielded.Task;
    }
}
