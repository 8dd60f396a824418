// Whether the cluster can do without a server whose data is to be replaced.
using PgRaft.Core.Failover;

using Xunit;

namespace PgRaft.Core.Tests.Failover.Simulation;

public sealed class SpareScenarios
{
    [Theory]
    [InlineData(3, SyncMode.Sync, 1, null)]
    [InlineData(3, SyncMode.Strict, 1, null)]
    [InlineData(5, SyncMode.Strict, 2, null)]
    [InlineData(3, SyncMode.Strict, 2, "the mode is strict, and commits would lack standbys")]
    [InlineData(2, SyncMode.Sync, 1, "the other members that are up are no majority")]
    public void A_standby_that_follows_is_needed_only_if_writes_would_stop_without_it(
        int size, SyncMode mode, int standbys, string? reason)
    {
        var cluster = new SimulatedCluster(seed: 1, size, mode, standbys);

        Assert.Equal(reason, WhyNeeded(cluster, 2));
        Assert.Equal("it is the primary", WhyNeeded(cluster, 1));
    }

    [Fact]
    public void A_member_that_has_just_stopped_does_not_let_another_be_spared()
    {
        var cluster = new SimulatedCluster(seed: 2);
        cluster.MakeLeader(cluster[3]);
        cluster.Until("it can be spared", () => WhyNeeded(cluster, 3) is null);

        cluster[2].Kill();
        cluster.Run(100);
        long askedMs = cluster.Clock.NowMs;
        cluster.Until("the others report", () => WhyNeeded(cluster, 2, askedMs) is null);

        Assert.Null(WhyNeeded(cluster, 3));
        Assert.NotNull(WhyNeeded(cluster, 3, askedMs));
    }

    [Fact]
    public void A_server_that_is_down_can_be_spared_and_the_last_standby_cannot()
    {
        var cluster = new SimulatedCluster(seed: 2, mode: SyncMode.Strict, standbys: 2);
        cluster.MakeLeader(cluster[3]);

        cluster[2].Kill();
        cluster.Run(5000);

        Assert.Null(WhyNeeded(cluster, 2));
        Assert.Equal("the other members that are up are no majority", WhyNeeded(cluster, 3));
    }

    [Fact]
    public void One_of_five_stays_while_a_failover_would_need_its_report()
    {
        var cluster = new SimulatedCluster(seed: 5, size: 5);

        cluster[5].Server.IsDeaf = true;
        cluster.Run(1000);
        Assert.StartsWith(
            "a failover would still need", WhyNeeded(cluster, 5), StringComparison.Ordinal);
        cluster.Until("it can be spared", () => WhyNeeded(cluster, 5) is null);

        Assert.Equal([2, 3, 4], Assert.Single(cluster.State!.Quorums).Standbys);
    }

    [Fact]
    public void One_that_strict_commits_wait_for_leaves_at_once()
    {
        var cluster = new SimulatedCluster(seed: 6, size: 5, SyncMode.Strict, standbys: 4);

        cluster[5].Server.IsDeaf = true;
        cluster.Run(1000);

        Assert.Null(WhyNeeded(cluster, 5));
    }

    [Fact]
    public void One_of_three_stays_when_another_has_said_that_it_stops()
    {
        var cluster = new SimulatedCluster(seed: 7);

        cluster[2].Server.IsEnding = true;
        cluster.Run(500);

        Assert.Equal("the other members that are up are no majority", WhyNeeded(cluster, 3));
    }

    [Fact]
    public void No_server_is_spared_during_a_switchover()
    {
        var cluster = new SimulatedCluster(seed: 3);

        cluster.Order(o => o.SwitchOver(2));

        Assert.Equal("a change of the primary is in progress", WhyNeeded(cluster, 3));
    }

    [Fact]
    public void A_read_replica_is_never_needed_and_a_stranger_is_an_error()
    {
        var cluster = new SimulatedCluster(seed: 4);

        Assert.Null(WhyNeeded(cluster, cluster.AddReplica().Id));
        Assert.Equal(
            StatusCode.BadArgument,
            Assert.Throws<PgraftException>(() => WhyNeeded(cluster, 9)).Code);
    }

    private static string? WhyNeeded(
        SimulatedCluster cluster, int nodeId, long sinceMs = long.MinValue) =>
        cluster.Raft.Leader!.Machine!.WhyNeeded(
            cluster.State!,
            new ClusterView(cluster.State, cluster.Ids, DataVersions.Newest, cluster.Clock.NowMs),
            nodeId, cluster.Clock.NowMs, sinceMs);
}
