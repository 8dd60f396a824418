// The Raft leader's part in keeping the database available, for one term. Members' reports and the
// time go in; permits, proposals and their reasons come out. Its phases are those of the epoch.
// LeaderDecision has the rules that keep commits safe; this adds what depends on time.
//
// A primary whose disk hangs is replaced after failover_after, like one that is silent. But it
// continues to ask for permits, and if it is the Raft leader, the end of its epoch would have to go
// to that disk. So its last permit ends at failover_after, and it gives up leadership before that.
// A primary that will not be replaced is left as it is: its sessions wait for the disk.
//
// Threading: its owner's lock; no I/O, no clock. Failure: none. A proposal that fails is ordered
// again, if it is still due.
namespace PgRaft.Core.Failover;

/// <summary>The state machine of the leader.</summary>
public sealed class LeaderState
{
    private const int ReportWaitMs = 500;
    private const int ReportWaitAfterRestartMs = 30_000;
    private const int HandoverLimitMs = 10_000;

    // Commits wait while a primary tries to hand over. So after a failed attempt the leader pauses
    // so long before it orders another.
    private const int HandoverPauseMs = 60_000;

    private readonly int _selfId;
    private readonly PrimaryContact _contact;
    private readonly Rejoins _rejoins;
    private readonly LeaderPlacement _placement;
    private FailoverState? _state;
    private long _stateSinceMs;
    private long _nextHandoverMs;
    private (SyncQuorum? Quorum, ulong WalEndLsn) _measured;
    private AcceptedLoss? _acceptedLoss;
    private bool _hasYielded;

    /// <summary>Begins a term. What another leader has heard, or granted, is not known here.
    /// </summary>
    public LeaderState(int selfId, PrimaryContact contact, FailoverState? state, long nowMs)
    {
        (_selfId, _contact, _stateSinceMs) = (selfId, contact, nowMs);
        _placement = new LeaderPlacement(selfId);
        Permits = new Permits(state, nowMs);
        Reports = new MemberReports(contact, nowMs);
        _rejoins = new Rejoins(Reports);
        Follow(state, nowMs);
        Permits.RenewedMs = state is null ? nowMs : contact.SilentSinceMs(state, nowMs);
    }

    /// <summary>The permits of this term.</summary>
    public Permits Permits { get; }

    /// <summary>What the last step waited for; null = nothing.</summary>
    public string? Waiting { get; private set; }

    internal MemberReports Reports { get; }

    /// <summary>What a member has met. From then on this leader grants and decides nothing.
    /// </summary>
    internal NewerGeneration? ReplacedBy { get; private set; }

    internal ReplicaReports Replicas { get; } = new();

    /// <summary>What the last step has found wrong with the primary, the worst first.</summary>
    internal List<PrimaryFault> Faults { get; private set; } = [];

    /// <summary>Takes a member's report, and answers it. If that is a primary, a majority must have
    /// confirmed this leader since the primary asked. The Raft lease would not do, because its
    /// clock stops while a virtual machine is suspended.</summary>
    public DatabaseAnswer OnReport(DatabaseReport report, ClusterView cluster, long nowMs)
    {
        Follow(cluster.State, nowMs);
        if (report.BlockedBy is { } disk)
        {
            Reports.NoteBlocked(report.NodeId, disk, nowMs);
            return new DatabaseAnswer();
        }

        var last = Reports[report.NodeId];
        Reports.Add(report, cluster.State, nowMs);
        _placement.OnReport(report);
        ReplacedBy ??= report.ReplacedBy;
        if (cluster.State is not { } state)
        {
            return new DatabaseAnswer();
        }

        int permitMs = (int)Math.Clamp(
            StallLeftMs(state, cluster, nowMs) ?? Permits.LengthMs(state), 0, Permits.LimitMs);
        bool mayCommit = permitMs > 0 && ReplacedBy is null && MayCommit(state, report);
        if (mayCommit)
        {
            Permits.Grant(state.Epoch, permitMs, nowMs);
        }

        _contact.OnContact(mayCommit ? nowMs : null, nowMs);
        return OfPrimary(state, report, last, nowMs) with
        {
            SincePermitMs = _contact.SincePermitMs(nowMs),
            PermitEpoch = mayCommit ? state.Epoch : 0,
            PermitMs = permitMs,
            MayLackCommits = MayLackCommits(state, nowMs),
            MayRestartForRejoin = report.WantsToRejoin
                && _rejoins.Approve(state, cluster.Members, report.NodeId, nowMs),
            Tokens = Replicas.TokensWith(Reports.Tokens, state),
            FedReplicas = Replicas.Fed(state, nowMs),
            WantedCheck = report is { Role: ServerRole.Standby, Work: not null }
                ? Faults.Find(f => f.Code == ReasonCodes.WalNotArriving)?.SinceMs ?? 0
                : 0,
        };
    }

