// A server that starts may have any data.
using PgRaft.Core.Failover;

using Xunit;

namespace PgRaft.Core.Tests.Failover.Simulation;

public sealed class RestartScenarios
{
    // The registration can arrive between a report and its answer, which some of the seeds hit.
    [Fact]
    public void A_restored_primary_has_no_permit_while_it_counts_as_restored()
    {
        for (int seed = 1; seed <= 40; seed++)
        {
            var cluster = new SimulatedCluster(seed);
            cluster[1].Kill();
            cluster[2].Server.IsRestored = cluster[3].Server.IsRestored = true;
            cluster.Run(10_000);
            cluster.FailOverWithLoss();

            cluster.Until(
                "it has a permit", () => cluster.Primary.Server.Permit.EndMs > 0);

            Assert.False(cluster.Primary.Server.IsRestored);
        }
    }

    [Theory]
    [InlineData(1, false)]
    [InlineData(0, false)]
    [InlineData(1, true)]
    public void A_primary_that_restarts_at_once_is_appointed_again(int priority, bool isPaused)
    {
        var cluster = new SimulatedCluster(seed: 1);
        cluster.MakeLeader(cluster[2]);
        (cluster[1].Priority, cluster[2].Priority) = (priority, 5);
        cluster.Pause(isPaused ? 600_000 : 0);

        cluster[1].Kill();
        cluster[1].Start();
        cluster.Settle();

        Assert.Equal((1, 2), (cluster.State!.Primary, cluster.State.Epoch));
        Assert.Equal(1, cluster[1].Server.Wal.Timeline);
    }

    [Fact]
    public void Checks_from_before_its_restart_do_not_count_against_a_primary()
    {
        var cluster = new SimulatedCluster(seed: 1);
        cluster.MakeLeader(cluster[2]);
        cluster.Pause(600_000);
        cluster[1].Server.IsClosed = true;
        cluster.Run(45_000);

        cluster[1].Kill();
        cluster.Run(700);
        cluster[1].Server.IsClosed = false;
        cluster[1].Start();
        cluster.Settle();

        Assert.Equal((1, 2), (cluster.State!.Primary, cluster.State.Epoch));
    }

    [Theory]
    [InlineData(300, null)]
    [InlineData(20_000, JoinKind.Rewind)]
    public void A_stopped_primary_is_rewound_only_if_its_checkpoint_takes_long(
        int checkpointMs, JoinKind? replaced)
    {
        var cluster = new SimulatedCluster(seed: 1) { SlowPromotionPercent = 0 };
        cluster.MakeLeader(cluster[2]);
        cluster[1].Server.CheckpointMs = checkpointMs;

        cluster[1].Stop();
        cluster.Until("another is the primary", () => cluster.State!.Primary != 1);
        cluster[1].Start();
        cluster.Settle();

        Assert.Equal(replaced, cluster[1].Server.Replaced);
        Assert.InRange(cluster.State!.Events.Last(e => e.From == 1).PauseMs ?? -1, 0, 2000);
    }

    [Theory]
    [InlineData(2)]
    [InlineData(3)]
    public void Priority_counts_after_the_standbys_have_waited_for_a_checkpoint(int preferred)
    {
        var cluster = new SimulatedCluster(seed: 1);
        cluster.MakeLeader(cluster[2]);
        cluster[preferred].Priority = 2;
        cluster[preferred].Server.ReloadMs = 200;
        cluster[1].Server.CheckpointMs = 5000;

        cluster[1].Stop();

        Assert.Equal(preferred, cluster.State!.Primary);
    }

    // Started as a standby, it would be taken for one that has all its commits.
    [Fact]
    public void A_primary_whose_worker_alone_ends_starts_as_a_primary()
    {
        var cluster = new SimulatedCluster(seed: 1);
        cluster.MakeLeader(cluster[2]);

        cluster[1].Server.IsEnding = true;
        cluster.Until("it has reported", () => cluster[1].Record!.ReportedEpoch == 2);

        Assert.Equal(1, cluster[1].Server.TakeSnapshot().Role.Upstream);
    }

