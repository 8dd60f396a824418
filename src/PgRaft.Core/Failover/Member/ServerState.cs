// PostgreSQL at one moment, as its member sees it.
// Threading: immutable. Failure: none.
namespace PgRaft.Core.Failover;

/// <summary>What a server is now; the numbers are those of PgraftServerRole in the ABI.</summary>
public enum ServerRole
{
    /// <summary>It recovers, and will be one of the others.</summary>
    Starting = 0,

    /// <summary>It replays WAL.</summary>
    Standby = 1,

    /// <summary>It writes WAL, whether it has a permit to commit or not.</summary>
    Primary = 2,
}

/// <summary>How a server becomes a standby; the numbers are those of PgraftJoin in the ABI.
/// </summary>
public enum JoinKind
{
    /// <summary>The server keeps its data as it is.</summary>
    Follow = 0,

    /// <summary>The server is rewound with pg_rewind.</summary>
    Rewind = 1,

    /// <summary>The server gets a copy of the primary's data.</summary>
    Clone = 2,
}

/// <summary>A member that follows a primary, as that one sees it.</summary>
/// <param name="NodeId">The member's node id.</param>
/// <param name="FlushedLsn">How far it has the WAL on its disk.</param>
/// <param name="IsCaughtUp">Whether it gets new WAL as it is written.</param>
public sealed record FollowingServer(int NodeId, ulong FlushedLsn, bool IsCaughtUp);

/// <summary>A server at one moment; mirrors PgraftDatabase in the ABI.</summary>
public sealed record ServerState
{
    /// <summary>PostgreSQL's identifier of its data.</summary>
    public required ulong SystemId { get; init; }

    /// <summary>Whether it is a primary, a standby, or still starting.</summary>
    public required ServerRole Role { get; init; }

    /// <summary>End of its WAL that is on disk; 0 = not known.</summary>
    public ulong EndLsn { get; init; }

    /// <summary>How far a standby has replayed.</summary>
    public ulong ReplayedLsn { get; init; }

    /// <summary>Where the WAL of a standby ends if a last, incomplete record is counted. It is 0
    /// unless the standby gets no more WAL and has replayed all.</summary>
    public ulong ReceivedLsn { get; init; }

    /// <summary>A standby gets no more WAL, and has received no whole record that it has not
    /// replayed. <see cref="EndLsn"/> still counts a part of one while the startup process is busy
    /// otherwise, for example with the archive or with its promotion.</summary>
    public bool LacksWholeRecord { get; init; }

    /// <summary>Whether it is a standby whose replay could make progress.</summary>
    public bool HasWalToReplay =>
        Role == ServerRole.Standby && EndLsn > ReplayedLsn && !LacksWholeRecord;

    /// <summary>Where the WAL begins that a primary still has.</summary>
    public ulong OldestLsn { get; init; }

    /// <summary>The timeline that its WAL ends on.</summary>
    public int Timeline { get; init; }

    /// <summary>How old the last commit is that a standby has replayed, if it has newer ones.
    /// </summary>
    public long LagMs { get; init; }

    /// <summary>Epoch and upstream that a standby goes by; see <see cref="RoleSettings"/>.
    /// </summary>
    public long RoleEpoch { get; init; }

    /// <summary>See <see cref="RoleEpoch"/>.</summary>
    public int RoleUpstream { get; init; }

    /// <summary>Whether a standby may still get WAL.</summary>
    public bool IsReceiving { get; init; }

    /// <summary>Whether it may still get WAL, but has no connection yet.</summary>
    public bool IsConnecting { get; init; }

    /// <summary>Whether a primary has had a checkpoint on its timeline: pg_rewind goes by that.
    /// </summary>
    public bool HasCheckpoint { get; init; }

    /// <summary>Transactions whose commit is under way.</summary>
    public int Committing { get; init; }

    /// <summary>Clients that are connected.</summary>
    public int Sessions { get; init; }

    /// <summary>Those of them that are kept; see <see cref="MemberOrder.KeepSessions"/>.</summary>
    public int KeptSessions { get; init; }

    /// <summary>The port of PostgreSQL.</summary>
    public int Port { get; init; }

    /// <summary>The server stops or restarts, or its postmaster is gone.</summary>
    public bool IsEnding { get; init; }

    /// <summary>It ends because its postmaster shuts down; it writes a checkpoint last.</summary>
    public bool IsShuttingDown { get; init; }

    /// <summary>How long its WAL has waited for its disk, which finishes no write.
    /// </summary>
    public long StalledMs { get; init; }

    /// <summary>A standby's WAL ends in the first half of a record. It has to start again before it
    /// can follow a primary that does not have the second.</summary>
    public bool IsTorn { get; init; }

    /// <summary>A standby was copied or rewound, and its data is not consistent before it has more
    /// WAL. Promoted now, it would not start again.</summary>
    public bool IsIncomplete { get; init; }

    /// <summary>Up to where such a standby's data needs WAL; 0 = its own WAL says so.</summary>
    public ulong NeededLsn { get; init; }

