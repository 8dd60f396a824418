// What the members have agreed on about the database: who its primary is, since when, which history
// of WAL is the cluster's, and whom its commits depend on. Every change is one log entry.
//
// An epoch has one primary. It ends before any server is asked how much WAL it has, because a
// server that answers promises to take nothing more from that epoch's primary. The next primary is
// appointed from these answers. It promotes itself, and may write after it has registered its
// timeline.
//
// A change names the epoch that it was decided in. One that arrives later has no effect.
// Threading: immutable. Failure: none.
namespace PgRaft.Core.Failover;

/// <summary>The phases of an epoch.</summary>
public enum EpochPhase
{
    /// <summary>No server may write; the leader asks for reports.</summary>
    Vacant,

    /// <summary>A server has been appointed and promotes itself.</summary>
    Promoting,

    /// <summary>The primary may have permits to write.</summary>
    Running,
}

/// <summary>What a commit waits for.</summary>
public enum SyncMode
{
    /// <summary>A commit waits for no standby; a failover may lose the last commits.</summary>
    Async,

    /// <summary>A commit waits for standbys as long as there are any. While there is none, no other
    /// server can be promoted.</summary>
    Sync,

    /// <summary>A commit always waits for standbys.</summary>
    Strict,
}

/// <summary>A restarted primary was appointed again on its timeline. If it had lost WAL, other
/// servers may have different WAL from that position on, and clients may have commit tokens of the
/// lost WAL.</summary>
/// <param name="Epoch">The epoch in which it was appointed.</param>
/// <param name="Lsn">Where its WAL ended at its start.</param>
public readonly record struct Resumption(long Epoch, ulong Lsn);

/// <summary>The zone of a member's server (pgraft.zone).</summary>
public readonly record struct MemberZone(int NodeId, string Zone);

/// <summary>The replicated state of a managed database.</summary>
public sealed record FailoverState
{
    /// <summary>So many quorums can be in force at once. At that limit the present quorum is not
    /// changed.</summary>
    public const int MostQuorums = 8;

    /// <summary>Beyond so many resumptions the oldest is forgotten.</summary>
    public const int MostResumptions = 32;

    /// <summary>So many events are kept.</summary>
    public const int MostEvents = 100;

    /// <summary>Read replicas and members together must fit into a primary's table of
    /// standbys.</summary>
    public const int MostReplicas = 32;

    /// <summary>The longest name of a zone, in bytes of UTF-8.</summary>
    public const int MostZoneBytes = 63;

    /// <summary>The failover_after of new clusters; those of release 1.1 began with 3 s.</summary>
    public const int DefaultFailoverAfterMs = 1500;

    /// <summary>The <see cref="MaxLagBytes"/> of a new cluster.</summary>
    public const long DefaultMaxLagBytes = 16 * 1024 * 1024;

    /// <summary>For <see cref="PausedUntilMs"/> while management is switched off on the primary:
    /// the last moment of the year 9999.</summary>
    public const long PausedIndefinitely = 253_402_300_799_000;

    /// <summary>How often the state has changed. A change that was decided at another revision has
    /// no effect.</summary>
    public long Revision { get; init; } = 1;

    /// <summary>PostgreSQL's identifier of the database cluster. A server with a different one
    /// holds another database, and is left alone.</summary>
    public ulong SystemId { get; init; }

    /// <summary>The epoch's number, which grows each time that an epoch ends.</summary>
    public required long Epoch { get; init; }

    /// <summary>The phase of the epoch.</summary>
    public required EpochPhase Phase { get; init; }

    /// <summary>Node id of the epoch's primary; while it is vacant, of the one appointed last.
    /// </summary>
    public required int Primary { get; init; }

    /// <summary>The timelines of all primaries so far.</summary>
    public required TimelineHistory History { get; init; }

    /// <summary>Every quorum under which commits may have been acknowledged that only some members
    /// have. The last is the present one.</summary>
    public required IReadOnlyList<SyncQuorum> Quorums { get; init; }

