// What members tell the leader of their databases, a few times a second, and what it answers. JSON,
// in a request of the kind that members pass on: a field that one side does not know is ignored.
// Threading: immutable. Failure: none.
using System.Text.Json.Serialization;

namespace PgRaft.Core.Failover;

/// <summary>Commits that depend on standbys.</summary>
public sealed record QuorumText(int Primary, int Needed, int[] Standbys)
{
    /// <summary>The same as text.</summary>
    public static QuorumText? Of(SyncQuorum? quorum) => quorum is null
        ? null
        : new QuorumText(quorum.Primary, quorum.Needed, [.. quorum.Standbys]);

    /// <summary>The same for decisions.</summary>
    public SyncQuorum ToQuorum() => new(Primary, Needed, Standbys);
}

/// <summary>A member's database as it is now.</summary>
public sealed record DatabaseReport
{
    /// <summary>Who reports.</summary>
    public int NodeId { get; init; }

    /// <summary>Of the replicated state that it goes by: reports may overtake one another.
    /// </summary>
    public long Revision { get; init; }

    /// <summary>PostgreSQL's identifier of its data.</summary>
    public ulong SystemId { get; init; }

    /// <summary>What the server is.</summary>
    public ServerRole Role { get; init; }

    /// <summary>The newest epoch on its disk, and what it has promised last.</summary>
    public long Epoch { get; init; }

    /// <summary>See <see cref="MemberRecord.ReportedEpoch"/>.</summary>
    public long ReportedEpoch { get; init; }

    /// <summary>See <see cref="MemberRecord.ReportedLsn"/>.</summary>
    public ulong ReportedLsn { get; init; }

    /// <summary>Where its WAL ends, and on which timeline.</summary>
    public ulong EndLsn { get; init; }

    /// <summary>How far a standby has replayed.</summary>
    public ulong ReplayedLsn { get; init; }

    /// <summary>That its WAL ends on.</summary>
    public Timeline Timeline { get; init; }

    /// <summary>How old the last commit is that a standby has replayed, if there are newer ones.
    /// </summary>
    public long LagMs { get; init; }

    /// <summary>All timelines; from whoever may become the registered primary.</summary>
    public Timeline[]? History { get; init; }

    /// <summary>Highest first; 0 = not to be promoted.</summary>
    public int Priority { get; init; }

    /// <summary>Where standbys connect.</summary>
    public string Host { get; init; } = "";

    /// <summary>See <see cref="Host"/>.</summary>
    public int Port { get; init; }

    /// <summary>Of a primary: whom its commits need.</summary>
    public QuorumText? InForce { get; init; }

    /// <summary>Of a primary: the members that follow it.</summary>
    public FollowingServer[]? Standbys { get; init; }

    /// <summary>Of a primary: it has ended all commits, to hand over.</summary>
    public bool IsDrained { get; init; }

    /// <summary>Management was switched off here: the last word until it is on again.</summary>
    public bool IsOff { get; init; }

    /// <summary>The server stops or restarts.</summary>
    public bool IsEnding { get; init; }

    /// <summary>Its data has to be replaced, and meanwhile it has no vote.</summary>
    [JsonPropertyName("wants_to_leave")]
    public bool WantsToRejoin { get; init; }

    /// <summary>How long commits of a primary have waited for its disk.</summary>
    public long StalledMs { get; init; }

    /// <summary>Whether a copy needs more WAL before it can be promoted.</summary>
    public bool IsIncomplete { get; init; }

    /// <summary>Whether its data is a backup that has not caught up yet.</summary>
    public bool IsRestored { get; init; }

    /// <summary>Why another server had better be the primary, for people; null = no reason.
    /// </summary>
    public string? Problem { get; init; }

    /// <summary>Of a primary: where the WAL begins that it still has.</summary>
    public ulong OldestLsn { get; init; }

    /// <summary>Of a primary: whether pg_rewind can tell its timeline.</summary>
    public bool HasCheckpoint { get; init; }

    /// <summary>Why the server takes no part at present, for people; null = it does.</summary>
    public string? Note { get; init; }

    /// <summary>What it has been waiting for, for people; null = nothing. Since 1.2, as the
    /// rest.</summary>
    public string? Waiting { get; init; }

    /// <summary>It has started as a primary, and was not appointed since: its data may be any.
    /// </summary>
    public bool IsRestarted { get; init; }

    /// <summary>Beyond its report it has WAL that a restarted primary may have written over.
    /// </summary>
    public bool HasForeignWal { get; init; }

    /// <summary>Its replay is delayed or paused on purpose.</summary>
    public bool IsDelayed { get; init; }

    /// <summary>What its WAL receiver connects with; 0 = nothing.</summary>
    public ulong Token { get; init; }
}

/// <summary>The leader's answer.</summary>
public sealed record DatabaseAnswer
{
    /// <summary>The epoch in which the member may commit; 0 = in none.</summary>
    public long PermitEpoch { get; init; }

    /// <summary>How long, from the moment of asking.</summary>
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

    /// <summary>Whether the others can do without it for a while.</summary>
    [JsonPropertyName("may_leave")]
    public bool MayRestartForRejoin { get; init; }

    /// <summary>How far the primary's WAL is.</summary>
    public ulong PrimaryEndLsn { get; init; }

    /// <summary>For a restored server: where the WAL of its epoch's primary ended at a moment after
    /// the restore; 0 = not known.</summary>
    public ulong CatchUpLsn { get; init; }

    /// <summary>All members, for people.</summary>
    public DatabaseRow[]? Members { get; init; }

    /// <summary>Whether its data can be copied by pg_rewind now.</summary>
    public bool IsPrimaryReady { get; init; }

    /// <summary>Of the members that the leader has heard; null from a leader of release 1.1.
    /// </summary>
    public MemberToken[]? Tokens { get; init; }
}

/// <summary>What a primary knows a member's WAL receiver by; 0 = by its name alone.</summary>
public readonly record struct MemberToken(int NodeId, ulong Token);

/// <summary>A member's database for people.</summary>
public sealed record DatabaseRow(
    int NodeId, string Role, int? Timeline, long? LagBytes, double? LagSeconds, string? Sync,
    string? Address, string? Note);
