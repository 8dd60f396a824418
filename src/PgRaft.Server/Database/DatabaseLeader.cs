// The loop that runs LeaderState while this node leads: it gives it the members' reports and the
// time, and proposes what it orders. It decides nothing.
//
// Threading: members ask at any time; the state machine is under a lock. Failure: PgraftException
// for whoever asks; a proposal that does not go through is logged if that lasts.
using Microsoft.Extensions.Logging;

using PgRaft.Consensus;
using PgRaft.Core;
using PgRaft.Core.Commands;
using PgRaft.Core.Failover;
using PgRaft.Server.Logging;
using PgRaft.Server.Requests;

namespace PgRaft.Server.Database;

internal sealed class DatabaseLeader(
    IRaftNode node, StateMachine state, ILogger logger, ReplicaLink? replica = null)
    : IAsyncDisposable
{
    // What the database survives is worked out at most so often.
    private const int StatusMs = 200;
    private const int AskLimitMs = 1000;

    private readonly CancellationTokenSource _stopping = new();
    private readonly Lock _gate = new();
    private readonly PrimaryContact _contact = new();
    private readonly RepeatedError _error = new(logger);
    private readonly Alarm _alarm = new();
    private LeaderState? _leader;
    private long _term;
    private (FailoverState State, long AtMs, DatabaseStatus Value)? _status;
    private long _chosenTerm;
    private volatile Task _yielding = Task.CompletedTask;
    private Task _deciding = Task.CompletedTask;

    public static long NowMs =>
        TimeProvider.System.GetTimestamp() / (TimeProvider.System.TimestampFrequency / 1000);

    /// <summary>As far as this node has applied the log; null = replication is not managed.
    /// </summary>
    public FailoverState? State => replica is null ? state.Failover : replica.State;

    /// <summary>What this node is. A read replica never leads.</summary>
    public MemberKind Kind => replica is null ? MemberKind.Voter : MemberKind.Replica;

    public bool IsReplica => Kind == MemberKind.Replica;

    /// <summary>The build that this node runs, which each of its reports names.</summary>
    public string? Build { get; init; }

    /// <summary>Whether "pgraft.manage_replication" is on for this node.</summary>
    public Func<bool> IsSwitchedOn { get; init; } = () => false;

    public async ValueTask DisposeAsync()
    {
        await _stopping.CancelAsync().ConfigureAwait(false);
        await _deciding.ConfigureAwait(false);
        _stopping.Dispose();
        _alarm.Dispose();
    }

    /// <summary>The state, if there is one.</summary>
    public FailoverState RequireManaged()
    {
        // The log is looked at before the state, because it may be applied between the two.
        bool mayBeInLog = State is null && IsSwitchedOn()
            && node.Status is var log && log.AppliedIndex < log.LastIndex;
        return State ?? throw (IsReplica ? Unanswered() : mayBeInLog ? Unapplied() : Unmanaged());
    }

    /// <summary>The same for a request that only a member can bring to the leader.</summary>
    public void RequireManagedMember()
    {
        RequireManaged();
        if (IsReplica)
        {
            throw ClusterErrors.OnReplica();
        }
    }

    /// <summary>An operator moves leadership away from this node. The next leader keeps it, also if
    /// it is the primary.</summary>
    public async Task TransferAsync(int targetId, CancellationToken token)
    {
        Volatile.Write(ref _chosenTerm, node.Status.Term + 1);
        try
        {
            await node.TransferLeadershipAsync(targetId, token).ConfigureAwait(false);
        }
        catch (PgraftException e) when (e.Code != StatusCode.OutcomeUnknown)
        {
            Volatile.Write(ref _chosenTerm, 0);
            throw;
        }
    }

    /// <summary>Returns when this node is not handing leadership over unasked, which would refuse
    /// an operator's change.</summary>
    /// <exception cref="PgraftException">It has done so meanwhile.</exception>
    public async ValueTask AwaitPlacementAsync()
    {
        await _yielding.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        if (node.Status.Role != NodeRole.Leader)
        {
            throw new PgraftException(StatusCode.NotLeader, "another member leads now");
        }
    }

    /// <summary>Tells the leader what this member's server is like, whichever node that is.
    /// </summary>
    public async ValueTask<DatabaseAnswer> AskAsync(DatabaseReport report, CancellationToken token)
    {
        report = report with { Build = Build };
        if (replica is not null)
        {
            return await replica.AskAsync(report, token).ConfigureAwait(false);
        }

        using var limit = CancellationTokenSource.CreateLinkedTokenSource(token);
        limit.CancelAfter(AskLimitMs);
        if (node.Status.Role == NodeRole.Leader)
        {
            return await AnswerAsync(report, limit.Token).ConfigureAwait(false);
        }

        if (node.Status.Term == Volatile.Read(ref _chosenTerm))
        {
            report = report with { HasChosenLeader = true };
        }

        var answer = await ReportExchange.SendAsync(node, report, limit.Token)
            .ConfigureAwait(false);
        lock (_gate)
        {
            _contact.OnAnswer(answer, node.LeaderId, state.Failover, NowMs);
        }

        return answer;
    }

    /// <summary>Answers a member, on the leader.</summary>
    /// <exception cref="PgraftException">This node does not lead, or no majority says so.
    /// </exception>
    public async ValueTask<DatabaseAnswer> AnswerAsync(
        DatabaseReport report, CancellationToken token)
    {
        long term = node.Status.Term;
        if (report.Role == ServerRole.Primary)
        {
            // Since the question, as the server counts its permit from there.
            await node.ReadBarrierAsync(token).ConfigureAwait(false);
        }

        var answer = Use(
            (leader, view) => ForPeople(leader.OnReport(report, view, NowMs), leader, view),
            term);
        _alarm.Ring();
        return answer;
    }

    /// <summary>Answers a read replica, in a state; no answer = the node is none.</summary>
    public (FailoverState? State, DatabaseAnswer? Answer) AnswerReplica(DatabaseReport report) =>
        Use((leader, cluster) => (
            cluster.State,
            leader.OnReplicaReport(report, cluster, NowMs) is { } answer
                ? ForPeople(answer, leader, cluster)
                : null));

    /// <summary>All servers' databases, as they have been heard lately.</summary>
    public IReadOnlyList<DatabaseRow> GetRows()
    {
        RequireManaged();
        return Use<DatabaseRow[]>((leader, cluster) =>
        [
            .. RowsOf(leader, cluster),
            .. MemberRows.OfReplicas(leader, cluster.State!, NowMs) ?? [],
        ]);
    }

    /// <summary>Refuses to remove a primary that a standby could replace in order.</summary>
    public void CheckIsRemovable(int nodeId)
    {
        if (state.Failover is { } failover)
        {
            Use((leader, cluster) =>
            {
                new OperatorOrders(leader, failover, cluster.Members, NowMs)
                    .CheckIsRemovable(nodeId);
                return true;
            });
        }
    }

    /// <summary>Calls the state machine of a term; by default, of the present one.</summary>
    /// <exception cref="PgraftException">This node does not lead it, or has not applied the entries
    /// of earlier terms.</exception>
    public T Use<T>(Func<LeaderState, ClusterView, T> call, long? term = null)
    {
        lock (_gate)
        {
            var status = node.Status;
            term ??= status.Term;
            if (status.Role != NodeRole.Leader || status.Term != term || state.AppliedTerm != term)
            {
                throw new PgraftException(StatusCode.NotLeader, "this node does not lead");
            }

            if (_leader is null || _term != term)
            {
                _leader = new LeaderState(node.LeaderId, _contact, state.Failover, NowMs);
                _term = status.Term;
            }

            if (_deciding.IsCompleted && !_stopping.IsCancellationRequested)
            {
                _deciding = Task.Run(() => DecideWhileLeadingAsync(status.Term));
            }

            return call(_leader, new ClusterView(
                state.Failover, [.. node.GetMembers().Select(m => m.Address.NodeId)],
                node.DataVersion, TimeProvider.System.GetUtcNow().ToUnixTimeMilliseconds()));
        }
    }

    /// <summary>Executes the order that is due, if there is one.</summary>
    public async Task DecideAsync(long term)
    {
        var (before, order) = Use(
            (leader, cluster) => (cluster.State, leader.Step(cluster, NowMs)), term);
        if (order.Proposal is not null)
        {
            await ProposeAsync(before, order).ConfigureAwait(false);
        }
        else if (order.MustYield)
        {
            await YieldAsync(0).ConfigureAwait(false);
        }
        else if (order.NextLeader != 0)
        {
            logger.LeadsElsewhere(order.NextLeader);
            await (_yielding = YieldAsync(order.NextLeader)).ConfigureAwait(false);
        }
        else if (order.Reason is { } reason)
        {
            _error.Log(reason);
        }
        else
        {
            _error.End();
        }
    }

    /// <summary>Proposes a state that follows another.</summary>
    /// <returns>False if that was not the present one any more, or the outcome is not known.
    /// </returns>
    public async Task<bool> ProposeAsync(FailoverState? before, LeaderOrder order)
    {
        try
        {
            var proposal = await node
                .ProposeAsync(
                    CommandEncoder.Failover(order.Proposal!, node.DataVersion), 0, _stopping.Token)
                .ConfigureAwait(false);
            _error.End();
            if (proposal.Result.Matched)
            {
                FailoverLog.Write(logger, before, order.Proposal!, order.Reason ?? "");
                _ = AnnounceAsync();
            }

            return proposal.Result.Matched;
        }
        catch (PgraftException e)
        {
            _error.Log(ErrorText.Of(e));
            return false;
        }
    }

    private static PgraftException Unanswered() => new(
        StatusCode.WrongState, "no leader has answered this read replica yet", null,
        "It needs \"pgraft.manage_replication\", and pgraft_add_replica() on a member. Its log "
            + "has the reason.");

    private static PgraftException Unapplied() => new(
        StatusCode.WrongState, "this member does not know the state of the database yet",
        "After a start, a member applies its log only when a leader has confirmed it.",
        "Try again, or ask another member. If this lasts, see pgraft.health.");

    private PgraftException Unmanaged() => new(
        StatusCode.WrongState,
        "replication is not managed",
        node.Status.Role == NodeRole.Leader && _leader?.Waiting is { } reason
            ? $"Management has not begun: {reason}."
            : null,
        "Switch on \"pgraft.manage_replication\" for every member, and reload their "
            + "configuration.");

    private static DatabaseRow[] RowsOf(LeaderState leader, ClusterView cluster) =>
        [.. cluster.Members.Select(id => MemberRows.Of(leader, cluster.State!, id, NowMs))];

    private DatabaseAnswer ForPeople(
        DatabaseAnswer answer, LeaderState leader, ClusterView cluster) =>
        cluster.State is null ? answer : answer with
        {
            Members = RowsOf(leader, cluster),
            Replicas = MemberRows.OfReplicas(leader, cluster.State, NowMs),
            Status = StatusOf(leader, cluster),
            GenerationId = node.GenerationId,
        };

    private DatabaseStatus StatusOf(LeaderState leader, ClusterView cluster)
    {
        if (_status is not { Value.TakesWrites: true } last || NowMs - last.AtMs > StatusMs
            || !ReferenceEquals(last.State, cluster.State))
        {
            _status = (cluster.State!, NowMs, leader.GetStatus(cluster.State!, cluster, NowMs));
        }

        return _status.Value.Value;
    }

    // Followers learn of a commit with the next message. A failover has three, and each would wait
    // for a heartbeat.
    private async Task AnnounceAsync()
    {
        try
        {
            await node.ReadBarrierAsync(_stopping.Token).ConfigureAwait(false);
        }
        catch (Exception e) when (e is PgraftException or OperationCanceledException)
        {
            // The next leader tells them.
        }
    }

    private int PauseMs()
    {
        lock (_gate)
        {
            return _leader!.PauseMs(NowMs);
        }
    }

    private async Task DecideWhileLeadingAsync(long term)
    {
        while (!_stopping.IsCancellationRequested
            && node.Status is { Role: NodeRole.Leader } status && status.Term == term)
        {
            try
            {
                await _alarm.WaitAsync(PauseMs(), _stopping.Token).ConfigureAwait(false);
                await DecideAsync(term).ConfigureAwait(false);
            }
            catch (OperationCanceledException)
            {
                // The node stops, or leadership was not given up in time.
            }
            catch (Exception e) when (e is not OutOfMemoryException)
            {
                // The next try may go through; without any the database would stay as it is.
                _error.Log(ErrorText.Of(e));
            }
        }
    }

    // With a disk that hangs this node cannot store the next term, and never sees who leads it. If
    // leadership stays here, the failover is only slower.
    private async Task YieldAsync(int targetId)
    {
        using var limit = CancellationTokenSource.CreateLinkedTokenSource(_stopping.Token);
        limit.CancelAfter(Permits.LongestMs);
        try
        {
            await (targetId == 0
                ? node.YieldLeadershipAsync(limit.Token)
                : node.TransferLeadershipAsync(targetId, limit.Token)).ConfigureAwait(false);
        }
        catch (PgraftException)
        {
            // The others are no majority, or their leader is not known here.
        }
    }
}
