// A healthy majority writes, whatever is wrong with the rest.
using PgRaft.Core.Failover;

using Xunit;

namespace PgRaft.Core.Tests.Failover.Simulation;

public sealed class AvailabilityScenarios
{
    private const int DefaultMs = FailoverState.DefaultFailoverAfterMs;
    private const int LimitMs = DefaultMs + 3000;

    [Theory]
    [InlineData("paused", 0)]
    [InlineData("paused", 5000)]
    [InlineData("stuck", 5000)]
    [InlineData("stuck", 0)]
    [InlineData("mistyped", 0)]
    [InlineData("closed", 40_000)]
    public void One_bad_standby_does_not_hold_up_a_failover(string fault, int beforeMs)
    {
        var cluster = Start(seed: 1);
        var bad = cluster[2].Server;
        (bad.IsDelayed, bad.HasTypo, bad.IsClosed) =
            (fault == "paused", fault == "mistyped", fault == "closed");
        bad.StuckAtLsn = fault == "stuck" ? bad.Wal.EndLsn : null;
        cluster[2].Priority = 9;
        cluster.Run(beforeMs);
        cluster.Until("both have all", () => bad.Wal.EndLsn == cluster[3].Server.Wal.EndLsn);

        cluster[1].Kill();

        Assert.True(cluster.WritesWithin(LimitMs));
        Assert.Equal(3, cluster.State!.Primary);
    }

    [Fact]
    public void A_server_that_has_failed_to_take_over_is_not_appointed_again()
    {
        var cluster = Start(seed: 10);
        cluster[1].Server.StalledSinceMs = cluster.Clock.NowMs;
        cluster.Run(300);
        (cluster[2].Server.StuckAtLsn, cluster[2].Priority) = (ulong.MaxValue, 9);

        cluster[1].Kill();

        Assert.True(cluster.WritesWithin(LimitMs));
        Assert.Equal((3, 3), (cluster.State!.Primary, cluster.State.Epoch));
    }

    [Fact]
    public void A_part_of_a_record_does_not_make_a_slow_promotion_look_stuck()
    {
        var cluster = Start(seed: 10);
        var next = cluster[2].Server;
        (next.ExtraMs, cluster[2].Priority) = (3000, 9);
        cluster.Run(1000);
        cluster[1].Kill();
        cluster.Until("it is appointed", () => cluster.State!.Primary == 2);

        (next.BacklogBytes, next.LacksWholeRecord) = (1, true);

        Assert.True(cluster.WritesWithin(LimitMs + next.ExtraMs));
        Assert.Equal((2, 2), (cluster.State!.Primary, cluster.State.Epoch));
    }

    [Fact]
    public void An_accepted_loss_takes_the_most_WAL_also_from_a_standby_that_is_unfit()
    {
        var cluster = Start(seed: 11);
        cluster[3].Server.IsDeaf = true;
        cluster[2].Server.StuckAtLsn = cluster[2].Server.Wal.EndLsn;
        cluster.Pause(600_000);
        cluster.Run(5000);
        cluster[1].Kill();

        cluster.FailOverWithLoss();
        cluster.Until("one is appointed", () => cluster.State!.Primary != 1);

        Assert.Equal(2, cluster.State!.Primary);
    }

    [Fact]
    public void A_standby_that_could_not_take_over_leaves_the_quorum_and_is_refused()
    {
        var cluster = Start(seed: 2);

        cluster[2].Server.IsClosed = true;
        cluster.Until("it does not count", () => cluster.State!.Quorums[^1].Standbys is [3]);

        Assert.Contains("could not follow node 2", cluster.Row(2).Note, StringComparison.Ordinal);
        Assert.Equal(DatabaseState.Degraded, cluster.Raft.GetStatus().State);
        Assert.False(cluster.Raft.Order(o => o.SwitchOver(2)));

        cluster[2].Server.IsClosed = false;
        cluster.Settle();

        Assert.True(cluster.Raft.Order(o => o.SwitchOver(2)));
    }

    [Fact]
    public void Among_equal_WAL_the_standby_that_has_replayed_most_is_appointed()
    {
        var cluster = Start(seed: 3);
        cluster[1].Server.StalledSinceMs = cluster.Clock.NowMs;
        cluster.Run(300);
        cluster[2].Server.BacklogBytes = 5;

        cluster[1].Kill();
        cluster.UntilItWrites();

        Assert.Equal(3, cluster.State!.Primary);
    }

