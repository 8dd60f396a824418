// One machine: a fake PostgreSQL, and a worker that runs the real MemberState as DatabaseMember
// does. Every order and every message may take time, and the worker may end between any two.
// Threading: one thread. Failure: ViolationException.
using PgRaft.Core.Failover;

namespace PgRaft.Core.Tests.Failover.Simulation;

internal sealed class Node
{
    private const int MostOrders = 50;
    private const int ListMs = 1000;

    private readonly SimulatedCluster _cluster;
    private readonly Clock _clock;
    private readonly List<Action> _deferred = [];
    private UpstreamChecks _checks;
    private long _nextListMs;
    private long _missedMs;
    private long? _stoppedAtMs;
    private int _pause;
    private bool _isPausing;
    private bool _isWoken;
    private bool _wasReceiving;

    public Node(SimulatedCluster cluster, int id)
    {
        (_cluster, _clock, Id) = (cluster, cluster.Clock, id);
        _checks = new UpstreamChecks(id);
        Server = new FakePostgres(cluster, this);
        Hardware = new FakeHardware(_clock, this);
    }

    public int Id { get; }

    /// <summary>This machine's monotonic clock.</summary>
    public long NowMs => _stoppedAtMs ?? _clock.NowMs - _missedMs;

    /// <summary>The same clock when it last stopped; 0 = it never has.</summary>
    public long LastStopMs { get; private set; }

    public FakePostgres Server { get; }

    public FakeHardware Hardware { get; }

    /// <summary>Its server never starts.</summary>
    public bool IsWitness { get; init; }

    /// <summary>It is outside Raft, and gets the state with the leader's answer.</summary>
    public bool IsReplica { get; set; }

    public int Priority { get; set; } = 1;

    public string? Zone { get; set; }

    public MemberRecord? Record { get; set; }

    /// <summary>What its node has met; the end of the worker forgets it.</summary>
    public NewerGeneration? Met { get; set; }

    public long Generation { get; set; }

    /// <summary>The newest epoch in which it has told a leader that it left the ones before.
    /// </summary>
    public long PromisedEpoch { get; private set; }

    /// <summary>Null while no worker runs.</summary>
    public MemberState? Member { get; private set; }

    public PrimaryContact Contact { get; private set; } = new();

    /// <summary>As far as its worker has applied the log.</summary>
    public FailoverState? State { get; set; }

    /// <summary>Whom it takes for the leader, perhaps wrongly.</summary>
    public FakeLeader? Leader { get; set; }

    /// <summary>As with a name server that does not answer: the old results stay.</summary>
    public bool DoChecksHang { get; set; }

    /// <summary>Several in a row: with one more, a primary may be told to hand over.</summary>
    public bool HasUnansweredChecks =>
        _checks.Results?.Any(c => c is { Reach: Reach.None, Times: > 1 }) ?? false;

    public bool IsOn { get; private set; }

    public bool IsFrozen { get; private set; }

    /// <summary>Only machines on the same side reach each other.</summary>
    public int Side { get; set; }

    public void Start()
    {
        if (!IsOn)
        {
            IsOn = true;
            (IsWitness ? (Action)StartWorker : Server.Start)();
        }
    }

    public void Kill()
    {
        IsOn = false;
        Server.Stop();
        Thaw();
    }

    /// <summary>As pg_ctl stop.</summary>
    public void Stop()
    {
        const int LimitMs = 2000;
        Server.IsEnding = Server.IsShuttingDown = true;
        Wake();
        _clock.Run(LimitMs, () => Member?.IsAwaited(State) != true);
        Server.ShutDown();
        Kill();
    }

    /// <summary>If the clock does not stop, the machine sees it jump when it thaws.</summary>
    public void Freeze(bool stopsClock = false)
    {
        IsFrozen = true;
        if (stopsClock)
        {
            _stoppedAtMs = LastStopMs = NowMs;
        }
    }

    public void Thaw()
    {
        (_missedMs, _stoppedAtMs) = (_clock.NowMs - NowMs, null);
        IsFrozen = false;
        _deferred.ForEach(action => After(0, action));
        _deferred.Clear();
    }

