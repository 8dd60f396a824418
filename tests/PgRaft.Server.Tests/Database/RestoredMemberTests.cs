// A server that was restored from a backup says nothing about the commits that it had before.
using PgRaft.Core.Failover;

using Xunit;

namespace PgRaft.Server.Tests.Database;

public sealed class RestoredMemberTests
{
    private static readonly FailoverState Vacant = ScriptedLeader.Running.Ended(1);

    [Fact]
    public async Task A_restored_primary_does_not_cover_its_own_commits()
    {
        await using var script = new ScriptedLeader(Vacant);

        await script.HearAsync(
            script.Standby(3) with { Priority = 0 }, script.Promise(2, 50),
            script.Promise(1, 10) with { IsRestored = true });

        Assert.Equal(EpochPhase.Vacant, script.State.Phase);

        await script.HearAsync(script.Promise(3, 70));

        Assert.Equal(3, script.State.Primary);
    }

    [Fact]
    public async Task If_all_members_were_restored_the_one_with_the_most_WAL_is_appointed()
    {
        await using var script = new ScriptedLeader(Vacant);

        await script.HearAsync(
            script.Promise(1, 10) with { IsRestored = true },
            script.Promise(2, 70) with { IsRestored = true },
            script.Promise(3, 50) with { IsRestored = true });

        Assert.Equal(2, script.State.Primary);
    }

    [Fact]
    public async Task A_server_that_is_restored_after_its_appointment_loses_it()
    {
        await using var script = new ScriptedLeader(Vacant.Appointed(2, new SyncQuorum(2, 1, 3)));

        await script.HearAsync(script.Standby(2) with { IsRestored = true });

        Assert.Equal((3L, EpochPhase.Vacant), (script.State.Epoch, script.State.Phase));
    }
}
