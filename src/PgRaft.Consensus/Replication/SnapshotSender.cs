// Sends one snapshot file in pieces, each acknowledged, so that a stall is seen and a broken
// transfer ends instead of hanging. An interrupted transfer starts over.
// Threading: one task. Failure: PeerUnavailableException.
using PgRaft.Consensus.Engine;
using PgRaft.Consensus.Storage;
using PgRaft.Consensus.Transport;

namespace PgRaft.Consensus.Replication;

/// <summary>What a receiver says to a snapshot or a piece of it.</summary>
internal enum SnapshotAnswer : byte
{
    /// <summary>Refused: older term, not the transfer it is receiving, or no room.</summary>
    Refused = 0,

    /// <summary>Go on, or installed.</summary>
    Accepted = 1,

    /// <summary>It has all that and more; nothing needs to be sent.</summary>
    AlreadyThere = 2,
}

/// <summary>One snapshot transfer to one member.</summary>
/// <param name="peer">The connections to it.</param>
/// <param name="context">This node.</param>
/// <param name="term">The term that it leads.</param>
/// <param name="snapshot">Which snapshot it is.</param>
/// <param name="content">Its file.</param>
/// <param name="acknowledged">Told when a piece left that was accepted.</param>
internal sealed class SnapshotSender(
    Peer peer, ReplicationContext context, long term, SnapshotInfo snapshot, Stream content,
    Action<long> acknowledged)
{
    private const int ChunkBytes = 512 * 1024;
    private static readonly TimeSpan ChunkTimeout = TimeSpan.FromSeconds(10);

    // The last answer comes after the receiver has checked, synced and restored the state.
    private static readonly TimeSpan InstallTimeout = TimeSpan.FromMinutes(10);
    private static readonly TimeSpan SignOfLife = TimeSpan.FromMilliseconds(250);
    private readonly FrameWriter _frame = new();

    // A voter presumes a leader dead when it is silent for an election timeout.
    private readonly PartSize _size =
        new(TimeSpan.FromMilliseconds(context.ElectionTimeoutMs), peer.Contact.RoundTrip);

    /// <summary>Sends all of it; the result is the receiver's term, and its word on the
    /// installation.</summary>
    public async Task<(long Term, SnapshotAnswer Answer)> SendAsync(CancellationToken token)
    {
        long length = content.Length;
        _frame.Reset();
        _frame.Int64(term).Int64(snapshot.Index).Int64(snapshot.Term).Int64(length);
        var result = await CallAsync(MessageType.SnapshotBegin, ChunkTimeout, token)
            .ConfigureAwait(false);
        byte[] chunk = new byte[ChunkBytes];
        for (long offset = 0; result.Answer == SnapshotAnswer.Accepted && offset < length;)
        {
            int wanted = (int)Math.Min(Math.Min(ChunkBytes, _size.Bytes), length - offset);
            await DedicatedThread.SwitchTo();
            Read(content, chunk.AsSpan(0, wanted));
            _frame.Reset();
            _frame.Int64(term).Int64(snapshot.Index).Int64(offset).Bytes(chunk.AsSpan(0, wanted));
            long sentAt = context.Clock.GetTimestamp();
            result = await CallAsync(MessageType.SnapshotChunk, ChunkTimeout, token)
                .ConfigureAwait(false);
            _size.Answered(wanted, context.Clock.GetElapsedTime(sentAt));
            offset += wanted;
            if (result.Answer == SnapshotAnswer.Accepted)
            {
                peer.Contact.SnapshotTaken(offset, length);
            }
        }

        if (result.Answer == SnapshotAnswer.Accepted)
        {
            _frame.Reset();
            _frame.Int64(term).Int64(snapshot.Index);
            result = await InstallAsync(length, token).ConfigureAwait(false);
        }

        return result;
    }

    // Not awaited: that would be done by the pool.
    private static void Read(Stream content, Span<byte> into) => content.ReadExactly(into);

    // The client that adds a node would take its silence for a lack of progress.
    private async Task<(long Term, SnapshotAnswer Answer)> InstallAsync(
        long length, CancellationToken token)
    {
        var call = CallAsync(MessageType.SnapshotEnd, InstallTimeout, token);
        while (peer.Contact.Advanced is not null
            && await Task.WhenAny(call, Task.Delay(SignOfLife, token)) // a timer
                .ConfigureAwait(false) != call
            && !token.IsCancellationRequested)
        {
            peer.Contact.SnapshotTaken(length, length);
        }

        return await call.ConfigureAwait(false);
    }

    private async Task<(long Term, SnapshotAnswer Answer)> CallAsync(
        MessageType type, TimeSpan timeout, CancellationToken token)
    {
        long sentAt = context.Clock.GetTimestamp();
        var body = new BodyReader(
            await peer.Snapshot.CallAsync(type, _frame, timeout, token).ConfigureAwait(false));
        peer.Contact.Answered();
        long theirTerm = body.Int64();
        var answer = (SnapshotAnswer)body.Byte();
        if (theirTerm <= term && answer != SnapshotAnswer.Refused)
        {
            acknowledged(sentAt);
        }

        return (theirTerm, answer);
    }
}
