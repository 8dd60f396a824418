// A member's part in keeping the database available. Its server's state, the leader's answers and
// the time go in; one order at a time comes out, with a phase and a reason.
//
// Each step orders the first thing that is missing, and the next one sees the server after it. When
// nothing is missing, or PostgreSQL needs time, the turn ends with a report to the leader. So
// nothing is waited for, and the worker may end between any two orders.
//
// Why it is hard: the order of three things. The gate is closed, or the WAL receiver gone; then how
// much WAL there is is read; then the promise to leave the epoch is on disk, before the leader
// hears of it. And a server that has started may have any data: a report holds only until then, and
// a primary never resumes its epoch. It is compared with the standbys, and appointed again.
//
// A read replica takes the steps of a standby. No state names it as the primary, and the leader
// counts none of its reports.
//
// Threading: one caller; no I/O, no clock. Failure: an order that fails becomes the member's note,
// and is given again in the next turn. Without turns the permit ends by itself.
namespace PgRaft.Core.Failover;

/// <summary>The state machine of a member.</summary>
public sealed class MemberState
{
    /// <summary>Between two turns while PostgreSQL is at something that others wait for.</summary>
    public const int BusyPauseMs = 10;

    /// <summary>Between two turns otherwise.</summary>
    public const int UsualPauseMs = 250;

    // What others wait for is done by then, or waits for something itself.
    private const int BusyLimitMs = 30_000;

    // Nobody waits for a read replica, and the leader has more urgent reports.
    private const int ReplicaPauseMs = 100;

    // A permit outlasts three turns without an answer.
    private const int TurnsPerFailover = 6;

    // The leader learns at once that a new primary has its standbys.
    private const int ConnectMs = 1000;

    // A shorter wait is the usual course of things.
    private const int TellAfterMs = 2000;

    private readonly int _selfId;
    private readonly Roles _roles = new();
    private readonly Draining _draining = new();
    private readonly Fitness _fitness = new();
    private readonly RecordChanges _changes;
    private readonly Joining _joining;
    private readonly CleanStop _cleanStop;
    private readonly Feeding? _feeding;
    private FailoverState? _state;
    private long _stateSinceMs;
    private Move _move;
    private long _reasonSinceMs;
    private SyncQuorum? _inForce;
    private long _nextPromoteMs;
    private bool _hasOrderedRestart;
    private string? _failure;
    private (long AtMs, long Epoch, long ReportedEpoch, bool MayCommit, bool IsHeld) _asked;
    private bool _hasAnswer;
    private long _toldEpoch;
    private MemberToken[]? _tokens;

    /// <summary>For a worker that has just started.</summary>
    public MemberState(int selfId, bool isReplica = false)
    {
        _selfId = selfId;
        _feeding = isReplica ? new Feeding() : null;
        _changes = new RecordChanges(selfId);
        _joining = new Joining(_roles, _draining);
        _cleanStop = new CleanStop(_roles);
    }

    /// <summary>Where it is in its work.</summary>
    public MemberPhase Phase => _move.Phase;

    /// <summary>What it waits for, or why it takes no part; null = all is well.</summary>
    public string? Reason => _move.Note ?? _move.Reason;

    /// <summary>The leader's last.</summary>
    public DatabaseAnswer Answer { get; private set; } = new();

    /// <summary>How long after a turn the next one is due.</summary>
    public int PauseMs { get; private set; } = UsualPauseMs;

    // A member reports once in an epoch, or it might be promoted for a report of other data. Such a
    // leader, though, does not begin another epoch for one that was withdrawn.
    private bool IsLeaderOfRelease11 => Answer is { PermitMs: > 0, Tokens: null };

    /// <summary>Between two reports while nothing is under way.</summary>
    public static int IdlePauseMs(FailoverState? state) =>
        Math.Min(UsualPauseMs, state?.FailoverAfterMs / TurnsPerFailover ?? UsualPauseMs);

    /// <summary>Whether a server that stops should wait, because the others wait for its report.
    /// </summary>
    public bool IsAwaited(FailoverState? state) => state?.Primary == _selfId
        && (state.Phase == EpochPhase.Running || _toldEpoch != state.Epoch);