    /// <summary>Takes a read replica's report. A replica never gets a permit, and may always
    /// restart.</summary>
    /// <returns>Null if the node is no read replica.</returns>
    public DatabaseAnswer? OnReplicaReport(DatabaseReport report, ClusterView cluster, long nowMs)
    {
        if (cluster.State is not { } state || !state.Replicas.Contains(report.NodeId)
            || cluster.Members.Contains(report.NodeId))
        {
            return null;
        }

        Replicas.Add(report, nowMs);
        var answer = OfPrimary(state, report, null, nowMs);
        return answer with
        {
            CatchUpLsn = report.IsRestored ? answer.PrimaryEndLsn : 0,
            MayRestartForRejoin = true,
            IsRestartDue = Replicas.IsRestartDue(state, report, nowMs),
        };
    }

    /// <summary>Notes whether an operator accepts the loss of commits in the present
    /// vacancy.</summary>
    public void OnForcedFailover(FailoverState state, bool acceptsLoss, string caller, long nowMs)
    {
        Follow(state, nowMs);
        _acceptedLoss = acceptsLoss && state.Phase == EpochPhase.Vacant
            ? new AcceptedLoss(nowMs, caller)
            : null;
    }

    /// <summary>The database as a whole.</summary>
    public DatabaseStatus GetStatus(FailoverState state, ClusterView cluster, long nowMs) =>
        Headline.Of(this, state, Observe(state, cluster, nowMs));

    /// <summary>Why the cluster cannot do without a node now; null = it can. Only members count
    /// that have reported after <paramref name="sinceMs"/>.</summary>
    public string? WhyNeeded(
        FailoverState state, ClusterView cluster, int nodeId, long nowMs, long sinceMs) =>
        cluster.Members.Contains(nodeId)
            ? _rejoins.WhyNeeded(state, cluster.Members, nodeId, nowMs, sinceMs)
        : state.Replicas.Contains(nodeId) ? null
        : throw new PgraftException(
            StatusCode.BadArgument, $"node {nodeId} is neither a member nor a read replica", null,
            "pgraft.cluster lists them.");

    /// <summary>What a running restart of the servers waits for.</summary>
    public string GetRestartReason(FailoverState state, ClusterView cluster, long nowMs) =>
        Waiting ?? NextOfRestart(state, Observe(state, cluster, nowMs)).Reason
            ?? "the next step begins";

    /// <summary>Adds the events for an order's proposal to the history.</summary>
    public LeaderOrder Recorded(LeaderOrder order, ClusterView cluster, long nowMs) =>
        order.Proposal is null
            ? order
            : order with { Proposal = EventsOf(cluster, nowMs).Record(cluster.State, order) };

    /// <summary>Returns the order that is due now.</summary>
    public LeaderOrder Step(ClusterView cluster, long nowMs)
    {
        Follow(cluster.State, nowMs);
        var order = ReplacedBy is { } newer ? new LeaderOrder(Reason: newer.Reason)
            : cluster.State is { } state ? Next(state, cluster, nowMs)
            : Bootstrap.Next(cluster, Reports, _stateSinceMs, nowMs);
        Waiting = order.Proposal is null ? order.Reason : null;
        return Recorded(order, cluster, nowMs);
    }

