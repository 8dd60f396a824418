// The leader's loop with a primary whose disk hangs. The course of such a failover is tested in the
// simulation (StalledDiskScenarios).
using PgRaft.Core.Failover;

using Xunit;

namespace PgRaft.Server.Tests.Database;

public sealed class StalledPrimaryTests
{
    [Fact]
    public async Task It_gives_up_Raft_leadership_before_it_is_to_be_replaced()
    {
        await using var script = new ScriptedLeader(ScriptedLeader.Running);
        var yielded = new TaskCompletionSource();
        script.Node.OnYield = _ =>
        {
            yielded.TrySetResult();
            return Task.FromResult(2);
        };

        await HearStallAsync(script, leftMs: 5000);
        Assert.False(yielded.Task.IsCompleted);

        await HearStallAsync(script, leftMs: 700);
        await yielded.Task.WaitAsync(
            TimeSpan.FromSeconds(10), TestContext.Current.CancellationToken);
        Assert.Equal(EpochPhase.Running, script.State.Phase);
    }

    [Fact]
    public async Task It_is_not_appointed_again()
    {
        await using var script = new ScriptedLeader(ScriptedLeader.Running.Ended(1));
        int stalledMs = ScriptedLeader.Running.FailoverAfterMs;

        await script.HearAsync(
            script.Promise(1, 100) with { Role = ServerRole.Primary, StalledMs = stalledMs },
            script.Promise(2, 100), script.Promise(3, 100));

        Assert.Equal((EpochPhase.Promoting, 2), (script.State.Phase, script.State.Primary));
    }

    private static Task<DatabaseAnswer> HearStallAsync(ScriptedLeader script, int leftMs) =>
        script.HearAsync(
            script.Standby(2), script.Standby(3),
            script.Primary(1, 2, 3) with { StalledMs = script.State.FailoverAfterMs - leftMs });
}
