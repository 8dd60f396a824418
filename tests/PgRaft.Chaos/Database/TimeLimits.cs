// What a series of measured times may reach, in seconds. Threading: immutable. Failure: none.
namespace PgRaft.Chaos.Database;

/// <param name="Median">Null = no limit, as with the others.</param>
/// <param name="Most">Of the 95th percentile.</param>
/// <param name="Longest">Of every one.</param>
internal sealed record TimeLimits(
    double? Median = null, double? Most = null, double? Longest = null)
{
    /// <summary>The figures beside their limits, and whether all are within them.</summary>
    public (string Text, bool IsMet) Judge(IEnumerable<double> seconds)
    {
        double[] sorted = [.. seconds.Order()];
        (string Name, double Value, double? Limit)[] figures =
        [
            ("median", sorted[sorted.Length / 2], Median),
            ("95 %", sorted[(int)Math.Ceiling(sorted.Length * 0.95) - 1], Most),
            ("longest", sorted[^1], Longest),
        ];
        var texts = figures.Select(f => FormattableString.Invariant($"{f.Name} {f.Value:F2} s")
            + (f.Limit is null ? "" : FormattableString.Invariant($" (limit {f.Limit} s)")));
        bool isMet = !figures.Any(f => f.Value > f.Limit);
        return ($"{string.Join(", ", texts)} of {sorted.Length}", isMet);
    }
}