    /// <summary>The next order; the last of a turn is <see cref="MemberOrder.Ask"/>.</summary>
    public MemberOrder Step(in MemberInput input, long nowMs)
    {
        if (!ReferenceEquals(input.State, _state))
        {
            // The role names the members that have slots.
            _inForce = input.State?.Witnesses.Count == _state?.Witnesses.Count ? _inForce : null;
            (_state, _stateSinceMs) = (input.State, nowMs);
        }

        if (_inForce is not null && input.State is { Phase: EpochPhase.Running } running
            && _roles.Last?.Replicas.SequenceEqual(ReplicasOf(running, input.Members)) == false)
        {
            _inForce = null;
        }

        var move = _failure is null
            ? Next(input, nowMs)
            : new Move(MemberPhase.LeftAlone) { Note = _failure };
        _reasonSinceMs = move.Reason == _move.Reason ? _reasonSinceMs : nowMs;
        _move = move;

        // The restart is ordered once a turn, until the postmaster has read the role.
        if (move.Order is { } order && !(order is MemberOrder.Restart && _hasOrderedRestart))
        {
            _hasOrderedRestart |= order is MemberOrder.Restart;
            return order;
        }

        bool isHeld = input.State?.Primary == _selfId && move.Note is null
            && (input.State.Successor != 0 || input.Server.IsEnding);
        return (isHeld ? _draining.Next(input.Server, nowMs) : null) ?? Ask(input, isHeld, nowMs);
    }

    /// <summary>The last order was refused.</summary>
    public void OnFailure(string reason)
    {
        (_failure, _inForce, _tokens) = (reason, null, null);
        _roles.Forget();
    }

    /// <summary>The leader has answered this turn's report.</summary>
    /// <param name="answer">What it said.</param>
    /// <param name="state">As it is by now.</param>
    /// <returns>What is left to do in this turn.</returns>
    public IReadOnlyList<MemberOrder> OnAnswer(DatabaseAnswer answer, FailoverState? state)
    {
        // A standby joins a new primary only once the leader has told of it.
        PauseMs = answer.PrimaryTimeline == Answer.PrimaryTimeline ? PauseMs : 0;
        (Answer, _hasAnswer, _toldEpoch) = (answer, true, _asked.ReportedEpoch);
        MemberOrder[] orders = _asked.MayCommit && answer.PermitEpoch != 0
            && answer.PermitEpoch == _asked.Epoch && answer.PermitEpoch == state?.Epoch
            ?
            [
                new MemberOrder.SetPermit(
                    new Permit(answer.PermitEpoch, _asked.AtMs + answer.PermitMs, _asked.IsHeld)),
            ]
            : [];
        var tokens = answer.Tokens ?? [];
        if (state is null || (_tokens is not null && tokens.AsSpan().SequenceEqual(_tokens)))
        {
            return orders;
        }

        _tokens = tokens;
        return [new MemberOrder.SetTokens(tokens), .. orders];
    }

    private Move Next(in MemberInput input, long nowMs)
    {
        var (state, server, record) = (input.State, input.Server, input.Record);
        string? unmanaged = state is null ? null : UnmanagedReason(state, server, record);
        if (record is not null
            && RecordChanges.AfterStart(record, server, unmanaged is null) is { } started)
        {
            return new Move(MemberPhase.Starting, new MemberOrder.Save(started));
        }

        if (state is not null && Fence(state, server, unmanaged is not null, nowMs) is { } fence)
        {
            return _move with { Order = fence };
        }

        if (unmanaged is not null)
        {
            return new Move(MemberPhase.LeftAlone) { Note = unmanaged };
        }

        if (state is null || server.Role == ServerRole.Starting)
        {
            return new Move(MemberPhase.Starting);
        }

        if (IsOnlyEnding(state, server))
        {
            return new Move(MemberPhase.AwaitingRestart);
        }

        // By a state that is older than its data, it would seem to have diverged.
        if (record is null && server.Role == ServerRole.Standby
            && (!_hasAnswer || state.Revision < Answer.Revision))
        {
            return new Move(MemberPhase.Starting, Reason: "it catches up with the cluster's log");
        }

        // A member that joins what it follows already: its timelines are those of the cluster.
        if (record is null)
        {
            var first = new MemberRecord
            {
                SystemId = state.SystemId,
                ComparedEpoch = state.Epoch,
                History = state.History.Timelines,
            };
            return new Move(MemberPhase.Starting, new MemberOrder.Save(first));
        }

        var turn = new Turn(
            state, server, record, MemberReport.HistoryOf(_selfId, server, record), Answer,
            input.Settings.ConnInfo, nowMs);
        return _changes.Next(turn) is { } order
            ? _move with { Order = order }
            : Decide(turn, input) with { HasForeignWal = turn.HasForeignWal };
    }

