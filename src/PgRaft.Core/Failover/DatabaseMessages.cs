// What members tell the leader about their databases, a few times a second, and what it answers.
// Both are JSON inside a forwarded request. A field that one side does not know is ignored.
// Threading: immutable. Failure: none.
using System.Text.Json.Serialization;

namespace PgRaft.Core.Failover;

/// <summary>A <see cref="SyncQuorum"/> in the form in which it is sent as JSON.</summary>
public sealed record QuorumText(int Primary, int Needed, int[] Standbys)
{
    /// <summary>Converts a quorum for sending.</summary>
    public static QuorumText? Of(SyncQuorum? quorum) => quorum is null
        ? null
        : new QuorumText(quorum.Primary, quorum.Needed, [.. quorum.Standbys]);

    /// <summary>Converts it back, for decisions.</summary>
    public SyncQuorum ToQuorum() => new(Primary, Needed, Standbys);
}

/// <summary>A member's database as it is now.</summary>
public sealed record DatabaseReport
{
    /// <summary>The node id of the member that reports.</summary>
    public int NodeId { get; init; }

    /// <summary>The revision of the replicated state that the member goes by. The leader needs it
    /// because reports may overtake one another.</summary>
    public long Revision { get; init; }

    /// <summary>PostgreSQL's identifier of its data.</summary>
    public ulong SystemId { get; init; }

    /// <summary>Whether the server is a primary, a standby, or still starting.</summary>
    public ServerRole Role { get; init; }

    /// <summary>The newest epoch in the member's record on disk.</summary>
    public long Epoch { get; init; }

    /// <summary>See <see cref="MemberRecord.ReportedEpoch"/>.</summary>
    public long ReportedEpoch { get; init; }

    /// <summary>See <see cref="MemberRecord.ReportedLsn"/>.</summary>
    public ulong ReportedLsn { get; init; }

    /// <summary>Where the server's WAL ends.</summary>
    public ulong EndLsn { get; init; }

    /// <summary>How far a standby has replayed.</summary>
    public ulong ReplayedLsn { get; init; }

    /// <summary>The timeline that the server's WAL ends on.</summary>
    public Timeline Timeline { get; init; }

    /// <summary>How old the last commit is that a standby has replayed, if there are newer ones.
    /// </summary>
    public long LagMs { get; init; }

    /// <summary>All timelines of the server. Only a server that may be registered as the primary
    /// sends them.</summary>
    public Timeline[]? History { get; init; }

    /// <summary>The highest priority is preferred for promotion; 0 = not to be promoted.</summary>
    public int Priority { get; init; }

    /// <summary>Where standbys connect.</summary>
    public string Host { get; init; } = "";

    /// <summary>See <see cref="Host"/>.</summary>
    public int Port { get; init; }

    /// <summary>The quorum that a primary's commits wait for.</summary>
    public QuorumText? InForce { get; init; }

    /// <summary>The members that follow a primary.</summary>
    public FollowingServer[]? Standbys { get; init; }

    /// <summary>Whether a primary has ended all its commits in order to hand over.</summary>
    public bool IsDrained { get; init; }

    /// <summary>Management was switched off on this member. It sends no further report until that
    /// is switched on again.</summary>
    public bool IsOff { get; init; }

    /// <summary>The server stops or restarts.</summary>
    public bool IsEnding { get; init; }

    /// <summary>The server's data has to be replaced, during which the member has no
    /// vote.</summary>
    [JsonPropertyName("wants_to_leave")]
    public bool WantsToRejoin { get; init; }

    /// <summary>How long commits of a primary have waited for its disk.</summary>
    public long StalledMs { get; init; }

    /// <summary>Whether a copy needs more WAL before it can be promoted.</summary>
    public bool IsIncomplete { get; init; }

    /// <summary>Whether its data is a backup that has not caught up yet.</summary>
    public bool IsRestored { get; init; }

    /// <summary>Why another server should be the primary, in words; null = there is no
    /// reason.</summary>
    public string? Problem { get; init; }

    /// <summary>Where the oldest WAL begins that a primary still has.</summary>
    public ulong OldestLsn { get; init; }

    /// <summary>Whether a primary has had a checkpoint on its timeline, which pg_rewind
    /// needs.</summary>
    public bool HasCheckpoint { get; init; }

    /// <summary>Why the server takes no part at present, for people; null = it does.</summary>
    public string? Note { get; init; }

    /// <summary>That is because of <see cref="LostCommits"/>. Since release 1.4.</summary>
    public bool HasLostCommits { get; init; }

    /// <summary>What the member has been waiting for, in words; null = nothing. This field and the
    /// following ones exist since release 1.2.</summary>
    public string? Waiting { get; init; }

