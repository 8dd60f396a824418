// Which members may ask this node for what. A request that is refused ends its connection.
// Threading: any thread. Failure: InvalidDataException, which says why.
using PgRaft.Consensus.Loop;
using PgRaft.Consensus.Membership;
using PgRaft.Consensus.Transport;

namespace PgRaft.Consensus.Requests;

/// <summary>Refuses requests of nodes that have no business here.</summary>
internal sealed class PeerAdmission(
    OwnMembership membership, ActiveConfiguration active, ConsensusLoop loop)
{
    /// <summary>Refuses a peer that does not belong to this node's founding (hazard 12).</summary>
    /// <remarks>Not only at the hello: this node may have founded a cluster, joined one, or gone on
    /// alone since, and the members that it left must not reach it over an open connection. Node
    /// ids are not compared: a rightful candidate or leader may be a member by an entry that this
    /// node does not have yet (hazard 30). While one cluster adds this node, it takes nothing from
    /// another that has not asked it to join, too.</remarks>
    public void RejectForeignPeer(Hello peer, MessageType type)
    {
        long mine = membership.ClusterIncarnation;
        if (mine == 0 && type != MessageType.Join)
        {
            mine = membership.JoinedFounding;
        }
        else if (type == MessageType.Join && membership.MayLeaveFounding)
        {
            mine = 0;
        }

        if (peer.ClusterIncarnation == 0 || (mine != 0 && mine != peer.ClusterIncarnation))
        {
            throw new InvalidDataException(
                $"node {peer.NodeId} does not belong to the cluster that this node belongs to");
        }
    }

    /// <summary>Refuses entries while this node is no member.</summary>
    /// <remarks>What an emptied data_dir acknowledges counts for what it had before. A leader with
    /// an old configuration may still take this node for a member.</remarks>
    public void RequireMembership(int sender)
    {
        if (!membership.TakesEntries)
        {
            throw new InvalidDataException(
                $"node {sender} treats this node as a member, but it is not one: it was removed, "
                + "or its pgraft.data_dir was emptied; remove it on the leader and add it again");
        }
    }

    /// <summary>Refuses a second leader of one term.</summary>
    /// <remarks><i>Invariant</i>: at most one leader a term (Ongaro 2014 §3.4).</remarks>
    public void RefuseSecondLeader(int sender, long term)
    {
        int leader = loop.View.LeaderOf(term);
        if (leader != 0 && leader != sender)
        {
            throw new InvalidDataException(
                $"node {sender} claims to lead term {term}, in which node {leader} leads");
        }
    }

    /// <summary>Refuses requests for clients of a node that was removed. It may not know that yet,
    /// and must not serve them through this one.</summary>
    public void RefuseFormerMember(int sender)
    {
        if (!active.Members.Contains(sender))
        {
            throw new InvalidDataException($"node {sender} is not a member of the cluster");
        }
    }
}