    /// <summary>A new worker begins with a snapshot of the replicated state, which may be old.
    /// </summary>
    public void StartWorker()
    {
        if (Member is null && (IsWitness ? IsOn : Server.Role is not null))
        {
            var member = Member =
                new MemberState(Id, IsReplica ? MemberKind.Replica : MemberKind.Voter);
            _checks = new UpstreamChecks(Id);
            (Contact, State) = (new PrimaryContact(), IsReplica ? null : _cluster.Raft.OldState());
            Later(member, _clock.Between(10, 200), () => Step(member, State, 0));
        }
    }

    public void StopWorker() => (Member, Leader, _isPausing, Met) = (null, null, false, null);

    /// <summary>As with a member that was removed, and is added with an empty data_dir.</summary>
    public void ForgetRecord() => (Record, PromisedEpoch) = (null, 0);

    public void Save(MemberRecord record)
    {
        Invariants.OnRecord(this, record);
        Record = record;
    }

    /// <summary>On this machine: not while it is frozen.</summary>
    public void After(long delayMs, Action action) => _clock.After(delayMs, () =>
    {
        if (IsFrozen)
        {
            _deferred.Add(action);
        }
        else
        {
            action();
        }
    });

    public void Wake()
    {
        _isWoken = true;
        if (_isPausing)
        {
            Pause(Member!, 0);
        }
    }

    private static string? Describe(MemberOrder order) => order switch
    {
        MemberOrder.Save(var r) =>
            $"epoch {r.Epoch}, report {r.ReportedEpoch}:{r.ReportedLsn}, restart {r.RestartedLsn}",
        MemberOrder.SetRole(var role) => $"role {role.Epoch}:{role.Upstream}",
        MemberOrder.Restart restart => $"restart ({restart.How})",
        MemberOrder.SetPermit or MemberOrder.SetTokens or MemberOrder.RemoveAbandoned => null,
        _ => order.GetType().Name,
    };

    private void Later(MemberState member, long delayMs, Action action) => After(delayMs, () =>
    {
        if (Member == member)
        {
            action();
        }
    });

    private void Pause(MemberState member, int pauseMs)
    {
        int pause = ++_pause;
        _isPausing = true;
        Later(member, _isWoken ? 0 : Math.Max(pauseMs, _cluster.LeastPauseMs), () =>
        {
            if (pause == _pause)
            {
                (_isPausing, _isWoken) = (false, false);
                Step(member, State, 0);
            }
        });
    }

    private void Step(MemberState member, FailoverState? state, int orders)
    {
        Invariants.Require(orders < MostOrders, "a turn does not end");
        if (IsWitness)
        {
            Ask(member, MemberReport.OfWitness(Id, state, Zone) with { ReplacedBy = Met });
            return;
        }

        var settings = new MemberSettings(Priority, "host", Id, "", Zone);
        var order = member.Step(
            new MemberInput(
                state, Server.GetState(), Record, _cluster.Ids, settings, _checks.Results,
                NowMs - Server.HangsSinceMs ?? 0)
            {
                Generation = Generation,
                Met = Met,
                AnsweredCheck = _checks.Answered,
            },
            NowMs);
        _cluster.Invariants.OnDecision(this, order);
        if (order is MemberOrder.Ask(var report))
        {
            Ask(member, report);
            return;
        }

        Later(member, _cluster.Delay(), () =>
        {
            Execute(order);
            Step(member, state, orders + 1);
        });
    }

    private void Ask(MemberState member, DatabaseReport report)
    {
        PromisedEpoch = Math.Max(PromisedEpoch, report.ReportedEpoch);
        report = _cluster.Raft.IsChosenBy(this) ? report with { HasChosenLeader = true } : report;
        long askedMs = NowMs;
        if (Leader?.Node != this && Hardware.LossDelayMs() is > 0 and var delayMs)
        {
            Later(member, delayMs, () => Send(member, report, askedMs));
        }
        else
        {
            Send(member, report, askedMs);
        }
    }

