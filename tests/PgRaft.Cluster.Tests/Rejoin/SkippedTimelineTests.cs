// A whole timeline lies within one segment, and the primary has only a later timeline's file of that
// segment, as a server does that has got it from an archive. PostgreSQL sends the end of a timeline
// only from the file of the very next one.
using PgRaft.Cluster.Tests.Harness;

namespace PgRaft.Cluster.Tests;

[Trait("Category", "slow")]
public sealed class SkippedTimelineTests : ServerTest
{
    private const string Segment = "SELECT substr(pg_walfile_name(pg_current_wal_lsn()), 9)";

    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(90);

    [Fact]
    public async Task A_standby_that_needs_the_missing_file_of_a_short_timeline_is_copied()
    {
        var cluster = await ManagedCluster.StartAsync();
        Keep(cluster.Servers);
        var first = await cluster.HandedOverAsync();
        var (second, behind) = (cluster.Servers[2], cluster.Servers[3]);
        await first.ExecuteAsync("SELECT pg_switch_wal()");
        await first.ExecuteAsync("INSERT INTO probe VALUES (1)");
        await cluster.FollowedAsync(first);
        string segment = await first.ScalarAsync<string>(Segment);
        await behind.StopAsync();

        await cluster.MakePrimaryAsync(second, Patience);
        await cluster.MakePrimaryAsync(first, Patience);
        Assert.Equal(segment, await first.ScalarAsync<string>(Segment));
        File.Delete($"{first.DataDirectory}/pg_wal/00000002{segment}");
        await behind.StartAsync();

        await behind.WaitForLogAsync($"00000002{segment} has already been removed");
        await cluster.FollowedAsync(first, Patience);
        Assert.Contains("(clone)", behind.Log(), StringComparison.Ordinal);
    }
}
