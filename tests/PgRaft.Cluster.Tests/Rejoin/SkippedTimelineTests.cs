// A whole timeline lies within one segment, and the primary has only a later timeline's file of
// that segment, as a server does that has got it from an archive. PostgreSQL sends the end of a
// timeline only from the file of the very next one.
using PgRaft.Cluster.Tests.Harness;
using PgRaft.Cluster.Tests.Support;

namespace PgRaft.Cluster.Tests;

[Trait("Category", "slow")]
public sealed class SkippedTimelineTests : ServerTest
{
    // A former primary may need a rewind, which waits until the others form a majority without it.
    private const int Members = 5;
    private const string Segment = "SELECT substr(pg_walfile_name(pg_current_wal_lsn()), 9)";

    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(90);

    [Fact]
    public async Task A_standby_that_needs_the_missing_file_of_a_short_timeline_is_copied()
    {
        var cluster = await ManagedCluster.StartAsync(Members);
        string segment = await SkipTimelineAsync(cluster);
        var behind = cluster.Servers[3];

        await behind.StartAsync();

        await behind.WaitForLogAsync($"00000002{segment} has already been removed");
        await cluster.FollowedAsync(cluster.Servers[1], Patience);
        Assert.Contains("(clone)", behind.Log(), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_standby_gets_past_a_short_timeline_with_a_later_file_from_the_archive()
    {
        var archive = new WalArchive();
        var cluster = await ManagedCluster.StartAsync(Members, s => archive.Configure(s));
        string segment = await SkipTimelineAsync(cluster);
        var (primary, behind) = (cluster.Servers[1], cluster.Servers[3]);
        await primary.ExecuteAsync("SELECT pg_switch_wal()");
        await archive.WaitForAsync([$"00000003{segment}"], Patience);

        await behind.StartAsync();

        await cluster.FollowedAsync(primary, Patience);
        Assert.Contains(
            $"restored log file \"00000003{segment}\"", behind.Log(), StringComparison.Ordinal);
        Assert.DoesNotContain("(clone)", behind.Log(), StringComparison.Ordinal);
    }

    // Node 3 stops on timeline 1, and node 1 is the primary of timeline 3 without the file of
    // timeline 2. Returns the name of their segment, without a timeline.
    private async Task<string> SkipTimelineAsync(ManagedCluster cluster)
    {
        Keep(cluster.Servers);
        var first = await cluster.HandedOverAsync();
        await first.ExecuteAsync("SELECT pg_switch_wal()");
        await first.ExecuteAsync("INSERT INTO probe VALUES (1)");
        await cluster.FollowedAsync(first);
        string segment = await first.ScalarAsync<string>(Segment);
        await cluster.Servers[3].StopAsync();

        await cluster.MakePrimaryAsync(cluster.Servers[2], Patience);
        await cluster.MakePrimaryAsync(first, Patience);
        Assert.Equal(segment, await first.ScalarAsync<string>(Segment));
        File.Delete($"{first.DataDirectory}/pg_wal/00000002{segment}");
        return segment;
    }
}