    // A server that was never one of the cluster's may hold anything.
    private string? UnmanagedReason(
        FailoverState state, ServerState server, MemberRecord? record) =>
        server.SystemId != state.SystemId
            ? "its data belongs to another database cluster (system identifier)"
        : server.IsRecovered
            ? "its data comes from a recovery that pgraft did not order; see "
                + "backup-and-recovery.md for how to keep or discard it"
        : record is null && server.Role == ServerRole.Primary && state.Primary != _selfId
            ? "it is an independent primary, and was never a standby of this cluster"
        : null;

    // Only the cluster's primary commits. If that has long been without a permit, another server
    // may be the primary by now, and its clients are sent there.
    private MemberOrder? Fence(FailoverState state, ServerState server, bool isAlone, long nowMs)
    {
        var permit = server.Permit;
        if (permit.IsOpen)
        {
            return isAlone || state.Primary != _selfId
                ? new MemberOrder.SetPermit(new Permit(isAlone ? 0 : state.Epoch))
                : null;
        }

        // The last worker's: this one may go by an old state, with a quorum that no longer counts.
        if (_asked == default && permit.EndMs > nowMs)
        {
            return new MemberOrder.SetPermit(permit with { EndMs = nowMs });
        }

        if (!permit.IsClosed && nowMs > permit.EndMs + state.WithoutLeaderMs)
        {
            return new MemberOrder.SetPermit(new Permit(permit.Epoch), IsFencing: true);
        }

        return _move.Order is MemberOrder.SetPermit { IsFencing: true }
            ? new MemberOrder.EndSessions()
            : null;
    }

    // After the order to restart there are some more turns. The server must come back without an
    // upstream, and a rewind replaces the record, with any promise in it. Only the cluster's
    // primary has something left to do: the others wait for its report.
    private bool IsOnlyEnding(FailoverState? state, ServerState server) =>
        server.IsEnding && state?.Primary != _selfId;

    private Move Decide(in Turn turn, in MemberInput input)
    {
        var (state, server, record) = (turn.State, turn.Server, turn.Record);
        var step = MemberDecision.Next(state, new ServerObservation
        {
            NodeId = _selfId,
            Epoch = record.Epoch,
            ReportedEpoch = record.ReportedEpoch,
            IsPrimary = turn.IsPrimary,
            Upstream = !turn.IsPrimary && server.RoleEpoch == record.Epoch
                ? server.RoleUpstream
                : 0,
            History = turn.History,
            EndLsn = server.EndLsn,
            RestartedLsn = turn.RestartedLsn,
            StoppedAtLsn = server.IsReceiving ? 0 : server.ReplayedLsn,
            NeededLsn = server.NeededLsn,
            PrimaryTimeline = Answer.PrimaryTimeline,
            InForce = _inForce,
        });
        bool isJoining = state.Phase == EpochPhase.Running && state.Primary != _selfId
            && record.Epoch <= state.Epoch && Answer.PrimaryTimeline == state.History.Newest;
        if (isJoining && step is MemberStep.Wait or MemberStep.Follow
            && _joining.IsTooFarBehind(turn))
        {
            step = MemberStep.Clone;
        }

        if (isJoining && step is MemberStep.Wait or MemberStep.Follow
            && _joining.RestartForSettings(turn, _selfId) is { } restart)
        {
            return restart;
        }

        return step == MemberStep.Wait && isJoining
            ? KeepFollowing(turn, input.Settings.Zone)
            : MoveOf(step, turn, input.Members);
    }