    [Theory]
    [InlineData(SyncMode.Sync, true)]
    [InlineData(SyncMode.Strict, false)]
    public void Senders_that_hang_are_found_within_failover_after(SyncMode mode, bool stays)
    {
        var cluster = Start(seed: 4, mode);

        cluster[1].Server.HasHangingSenders = true;
        cluster.Run(200);

        Assert.True(cluster.WritesWithin(LimitMs));
        Assert.Equal(stays, cluster.State!.Primary == 1);
    }

    [Fact]
    public void A_standby_whose_sender_hangs_stays_out_and_says_why()
    {
        var cluster = Start(seed: 5);

        cluster[1].Server.HasHangingSenders = true;
        cluster.Run(LimitMs);
        long revision = cluster.State!.Revision;
        cluster.MakeLeader(cluster[2]);
        cluster.Run(10_000);

        Assert.Equal(revision, cluster.State.Revision);
        Assert.Contains("confirms no WAL", cluster.Row(2).Note, StringComparison.Ordinal);
        Assert.Null(cluster.Row(2).LagSeconds);
        Assert.Equal("node 2 or 3; not node 1", $"{cluster.Raft.GetStatus().Survives}");
    }

    [Theory]
    [InlineData(SyncMode.Sync, "any one server")]
    [InlineData(SyncMode.Strict, "node 2 or 3; not node 1")]
    public void A_loss_is_not_survived_if_commits_would_wait_for_a_standby_that_is_refused(
        SyncMode mode, string survives)
    {
        var cluster = Start(seed: 12, mode);

        cluster[2].Server.RefusedId = 3;
        cluster.Until("it is found", () => cluster.Row(3).Note is not null);

        Assert.Equal(survives, $"{cluster.Raft.GetStatus().Survives}");
    }

    [Fact]
    public void A_primary_that_takes_no_connections_hands_over()
    {
        var cluster = Start(seed: 6);

        cluster[1].Server.IsClosed = true;
        cluster.Until("a check has failed", () => cluster.Raft.Leader!.Machine!.Reports
            .CheckOf(cluster.State!, 2, 1, cluster.Clock.NowMs)?.Reach == Reach.None);
        cluster.Run(10_000);
        Assert.Equal(1, cluster.State!.Primary);
        cluster.Until("it has handed over", () => cluster.State.Primary != 1);

        var change = cluster.State.Events.Last(e => e.From != 0);
        Assert.Equal("its server takes no connections", change.Cause);
    }

    [Fact]
    public void A_primary_that_takes_connections_again_is_not_replaced_for_old_checks()
    {
        var cluster = Start(seed: 6);
        cluster.Pause(600_000);
        cluster[1].Server.IsClosed = true;
        cluster.Run(60_000);
        int? times = Times();
        cluster.Until("one more check has failed", () => Times() > times);

        cluster[1].Server.IsClosed = false;
        cluster.Run(1000);
        cluster.Pause(0);
        cluster.Run(10_000);

        Assert.Equal((1, 1), (cluster.State!.Primary, cluster.State.Epoch));

        int? Times() => cluster.Raft.Leader!.Machine!.Reports
            .CheckOf(cluster.State!, 2, 1, cluster.Clock.NowMs)?.Times;
    }

    [Fact]
    public void A_new_leader_begins_nothing_that_needs_a_member_which_it_has_not_heard()
    {
        var cluster = new SimulatedCluster(seed: 7, size: 5);
        cluster.MakeLeader(cluster[1]);

        cluster[1].Kill();
        cluster[2].Kill();
        cluster.Run(20_000);

        Assert.Equal((1, EpochPhase.Running), (cluster.State!.Epoch, cluster.State.Phase));
        Assert.Equal(DatabaseState.NoPrimary, cluster.Raft.GetStatus().State);
    }

    [Fact]
    public void Older_quorums_stay_until_a_standby_has_the_WAL_of_a_new_primary()
    {
        var cluster = new SimulatedCluster(seed: 13);
        cluster.MakeLeader(cluster[3]);

        cluster[1].Kill();
        cluster.Until("the epoch ends", () => cluster.State!.Epoch == 2);
        cluster[2].Server.IsDeaf = cluster[3].Server.IsDeaf = true;
        cluster.Until("one runs", () => cluster.State is { Epoch: 2, Phase: EpochPhase.Running });
        cluster.Run(1000);
        Assert.Equal(2, cluster.State!.Quorums.Count);
        cluster[2].Server.IsDeaf = cluster[3].Server.IsDeaf = false;
        cluster.Settle();

        Assert.Equal(1, Assert.Single(cluster.State.Quorums).Needed);
    }

