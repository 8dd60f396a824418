// A member's part in keeping the database available. Its server's state, the leader's answers and
// the time go in; one order at a time comes out, with a phase and a reason.
//
// Each step orders the first thing that is missing, and the next one sees the server after it. When
// nothing is missing, or PostgreSQL needs time, the turn ends with a report to the leader. So
// nothing is waited for, and the worker may end between any two orders.
//
// MemberDecision chooses the step. VacancySteps, PrimarySteps or StandbySteps turn it into orders,
// by the member's role in the epoch. This file has what all roles share: whether the member takes
// part at all, its permit, and its report.
//
// Why it is hard: a server that has started may have any data. So a report holds only until the
// server's next start, and a primary never resumes its epoch. It is compared with the standbys, and
// appointed again.
//
// Threading: one caller; no I/O, no clock. Failure: an order that fails becomes the member's note,
// and is given again in the next turn. Without turns the permit expires.
namespace PgRaft.Core.Failover;

/// <summary>The state machine of a member.</summary>
public sealed class MemberState
{
    /// <summary>The pause between two turns while PostgreSQL is doing something that others wait
    /// for.</summary>
    public const int BusyPauseMs = 10;

    /// <summary>The pause between two turns at other times.</summary>
    public const int UsualPauseMs = 250;

    // Turns are quick for at most this long. By then the work is done, or is waiting for something
    // that takes longer.
    private const int BusyLimitMs = 30_000;

    // A read replica's quick turns are slower: no member waits for it, and the leader has more
    // urgent reports.
    private const int ReplicaPauseMs = 100;

    // With so many turns in failover_after, a permit outlasts three turns without an answer.
    private const int TurnsPerFailover = 6;

    // A wait is reported only after this time, because shorter ones are normal.
    private const int TellAfterMs = 2000;

    private readonly int _selfId;
    private readonly int _busyPauseMs;
    private readonly Roles _roles = new();
    private readonly Draining _draining;
    private readonly Fitness _fitness = new();
    private readonly WalDisk _walDisk = new();
    private readonly ReplayPace _pace = new();
    private readonly DiskJudge _disks = new();
    private readonly LinkJudge _link = new();
    private readonly RecordChanges _changes;
    private readonly VacancySteps _vacancy;
    private readonly PrimarySteps _primary;
    private readonly StandbySteps _standby;
    private FailoverState? _state;
    private long _stateSinceMs;
    private Move _move;
    private long _reasonSinceMs;
    private bool _hasOrderedRestart;
    private string? _failure;
    private string? _lastTurnsFailure;
    private (long AtMs, long Epoch, long ReportedEpoch, bool MayCommit, bool IsHeld) _asked;
    private bool _hasAnswer;
    private long _toldEpoch;
    private MemberToken[]? _tokens;

    /// <summary>Creates the state of a worker that has just started.</summary>
    public MemberState(int selfId, MemberKind kind = MemberKind.Voter)
    {
        _selfId = selfId;
        _busyPauseMs = kind == MemberKind.Replica ? ReplicaPauseMs : BusyPauseMs;
        _draining = new Draining(selfId);
        _changes = new RecordChanges(selfId);
        _primary = new PrimarySteps(selfId, _roles);
        _vacancy = new VacancySteps(_roles, _draining, _primary);
        _standby = new StandbySteps(selfId, kind, _roles, _draining);
    }

    /// <summary>Where the member is in its work.</summary>
    public MemberPhase Phase => _move.Phase;

    /// <summary>What the member waits for, or why it takes no part; null = nothing is
    /// wrong.</summary>
    public string? Reason => _move.Note ?? _move.Reason;

    /// <summary>The leader's last answer.</summary>
    public DatabaseAnswer Answer { get; private set; } = new();

    /// <summary>How long after a turn the next one is due.</summary>
    public int PauseMs { get; private set; } = UsualPauseMs;

    /// <summary>The pause between two reports while nothing is under way.</summary>
    public static int IdlePauseMs(FailoverState? state) =>
        Math.Min(UsualPauseMs, state?.FailoverAfterMs / TurnsPerFailover ?? UsualPauseMs);

    /// <summary>Whether a server that stops should wait, because the others wait for its report.
    /// </summary>
    public bool IsAwaited(FailoverState? state) => state?.Primary == _selfId
        && (state.Phase == EpochPhase.Running || _toldEpoch != state.Epoch);

