// When a member may stop to be rewound or copied. It cannot report until a primary has served it.
using PgRaft.Core.Failover;

using Xunit;

namespace PgRaft.Server.Tests.Database;

public sealed class LeavingTests
{
    [Fact]
    public async Task One_of_five_stays_while_a_failover_would_need_its_report()
    {
        await using var script = await FiveAsync(ScriptedLeader.Running, needed: 1);

        Assert.False((await script.HearAsync(Leaving(script))).MayRestartForRejoin);
        Assert.Equal([2, 3, 4], script.State.Quorums[^1].Standbys);
        Assert.False((await script.HearAsync(Leaving(script))).MayRestartForRejoin);

        await script.HearAsync(script.Primary(1, 2, 3, 4));

        Assert.True((await script.HearAsync(Leaving(script))).MayRestartForRejoin);
    }

    [Fact]
    public async Task One_that_strict_commits_wait_for_leaves_at_once()
    {
        await using var script = await FiveAsync(
            ScriptedLeader.Running with { Mode = SyncMode.Strict }, needed: 4);

        Assert.True((await script.HearAsync(Leaving(script))).MayRestartForRejoin);
    }

    [Fact]
    public async Task One_of_three_stays_when_another_has_said_that_it_stops()
    {
        await using var script = new ScriptedLeader(ScriptedLeader.Running);
        var leaving = script.Standby(3) with { WantsToRejoin = true };
        await script.HearAsync(script.Primary(1, 2), script.Standby(2) with { IsEnding = true });

        Assert.False((await script.HearAsync(leaving)).MayRestartForRejoin);

        await script.HearAsync(script.Standby(2));

        Assert.True((await script.HearAsync(leaving)).MayRestartForRejoin);
    }

    private static DatabaseReport Leaving(ScriptedLeader script) =>
        script.Standby(5) with { WantsToRejoin = true, Note = "waiting" };

    private static async Task<ScriptedLeader> FiveAsync(FailoverState state, int needed)
    {
        var quorum = new SyncQuorum(1, needed, 2, 3, 4, 5);
        var script = new ScriptedLeader(
            state with { NeededStandbys = needed, Quorums = [quorum] }, members: 5);
        await script.HearAsync(
            script.Primary(1, 2, 3, 4), script.Standby(2), script.Standby(3), script.Standby(4));
        return script;
    }
}
