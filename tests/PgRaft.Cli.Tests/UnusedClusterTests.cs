// What join replaces unasked: a cluster without contents, however long it has run.
namespace PgRaft.Cli.Tests;

[Trait("Category", "slow")]
public sealed class UnusedClusterTests : ProgramTest
{
    // What autovacuum does in the first minute: the toasted statistics take object ids.
    private const string Analyze = "ANALYZE; CREATE TEMP TABLE left_behind (i int)";

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_cluster_that_has_only_been_analyzed_is_replaced(bool isRunning)
    {
        var (_, invitation) = await NewClusterAsync();
        var site = await NewSiteAsync();
        await site.CreateDatabaseAsync(mark: null);
        await site.SqlAsync(Analyze);
        await site.SqlAsync("CHECKPOINT");
        Assert.Equal("t", await site.SqlAsync(
            "SELECT next_oid::bigint > 16384 FROM pg_control_checkpoint()"));
        if (!isRunning)
        {
            await site.PgCtlAsync("stop");
        }

        await site.ExpectAsync(0, "has joined", site.Join(invitation));

        Assert.Equal("1", await site.SqlAsync("TABLE t"));
    }

    [Fact]
    public async Task Whatever_a_user_has_made_is_named_in_a_running_and_in_a_stopped_cluster()
    {
        var (_, invitation) = await NewClusterAsync();
        var site = await NewSiteAsync();
        await site.CreateDatabaseAsync(mark: null);
        (string Make, string Drop, string Reason)[] contents =
        [
            ("CREATE ROLE app", "DROP ROLE app", "it has the role app"),
            ("CREATE VIEW v AS SELECT 1", "DROP VIEW v", "public.v"),
            ("SELECT lo_create(42)", "SELECT lo_unlink(42)", "it has a large object"),
            ("CREATE DATABASE shop", "DROP DATABASE shop", "it has a database of its own"),
            (
                "SELECT pg_create_physical_replication_slot('s')",
                "SELECT pg_drop_replication_slot('s')", "it has a replication slot"),
        ];
        foreach (var (make, drop, reason) in contents)
        {
            await site.SqlAsync(make);
            await site.ExpectAsync(3, reason, site.Join(invitation));
            await site.PgCtlAsync("stop");
            await site.ExpectAsync(3, reason, site.Join(invitation));
            await site.PgCtlAsync("start");
            await site.SqlAsync(drop);
        }
    }
}
