// How long some calls took. Threading: immutable. Failure: there must be a call.

namespace PgRaft.Harness;

internal sealed class Latencies(IEnumerable<TimeSpan> times)
{
    private readonly double[] _sortedMs = [.. times.Select(t => t.TotalMilliseconds).Order()];

    public double ShortestMs => _sortedMs[0];

    public double P99Ms => At(0.99);

    public override string ToString() => _sortedMs.Length == 0
        ? "no puts"
        : FormattableString.Invariant(
            $"{_sortedMs.Length} puts, p50 {At(0.5):F1}, p99 {P99Ms:F1}, longest {At(1):F1} ms");

    private double At(double part) => _sortedMs[(int)Math.Ceiling(_sortedMs.Length * part) - 1];
}