    private Move MoveOf(MemberStep step, in Turn turn, IReadOnlyList<int> members)
    {
        var (state, record) = (turn.State, turn.Record);
        return step switch
        {
            MemberStep.Report when record.Epoch == state.Epoch && !IsLeaderOfRelease11 =>
                new Move(MemberPhase.Restarted),
            MemberStep.Report => Report(turn),
            MemberStep.Promote or MemberStep.Register when record.ReportedEpoch != state.Epoch =>
                new Move(MemberPhase.Restarted, IsBusy: true),
            MemberStep.Promote => Promote(turn, members),
            MemberStep.Register =>
                new Move(MemberPhase.Promoting, RecordChanges.Register(turn), IsBusy: true),
            MemberStep.ApplyQuorum =>
                new Move(MemberPhase.Primary, ApplyQuorum(turn, members)),
            MemberStep.Wait => Wait(turn),
            _ => _joining.Next(turn, step),
        };
    }

    private Move Wait(in Turn turn)
    {
        var state = turn.State;
        return state.Phase != EpochPhase.Running ? new Move(MemberPhase.Reported, IsBusy: true)
            : state.Primary != _selfId
                ? new Move(
                    turn.Server.RoleUpstream == state.Primary
                        ? MemberPhase.Following
                        : MemberPhase.Joining)
            : !turn.IsPrimary || turn.Record.RestartedLsn != 0 ? new Move(MemberPhase.Restarted)
            : state.Successor != 0 ? new Move(MemberPhase.Draining, IsBusy: true)
            : new Move(
                MemberPhase.Primary,
                IsBusy: state.OpenEvent != 0 && turn.NowMs - _stateSinceMs < ConnectMs);
    }

    // The primary's address or this member's settings may have changed, or another release or
    // ALTER SYSTEM has written the role.
    private Move KeepFollowing(in Turn turn, string? zone) => new(
        MemberPhase.Following,
        Answer.PrimaryHost is { } host && Joining.Follower(turn, host) is var direct
            && (_feeding?.RoleOf(turn, direct, zone) ?? direct) is var role
            && !(_roles.IsLast(role) && turn.Server.IsReceiving)
            ? _roles.Set(role, turn.NowMs)
            : null);

    private Move Report(in Turn turn)
    {
        var (state, server, record, history) = (turn.State, turn.Server, turn.Record, turn.History);
        if ((turn.CloseGate() ?? (turn.IsPrimary ? _draining.EndSessions(server) : null))
            is { } fence)
        {
            return new Move(MemberPhase.StoppingReceiver, fence);
        }

        if (_cleanStop.Next(turn, _stateSinceMs) is { } first)
        {
            return first;
        }

        if (!turn.IsPrimary && (server.RoleEpoch != state.Epoch
            || server is not { RoleUpstream: 0, IsReceiving: false, EndLsn: > 0 }))
        {
            return new Move(
                MemberPhase.StoppingReceiver, _roles.Set(new RoleSettings(state.Epoch), turn.NowMs),
                Joining.StoppingReceiver, IsBusy: true);
        }

        // Beyond these a primary has no commit, and no WAL that is known to be the cluster's.
        ulong lsn = state.History.AgreesUpTo(history, server.EndLsn);
        lsn = _draining.DrainedLsn == 0 ? lsn : Math.Min(lsn, _draining.DrainedLsn);
        lsn = turn.RestartedLsn == 0 ? lsn : Math.Min(lsn, turn.RestartedLsn);
        _inForce = null;

        // Restored data has not gone through all timelines that the member remembers.
        var remembered =
            server.IsRestored ? record.History.Intersect(history.Timelines) : record.History;
        return new Move(MemberPhase.Reported, new MemberOrder.Save(record with
        {
            History = [.. remembered.Union(record.Following.Intersect(history.Timelines))],
            Following = [],
            Epoch = state.Epoch,
            ReportedEpoch = state.Epoch,
            ReportedLsn = lsn,
        }));
    }

