// A managed cluster in virtual time: the real state machines of leader and members, over a fake
// Raft and fake servers. Tests drive it like a script; the invariants are checked all the while.
// Threading: one thread. Failure: ViolationException, also for what does not happen in time.
using PgRaft.Core.Failover;

namespace PgRaft.Core.Tests.Failover.Simulation;

internal sealed class SimulatedCluster
{
    private const int LimitMs = 120_000;

    private readonly Node[] _machines;
    private readonly List<string>? _trace;
    private Node[] _nodes;
    private int _number;

    /// <summary>Returns when all follow node 1, with these rules; zones have a letter
    /// for each node.</summary>
    public SimulatedCluster(
        int seed, int size = 3, SyncMode mode = SyncMode.Sync, int standbys = 1,
        int failoverAfterMs = 3000, List<string>? trace = null, string? zones = null,
        bool hasWitness = false)
    {
        (Clock, _trace) = (new Clock(seed), trace);
        (Raft, Invariants) = (new FakeRaft(this), new Invariants(this));
        Ids = [.. Enumerable.Range(1, size)];
        _nodes = _machines =
            [.. Ids.Select(id => new Node(this, id) { IsWitness = hasWitness && id == size })];
        Array.ForEach(_nodes, n => n.Zone = zones?[n.Id - 1].ToString());
        StartAll();
        Tick();
        Settle();

        // Longer permits than the new rules allow have to end first.
        MakeLeader(Raft.Leader?.Node ?? this[size]);
        Raft.Leader!.Machine!.Permits.LimitMs =
            Math.Min(Permits.LongestMs, failoverAfterMs * 3 / 4);
        Run(Permits.LongestMs);
        Configure(mode, standbys, failoverAfterMs);
        Raft.Leader.Machine.Permits.LimitMs = Permits.LongestMs;
        Settle();
    }

    public Clock Clock { get; }

    public FakeRaft Raft { get; }

    public Invariants Invariants { get; }

    public int[] Ids { get; private set; }

    public IReadOnlyList<Node> Nodes => _nodes;

    /// <summary>They are not among the nodes.</summary>
    public List<Node> Replicas { get; } = [];

    public FailoverState? State => Raft.State;

    public Node Primary => this[State!.Primary];

    public FakeWal Archive { get; set; } = FakeWal.First;

    /// <summary>The history files that the archive has, or gets when it works again.</summary>
    public Dictionary<(ulong SystemId, int Number), Timeline> ArchivedTimelines { get; } = [];

    /// <summary>The last of an earlier generation, which standbys find in the background.</summary>
    public int ForeignTimeline { get; set; }

    public bool DoesArchiveHang { get; set; }

    /// <summary>How many of a hundred orders and messages take up to a second.</summary>
    public int SlowPercent { get; set; }

    /// <summary>In how many of a hundred ticks a stream from a silent host is reset.</summary>
    public int ResetPercent { get; set; } = 2;

    /// <summary>How many of a hundred promotions take seconds.</summary>
    public int SlowPromotionPercent { get; set; } = 3;

    /// <summary>Turns that are due at once come so late at least: most of them find nothing.
    /// </summary>
    public int LeastPauseMs { get; set; } = MemberState.BusyPauseMs;

    public bool IsTracing => _trace is not null;

    public Node this[int id] =>
        id <= _machines.Length ? _machines[id - 1] : Replicas[id - _machines.Length - 1];

    /// <summary>The other machines take no part from now on, so they must be off.</summary>
    public void SetMembers(params Node[] members) =>
        (_nodes, Ids) = (members, [.. members.Select(n => n.Id).Order()]);

    public Node AddReplica(string? zone = null)
    {
        var node = new Node(this, _machines.Length + Replicas.Count + 1) { IsReplica = true };
        Replicas.Add(node);
        node.Zone = zone;
        node.Start();
        Order(o => o.AddReplica(node.Id, senders: 10));
        return node;
    }

    public int NextNumber() => ++_number;

    public int Delay() => SlowPercent > 0 && Clock.Chance(SlowPercent)
        ? Clock.Between(0, 900)
        : Clock.Between(0, 3);

    public static bool CanReach(Node from, Node to) => from.Side == to.Side && from.IsOn && to.IsOn
        && !from.IsFrozen && !to.IsFrozen;

