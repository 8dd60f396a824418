// What an operator has done on purpose, and what an operator is told.
using PgRaft.Core.Failover;

using Xunit;

namespace PgRaft.Core.Tests.Failover.Simulation;

public sealed class AdministrationScenarios
{
    [Theory]
    [InlineData(1, new[] { 2, 3 })]
    [InlineData(2, new[] { 3 })]
    public void Strict_mode_is_enforced_while_standbys_are_missing(int standbys, int[] cutOff)
    {
        var cluster = new SimulatedCluster(seed: 1);
        Array.ForEach(cutOff, id => cluster[id].Server.IsDeaf = true);
        cluster.Until("they do not count", () => cluster.State!.Quorums[^1].Needed < standbys
            && cluster.State.Quorums[^1].Standbys.Count == 2 - cutOff.Length);

        cluster.Configure(SyncMode.Strict, standbys);

        Assert.False(cluster.WritesWithin(20_000));
        Assert.Equal((1, standbys), (cluster.State!.Epoch, cluster.State.Quorums[^1].Needed));

        Array.ForEach(cutOff, id => cluster[id].Server.IsDeaf = false);

        Assert.True(cluster.WritesWithin(20_000));
    }

    // pgraft_configure_failover returns at once while the primary has no permit.
    [Fact]
    public void No_permit_is_given_for_a_quorum_that_is_too_small_for_strict_mode()
    {
        var cluster = new SimulatedCluster(seed: 11, mode: SyncMode.Async);
        cluster.MakeLeader(cluster[2]);
        cluster.Pause(600_000);
        cluster[1].Side = 1;
        cluster.Run(5000);
        var state = cluster.State! with { Mode = SyncMode.Strict };
        var report = cluster.Raft.Leader!.Machine!.Reports[1]!.Value.Report;

        long PermitIn(FailoverState given) => cluster.Raft.Leader.Machine.OnReport(
            report, new ClusterView(given, cluster.Ids, 0, 0), cluster.Clock.NowMs).PermitEpoch;

        Assert.Equal((1, 0), (PermitIn(cluster.State), PermitIn(state)));
    }

    [Fact]
    public void Strict_mode_with_more_standbys_than_there_are_is_refused()
    {
        var cluster = new SimulatedCluster(seed: 2);

        Assert.False(cluster.Raft.Order(o => o.Configure(SyncMode.Strict, 3, null, null)));
        Assert.True(cluster.Raft.Order(o => o.Configure(SyncMode.Sync, 3, null, null)));
        Assert.False(cluster.Raft.Order(o => o.Configure(SyncMode.Strict, null, null, null)));
    }

    [Fact]
    public void A_delayed_standby_is_not_copied_when_its_WAL_is_gone()
    {
        var cluster = new SimulatedCluster(seed: 3);
        cluster[3].Server.IsDelayed = cluster[3].Server.IsDeaf = true;
        cluster.Run(5000);
        cluster[1].Server.OldestLsn = cluster[1].Server.Wal.EndLsn;

        cluster.Run(60_000);

        Assert.Equal(MemberPhase.Following, cluster[3].Member!.Phase);
        Assert.Equal("its replay is delayed or paused", cluster.Row(3).Note);

        cluster[3].Server.IsDelayed = false;
        cluster.Until("it is copied", () => cluster[3].Server.IsRejoining);
        cluster[3].Server.IsDeaf = false;
        cluster.Settle();

        Assert.Equal(JoinKind.Clone, cluster[3].Server.Replaced);
    }

    [Fact]
    public void A_delayed_standby_that_has_diverged_is_not_rewound()
    {
        var cluster = new SimulatedCluster(seed: 4);
        cluster[3].Server.IsDelayed = true;
        cluster[3].StopWorker();
        cluster[3].Server.Promote();
        cluster.Run(10_000);

        cluster[3].StartWorker();
        cluster.Run(60_000);

        Assert.Equal(MemberPhase.LeftAlone, cluster[3].Member!.Phase);
        Assert.Contains("delayed or paused", cluster.Row(3).Note, StringComparison.Ordinal);
        Assert.Null(cluster[3].Server.Replaced);
    }

    [Fact]
    public void A_delayed_standby_is_the_last_choice()
    {
        var cluster = new SimulatedCluster(seed: 5);
        (cluster[2].Server.IsDelayed, cluster[2].Priority) = (true, 5);
        cluster[1].Server.StalledSinceMs = cluster.Clock.NowMs;
        cluster.Run(800);

        cluster[1].Kill();
        cluster.UntilItWrites();

        Assert.Equal(3, cluster.State!.Primary);
    }

