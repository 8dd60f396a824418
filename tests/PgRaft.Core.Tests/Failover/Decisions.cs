// Puts a situation of the small world to the product's decisions, and the rules that are left out
// into words that mislead them.
//
// Threading: one instance a situation. Failure: none.
using PgRaft.Core.Failover;

namespace PgRaft.Core.Tests.Failover;

internal sealed class Decisions
{
    private const int NowMs = 100_000;
    private const int LongAgoMs = 0;
    private readonly Rule _without;
    private readonly ServerObservation[] _servers = new ServerObservation[World.Size];
    private readonly World _world;

    public Decisions(in World world, Rule without, Bounds bounds)
    {
        _world = world;
        _without = without;
        State = new FailoverState
        {
            Epoch = world.Epoch,
            Phase = (EpochPhase)world.Phase,
            Primary = IdOf(world.Primary),
            History = HistoryOf(world.Line),
            Quorums = [.. Enumerable.Range(0, world.QuorumCount).Select(QuorumAt)],
            Next = world.Next.Primary == World.Nobody ? null : QuorumOf(world.Next),
            Mode = bounds.Mode,
            NeededStandbys = bounds.Needed,
        };
        for (int i = 0; i < World.Size; i++)
        {
            _servers[i] = ServerAt(i);
        }
    }

    public FailoverState State { get; }

    private int PermitsEndMs => _world.PermitsEnd > 0 ? NowMs + 1 : NowMs;

    /// <summary>The same as bits: whose quorum, and of whom.</summary>
    public static WorldQuorum BitsOf(SyncQuorum? quorum) => quorum is null
        ? new WorldQuorum(World.Nobody, 0, 0)
        : new WorldQuorum(
            (byte)(quorum.Primary - 1),
            (byte)quorum.Standbys.Sum(id => 1 << (id - 1)),
            (byte)quorum.Needed);

    public bool MayWrite(int i) => LeaderDecision.MayWrite(
        State,
        _without == Rule.RegisteredTimeline
            ? _servers[i] with { History = State.History }
            : _servers[i]);

    public bool MayRegister() => _without == Rule.RegisteredAfterPermits
        || LeaderDecision.ArePermitsOver(State, new LeaderObservations(
            NowMs, PermitsEndMs,
            [.. Enumerable.Range(0, World.Size).Select(i => MemberAt(i, false, false))]));

    public MemberStep MemberStep(int i) => _without switch
    {
        Rule.ComparedWal => MemberDecision.Next(
            State, _servers[i] with { History = State.History, EndLsn = 0 }),
        Rule.TimelineOrigin => MemberDecision.Next(
            State with { History = HistoryOf(_world.Line, byNumber: true) },
            _servers[i] with
            {
                History = HistoryOf(_world.Servers[i].Wal, byNumber: true),
                PrimaryTimeline = HistoryOf(_world.Servers[_world.Primary].Wal, byNumber: true)
                    .Newest,
            }),
        Rule.PrimaryOnLine => MemberDecision.Next(
            State, _servers[i] with { PrimaryTimeline = State.History.Newest }),
        _ => MemberDecision.Next(State, _servers[i]),
    };

    /// <summary>The same if the primary has removed WAL that the server lacks.</summary>
    public MemberStep StepWithoutWal(int i) =>
        MemberDecision.Next(State, _servers[i] with { IsTooFarBehind = true });

    /// <summary>What a server reports.</summary>
    public byte ReportOf(int i) => _without == Rule.AgreedWal
        ? _world.Servers[i].Wal.Length
        : (byte)State.History.AgreesUpTo(_servers[i].History, _servers[i].EndLsn);