    [Theory]
    [InlineData(SyncMode.Async)]
    [InlineData(SyncMode.Sync)]
    [InlineData(SyncMode.Strict)]
    public void A_primary_from_a_snapshot_is_replaced_and_copied(SyncMode mode)
    {
        var cluster = new SimulatedCluster(seed: 2, mode: mode);
        var snapshot = cluster[1].Server.TakeSnapshot();
        cluster.Run(5000);

        cluster.KillAll();
        cluster[1].Server.PutBack(snapshot, isNoticed: false);
        cluster.StartAll();
        cluster.Settle();

        Assert.NotEqual(1, cluster.State!.Primary);
        Assert.NotEqual(JoinKind.Rewind, cluster[1].Server.Replaced);
    }

    [Fact]
    public void One_that_has_written_on_its_snapshot_is_never_rewound()
    {
        var cluster = new SimulatedCluster(seed: 3);
        var snapshot = cluster[1].Server.TakeSnapshot();
        cluster.Run(2000);
        cluster.KillAll();
        cluster[1].Server.PutBack(snapshot, isNoticed: false);

        cluster[1].Start();
        cluster.Until(
            "it has more WAL than the standbys",
            () => cluster[1].Server.Wal.EndLsn > cluster[2].Server.Wal.EndLsn + 2);
        cluster[1].Kill();
        cluster.StartAll();
        cluster.Settle();

        Assert.NotEqual(1, cluster.State!.Primary);
        Assert.Equal(JoinKind.Clone, cluster[1].Server.Replaced);
    }

    [Fact]
    public void One_that_is_behind_the_archive_does_not_continue_its_timeline()
    {
        var cluster = new SimulatedCluster(seed: 3, mode: SyncMode.Async);
        cluster[1].Server.HasHangingSenders = true;
        var snapshot = cluster[1].Server.TakeSnapshot();
        cluster.Until("later WAL is archived", () => !snapshot.Wal.Contains(cluster.Archive));
        cluster.KillAll();
        cluster[1].Server.HasHangingSenders = false;
        cluster[1].Server.PutBack(snapshot, isNoticed: false, isArchived: true);

        cluster[1].Start();
        cluster.Run(5000);
        cluster.StartAll();
        cluster.Settle();

        Assert.Equal(2, cluster.Primary.Server.Wal.Timeline);
    }

