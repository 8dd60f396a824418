// A command that needs the primary, while the cluster cannot say which server that is.
namespace PgRaft.Cli.Tests;

[Trait("Category", "slow")]
public sealed class AbsentPrimaryTests : ProgramTest
{
    // The first session that reads the members is ended.
    private const string EndingView = """
        ALTER VIEW pgraft.cluster RENAME TO members;
        CREATE VIEW pgraft.cluster AS SELECT * FROM pgraft.members WHERE (
            SELECT CASE WHEN sessions_killed = 0 THEN pg_terminate_backend(pg_backend_pid())
                ELSE true END
            FROM pg_stat_database WHERE datname = 'postgres');
        SELECT pg_stat_reset()
        """;

    // A primary ends its sessions when it has no permit any more.
    [Fact]
    public async Task A_command_asks_for_the_primary_again_if_its_session_is_ended()
    {
        var (site, _) = await NewClusterAsync();
        await site.SqlAsync(EndingView);

        await site.ExpectAsync(0, "pgraft join", "token");

        Assert.NotEqual("0", await site.SqlAsync(
            "SELECT sessions_killed FROM pg_stat_database WHERE datname = 'postgres'"));
    }

    // A cluster of two voters looks like this after a switchover, until the former primary has
    // restarted.
    [Fact]
    public async Task A_command_waits_for_the_majority_and_says_what_is_unknown()
    {
        var (first, invitation) = await NewClusterAsync();
        var second = await JoinAsync(invitation);
        await second.CrashAsync();
        await Poll.UntilAsync(
            "the leader has stepped down", () => first.TryRunAsync(["status", "--json"]),
            status => status.Output.Contains("no_leader"));

        await first.ExpectAsync(4, "the primary is unknown, because no leader answers", "token");

        // A terminal is told of the wait as soon as it is longer than a new leader would need.
        string screen = $"{first.Root}/screen";
        File.WriteAllText(screen, "");
        var token = Command.TryRunAsync(
            "sh", "-c", "SHELL=/bin/sh script -qfec \"$0\" \"$1\"",
            $"{Site.Program} token -D {first.Data}", screen);
        await Poll.UntilAsync(
            "it waits", () => token.IsCompleted || File.ReadAllText(screen).Contains("Waiting"));
        await second.PgCtlAsync("start");
        var result = await token;
        Assert.True(result.Status == 0 && result.Output.Contains("pgraft join"), result.Output);
    }
}
