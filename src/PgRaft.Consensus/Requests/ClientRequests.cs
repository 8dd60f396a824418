// What followers ask the leader for their clients.
// Threading: called concurrently for different connections. Failure: as PeerRequests; that this
// node does not lead is an answer.
using PgRaft.Consensus.Node;
using PgRaft.Consensus.Transport;
using PgRaft.Core;

namespace PgRaft.Consensus.Requests;

/// <summary>Answers followers.</summary>
internal sealed class ClientRequests(
    PeerAdmission admission, Reads reads, ForwardHandler forwarded, Func<ForwardHandler?> replicas)
{
    /// <summary>A follower has a read to confirm.</summary>
    public async ValueTask ReadIndexAsync(int sender, FrameWriter answer, CancellationToken token)
    {
        admission.RefuseFormerMember(sender);
        try
        {
            long index = await reads.LeaderIndexAsync(token).ConfigureAwait(false);
            answer.Int32((int)StatusCode.Ok).Int64(index);
        }
        catch (PgraftException e)
        {
            answer.Int32((int)e.Code).Text(e.Message);
        }
    }

    /// <summary>A client's request is for the leader.</summary>
    public async ValueTask ForwardAsync(
        int sender, ReadOnlyMemory<byte> body, FrameWriter answer, CancellationToken token)
    {
        admission.RefuseFormerMember(sender);
        var result = await forwarded(sender, body, token).ConfigureAwait(false);
        answer.Raw(result.Span);
    }

    /// <summary>Whether it is a read replica's: it comes from outside the cluster, and goes to a
    /// handler that changes nothing which members agree on.</summary>
    public bool IsOfReplica(Hello peer, MessageType type) =>
        type == MessageType.Forward && peer.ClusterIncarnation == 0 && replicas() is not null;

    /// <summary>See <see cref="IsOfReplica"/>.</summary>
    public async ValueTask AnswerReplicaAsync(
        int sender, ReadOnlyMemory<byte> body, FrameWriter answer, CancellationToken token)
    {
        var result = await replicas()!(sender, body, token).ConfigureAwait(false);
        answer.Raw(result.Span);
    }
}
