// What the leader prefers where several steps would be safe, and when it leaves things alone. What
// is safe at all is the search's business.
using PgRaft.Core.Failover;
using Xunit;

namespace PgRaft.Core.Tests.Failover;

public sealed class LeaderDecisionTests
{
    private const int NowMs = 100_000;
    private static readonly TimelineHistory History = new(new Timeline(1, 11, 0));
    private static readonly SyncQuorum OneOfTwo = new(1, 1, 2, 3);

    private static readonly FailoverState Running = new()
    {
        Epoch = 7,
        Phase = EpochPhase.Running,
        Primary = 1,
        History = History,
        Quorums = [OneOfTwo],
    };

    private static readonly FailoverState Vacant = Running.Ended(7);

    [Fact]
    public void A_primary_that_writes_and_has_its_standbys_is_left_alone() =>
        Assert.Equal(default, Next(Running, Standby(2), Standby(3)));

    [Fact]
    public void A_silent_primary_is_replaced_only_if_the_others_can_do_it()
    {
        Assert.Equal(
            LeaderStep.EndEpoch, Next(Running, isWriting: false, Standby(2), Standby(3)).Step);

        // Either standby may have a commit that the other lacks.
        Assert.Equal(
            default,
            Next(
                Running with { Quorums = [new SyncQuorum(1, 1, 2, 3)] }, isWriting: false,
                Standby(2), Silent(3)));
        Assert.Equal(
            LeaderStep.EndEpoch,
            Next(Running with { Mode = SyncMode.Async }, isWriting: false, Standby(2), Silent(3))
                .Step);
    }

    [Fact]
    public void A_standby_that_is_silent_leaves_the_quorum_and_comes_back_to_it()
    {
        var without = Next(Running, Standby(2), Silent(3));
        Assert.Equal(new LeaderAction(LeaderStep.SetQuorum, new SyncQuorum(1, 1, 2)), without);

        var smaller = Running with { Quorums = [without.Quorum!] };
        Assert.Equal(
            new LeaderAction(LeaderStep.SetQuorum, OneOfTwo),
            Next(smaller, Standby(2), Standby(3)));
    }

    // The others could not take over while it has more than they have.
    [Fact]
    public void A_standby_that_is_never_promoted_counts_only_where_there_are_too_few_others()
    {
        var copy = Standby(3) with { Priority = 0 };

        Assert.Equal(
            new LeaderAction(LeaderStep.SetQuorum, new SyncQuorum(1, 1, 2)),
            Next(Running, Standby(2), copy));
        Assert.Equal(
            new LeaderAction(LeaderStep.SetQuorum, new SyncQuorum(1, 1, 3)),
            Next(Running, Silent(2), copy));
    }

    [Fact]
    public void Without_any_standby_commits_go_on_unless_the_mode_is_strict()
    {
        Assert.Equal(
            new LeaderAction(LeaderStep.SetQuorum, new SyncQuorum(1, 0)),
            Next(Running, Silent(2), Silent(3)));
        Assert.Equal(
            default, Next(Running with { Mode = SyncMode.Strict }, Silent(2), Silent(3)));
    }

    [Fact]
    public void Whoever_has_the_most_wal_is_appointed_then_by_priority_then_the_last_primary()
    {
        Assert.Equal(3, Appointed(Reported(1, 50, 9), Reported(2, 50, 9), Reported(3, 60, 1)));
        Assert.Equal(2, Appointed(Reported(1, 50, 1), Reported(2, 50, 9), Reported(3, 40, 9)));
        Assert.Equal(1, Appointed(Reported(3, 50, 1), Reported(2, 50, 1), Reported(1, 50, 1)));
    }

    // Node 3 could not be rewound without the lost primary's vote.
    [Theory]
    [InlineData(SyncMode.Sync, 2)]
    [InlineData(SyncMode.Strict, 3)]
    public void An_unfit_server_with_more_WAL_is_passed_over_unless_commits_would_need_it(
        SyncMode mode, int appointed) => Assert.Equal(
            appointed,
            Next(
                Vacant with { Mode = mode, Quorums = [new SyncQuorum(1, 1, 2)] },
                Reported(2, 50, 1), Reported(3, 60, 1) with { Unfit = "slow" }).Quorum?.Primary);

    [Fact]
    public void A_server_that_may_not_be_promoted_is_waited_for_rather_than_its_wal_lost() =>
        Assert.Equal(default, Next(Vacant, Reported(2, 60, 0), Reported(3, 50, 1)));

    [Fact]
    public void A_server_that_had_more_than_was_answered_and_is_silent_now_is_not_waited_for() =>
        Assert.Equal(
            2, Appointed(Reported(1, 90, 1) with { HeardMs = 0 }, Reported(2, 60, 1),
                Reported(3, 50, 1)));

    [Fact]
    public void The_successor_is_appointed_if_it_has_all_commits()
    {
        var state = Vacant with { Successor = 3 };
        Assert.Equal(3, Next(state, Reported(1, 50, 0), Reported(2, 70, 9), Reported(3, 60, 1))
            .Quorum?.Primary);
        Assert.Equal(2, Next(state, Reported(1, 65, 0), Reported(2, 70, 9), Reported(3, 60, 1))
            .Quorum?.Primary);
    }

