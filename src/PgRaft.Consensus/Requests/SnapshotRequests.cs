// The receiving side of a snapshot: each piece is also a heartbeat, a snapshot that is already
// covered is not refused but acknowledged, and one for which there is no room is refused: the
// leader begins again later, and until then this node has the old one, its log and its vote.
// Threading: called concurrently for different connections; what touches the disk leaves the pool.
// Failure: as PeerRequests, but lack of room for what arrives, up to its getting a name, ends
// nothing but the transfer (SnapshotInbox).
using PgRaft.Consensus.Engine;
using PgRaft.Consensus.Membership;
using PgRaft.Consensus.Node;
using PgRaft.Consensus.Replication;
using PgRaft.Consensus.Transport;
using PgRaft.Core;

namespace PgRaft.Consensus.Requests;

/// <summary>Takes the leader's snapshot.</summary>
internal sealed class SnapshotRequests(
    EngineLog log, CurrentEngine engine, SnapshotInbox inbox, MembershipKeeper keeper,
    AppendRequests appends, RequestTurn turn)
{
    /// <summary>A snapshot is about to come.</summary>
    public async ValueTask BeginAsync(
        Hello peer, BodyReader body, FrameWriter answer, CancellationToken token)
    {
        long term = body.Int64();
        long index = body.Int64();
        long snapshotTerm = body.Int64();
        long length = body.Int64();
        bool accepted = await appends.HeartbeatAsync(peer, term, index, token)
            .ConfigureAwait(false);
        var status = SnapshotAnswer.Refused;
        if (accepted)
        {
            status = index <= log.CommitIndex
                ? SnapshotAnswer.AlreadyThere
                : SnapshotAnswer.Accepted;
        }

        if (status == SnapshotAnswer.Accepted)
        {
            await DedicatedThread.SwitchTo();
            status = inbox.Begin(peer.NodeId, term, index, snapshotTerm, length)
                ? SnapshotAnswer.Accepted
                : SnapshotAnswer.Refused;
        }

        answer.Int64(log.Term).Byte((byte)status);
    }

    /// <summary>Takes a piece.</summary>
    public async ValueTask ChunkAsync(
        Hello peer, BodyReader body, FrameWriter answer, CancellationToken token)
    {
        long term = body.Int64();
        long index = body.Int64();
        long offset = body.Int64();
        bool accepted = await appends.HeartbeatAsync(peer, term, index, token)
            .ConfigureAwait(false);
        if (accepted)
        {
            var piece = body.Bytes();
            await DedicatedThread.SwitchTo();
            accepted = inbox.Write(peer.NodeId, term, index, offset, piece.Span);
        }

        answer.Int64(log.Term)
            .Byte((byte)(accepted ? SnapshotAnswer.Accepted : SnapshotAnswer.Refused));
    }

    /// <summary>All pieces have come.</summary>
    public async ValueTask EndAsync(
        Hello peer, BodyReader body, FrameWriter answer, CancellationToken token)
    {
        long term = body.Int64();
        long index = body.Int64();
        var status = SnapshotAnswer.Refused;
        await DedicatedThread.SwitchTo();
        if (inbox.Take(peer.NodeId, term, index) is { } snapshot)
        {
            using (snapshot.File)
            {
                status = await TryInstallAsync(peer, term, snapshot, token).ConfigureAwait(false);
            }
        }

        answer.Int64(log.Term).Byte((byte)status);
    }

    private async ValueTask<SnapshotAnswer> TryInstallAsync(
        Hello peer, long term, IncomingSnapshot snapshot, CancellationToken token)
    {
        try
        {
            long theirTerm = await InstallAsync(peer, term, snapshot, token).ConfigureAwait(false);
            if (theirTerm > term || log.CommitIndex < snapshot.Index)
            {
                return SnapshotAnswer.Refused;
            }
        }
        catch (PgraftException e) when (snapshot.File.IsGivenUp)
        {
            inbox.GivenUp(snapshot, e);
            return SnapshotAnswer.Refused;
        }

        await keeper.SettleAsync(token).ConfigureAwait(false);
        return SnapshotAnswer.Accepted;
    }

    private async ValueTask<long> InstallAsync(
        Hello peer, long term, IncomingSnapshot snapshot, CancellationToken token)
    {
        await appends.HearLeaderAsync(peer, term, token).ConfigureAwait(false);
        try
        {
            var result = await engine.Value.OnSnapshotAsync(peer.NodeId, term, snapshot, token)
                .ConfigureAwait(false);
            return result.Term;
        }
        finally
        {
            turn.Leave();
        }
    }
}
