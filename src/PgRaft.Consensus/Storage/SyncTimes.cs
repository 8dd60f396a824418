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
    private double _otherMeanMs;
    private long _otherCount;

    /// <summary>Syncs measured since the log was opened.</summary>
    public long Count => Volatile.Read(ref _count);

    /// <summary>Decaying mean in ms; null before the first sync.</summary>
    public double? MeanMs => Count == 0 ? null : Volatile.Read(ref _meanMs);

    internal void Measured(long startedAt)
    {
        double ms = Stopwatch.GetElapsedTime(startedAt).TotalMilliseconds;
        lock (_gate)
        {
            Volatile.Write(ref _meanMs, Next(_meanMs, _count, ms));
            Volatile.Write(ref _count, _count + 1);
        }
    }

    // Flushes of another file on the same disk have their own mean, which draws that of the log
    // down. It never draws it up, because no entry has waited for those flushes.
    internal void NoteOtherFlush(TimeSpan time)
    {
        lock (_gate)
        {
            _otherMeanMs = Next(_otherMeanMs, _otherCount++, time.TotalMilliseconds);
            Volatile.Write(ref _meanMs, Next(_meanMs, _count, Math.Min(_otherMeanMs, _meanMs)));
        }
    }

    // The first ones count alike, or the very first would weigh on dozens after it.
    private static double Next(double meanMs, long count, double ms) =>
        meanMs + (Math.Max(Gain, 1.0 / (count + 1)) * (ms - meanMs));
}
