// Raft as the failover sees it: one order of states, leaders that need a majority to commit or to
// confirm themselves, followers that apply late, and former leaders that do not know it yet. Each
// leader runs the real LeaderState, as DatabaseLeader does.
// Threading: one thread. Failure: ViolationException for a state that cannot be stored.
using PgRaft.Core.Failover;

namespace PgRaft.Core.Tests.Failover.Simulation;

/// <summary>A node in the term that it won.</summary>
internal sealed class FakeLeader(Node node)
{
    public Node Node => node;

    public long NowMs => node.NowMs;

    public MemberState Worker { get; } = node.Member!;

    /// <summary>Null until the first member has reported.</summary>
    public LeaderState? Machine { get; set; }

    public bool IsProposing { get; set; }

    public bool BelievesItLeads => node.Member == Worker && node.Leader == this;
}

internal sealed class FakeRaft(SimulatedCluster cluster)
{
    public const string Caller = "admin on node 9";

    private const int AskLimitMs = 1000;

    private readonly Clock _clock = cluster.Clock;
    private readonly List<FailoverState?> _log = [null];
    private long _electionAtMs;
    private Node? _unwilling;

    public FailoverState? State => _log[^1];

    public FakeLeader? Leader { get; private set; }

    /// <summary>Whom the next election prefers.</summary>
    public Node? Favourite { get; set; }

    /// <summary>Of the last order that was not taken.</summary>
    public string? Refusal { get; private set; }

    /// <summary>Epochs that have had a primary, after the first.</summary>
    public int Failovers { get; private set; }

    /// <summary>The leader that an operator has chosen.</summary>
    public FakeLeader? Chosen { get; set; }

    public bool IsChosenBy(Node node) => Chosen is not null && node.Leader == Chosen;

    public FailoverState? OldState() => _log[Math.Max(0, _log.Count - _clock.Between(1, 6))];

    /// <summary>As a recovery or a restore: the log begins again with this state.</summary>
    public void BeginWith(FailoverState state)
    {
        _log.Clear();
        _log.Add(state);
        Depose(1);
    }

    /// <summary>There is no leader for at least so long.</summary>
    public void Depose(int forMs)
    {
        if (Leader?.BelievesItLeads == true)
        {
            Leader.Node.Leader = null;
        }

        (Leader, _electionAtMs) = (null, _clock.NowMs + forMs);
    }

    /// <summary>All that can hear the leader do so now.</summary>
    public void ReachAll() => Replicate(Leader!, percent: 100);

    public void Tick()
    {
        if (Leader is not null && Leader.BelievesItLeads && HasMajority(Leader.Node))
        {
            _electionAtMs = 0;
            Replicate(Leader);
            Decide(Leader);
        }
        else if (_electionAtMs == 0)
        {
            _electionAtMs = _clock.NowMs + _clock.Between(100, 1500);
        }
        else if (_clock.NowMs >= _electionAtMs)
        {
            Elect();
        }
    }

    /// <summary>Calls back on the asking machine, with null if there is no answer.</summary>
    public void Ask(Node node, DatabaseReport report, Action<DatabaseAnswer?, Node?> done)
    {
        var leader = node.IsReplica ? Leader : node.Leader;
        if (leader is null || !SimulatedCluster.CanReach(node, leader.Node))
        {
            node.After(leader is null ? 0 : AskLimitMs, () => done(null, null));
            return;
        }

        int thereMs = cluster.Delay();
        int backMs = cluster.Delay();
        if (node.IsReplica)
        {
            _clock.After(thereMs, () => AnswerReplica(node, leader, report, backMs, done));
            return;
        }

        _clock.After(thereMs, () =>
        {
            bool isAnswered = leader.BelievesItLeads && !leader.Node.IsFrozen
                && (report.Role != ServerRole.Primary || IsConfirmed(leader));
            var answer = isAnswered
                ? MachineOf(leader).OnReport(report, ViewOf(leader), leader.NowMs)
                : null;

            // The status is costly, and only a server with unarchived WAL decides by it.
            if (answer is not null && node.Server.Unarchived > 0
                && ViewOf(leader) is { State: { } state } view)
            {
                var status = MachineOf(leader).GetStatus(state, view, leader.NowMs);
                answer = answer with { Status = status };
            }

            node.After(backMs, () => done(answer, leader.Node));
        });
    }

    /// <summary>As an operator's request does; false if there is no leader, or it refuses.
    /// </summary>
    public bool Order(Func<OperatorOrders, LeaderOrder> order)
    {
        if (Leader is not { Machine: { } machine } || !IsConfirmed(Leader) || State is null)
        {
            return false;
        }

        try
        {
            var given = order(new OperatorOrders(machine, State, cluster.Ids, Leader.NowMs));
            Commit(machine.Recorded(
                given with { OrderedBy = Caller }, ViewOf(Leader) with { State = State },
                Leader.NowMs));
            return true;
        }
        catch (PgraftException e)
        {
            Refusal = e.Message;
            return false;
        }
    }