    public void Trace(string line) => _trace?.Add($"{Clock.NowMs}: {line}");

    public void Run(int durationMs) => Clock.Run(durationMs);

    public void Until(string what, Func<bool> holds)
    {
        if (!Clock.Run(LimitMs, holds))
        {
            var members = _nodes.Select(n => $"node {n.Id}: {n.Member?.Phase} {n.Member?.Reason}");
            throw new ViolationException(
                $"never: {what}; leader: {Raft.Leader?.Machine?.Waiting ?? Raft.Refusal}; "
                + string.Join("; ", members));
        }
    }

    public void UntilItWrites()
    {
        long commits = Invariants.Commits;
        Until("a commit is acknowledged", () => Invariants.Commits > commits);
    }

    public bool WritesWithin(int durationMs)
    {
        long commits = Invariants.Commits;
        return Clock.Run(durationMs, () => Invariants.Commits > commits);
    }

    /// <summary>Until all machines that are on follow one primary, which could be replaced.
    /// </summary>
    public void Settle()
    {
        Until("all follow one primary", IsSettled);
        UntilItWrites();
    }

    public void Order(Func<OperatorOrders, LeaderOrder> order) =>
        Until("the order is taken", () => Raft.Order(order));

    /// <summary>As pgraft_configure_failover: clients count on it from its return.</summary>
    public void Configure(SyncMode mode, int standbys, int? failoverAfterMs = null)
    {
        Invariants.PromisedCopies = 0;
        Order(o => o.Configure(mode, standbys, failoverAfterMs, null));
        bool isInForce = false;
        Until("the mode is in force", () => Raft.Order(o =>
        {
            isInForce = o.IsModeInForce;
            return default;
        }) && isInForce);
        Invariants.PromisedCopies = mode == SyncMode.Strict ? State!.NeededStandbys : 0;
    }

    public void Pause(int durationMs) => Order(o => o.Pause(Clock.NowMs + durationMs));

    public void KillAll() => Array.ForEach(_nodes, n => n.Kill());

    public void StartAll() => Array.ForEach(_nodes, n => n.Start());

    /// <summary>As pgraft_failover(true).</summary>
    public void FailOverWithLoss() => Until("the order is taken", TryFailOverWithLoss);

    public bool TryFailOverWithLoss()
    {
        if (!Raft.Order(o => o.FailOver(acceptsLoss: true)))
        {
            return false;
        }

        Raft.Leader!.Machine!.OnForcedFailover(
            State!, acceptsLoss: true, FakeRaft.Caller, Raft.Leader.NowMs);
        Invariants.OnLossAccepted();
        return true;
    }

    public void MakeLeader(Node node)
    {
        Raft.Favourite = node;
        Raft.Depose(1);
        Until("it leads", () => Raft.Leader?.Machine is not null);
        Raft.Chosen = Raft.Leader;
        Run(MemberState.UsualPauseMs * 2);
    }

    /// <summary>As pgraft.cluster shows it.</summary>
    public DatabaseRow Row(int id) =>
        MemberRows.Of(Raft.Leader!.Machine!, State!, id, Raft.Leader.NowMs);

    private bool IsSettled()
    {
        if (State is not { Phase: EpochPhase.Running, Successor: 0, Quorums: [var quorum] }
            || State.OpenEvent != 0
            || !Primary.Server.Permit.Allows(Primary.NowMs) || Raft.Leader?.Machine is null)
        {
            return false;
        }

        int standbys = 0;
        foreach (var node in _nodes)
        {
            if (node != Primary && node is { IsOn: true, IsWitness: false })
            {
                standbys += node.Priority > 0 && !node.Server.IsDelayed
                    && (node.Zone is null || node.Zone != Primary.Zone) ? 1 : 0;
                if (!node.Server.Follows(Primary.Server) || node.Server.IsRestored)
                {
                    return false;
                }
            }
        }

        return State.Mode == SyncMode.Async || quorum.Standbys.Count >= standbys;
    }

    private void Tick()
    {
        foreach (var node in _nodes)
        {
            if (!node.IsFrozen)
            {
                node.Server.Tick();
            }
        }

        Replicas.FindAll(r => !r.IsFrozen).ForEach(r => r.Server.Tick());
        Raft.Tick();
        Clock.After(Clock.Between(20, 80), Tick);
    }
}
