// The snapshot that is arriving, if any. It is not visible before it is whole, verified and
// durable.
// Threading: used from one snapshot connection at a time; a second sender replaces the first, whose
// pieces are then refused. Failure: a damaged transfer is refused and starts over. One for which
// room, a descriptor or memory is lacking is dropped at once, with what it has taken: nothing that
// the node has depends on it, so it is not the node's end. Whatever else the disk refuses is. One
// that its sender has given up without a word is dropped when no piece has come for long.
using Microsoft.Extensions.Logging;
using PgRaft.Consensus.Engine;
using PgRaft.Consensus.Storage;
using PgRaft.Core;

namespace PgRaft.Consensus.Replication;

/// <summary>Receives one snapshot at a time.</summary>
/// <param name="store">Where it goes.</param>
/// <param name="logger">Told when there is no room.</param>
/// <param name="segmentBytes">What the log will take to begin after it.</param>
/// <param name="clock">Measures how long its sender is silent.</param>
internal sealed partial class SnapshotInbox(
    SnapshotStore store, ILogger logger, int segmentBytes, TimeProvider clock) : IDisposable
{
    // Three times what the sender waits for the answer to a piece (SnapshotSender).
    private static readonly TimeSpan MaxWait = TimeSpan.FromSeconds(30);

    // By how much a timer may.
    private static readonly TimeSpan Early = TimeSpan.FromMilliseconds(10);
    private readonly Lock _gate = new();

    // The leader tries again every few seconds.
    private readonly OncePerMinute _givingUp = new(clock);
    private Transfer? _current;
    private ITimer? _silence;
    private long _lastPieceAt;

    /// <summary>Starts a transfer, dropping any other; false when there is no room for it.
    /// </summary>
    public bool Begin(int sender, long term, long index, long snapshotTerm, long length)
    {
        lock (_gate)
        {
            Drop();
            try
            {
                store.RequireRoom(length + segmentBytes);
                _current = new Transfer(
                    sender, term, index, snapshotTerm,
                    store.ReceiveWriter(index, snapshotTerm, length));
                Advanced();
                return true;
            }
            catch (PgraftException e) when (StorageErrors.IsResourceExhausted(e))
            {
                GiveUp(index, length, e);
                return false;
            }
        }
    }

    /// <summary>Adds a piece; false when it does not belong to the current transfer, or there is no
    /// room for it, which ends the transfer.</summary>
    public bool Write(int sender, long term, long index, long offset, ReadOnlySpan<byte> bytes)
    {
        lock (_gate)
        {
            if (!IsCurrent(sender, term, index))
            {
                return false;
            }

            try
            {
                _current!.File.Write(offset, bytes);
                Advanced();
                return true;
            }
            catch (PgraftException e) when (StorageErrors.IsResourceExhausted(e))
            {
                GiveUp(index, _current!.File.TotalBytes, e);
                return false;
            }
        }
    }

    /// <summary>Takes the transfer out, with all that arrived on disk; null when it is not the
    /// current one, or there was no room for it.</summary>
    public IncomingSnapshot? Take(int sender, long term, long index)
    {
        lock (_gate)
        {
            if (!IsCurrent(sender, term, index))
            {
                return null;
            }

            try
            {
                _current!.File.Sync();
            }
            catch (PgraftException e) when (StorageErrors.IsResourceExhausted(e))
            {
                GiveUp(index, _current!.File.TotalBytes, e);
                return null;
            }

            var taken = _current;
            _current = null;
            return new IncomingSnapshot(taken.Index, taken.SnapshotTerm, taken.File);
        }
    }

    /// <summary>One that was taken out and could not be given its name is given up, too.</summary>
    public void GivenUp(IncomingSnapshot snapshot, PgraftException reason) =>
        Say(snapshot.Index, snapshot.File.TotalBytes, reason);

    /// <inheritdoc/>
    public void Dispose()
    {
        lock (_gate)
        {
            _silence?.Dispose();
            Drop();
        }
    }

    // With _gate held, as are the two below.
    private void Advanced()
    {
        _lastPieceAt = clock.GetTimestamp();
        _silence ??= clock.CreateTimer(
            static inbox => _ = ((SnapshotInbox)inbox!).DropSilentAsync(), this,
            Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);
        _silence.Change(MaxWait, Timeout.InfiniteTimeSpan);
    }

    private async Task DropSilentAsync()
    {
        await DedicatedThread.SwitchTo();
        lock (_gate)
        {
            // A piece may have come since the timer went off; and it may go off early.
            var left = MaxWait - clock.GetElapsedTime(_lastPieceAt);
            if (left <= TimeSpan.Zero)
            {
                Drop();
            }
            else if (_current is not null)
            {
                _silence!.Change(left + Early, Timeout.InfiniteTimeSpan);
            }
        }
    }

    // What was received is deleted.
    private void Drop()
    {
        _current?.File.Dispose();
        _current = null;
    }

    private void GiveUp(long index, long length, PgraftException reason)
    {
        Drop();
        Say(index, length, reason);
    }

    private void Say(long index, long length, PgraftException reason)
    {
        if (!_givingUp.IsDue())
        {
            return;
        }

        if (StorageErrors.IsShortage(reason))
        {
            LogShortage(logger, index, reason.Message, reason.Detail);
        }
        else
        {
            LogNoRoom(logger, index, length, reason.Message);
        }
    }

    private bool IsCurrent(int sender, long term, long index) =>
        _current is { } c && c.Sender == sender && c.Term == term && c.Index == index;

    [LoggerMessage(304, LogLevel.Warning,
        "there is no room for the leader's snapshot at log index {Index}, of {TotalBytes} bytes; "
        + "free space in pgraft.data_dir, and the leader sends it again automatically: {Reason}")]
    private static partial void LogNoRoom(
        ILogger logger, long index, long totalBytes, string reason);

    [LoggerMessage(306, LogLevel.Warning,
        "cannot receive the leader's snapshot at log index {Index} for lack of file descriptors or "
        + "memory; the leader sends it again automatically: {Reason}: {Detail}")]
    private static partial void LogShortage(
        ILogger logger, long index, string reason, string? detail);

    private sealed record Transfer(
        int Sender, long Term, long Index, long SnapshotTerm, SnapshotReceiver File);
}