    /// <summary>How long until the next step is due, unless a report comes first.</summary>
    public int PauseMs(long nowMs)
    {
        long dueMs = _state?.Phase == EpochPhase.Running
            ? Permits.RenewedMs + _state.FailoverAfterMs + 1
            : Permits.EndMs;
        return dueMs > nowMs
            ? (int)Math.Min(dueMs - nowMs, MemberState.UsualPauseMs)
            : MemberState.UsualPauseMs;
    }

    // The primary's quorum must be one of the state's, because a worker that has just started may
    // go by an old state.
    private static bool MayCommit(FailoverState state, DatabaseReport report) =>
        report is { Role: ServerRole.Primary, IsEnding: false, IsRestarted: false }
        && MemberReports.IsOurs(state, report)
        && report.InForce is { } inForce && state.Quorums.Contains(inForce.ToQuorum())
        && QuorumChoice.IsEnough(state, inForce.ToQuorum())
        && LeaderDecision.MayWrite(state, new ServerObservation
        {
            NodeId = report.NodeId,
            Epoch = report.Epoch,
            IsPrimary = true,
            History = new TimelineHistory(report.Timeline),
            EndLsn = report.EndLsn,
        });

    // Standbys cannot tell that they were put back too. That is possible only if all were down, and
    // then no member knows of the last permit. Without a quorum they need not have had the commits.
    private bool MayLackCommits(FailoverState state, long nowMs) =>
        state.Phase == EpochPhase.Promoting
        && Reports[state.Quorums[^1].Primary]?.Report.IsRestored == true
        && (_contact.SincePermitMs(nowMs) is null || state.Quorums[^1].Needed == 0);

    private DatabaseAnswer OfPrimary(
        FailoverState state, DatabaseReport report, HeardReport? last, long nowMs)
    {
        var primary = Reports.Recent(state, state.Primary, nowMs) is
        { Role: ServerRole.Primary, IsRestarted: false } heard && MemberReports.IsOurs(state, heard)
            ? heard
            : null;
        return new DatabaseAnswer
        {
            PrimaryHost = primary?.Host,
            PrimaryPort = primary?.Port ?? 0,
            PrimaryTimeline = primary?.Timeline,
            PrimaryEndLsn = primary?.EndLsn ?? 0,
            PrimaryOldestLsn = primary?.OldestLsn ?? 0,
            IsPrimaryReady = primary?.HasCheckpoint ?? false,
            CatchUpLsn = last is { Report.IsRestored: true, HeardMs: var sinceMs }
                && state.Phase == EpochPhase.Running && report.Epoch == state.Epoch
                && Reports[state.Primary]?.HeardMs >= sinceMs
                ? primary?.EndLsn ?? 0
                : 0,
            Revision = state.Revision,
            ReplacedBy = ReplacedBy,
        };
    }

    // Notes when the state has changed. A change of its records must restart no time limit.
    private void Follow(FailoverState? state, long nowMs)
    {
        if (_state?.Revision == state?.Revision)
        {
            _state = state;
            return;
        }

        // The time until a failover begins again, so that a primary which was just registered can
        // ask for its first permit.
        if (_state?.Epoch != state?.Epoch || _state?.Phase != state?.Phase)
        {
            Permits.RenewedMs = Reports.PhaseSinceMs = nowMs;
            Faults = [];
        }

        if (_state is not null && state?.Primary != _state.Primary)
        {
            _nextHandoverMs = 0;
            _placement.OnNewPrimary();
        }

        if (state?.Successor is > 0)
        {
            _nextHandoverMs = nowMs + HandoverPauseMs;
        }

        _acceptedLoss = state?.Phase == EpochPhase.Vacant ? _acceptedLoss : null;
        (_state, _stateSinceMs) = (state, nowMs);
    }