    /// <summary>The next order; the last of a turn is <see cref="MemberOrder.Ask"/>.</summary>
    public MemberOrder Step(in MemberInput input, long nowMs)
    {
        _primary.NoteChanges(input, _state, Answer);
        _stateSinceMs = input.State?.Revision == _state?.Revision ? _stateSinceMs : nowMs;
        _state = input.State;

        var move = _failure is null
            ? Next(input, nowMs)
            : new Move(MemberPhase.LeftAlone) { Note = _failure };

        // A turn that has failed has not asked to rejoin, so the leader has refused nothing yet.
        if (move is { WantsToRejoin: true, Note: not null } && _lastTurnsFailure is not null)
        {
            move = move with { Note = _lastTurnsFailure };
        }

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
        return (isHeld ? _draining.Next(input.Server, nowMs) : null)
            ?? _draining.Kept.End(input.State, input.Server, nowMs) ?? Ask(input, isHeld, nowMs);
    }

    /// <summary>The last order was refused.</summary>
    public void OnFailure(string reason)
    {
        (_failure, _tokens) = (reason, null);
        _primary.ForgetQuorum();
        _roles.Forget();
    }

    /// <summary>This turn's report was answered, or given up.</summary>
    public void OnExchange(in Exchange exchange, long nowMs) => _link.Add(exchange, nowMs);

    /// <summary>A leader's count of the packets that have not reached the primary.</summary>
    public void OnLostToPrimary(int primaryId, long count, long nowMs) =>
        _link.AddLostToPrimary(primaryId, count, nowMs);

    /// <summary>The leader has answered this turn's report.</summary>
    /// <param name="answer">What the leader has answered.</param>
    /// <param name="state">The cluster's state, which may have changed since the report.</param>
    /// <returns>What is left to do in this turn.</returns>
    public IReadOnlyList<MemberOrder> OnAnswer(DatabaseAnswer answer, FailoverState? state)
    {
        // A standby can join a new primary only once the leader has named it, so after such news
        // the next turn follows at once.
        bool hasNews = answer.PrimaryTimeline != Answer.PrimaryTimeline
            || answer.ReplacedBy != Answer.ReplacedBy;
        PauseMs = hasNews ? 0 : PauseMs;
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

        if (state is not null && NewerGeneration.KnownTo(input, Answer) is { } newer)
        {
            return StayBehind(newer, server.Permit, record);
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

        // A new member waits for the leader's state. Judged by a state that is older than its data,
        // it would seem to have diverged.
        if (record is null && server.Role == ServerRole.Standby
            && (!_hasAnswer || state.Revision < Answer.Revision))
        {
            return new Move(MemberPhase.Starting, Reason: "it catches up with the cluster's log");
        }

        // A new member already follows the primary, so its timelines are those of the cluster.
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

    // The gate is closed first, because the disk may be slow.
    private static Move StayBehind(NewerGeneration newer, Permit permit, MemberRecord? record)
    {
        MemberOrder? order = !permit.IsClosed ? new MemberOrder.SetPermit(new Permit(permit.Epoch))
            : record is null || record.ReplacedBy == newer ? null
            : new MemberOrder.Save(record with { ReplacedBy = newer });
        return new Move(MemberPhase.LeftAlone, order) { Note = newer.Reason };
    }

    // Why the server is left alone; null = it takes part. A server that was never one of the
    // cluster's may hold any data.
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

    // Closes the gate of a server that must not commit. If the primary has long been without a
    // permit, another server may be the primary by now, so its sessions are ended and clients
    // connect there.
    private MemberOrder? Fence(FailoverState state, ServerState server, bool isAlone, long nowMs)
    {
        var permit = server.Permit;
        if (permit.IsOpen)
        {
            return isAlone || state.Primary != _selfId
                ? new MemberOrder.SetPermit(new Permit(isAlone ? 0 : state.Epoch))
                : null;
        }

        // A permit that the previous worker has left is ended: this worker may go by an old state,
        // with a quorum that no longer counts.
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

    // Whether the member takes no more steps because its server ends. Some turns still follow the
    // order to restart, but the server must come back without an upstream, and a rewind replaces
    // the record with any promise in it. Only the cluster's primary still acts, because the others
    // wait for its report.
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
            IsTooFarBehind = _standby.IsTooFarBehind(turn),
            InForce = _primary.InForce,
        });
        return state.Phase == EpochPhase.Vacant ? _vacancy.Step(turn, step, _stateSinceMs)
            : step == MemberStep.Register && turn.NeedsNewTimeline ? _standby.Demote(turn)
            : state.Primary == _selfId ? _primary.Step(turn, step, input.Members, _stateSinceMs)
            : _standby.Step(turn, step, input);
    }

