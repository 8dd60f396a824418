// A check or a history whose session is ended, as a primary does when it has no permit any more.
namespace PgRaft.Cli.Tests;

[Trait("Category", "slow")]
public sealed class EndedDiagnosisTests : ProgramTest
{
    [Fact]
    public async Task A_diagnosis_asks_once_more_if_its_session_is_ended()
    {
        var (site, _) = await NewClusterAsync();
        await EndSessionsThatReadAsync(site, "settings_check");
        await EndSessionsThatReadAsync(site, "failover_history");

        // The check would take this loss for a server that cannot be checked.
        await site.SqlAsync("SELECT setval('settings_check_ends', 1, false)");
        var check = await site.TryRunAsync(["check"]);
        Assert.StartsWith("degraded", check.Output);
        Assert.DoesNotContain("it was not checked", check.Output);
        Assert.Equal("0", await site.SqlAsync("SELECT last_value FROM settings_check_ends"));

        await site.SqlAsync("SELECT setval('failover_history_ends', 1, false)");
        await site.ExpectAsync(0, "KIND", "history");
        Assert.Equal("0", await site.SqlAsync("SELECT last_value FROM failover_history_ends"));

        await site.SqlAsync("SELECT setval('failover_history_ends', 2, false)");
        await site.ExpectAsync(4, "was lost twice", "history");
    }

    // The sequence holds how many more readers are ended. The loss of a session does not undo that.
    private static Task<string> EndSessionsThatReadAsync(Site site, string view) =>
        site.SqlAsync($"""
            CREATE SEQUENCE {view}_ends INCREMENT -1 MINVALUE -100 MAXVALUE 2 START 0;
            ALTER VIEW pgraft.{view} RENAME TO real_{view};
            CREATE VIEW pgraft.{view} AS SELECT * FROM pgraft.real_{view} WHERE (
                SELECT nextval('{view}_ends') <= 0 OR pg_terminate_backend(pg_backend_pid()))
            """);
}