    private LeaderOrder Next(FailoverState state, ClusterView cluster, long nowMs)
    {
        var primary = Reports[state.Primary]?.Report;

        // A worker that has just started may not know the later timelines yet. A member of release
        // 1.3 knows them, and offers its own all the same.
        if (state.Phase == EpochPhase.Promoting && primary is
            { Role: ServerRole.Primary, History: { } history } && primary.Epoch == state.Epoch
            && MemberReports.IsOurs(state, primary)
            && (state.MayContinue(primary.Timeline) || primary.Revision >= state.Revision)
            && LeaderDecision.ArePermitsOver(state, Observe(state, cluster, nowMs)))
        {
            return LeaderOrder.Propose(
                state, state.Registered(state.Epoch, new TimelineHistory(history)), null);
        }

        if (PrimaryReach.IsDown(state, Reports, cluster.Members, nowMs - Permits.RenewedMs, nowMs))
        {
            Reports.DownId = state.Primary;
        }

        if (Housekeeping.Next(state, cluster, Reports) is { } kept)
        {
            return LeaderOrder.Propose(state, kept, null);
        }

        // While a successor is named, the old primary is no candidate, so the handover has a time
        // limit.
        int limitMs = state.Phase == EpochPhase.Running ? HandoverLimitMs : state.WithoutLeaderMs;
        if (state.Successor != 0 && nowMs - _stateSinceMs > limitMs)
        {
            return LeaderOrder.Propose(
                state, state with { Successor = 0 }, "the successor has not taken over in time");
        }

        var seen = Observe(state, cluster, nowMs);
        var order = _acceptedLoss?.Next(state, seen, Reports, _stateSinceMs)
            ?? Decide(state, cluster, seen);
        if (order.Proposal is { Phase: EpochPhase.Promoting } appointed
            && LeaderDecision.ResumesAt(appointed, seen) is { } lsn)
        {
            return order with { Proposal = appointed.Resumed(lsn) };
        }

        if (order != default)
        {
            return order;
        }

        return state.OpenEvent != 0 && Headline.WhyNoWrites(this, state, seen) is null
            ? LeaderOrder.Propose(state, EventsOf(cluster, nowMs).Closed(state), null)
            : NextOfRestart(state, seen) is { Proposal: not null } step ? step
            : new LeaderOrder { NextLeader = _placement.Next(state, seen, _stateSinceMs) };
    }

    private LeaderOrder Decide(FailoverState state, ClusterView cluster, LeaderObservations seen)
    {
        long nowMs = seen.NowMs;
        bool isRunning = state.Phase == EpochPhase.Running;
        Faults = isRunning && Reports.Recent(state, state.Primary, nowMs) is not null
            && nowMs - Permits.RenewedMs <= state.FailoverAfterMs
            ? new PrimaryHealth(state, cluster, seen, Reports).Judge(Faults, nowMs - _stateSinceMs)
            : [];
        var remedy = Faults.Find(f => f.Remedy is not null)?.Remedy;
        var action = LeaderDecision.Next(
            state,
            remedy is null ? seen : seen with { Primary = seen.Primary! with { Remedy = remedy } });
        var order = OrderOf(action, state, cluster, nowMs);
        long silentMs = nowMs - Permits.RenewedMs;
        if (isRunning && silentMs > state.FailoverAfterMs
            && Reports.WhyBlocked(state, state.Primary, nowMs) is { } why)
        {
            return PrimaryHealth.StallsAlone(state, Reports, silentMs, nowMs)
                ? order with { Reason = $"{order.Reason}; {why}" }
                : new LeaderOrder(Reason: $"{why}, and {PrimaryHealth.NoneIsBetter}");
        }

        return action == remedy ? order with { Marks = EventMarks.ForHealth } : order;
    }

    private LeaderOrder NextOfRestart(FailoverState state, LeaderObservations seen) =>
        state is { IsSteady: true, Restart: { IsRunning: true } plan }
            ? new RollingRestart(state, plan, seen, Reports).Next(seen.NowMs - _stateSinceMs)
            : default;

    private EventLog EventsOf(ClusterView cluster, long nowMs) => cluster.State is { } state
        ? new EventLog(cluster.UnixMs, SilentMs(state, nowMs), _contact.EndOf(state), Reports)
        : new EventLog(cluster.UnixMs, 0, 0, Reports);

    // How long the primary has been unable to commit. One whose disk hangs still gets permits, so
    // its stall counts too.
    private long? SilentMs(FailoverState state, long nowMs) =>
        _contact.SincePermitMs(nowMs) is { } sinceMs
            ? Math.Max(sinceMs, Reports.Recent(state, state.Primary, nowMs)?.StalledMs ?? 0)
            : null;

