// Waits for a condition in SQL, long enough for a failover with a rewind or a copy.
// Threading: any. Failure: as Poll.
namespace PgRaft.Cluster.Tests.Support;

internal static class Conditions
{
    public static readonly TimeSpan Patience = TimeSpan.FromSeconds(90);

    /// <summary>The condition may have a FROM clause; no row counts as false.</summary>
    public static Task UntilAsync(TestServer server, string condition) => Poll.UntilAsync(
        $"on node {server.NodeId}: {condition}",
        () => server.ScalarAsync<bool>($"SELECT (SELECT {condition}) IS TRUE"), Patience);
}
