// How a server's archiver keeps up, and how the status and the history tell of that. The server
// itself protects its disk (shim/wal/backlog.c).
//
// A failing archive is no note of a member, because the server is as fit for its role as any other.
// The texts have no changing numbers, because each new headline is a line in every server's log.
// Threading: immutable. Failure: none.
namespace PgRaft.Core.Failover;

/// <summary>The default value means that all is well, or that the member runs release 1.3.
/// </summary>
public readonly record struct ArchiveState
{
    /// <summary>The archiver makes no progress, or too little for the disk.</summary>
    public bool IsFailing { get; init; }

    /// <summary>It has been at the same file for some seconds.</summary>
    public bool IsStuck { get; init; }

    /// <summary>The server keeps WAL only because that is not archived.</summary>
    public bool IsPiledUp { get; init; }

    /// <summary>For lack of room, a primary refuses writes, or a standby receives no WAL.</summary>
    public bool IsPaused { get; init; }

    /// <summary>How archive_command has last failed; null = it has not.</summary>
    public string? Failure { get; init; }

    /// <summary>When the server last dropped WAL that was not archived; 0 = its list of such WAL
    /// does not exist.</summary>
    public long DroppedUnixMs { get; init; }

    /// <summary>Where that gap begins, which identifies it; 0 = not known.</summary>
    public ulong DroppedLsn { get; init; }

    /// <summary>Cuts URLs and assignments out of a command's output, because they may be secret.
    /// </summary>
    public static string WithoutSecrets(string output) => string.Join(' ', output.Split(' ').Select(
        word => word.IndexOf("://", StringComparison.Ordinal) is >= 0 and var scheme
            ? $"{word[..scheme]}://..."
            : word).Select(word => word.Split('=') is [var name, _, ..] ? $"{name}=..." : word));

    /// <summary>Returns the state with a newly reported gap in its history, or null if there is
    /// none. The event has a kind that release 1.3 can read.</summary>
    internal static FailoverState? Recorded(FailoverState state, MemberReports reports, long unixMs)
    {
        // An event that a full history has pushed out must not come back.
        long oldestMs = state.Events.Count < FailoverState.MostEvents ? 0 : state.Events[0].AtMs;
        foreach (var heard in reports.All)
        {
            var archive = heard.Report.Archive;
            if (archive.DroppedLsn != 0 && archive.DroppedUnixMs > oldestMs && !state.Events.Any(
                e => e.Kind == EventKind.Maintenance && e.FromLsn == archive.DroppedLsn))
            {
                return new EventLog(unixMs, 0, 0, reports).Add(
                    state, EventKind.Maintenance, GapOf(heard.Report.NodeId), default,
                    archive.DroppedLsn);
            }
        }

        return null;
    }

    internal static string GapOf(int nodeId) =>
        $"node {nodeId} has dropped WAL that was not archived, so a restore of later commits may "
        + "need a new backup";

    internal string Cause() =>
        Failure is not null ? $"archive_command fails with {Failure}"
        : IsStuck ? "archive_command hangs or is not set, or archive_library fails"
        : "the archiver is behind";
}
