// Turns an operator's order into the state to propose, or refuses it.
// Threading: as LeaderState. Failure: PgraftException that says what was not done, and why.
namespace PgRaft.Core.Failover;

/// <summary>Checks orders against what the leader has heard.</summary>
public readonly struct OperatorOrders(
    LeaderState leader, FailoverState state, IReadOnlyList<int> members, long nowMs)
{
    private const string Requested = "as requested";
    private const int SendersOfCopy = 2;

    /// <summary>Whether the primary's commits wait for as many standbys as strict mode promises, or
    /// it has no permit to acknowledge any.</summary>
    public bool IsModeInForce => state.Mode != SyncMode.Strict || nowMs >= leader.Permits.EndMs
        || (leader.Reports[state.Primary]?.Report is { } primary
            && primary.Revision >= state.Revision
            && primary.InForce is { } inForce && QuorumChoice.IsEnough(state, inForce.ToQuorum()));

    /// <summary>Makes another server the primary, without losing a commit.</summary>
    /// <param name="targetId">A standby; 0 = the best one.</param>
    /// <returns>No proposal if that server is the primary.</returns>
    public LeaderOrder SwitchOver(int targetId)
    {
        RequireSteady();
        if (targetId == state.Primary)
        {
            return default;
        }

        if (!leader.Permits.IsGranted(state, nowMs))
        {
            throw new PgraftException(
                StatusCode.WrongState, $"the primary, node {state.Primary}, cannot hand over",
                "It is down, cut off or has restarted.", "pgraft_failover() replaces it.");
        }

        var successor = Successors()
            .FirstOrDefault(m => targetId == 0 ? !m.IsDelayed : m.NodeId == targetId)
            ?? throw RefusalOfShortcoming(targetId) ?? new PgraftException(
                StatusCode.WrongState,
                targetId == 0
                    ? "no standby can take over now"
                    : $"node {targetId} cannot take over now",
                state.Witnesses.Contains(targetId) ? "It is a witness, and has no server."
                : state.Replicas.Contains(targetId) ? "It is a read replica, and is never promoted."
                : members.Contains(targetId)
                    && MemberRows.TroubleOf(leader.Reports, state, targetId, nowMs) is { } trouble
                    ? $"Node {targetId}: {trouble.Text}."
                    : "It must follow the primary, have all of its WAL, and have a "
                        + "\"pgraft.failover_priority\" above 0.",
                "pgraft.cluster shows what each member does.");
        return successor.MissingSlots > 0
            ? throw new PgraftException(
                StatusCode.WrongState, $"node {successor.NodeId} cannot take over now",
                $"It {MemberRows.LacksSlots(successor.MissingSlots)}.",
                "Try again when it has them. To give them up, drop them or run pgraft_failover().")
            : LeaderOrder.Propose(state, state with { Successor = successor.NodeId }, Requested);
    }

    /// <summary>Replaces the primary now. It may be alive, and have more WAL than any other.
    /// </summary>
    /// <returns>No proposal if the epoch has ended already.</returns>
    public LeaderOrder FailOver(bool acceptsLoss)
    {
        int primary = state.Primary;
        var others = leader.Reports.Observe(state, members, nowMs).Where(m => m.NodeId != primary)
            .ToArray();
        var heard = others.Where(IsRecent).ToArray();

        // A recovery may leave only the server that was appointed last. It cannot show that it has
        // the commits of the primary before it, so the loss has to be accepted for it too.
        bool isOnlyOne = acceptsLoss && state.Phase == EpochPhase.Vacant && others.Length == 0;
        if (heard.Length == 0 && !isOnlyOne)
        {
            throw new PgraftException(
                StatusCode.WrongState, "no other server is available to become the primary");
        }

        if (!acceptsLoss)
        {
            CheckNothingIsLost(state, heard);
        }

        // Standbys with more WAL would be rewound first, and strict mode might be left without one.
        int successor = Succession.Rank(
                state, heard.Where(m => m.Priority > 0), m => m.FlushedLsn,
                state.Mode == SyncMode.Strict
                    ? m => !heard.Any(other => other.IsReady && other.FlushedLsn > m.FlushedLsn)
                    : null)
            .FirstOrDefault()?.NodeId ?? 0;
        return state.Phase == EpochPhase.Vacant
            ? default
            : LeaderOrder.Propose(
                state, state.Ended(state.Epoch) with { Successor = successor }, Requested);
    }

    /// <summary>Suspends automatic failover until a Unix time in milliseconds; 0 resumes
    /// it.</summary>
    public LeaderOrder Pause(long untilMs) =>
        LeaderOrder.Propose(state, state with { PausedUntilMs = untilMs }, null);

    /// <summary>Changes what commits wait for, and when a silent primary is replaced. With 0
    /// standbys their number follows the members.</summary>
    public LeaderOrder Configure(
        SyncMode? mode, int? needed, int? failoverAfterMs, long? maxLagBytes)
    {
        var next = state with
        {
            Mode = mode ?? state.Mode,
            NeededStandbys = needed == 0
                ? FailoverState.StandbysFor(members.Count, state.Witnesses.Count)
                : needed ?? state.NeededStandbys,
            AreStandbysAutomatic = needed is null ? state.AreStandbysAutomatic : needed == 0,
            IsFailoverAfterChosen = state.IsFailoverAfterChosen || failoverAfterMs is not null,
            FailoverAfterMs = failoverAfterMs ?? state.FailoverAfterMs,
            MaxLagBytes = maxLagBytes ?? state.MaxLagBytes,
        };
        int servers = members.Count - state.Witnesses.Count;
        if ((mode is not null || needed is not null) && next.Mode == SyncMode.Strict
            && next.NeededStandbys >= servers)
        {
            throw new PgraftException(
                StatusCode.BadArgument,
                $"strict mode cannot wait for {next.NeededStandbys} of {servers - 1} standbys",
                "No commit would ever be acknowledged. Nothing was changed.",
                "Add the servers first, or ask for fewer standbys.");
        }

        return LeaderOrder.Propose(state, next, Requested);
    }

    /// <summary>What a server has to try before <see cref="SetConfig"/>: the settings as they would
    /// be after these changes, and the revision that they are made from.</summary>
    public (long Revision, ClusterSettings Wanted) PlanConfig(
        IReadOnlyList<SettingChange> changes) =>
        (state.Settings.Revision, state.Settings.With(changes));

    /// <summary>Changes settings of all servers, in one proposal.</summary>
    /// <param name="changes">All are made, or none.</param>
    /// <param name="triedRevision">From <see cref="PlanConfig"/>.</param>
    /// <param name="rules">An order of <see cref="Configure"/> that is made with them.</param>
    /// <returns>No proposal if all is so already.</returns>
    public LeaderOrder SetConfig(
        IReadOnlyList<SettingChange> changes, long triedRevision, LeaderOrder rules = default)
    {
        var before = state.Settings;
        var settings = before.With(changes);
        RequireSteady();
        if (ReferenceEquals(settings, before))
        {
            return rules;
        }

        var names = changes
            .Where(c => before.All.FirstOrDefault(s => s.Name == c.Name).Value != c.Value)
            .Select(c => $"{c.Name} is {(c.Value is null ? "no longer set" : "set")}");
        return triedRevision == before.Revision
            ? LeaderOrder.Propose(
                state, (rules.Proposal ?? state) with { Settings = settings },
                $"{string.Join(", ", names)} for the cluster")
            : throw new PgraftException(
                StatusCode.WrongState,
                "no setting was changed, because another change came during the trial start",
                "No server has tried the two together.", "Run the command again.");
    }

    /// <summary>Each server's settings; null = it is silent, or takes no part.</summary>
    public (int NodeId, SettingsState? Settings)[] GetSettings()
    {
        var (reports, present, atMs) = (leader.Reports, state, nowMs);
        return
        [
            .. reports.Observe(state, members, nowMs).Select(m => (
                m.NodeId,
                m.IsLeftAlone || atMs - m.HeardMs > present.FailoverAfterMs
                    ? (SettingsState?)null
                    : reports.SettingsOf(m.NodeId))),
        ];
    }

    /// <summary>Restarts the servers one after another, if the first step can begin now.</summary>
    /// <param name="isForAll">Also those without a pending setting.</param>
    /// <param name="cluster">As the leader sees it.</param>
    /// <param name="isHeld">The switchover waits for <see cref="ReleaseRestart"/>.</param>
    /// <returns>No proposal if that is running already.</returns>
    public LeaderOrder BeginRestart(bool isForAll, ClusterView cluster, bool isHeld = false)
    {
        if (state.Restart is { IsRunning: true } running && (running.IsForAll || !isForAll))
        {
            return default;
        }

        RequireSteady();
        var seen = leader.Observe(state, cluster, nowMs);
        var plan = new RestartPlan { IsRunning = true, IsForAll = isForAll };
        var first = new RollingRestart(state, plan, seen, leader.Reports).Next(0);
        return (state.Restart is { IsRunning: true } ? "another restart is running"
            : seen.IsPaused ? "the cluster is in maintenance"
            : first.Proposal?.Restart!.Failure ?? first.Reason) is [_, ..] obstacle
            ? throw new PgraftException(
                StatusCode.WrongState, $"no server was restarted: {obstacle}", null,
                "See pgraft.cluster and pgraft.config_status, and start the members that are down. "
                    + "A restart by hand may stop writes.")
            : LeaderOrder.Propose(
                state, state with { Restart = plan with { IsHeld = isHeld } }, null);
    }

    /// <summary>Lets a restart continue with its switchover.</summary>
    /// <returns>No proposal if none is held.</returns>
    public LeaderOrder ReleaseRestart() => state.Restart is { IsHeld: true } plan
        ? LeaderOrder.Propose(state, state with { Restart = plan with { IsHeld = false } }, null)
        : default;

    /// <summary>The same as <see cref="GetSettings"/> for the read replicas.</summary>
    public (int NodeId, SettingsState? Settings)[] GetReplicaSettings()
    {
        var (replicas, present, atMs) = (leader.Replicas, state, nowMs);
        return [.. state.Replicas.Select(id => (id, replicas.Recent(present, id, atMs)?.Settings))];
    }

    /// <summary>Lets a node follow as a read replica.</summary>
    /// <param name="nodeId">The replica's node id.</param>
    /// <param name="senders">How many WAL senders and slots the caller's server has.</param>
    /// <returns>No proposal if it is one already.</returns>
    public LeaderOrder AddReplica(int nodeId, int senders)
    {
        if (state.Replicas.Contains(nodeId))
        {
            return default;
        }

        // Replicas must not take the senders that standbys need after a failover, or for a copy.
        int needed = members.Count - state.Witnesses.Count + state.Replicas.Count + SendersOfCopy;
        (string Detail, string? Hint)? obstacle =
            members.Contains(nodeId) || state.Quorums.Any(
                q => q.Primary == nodeId || q.Standbys.Contains(nodeId))
                ? ("It is a member, or commits still depend on it.", "Choose another node id.")
            : state.Replicas.Count == FailoverState.MostReplicas
                ? ($"A cluster has at most {FailoverState.MostReplicas}.", null)
            : senders < needed
                ? ($"All servers then need {needed} WAL senders and slots; this one has {senders}.",
                    "Raise \"max_wal_senders\" and \"max_replication_slots\" first.")
            : null;
        RequireSteady();
        return obstacle is var (detail, hint)
            ? throw new PgraftException(
                StatusCode.WrongState, $"node {nodeId} cannot become a read replica", detail, hint)
            : LeaderOrder.Propose(
                state, state with { Replicas = [.. state.Replicas.Append(nodeId).Order()] }, null);
    }

    /// <summary>Removes a read replica: the leader no longer answers it, and its slot is
    /// dropped.</summary>
    public LeaderOrder RemoveReplica(int nodeId)
    {
        RequireSteady();
        return LeaderOrder.Propose(
            state, state with { Replicas = [.. state.Replicas.Where(id => id != nodeId)] }, null);
    }

    /// <summary>Refuses to remove a primary that could first hand over to a standby.</summary>
    public void CheckIsRemovable(int nodeId)
    {
        long epoch = state.Epoch;
        if (state.Phase == EpochPhase.Running && state.Primary == nodeId
            && leader.Reports.Recent(state, nodeId, nowMs) is
            { Role: ServerRole.Primary, IsOff: false }
            && leader.Reports.Observe(state, members, nowMs).Any(
                m => m.NodeId != nodeId && m.Priority > 0 && m.FollowsEpoch == epoch))
        {
            throw new PgraftException(
                StatusCode.WrongState,
                $"node {nodeId} is the primary",
                "Without it, clients would wait until another server has replaced it.",
                "Switch over first, with \"pgraft switchover\" or pgraft_switchover().");
        }
    }

    private static void CheckNothingIsLost(FailoverState state, MemberObservation[] heard)
    {
        if (!state.IsCoveredBy([.. heard.Where(m => !m.IsRestored).Select(m => m.NodeId)]))
        {
            var missing = state.Quorums.SelectMany(q => q.Standbys).Append(state.Primary)
                .Distinct().Except(heard.Select(m => m.NodeId)).Order();
            throw new PgraftException(
                StatusCode.WrongState,
                "acknowledged commits may exist only on servers that are unavailable",
                $"No report from: node {string.Join(", ", missing)}.",
                "Start one of them. If they are permanently lost, pgraft_failover(true) "
                    + "continues without the last commits.");
        }

        if (!heard.Any(m => LeaderDecision.IsNearEnough(state, m)))
        {
            throw new PgraftException(
                StatusCode.WrongState,
                "the standbys lack more of the primary's WAL than max_lag allows",
                null,
                "Start the server that was the primary. If it is permanently lost, "
                    + "pgraft_failover(true) continues without the last commits.");
        }
    }

    private PgraftException? RefusalOfShortcoming(int targetId) =>
        leader.Reports.Observe(state, members, nowMs)
            .FirstOrDefault(m => !m.WouldServe && (targetId == 0 || m.NodeId == targetId))
            is { } lacking
            ? new(
                StatusCode.WrongState,
                targetId == 0
                    ? "no standby can take over now"
                    : $"node {targetId} cannot take over now",
                $"Node {lacking.NodeId}: {lacking.Shortcoming!.Text}.",
                "Correct that first. pgraft_failover() changes the primary regardless, which is "
                    + "meant for an upgrade of the operating systems, and not for damaged data.")
            : null;

    private void RequireSteady()
    {
        if (!state.IsSteady)
        {
            throw new PgraftException(
                StatusCode.WrongState, "a change of the primary is already in progress");
        }
    }

    private bool IsRecent(MemberObservation member) =>
        leader.Reports.Recent(state, member.NodeId, nowMs) is not null;

    private IEnumerable<MemberObservation> Successors() =>
        LeaderDecision.Successors(state, leader.Reports.Observe(state, members, nowMs));
}
