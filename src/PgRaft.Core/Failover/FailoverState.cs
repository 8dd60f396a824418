// What the members have agreed on about the database: who its primary is, since when, which history
// of WAL is the cluster's, and whom its commits depend on. Every change is one log entry.
//
// An epoch has one primary. It ends before any server is asked how much WAL it has, because whoever
// answers promises to take nothing more from that epoch's primary. The next primary is appointed
// from these answers. It promotes itself, and may write after it has registered its timeline.
//
// A change names the epoch that it was decided in. One that arrives later has no effect.
// Threading: immutable. Failure: none.
namespace PgRaft.Core.Failover;

/// <summary>What is under way in an epoch.</summary>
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
    /// <summary>No standby; a failover may lose the last commits.</summary>
    Async,

    /// <summary>Standbys, as long as there are any; without one nobody is promoted.</summary>
    Sync,

    /// <summary>Standbys always.</summary>
    Strict,
}

/// <summary>A restarted primary was appointed again on its timeline. If it had lost WAL, other
/// servers can have other WAL from there on, and clients commit tokens of it.</summary>
/// <param name="Epoch">In which it was appointed.</param>
/// <param name="Lsn">Where its WAL ended at its start.</param>
public readonly record struct Resumption(long Epoch, ulong Lsn);

/// <summary>Where a member's server stands: pgraft.zone.</summary>
public readonly record struct MemberZone(int NodeId, string Zone);

/// <summary>The replicated state of a managed database.</summary>
public sealed record FailoverState
{
    /// <summary>Quorums that can be in force at once; beyond, the present one stays.</summary>
    public const int MostQuorums = 8;

    /// <summary>Beyond so many resumptions the oldest is forgotten.</summary>
    public const int MostResumptions = 32;

    /// <summary>So many events are kept.</summary>
    public const int MostEvents = 100;

    /// <summary>With the members they must fit into a primary's table of standbys.</summary>
    public const int MostReplicas = 32;

    /// <summary>The longest name of a zone, in bytes of UTF-8.</summary>
    public const int MostZoneBytes = 63;

    /// <summary>That of new clusters; those of release 1.1 began with 3 s.</summary>
    public const int DefaultFailoverAfterMs = 1500;

    /// <summary>For <see cref="PausedUntilMs"/> while management is switched off on the primary:
    /// the last moment of the year 9999.</summary>
    public const long PausedIndefinitely = 253_402_300_799_000;

    /// <summary>How often the state has changed; a change that was decided in another one has no
    /// effect.</summary>
    public long Revision { get; init; } = 1;

    /// <summary>PostgreSQL's identifier of the database cluster. A server with another one holds
    /// somebody else's data and is left alone.</summary>
    public ulong SystemId { get; init; }

    /// <summary>Grows with each end of an epoch.</summary>
    public required long Epoch { get; init; }

    /// <summary>What is under way in it.</summary>
    public required EpochPhase Phase { get; init; }

    /// <summary>Node id of the epoch's primary; while it is vacant, of the one appointed last.
    /// </summary>
    public required int Primary { get; init; }

    /// <summary>The timelines of all primaries so far.</summary>
    public required TimelineHistory History { get; init; }

    /// <summary>All under which commits may have been answered that only some members have. The
    /// last is the present one.</summary>
    public required IReadOnlyList<SyncQuorum> Quorums { get; init; }

    /// <summary>What the appointed primary's commits will depend on.</summary>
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
    public long MaxLagBytes { get; init; } = 16 * 1024 * 1024;

    /// <summary>Node id of the standby that the primary is handing over to; 0 = none.</summary>
    public int Successor { get; init; }

    /// <summary>Until when no primary is replaced because it is silent, Unix time in milliseconds;
    /// 0 = not paused.</summary>
    public long PausedUntilMs { get; init; }

    /// <summary>Oldest first.</summary>
    public IReadOnlyList<Resumption> Resumptions { get; init; } = [];

    /// <summary>Of the members that have one, by node id.</summary>
    public IReadOnlyList<MemberZone> Zones { get; init; } = [];

    /// <summary>Node ids of the members without a server, in ascending order.</summary>
    public IReadOnlyList<int> Witnesses { get; init; } = [];

    /// <summary>Node ids of the read replicas, in ascending order. They are no members.</summary>
    public IReadOnlyList<int> Replicas { get; init; } = [];

