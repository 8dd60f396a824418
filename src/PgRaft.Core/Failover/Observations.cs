// What the leader has heard of the members, and what a member knows of its own server: the part of
// a decision's input that is not replicated. Observations may be old. A decision must be right for
// every one that was true at some time.
// Threading: immutable. Failure: none.
namespace PgRaft.Core.Failover;

/// <summary>What a server says once it takes nothing more from the primary of earlier epochs, and
/// writes nothing more as one. It is a promise, kept on its disk.</summary>
/// <param name="Epoch">The vacant epoch that it was asked in.</param>
/// <param name="AgreedLsn">How far its WAL agrees with the registered history
/// (<see cref="TimelineHistory.AgreesUpTo"/>); of a primary that has handed over, only as far as
/// there are commits.</param>
public readonly record struct ServerReport(long Epoch, ulong AgreedLsn);

/// <summary>A member as the leader has heard of it.</summary>
public sealed record MemberObservation
{
    /// <summary>The member's node id.</summary>
    public required int NodeId { get; init; }

    /// <summary>When it was last heard, on the leader's clock.</summary>
    public required long HeardMs { get; init; }

    /// <summary>The highest is preferred among servers with the same WAL; 0 = not to be promoted,
    /// or it cannot be now.</summary>
    public int Priority { get; init; } = 1;

    /// <summary>Its last report; null = none.</summary>
    public ServerReport? Report { get; init; }

    /// <summary>The epoch whose primary it streams from; 0 = none.</summary>
    public long FollowsEpoch { get; init; }

    /// <summary>End of the WAL that it has received and flushed from there.</summary>
    public ulong FlushedLsn { get; init; }

    /// <summary>How much of the last primary's WAL it lacks, as far as is known.</summary>
    public long LagBytes { get; init; }

    /// <summary>Its server has a problem that would make it a bad primary.</summary>
    public bool HasProblem { get; init; }

    /// <summary>See <see cref="ArchiveState.IsPiledUp"/>.</summary>
    public bool IsWalPiledUp { get; init; }

    /// <summary>Its data is a backup that has not caught up: it may lack commits that it once had.
    /// </summary>
    public bool IsRestored { get; init; }

    /// <summary>It has started as a primary, perhaps on older data that shows no sign of
    /// that.</summary>
    public bool IsRestarted { get; init; }

    /// <summary>See <see cref="DatabaseReport.HasForeignWal"/>.</summary>
    public bool HasForeignWal { get; init; }

    /// <summary>Its replay is delayed or paused on purpose.</summary>
    public bool IsDelayed { get; init; }

    /// <summary>It takes no part, and will not report.</summary>
    public bool IsLeftAlone { get; init; }

    /// <summary>It has restarted since it reported in this epoch.</summary>
    public bool HasWithdrawn { get; init; }

    /// <summary>This leader has not heard it yet. It is waited for and stays in the quorum, but
    /// nothing is begun that needs it.</summary>
    public bool IsUnknown { get; init; }

    /// <summary>It is the primary, and its server is known to be gone: it counts as silent.
    /// </summary>
    public bool IsDown { get; init; }

    /// <summary>Why it would take long to become a primary that others follow; null = no reason.
    /// </summary>
    public string? Unfit { get; init; }

    /// <summary>What applications would miss on it; null = nothing.</summary>
    public Shortcoming? Shortcoming { get; init; }

    /// <summary>How many replication slots would be lost if it took over.</summary>
    public int MissingSlots { get; init; }

    /// <summary>WAL that it has, and has not replayed.</summary>
    public long BacklogBytes { get; init; }

    /// <summary>Its replay is seconds behind, so it is passed over wherever that loses nothing.
    /// </summary>
    public bool IsSlow { get; init; }

    /// <summary>The archive may refuse the last WAL that it has, which a restore would need; see
    /// <see cref="FailoverState.HasTakenNumberOf"/>.</summary>
    public bool IsOnTakenNumber { get; init; }

    /// <summary>Its WAL continues beyond its report up to here, with an incomplete record; 0 = it
    /// does not. A standby that is still replaying counts such a record in its report, although it
    /// has no more commits than this one.</summary>
    public ulong ReceivedLsn { get; init; }

    /// <summary>This server has every commit of any server that has reported at most this
    /// position.</summary>
    public ulong CoveredLsn => Math.Max(Report?.AgreedLsn ?? 0, ReceivedLsn);

    /// <summary>What it has found when it tried to connect to the others; null = nothing.</summary>
    public UpstreamCheck[]? Checks { get; init; }

    /// <summary>Whether applications would work on it, as far as is known.</summary>
    public bool WouldServe => Shortcoming is not { IsCertain: true };

