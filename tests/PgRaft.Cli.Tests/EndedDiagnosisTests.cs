// A question whose session is ended, as a primary does when it has no permit any more.
using Npgsql;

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

    // The witness keeps the majority, and has no server that could answer in the primary's place.
    [Fact]
    public async Task The_only_server_that_answers_is_asked_once_more_if_it_ends_the_session()
    {
        var (first, invitation) = await NewClusterAsync();
        var second = await JoinAsync(invitation);
        await AddWitnessAsync(invitation);
        await first.AwaitHealthyAsync();
        await second.CutAsync("setup.jsonStarting", ["move", "--address", "127.0.0.22"]);

        await EndReadersAsync(first, "health", 3, FromAfar("%seen_by%"));
        await second.ExpectAsync(4, "no member answers", "status");
        Assert.Equal("1", await first.SqlAsync(EndsLeft));
        await second.ExpectAsync(0, "KIND", "history");
        Assert.Equal("0", await first.SqlAsync(EndsLeft));

        // The way back of a move asks whether the cluster has a majority.
        await SetEndsAsync(first, 1, FromAfar("%SELECT worker, quorum FROM%"));
        await second.ExpectAsync(0, "Node 2 is at", "move", "--address", second.Address);
        Assert.Equal("0", await first.SqlAsync(EndsLeft));
    }

    // A second question to a silent server would double the wait for it.
    [Fact]
    public void A_closed_socket_is_the_end_of_a_session_and_silence_is_not()
    {
        static bool IsEnd(Exception cause) => CommandException
            .From(new NpgsqlException("", cause), new Endpoint("db1", 5432)).IsEndOfSession;

        Assert.True(IsEnd(new EndOfStreamException()));
        Assert.True(IsEnd(new IOException("Broken pipe")));
        Assert.False(IsEnd(new TimeoutException()));
    }

    // The primary's own background jobs read the same view, through its local socket.
    private static string FromAfar(string query) =>
        $"inet_client_addr() IS NOT NULL AND current_query() LIKE '{query}'";

    // Ends so many of the next sessions that read the view, and meet the condition.
    private static async Task EndReadersAsync(
        Site site, string view, int count, string condition = "true")
    {
        await SetEndsAsync(site, count, condition);
        await site.SqlAsync($"""
            ALTER VIEW pgraft.{view} RENAME TO real_{view};
            CREATE VIEW pgraft.{view} AS
                SELECT * FROM pgraft.real_{view} WHERE (SELECT public.survives());
            GRANT SELECT ON pgraft.{view} TO PUBLIC
            """);
    }

    // The ends are counted in files, because a question cannot write to the database.
    private static Task<string> SetEndsAsync(Site site, int count, string condition) =>
        site.SqlAsync($"""
            COPY (SELECT WHERE false) TO PROGRAM 'mkdir -p ends && cd ends && touch $(seq {count})';
            CREATE OR REPLACE FUNCTION public.survives() RETURNS boolean
            LANGUAGE plpgsql SECURITY DEFINER AS $$
            BEGIN
                IF NOT ({condition}) OR ({EndsLeft}) = 0 THEN RETURN true; END IF;
                COPY (SELECT WHERE false) TO PROGRAM 'cd ends && rm $(ls | head -n 1)';
                RETURN pg_terminate_backend(pg_backend_pid());
            END $$
            """);
}
