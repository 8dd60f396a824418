// A check or a history whose session is ended, as a primary does when it has no permit any more.
namespace PgRaft.Cli.Tests;

[Trait("Category", "slow")]
public sealed class EndedDiagnosisTests : ProgramTest
{
    private const string EndsLeft = "SELECT count(*) FROM pg_ls_dir('ends')";

    [Fact]
    public async Task A_diagnosis_asks_once_more_if_its_session_is_ended()
    {
        var (site, _) = await NewClusterAsync();

        // The check would take this loss for a server that cannot be checked.
        await EndReadersAsync(site, "settings_check", 1);
        var check = await site.TryRunAsync(["check"]);
        Assert.StartsWith("degraded", check.Output);
        Assert.DoesNotContain("it was not checked", check.Output);
        Assert.Equal("0", await site.SqlAsync(EndsLeft));

        await EndReadersAsync(site, "failover_history", 3);
        await site.ExpectAsync(4, "was lost twice", "history");
        Assert.Equal("1", await site.SqlAsync(EndsLeft));
        await site.ExpectAsync(0, "KIND", "history");
        Assert.Equal("0", await site.SqlAsync(EndsLeft));
    }

    // Ends so many of the next sessions that read the view. They are counted in files, because a
    // diagnosis cannot write to the database.
    private static Task<string> EndReadersAsync(Site site, string view, int count) =>
        site.SqlAsync($"""
            COPY (SELECT WHERE false) TO PROGRAM 'mkdir -p ends && cd ends && touch $(seq {count})';
            CREATE OR REPLACE FUNCTION public.survives() RETURNS boolean LANGUAGE plpgsql AS $$
            BEGIN
                IF ({EndsLeft}) = 0 THEN RETURN true; END IF;
                COPY (SELECT WHERE false) TO PROGRAM 'cd ends && rm $(ls | head -n 1)';
                RETURN pg_terminate_backend(pg_backend_pid());
            END $$;
            ALTER VIEW pgraft.{view} RENAME TO real_{view};
            CREATE VIEW pgraft.{view} AS
                SELECT * FROM pgraft.real_{view} WHERE (SELECT public.survives())
            """);
}
