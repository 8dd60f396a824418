// What the leader has heard of the read replicas in one term. It is kept apart from the members'
// reports, so that no decision about the primary or its quorum can depend on a replica.
// Threading: as LeaderState. Failure: none.
using System.Globalization;

namespace PgRaft.Core.Failover;

internal sealed class ReplicaReports
{
    // The next replica waits at most so long for one that restarts.
    private const int RestartLimitMs = 30_000;

    private readonly Dictionary<int, HeardReport> _heard = [];

    // The replicas that had a pending setting during a restart of the servers, with their tokens
    // then.
    private readonly Dictionary<int, ulong> _due = [];
    private (int NodeId, ulong Token, long SinceMs) _restarting;

    public void Add(DatabaseReport report, long nowMs) =>
        _heard[report.NodeId] = new HeardReport(report, nowMs);

    /// <summary>The members' tokens, and those of the replicas after them.</summary>
    public MemberToken[] TokensWith(MemberToken[] members, FailoverState state) =>
        state.Replicas.Count == 0
            ? members
            :
            [
                .. members.Where(m => !state.Replicas.Contains(m.NodeId)),
                .. state.Replicas.Where(_heard.ContainsKey)
                    .Select(id => new MemberToken(id, _heard[id].Report.Token)),
            ];

    /// <summary>The node ids of the replicas that a standby feeds; null if there are no
    /// replicas.</summary>
    public int[]? Fed(FailoverState state, long nowMs) => state.Replicas.Count == 0
        ? null
        : [.. state.Replicas.Where(id => Recent(state, id, nowMs) is { FeederId: not 0 })];

    /// <summary>What a replica has said, unless it has been silent for too long. It gets more time
    /// than a member, because it has to find a new leader first.</summary>
    public DatabaseReport? Recent(FailoverState state, int nodeId, long nowMs) =>
        _heard.TryGetValue(nodeId, out var heard) && nowMs - heard.HeardMs < state.WithoutLeaderMs
            ? heard.Report
            : null;

    /// <summary>Replicas restart one at a time, so that readers always have the others. The
    /// members' restart does not wait for them, and may end earlier.</summary>
    public bool IsRestartDue(FailoverState state, DatabaseReport report, long nowMs)
    {
        var (id, token) = (report.NodeId, report.Token);
        bool isPending = report is { IsDelayed: false, Settings.Problem: null }
            && report.Settings.IsOf(state) && report.Settings.Has(SettingsMarks.Restart);
        if (isPending && state.Restart is { IsRunning: true })
        {
            _due.TryAdd(id, token);
        }

        if (nowMs - _restarting.SinceMs > RestartLimitMs
            || (id == _restarting.NodeId && token != _restarting.Token && report.GetsWal))
        {
            _due.Remove(_restarting.NodeId);
            _restarting = default;
        }

        if (!isPending || !_due.TryGetValue(id, out ulong dueToken) || dueToken != token)
        {
            return false;
        }

        _restarting = _restarting.NodeId == 0 ? (id, token, nowMs) : _restarting;
        return _restarting.NodeId == id;
    }

    /// <summary>A replica's row in pgraft.cluster.</summary>
    public DatabaseRow RowOf(FailoverState state, int nodeId, ulong primaryEndLsn, long nowMs)
    {
        if (Recent(state, nodeId, nowMs) is not { } report)
        {
            return DatabaseRow.OfUnheard(nodeId, MemberRows.Replica, MemberRows.Silent) with
            {
                Zone = _heard.TryGetValue(nodeId, out var last) ? last.Report.Zone : null,
            };
        }

        bool getsWal = report.GetsWal && report.Epoch == state.Epoch;
        var note = TroubleOf(state, report, getsWal);
        return new DatabaseRow(
            nodeId, MemberRows.Replica, report.Timeline.Number == 0 ? null : report.Timeline.Number,
            report.Role == ServerRole.Standby && primaryEndLsn != 0
                ? Math.Max(0, (long)(primaryEndLsn - report.ReplayedLsn))
                : null,
            getsWal ? report.LagMs / 1000.0 : null, null,
            $"{report.Host}:{report.Port.ToString(CultureInfo.InvariantCulture)}",
            note?.Text, report.ApiUrl, note?.Code)
        {
            RaftPort = report.RaftPort,
            Build = report.Build,
            Zone = report.Zone,
        };
    }

    private static Coded? TroubleOf(FailoverState state, DatabaseReport report, bool getsWal) =>
        report.IsOff ? MemberRows.Off
        : MemberRows.WhyNoPart(report) ?? (report.Role == ServerRole.Primary
            ? new(NoteCodes.PromotedByHand, "it was promoted by hand, and may not commit")
            : Coded.Of(NoteCodes.Waiting, report.Waiting) ?? Coded.Of(NoteCodes.Unfit, report.Unfit)
            ?? Coded.Of(NoteCodes.Problem, report.Problem ?? report.Settings.Problem)
            ?? (report.IsDelayed ? MemberRows.Delayed
                : getsWal ? null
                : Coded.Of(NoteCodes.NoWal, report.Checks?.FirstOrDefault(
                    c => c.NodeId == state.Primary && c.Reach >= Reach.Refused)?.Finding
                    ?? "it does not follow the primary yet")));
}
