// What a node is told of its own membership.
// Threading: called concurrently for different connections; both take turns with votes, of which
// one that is under way has been judged by what was known before. Failure: as PeerRequests.
using PgRaft.Consensus.Engine;
using PgRaft.Consensus.Membership;
using PgRaft.Consensus.Transport;

namespace PgRaft.Consensus.Requests;

/// <summary>Answers a member that adds this node, or says that it was removed.</summary>
internal sealed class MembershipRequests(
    NodeOptions options, EngineLog log, OwnMembership membership, MembershipKeeper keeper,
    PeerFactory peers, PeerAdmission admission, RequestTurn turn)
{
    /// <summary>A leader is about to add this node.</summary>
    public async ValueTask JoinAsync(
        Hello peer, BodyReader body, FrameWriter answer, CancellationToken token)
    {
        long term = body.Int64();
        long lastIndex = body.Int64();
        var places = Reach.ReadPlaces(ref body);
        bool accepted = false;
        admission.RefuseSecondLeader(peer.NodeId, term);
        await turn.EnterAsync(peer, MessageType.Join, token).ConfigureAwait(false);
        try
        {
            accepted = await membership.JoinAsync(term, lastIndex, peer.ClusterIncarnation)
                .ConfigureAwait(false);
        }
        finally
        {
            turn.Leave();
        }

        await keeper.SettleAsync(token).ConfigureAwait(false);
        var missed = accepted ? await TryReachAsync(places, token).ConfigureAwait(false) : [];
        answer.Int64(log.Term).Byte(accepted ? (byte)1 : (byte)0);
        Reach.WriteMissed(answer, missed);
    }

    /// <summary>A member says that this node was removed. A node founded meanwhile is no member of
    /// the sender's cluster any more.</summary>
    public async ValueTask RemovedAsync(
        Hello peer, BodyReader body, FrameWriter answer, CancellationToken token)
    {
        long index = body.Int64();
        await turn.EnterAsync(peer, MessageType.Removed, token).ConfigureAwait(false);
        try
        {
            await membership.LearnRemovalAsync(index, peer.NodeId).ConfigureAwait(false);
        }
        finally
        {
            turn.Leave();
        }

        await keeper.SettleAsync(token).ConfigureAwait(false);
        answer.Int64(log.Term);
    }

    // Not in turn: it may take as long as a connection.
    private Task<Missed[]> TryReachAsync(MemberAddress[] places, CancellationToken token) =>
        Reach.TryAsync(
            places, place => peers.New(place), Reach.LimitOf(options.ElectionTimeoutMs), token);
}
