// The entries that are arriving in parts, if any.
//
// They outlive the connection and the leader that sent them: on a bad link, or while leaders
// change, each part is a step forward, and any leader that sends the same entries goes on where the
// last one stopped.
// Threading: any thread; a short lock. Failure: none. There is one range at a time, no longer than
// a message may be, and memory follows the bytes that really arrive. A range of which no part has
// come for long is dropped.
namespace PgRaft.Consensus.Replication;

/// <summary>Puts one range of entries together.</summary>
/// <param name="clock">Measures how long no part has come.</param>
internal sealed class AppendInbox(TimeProvider clock) : IDisposable
{
    /// <summary>How long a range is kept without another part.</summary>
    public static readonly TimeSpan MaxWait = TimeSpan.FromSeconds(30);

    private const int FirstAllocationBytes = 1024 * 1024;
    private readonly Lock _gate = new();
    private (long ClusterIncarnation, EntryRange Range) _current;
    private byte[] _bytes = [];
    private int _filled;
    private ITimer? _silence;

    /// <summary>Bytes of memory that it takes.</summary>
    public int HeldBytes
    {
        get
        {
            lock (_gate)
            {
                return _bytes.Length;
            }
        }
    }

    /// <summary>Takes a part, unless one before it is missing.</summary>
    /// <param name="incarnation">The sender's.</param>
    /// <param name="part">What was sent.</param>
    /// <returns>What there is of the range, from its beginning on. It does not change.</returns>
    public ReadOnlyMemory<byte> Take(long incarnation, in AppendPart part)
    {
        lock (_gate)
        {
            if (_current != (incarnation, part.Range))
            {
                Clear();
                _current = (incarnation, part.Range);
            }

            Add(part);
            _silence ??= clock.CreateTimer(
                static inbox => ((AppendInbox)inbox!).GiveUp(), this, Timeout.InfiniteTimeSpan,
                Timeout.InfiniteTimeSpan);
            _silence.Change(MaxWait, Timeout.InfiniteTimeSpan);
            return _bytes.AsMemory(0, _filled);
        }
    }

    /// <summary>A range is not needed any more.</summary>
    public void Drop(in EntryRange range)
    {
        lock (_gate)
        {
            if (_current.Range == range)
            {
                Clear();
            }
        }
    }

    /// <inheritdoc/>
    public void Dispose()
    {
        lock (_gate)
        {
            _silence?.Dispose();
        }
    }

    private void GiveUp()
    {
        lock (_gate)
        {
            Clear();
        }
    }

    // With _gate held, as is the other.
    private void Add(in AppendPart part)
    {
        int end = part.Offset + part.Bytes.Length;
        if (part.Offset > _filled || end <= _filled)
        {
            return;
        }

        if (_bytes.Length < end)
        {
            int more = Math.Max(FirstAllocationBytes, Math.Max(end, _bytes.Length * 2));
            Array.Resize(ref _bytes, Math.Min(part.Range.Bytes, more));
        }

        part.Bytes.Span[(_filled - part.Offset)..].CopyTo(_bytes.AsSpan(_filled));
        _filled = end;
    }

    private void Clear()
    {
        _current = default;
        _bytes = [];
        _filled = 0;
    }
}
