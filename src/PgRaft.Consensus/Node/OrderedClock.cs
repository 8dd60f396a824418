// A node's clock, whose timestamps also say what happened first.
//
// Why: a read is confirmed by answers to messages that were sent after it, and timestamps decide
// which those are. If the clock went back, or gave the same time twice, an older answer would
// confirm the read on a leader that has been replaced. So this clock waits for the other instead.
// Threading: any thread, lock-free. Failure: none.
namespace PgRaft.Consensus.Node;

/// <summary>Gives timestamps that are each later than all before.</summary>
internal sealed class OrderedClock(TimeProvider source) : TimeProvider
{
    private long _last;

    /// <inheritdoc/>
    public override long TimestampFrequency => source.TimestampFrequency;

    /// <inheritdoc/>
    public override long GetTimestamp()
    {
        long now = source.GetTimestamp();
        while (true)
        {
            long last = Volatile.Read(ref _last);
            long next = Math.Max(now, last + 1);
            if (Interlocked.CompareExchange(ref _last, next, last) == last)
            {
                return next;
            }
        }
    }

    /// <inheritdoc/>
    public override DateTimeOffset GetUtcNow() => source.GetUtcNow();

    /// <inheritdoc/>
    public override ITimer CreateTimer(
        TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period) =>
        source.CreateTimer(callback, state, dueTime, period);
}
