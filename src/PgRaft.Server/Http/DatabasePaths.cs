// The paths by which load balancers find a database's primary and its standbys, with the names and
// the status codes of Patroni. They are there only where replication is managed.
// Threading: pure. Failure: none.
using System.Globalization;

using PgRaft.Core.Failover;
using PgRaft.Server.Database;

namespace PgRaft.Server.Http;

internal static class DatabasePaths
{
    private static readonly (string Suffix, long Factor)[] Units =
    [
        ("kb", 1L << 10), ("mb", 1L << 20), ("gb", 1L << 30), ("tb", 1L << 40), ("b", 1), ("", 1),
    ];

    /// <summary>The verdict of a path; null = it is none of these.</summary>
    /// <param name="path">Of the request.</param>
    /// <param name="query">With its question mark, or empty.</param>
    /// <param name="database">This member's.</param>
    public static Verdict? Judge(string path, string query, DatabaseView database)
    {
        bool isReplica = database.WhyNoReplica is null;
        bool isSynchronous = isReplica && database.IsSynchronous == true;
        return path switch
        {
            "/primary" or "/master" or "/read-write" or "/leader" =>
                new Verdict(database.IsPrimary, Of(database)),
            "/replica" => Lagging(isReplica, query, database),
            "/synchronous" or "/sync" => new Verdict(isSynchronous, Of(database)),
            "/asynchronous" or "/async" => Lagging(isReplica && !isSynchronous, query, database),
            "/read-only" or "/readiness" =>
                new Verdict(isReplica || database.IsPrimary, Of(database)),
            "/read-only-sync" => new Verdict(isSynchronous || database.IsPrimary, Of(database)),
            "/health" => new Verdict(database.Role != ServerRole.Starting, Of(database)),
            "/liveness" => new Verdict(true, Of(database)),
            _ => null,
        };
    }

    /// <summary>The same for a read replica that no leader has answered since its start.</summary>
    public static Verdict? JudgeUnanswered(string path) =>
        path is "/replica" or "/asynchronous" or "/async" or "/read-only" or "/readiness"
            or "/liveness"
            ? new Verdict(path == "/liveness", "no leader has answered this read replica yet")
            : null;

    private static Verdict Lagging(bool holds, string query, DatabaseView database)
    {
        string? limit = query.TrimStart('?').Split('&')
            .FirstOrDefault(p => p.StartsWith("lag=", StringComparison.Ordinal))?[4..];
        if (limit is null || !holds)
        {
            return new Verdict(holds, Of(database));
        }

        return Bytes(limit) is not { } most
            ? new Verdict(false, $"\"{limit}\" is not a size such as 16MB")
            : new Verdict(
                database.LagBytes <= most,
                database.LagBytes is { } lag
                    ? string.Create(
                        CultureInfo.InvariantCulture, $"it lacks {lag} bytes of the primary's WAL")
                    : "its lag is unknown");
    }

    private static long? Bytes(string text)
    {
        string lower = Uri.UnescapeDataString(text).Trim().ToLowerInvariant();
        var (suffix, factor) = Units.First(u => lower.EndsWith(u.Suffix, StringComparison.Ordinal));
        return long.TryParse(
            lower.AsSpan(0, lower.Length - suffix.Length).Trim(), NumberStyles.None,
            CultureInfo.InvariantCulture, out long number) && number <= long.MaxValue / factor
            ? number * factor
            : null;
    }

    private static string Of(DatabaseView database) => database.Role switch
    {
        ServerRole.Starting => "this server is starting",
        ServerRole.Standby => database.WhyNoReplica ?? (database.IsSynchronous == true
            ? "this server is a synchronous standby"
            : "this server is a standby"),
        _ => database.IsPrimary
            ? "this server takes writes"
            : "this server may not write: it is not the primary, or it cannot reach its cluster",
    };
}
