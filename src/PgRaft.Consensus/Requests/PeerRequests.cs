// The server side of the peer protocol. Each kind of request has a class of its own.
// Threading: called concurrently for different connections. Failure: a broken invariant or a
// storage error ends the node; everything else ends the connection it came from.
using PgRaft.Consensus.Engine;
using PgRaft.Consensus.Leadership;
using PgRaft.Consensus.Loop;
using PgRaft.Consensus.Membership;
using PgRaft.Consensus.Metrics;
using PgRaft.Consensus.Node;
using PgRaft.Consensus.Recovery;
using PgRaft.Consensus.Replication;
using PgRaft.Consensus.Transport;
using PgRaft.Core;

namespace PgRaft.Consensus.Requests;

/// <summary>Handles members' requests for one node.</summary>
internal sealed class PeerRequests(
    EngineLog log, ConsensusLoop loop, Greetings greetings, PeerAdmission admission,
    VoteRequests votes, AppendRequests appends, SnapshotRequests snapshots,
    MembershipRequests membership, ClientRequests clients, EarlyCampaign campaign,
    LostMajorityCheck lostMajority, NodeMeters meters, NodeLifetime life)
    : IPeerHandler, IDisposable
{
    /// <inheritdoc/>
    public Hello Greeting(Hello peer) => greetings.Answer(peer);

    /// <inheritdoc/>
    public async ValueTask HandleAsync(
        Hello peer, Frame request, FrameWriter answer, CancellationToken token)
    {
        meters.PeerRequests.Increment();
        try
        {
            int sender = peer.NodeId;
            if (clients.IsOfReplica(peer, request.Type))
            {
                await clients.AnswerReplicaAsync(sender, request.Body, answer, token)
                    .ConfigureAwait(false);
                return;
            }

            admission.RejectForeignPeer(peer, request.Type);
            var body = new BodyReader(request.Body);
            var handling = request.Type switch
            {
                MessageType.Append =>
                    appends.AppendAsync(peer, AppendMessage.Read(request.Body), answer, token),
                MessageType.AppendPart =>
                    appends.AppendPartAsync(peer, request.Body, answer, token),
                MessageType.PreVote => votes.PreVoteAsync(sender, body, answer, token),
                MessageType.Vote => votes.VoteAsync(peer, body, answer, token),
                MessageType.SnapshotBegin => snapshots.BeginAsync(peer, body, answer, token),
                MessageType.SnapshotChunk => snapshots.ChunkAsync(peer, body, answer, token),
                MessageType.SnapshotEnd => snapshots.EndAsync(peer, body, answer, token),
                MessageType.ReadIndex => clients.ReadIndexAsync(sender, answer, token),
                MessageType.Forward => clients.ForwardAsync(sender, request.Body, answer, token),
                MessageType.TimeoutNow => TimeoutNow(sender, body, answer),
                MessageType.Report => Report(answer),
                MessageType.Join => membership.JoinAsync(peer, body, answer, token),
                MessageType.Removed => membership.RemovedAsync(peer, body, answer, token),
                _ => throw new InvalidDataException($"Unknown message type {(byte)request.Type}."),
            };
            await handling.ConfigureAwait(false);
        }
        catch (Exception e) when (e is InvariantViolatedException
            or PgraftException { Code: StatusCode.IoError or StatusCode.DiskFull })
        {
            life.Fail(e);
            throw;
        }
    }

    /// <inheritdoc/>
    public void Answered()
    {
        log.Answered();
        loop.AnnounceLeaderContact();
    }

    /// <inheritdoc/>
    public void Dispose() => appends.Dispose();

    // Answered before the election begins: the leader wants to know only whether to wait for it.
    private ValueTask TimeoutNow(int sender, BodyReader body, FrameWriter answer)
    {
        long term = body.Int64();
        long lastIndex = body.Int64();
        bool campaigns = campaign.TryBegin(term, sender, lastIndex);
        answer.Int64(log.Term).Byte(campaigns ? (byte)1 : (byte)0);
        return ValueTask.CompletedTask;
    }

    private ValueTask Report(FrameWriter answer)
    {
        lostMajority.Report().Write(answer);
        return ValueTask.CompletedTask;
    }
}