    /// <summary>The quorum that the appointed primary will begin with.</summary>
    public SyncQuorum? Next { get; init; }

    /// <summary>What a commit waits for.</summary>
    public SyncMode Mode { get; init; } = SyncMode.Sync;

    /// <summary>How many standbys must have a commit, if there are as many.</summary>
    public int NeededStandbys { get; init; } = 1;

    /// <summary>Whether that number follows the failures that the members tolerate.</summary>
    public bool AreStandbysAutomatic { get; init; }

    /// <summary>False while failover_after is the default of release 1.1.</summary>
    public bool IsFailoverAfterChosen { get; init; }

    /// <summary>How long a member may be silent before it is replaced.</summary>
    public int FailoverAfterMs { get; init; } = 3000;

    /// <summary>In async mode: how much of the primary's WAL its successor may lack.</summary>
    public long MaxLagBytes { get; init; } = DefaultMaxLagBytes;

    /// <summary>Node id of the standby that the primary is handing over to; 0 = none.</summary>
    public int Successor { get; init; }

    /// <summary>Until when no primary is replaced because it is silent, Unix time in milliseconds;
    /// 0 = not paused.</summary>
    public long PausedUntilMs { get; init; }

    /// <summary>The last resumptions, oldest first.</summary>
    public IReadOnlyList<Resumption> Resumptions { get; init; } = [];

    /// <summary>The zones of the members that have one, ordered by node id.</summary>
    public IReadOnlyList<MemberZone> Zones { get; init; } = [];

    /// <summary>Node ids of the members without a server, in ascending order.</summary>
    public IReadOnlyList<int> Witnesses { get; init; } = [];

    /// <summary>Node ids of the read replicas, in ascending order. They are no members.</summary>
    public IReadOnlyList<int> Replicas { get; init; } = [];

    /// <summary>The settings of PostgreSQL that all servers are to have.</summary>
    public ClusterSettings Settings { get; init; } = ClusterSettings.None;

    /// <summary>The rules of pg_hba.conf and pg_ident.conf that all servers are to have.</summary>
    public LoginRules Logins { get; init; } = LoginRules.None;

    /// <summary>The last restart of the servers; null = none was ever ordered.</summary>
    public RestartPlan? Restart { get; init; }

    /// <summary>The last events of the history, oldest first.</summary>
    public IReadOnlyList<FailoverEvent> Events { get; init; } = [];

    /// <summary>The number of the event whose pause of writes is not over; 0 = none.</summary>
    public long OpenEvent { get; init; }

    /// <summary>What the program keeps for the whole cluster. It changes without
    /// <see cref="Revision"/>, and no decision reads it.</summary>
    public ClusterRecords Records { get; init; } = ClusterRecords.None;

    /// <summary>The events that people see, with those of operations, oldest first.</summary>
    public IReadOnlyList<FailoverEvent> AllEvents =>
        [.. Events.Concat(Records.Events).OrderBy(e => e.Number)];

    /// <summary>The number of the newest of all events; 0 = there is none.</summary>
    public long LastEventNumber => AllEvents is [.., var last] ? last.Number : 0;

    /// <summary>How long a member may be without a leader before it acts on that. An election is
    /// over by then.</summary>
    public int WithoutLeaderMs => Math.Max(FailoverAfterMs, 3000);

    /// <summary>Whether no change of the primary is under way.</summary>
    public bool IsSteady => Phase == EpochPhase.Running && Successor == 0;

    /// <summary>The automatic number of standbys: as many as members may fail, so that each commit
    /// survives on one server.</summary>
    public static int StandbysFor(int members, int witnesses = 0) =>
        Math.Max(1, Math.Min((members - 1) / 2, members - witnesses - 1));

    /// <summary>A member's zone; null if it has none.</summary>
    public string? ZoneOf(int nodeId)
    {
        for (int i = 0; i < Zones.Count; i++)
        {
            if (Zones[i].NodeId == nodeId)
            {
                return Zones[i].Zone;
            }
        }

        return null;
    }