    // With its role in force it has its archive again, which knows what timelines there are.
    private Move Promote(in Turn turn, IReadOnlyList<int> members)
    {
        var (state, server) = (turn.State, turn.Server);
        var order = _roles.Set(PrimaryRole(state, state.Next, members), turn.NowMs);
        _inForce = state.Next;
        if (order is null && server.RoleEpoch == state.Epoch && server.RoleUpstream == _selfId
            && turn.NowMs >= _nextPromoteMs)
        {
            _nextPromoteMs = turn.NowMs + Roles.RepeatMs;
            order = new MemberOrder.Promote();
        }

        return new Move(
            MemberPhase.Promoting, order, "it replays its WAL, to be promoted", IsBusy: true);
    }

    private MemberOrder? ApplyQuorum(in Turn turn, IReadOnlyList<int> members)
    {
        var state = turn.State;
        if (turn.Record.Epoch != state.Epoch)
        {
            return new MemberOrder.Save(turn.Record with { Epoch = state.Epoch });
        }

        _inForce = state.Quorums[^1];
        return _roles.Set(PrimaryRole(state, _inForce, members), turn.NowMs);
    }

    private RoleSettings PrimaryRole(
        FailoverState state, SyncQuorum? quorum, IReadOnlyList<int> members) =>
        new(state.Epoch, _selfId, quorum)
        {
            Members = [.. members.Except(state.Witnesses).Where(id => id != _selfId)],
            Replicas = ReplicasOf(state, members),
        };

    private int[] ReplicasOf(FailoverState state, IReadOnlyList<int> members) =>
        state.Replicas.Count == 0
            ? []
            : [.. state.Replicas.Except(members).Except(Answer.FedReplicas ?? [])];

    private MemberOrder.Ask Ask(in MemberInput input, bool isHeld, long nowMs)
    {
        var (state, server) = (input.State, input.Server);
        if (!isHeld && _move.Phase != MemberPhase.Joining)
        {
            _draining.Reset();
        }

        if (_move.Phase != MemberPhase.Following)
        {
            _feeding?.Reset();
        }

        var plain = MemberReport.Of(_selfId, input);
        bool isRestartedPrimary = plain.IsRestarted && state?.Primary == _selfId;
        bool isCandidate = _move.Note is null && !isHeld
            && server is { Role: not ServerRole.Starting, IsEnding: false, IsIncomplete: false }
            && !server.HasLowLimits;
        bool isDrained = isHeld && _draining.DrainedLsn != 0;
        var report = plain with
        {
            // A restart takes the primary's place from no server, whatever its priority.
            Priority = isCandidate
                ? Math.Max(input.Settings.Priority, isRestartedPrimary ? 1 : 0)
                : 0,
            EndLsn = isDrained ? _draining.DrainedLsn : server.EndLsn,
            InForce = QuorumText.Of(_inForce),
            IsDrained = isDrained,

            // That is also how a leader of release 1.1 learns that the epoch has to end.
            IsEnding = IsOnlyEnding(state, server)
                || (server.IsEnding && (isDrained || server.Role != ServerRole.Primary))
                || (isRestartedPrimary && state!.Phase == EpochPhase.Running),

            // And this, that the server which it has appointed has restarted since its report.
            IsRestored = plain.IsRestored
                || (IsLeaderOfRelease11 && _move.Phase == MemberPhase.Restarted
                    && state?.Phase == EpochPhase.Promoting),
            WantsToRejoin = _move.WantsToRejoin && !server.IsEnding,
            HasForeignWal = _move.HasForeignWal,
            Note = _move.Note,
            Unfit = _fitness.Judge(server, _roles.Last, nowMs),
            Waiting = nowMs - _reasonSinceMs > TellAfterMs ? _move.Reason : null,
            FeederId = _feeding?.FeederId ?? 0,
            GetsWal = _move.Phase == MemberPhase.Following
                && _feeding?.GetsWal(server, nowMs) == true,
        };
        _asked = (
            nowMs, report.Epoch, report.ReportedEpoch, report is { Note: null, IsRestarted: false },
            isHeld);
        PauseMs = server.IsEnding || (_move.IsBusy && nowMs - _stateSinceMs < BusyLimitMs)
            ? (_feeding is null ? BusyPauseMs : ReplicaPauseMs)
            : IdlePauseMs(state);
        (_failure, _hasOrderedRestart) = (null, false);
        _draining.EndTurn();
        return new MemberOrder.Ask(report);
    }
}
