// Older quorums stay until the standbys of the present one have all acknowledged commits.
using PgRaft.Core.Failover;

using Xunit;

namespace PgRaft.Server.Tests.Database;

public sealed class OlderQuorumsTests
{
    [Fact]
    public async Task They_stay_until_a_standby_has_the_WAL_of_a_new_primary()
    {
        var next = new SyncQuorum(2, 1, 1, 3);
        await using var script = new ScriptedLeader(
            ScriptedLeader.Running.Ended(1).Appointed(2, next));

        await script.HearAsync(script.Promise(1, 100));
        await script.HearAsync(script.Primary(2) with { InForce = QuorumText.Of(next) });
        await script.HearAsync(script.Standby(3));

        Assert.Equal(EpochPhase.Running, script.State.Phase);
        Assert.Equal(2, script.State.Quorums.Count);

        await script.HearAsync(script.Primary(2, 3));

        Assert.Equal([next], script.State.Quorums);
    }
}
