// This node's role and whom it follows, as it says them, and what becomes of both over time.
// Threading: any thread. Failure: none.
using Microsoft.Extensions.Logging;
using PgRaft.Consensus.Engine;
using PgRaft.Consensus.Loop;
using PgRaft.Consensus.Membership;

namespace PgRaft.Consensus.Leadership;

/// <summary>What this node is.</summary>
internal sealed partial class OwnRole(
    int selfId, EngineLog log, ConsensusLoop loop, ActiveConfiguration active,
    OwnMembership membership, LeadershipHistory history, ILogger logger)
{
    /// <summary>Raised when another leader is known than before, with whether it is another node;
    /// must not block.</summary>
    public event Action<bool>? LeaderChanged;

    /// <summary>The leader that this node follows or is; 0 = none known.</summary>
    public int LeaderId => LeaderOf(log.Term, loop.View);

    /// <summary>The leader of a term while it is in contact. A removed node has none.</summary>
    public int LeaderOf(long term, ConsensusView view) =>
        membership.RemovedIndex == 0 ? view.LeaderAt(term, loop.NowNs) : 0;

    /// <summary>This node's role in its current term.</summary>
    public NodeRole In(long term, ConsensusView view)
    {
        var members = active.Members;
        if (members.IsEmpty)
        {
            return NodeRole.Waiting;
        }

        if (!members.Contains(selfId))
        {
            return NodeRole.Passive;
        }

        return view.Leads(term) ? NodeRole.Leader
            : view.IsCandidate ? NodeRole.Candidate
            : NodeRole.Follower;
    }

    /// <summary>Takes note of what is true now, if that is new.</summary>
    public void Note()
    {
        bool isOtherLeader = history.Note(() =>
        {
            long term = log.Term;
            var view = loop.View;
            return (In(term, view), term, LeaderOf(term, view));
        });
        if (!isOtherLeader)
        {
            return;
        }

        int leaderId = LeaderId;
        bool isOther = leaderId != 0 && leaderId != selfId;
        if (isOther)
        {
            LogFollows(logger, selfId, leaderId, log.Term);
        }

        LeaderChanged?.Invoke(isOther);
    }

    [LoggerMessage(116, LogLevel.Information,
        "node {NodeId} follows node {LeaderId}, the leader of term {Term}")]
    private static partial void LogFollows(
        ILogger logger, int nodeId, int leaderId, long term);
}
