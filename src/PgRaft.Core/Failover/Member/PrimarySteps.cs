// The orders of the server that the state names as the primary: its promotion, the registration of
// its timeline, and the standbys that its commits wait for.
// Threading: as MemberState. Failure: none.
namespace PgRaft.Core.Failover;

internal sealed class PrimarySteps(int selfId, Roles roles)
{
    // Turns stay quick for so long after a promotion, so that the leader learns at once that the
    // standbys have connected.
    private const int ConnectMs = 1000;

    // PostgreSQL asks an open archive within this time. Once it is told to promote, it may not.
    private const int ArchiveMs = 600;

    private readonly ArchiveUse _archive = new();
    private long _nextPromoteMs;

    /// <summary>The quorum of the role that was ordered last; null = it has to be ordered.
    /// </summary>
    public SyncQuorum? InForce { get; private set; }

    public void ForgetQuorum() => InForce = null;

    /// <summary>The role also names the servers that have slots, so it is ordered again when
    /// witnesses or read replicas change.</summary>
    public void NoteChanges(in MemberInput input, FailoverState? before, DatabaseAnswer answer)
    {
        if (InForce is not null && (input.State?.Witnesses.Count != before?.Witnesses.Count
            || (input.State is { Phase: EpochPhase.Running } running
                && roles.Last?.Replicas.SequenceEqual(ReplicasOf(running, input.Members, answer))
                    == false)))
        {
            ForgetQuorum();
        }
    }

    public Move Step(
        in Turn turn, MemberStep step, IReadOnlyList<int> members, long stateSinceMs) =>
        step switch
        {
            MemberStep.AwaitNextEpoch => new Move(MemberPhase.Restarted, IsBusy: true),
            MemberStep.Promote => Promote(turn, members),
            MemberStep.Register =>
                new Move(MemberPhase.Promoting, RecordChanges.Register(turn), IsBusy: true),
            MemberStep.ApplyQuorum => new Move(MemberPhase.Primary, ApplyQuorum(turn, members)),
            _ => Wait(turn, stateSinceMs),
        };

    private static Move Wait(in Turn turn, long stateSinceMs)
    {
        var state = turn.State;
        return state.Phase != EpochPhase.Running ? new Move(MemberPhase.Reported, IsBusy: true)
            : !turn.IsPrimary || turn.Record.RestartedLsn != 0 ? new Move(MemberPhase.Restarted)
            : state.Successor != 0 ? new Move(MemberPhase.Draining, IsBusy: true)
            : new Move(
                MemberPhase.Primary,
                IsBusy: state.OpenEvent != 0 && turn.NowMs - stateSinceMs < ConnectMs);
    }

    private static int[] ReplicasOf(
        FailoverState state, IReadOnlyList<int> members, DatabaseAnswer answer) =>
        state.Replicas.Count == 0
            ? []
            : [.. state.Replicas.Except(members).Except(answer.FedReplicas ?? [])];

    // The promotion waits until the role is in force. It also waits for an answer that the leader
    // has given since the appointment, which says whether the archive is needed.
    private Move Promote(in Turn turn, IReadOnlyList<int> members)
    {
        var (state, server) = (turn.State, turn.Server);
        bool usesArchive = _archive.IsNeededToPromote(turn, members.Count);
        if (usesArchive && roles.Last?.UsesArchive != true)
        {
            _nextPromoteMs = turn.NowMs + ArchiveMs;
        }

        var order = SetRole(turn, state.Next, members, usesArchive);
        if (order is null && server.RoleEpoch == state.Epoch && server.RoleUpstream == selfId
            && turn.Answer.Revision >= state.Revision && turn.NowMs >= _nextPromoteMs)
        {
            _nextPromoteMs = turn.NowMs + Roles.RepeatMs;
            order = new MemberOrder.Promote(turn.History.Newest.Number);
        }

        string reason = usesArchive
            ? "it replays its WAL and what its restore_command finds, to be promoted"
            : "it replays its WAL, to be promoted";
        return new Move(MemberPhase.Promoting, order, reason, IsBusy: true);
    }

    private MemberOrder? ApplyQuorum(in Turn turn, IReadOnlyList<int> members) =>
        turn.Record.Epoch != turn.State.Epoch
            ? new MemberOrder.Save(turn.Record with { Epoch = turn.State.Epoch })
            : SetRole(turn, turn.State.Quorums[^1], members);

    private MemberOrder? SetRole(
        in Turn turn, SyncQuorum? quorum, IReadOnlyList<int> members, bool usesArchive = false)
    {
        InForce = quorum;
        var role = new RoleSettings(turn.State.Epoch, selfId, quorum)
        {
            Members = [.. members.Except(turn.State.Witnesses).Where(id => id != selfId)],
            Replicas = ReplicasOf(turn.State, members, turn.Answer),
            UsesArchive = usesArchive,
        };
        return roles.Set(role, turn.NowMs);
    }
}