    /// <summary>The server has started as a primary and has not been appointed since, so its data
    /// may be of any age.</summary>
    public bool IsRestarted { get; init; }

    /// <summary>Beyond its reported position the server has WAL that a restarted primary may have
    /// written over.</summary>
    public bool HasForeignWal { get; init; }

    /// <summary>The server's replay is delayed or paused on purpose.</summary>
    public bool IsDelayed { get; init; }

    /// <summary>The token that the server's WAL receiver connects with; 0 = none.</summary>
    public ulong Token { get; init; }

    /// <summary>pgraft.zone; null = none.</summary>
    public string? Zone { get; init; }

    /// <summary>Why the server would take long to become the primary, or fail to; null = there is
    /// no reason.</summary>
    public string? Unfit { get; init; }

    /// <summary>What the member found when it last connected to the other servers.</summary>
    public UpstreamCheck[]? Checks { get; init; }

    /// <summary>The server should follow the primary but has no connection to it, and its last
    /// check of the primary got no answer.</summary>
    public bool HasLostPrimary { get; init; }

    /// <summary>An operator has made this member hand Raft leadership to the present
    /// leader.</summary>
    public bool HasChosenLeader { get; init; }

    /// <summary>See <see cref="ServerState.ApiUrl"/>.</summary>
    public string? ApiUrl { get; init; }

    /// <summary>The member has no server, and only votes.</summary>
    public bool IsWitness { get; init; }

    /// <summary>See <see cref="ServerState.Settings"/>.</summary>
    public SettingsState Settings { get; init; }

    /// <summary>See <see cref="ServerState.Slots"/>.</summary>
    public SlotCount Slots { get; init; }

    /// <summary>The node id of the standby that feeds a read replica; 0 = none does.</summary>
    public int FeederId { get; init; }

    /// <summary>Whether a read replica gets the WAL of its epoch, and keeps up.</summary>
    public bool GetsWal { get; init; }

    /// <summary>The server's replay is seconds behind the WAL that it has. This field and the
    /// following ones exist since release 1.3.</summary>
    public bool IsSlow { get; init; }

    /// <summary>See <see cref="MemberObservation.ReceivedLsn"/>.</summary>
    public ulong ReceivedLsn { get; init; }

    /// <summary>The host name of the member's machine; null = not known.</summary>
    public string? HostName { get; init; }

    /// <summary>See <see cref="ServerState.Logins"/>.</summary>
    public LoginState? Logins { get; init; }

    /// <summary>See <see cref="ServerState.Lacks"/>.</summary>
    public HostLack[]? Lacks { get; init; }

    /// <summary>The generation that has left this member behind; null = it knows of none.</summary>
    public NewerGeneration? ReplacedBy { get; init; }

    /// <summary>Of a read replica: where it would listen after a recovery; 0 = not known.</summary>
    public int RaftPort { get; init; }

    /// <summary>Of a read replica: the revision of the records that it has; null = it runs release
    /// 1.3, and cannot read any.</summary>
    public long? RecordsRevision { get; init; }

    /// <summary>See <see cref="ServerState.Archive"/>. Since release 1.4.</summary>
    public ArchiveState Archive { get; init; }

    /// <summary>What its disks and its link complete; null = not known.</summary>
    public WorkEvidence? Work { get; init; }

    /// <summary>The member cannot finish its turn, and this disk hangs. Such a report has no other
    /// content, and only explains the member's silence.</summary>
    public string? BlockedBy { get; init; }

    /// <summary>The build that the member runs, such as 1.4.0+6050761e.</summary>
    public string? Build { get; init; }
}

/// <summary>How far a member gets with another's server; the numbers are those of PgraftReach in
/// the ABI.</summary>
public enum Reach
{
    /// <summary>The member could follow that server, and be rewound from it.</summary>
    Complete = 0,

    /// <summary>The member could follow that server, but not be rewound or copied from
    /// it.</summary>
    Partial = 1,

    /// <summary>The server does not admit the member as a standby.</summary>
    Refused = 2,

    /// <summary>Nothing answers, or the answer is an error of the server's disk.</summary>
    None = 3,

    /// <summary>The server has higher limits, so the member could not replay its WAL.</summary>
    HigherLimits = 4,
}

/// <summary>What a member has found when it connected to another's server.</summary>
/// <param name="NodeId">The node id of that server.</param>
/// <param name="Reach">How far the member got.</param>
/// <param name="Times">How many checks in a row had this result.</param>
/// <param name="Finding">What is wrong, for people; null = nothing.</param>
public sealed record UpstreamCheck(int NodeId, Reach Reach, int Times, string? Finding = null)
{
    /// <summary>Where <see cref="Times"/> stops counting.</summary>
    public const int MostTimes = byte.MaxValue;

