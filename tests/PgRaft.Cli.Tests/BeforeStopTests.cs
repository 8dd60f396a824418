// pgraft before-stop on real servers. Its unit runs under a real systemd in tests/hosts.
using System.Text.RegularExpressions;
using Npgsql;
using PgRaft.Cli.Commands;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Tests;

public sealed class BeforeStopTests : ClientTest
{
    [Theory]
    [InlineData(3, 2, false, null)]
    [InlineData(5, 3, false, null)]
    [InlineData(1, 0, false, "only member")]
    [InlineData(2, 1, false, "no majority")]
    [InlineData(4, 2, false, "no majority")]
    [InlineData(3, 2, true, "in progress")]
    public void A_switchover_needs_a_majority_that_stays(
        int members, int othersUp, bool isChanging, string? reason)
    {
        string? found = BeforeStop.WhyNoSwitchover(
            new("sync", 1, SuccessorId: isChanging ? 2 : null, null), members, othersUp);

        Assert.True(reason is null ? found is null : found!.Contains(reason), found);
    }

    [Fact]
    public void The_unit_passes_a_directory_on_as_it_is() => Assert.Contains(
        "\nExecStop=-\"/bin/pgraft\" before-stop -D \"/a b/%%i\\\"$$X\"\n",
        StopUnit.TextOf("db.service", "/bin/pgraft", "/a b/%i\"$X", "postgres"));

    [Fact]
    [Trait("Category", "slow")]
    public async Task A_primary_switches_over_if_it_can_and_is_never_kept_from_stopping()
    {
        await StartAsync([]);
        await Sites[1].ExpectAsync(0, "without a switchover: it is not the primary", "before-stop");
        await Sites[0].ExpectAsync(0, "", "pause", "10m");
        await Sites[0].ExpectAsync(0, "the cluster is in maintenance", "before-stop");
        await Sites[0].ExpectAsync(0, "", "resume");
        await SetPriorityOfStandbysAsync(0);
        await Sites[0].ExpectAsync(0, "without a switchover: no standby can take", "before-stop");
        await SetPriorityOfStandbysAsync(1);
        await AnswerAsNewLeaderAsync("database", """{"state": "unknown", "takes_writes": null}""");
        await AnswerAsNewLeaderAsync("cluster", """{"role": "unknown"}""");

        var primary = await AssertTransactionsGetTheirTimeAsync();

        await Sites[0].PgCtlAsync("stop");
        await Sites[0].ExpectAsync(0, "it is not running", "before-stop");
        await Poll.UntilAsync(
            "the status misses node 1", () => primary.TryRunAsync(["status"]),
            result => result.Status == 6
                && Regex.IsMatch(result.Output, "node 1: it (has begun .*, and )?has not reported"),
            TimeSpan.FromSeconds(90));
        await primary.ExpectAsync(0, "are no majority", "before-stop");
        await Sites[1..].Single(site => site != primary).CrashAsync();
        await primary.ExpectAsync(0, "without a switchover", "before-stop");
        await Command.RunAsync("kill", "-STOP", primary.Pid);
        await primary.ExpectAsync(0, "no member of a cluster answers", "before-stop");
        await Command.RunAsync("kill", "-CONT", primary.Pid);
    }

    // One transaction ends while the command waits, and another never would.
    private async Task<Site> AssertTransactionsGetTheirTimeAsync()
    {
        await using var brief = await BeginAsync("INSERT INTO t VALUES (2)");
        await using var endless = await BeginAsync("INSERT INTO t VALUES (4)");
        var stop = Sites[0].JsonAsync("before-stop", "--wait", "10s");
        await Poll.UntilAsync(
            "it waits for them",
            () => Sites[0].SqlAsync(
                "SELECT count(*) FROM pg_stat_activity WHERE application_name = 'pgraft' "
                    + "AND query ~ 'xact_start' AND backend_start < now() - interval '1 s'"),
            count => count != "0");
        await brief.ExecuteAsync("COMMIT");

        Assert.True((bool?)(await stop)["switched_over"], $"{await stop}");
        Assert.Equal("t", await Sites[0].SqlAsync("SELECT pg_is_in_recovery()"));
        var primary = await Sites[1].SqlAsync("SELECT pg_is_in_recovery()") == "f" ? 1 : 2;
        Assert.Equal("3", await Sites[primary].SqlAsync("SELECT sum(i) FROM t"));
        Assert.Matches("switchover +1 ", await Sites[primary].ExpectAsync(0, "", "history"));
        return Sites[primary];
    }

    // A real leader is new for a moment only. This view is so in the first statement that reads it
    // in each run of before-stop, whose session is known by its timeout.
    private async Task AnswerAsNewLeaderAsync(string view, string columns) =>
        await Sites[0].SqlAsync($"""
            ALTER VIEW pgraft.{view} RENAME TO real_{view};
            CREATE VIEW pgraft.{view} AS
            SELECT changed.* FROM pgraft.real_{view} r, json_populate_record(r, (SELECT CASE
                WHEN current_setting('pgraft.request_timeout') <> '3s' THEN NULL
                WHEN current_setting('asked.{view}', true) IS NULL
                    THEN set_config('asked.{view}', '{columns}', false)::json END)) changed
            """);

    private async Task<NpgsqlConnection> BeginAsync(string statement)
    {
        var session = new NpgsqlConnection(
            $"Host=@pgraft;Port={Sites[0].Port};Username={TestRun.SuperUser};Pooling=false");
        await session.OpenAsync();
        await session.ExecuteAsync($"BEGIN; {statement}");
        return session;
    }

    private async Task SetPriorityOfStandbysAsync(int priority)
    {
        foreach (var site in Sites[1..])
        {
            await site.SqlAsync($"ALTER SYSTEM SET pgraft.failover_priority = {priority}");
            await site.PgCtlAsync("reload");
        }

        await Poll.UntilAsync(
            "the leader knows it", () => Sites[0].SqlAsync("SELECT state FROM pgraft.database"),
            state => state == "healthy" == priority > 0);
    }
}