    /// <summary>The timeline that <see cref="NeededLsn"/> is on.</summary>
    public int NeededTimeline { get; init; }

    /// <summary>How often all its processes had to be started again within the last minute.
    /// </summary>
    public int Crashes { get; init; }

    /// <summary>The members that follow a primary.</summary>
    public IReadOnlyList<FollowingServer> Standbys { get; init; } = [];

    /// <summary>Where a primary's WAL ended at its start.</summary>
    public ulong StartedLsn { get; init; }

    /// <summary>The end of a commit on its present timeline that it has acknowledged as the
    /// primary, after standbys had confirmed it; 0 = none is known.</summary>
    public ulong ConfirmedLsn { get; init; }

    /// <summary>The token of its WAL receiver. No copy of the server has the same one.</summary>
    public ulong Token { get; init; }

    /// <summary>A user has delayed or paused its replay.</summary>
    public bool IsDelayed { get; init; }

    /// <summary>Its data comes from a recovery that a user has ordered.</summary>
    public bool IsRecovered { get; init; }

    /// <summary>WAL files that wait for its archiver.</summary>
    public int Unarchived { get; init; }

    /// <summary>How its archiver keeps up.</summary>
    public ArchiveState Archive { get; init; }

    /// <summary>The room beside WAL that has piled up; 0 = a rewind would lose that WAL.</summary>
    public long RewindRoomBytes { get; init; }

    /// <summary>The last reload had no effect, because a configuration file has an error.</summary>
    public bool HasSettingsError { get; init; }

    /// <summary>pgraft's settings have vanished from its files. It keeps their values until it
    /// restarts, and would then run without pgraft.</summary>
    public bool HasLostSettings { get; init; }

    /// <summary>Replay has stopped because the primary has higher limits than this server. If it
    /// were promoted, it would shut down.</summary>
    public bool HasLowLimits { get; init; }

    /// <summary>Its replication slots, without those of members.</summary>
    public SlotCount Slots { get; init; }

    /// <summary>PostgreSQL's server_version_num.</summary>
    public int Version { get; init; }

    /// <summary>When its postmaster started, in milliseconds since 1970.</summary>
    public long StartedUnixMs { get; init; }

    /// <summary>A setting has a new value that needs a restart.</summary>
    public bool HasPendingRestart { get; init; }

    /// <summary>How far it has the cluster's settings.</summary>
    public SettingsState Settings { get; init; }

    /// <summary>What poolers tell it.</summary>
    public PoolerWord Poolers { get; init; }

    /// <summary>The poolers that may have readers on it.</summary>
    public int UndrainedPoolers { get; init; }

    /// <summary>The permit that its sessions check. This property and the following ones are not a
    /// part of PgraftDatabase.</summary>
    public Permit Permit { get; init; }

    /// <summary>How far it has the cluster's login rules; null = its release has none.</summary>
    public LoginState? Logins { get; init; }

    /// <summary>What the databases need and its host lacks; null = that is not known.</summary>
    public HostLack[]? Lacks { get; init; }

    /// <summary>The timelines of its WAL by its history files, which do not tell origins.</summary>
    public IReadOnlyList<Timeline> Timelines { get; init; } = [];

    /// <summary>Its data is older than what it once had, until it has caught up.</summary>
    public bool IsRestored { get; init; }

    /// <summary>PostgreSQL tries to follow a timeline whose files were removed, and will until it
    /// restarts.</summary>
    public bool AimsAtRemovedTimeline { get; init; }

    /// <summary>Why it would be a bad primary, for people; null = it would not.</summary>
    public string? Problem { get; init; }

    /// <summary>The file system of pg_wal is nearly full.</summary>
    public bool IsWalDiskLow { get; init; }

    /// <summary>The probe of its disks; null = it has none.</summary>
    public ProbeState? Probe { get; init; }

    /// <summary>The URL at which its member answers as Patroni does; null = there is none that
    /// other hosts reach.</summary>
    public string? ApiUrl { get; init; }
}

/// <summary>Whether a server may commit: one word in its shared memory, which is all 0 after a
/// start.</summary>
/// <param name="Epoch">The epoch of the permit, and of the standbys that the server admits.</param>
/// <param name="EndMs">Until when, on the member's clock; 0 = not at all.</param>
/// <param name="IsHeld">Commits under way may end, and no other may begin.</param>
public readonly record struct Permit(long Epoch, long EndMs = 0, bool IsHeld = false)
{
    /// <summary>The permit of a server whose replication is not managed.</summary>
    public static Permit NotNeeded => new(0, long.MaxValue);

    /// <summary>Whether commits need no permit.</summary>
    public bool IsOpen => EndMs == long.MaxValue;

    /// <summary>Whether no commit can be acknowledged.</summary>
    public bool IsClosed => EndMs == 0;

    /// <summary>Whether a commit may begin at that time.</summary>
    public bool Allows(long nowMs) => !IsHeld && EndMs > nowMs;
}
