// A server that is slow or half alive does not make a failover late.
using PgRaft.Core.Failover;

using Xunit;

namespace PgRaft.Core.Tests.Failover.Simulation;

public sealed class DelayScenarios
{
    private const int DefaultMs = FailoverState.DefaultFailoverAfterMs;

    [Theory]
    [InlineData(DefaultMs)]
    [InlineData(5000)]
    public void A_primary_whose_postmaster_hangs_is_not_healthy_and_hands_over(int failoverAfterMs)
    {
        var cluster = Start(failoverAfterMs: failoverAfterMs);

        cluster[1].Server.HangsSinceMs = cluster.Clock.NowMs;
        cluster.Run(1500);
        var status = cluster.Raft.GetStatus();
        Assert.Equal(DatabaseState.Degraded, status.State);
        Assert.Contains("node 1: its postmaster hangs", status.Reason, StringComparison.Ordinal);
        cluster.Run(failoverAfterMs + 1000);

        Assert.NotEqual(1, cluster.State!.Primary);
        Assert.True(cluster.WritesWithin(500));
    }

    [Fact]
    public void A_postmaster_that_is_held_up_for_failover_after_stays()
    {
        var cluster = Start();

        cluster[1].Server.HangsSinceMs = cluster.Clock.NowMs;
        cluster.Run(DefaultMs + 500);
        cluster[1].Server.HangsSinceMs = null;
        cluster.Run(5000);

        Assert.Equal(1, cluster.State!.Epoch);
        Assert.Equal(DatabaseState.Healthy, cluster.Raft.GetStatus().State);
    }

    [Fact]
    public void A_standby_that_replays_slowly_is_passed_over_although_it_has_more_WAL()
    {
        var cluster = Start();
        cluster[2].Priority = 9;
        Slow(cluster, 2);
        Assert.Equal([3], Assert.Single(cluster.State!.Quorums).Standbys);

        cluster[3].Server.IsDeaf = true;
        cluster.Until(
            "it has more", () => cluster[2].Server.Wal.EndLsn > cluster[3].Server.Wal.EndLsn);
        cluster[1].Kill();
        cluster.Until("one is appointed", () => cluster.State.Primary != 1);

        Assert.Equal(3, cluster.State.Primary);
        Assert.Equal(0, cluster.State.Next!.Needed);
        Assert.True(cluster.WritesWithin(3000));
    }

    [Fact]
    public void In_async_mode_the_standby_with_the_most_WAL_is_waited_for()
    {
        var cluster = Start(SyncMode.Async);
        Slow(cluster, 2);

        cluster[3].Server.IsDeaf = true;
        cluster.Run(500);
        cluster[1].Kill();
        cluster.Until("one is appointed", () => cluster.State!.Primary != 1);

        Assert.Equal(2, cluster.State!.Primary);
    }

    [Fact]
    public void Standbys_that_are_all_slow_still_confirm_commits_and_take_over()
    {
        var cluster = Start();
        Slow(cluster, 2);
        Slow(cluster, 3);

        Assert.Equal([2, 3], cluster.State!.Quorums[^1].Standbys);
        Assert.Equal(DatabaseState.Healthy, cluster.Raft.GetStatus().State);
        Assert.True(cluster.Raft.Order(o => o.SwitchOver(2)));
    }

    [Fact]
    public void A_standby_that_has_caught_up_counts_again()
    {
        var cluster = Start();
        Slow(cluster, 2);

        cluster[2].Server.BacklogBytes = 0;
        cluster.Run(1000);

        Assert.Equal([2, 3], cluster.State!.Quorums[^1].Standbys);
    }

    // Both have the same WAL, which ends within a record. Only node 3 has replayed far enough to
    // know that.
    [Theory]
    [InlineData(82, 3)]
    [InlineData(81, 2)]
    [InlineData(0, 2)]
    public void Half_a_record_is_no_reason_to_wait_for_a_standby_that_still_replays(
        ulong receivedLsn, int appointed)
    {
        var vacant = Start().State! with { Epoch = 2, Phase = EpochPhase.Vacant };

        var action = LeaderDecision.Next(vacant, new LeaderObservations(
            0, 0,
            [
                new() { NodeId = 2, HeardMs = 0, Report = new(2, 82), BacklogBytes = 40 },
                new() { NodeId = 3, HeardMs = 0, Report = new(2, 50), ReceivedLsn = receivedLsn },
            ]));

        Assert.Equal(appointed, action.Quorum!.Primary);
    }

    [Theory]
    [InlineData(50, 1)]
    [InlineData(60, 2)]
    public void Half_a_record_is_no_reason_to_replace_a_primary_that_has_restarted(
        ulong agreedLsn, int appointed)
    {
        var vacant = Start().State! with { Epoch = 2, Phase = EpochPhase.Vacant };

        var action = LeaderDecision.Next(vacant, new LeaderObservations(
            0, 0,
            [
                new() { NodeId = 1, HeardMs = 0, Report = new(2, 50), IsRestarted = true },
                new() { NodeId = 2, HeardMs = 0, Report = new(2, agreedLsn), ReceivedLsn = 82 },
                new() { NodeId = 3, HeardMs = 0, Report = new(2, 50) },
            ]));

        Assert.Equal(appointed, action.Quorum!.Primary);
    }

    [Theory]
    [InlineData("", 82)]
    [InlineData("a later timeline begins within it", 0)]
    [InlineData("a restarted primary has written over it", 0)]
    [InlineData("it does not follow the report", 0)]
    [InlineData("it is too long", 0)]
    public void Half_a_record_is_reported_only_if_no_commit_can_be_in_its_place(
        string flaw, ulong receivedLsn)
    {
        var cluster = Start();
        var running = cluster.State!;
        var state = running.Ended(running.Epoch) with
        {
            History = flaw == "a later timeline begins within it"
                ? new TimelineHistory([.. running.History.Timelines, new Timeline(2, 1, 50)])
                : running.History,
            Resumptions = flaw == "a restarted primary has written over it" ? [new(2, 50)] : [],
        };
        var server = cluster[3].Server.GetState() with
        {
            EndLsn = 50,
            ReceivedLsn = flaw == "it is too long" ? 1UL << 20 : 82,
        };
        var record = cluster[3].Record! with
        {
            ReportedEpoch = state.Epoch,
            ReportedLsn = flaw == "it does not follow the report" ? 40UL : 50,
        };

        var report = MemberReport.Of(3, new MemberInput(state, server, record, [1, 2, 3], default));

        Assert.Equal(receivedLsn, report.ReceivedLsn);
    }

    // The primary writes some ten records a second, so this is about five seconds.
    private static void Slow(SimulatedCluster cluster, int nodeId)
    {
        cluster.Until("there is WAL", () => cluster[nodeId].Server.Wal.EndLsn > 50);
        cluster[nodeId].Server.BacklogBytes = 50;
        cluster.Run(4000);
    }

    private static SimulatedCluster Start(
        SyncMode mode = SyncMode.Sync, int failoverAfterMs = DefaultMs)
    {
        var cluster = new SimulatedCluster(seed: 1, mode: mode, failoverAfterMs: failoverAfterMs)
        {
            SlowPromotionPercent = 0,
        };
        cluster.MakeLeader(cluster[3]);
        return cluster;
    }
}