    /// <summary>Whether two members are known to be in different zones.</summary>
    public bool AreApart(int one, int other) =>
        ZoneOf(one) is { } here && ZoneOf(other) is { } there
        && !here.Equals(there, StringComparison.OrdinalIgnoreCase);

    /// <summary>Whether the archive may have another timeline under this one's number. That
    /// happens to a server whose promotion came too late to be registered.</summary>
    public bool HasTakenNumberOf(Timeline timeline) =>
        timeline.Number <= History.Newest.Number && !History.Timelines.Contains(timeline);

    /// <summary>Whether a primary may write on this timeline. The archive may have each registered
    /// one, and a recovery follows the highest number, so no earlier timeline is ever continued.
    /// </summary>
    public bool MayContinue(Timeline timeline) =>
        timeline.Number > History.Newest.Number || timeline == History.Newest;

    /// <summary>The position from which a server's WAL may differ from the cluster's on the same
    /// timeline, because a primary has resumed there since the server was last compared; 0 = there
    /// is none.</summary>
    public ulong ResumedWithin(long comparedEpoch, TimelineHistory server, ulong endLsn)
    {
        ulong lsn = ulong.MaxValue;
        for (int i = Resumptions.Count - 1; i >= 0 && Resumptions[i].Epoch > comparedEpoch; i--)
        {
            lsn = Math.Min(lsn, Resumptions[i].Lsn);
        }

        return lsn < History.AgreesUpTo(server, endLsn) ? lsn : 0;
    }

    /// <summary>Whether these members together have every acknowledged commit. The last primary
    /// alone has them, because all earlier quorums were covered when it was appointed.</summary>
    public bool IsCoveredBy(IReadOnlyCollection<int> members) => Mode == SyncMode.Async
        || members.Contains(Quorums[^1].Primary)
        || Quorums.All(q => q.IsCoveredBy(members));

    /// <summary>The state after the end of an epoch.</summary>
    public FailoverState Ended(long epoch) => epoch != Epoch ? this : this with
    {
        Epoch = epoch + 1,
        Phase = EpochPhase.Vacant,
        Next = null,
    };

    /// <summary>The state after a primary was appointed.</summary>
    public FailoverState Appointed(long epoch, SyncQuorum next) =>
        epoch != Epoch || Phase != EpochPhase.Vacant ? this : this with
        {
            Phase = EpochPhase.Promoting,
            Primary = next.Primary,
            Next = next,
        };

    /// <summary>The state with a resumption in the present epoch.</summary>
    public FailoverState Resumed(ulong lsn) => this with
    {
        Resumptions = [.. Resumptions.TakeLast(MostResumptions - 1), new Resumption(Epoch, lsn)],
    };

    /// <summary>The state after the appointed server has registered its timeline.</summary>
    public FailoverState Registered(long epoch, TimelineHistory line) =>
        epoch != Epoch || Next is not { } next ? this : With(next) with
        {
            Phase = EpochPhase.Running,
            History = line,
            Next = null,
        };

    /// <summary>The state after another quorum was set. The older ones stay in force until they are
    /// dropped.</summary>
    public FailoverState WithQuorum(long epoch, SyncQuorum quorum) =>
        epoch != Epoch || Phase != EpochPhase.Running ? this : With(quorum);

    /// <summary>The state after a quorum was found to have all commits of the older ones.</summary>
    public FailoverState WithOnly(long epoch, SyncQuorum quorum) =>
        epoch != Epoch || !Quorums[^1].Equals(quorum) ? this : this with { Quorums = [quorum] };

    // If there are too many older quorums, one with only the primary replaces them, because the
    // primary has all their commits.
    private FailoverState With(SyncQuorum quorum)
    {
        SyncQuorum[] older = Mode == SyncMode.Async ? []
            : Quorums.Count > MostQuorums ? [new SyncQuorum(quorum.Primary, 0)]
            : [.. Quorums];
        return this with { Quorums = [.. older.Where(q => !q.Equals(quorum)), quorum] };
    }
}