    private void Send(MemberState member, DatabaseReport report, long askedMs)
    {
        var (leaderId, isRepeated) = (Leader?.Node.Id ?? 0, NowMs > askedMs);
        _cluster.Raft.Ask(this, report, (answer, leader) =>
        {
            if (Member != member)
            {
                return;
            }

            long nowMs = NowMs;
            member.OnExchange(
                new(leaderId, nowMs - askedMs, answer is not null, isRepeated), nowMs);
            if (leaderId == Id && _cluster.Nodes.FirstOrDefault(n => n.Id == State?.Primary) is
                { Hardware.MissesPackets: true } primary)
            {
                member.OnLostToPrimary(primary.Id, nowMs / 1000, nowMs);
            }

            if (answer is not null)
            {
                if (leader != this)
                {
                    Contact.OnAnswer(answer, leader!.Id, State, NowMs);
                }

                foreach (var order in member.OnAnswer(answer, State))
                {
                    Execute(order);
                }

                CheckUpstreams(member);
                if (State is { IsSteady: true } && State.Revision == answer.Revision)
                {
                    Server.Settings.Apply(State, this, _cluster[State.Primary]);
                }
            }

            Pause(member, answer is null ? MemberState.UsualPauseMs : member.PauseMs);
        });
    }

    // The list of servers is costly, and seldom changes.
    private void CheckUpstreams(MemberState member)
    {
        bool hasChanged = _wasReceiving != Server.IsReceiving;
        if ((NowMs < _nextListMs && !hasChanged) || State is not { IsSteady: true }
            || IsWitness)
        {
            return;
        }

        (_nextListMs, _wasReceiving) = (NowMs + ListMs, Server.IsReceiving);
        DatabaseRow[] up =
        [
            .. _cluster.Nodes.Where(n => n.Id == State.Primary
                    || (n is { Member: not null, IsWitness: false }
                        && SimulatedCluster.CanReach(this, n)))
                .Select(n => new DatabaseRow(n.Id, "standby", null, null, null, null, "at", null)),
        ];
        if (_checks.Begin(up, Server.GetState(), NowMs, member.Answer.WantedCheck)
            && !DoChecksHang)
        {
            Later(member, _clock.Between(5, 50), () =>
            {
                _checks.OnResults(
                    _checks.Targets.Select(
                        t => (t.NodeId, ReachOf(_cluster[t.NodeId]), (string?)"no")),
                    NowMs);
                Wake();
            });
        }
    }

    private Reach ReachOf(Node other) =>
        !SimulatedCluster.CanReach(this, other) || other.Server.IsClosed ? Reach.None
        : Server.IsDeaf || other.Server.RefusedId == Id ? Reach.Refused
        : other.Server.Settings.Running > Server.Settings.Running ? Reach.HigherLimits
        : Reach.Complete;

    private void Execute(MemberOrder order)
    {
        if (_cluster.IsTracing && Describe(order) is { } text)
        {
            _cluster.Trace($"node {Id} ({Member!.Phase}, WAL {Server.Wal}): {text}");
        }

        switch (order)
        {
            case MemberOrder.Save(var record):
                Save(record);
                break;
            case MemberOrder.SetPermit(var permit, _):
                Server.Permit = permit;
                if (permit.EndMs > NowMs)
                {
                    _cluster.Invariants.OnPermit(this);
                    Server.IsNewlyPromoted = false;
                }

                break;
            case MemberOrder.SetRole(var role):
                Server.SetRole(role);
                break;
            case MemberOrder.SetTokens(var tokens):
                Server.SetTokens(tokens);
                break;
            case MemberOrder.Promote:
                Server.Promote(
                    _clock.Chance(_cluster.SlowPromotionPercent) ? 5000 : 150,
                    State!.History.Newest.Number);
                break;
            case MemberOrder.Drain:
                Hardware.IsDraining = true;
                break;
            case MemberOrder.KeepSessions:
                Server.Idle.Keep();
                break;
            case MemberOrder.EndKeptSessions(var most):
                Server.Idle.EndKept(most);
                break;
            case MemberOrder.EndSessions:
                Server.Idle.EndOthers();
                Server.EndSessions();
                break;
            case MemberOrder.ForgetRestore:
                Server.IsRestored = false;
                break;
            case MemberOrder.Restart restart:
                Server.Restart(restart);
                break;
            default:
                // The fake has no files of abandoned timelines.
                break;
        }
    }
}
