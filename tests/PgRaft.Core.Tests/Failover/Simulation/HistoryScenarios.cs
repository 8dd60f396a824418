// What the database's history says of each change.
using PgRaft.Core.Failover;

using Xunit;

namespace PgRaft.Core.Tests.Failover.Simulation;

public sealed class HistoryScenarios
{
    [Theory]
    [InlineData(1)]
    [InlineData(3)]
    public void A_failover_has_its_cause_positions_and_pause_whoever_has_led(int leader)
    {
        var cluster = new SimulatedCluster(seed: 1);
        cluster.MakeLeader(cluster[leader]);
        long lostMs = cluster.Clock.NowMs;
        ulong endLsn = cluster[1].Server.Wal.EndLsn;

        cluster[1].Kill();
        cluster.UntilItWrites();
        long pauseMs = cluster.Clock.NowMs - lostMs;
        cluster.Settle();

        var change = Assert.Single(cluster.State!.Events, e => e.From != 0);
        Assert.Equal(
            (EventKind.Failover, 1, cluster.State.Primary, 2L, "the primary is silent", ""),
            (change.Kind, change.From, change.To, change.Epoch, change.Cause, change.OrderedBy));
        Assert.InRange(change.FromLsn, endLsn - 15, endLsn);
        Assert.Equal(cluster.State.History.Newest.StartLsn, change.ToLsn);
        Assert.InRange(change.AtMs, lostMs - 500, lostMs);
        Assert.InRange(change.PauseMs!.Value, pauseMs - 100, pauseMs + 700);
    }

    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public void After_an_outage_of_all_servers_the_pause_is_not_known(int seed)
    {
        var cluster = new SimulatedCluster(seed);

        cluster.KillAll();
        cluster.Run(13_000);
        cluster.StartAll();
        cluster.Settle();

        var change = Assert.Single(cluster.State!.Events, e => e.From != 0);
        Assert.Null(change.PauseMs);
        Assert.Contains("not known when writes stopped", change.Cause, StringComparison.Ordinal);
    }

    [Fact]
    public void A_time_without_a_majority_is_not_left_out_of_the_pause()
    {
        var cluster = new SimulatedCluster(seed: 7);
        cluster.Raft.Favourite = cluster[3];

        cluster[1].Kill();
        cluster[2].Kill();
        cluster.Run(13_000);
        cluster[2].Start();
        cluster.Settle();

        var change = Assert.Single(cluster.State!.Events, e => e.From != 0);
        Assert.True(change.PauseMs is null or >= 13_000, $"{change}");
    }

    // The others may have had permits meanwhile.
    [Theory]
    [InlineData(2000, 2100L)]
    [InlineData(60_000, null)]
    public void A_member_that_was_out_of_contact_for_long_does_not_know_the_last_permit(
        int gapMs, long? sinceMs)
    {
        var contact = new PrimaryContact();
        contact.OnAnswer(new DatabaseAnswer { SincePermitMs = 100 }, 1, null, nowMs: 1000);

        contact.OnContact(permitMs: null, nowMs: 1000 + gapMs);

        Assert.Equal(sinceMs, contact.SincePermitMs(1000 + gapMs));
    }

    [Fact]
    public void The_pause_counts_from_the_last_permit_while_that_is_still_valid()
    {
        var cluster = new SimulatedCluster(seed: 8, failoverAfterMs: 1500);
        cluster.MakeLeader(cluster[3]);
        long lostMs = cluster.Clock.NowMs;

        cluster[1].Kill();
        cluster.Settle();

        var change = Assert.Single(cluster.State!.Events, e => e.From != 0);
        Assert.Equal("the primary's server is down", change.Cause);
        Assert.InRange(change.AtMs, lostMs - 300, lostMs + 10);
    }

    [Fact]
    public void A_switchover_names_who_has_ordered_it_and_loses_no_WAL()
    {
        var cluster = new SimulatedCluster(seed: 2);

        cluster.Order(o => o.SwitchOver(2));
        cluster.Settle();

        var change = cluster.State!.Events.Single(e => e.From != 0);
        Assert.Equal(
            (EventKind.Switchover, 1, 2, "as requested", FakeRaft.Caller),
            (change.Kind, change.From, change.To, change.Cause, change.OrderedBy));
        Assert.InRange(change.FromLsn, 1UL, change.ToLsn);
    }

    [Fact]
    public void A_switchover_that_fails_says_so()
    {
        var cluster = new SimulatedCluster(seed: 3);
        cluster.MakeLeader(cluster[3]);

        cluster.Order(o => o.SwitchOver(2));
        cluster[2].Kill();
        cluster.Settle();

        var change = cluster.State!.Events.Single(e => e.From != 0);
        Assert.Equal((1, 1), (change.From, change.To));
        Assert.EndsWith("has not taken over in time", change.Cause, StringComparison.Ordinal);
    }

    [Fact]
    public void A_restart_and_an_accepted_loss_can_be_told_from_a_failure()
    {
        var cluster = new SimulatedCluster(seed: 4, size: 5);
        cluster.MakeLeader(cluster[5]);
        cluster[1].Kill();
        cluster[1].Start();
        cluster.Settle();
        cluster.Pause(600_000);
        cluster[1].Kill();
        cluster[2].Kill();
        cluster.Run(10_000);
        cluster.FailOverWithLoss();
        cluster.Settle();

        Assert.Equal(
            [
                (EventKind.Reappointment, "the primary has restarted", ""),
                (EventKind.Failover,
                    "as requested; then an operator has accepted the loss of commits",
                    FakeRaft.Caller),
            ],
            cluster.State!.Events.Where(e => e.From != 0)
                .Select(e => (e.Kind, e.Cause, e.OrderedBy)));
        Assert.InRange(cluster.State.Events.Last(e => e.From != 0).PauseMs!.Value, 10_000, 20_000);
    }

    [Fact]
    public void Maintenance_is_recorded_when_it_begins_and_when_it_runs_out()
    {
        var cluster = new SimulatedCluster(seed: 5);

        cluster.Pause(2000);
        cluster.Run(3000);

        Assert.Equal(
            [
                (EventKind.Start, ""), (EventKind.Rules, FakeRaft.Caller),
                (EventKind.Maintenance, FakeRaft.Caller), (EventKind.Maintenance, ""),
            ],
            cluster.State!.Events.Select(e => (e.Kind, e.OrderedBy)));
    }

    [Fact]
    public void It_is_bounded_and_standbys_that_come_and_go_do_not_push_failovers_out()
    {
        var cluster = new SimulatedCluster(seed: 6, failoverAfterMs: 1000);
        cluster.Order(o => o.SwitchOver(2));
        cluster.Settle();

        foreach (int i in Enumerable.Range(0, 120))
        {
            cluster[2].Server.HasHangingSenders = i % 2 == 0;
            cluster.Run(2500);
        }

        Assert.Equal(FailoverState.MostEvents, cluster.State!.Events.Count);
        Assert.InRange(cluster.State.Events[^1].Number, 120, 130);
        Assert.Contains(cluster.State.Events, e => e.Kind == EventKind.Switchover);
    }
}
