// The C# mirror of shim/pgraft_abi.h, field by field and in its order; tests compare the layout
// with what the C compiler makes of the header. Names follow C#, not the header.
// Threading: plain memory; who may touch it when is in the header. Failure: none.
using System.Runtime.InteropServices;

namespace PgRaft.Native;

internal static class Abi
{
    public const uint Version = 28;
    public const int ErrorTextBytes = 512;
    public const int LogTextBytes = 1024;
    public const int LogCategoryBytes = 64;
    public const int MaxStandbys = 56;
    public const int ConnInfoBytes = 2048;
    public const ulong PermitNotNeeded = (1UL << 40) - 1;
}

internal enum AbiOrder
{
    Look = 1,
    SetRole = 2,
    Promote = 3,
    EndSessions = 4,
    Join = 5,
    SetTokens = 6,
    CheckUpstreams = 7,
    ApplySettings = 8,
    TryLoginRules = 9,
    Reload = 10,
    Drain = 11,
    KeepSessions = 12,
    EndKeptSessions = 13,
}

internal enum AbiLogLevel
{
    Debug = 0,
    Info = 1,
    Warning = 2,
    Error = 3,
}

[StructLayout(LayoutKind.Sequential)]
internal struct PgraftHandshake
{
    public uint AbiVersion;
    public uint ConfigBytes;
    public uint StatusBytes;
    public uint LogRecordBytes;
    public uint OrderBytes;
    public uint DatabaseBytes;
}

[StructLayout(LayoutKind.Sequential)]
internal unsafe struct PgraftSetting
{
    public byte* Name;
    public byte* Value;
}

[StructLayout(LayoutKind.Sequential)]
internal unsafe struct PgraftFinding
{
    public byte* Subject;
    public byte* Severity;
    public byte* Text;
    public byte* Advice;
    public byte* Code;
}

[StructLayout(LayoutKind.Sequential)]
internal unsafe struct PgraftConfig
{
    public uint AbiVersion;
    public uint StructBytes;
    public ulong WorkerGeneration;
    public int WakeFd;
    public int Debug;
    public int SettingsCount;
    public int FindingsCount;
    public long QuorumSinceUs;
    public long LiveMembersSinceUs;
    public long MayActSinceUs;
    public byte* DataDir;
    public byte* Version;
    public PgraftSetting* Settings;
    public PgraftFinding* Findings;
    public ulong* Permit;
    public byte* DatabaseDir;
    public byte* DatabaseNonce;
    public long DatabaseNonceBytes;
}

[StructLayout(LayoutKind.Sequential)]
internal unsafe struct PgraftOrder
{
    public long Epoch;
    public fixed ulong Tokens[Abi.MaxStandbys];
    public int Code;
    public int Upstream;
    public int Join;
    public int Needed;
    public int StandbyCount;
    public fixed int Standbys[Abi.MaxStandbys];
    public int MemberCount;
    public fixed int Members[Abi.MaxStandbys];
    public fixed byte Conninfo[Abi.ConnInfoBytes];
    public int UsesArchive;
    public int Reserved;
}

[StructLayout(LayoutKind.Sequential)]
internal unsafe struct PgraftDatabase
{
    public ulong SystemId;
    public ulong EndLsn;
    public ulong ReplayedLsn;
    public ulong ReceivedLsn;
    public ulong OldestLsn;
    public ulong NeededLsn;
    public ulong StartedLsn;
    public ulong ConfirmedLsn;
    public ulong Token;
    public long RoleEpoch;
    public long LagMs;
    public long StalledMs;
    public long StartedUnixMs;
    public int RoleUpstream;
    public int Role;
    public int Timeline;
    public int IsReceiving;
    public int IsConnecting;
    public int HasCheckpoint;
    public int Committing;
    public int Sessions;
    public int Port;
    public int IsEnding;
    public int IsShuttingDown;
    public int HasPendingRestart;
    public int Crashes;
    public int IsTorn;
    public int IsIncomplete;
    public int IsDelayed;
    public int IsRecovered;
    public int Unarchived;
    public int NeededTimeline;
    public int HasSettingsError;
    public int HasLowLimits;
    public int Slots;
    public int MissingSlots;
    public int ServerVersion;
    public int Status;
    public int StandbyCount;
    public fixed int Standbys[Abi.MaxStandbys];
    public fixed int IsCaughtUp[Abi.MaxStandbys];
    public fixed ulong StandbyLsns[Abi.MaxStandbys];
    public fixed byte Error[Abi.ErrorTextBytes];
    public long SettingsRevision;
    public long SettingsMarks;
    public fixed byte PendingSettings[Abi.ErrorTextBytes];
    public fixed byte SettingsProblem[Abi.ErrorTextBytes];
    public long HasLostSettings;
    public int IsArchiveFailing;
    public int IsArchiverStuck;
    public int IsWalPiledUp;
    public int IsWalPaused;
    public long RewindRoomBytes;
    public long DroppedUnixMs;
    public ulong DroppedLsn;
    public fixed byte ArchiveFailure[Abi.ErrorTextBytes];
    public long PoolerWord;
    public long UndrainedPoolers;
    public long KeptSessions;
    public long LacksWholeRecord;
}

[StructLayout(LayoutKind.Sequential)]
internal unsafe struct PgraftStatus
{
    public ulong Sequence;
    public ulong WorkerGeneration;
    public long LeaseDeadlineNs;
    public long LeaderDeadlineNs;
    public long NoQuorumDeadlineNs;
    public long Term;
    public long CommitIndex;
    public long KnownCommitIndex;
    public long AppliedIndex;
    public long LastIndex;
    public long FirstIndex;
    public long SnapshotIndex;
    public long SnapshotTerm;
    public long LogBytes;
    public long MessagesProcessed;
    public long HeartbeatsSent;
    public long ElectionsTriggered;
    public long RequestsProcessed;
    public long LogRecordsDropped;
    public long WrittenNs;
    public long WallOffsetNs;
    public long QuorumSinceUs;
    public long LiveMembersSinceUs;
    public long MayActSinceUs;
    public int State;
    public int Role;
    public int NodeId;
    public int LeaderId;
    public int Members;
    public int LiveMembers;
    public int RequestsPending;
    public int QueueFull;
    public int ErrorStatus;
    public int LeaderUnreachable;
    public fixed byte Error[Abi.ErrorTextBytes];
}

[StructLayout(LayoutKind.Sequential)]
internal unsafe struct PgraftLogRecord
{
    public int Level;
    public int EventId;
    public fixed byte Category[Abi.LogCategoryBytes];
    public fixed byte Text[Abi.LogTextBytes];
}
