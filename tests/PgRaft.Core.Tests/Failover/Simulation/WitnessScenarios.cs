// Two servers, and node 3 as a witness.
using PgRaft.Core.Failover;

using Xunit;

namespace PgRaft.Core.Tests.Failover.Simulation;

public sealed class WitnessScenarios
{
    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [InlineData(3)]
    public void Any_one_is_lost_and_comes_back(int id)
    {
        var cluster = new SimulatedCluster(seed: id, zones: "ABC", hasWitness: true);
        var status = cluster.Raft.GetStatus();
        Assert.Equal(
            (DatabaseState.Healthy, "any one server, or zone A, B or C"),
            (status.State, $"{status.Survives}"));

        // The primary is lost with WAL that it has not sent.
        cluster.Until("it is ahead", () => !cluster[2].Server.Wal.Contains(cluster[1].Server.Wal));
        cluster[id].Kill();
        cluster.Run(8000);

        cluster.UntilItWrites();
        Assert.Equal(DatabaseState.Degraded, cluster.Raft.GetStatus().State);
        Assert.Equal("witness", cluster.Row(3).Role);
        cluster[id].Start();
        cluster.Settle();
        Assert.Equal(id == 1 ? JoinKind.Rewind : null, cluster[id].Server.Replaced);
    }

    [Fact]
    public void It_does_not_vouch_for_commits_that_the_standby_has_missed()
    {
        var cluster = new SimulatedCluster(seed: 4, hasWitness: true);
        cluster[2].Kill();
        cluster.Run(8000);
        cluster.UntilItWrites();

        cluster[1].Kill();
        cluster[2].Start();

        Assert.False(cluster.WritesWithin(30_000));
        cluster[1].Start();
        cluster.Settle();
    }

    [Fact]
    public void Commits_do_not_wait_for_a_zone_that_has_only_a_witness()
    {
        var cluster = new SimulatedCluster(5, 3, SyncMode.Strict, zones: "AAB", hasWitness: true);

        Assert.Null(QuorumChoice.Shortfall(cluster.State!));
        Assert.Equal([2], cluster.State!.Quorums[^1].Standbys);
    }

    [Fact]
    public void It_neither_takes_over_nor_counts_as_a_standby()
    {
        var cluster = new SimulatedCluster(seed: 6, hasWitness: true);
        var orders = new OperatorOrders(
            cluster.Raft.Leader!.Machine!, cluster.State!, cluster.Ids, cluster.Clock.NowMs);

        Assert.Equal(
            "It is a witness, and has no server.",
            Assert.Throws<PgraftException>(() => orders.SwitchOver(3)).Detail);
        Assert.Throws<PgraftException>(() => orders.Configure(SyncMode.Strict, 2, null, null));
    }
}
