// A primary whose disk hangs still asks for permits, and may be the Raft leader. Neither may delay
// its replacement.

using Xunit;

namespace PgRaft.Core.Tests.Failover.Simulation;

public sealed class StalledDiskScenarios
{
    private const int FailoverAfterMs = 3000;

    [Fact]
    public void Its_permit_ends_when_it_is_to_be_replaced()
    {
        var cluster = Stall(leaderId: 3);
        var (leader, dueMs) = (cluster.Raft.Leader, cluster.Clock.NowMs + FailoverAfterMs);

        cluster.Run(FailoverAfterMs - 100);
        Assert.Equal(dueMs, cluster[1].Server.Permit.EndMs);
        cluster.UntilItWrites();

        Assert.NotEqual(1, cluster.State!.Primary);
        Assert.Equal("the primary's disk is stalled", cluster.State.Events[^1].Cause);
        Assert.Same(leader, cluster.Raft.Leader);
    }

    [Fact]
    public void Another_member_leads_before_its_epoch_ends()
    {
        var cluster = Stall(leaderId: 1);

        cluster.Until("another leads", () => cluster.Raft.Leader is { Node.Id: not 1 });

        Assert.Equal(1, cluster.State!.Epoch);
    }

    [Theory]
    [InlineData(600_000, 1)]
    [InlineData(0, 0)]
    public void One_that_is_not_replaced_keeps_epoch_permit_and_leadership(
        int pauseMs, int priorityOfOthers)
    {
        var cluster = Stall(leaderId: 1);
        cluster[2].Priority = cluster[3].Priority = priorityOfOthers;
        if (pauseMs > 0)
        {
            cluster.Pause(pauseMs);
        }

        cluster.Run(3 * FailoverAfterMs);

        Assert.Equal((1, 1), (cluster.State!.Epoch, cluster.Raft.Leader!.Node.Id));
        Assert.True(cluster[1].Server.Permit.Allows(cluster.Clock.NowMs + 1000));
    }

    private static SimulatedCluster Stall(int leaderId)
    {
        var cluster = new SimulatedCluster(seed: 1, failoverAfterMs: FailoverAfterMs);
        cluster.MakeLeader(cluster[leaderId]);
        cluster[1].Server.StalledSinceMs = cluster.Clock.NowMs;
        return cluster;
    }
}
