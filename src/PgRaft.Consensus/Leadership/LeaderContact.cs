// What an accepted append, or a piece of a snapshot, says of its leader.
// Threading: any thread. Failure: none.
using PgRaft.Consensus.Engine;
using PgRaft.Consensus.Loop;
using PgRaft.Consensus.Membership;
using PgRaft.Consensus.Node;

namespace PgRaft.Consensus.Leadership;

/// <summary>Signs of life of the leader that this node follows.</summary>
internal sealed class LeaderContact(
    EngineLog log, ConsensusLoop loop, OwnMembership membership,
    OtherMembers others, LeaderClient client)
{
    /// <summary>Highest log index that this node has heard to be committed anywhere.</summary>
    public long KnownCommitIndex => Math.Max(log.CommitIndex, loop.View.LeaderCommitIndex);

    /// <summary>An append or a piece of a snapshot of a leader was accepted.</summary>
    /// <param name="term">Its term.</param>
    /// <param name="leaderId">The leader.</param>
    /// <param name="commitIndex">An index that it says is committed.</param>
    public void Seen(long term, int leaderId, long commitIndex)
    {
        if (others.Find(leaderId) is { } leader)
        {
            leader.Contact.Presence.Heard();
            client.Heard(leader, mayConnect: membership.ClusterIncarnation != 0);
        }

        loop.Post(new LeaderHeard(term, leaderId, commitIndex));
    }
}