    [Fact]
    public void Data_that_somebody_has_recovered_is_left_alone()
    {
        var cluster = new SimulatedCluster(seed: 6);
        var backup = cluster[1].Server.TakeSnapshot();
        cluster.Run(3000);

        cluster.KillAll();
        cluster[1].Server.PutBack(backup, isNoticed: false);
        cluster[1].Server.IsRecovered = true;
        cluster.StartAll();
        cluster.UntilItWrites();
        cluster.Run(60_000);

        Assert.Contains("a recovery", cluster.Row(1).Note, StringComparison.Ordinal);
        Assert.Null(cluster[1].Server.Replaced);
    }

    [Fact]
    public void A_former_primary_is_rewound_only_when_its_WAL_is_archived()
    {
        var cluster = new SimulatedCluster(seed: 7);
        cluster[1].Side = 1;
        cluster.Until("it is replaced", () => cluster.State!.Primary != 1);
        cluster.Run(5000);

        (cluster[1].Side, cluster[1].Server.Unarchived) = (0, 100);
        cluster.Run(5000);

        Assert.Contains("is archived", cluster.Row(1).Note, StringComparison.Ordinal);

        cluster.Settle();

        Assert.Equal(JoinKind.Rewind, cluster[1].Server.Replaced);
    }

    [Fact]
    public void The_primarys_row_says_why_it_is_not_replaced()
    {
        var cluster = new SimulatedCluster(seed: 8, size: 5);
        cluster.MakeLeader(cluster[5]);

        cluster[1].Kill();
        cluster[2].Kill();
        cluster.Run(10_000);

        Assert.Contains("all acknowledged commits", cluster.Row(1).Note, StringComparison.Ordinal);

        cluster.FailOverWithLoss();
        cluster.UntilItWrites();

        Assert.InRange(cluster.State!.Primary, 3, 5);
    }

    [Fact]
    public void A_standby_says_what_keeps_it_from_reporting()
    {
        var cluster = new SimulatedCluster(seed: 9);
        cluster.MakeLeader(cluster[3]);
        cluster[2].Server.ReloadMs = 20_000;

        cluster[1].Kill();
        cluster.Run(10_000);

        Assert.Equal(MemberPhase.StoppingReceiver, cluster[2].Member!.Phase);
        Assert.Contains("WAL receiver to stop", cluster.Row(2).Note, StringComparison.Ordinal);
    }

    [Fact]
    public void A_failover_right_after_an_election_waits_for_the_last_leaders_permit()
    {
        var cluster = new SimulatedCluster(seed: 12);
        cluster.MakeLeader(cluster[1]);

        cluster[1].Side = 1;
        cluster.MakeLeader(cluster[2]);
        cluster.Order(o => o.FailOver(acceptsLoss: false));
        Assert.True(cluster[1].Server.Permit.Allows(cluster.Clock.NowMs));
        cluster.Until("another has a permit", () => cluster.Primary.Id != 1
            && cluster.Primary.Server.Permit.Allows(cluster.Clock.NowMs));

        Assert.False(cluster[1].Server.Permit.Allows(cluster.Clock.NowMs));
    }

    [Fact]
    public void A_primary_with_a_problem_hands_over()
    {
        var cluster = new SimulatedCluster(seed: 10);

        cluster[1].Server.Problem = "its disk is nearly full";
        cluster.Until("it has handed over", () => cluster.State!.Primary != 1);
        cluster.Settle();

        Assert.Equal(2, cluster.State!.Epoch);
    }

    [Fact]
    public void Failovers_without_a_standby_that_catches_up_leave_a_state_that_can_be_stored()
    {
        var state = new SimulatedCluster(seed: 11, size: 7).State!;

        foreach (int i in Enumerable.Range(0, 20))
        {
            var next = new SyncQuorum(1 + (i % 3), 1, 4 + (i % 4));
            state = state.Ended(state.Epoch).Appointed(state.Epoch + 1, next)
                .Registered(state.Epoch + 1, state.History);

            Assert.True(FailoverStateFormat.TryDecode(FailoverStateFormat.Encode(state), out _));
            Assert.False(state.IsCoveredBy(next.Standbys));
        }
    }
}
