// The members' databases for people: the rows of pgraft.cluster and of the status page.
// Threading: as LeaderState. Failure: none.
using System.Globalization;

namespace PgRaft.Core.Failover;

/// <summary>Puts what the leader has heard into words.</summary>
public static class MemberRows
{
    /// <summary>The role of a read replica, whatever its server does.</summary>
    public const string Replica = "replica";

    internal const int StalledMs = 1000;

    internal static readonly Coded Delayed =
        new(NoteCodes.Delayed, "its replay is delayed or paused");

    internal static readonly Coded Silent = new(NoteCodes.Silent, "it has not reported recently");

    internal static readonly Coded Off =
        new(NoteCodes.Unmanaged, "\"pgraft.manage_replication\" is off on it");

    private static readonly Coded Rejoining = new(
        NoteCodes.Rejoining,
        "it has begun a rewind, a copy or a restart to follow the primary, and has not reported "
            + "since; \"pgraft status\" on its host shows how far it is");

    private static readonly Coded Restored = new(
        NoteCodes.Restored,
        "it was restored from a backup, and may lack acknowledged commits until it has caught up");

    /// <summary>A member's row. That of the primary also says what the leader waits for.</summary>
    public static DatabaseRow Of(LeaderState leader, FailoverState state, int nodeId, long nowMs) =>
        RowOf(leader, state, nodeId, nowMs) with
        {
            Alias = leader.Reports[nodeId]?.Report is { HostName: { } name } last
                ? $"{name}:{last.Port.ToString(CultureInfo.InvariantCulture)}"
                : null,
            Build = leader.Reports.Recent(state, nodeId, nowMs)?.Build,
        };

    /// <summary>The rows of the read replicas; null = there are none.</summary>
    public static DatabaseRow[]? OfReplicas(LeaderState leader, FailoverState state, long nowMs)
    {
        ulong end = leader.Reports.Recent(state, state.Primary, nowMs)?.EndLsn ?? 0;
        return state.Replicas.Count == 0
            ? null
            : [.. state.Replicas.Select(id => leader.Replicas.RowOf(state, id, end, nowMs))];
    }

    /// <summary>What is wrong with a member's server; null = nothing.</summary>
    internal static Coded? TroubleOf(
        MemberReports reports, FailoverState state, int nodeId, long nowMs) =>
        reports[nodeId]?.Report.IsOff == true ? Off
        : reports.Recent(state, nodeId, nowMs) is not { } report
            ? WhySilent(reports, state, nodeId, nowMs)
        : WhyNoPart(report) ?? (report.IsRestored && nodeId == state.Primary ? Restored
            : Coded.Of(NoteCodes.Waiting, report.Waiting) ?? Coded.Of(NoteCodes.Unfit, report.Unfit)
            ?? (report.IsDelayed ? Delayed
                : report.Role == ServerRole.Standby && IsWithoutWal(reports, state, nodeId)
                    ? new(NoteCodes.NoWal, WhyNoWal(reports, state, report))
                : report.IsRestored ? Restored
                : report.IsIncomplete
                    ? new(NoteCodes.Incomplete, "it cannot take over before its copy has more WAL")
                : report.StalledMs > StalledMs ? new(NoteCodes.DiskStalled, "its disk is stalled")
                : LesserTroubleOf(reports, state, report, nowMs)));

    internal static Coded? WhyNoPart(DatabaseReport report) => Coded.Of(
        report.HasLostCommits ? NoteCodes.LostCommits
            : report.ReplacedBy is not null ? NoteCodes.LeftBehind
            : NoteCodes.TakesNoPart,
        report.Note);

    internal static string LacksSlots(int count) =>
        $"lacks {Words.Count(count, "replication slot")} of the primary; its log says why";

    private static Coded WhySilent(
        MemberReports reports, FailoverState state, int nodeId, long nowMs) =>
        Coded.Of(NoteCodes.DiskStalled, reports.WhyBlocked(state, nodeId, nowMs))
        ?? (reports.IsLeaving(nodeId) ? Rejoining : Silent);