    [Fact]
    public void A_switchover_without_a_primary_is_refused()
    {
        var cluster = Start(seed: 8);
        cluster.Pause(600_000);
        Assert.Equal(DatabaseState.Maintenance, cluster.Raft.GetStatus().State);

        cluster[1].Kill();
        cluster.Run(LimitMs);

        Assert.False(cluster.Raft.Order(o => o.SwitchOver(0)));
        var status = cluster.Raft.GetStatus();
        Assert.Equal((DatabaseState.NoPrimary, null), (status.State, status.Survives));
        Assert.Contains("during maintenance", status.Reason, StringComparison.Ordinal);
    }

    [Fact]
    public void Leadership_leaves_the_primary_and_its_zone_unless_an_operator_has_chosen_it()
    {
        var cluster = new SimulatedCluster(seed: 9, size: 5, standbys: 0, zones: "ABCAA");
        cluster.MakeLeader(cluster[1]);
        cluster.Run(30_000);
        Assert.Equal(1, cluster.Raft.Leader!.Node.Id);

        cluster.Raft.Favourite = cluster[1];
        cluster.Raft.Depose(1);
        cluster.Run(3000);

        Assert.InRange(cluster.Raft.Leader.Node.Id, 2, 3);
        Assert.Equal(1, cluster.State!.Epoch);
    }

    [Theory]
    [InlineData(DefaultMs, "the primary's server is down")]
    [InlineData(3000, "the primary is silent")]
    public void A_server_that_is_gone_is_waited_for_only_with_a_long_failover_after(
        int failoverAfterMs, string cause)
    {
        var cluster = new SimulatedCluster(seed: 20, failoverAfterMs: failoverAfterMs);
        cluster.MakeLeader(cluster[3]);

        cluster[1].Kill();
        cluster.UntilItWrites();

        Assert.Contains(cause, cluster.State!.Events[^1].Cause, StringComparison.Ordinal);
    }

    [Fact]
    public void A_primary_that_is_late_stays_while_a_standby_has_its_connection()
    {
        var cluster = Start(seed: 21);

        cluster[1].StopWorker();
        cluster.Run(700);
        cluster[1].StartWorker();
        cluster.Settle();

        Assert.Equal(1, cluster.State!.Epoch);
    }

    [Fact]
    public void A_standby_is_promoted_during_the_last_permit_and_registered_after_it()
    {
        var cluster = Start(seed: 22);
        var permit = cluster[1].Server.Permit;

        cluster[1].Kill();
        cluster.Until("one is appointed", () => cluster.State!.Primary != 1);
        Assert.True(permit.Allows(cluster.Clock.NowMs));
        cluster.Until("it is registered", () => cluster.State!.Phase == EpochPhase.Running);

        Assert.False(permit.Allows(cluster.Clock.NowMs));
    }

    [Fact]
    public void Standbys_whose_checks_are_older_than_their_trouble_replace_no_primary()
    {
        var cluster = Start(seed: 24, SyncMode.Strict);

        foreach (var node in cluster.Nodes.Skip(1))
        {
            node.DoChecksHang = node.Server.IsDeaf = true;
        }

        cluster.Run(20_000);

        Assert.Equal(1, cluster.State!.Epoch);
    }

    // The other standby can take its place only if it happens to have all the WAL.
    [Theory]
    [InlineData(23)]
    [InlineData(24)]
    [InlineData(25)]
    [InlineData(26)]
    [InlineData(27)]
    public void A_switchover_waits_for_a_successor_that_is_slow_to_report(int seed)
    {
        var cluster = new SimulatedCluster(seed);
        cluster.MakeLeader(cluster[3]);

        cluster.Order(o => o.SwitchOver(2));
        cluster.Until("the epoch ends", () => cluster.State!.Phase == EpochPhase.Vacant);
        cluster[2].Freeze();
        cluster.Run(1000);
        cluster[2].Thaw();
        cluster.Settle();

        Assert.Equal(2, cluster.State!.Primary);
    }

    private static SimulatedCluster Start(int seed, SyncMode mode = SyncMode.Sync)
    {
        var cluster = new SimulatedCluster(seed, mode: mode, failoverAfterMs: DefaultMs);
        cluster.MakeLeader(cluster[3]);
        return cluster;
    }
}