    private MemberOrder.Ask Ask(in MemberInput input, bool isHeld, long nowMs)
    {
        var (state, server) = (input.State, input.Server);
        if (!isHeld && _move.Phase != MemberPhase.Joining)
        {
            _draining.Reset();
        }

        if (_move.Phase != MemberPhase.Following)
        {
            _standby.Feeding?.Reset();
        }

        var plain = MemberReport.Of(_selfId, input, Answer);
        bool isRestartedPrimary = plain.IsRestarted && state?.Primary == _selfId;
        bool isCandidate = _move.Note is null && !isHeld
            && server is { Role: not ServerRole.Starting, IsEnding: false, IsIncomplete: false }
            && !server.HasLowLimits;
        bool isDrained = isHeld && _draining.DrainedLsn != 0;
        var report = plain with
        {
            // A restarted primary stays a candidate even with priority 0, so that a restart alone
            // does not replace it.
            Priority = isCandidate
                ? Math.Max(input.Settings.Priority, isRestartedPrimary ? 1 : 0)
                : 0,
            EndLsn = isDrained ? _draining.DrainedLsn : server.EndLsn,
            InForce = QuorumText.Of(_primary.InForce),
            IsDrained = isDrained,

            // A restarted primary writes no more in its epoch, even if it is no candidate.
            IsEnding = IsOnlyEnding(state, server)
                || (server.IsEnding && (isDrained || server.Role != ServerRole.Primary))
                || (isRestartedPrimary && state!.Phase == EpochPhase.Running),
            WantsToRejoin = _move.WantsToRejoin && !server.IsEnding,
            HasForeignWal = _move.HasForeignWal,
            Note = _move.Note,
            HasLostCommits = _move.HasLostCommits,
            ReplacedBy = NewerGeneration.KnownTo(input, Answer),
            Unfit = _fitness.Judge(server, _roles.Last, nowMs) ?? plain.Unfit,
            IsSlow = _pace.IsSlow(server, nowMs),
            Problem = plain.Problem ?? _walDisk.Judge(server, nowMs),
            Waiting = (nowMs - _reasonSinceMs > TellAfterMs ? _move.Reason : null)
                ?? MemberReport.ArchiveNoteFor(Answer, server.Archive),
            FeederId = _standby.Feeding?.FeederId ?? 0,
            GetsWal = _move.Phase == MemberPhase.Following
                && _standby.Feeding?.GetsWal(server, nowMs) == true,
        };
        _asked = (nowMs, report.Epoch, report.ReportedEpoch, MayCommit(report), isHeld);
        PauseMs = server.IsEnding || (_move.IsBusy && nowMs - _stateSinceMs < BusyLimitMs)
            ? _busyPauseMs
            : IdlePauseMs(state);
        (_lastTurnsFailure, _failure, _hasOrderedRestart) = (_failure, null, false);
        _draining.EndTurn();
        return new MemberOrder.Ask(WithEvidence(report, input, nowMs));
    }

    // A primary that restarts while it counts as restored forgets its timeline (RecordChanges), so
    // that timeline must have no commits by then.
    private static bool MayCommit(DatabaseReport report) =>
        report is { Note: null, IsRestarted: false, IsRestored: false };

    private DatabaseReport WithEvidence(DatabaseReport report, in MemberInput input, long nowMs)
    {
        if (input.State is not { FailoverAfterMs: var afterMs }
            || _disks.Judge(input.Server, afterMs, nowMs) is not { } work)
        {
            return report;
        }

        return report with
        {
            Work = _link.AddTo(work, _selfId, afterMs, nowMs) with
            {
                AnsweredCheck = input.AnsweredCheck,
                Poolers = input.Server.Poolers,
            },
            StalledMs = _disks.StalledMs(input.Server),
            Unfit = work.Disks >= DiskState.Hanging ? work.DiskFault : report.Unfit,
        };
    }
}
