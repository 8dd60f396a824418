// A standby that lacks replication slots takes over only if no other can.
using PgRaft.Core.Failover;

using Xunit;

namespace PgRaft.Core.Tests.Failover.Simulation;

public sealed class SlotScenarios
{
    private static readonly SlotCount All = new(Kept: 2);
    private static readonly SlotCount Lacking = new(Kept: 1, Missing: 1);
    private static readonly SlotCount NewCopy = new(Kept: 0, IsUntold: true);

    [Theory]
    [InlineData(SyncMode.Sync, "kill", 3)]
    [InlineData(SyncMode.Sync, "order", 3)]
    [InlineData(SyncMode.Async, "kill", 2)]
    [InlineData(SyncMode.Async, "order", 2)]
    [InlineData(SyncMode.Strict, "kill", 2)]
    [InlineData(SyncMode.Strict, "order", 2)]
    public void Slots_come_before_WAL_unless_commits_would_be_lost_or_wait(
        SyncMode mode, string how, int expected)
    {
        var cluster = Start(mode, Lacking);
        cluster[3].Server.IsDeaf = true;
        cluster.Run(1000);
        Assert.True(cluster[2].Server.Wal.EndLsn > cluster[3].Server.Wal.EndLsn);

        cluster[1].Kill();
        if (how == "order")
        {
            cluster.Order(o => o.FailOver(acceptsLoss: false));
        }

        cluster.Until("one is appointed", () => cluster.State!.Primary != 1);
        Assert.Equal(expected, cluster.State!.Primary);
        Assert.DoesNotContain(2, cluster.State.Quorums[^1].Standbys);
        cluster[3].Server.IsDeaf = false;
        cluster.UntilItWrites();
    }

    [Theory]
    [InlineData(SyncMode.Sync)]
    [InlineData(SyncMode.Strict)]
    public void After_a_power_failure_the_standby_with_more_slots_is_appointed(SyncMode mode)
    {
        var cluster = Start(mode, All);
        cluster.Until(
            "both have all", () => cluster[2].Server.Wal.EndLsn == cluster[3].Server.Wal.EndLsn);
        cluster.KillAll();
        cluster[2].Server.Slots = NewCopy;
        cluster[3].Server.Slots = All with { IsUntold = true };

        cluster[2].Start();
        cluster[3].Start();
        cluster.UntilItWrites();

        Assert.Equal(3, cluster.State!.Primary);
    }

    [Fact]
    public void A_switchover_to_it_is_refused_and_the_status_says_why()
    {
        var cluster = Start(SyncMode.Sync, NewCopy);

        Assert.Equal([3], cluster.State!.Quorums[^1].Standbys);
        Assert.Matches("lacks 2 replication slots", cluster.Row(2).Note);
        Assert.Equal("lacks_slots", cluster.Row(2).NoteCode);
        Assert.Equal(DatabaseState.Degraded, cluster.Raft.GetStatus().State);
        Assert.False(cluster.Raft.Order(o => o.SwitchOver(2)));
        cluster.Order(o => o.SwitchOver(0));
        cluster.Until("the other takes over", () => cluster.State!.Primary == 3);
    }

    [Fact]
    public void A_restart_of_the_servers_waits_for_the_slots_before_its_switchover()
    {
        var cluster = Start(SyncMode.Sync, Lacking);
        cluster[3].Server.Slots = Lacking;
        BeginRestart(cluster, isForAll: true);

        cluster.Run(60_000);
        Assert.Equal((1, true), (cluster.State!.Primary, cluster.State.Restart!.IsRunning));

        cluster[3].Server.Slots = All;
        cluster.Until("it takes over", () => cluster.State!.Primary == 3);
    }

    [Fact]
    public void A_standby_without_the_slots_is_not_restarted_for_its_promotion()
    {
        var cluster = Start(SyncMode.Sync, All);
        cluster.Order(o => o.SetConfig("max_connections", "50"));
        cluster.Run(3000);
        cluster[2].Server.Slots = cluster[3].Server.Slots = Lacking;
        BeginRestart(cluster, isForAll: false);

        cluster.Run(60_000);
        Assert.All(cluster.Nodes, n => Assert.Equal(100, n.Server.Settings.Running));

        cluster[3].Server.Slots = All;
        cluster.Until("it takes over", () => cluster.State!.Primary == 3);
    }

    [Fact]
    public void Missing_slots_do_not_hide_another_problem()
    {
        var cluster = Start(SyncMode.Sync, Lacking);
        cluster.Order(o => o.SetConfig("max_connections", $"{FakeSettings.TooMany}"));
        cluster.Run(3000);

        cluster[2].Kill();
        cluster[2].Start();
        cluster.Run(10_000);

        Assert.Matches("lacks 1 replication slot.*it does not start", cluster.Row(2).Note);
        Assert.Equal("problem", cluster.Row(2).NoteCode);
    }

    [Fact]
    public void Writes_go_on_if_no_standby_has_the_slots()
    {
        var cluster = Start(SyncMode.Strict, Lacking);
        cluster[3].Server.Slots = Lacking;
        cluster.Settle();

        cluster[1].Kill();

        Assert.True(cluster.WritesWithin(6000));
    }

    [Fact]
    public void A_slot_that_a_standby_has_not_reported_yet_changes_no_quorum() =>
        Assert.Equal([2, 3], Start(SyncMode.Sync, new(Kept: 1)).State!.Quorums[^1].Standbys);

    private static void BeginRestart(SimulatedCluster cluster, bool isForAll) =>
        cluster.Order(o => o.BeginRestart(
            isForAll,
            new ClusterView(cluster.State, cluster.Ids, DataVersions.Newest, cluster.Clock.NowMs)));

    // But for its slots, node 2 would be the next primary.
    private static SimulatedCluster Start(SyncMode mode, SlotCount ofSecond)
    {
        var cluster = new SimulatedCluster(seed: 1, mode: mode, failoverAfterMs: 3000);
        cluster.MakeLeader(cluster[3]);
        cluster[1].Server.Slots = cluster[3].Server.Slots = All;
        (cluster[2].Server.Slots, cluster[2].Priority) = (ofSecond, 9);
        cluster.Run(3000);
        return cluster;
    }
}
