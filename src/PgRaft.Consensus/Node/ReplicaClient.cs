// From a read replica to the members. It has one connection to each that it has asked.
// Threading: one caller at a time. Failure: PgraftException with the member and the reason.
using PgRaft.Consensus.Engine;
using PgRaft.Consensus.Membership;
using PgRaft.Consensus.Transport;
using PgRaft.Core;

namespace PgRaft.Consensus.Node;

/// <summary>Asks members from outside the cluster.</summary>
internal sealed class ReplicaClient(NodeOptions options, PeerFactory peers) : IAsyncDisposable
{
    // One that was removed is asked no more, and its Peer would dial for ever.
    private const int UnusedMs = 60_000;

    private readonly Dictionary<MemberAddress, (Peer Peer, long UsedMs)> _asked = [];

    /// <summary>As <see cref="IRaftNode.AskMemberAsync"/>.</summary>
    public async ValueTask<ReadOnlyMemory<byte>> AskAsync(
        MemberAddress member, ReadOnlyMemory<byte> request, CancellationToken token)
    {
        long nowMs = Environment.TickCount64;
        var peer = _asked.GetValueOrDefault(member).Peer ?? peers.New(member);
        _asked[member] = (peer, nowMs);
        await CloseAsync(nowMs - UnusedMs).ConfigureAwait(false);
        try
        {
            var frame = new FrameWriter().Raw(request.Span);
            return await peer.Client
                .CallAsync(MessageType.Forward, frame, options.ElectionTimeout, token)
                .ConfigureAwait(false);
        }
        catch (PeerUnavailableException e)
        {
            throw new PgraftException(
                StatusCode.NoLeader, $"node {member.NodeId} does not answer this read replica",
                e.Message, inner: e);
        }
    }

    /// <inheritdoc/>
    public ValueTask DisposeAsync() => CloseAsync(long.MaxValue);

    private async ValueTask CloseAsync(long usedBeforeMs)
    {
        foreach (var (address, (peer, usedMs)) in _asked)
        {
            if (usedMs < usedBeforeMs)
            {
                _asked.Remove(address);
                await peer.DisposeAsync().ConfigureAwait(false);
            }
        }
    }
}