    [Fact]
    public void It_does_not_stand_for_a_standby_that_is_down()
    {
        var cluster = new SimulatedCluster(seed: 4);
        var snapshot = cluster[1].Server.TakeSnapshot();
        cluster.Run(2000);
        cluster[2].Side = 1;
        cluster.Run(500);
        cluster.KillAll();
        cluster[2].Side = 0;
        cluster[1].Server.PutBack(snapshot, isNoticed: false);

        cluster[1].Start();
        cluster[2].Start();

        Assert.False(cluster.WritesWithin(60_000));
        Assert.Contains("all acknowledged commits", cluster.Row(1).Note, StringComparison.Ordinal);

        cluster[3].Start();
        cluster.Settle();

        Assert.Equal(3, cluster.State!.Primary);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_standby_that_comes_late_with_WAL_that_it_has_lost_is_copied(bool failsOver)
    {
        var cluster = ResumedBeforeTheEndOfNode2(SyncMode.Sync);

        cluster.Order(o => failsOver ? o.FailOver(acceptsLoss: false) : default);
        cluster[2].Start();
        cluster.Settle();

        Assert.Equal(JoinKind.Clone, cluster[2].Server.Replaced);
    }

    [Fact]
    public void If_that_standby_takes_over_the_others_are_copied()
    {
        var cluster = ResumedBeforeTheEndOfNode2(SyncMode.Async);
        cluster[3].Priority = cluster[4].Priority = cluster[5].Priority = 0;

        cluster[1].Kill();
        cluster[2].Start();
        cluster.Settle();

        Assert.Equal((2, JoinKind.Clone), (cluster.State!.Primary, cluster[3].Server.Replaced));
    }

    // The primary of that epoch may not know yet that it has ended.
    [Fact]
    public void A_standby_with_the_settings_of_an_epoch_that_it_has_left_withholds_its_token()
    {
        var cluster = new SimulatedCluster(seed: 30);
        var (server, record) = (cluster[3].Server.GetState(), cluster[3].Record!);
        ulong TokenIn(long epoch) => MemberReport.Of(3, new MemberInput(
            cluster.State, server, record with { Epoch = epoch }, cluster.Ids,
            new MemberSettings(1, "host", 3, "", null), null)).Token;

        Assert.Equal(server.Token, TokenIn(record.Epoch));
        Assert.NotEqual(server.Token, TokenIn(record.Epoch + 1));
    }

    [Fact]
    public void A_standby_that_was_down_during_a_restart_of_the_primary_only_follows()
    {
        var cluster = new SimulatedCluster(seed: 13);
        cluster[3].Kill();
        cluster[1].Kill();
        cluster[1].Start();
        cluster.Settle();
        Assert.Single(cluster.State!.Resumptions);

        cluster.Archive = FakeWal.First;
        cluster[3].Start();
        cluster.Settle();
        cluster.Order(o => o.SwitchOver(3));
        cluster.Until("it has taken over", () => cluster.State!.Primary == 3);
        cluster.Settle();

        Assert.All(cluster.Nodes, n => Assert.NotEqual(JoinKind.Clone, n.Server.Replaced));
    }

    // Its member replays the log, and sees the state from before that restart first.
    [Fact]
    public void A_new_standby_is_not_copied_for_a_restart_before_its_time()
    {
        var cluster = new SimulatedCluster(seed: 13);
        var earlier = cluster.State;
        cluster.Pause(60_000);
        cluster[1].Kill();
        cluster[1].Start();
        cluster.Settle();
        Assert.Single(cluster.State!.Resumptions);
        cluster.Run(1000);

        var joiner = cluster[3];
        joiner.StopWorker();
        joiner.ForgetRecord();
        joiner.Side = 1;
        joiner.StartWorker();
        joiner.State = earlier;
        cluster.Run(1000);
        joiner.Side = 0;
        cluster.Run(10_000);
        cluster.Settle();

        Assert.NotEqual(JoinKind.Clone, joiner.Server.Replaced);
    }

    [Fact]
    public void It_waits_for_a_standby_that_is_slow_to_report()
    {
        var cluster = new SimulatedCluster(seed: 5, mode: SyncMode.Async);
        var snapshot = cluster[1].Server.TakeSnapshot();
        cluster.Run(2000);
        cluster.MakeLeader(cluster[2]);
        cluster[3].Kill();
        cluster[2].Server.ReloadMs = 5000;

        cluster[1].Kill();
        cluster[1].Server.PutBack(snapshot, isNoticed: false);
        cluster[1].Start();
        cluster.UntilItWrites();

        Assert.Equal(2, cluster.State!.Primary);
    }

    [Fact]
    public void A_snapshot_of_its_time_as_a_standby_does_not_make_it_the_primary_again()
    {
        var cluster = new SimulatedCluster(seed: 9);
        var (snapshot, record) = (cluster[2].Server.TakeSnapshot(), cluster[2].Record!);
        cluster.Order(o => o.SwitchOver(2));
        cluster.Until("node 2 is the primary", () => cluster.State!.Primary == 2);
        cluster.Settle();
        cluster.MakeLeader(cluster[3]);
        cluster[1].Server.ReloadMs = cluster[3].Server.ReloadMs = 5000;

        cluster[2].Kill();
        cluster[2].Server.PutBack(snapshot, isNoticed: false);
        cluster[2].Record = record;
        cluster[2].Start();
        cluster.UntilItWrites();

        Assert.NotEqual(2, cluster.State!.Primary);
    }

    [Fact]
    public void A_primary_that_is_known_to_be_restored_is_replaced_during_maintenance()
    {
        var cluster = new SimulatedCluster(seed: 10);
        var snapshot = cluster[1].Server.TakeSnapshot();
        cluster.Run(2000);
        cluster.Pause(600_000);

        cluster[1].Kill();
        cluster[1].Server.PutBack(snapshot, isNoticed: true);
        cluster[1].Start();

        Assert.True(cluster.WritesWithin(30_000));
        Assert.NotEqual(1, cluster.State!.Primary);
    }

    [Fact]
    public void A_new_worker_does_not_use_the_last_ones_permit()
    {
        var cluster = new SimulatedCluster(seed: 11);
        cluster[1].Side = 1;
        var permit = cluster[1].Server.Permit;

        cluster[1].StopWorker();
        cluster[1].StartWorker();
        cluster.Run(300);

        Assert.True(permit.Allows(cluster.Clock.NowMs));
        Assert.False(cluster[1].Server.Permit.Allows(cluster.Clock.NowMs));
    }

    [Fact]
    public void A_primary_with_another_database_gets_no_permit_and_is_left_alone()
    {
        var cluster = new SimulatedCluster(seed: 6);

        cluster[1].Kill();
        cluster[1].Server.SystemId++;
        cluster[1].Start();
        cluster.Until("it is replaced", () => cluster.State!.Primary != 1);
        cluster.UntilItWrites();

        Assert.Equal(MemberPhase.LeftAlone, cluster[1].Member!.Phase);
        Assert.Equal(("fenced", null), (cluster.Row(1).Role, cluster[1].Server.Replaced));
        Assert.True(cluster[1].Server.Permit.IsClosed);
    }

    [Fact]
    public void A_member_with_another_database_commits_nothing()
    {
        var cluster = new SimulatedCluster(seed: 7);

        cluster[3].Server.SystemId++;
        cluster[3].Server.Permit = Permit.NotNeeded;
        cluster.Run(1000);

        Assert.True(cluster[3].Server.Permit.IsClosed);
    }

    [Fact]
    public void A_server_that_restarts_after_its_report_reports_in_another_epoch()
    {
        var cluster = new SimulatedCluster(seed: 8);
        cluster.MakeLeader(cluster[3]);
        cluster[3].Server.ReloadMs = 4000;
        cluster[1].Kill();
        cluster.Until("node 2 has reported", () => cluster[2].PromisedEpoch == 2);

        cluster[2].Kill();
        cluster[2].Start();
        cluster.Settle();

        Assert.Equal(3, cluster.State!.Epoch);
    }

    private static SimulatedCluster ResumedBeforeTheEndOfNode2(SyncMode mode)
    {
        var cluster = new SimulatedCluster(seed: 12, size: 5, mode, standbys: 2);
        Node[] others = [cluster[3], cluster[4], cluster[5]];
        cluster.MakeLeader(cluster[5]);
        Array.ForEach(others, n => n.Server.IsDeaf = true);
        cluster.Run(200);
        var snapshot = cluster[1].Server.TakeSnapshot();
        cluster.Until("node 2 has more", () => cluster[2].Server.Wal.EndLsn > snapshot.Wal.EndLsn);
        cluster[2].Kill();
        cluster[1].Kill();
        Array.ForEach(others, n => n.Server.IsDeaf = false);
        cluster[1].Server.PutBack(snapshot, isNoticed: false);
        cluster[1].Start();
        cluster.Settle();
        cluster.Run(5000);
        Assert.Equal((1, 1), (cluster.State!.Primary, cluster[1].Server.Wal.Timeline));
        return cluster;
    }
}