    /// <summary>All that the leader may do, whoever is silent or preferred.</summary>
    public HashSet<LeaderAction> LeaderActions()
    {
        var actions = new HashSet<LeaderAction>();
        var primary = State.Phase == EpochPhase.Running && MayWrite(_world.Primary)
            ? new PrimaryObservation(
                NowMs, _servers[_world.Primary].InForce, _servers[_world.Primary].EndLsn)
            : null;
        var state = Misled(State);
        for (int silent = 0; silent < 1 << World.Size; silent++)
        {
            for (int preferred = 0; preferred < World.Size; preferred++)
            {
                var members = Enumerable.Range(0, World.Size)
                    .Select(i => MemberAt(
                        i, _world.IsLost(i) || (silent >> i & 1) != 0, i == preferred))
                    .ToArray();
                var seen = new LeaderObservations(NowMs, PermitsEndMs, members);
                actions.Add(LeaderDecision.Next(state, seen));
                actions.Add(LeaderDecision.Next(
                    state with { Successor = IdOf(preferred) }, seen));
                if (primary is not null)
                {
                    actions.Add(LeaderDecision.Next(state, seen with { Primary = primary }));
                }
            }
        }

        actions.Remove(default);
        return actions;
    }

    // Anybody's report is enough for a quorum of whoever has reported.
    private FailoverState Misled(FailoverState state) =>
        _without == Rule.Coverage && state.Phase == EpochPhase.Vacant
        && Enumerable.Range(0, World.Size).Where(i => ReportAt(i)?.Epoch == state.Epoch)
            .Select(i => (int?)i).FirstOrDefault() is { } reporter
            ? state with { Quorums = [new SyncQuorum(IdOf(reporter), 0)] }
            : state;

    private MemberObservation MemberAt(int i, bool isSilent, bool isPreferred)
    {
        var server = _world.Servers[i];
        bool isCaughtUp = _without == Rule.CaughtUpQuorum;
        bool follows = server.Upstream == _world.Primary && server.Epoch == _world.Epoch;
        return new MemberObservation
        {
            NodeId = IdOf(i),
            HeardMs = isSilent ? LongAgoMs : NowMs,
            Priority = server.Part != Part.Candidate ? 0 : isPreferred ? 2 : 1,
            Report = ReportAt(i),
            FollowsEpoch = follows ? _world.Epoch : 0,
            FlushedLsn = isCaughtUp ? ulong.MaxValue : server.Wal.Length,
        };
    }

    private ServerReport? ReportAt(int i)
    {
        var server = _world.Servers[i];
        return server.ReportEpoch == 0 ? null : new ServerReport(
            _without == Rule.ReportsOfThisEpoch ? _world.Epoch : server.ReportEpoch,
            _without == Rule.MostWal ? 1UL : server.Report);
    }

    private ServerObservation ServerAt(int i)
    {
        var server = _world.Servers[i];
        return new ServerObservation
        {
            NodeId = IdOf(i),
            Epoch = server.Epoch,

            // The search forgets reports once a server is appointed, and withdraws none.
            ReportedEpoch = State.Phase == EpochPhase.Promoting ? State.Epoch : server.ReportEpoch,
            IsPrimary = server.IsPrimary != 0,
            Upstream = server.Upstream == World.Nobody ? 0 : IdOf(server.Upstream),
            History = HistoryOf(server.Wal),
            EndLsn = server.Wal.Length,
            PrimaryTimeline = HistoryOf(_world.Servers[_world.Primary].Wal).Newest,
            InForce = server.Needed == Server.Unset
                ? null
                : QuorumOf(new WorldQuorum((byte)i, server.Standbys, server.Needed)),
        };
    }

    private SyncQuorum QuorumAt(int index) => QuorumOf(_world.Quorums[index]);

    private static SyncQuorum QuorumOf(WorldQuorum quorum) => new(
        IdOf(quorum.Primary), quorum.Needed,
        [.. Enumerable.Range(0, World.Size).Where(i => (quorum.Standbys >> i & 1) != 0)
            .Select(IdOf)]);

    private static TimelineHistory HistoryOf(in Wal wal, bool byNumber = false)
    {
        var timelines = new List<Timeline>();
        for (int i = 0; i < wal.Length; i++)
        {
            if (i == 0 || wal.Records[i] != wal.Records[i - 1])
            {
                int number = wal.NumberAt(i);
                timelines.Add(new Timeline(number, byNumber ? number : wal.Records[i], (ulong)i));
            }
        }

        return new TimelineHistory([.. timelines]);
    }

    private static int IdOf(int index) => index + 1;
}