    private LeaderOrder OrderOf(
        LeaderAction action, FailoverState state, ClusterView cluster, long nowMs)
    {
        var next = action.Step switch
        {
            LeaderStep.EndEpoch => state.Ended(state.Epoch) with
            {
                Successor = action.Successor == 0 ? state.Successor : action.Successor,
            },
            LeaderStep.HandOver => state with { Successor = action.Successor },
            LeaderStep.Appoint => state.Appointed(state.Epoch, action.Quorum!) with
            {
                Successor = 0,
            },
            LeaderStep.SetQuorum => state.WithQuorum(state.Epoch, action.Quorum!),
            LeaderStep.DropOlderQuorums => state.WithOnly(state.Epoch, action.Quorum!),
            _ => null,
        };
        if (next is not null)
        {
            return LeaderOrder.Propose(
                state, next,
                action.Step == LeaderStep.HandOver
                    ? action.Reason ?? Reports[state.Primary]?.Report.Problem
                    : action.Reason);
        }

        bool mustYield = !_hasYielded && state.Primary == _selfId
            && StallLeftMs(state, cluster, nowMs) is not null;
        _hasYielded |= mustYield;
        return new LeaderOrder(Reason: action.Reason, MustYield: mustYield);
    }

    // How long until the primary is replaced for its disk; null = not within the time of a permit.
    private long? StallLeftMs(FailoverState state, ClusterView cluster, long nowMs) =>
        state.Phase == EpochPhase.Running
            && Reports.Recent(state, state.Primary, nowMs) is { } primary
            && MemberReports.IsStalling(state, primary)
            && PrimaryHealth.StallsAlone(state, Reports, primary.StalledMs, nowMs)
            && LeaderDecision.MayReplacePrimary(state, Observe(state, cluster, nowMs))
            ? state.FailoverAfterMs - primary.StalledMs
            : null;

    internal LeaderObservations Observe(FailoverState state, ClusterView cluster, long nowMs)
    {
        var members = Reports.Observe(state, cluster.Members, nowMs);
        var primary = ObservePrimary(state, nowMs);
        return new LeaderObservations(
            nowMs, Permits.EndMs, members, primary,
            _stateSinceMs + CleanStop.WaitMs(state) + ReportWaitMs,
            state.PausedUntilMs > cluster.UnixMs, _stateSinceMs + ReportWaitAfterRestartMs)
        {
            Witnesses = Reports.Observe(state, cluster.Members, nowMs, areWitnesses: true),
        };
    }

    // A primary that this leader has not heard yet may have a permit from the previous leader.
    //
    // The standbys of a new quorum must reach the primary's WAL end before the older quorums are
    // dropped. That goal is fixed at the primary's first report with the new quorum, because under
    // load they never have all WAL at once. Before that report the quorum does not count as in
    // force.
    private PrimaryObservation ObservePrimary(FailoverState state, long nowMs)
    {
        var report = Reports[state.Primary]?.Report;
        var present = state.Quorums[^1];
        var inForce = report?.InForce?.ToQuorum();
        bool isCurrent = report?.Revision >= state.Revision;
        if (isCurrent && !ReferenceEquals(_measured.Quorum, present) && present.Equals(inForce))
        {
            _measured = (present, report!.EndLsn);
        }

        bool isDrained = report?.IsDrained ?? false;
        return new PrimaryObservation(
            Permits.RenewedMs, ReferenceEquals(_measured.Quorum, present) ? inForce : null,
            isDrained ? report!.EndLsn : _measured.WalEndLsn, report?.IsEnding ?? false, isDrained,
            IsStalled: report?.StalledMs > state.FailoverAfterMs
                && PrimaryHealth.StallsAlone(state, Reports, report.StalledMs, nowMs),
            HasProblem: nowMs >= _nextHandoverMs && report?.Problem is not null,
            IsRestarted: isCurrent && report is { IsOff: false }
                and ({ IsRestarted: true, Priority: > 0 }
                    or { IsRestored: true, Role: ServerRole.Standby }));
    }
}
