// How long the disk takes to sync the log, from the log's own syncs: a mean in which older syncs
// count less and less. The log of an idle cluster has no syncs, so other flushes may lower it.
// Threading: any thread; readers take no lock. Nothing is allocated. Failure: none.
using System.Diagnostics;

namespace PgRaft.Consensus.Storage;

/// <summary>Measured syncs of the log.</summary>
public sealed class SyncTimes
{
    // The last 32 syncs make up two thirds of the mean.
    private const double Gain = 1.0 / 32;
    private readonly Lock _gate = new();
    private double _meanMs;
    private long _count;

    /// <summary>Syncs measured since the log was opened.</summary>
    public long Count => Volatile.Read(ref _count);

    /// <summary>Decaying mean in ms; null before the first sync.</summary>
    public double? MeanMs => Count == 0 ? null : Volatile.Read(ref _meanMs);

    internal void Measured(long startedAt)
    {
        double ms = Stopwatch.GetElapsedTime(startedAt).TotalMilliseconds;
        lock (_gate)
        {
            Add(ms);
            Volatile.Write(ref _count, _count + 1);
        }
    }

    // A flush of another file on the same disk counts only if it was faster than the mean. No entry
    // has waited for a slower one, so that is no reason for a warning.
    internal void NoteOtherFlush(TimeSpan time)
    {
        lock (_gate)
        {
            Add(Math.Min(time.TotalMilliseconds, _meanMs));
        }
    }

    // The first ones count alike, or the very first would weigh on dozens after it.
    private void Add(double ms) => Volatile.Write(
        ref _meanMs, _meanMs + (Math.Max(Gain, 1.0 / (_count + 1)) * (ms - _meanMs)));
}