    public bool Survives(int[] lost) => SurvivalCheck.Survives(
        State!, Leader!.Machine!.Observe(State!, ViewOf(Leader), Leader.NowMs), lost);

    public DatabaseStatus GetStatus() =>
        Leader!.Machine!.GetStatus(Leader.Node.State!, ViewOf(Leader), Leader.NowMs);

    private void AnswerReplica(
        Node node, FakeLeader leader, DatabaseReport report, int backMs,
        Action<DatabaseAnswer?, Node?> done)
    {
        var (state, worker) = (leader.Node.State, node.Member);
        var answer = IsConfirmed(leader)
            && MachineOf(leader).OnReplicaReport(report, ViewOf(leader), leader.NowMs) is { } given
            ? given with
            {
                Members =
                [
                    .. cluster.Ids.Select(
                        id => MemberRows.Of(leader.Machine!, state!, id, leader.NowMs)),
                ],
            }
            : null;
        node.After(backMs, () =>
        {
            node.State = answer is null || node.Member != worker ? node.State : state;
            done(answer, leader.Node);
        });
    }

    private bool IsConfirmed(FakeLeader leader) =>
        leader == Leader && leader.BelievesItLeads && HasMajority(leader.Node);

    private bool HasMajority(Node node)
    {
        int votes = 0;
        foreach (var other in cluster.Nodes)
        {
            votes += other.Member is not null && SimulatedCluster.CanReach(node, other) ? 1 : 0;
        }

        return node.Member is not null && votes * 2 > cluster.Nodes.Count;
    }

    private void Elect()
    {
        var able = cluster.Nodes.Where(n => n != _unwilling && HasMajority(n)).ToArray();
        _unwilling = null;
        if (able.Length > 0)
        {
            var node = Favourite is not null && able.Contains(Favourite)
                ? Favourite
                : _clock.OneOf(able);
            (Leader, Favourite) = (new FakeLeader(node), null);
            cluster.Trace($"node {node.Id} leads");
            ReachAll();
        }
    }

    private void Replicate(FakeLeader leader, int percent = 70)
    {
        foreach (var node in cluster.Nodes)
        {
            if ((node.Leader != leader || !ReferenceEquals(node.State, State))
                && node.Member is not null && SimulatedCluster.CanReach(leader.Node, node)
                && (node == leader.Node || _clock.Chance(percent)))
            {
                // A new worker may hear of the leader before it has applied the log.
                node.State = node.Leader is null && node != leader.Node && _clock.Chance(30)
                    ? node.State
                    : State;
                node.Leader = leader;
                node.Wake();
            }
        }
    }

    private static LeaderState MachineOf(FakeLeader leader) => leader.Machine ??=
        new LeaderState(leader.Node.Id, leader.Node.Contact, leader.Node.State, leader.NowMs);

    private ClusterView ViewOf(FakeLeader leader) =>
        new(leader.Node.State, cluster.Ids, DataVersions.Newest, _clock.NowMs);

    private void Decide(FakeLeader leader)
    {
        if (leader.Machine is null || leader.IsProposing)
        {
            return;
        }

        var order = leader.Machine.Step(ViewOf(leader), leader.NowMs);
        if (order.MustYield)
        {
            _unwilling = leader.Node;
            Depose(1);
        }
        else if (order.NextLeader != 0)
        {
            Favourite = cluster[order.NextLeader];
            Depose(1);
        }
        else if (order.Proposal is not null)
        {
            leader.IsProposing = true;
            _clock.After(cluster.Delay(), () =>
            {
                leader.IsProposing = false;
                if (IsConfirmed(leader))
                {
                    Commit(order);
                }
            });
        }
    }

    private void Commit(LeaderOrder order)
    {
        if (order.Proposal?.Revision != (State?.Revision ?? 0) + 1)
        {
            return;
        }

        Invariants.Require(
            FailoverStateFormat.TryDecode(FailoverStateFormat.Encode(order.Proposal), out var next),
            "a state cannot be stored");
        Invariants.Require(
            !(next!.History.Newest.Number < State?.History.Newest.Number),
            "a primary continues a timeline beside a later one");
        Failovers += State?.Phase == EpochPhase.Promoting && next.Phase == EpochPhase.Running
            ? 1
            : 0;
        _log.Add(next);
        if (cluster.IsTracing)
        {
            var quorums = next.Quorums.Select(
                q => $"{q.Primary}+{q.Needed}({string.Join(',', q.Standbys)})");
            cluster.Trace(
                $"epoch {next.Epoch} {next.Phase}, primary {next.Primary}, successor "
                + $"{next.Successor}, {string.Join(' ', quorums)}: {order.Reason}");
        }

        Replicate(Leader!);
    }
}
