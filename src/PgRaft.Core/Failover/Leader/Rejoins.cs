// Whether the cluster can do without a member while its data is rewound or copied, by itself or by
// "pgraft reinit". Meanwhile it has no vote and gives no report, so members go one after another,
// as long as the rest is a majority.
// Threading: its owner's lock. Failure: none.
namespace PgRaft.Core.Failover;

internal sealed class Rejoins(MemberReports reports)
{
    // An approved member has stopped by then.
    private const int StoppingMs = 5000;

    private readonly Dictionary<int, long> _approvedMs = [];

    /// <summary>For a member that cannot follow with the data that it has. Of two members both are
    /// needed, whatever they wait for.</summary>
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

    /// <summary>The reason, for people; null = the others can do without it.</summary>
    public string? WhyNeeded(
        FailoverState state, IReadOnlyList<int> members, int nodeId, long nowMs)
    {
        int others = members.Count(id => id != nodeId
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

    // Five members are a majority without it and the primary. They would wait for its report, and
    // it for a primary. But a quorum that cannot change needs it back first.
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
