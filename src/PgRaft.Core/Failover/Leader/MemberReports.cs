// The last report of each member in one term, and what follows from them for a decision.
// Threading: its owner's lock. Failure: none.
namespace PgRaft.Core.Failover;

/// <summary>A report, and when it came.</summary>
internal readonly record struct HeardReport(DatabaseReport Report, long HeardMs);

internal sealed class MemberReports(PrimaryContact contact, long termSinceMs)
{
    private readonly Dictionary<int, HeardReport> _heard = [];
    private readonly Dictionary<int, long> _followedMs = [];

    /// <summary>When the epoch came into its present phase.</summary>
    public long PhaseSinceMs { get; set; }

    public IEnumerable<HeardReport> All => _heard.Values;

    public MemberToken[] Tokens { get; private set; } = [];

    public HeardReport? this[int nodeId] =>
        _heard.TryGetValue(nodeId, out var heard) ? heard : null;

    /// <summary>Whether a report is of a server that takes part.</summary>
    public static bool IsOurs(FailoverState state, DatabaseReport report) =>
        report.SystemId == state.SystemId && report.Note is null;

    /// <summary>Whether a permit from now on would last beyond failover_after.</summary>
    public static bool IsStalling(FailoverState state, DatabaseReport report) =>
        report.StalledMs + Permits.LengthMs(state) > state.FailoverAfterMs;

    /// <summary>Keeps a report, unless a later one has overtaken it.</summary>
    public void Add(DatabaseReport report, FailoverState? state, long nowMs)
    {
        var last = this[report.NodeId]?.Report;
        if (last?.Revision > report.Revision)
        {
            return;
        }

        _heard[report.NodeId] = new HeardReport(report, nowMs);
        if (last?.Token != report.Token)
        {
            Tokens = [.. _heard.Select(h => new MemberToken(h.Key, h.Value.Report.Token))];
        }

        if (report is { Role: ServerRole.Primary, IsRestarted: false }
            && report.NodeId == state?.Primary && IsOurs(state, report))
        {
            contact.OnWalEnd(state, report.EndLsn);
        }
    }

    /// <summary>What a member has said, unless it has been silent for too long.</summary>
    public DatabaseReport? Recent(FailoverState state, int nodeId, long nowMs) =>
        this[nodeId] is { } heard && nowMs - heard.HeardMs < state.FailoverAfterMs
            ? heard.Report
            : null;

    /// <summary>When a member was last seen to follow the primary; before, it had no chance.
    /// </summary>
    public long FollowedMs(int nodeId) =>
        Math.Max(Math.Max(PhaseSinceMs, termSinceMs), _followedMs.GetValueOrDefault(nodeId));

    public MemberObservation[] Observe(FailoverState state, IReadOnlyList<int> members)
    {
        var all = new MemberObservation[members.Count];
        for (int i = 0; i < all.Length; i++)
        {
            all[i] = Observe(state, members[i]);
        }

        return all;
    }

    public MemberObservation Observe(FailoverState state, int nodeId)
    {
        bool isSynchronous = state.Quorums[^1].Standbys.Contains(nodeId);
        var primary = this[state.Primary];

        // As of the primary's last word: while it is silent nobody has left it. One that counts
        // already is given the time to connect again: when a primary's server ends, its
        // connections end first.
        long asOfMs = primary?.HeardMs ?? termSinceMs;
        bool mayConnect = isSynchronous && asOfMs - FollowedMs(nodeId) < state.FailoverAfterMs;
        if (this[nodeId] is not (var report, var heardMs))
        {
            // This leader may not have been told yet.
            return new MemberObservation
            {
                NodeId = nodeId,
                HeardMs = termSinceMs,
                FollowsEpoch = mayConnect ? state.Epoch : 0,
            };
        }

        bool isOurs = IsOurs(state, report);
        var following = isOurs ? Following(state, primary?.Report, nodeId) : null;
        if (following is not null)
        {
            _followedMs[nodeId] = asOfMs;
        }

        // One that is far behind would only be waited for.
        bool follows = following is not null && (following.IsCaughtUp || isSynchronous);
        return new MemberObservation
        {
            NodeId = nodeId,
            HeardMs = heardMs,
            Priority = isOurs && !IsStalling(state, report) ? report.Priority : 0,
            Report = isOurs && report.ReportedEpoch != 0
                ? new ServerReport(report.ReportedEpoch, report.ReportedLsn)
                : null,
            FollowsEpoch = follows || mayConnect ? state.Epoch : 0,
            FlushedLsn = following?.FlushedLsn ?? 0,
            LagBytes = contact.LagOf(state, report.EndLsn),
            HasProblem = report.Problem is not null,

            // The last primary has made the newest timeline, so data without it is older.
            IsRestored = report.IsRestored || (nodeId == state.Quorums[^1].Primary
                && report.Timeline.Number > 0
                && report.Timeline.Number < state.History.Newest.Number),
            IsRestarted = report.IsRestarted,
            HasForeignWal = report.HasForeignWal,
            IsDelayed = report.IsDelayed,
            IsLeftAlone = !isOurs || report.IsOff,
            HasWithdrawn = report.Epoch == state.Epoch && report.ReportedEpoch != state.Epoch,
        };
    }

    private static FollowingServer? Following(
        FailoverState state, DatabaseReport? primary, int nodeId)
    {
        foreach (var standby in primary?.Epoch == state.Epoch ? primary.Standbys ?? [] : [])
        {
            if (standby.NodeId == nodeId)
            {
                return standby;
            }
        }

        return null;
    }
}