    private static DatabaseRow RowOf(
        LeaderState leader, FailoverState state, int nodeId, long nowMs)
    {
        var reports = leader.Reports;
        string? waiting = nodeId == state.Primary ? leader.Waiting : null;
        if (reports.Recent(state, nodeId, nowMs) is not { } report)
        {
            return DatabaseRow.OfUnheard(
                nodeId, reports.IsWitness(state, nodeId) ? "witness" : "unknown",
                reports[nodeId]?.Report.IsOff == true ? Off
                    : waiting is null ? WhySilent(reports, state, nodeId, nowMs)
                    : Silent with { Text = $"{Silent.Text}; {waiting}" });
        }

        if (report.IsWitness)
        {
            return new DatabaseRow(nodeId, "witness", null, null, null, null, null, null);
        }

        ulong end = reports.Recent(state, state.Primary, nowMs)?.EndLsn ?? 0;
        bool isStandby = report.Role == ServerRole.Standby;
        bool isPrimary = report is { Role: ServerRole.Primary, IsRestarted: false }
            && nodeId == state.Primary && state.Phase == EpochPhase.Running
            && MemberReports.IsOurs(state, report);
        var quorum = state.Quorums[^1];
        bool getsWal = isStandby && reports.GetsWal(state, nodeId, nowMs);
        var note = state.Successor == nodeId && report.Note is null
            ? new(NoteCodes.TakesOver, "takes over")
            : TroubleOf(reports, state, nodeId, nowMs) ?? Coded.Of(NoteCodes.LeaderWaits, waiting);
        return new DatabaseRow(
            nodeId,
            isPrimary ? "primary"
                : report.Role == ServerRole.Primary ? "fenced"
                : report.Settings.Has(SettingsMarks.NoReads) ? "starting"
                : report.Role.ToString().ToLowerInvariant(),
            report.Timeline.Number == 0 ? null : report.Timeline.Number,
            isStandby && end != 0 ? Math.Max(0, (long)(end - report.ReplayedLsn)) : null,
            getsWal ? report.LagMs / 1000.0 : null,
            !isStandby ? null
                : quorum.Counts(nodeId) ? "sync"
                : "async",
            $"{report.Host}:{report.Port.ToString(CultureInfo.InvariantCulture)}",
            note?.Text, report.ApiUrl, note?.Code);
    }

    // Missing slots can last long, and another problem can be their cause, so the note names both.
    private static Coded? LesserTroubleOf(
        MemberReports reports, FailoverState state, DatabaseReport report, long nowMs)
    {
        string? problem = report.Problem ?? report.Settings.Problem
            ?? reports.WhyUnreachable(state, report.NodeId, nowMs)
            ?? report.Checks?.FirstOrDefault(c => c is { Times: > 1, Finding: not null })?.Finding;
        int missing = reports.MissingSlotsOf(state, report);
        var other = Coded.Of(NoteCodes.Problem, problem)
            ?? Coded.Of(NoteCodes.Shortcoming, ShortcomingOf(reports, state, report, nowMs));
        return missing <= 0 ? other
            : other is null ? new(NoteCodes.LacksSlots, $"it {LacksSlots(missing)}")
            : new(NoteCodes.Problem, $"it {LacksSlots(missing)}; {other.Value.Text}");
    }

    private static string? ShortcomingOf(
        MemberReports reports, FailoverState state, DatabaseReport report, long nowMs) =>
        report.NodeId != state.Primary ? reports.ShortcomingOf(state, report)?.Text
        : report.Lacks is not [_, ..] ? null
        : reports.All.Where(other => reports.GetsWal(state, other.Report.NodeId, nowMs))
            .Select(other => Shortcomings.OfPrimary(report, other.Report))
            .FirstOrDefault(note => note is not null);

    // Whether the primary reports, and this standby has confirmed nothing to it for a while.
    private static bool IsWithoutWal(MemberReports reports, FailoverState state, int nodeId) =>
        state.Phase == EpochPhase.Running && reports[state.Primary] is { } primary
        && primary.HeardMs - reports.FollowedMs(nodeId) > state.FailoverAfterMs;

    private static string WhyNoWal(
        MemberReports reports, FailoverState state, DatabaseReport report) =>
        report.Archive.IsPaused
            ? "it receives no WAL, because WAL that it has not archived has nearly filled its disk"
        : reports[state.Primary]?.Report.Standbys?.Any(s => s.NodeId == report.NodeId) == true
            ? "it is connected to the primary and confirms no WAL: the network, its disk, its WAL "
                + "receiver or the primary's WAL sender hangs"
            : "it receives no WAL from the primary; "
                + (report.Checks?.FirstOrDefault(
                    c => c.NodeId == state.Primary && c.Reach >= Reach.Refused)?.Finding
                    ?? "see its log for the reason");
}