    /// <summary>Of PostgreSQL, for all servers.</summary>
    public ClusterSettings Settings { get; init; } = ClusterSettings.None;

    /// <summary>Of pg_hba.conf and pg_ident.conf, for all servers.</summary>
    public LoginRules Logins { get; init; } = LoginRules.None;

    /// <summary>Null = none was ever ordered.</summary>
    public RestartPlan? Restart { get; init; }

    /// <summary>The last ones, oldest first.</summary>
    public IReadOnlyList<FailoverEvent> Events { get; init; } = [];

    /// <summary>The number of the event whose pause of writes is not over; 0 = none.</summary>
    public long OpenEvent { get; init; }

    /// <summary>For how long a member may be without a leader before it draws conclusions: an
    /// election is over by then.</summary>
    public int WithoutLeaderMs => Math.Max(FailoverAfterMs, 3000);

    /// <summary>Whether no change of the primary is under way.</summary>
    public bool IsSteady => Phase == EpochPhase.Running && Successor == 0;

    /// <summary>As many standbys as members may fail: one of them is left with each commit.
    /// </summary>
    public static int StandbysFor(int members, int witnesses = 0) =>
        Math.Max(1, Math.Min((members - 1) / 2, members - witnesses - 1));

    /// <summary>Null if a member has none.</summary>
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

    /// <summary>From where a server's WAL only looks like the cluster's, because a primary has
    /// resumed there since the server was last compared; 0 = from nowhere.</summary>
    public ulong ResumedWithin(long comparedEpoch, TimelineHistory server, ulong endLsn)
    {
        ulong lsn = ulong.MaxValue;
        for (int i = Resumptions.Count - 1; i >= 0 && Resumptions[i].Epoch > comparedEpoch; i--)
        {
            lsn = Math.Min(lsn, Resumptions[i].Lsn);
        }

        return lsn < History.AgreesUpTo(server, endLsn) ? lsn : 0;
    }

    /// <summary>Whether some members have, between them, every commit that was answered. The last
    /// primary alone does: all quorums before its own were covered when it was appointed.</summary>
    public bool IsCoveredBy(IReadOnlyCollection<int> members) => Mode == SyncMode.Async
        || members.Contains(Quorums[^1].Primary)
        || Quorums.All(q => q.IsCoveredBy(members));

    /// <summary>After the end of an epoch.</summary>
    public FailoverState Ended(long epoch) => epoch != Epoch ? this : this with
    {
        Epoch = epoch + 1,
        Phase = EpochPhase.Vacant,
        Next = null,
    };

    /// <summary>After a primary was appointed.</summary>
    public FailoverState Appointed(long epoch, SyncQuorum next) =>
        epoch != Epoch || Phase != EpochPhase.Vacant ? this : this with
        {
            Phase = EpochPhase.Promoting,
            Primary = next.Primary,
            Next = next,
        };

    /// <summary>With a resumption in the present epoch.</summary>
    public FailoverState Resumed(ulong lsn) => this with
    {
        Resumptions = [.. Resumptions.TakeLast(MostResumptions - 1), new Resumption(Epoch, lsn)],
    };

    /// <summary>After the appointed server has registered its timeline.</summary>
    public FailoverState Registered(long epoch, TimelineHistory line) =>
        epoch != Epoch || Next is not { } next ? this : With(next) with
        {
            Phase = EpochPhase.Running,
            History = line,
            Next = null,
        };

    /// <summary>After another quorum was set. The older ones stay in force until they are dropped.
    /// </summary>
    public FailoverState WithQuorum(long epoch, SyncQuorum quorum) =>
        epoch != Epoch || Phase != EpochPhase.Running ? this : With(quorum);

    /// <summary>After a quorum was found to have all that older ones had.</summary>
    public FailoverState WithOnly(long epoch, SyncQuorum quorum) =>
        epoch != Epoch || !Quorums[^1].Equals(quorum) ? this : this with { Quorums = [quorum] };

    // The primary has all commits of the older quorums, and stands for them if they are too many.
    private FailoverState With(SyncQuorum quorum)
    {
        SyncQuorum[] older = Mode == SyncMode.Async ? []
            : Quorums.Count > MostQuorums ? [new SyncQuorum(quorum.Primary, 0)]
            : [.. Quorums];
        return this with { Quorums = [.. older.Where(q => !q.Equals(quorum)), quorum] };
    }
}
