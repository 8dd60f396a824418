// Whether the cluster can do without a member while its data is rewound or copied, automatically or
// by "pgraft reinit". Meanwhile it has no vote and gives no report, so members are replaced one
// after another, as long as the rest is a majority.
// Threading: its owner's lock. Failure: none.
namespace PgRaft.Core.Failover;

internal sealed class Rejoins(MemberReports reports)
{
    // A member that was approved has stopped within this time.
    private const int StoppingMs = 5000;

    private readonly Dictionary<int, long> _approvedMs = [];

    /// <summary>Approves the rejoin of a member that cannot follow with the data that it has. In a
    /// cluster of two it is approved at once, because both members are always needed and waiting
    /// would not help.</summary>
    public bool Approve(FailoverState state, IReadOnlyList<int> members, int nodeId, long nowMs)
    {
        bool isApproved = members.Count < 3 || WhyNeeded(state, members, nodeId, nowMs) is null;
        if (isApproved)
        {
            _approvedMs[nodeId] = nowMs;
            reports.NoteLeaving(nodeId);
        }

        return isApproved;
    }

    /// <summary>Why the cluster needs a member now, in words; null = the others can do without
    /// it. Only those count that have reported after <paramref name="sinceMs"/>.</summary>
    public string? WhyNeeded(
        FailoverState state, IReadOnlyList<int> members, int nodeId, long nowMs,
        long sinceMs = long.MinValue)
    {
        int others = members.Count(id => id != nodeId && reports[id]?.HeardMs > sinceMs
            && reports.Recent(state, id, nowMs) is { IsEnding: false }
            && (!_approvedMs.TryGetValue(id, out long atMs) || nowMs - atMs > StoppingMs));
        bool isAsking = reports.Recent(state, nodeId, nowMs) is { WantsToRejoin: true };
        bool confirms = !isAsking && reports.GetsWal(state, nodeId, nowMs);
        return nodeId == state.Primary ? "it is the primary"
            : !isAsking && !state.IsSteady ? "a change of the primary is in progress"
            : others <= members.Count / 2 ? "the other members that are up are no majority"
            : confirms && QuorumWithout(state, members, nodeId, nowMs) is null
                ? "the mode is strict, and commits would lack standbys"
            : !confirms && members.Count >= 5 && IsAwaited(state, members, nodeId, nowMs)
                ? "a failover would still need its report; try again in a few seconds"
            : null;
    }

    // Whether a failover would need this member's report. From five members on, the rest is a
    // majority even without it and the primary. They would wait for its report, while it would wait
    // for a primary to copy from. So it must leave the quorums first, unless they cannot change
    // without it.
    private bool IsAwaited(
        FailoverState state, IReadOnlyList<int> members, int nodeId, long nowMs) =>
        state.Quorums.Any(q => q.Primary == nodeId || q.Standbys.Contains(nodeId))
        && state.Quorums.Count < FailoverState.MostQuorums
        && QuorumWithout(state, members, nodeId, nowMs) is not null;

    private SyncQuorum? QuorumWithout(
        FailoverState state, IReadOnlyList<int> members, int nodeId, long nowMs) => QuorumChoice.Of(
            state, state.Primary,
            reports.Observe(state, members, nowMs).Where(m => m.NodeId != nodeId
                && m.FollowsEpoch == state.Epoch
                && reports.Recent(state, m.NodeId, nowMs) is not null));
}