    /// <summary>Whether it would take over at once, and serve.</summary>
    public bool IsReady => Priority > 0 && Unfit is null && !IsDelayed && WouldServe;

    /// <summary>Whether it would get another server's WAL, as far as is known.</summary>
    public bool WouldFollow(int nodeId) =>
        !IsDelayed && Checks?.Any(c => c.NodeId == nodeId && c.HasFailed) != true;
}

/// <summary>The primary of a running epoch as it has described itself.</summary>
/// <param name="RenewedMs">When it last had a permit, on the leader's clock.</param>
/// <param name="InForce">What its commits wait for.</param>
/// <param name="WalEndLsn">End of its WAL, read after that had come into force.</param>
/// <param name="IsLeaving">Its server ends, and it will write no more in this epoch.</param>
/// <param name="IsDrained">It is handing over, and has no commit under way nor begins one.</param>
/// <param name="IsStalled">Its disk has finished no write for as long as a member may be silent.
/// </param>
/// <param name="HasProblem">It works, but another server should be the primary soon.</param>
/// <param name="IsRestarted">Its server has started again, and waits to be compared.</param>
/// <param name="Remedy">What is to be done about a fault in its work; null = nothing.</param>
public sealed record PrimaryObservation(
    long RenewedMs, SyncQuorum? InForce, ulong WalEndLsn, bool IsLeaving = false,
    bool IsDrained = false, bool IsStalled = false, bool HasProblem = false,
    bool IsRestarted = false, LeaderAction? Remedy = null);

/// <summary>All that the leader has heard.</summary>
/// <param name="NowMs">Its clock.</param>
/// <param name="PermitsEndMs">When the last permit ends that may exist: of those that it has
/// granted itself, and of those that another leader may have granted before its election.</param>
/// <param name="Members">All members that have a server.</param>
/// <param name="Primary">The running epoch's primary; null = not heard yet.</param>
/// <param name="ReportDeadlineMs">Until then it waits for the reports of all that it hears.</param>
/// <param name="IsPaused">An operator works on the servers: a silent primary stays.</param>
/// <param name="RestartDeadlineMs">Until then it waits for those reports if a primary has
/// restarted.</param>
public sealed record LeaderObservations(
    long NowMs, long PermitsEndMs, IReadOnlyList<MemberObservation> Members,
    PrimaryObservation? Primary = null, long ReportDeadlineMs = 0, bool IsPaused = false,
    long RestartDeadlineMs = 0)
{
    /// <summary>The members without a server. They count for the majority, and for nothing
    /// else.</summary>
    public IReadOnlyList<MemberObservation> Witnesses { get; init; } = [];

    /// <summary>Whether a member has not been silent for too long.</summary>
    public bool Hears(FailoverState state, MemberObservation member) =>
        !member.IsDown && NowMs - member.HeardMs <= state.FailoverAfterMs;
}

/// <summary>A member's own server.</summary>
public sealed record ServerObservation
{
    /// <summary>The member's node id.</summary>
    public required int NodeId { get; init; }

    /// <summary>The newest epoch that it has on its disk.</summary>
    public required long Epoch { get; init; }

    /// <summary>The epoch of its last report; 0 = none.</summary>
    public long ReportedEpoch { get; init; }

    /// <summary>Whether it accepts writes, as far as PostgreSQL is concerned.</summary>
    public required bool IsPrimary { get; init; }

    /// <summary>Node id of the server in its primary_conninfo; 0 = none.</summary>
    public int Upstream { get; init; }

    /// <summary>The timelines of its WAL.</summary>
    public required TimelineHistory History { get; init; }

    /// <summary>The end of its WAL.</summary>
    public required ulong EndLsn { get; init; }

    /// <summary>The position within this server's WAL at which a primary, this one or another, has
    /// restarted. What follows may not be the cluster's WAL. 0 = there is none.</summary>
    public ulong RestartedLsn { get; init; }

    /// <summary>How far a standby that streams no WAL has replayed; 0 = it streams, or is none.
    /// </summary>
    public ulong StoppedAtLsn { get; init; }

    /// <summary>Up to where its data needs WAL, because it was copied or rewound and has not had
    /// it yet; 0 = it needs none.</summary>
    public ulong NeededLsn { get; init; }

    /// <summary>The timeline that the state's primary has just said it is on; null = it was not
    /// reached.</summary>
    public Timeline? PrimaryTimeline { get; init; }

    /// <summary>It needs WAL that the primary no longer has, and gets none from an archive.
    /// </summary>
    public bool IsTooFarBehind { get; init; }

    /// <summary>What its commits wait for; null = not a primary, or not set yet.</summary>
    public SyncQuorum? InForce { get; init; }
}
