// Which member may restart to be rewound or copied. Meanwhile it has no vote and gives no report,
// so they go one after another, as long as the rest is a majority.
// Threading: its owner's lock. Failure: none.
namespace PgRaft.Core.Failover;

internal sealed class Rejoins(MemberReports reports)
{
    // An approved member has stopped by then.
    private const int StoppingMs = 5000;

    private readonly Dictionary<int, long> _approvedMs = [];

    /// <summary>Of two members both are needed, whatever they wait for.</summary>
    public bool Approve(FailoverState state, IReadOnlyList<int> members, int nodeId, long nowMs)
    {
        int others = members.Count(id => id != nodeId
            && reports.Recent(state, id, nowMs) is { IsEnding: false }
            && (!_approvedMs.TryGetValue(id, out long atMs) || nowMs - atMs > StoppingMs));
        bool isApproved = members.Count < 3
            || (others > members.Count / 2
                && (members.Count < 5 || !IsAwaited(state, members, nodeId, nowMs)));
        if (isApproved)
        {
            _approvedMs[nodeId] = nowMs;
        }

        return isApproved;
    }

    // Five members are a majority without it and the primary. They would wait for its report, and
    // it for a primary. But a quorum that cannot change needs it back first.
    private bool IsAwaited(FailoverState state, IReadOnlyList<int> members, int nodeId, long nowMs)
    {
        var followers = reports.Observe(state, members, nowMs).Where(m => m.NodeId != nodeId
            && m.FollowsEpoch == state.Epoch && reports.Recent(state, m.NodeId, nowMs) is not null);
        return state.Quorums.Any(q => q.Primary == nodeId || q.Standbys.Contains(nodeId))
            && state.Quorums.Count < FailoverState.MostQuorums
            && QuorumChoice.Of(state, state.Primary, followers) is not null;
    }
}
