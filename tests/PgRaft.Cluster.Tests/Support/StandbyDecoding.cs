// Logical slots on a standby, which PostgreSQL has from 16 on, and the wal_level that they need.
// Threading: any. Failure: as Poll.
using System.Globalization;

namespace PgRaft.Cluster.Tests.Support;

internal static class StandbyDecoding
{
    public static async Task<bool> ExistsAsync() => await MajorAsync() >= 16;

    /// <summary>Whether a logical slot switches decoding on with wal_level = replica.</summary>
    public static async Task<bool> IsOnDemandAsync() => await MajorAsync() >= 19;

    /// <summary>Skips the test on older versions.</summary>
    public static async Task RequireAsync() =>
        Assert.SkipUnless(await ExistsAsync(), "standbys decode from 16 on");

    /// <summary>The slot "cdc". Its creation waits for a snapshot of the primary.</summary>
    public static async Task CreateSlotAsync(TestServer standby, TestServer primary)
    {
        var creation = standby.ExecuteAsync(
            "SELECT pg_create_logical_replication_slot('cdc', 'test_decoding')");
        await Poll.UntilAsync("a slot", async () => await primary.ScalarAsync<bool>(
            "SELECT pg_log_standby_snapshot() IS NOT NULL") && creation.IsCompleted);
        await creation;
    }

    private static async Task<int> MajorAsync() => int.Parse(
        (await Command.RunPostgresAsync("postgres", "-V")).Split(' ')[2][..2],
        CultureInfo.InvariantCulture);
}