    /// <summary>Whether the member could not follow that server. A single failure does not count,
    /// because it may come from a restart or a busy moment.</summary>
    [JsonIgnore]
    public bool HasFailed => Reach == Reach.HigherLimits || (Reach >= Reach.Refused && Times > 1);
}

/// <summary>The leader's answer.</summary>
public sealed record DatabaseAnswer
{
    /// <summary>The epoch in which the member may commit; 0 = in none.</summary>
    public long PermitEpoch { get; init; }

    /// <summary>How long the permit lasts, from the moment at which the member asked.</summary>
    public int PermitMs { get; init; }

    /// <summary>Where the primary is reached, and the timeline that it is on; null = it has not
    /// been heard lately.</summary>
    public string? PrimaryHost { get; init; }

    /// <summary>See <see cref="PrimaryHost"/>.</summary>
    public int PrimaryPort { get; init; }

    /// <summary>See <see cref="PrimaryHost"/>.</summary>
    public Timeline? PrimaryTimeline { get; init; }

    /// <summary>Where the WAL begins that the primary still has.</summary>
    public ulong PrimaryOldestLsn { get; init; }

    /// <summary>Whether the other members can do without this one while it rejoins.</summary>
    [JsonPropertyName("may_leave")]
    public bool MayRestartForRejoin { get; init; }

    /// <summary>How far the primary's WAL is.</summary>
    public ulong PrimaryEndLsn { get; init; }

    /// <summary>For a restored server: where the WAL of its epoch's primary ended at a moment after
    /// the restore; 0 = not known.</summary>
    public ulong CatchUpLsn { get; init; }

    /// <summary>A row for each member, as operators see it.</summary>
    public DatabaseRow[]? Members { get; init; }

    /// <summary>The same for read replicas; null = there are none.</summary>
    public DatabaseRow[]? Replicas { get; init; }

    /// <summary>The node ids of the replicas that a standby feeds. They need no slot on the
    /// primary.</summary>
    public int[]? FedReplicas { get; init; }

    /// <summary>Whether it is a read replica's turn to restart for its settings.</summary>
    public bool IsRestartDue { get; init; }

    /// <summary>Whether the appointed server may lack acknowledged commits, which only the archive
    /// still has, because the servers were put back from snapshots.</summary>
    public bool MayLackCommits { get; init; }

    /// <summary>Whether a server can be rewound from the primary now.</summary>
    public bool IsPrimaryReady { get; init; }

    /// <summary>The tokens of the members that the leader has heard; null before management
    /// begins.</summary>
    public MemberToken[]? Tokens { get; init; }

    /// <summary>The database as a whole; null before management begins.</summary>
    public DatabaseStatus? Status { get; init; }

    /// <summary>The revision of the leader's state. A member that has just started may still go by
    /// an older one.</summary>
    public long Revision { get; init; }

    /// <summary>How long ago a primary last had a permit; null = the leader does not know, or runs
    /// release 1.2.</summary>
    public long? SincePermitMs { get; init; }

    /// <summary>See <see cref="DatabaseReport.ReplacedBy"/>; any member may have told it.</summary>
    public NewerGeneration? ReplacedBy { get; init; }

    /// <summary>The identity of the leader's generation; null = it runs release 1.3.</summary>
    public string? GenerationId { get; init; }

    /// <summary>Each new number makes a standby check the other servers at once; 0 = no check is
    /// wanted.</summary>
    public long WantedCheck { get; init; }
}

/// <summary>The token by which a primary recognizes a member's WAL receiver; with 0 it goes by the
/// name alone.</summary>
public readonly record struct MemberToken(int NodeId, ulong Token);

/// <summary>A member's row in pgraft.cluster and on the status page.</summary>
public sealed record DatabaseRow(
    int NodeId, string Role, int? Timeline, long? LagBytes, double? LagSeconds, string? Sync,
    string? Address, string? Note, string? ApiUrl = null, string? NoteCode = null)
{
    /// <summary>The name of the member's machine and its server's port, as last heard; null = not
    /// known. Operators may use it to name the member; pgraft never connects to it.</summary>
    public string? Alias { get; init; }

    /// <summary>See <see cref="DatabaseReport.RaftPort"/>.</summary>
    public int RaftPort { get; init; }

    /// <summary>See <see cref="DatabaseReport.Build"/>; null = not known now.</summary>
    public string? Build { get; init; }

    /// <summary>The zone of a read replica, as last heard. Those of members are part of the
    /// replicated state.</summary>
    public string? Zone { get; init; }

    internal static DatabaseRow OfUnheard(int nodeId, string role, Coded note) =>
        new(nodeId, role, null, null, null, null, null, note.Text, NoteCode: note.Code);
}
