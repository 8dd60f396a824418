// A server takes over whose timeline cannot go on. Mostly node 3 is promoted too late to be
// registered, and node 2 takes the same number, archives its timeline, and is lost.
using PgRaft.Core.Failover;

using Xunit;

namespace PgRaft.Core.Tests.Failover.Simulation;

public sealed class TakenTimelineScenarios
{
    [Fact]
    public void A_server_whose_number_was_taken_begins_another_timeline()
    {
        var cluster = StartAndLoseTheRival();

        cluster.Until("it is registered", () => cluster.State is { Primary: 3, IsSteady: true });

        Assert.Equal(3, cluster.State!.History.Newest.Number);
        cluster[2].Start();
        cluster.Settle();
    }

    // The only member of a cluster usually reads the archive before its promotion.
    [Fact]
    public void It_does_not_ask_the_archive_for_wal_under_that_number()
    {
        var cluster = StartAndLoseTheRival();
        cluster.Until("it restarts", () => cluster[3].Server.IsEnding);
        cluster[1].Kill();
        cluster.SetMembers(cluster[3]);
        cluster.DoesArchiveHang = true;

        cluster.Until("it is promoted", () =>
        {
            Assert.False(cluster[3].Server.WaitsForArchive);
            return cluster[3].Server.Wal.Timeline == 3;
        });
    }

    // A restored server forgets the origins of timelines that its data has not reached.
    [Fact]
    public void A_registered_timeline_that_is_reached_through_the_archive_is_replayed_to_its_end()
    {
        var cluster = new SimulatedCluster(seed: 1);
        var backup = cluster[3].Server.TakeSnapshot();
        cluster.Order(o => o.SwitchOver(2));
        cluster.Until("it is replaced", () => cluster.State!.Primary == 2);
        cluster.Settle();
        var pastFork = cluster[3].Server.TakeSnapshot();
        cluster.Run(10_000);
        cluster.KillAll();
        var archived = cluster.Archive;
        cluster[3].Server.PutBack(backup, isNoticed: true);
        cluster.SetMembers(cluster[3]);
        cluster[3].Start();
        cluster.FailOverWithLoss();
        cluster.Until("it is appointed", () => cluster[3].Member!.Phase == MemberPhase.Promoting);

        cluster[3].Server.RestoreUpTo(pastFork.Wal.EndLsn);

        cluster.UntilItWrites();
        Assert.True(cluster[3].Server.Wal.Contains(archived));
    }

    [Fact]
    public void An_accepted_loss_holds_for_its_second_appointment()
    {
        var cluster = StartAndLoseTheRival();
        cluster[1].Server.IsRestored = cluster[3].Server.IsRestored = true;
        Assert.False(cluster.WritesWithin(10_000));

        cluster.FailOverWithLoss();

        cluster.UntilItWrites();
        Assert.Equal((3, 3), (cluster.Primary.Id, cluster.Primary.Server.Wal.Timeline));
    }

    // A recovery to the latest timeline would follow the second, and miss all later commits.
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public void A_former_primary_does_not_continue_its_timeline_beside_a_later_one(bool restarts)
    {
        var cluster = LoseTheSuccessor(restarts);

        cluster.FailOverWithLoss();

        cluster.UntilItWrites();
        Assert.Equal((1, 3), (cluster.Primary.Id, cluster.Primary.Server.Wal.Timeline));
    }

    // The second is how a member of release 1.3 reports.
    [Theory]
    [InlineData(1, false)]
    [InlineData(0, true)]
    public void An_earlier_timeline_is_not_registered_for_a_worker_with_an_old_state(
        int revisionsBehind, bool isRegistered)
    {
        var (state, input) = AppointTheFormerPrimary();
        var view = new ClusterView(state, [1, 2, 3], DataVersions.Newest, 0);
        var leader = new LeaderState(3, new PrimaryContact(), state, 0);
        var report = MemberReport.Of(1, input with { State = null });

        leader.OnReport(report with { Revision = state.Revision - revisionsBehind }, view, 60_000);

        Assert.Equal(isRegistered, leader.Step(view, 60_000).Proposal?.Phase == EpochPhase.Running);
    }

    [Theory]
    [InlineData(ReasonCodes.NoCandidate, false)]
    [InlineData(null, true)]
    public void Only_a_leader_of_release_1_3_is_offered_an_earlier_timeline(
        string? code, bool isOffered)
    {
        var (_, input) = AppointTheFormerPrimary();
        var answer = new DatabaseAnswer
        {
            Status = new(DatabaseState.NoPrimary, "") { Code = code },
        };

        Assert.Equal(isOffered, MemberReport.Of(1, input, answer).History is not null);
    }

    [Theory]
    [InlineData(SyncMode.Sync, 1)]
    [InlineData(SyncMode.Async, 3)]
    public void Another_is_preferred_unless_that_could_lose_commits(SyncMode mode, int first)
    {
        var state = new SimulatedCluster(seed: 1, mode: mode).State!;
        MemberObservation[] servers =
        [
            new() { NodeId = 1, HeardMs = 0 },
            new() { NodeId = 3, HeardMs = 0, IsOnTakenNumber = true },
        ];

        Assert.Equal(first, Succession.Rank(state, servers, m => (ulong)m.NodeId).First().NodeId);
    }

    private static (FailoverState, MemberInput) AppointTheFormerPrimary()
    {
        var cluster = LoseTheSuccessor(restarts: false);
        cluster.FailOverWithLoss();
        cluster.Until("it is appointed", () => cluster.State!.Phase == EpochPhase.Promoting);
        var (state, node) = (cluster.State!, cluster[1]);
        return (state, new(state, node.Server.GetState(), node.Record, [1, 2, 3], default));
    }

    // Node 1 is still a primary on timeline 1. The standby has followed timeline 2, and may not be
    // promoted.
    private static SimulatedCluster LoseTheSuccessor(bool restarts)
    {
        var cluster = new SimulatedCluster(seed: 1);
        (restarts ? (Action)cluster[1].Kill : () => cluster[1].Freeze())();
        cluster.Until("it is replaced", () => cluster.State is { Primary: > 1, IsSteady: true });
        cluster.UntilItWrites();
        cluster[2].Priority = cluster[3].Priority = 0;
        cluster.Run(2000);
        cluster.Primary.Kill();
        cluster.Run(10_000);
        (restarts ? (Action)cluster[1].Start : cluster[1].Thaw)();
        Assert.False(cluster.WritesWithin(10_000));
        Assert.Equal(ServerRole.Primary, cluster[1].Server.Role);
        return cluster;
    }

    private static SimulatedCluster StartAndLoseTheRival()
    {
        var cluster = new SimulatedCluster(seed: 1, mode: SyncMode.Async);
        cluster.Order(o => o.SwitchOver(3));
        cluster.Until("it is promoted", () => cluster[3].Server.Role == ServerRole.Primary);
        (cluster[3].Side, cluster[1].Priority) = (1, 0);
        cluster.Until("it is replaced", () => cluster.State is { Primary: 2, IsSteady: true });
        cluster.UntilItWrites();
        Assert.Equal((2, 2), (cluster[2].Server.Wal.Timeline, cluster[3].Server.Wal.Timeline));
        cluster[2].Kill();
        cluster.Run(10_000);
        cluster[3].Side = 0;
        return cluster;
    }
}
