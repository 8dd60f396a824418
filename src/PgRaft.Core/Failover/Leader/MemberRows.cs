// The members' databases for people: the rows of pgraft.cluster and of the status page.
// Threading: as LeaderState. Failure: none.
using System.Globalization;

namespace PgRaft.Core.Failover;

/// <summary>Puts what the leader has heard into words.</summary>
public static class MemberRows
{
    private const int StalledMs = 1000;
    private const string NoWal =
        "it receives no WAL from the primary; see its log for the reason: usually the role in "
        + "pgraft.replication_conninfo lacks REPLICATION, or the primary's pg_hba.conf lacks an "
        + "entry";

    private const string Restored =
        "it was restored from a backup, and may lack acknowledged commits until it has caught up";

    /// <summary>A member's row. That of the primary also says what the leader waits for.</summary>
    public static DatabaseRow Of(LeaderState leader, FailoverState state, int nodeId, long nowMs)
    {
        var reports = leader.Reports;
        string? waiting = nodeId == state.Primary ? leader.Waiting : null;
        if (reports.Recent(state, nodeId, nowMs) is not { } report)
        {
            const string Silent = "it has not reported recently";
            return new DatabaseRow(
                nodeId, "unknown", null, null, null, null, null,
                waiting is null ? Silent : $"{Silent}; {waiting}");
        }

        ulong end = reports[state.Primary]?.Report.EndLsn ?? 0;
        bool isStandby = report.Role == ServerRole.Standby;
        bool isPrimary = report is { Role: ServerRole.Primary, IsRestarted: false }
            && nodeId == state.Primary && state.Phase == EpochPhase.Running
            && MemberReports.IsOurs(state, report);
        var quorum = state.Quorums[^1];
        return new DatabaseRow(
            nodeId,
            isPrimary ? "primary"
                : report.Role == ServerRole.Primary ? "fenced"
                : report.Role.ToString().ToLowerInvariant(),
            report.Timeline.Number == 0 ? null : report.Timeline.Number,
            isStandby && end != 0 ? Math.Max(0, (long)(end - report.ReplayedLsn)) : null,
            isStandby ? report.LagMs / 1000.0 : null,
            !isStandby ? null
                : quorum.Needed > 0 && quorum.Standbys.Contains(nodeId) ? "sync"
                : "async",
            $"{report.Host}:{report.Port.ToString(CultureInfo.InvariantCulture)}",
            NoteOf(reports, state, report) ?? waiting);
    }

    private static string? NoteOf(
        MemberReports reports, FailoverState state, DatabaseReport report) =>
        report.Note ?? (state.Successor == report.NodeId ? "takes over"
            : report.IsRestored && report.NodeId == state.Primary ? Restored
            : report.Waiting is { } waiting ? waiting
            : report.IsDelayed ? "its replay is delayed or paused"
            : report.Role == ServerRole.Standby && IsWithoutWal(reports, state, report.NodeId)
                ? NoWal
            : report.IsRestored ? Restored
            : report.IsIncomplete ? "it cannot take over before its copy has more WAL"
            : report.StalledMs > StalledMs ? "its disk is stalled"
            : report.Problem);

    // The primary is there, and has not sent it anything for a while.
    private static bool IsWithoutWal(MemberReports reports, FailoverState state, int nodeId) =>
        state.Phase == EpochPhase.Running && reports[state.Primary] is { } primary
        && primary.Report.Standbys?.Any(s => s.NodeId == nodeId) != true
        && primary.HeardMs - reports.FollowedMs(nodeId) > state.FailoverAfterMs;
}