    [Fact]
    public void An_epoch_ends_when_the_successor_has_what_the_primary_wrote_last()
    {
        var state = Running with { Successor = 3 };
        var drained = new PrimaryObservation(NowMs, OneOfTwo, 100, IsDrained: true);
        Assert.Equal(LeaderStep.EndEpoch, Next(state, drained, Standby(2), Standby(3)).Step);
        Assert.Equal(
            default, Next(state, drained with { IsDrained = false }, Standby(2), Standby(3)));
        Assert.Equal(default, Next(
            state, drained with { WalEndLsn = 101 }, Standby(2), Standby(3)));
    }

    [Fact]
    public void A_primary_that_ends_is_replaced_at_once_unless_an_operator_works_on_it()
    {
        var leaving = new PrimaryObservation(NowMs, OneOfTwo, 100, IsLeaving: true);
        Assert.Equal(LeaderStep.EndEpoch, Next(Running, leaving, Standby(2), Standby(3)).Step);
        Assert.Equal(default, LeaderDecision.Next(Running, new LeaderObservations(
            NowMs, 0, [Standby(2), Standby(3)], leaving, IsPaused: true)));
    }

    [Fact]
    public void A_primary_with_a_problem_hands_over_to_a_standby_that_has_none()
    {
        var troubled = new PrimaryObservation(NowMs, OneOfTwo, 100, HasProblem: true);
        var full = Standby(2) with { Priority = 9, HasProblem = true };
        Assert.Equal(
            new LeaderAction(LeaderStep.HandOver, Successor: 3),
            Next(Running, troubled, full, Standby(3)));
        Assert.NotEqual(LeaderStep.HandOver, Next(Running, troubled, full, Silent(3)).Step);
        Assert.Equal(default, LeaderDecision.Next(Running, new LeaderObservations(
            NowMs, 0, [Standby(2), Standby(3)], troubled, IsPaused: true)));
    }

    [Fact]
    public void In_async_mode_nobody_is_promoted_that_lacks_more_than_is_allowed()
    {
        var state = Running with { Mode = SyncMode.Async, MaxLagBytes = 1000 };
        var far = Standby(2) with { LagBytes = 1001 };
        var near = Standby(3) with { LagBytes = 1000 };
        Assert.Equal(default, Next(state, isWriting: false, far));
        Assert.Equal(LeaderStep.EndEpoch, Next(state, isWriting: false, far, near).Step);

        var vacant = state.Ended(state.Epoch);
        var reported = Reported(2, 50, 1) with { LagBytes = 1001 };
        Assert.Equal(default, Next(vacant, reported));
        Assert.Equal(
            LeaderStep.Appoint, Next(vacant with { MaxLagBytes = 1001 }, reported).Step);
    }

    [Fact]
    public void Whoever_is_heard_is_waited_for_a_moment()
    {
        var seen = new LeaderObservations(
            NowMs, 0, [Reported(1, 50, 1), Standby(2)], ReportDeadlineMs: NowMs + 1);
        Assert.Equal(default, LeaderDecision.Next(Vacant, seen));
        Assert.Equal(
            LeaderStep.Appoint,
            LeaderDecision.Next(Vacant, seen with { ReportDeadlineMs = NowMs }).Step);
    }

    [Fact]
    public void The_first_quorum_of_a_new_primary_is_of_those_who_have_reported() =>
        Assert.Equal(
            new LeaderAction(LeaderStep.Appoint, new SyncQuorum(2, 1, 3)),
            Next(Vacant, Reported(2, 50, 1), Reported(3, 40, 1), Silent(1)));

    private static int? Appointed(params MemberObservation[] members) =>
        Next(Vacant, members).Quorum?.Primary;

    private static LeaderAction Next(FailoverState state, params MemberObservation[] members) =>
        Next(state, isWriting: true, members);

    private static LeaderAction Next(
        FailoverState state, bool isWriting, params MemberObservation[] members)
    {
        var primary = new PrimaryObservation(isWriting ? NowMs : 0, state.Quorums[^1], 100);
        return LeaderDecision.Next(
            state, new LeaderObservations(NowMs, PermitsEndMs: 0, members, primary));
    }

    private static LeaderAction Next(
        FailoverState state, PrimaryObservation primary, params MemberObservation[] members) =>
        LeaderDecision.Next(state, new LeaderObservations(NowMs, 0, members, primary));

    private static MemberObservation Standby(int nodeId) => new()
    {
        NodeId = nodeId,
        HeardMs = NowMs - 1000,
        FollowsEpoch = Running.Epoch,
        FlushedLsn = 100,
    };

    private static MemberObservation Silent(int nodeId) => Standby(nodeId) with { HeardMs = 0 };

    private static MemberObservation Reported(int nodeId, ulong agreedLsn, int priority) => new()
    {
        NodeId = nodeId,
        HeardMs = NowMs,
        Priority = priority,
        Report = new ServerReport(Vacant.Epoch, agreedLsn),
    };
}
