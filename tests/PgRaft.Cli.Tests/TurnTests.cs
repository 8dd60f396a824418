// Operations that meet each other, lose their terminal, or cannot finish, on one cluster.
namespace PgRaft.Cli.Tests;

[Trait("Category", "slow")]
public sealed class TurnTests : ProgramTest
{
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(120);

    [Fact]
    public async Task Operations_take_turns_outlive_their_terminal_and_have_a_way_out()
    {
        var (first, invitation) = await NewClusterAsync();
        await first.SqlAsync("SELECT pgraft_configure_failover(failover_after => '10 s')");
        var (second, third) = (await JoinAsync(invitation), await JoinAsync(invitation));
        await first.AwaitHealthyAsync();

        await third.ExpectAsync(0, "\"pgraft init\" on node 1 has finished", "history");
        await AssertQuestionsAsync(third, invitation: third.Join(invitation));
        await AssertTurnsAsync(first, second, third);
        await AssertWaysOutAsync(first, third, third.Join(invitation));

        await first.AwaitHealthyAsync();
        var killed = Steps.Holder.OfThisProcess(new("restore --check"), 1) with { Start = "0" };
        await first.SqlAsync($"SELECT pgraft.set_record('operation/a', NULL, '{killed.ToJson()}')");
        Assert.DoesNotContain("--check", (await first.TryRunAsync(["status"])).Output);

        // A record that cannot be read excludes everything that can be excluded.
        await first.SqlAsync("SELECT pgraft.set_record('operation/other', NULL, 'text')");
        await second.ExpectAsync(3, "is running", "rotate", "--timeout", "1ms");
        await first.ExpectAsync(0, "The server can stop", "before-stop");
    }

    // A restart ends the sessions of those who wait for it. A reinit that went on then would stop
    // a server that the restart needs.
    [Fact]
    public async Task A_continued_command_keeps_waiting_when_its_session_is_ended()
    {
        var (first, invitation) = await NewClusterAsync();
        var (second, _) = (await JoinAsync(invitation), await JoinAsync(invitation));
        await first.AwaitHealthyAsync();
        await second.CutAsync("setup.jsonCopying", ["reinit"]);

        // Each attempt begins with a call that has no prefix. The second sees the restart, the
        // third finds no records, the fourth is refused, and the others lose their session.
        string attempts = $"{first.Root}/attempts";
        await first.SqlAsync($"""
            SET synchronous_commit = remote_apply;
            ALTER FUNCTION pgraft.get_records RENAME TO real_records;
            CREATE FUNCTION pgraft.get_records(text = '', boolean = false)
            RETURNS TABLE (name text, value text, revision bigint, changed_at timestamptz)
            SECURITY DEFINER LANGUAGE plpgsql AS $$ DECLARE n bigint; BEGIN
                IF session_user = 'pgraft_replicator'
                    AND current_setting('pgraft.request_timeout') = '3s' THEN
                    IF $1 = '' THEN COPY (SELECT) TO PROGRAM 'cat >>{attempts}'; END IF;
                    n = (pg_stat_file('{attempts}')).size;
                END IF;
                IF n = 3 OR (n = 4 AND $2) THEN RAISE object_not_in_prerequisite_state; END IF;
                IF n IN (1, 5, 6) THEN PERFORM pg_terminate_backend(pg_backend_pid()); END IF;
                RETURN QUERY SELECT * FROM pgraft.real_records($1, $2);
            END $$
            """);
        string restart = Steps.Holder.OfThisProcess(Commands.OperationTable.Restart, 1).ToJson();
        await first.SqlAsync($"SELECT pgraft.set_record('operation/a', NULL, '{restart}')");

        await second.ExpectAsync(3, "restart\" on node 1 comes first", "reinit", "--timeout", "8s");
        Assert.True(new FileInfo(attempts).Length > 2);
    }

    private static async Task AssertQuestionsAsync(Site site, string[] invitation)
    {
        string before = site.Pid + File.ReadAllText($"{site.Home}/setup.json");
        foreach (string[] command in (string[][])
        [
            ["reinit"], ["remove", "--here"], ["remove", "3"], ["failover"], ["rotate"], invitation,
        ])
        {
            Assert.False((bool)(await site.JsonAsync([.. command, "--check", "-y"]))["changed"]!);
        }

        foreach (string rest in (string[])["", "2>&1 | cat", ">/dev/null 2>&1", "--json"])
        {
            Assert.Contains("[y/N]", await TypeAsync("n", $"reinit -D {site.Data} {rest}"));
        }

        // The cluster refuses this after the question.
        string order = $"remove 1 -D {site.Data}";
        Assert.Contains("is the primary", await TypeAsync("y", $"{order} 2>&1 | cat"));
        Assert.Contains("is the primary", await TypeAsync("n", $"{order} --json | cat"));
        Assert.Equal(before, site.Pid + File.ReadAllText($"{site.Home}/setup.json"));
    }

    // The stop of the third server hangs until its frozen process continues.
    private static async Task AssertTurnsAsync(Site first, Site second, Site third)
    {
        int writer = await ServerProcesses.ChildOfAsync(int.Parse(third.Pid, null), "background w");
        ServerProcesses.Freeze(writer);
        string log = $"{third.Root}/reinit.log";
        await Command.RunAsync(
            "sh", "-c", "setsid -f sh -c \"$0\" >\"$1\" 2>&1",
            $"echo $$; exec env --default-signal {Site.Program} reinit -D {third.Data}", log);
        await AwaitLineAsync(log, $"{writer} (postgres: ");

        await second.ExpectAsync(3, "reinit\" on node 3 is running", "reinit", "--timeout", "1s");
        Assert.Matches("pgraft reinit +3 .* running", (await first.TryRunAsync(["status"])).Output);
        var next = second.TryRunAsync(["reinit"]);
        await Command.RunAsync(
            "bash", "-c", $"kill -HUP -- -{File.ReadLines(log).First()}; kill -CONT {writer}");

        await AwaitLineAsync(log, "Node 3 follows");
        Assert.Contains("Node 2 follows", (await next).Output);
        Assert.Matches(
            "(?s)reinit\" on node 3 has finished.*reinit\" on node 2 has finished",
            (await first.AwaitAsync(0, "on node 2 has finished", "history")).Output);
    }

    private static async Task AssertWaysOutAsync(Site first, Site third, string[] join)
    {
        await third.CutAsync("setup.jsonStarting", ["move", "--address", "127.0.0.23"]);
        Assert.NotEqual("", await first.TrySqlAsync("SELECT pgraft.why_needed(2)"));
        await first.AwaitAsync(6, "silent since", "status");
        await third.CutAsync("setup.jsonCopying", ["reinit"]);
        await third.ExpectAsync(0, "The reinit is taken back", "undo");
        File.Delete($"{third.Data}/global/pg_control");
        Assert.Contains("run \"pgraft reinit\"", (await third.TryRunAsync(["status"])).Output);
        await third.ExpectAsync(0, "Node 3 follows", "reinit");
        Assert.Equal(
            "127.0.0.23",
            await first.SqlAsync("SELECT address FROM pgraft.nodes WHERE node_id = 3"));
        await third.ExpectAsync(0, $"is at {third.Address}:", "move", "--address", third.Address);
        await third.CutAsync("setup.jsonChanging", ["move", "--address", "127.0.0.23"]);
        await third.ExpectAsync(3, "\"pgraft move\" has not finished", "reinit");
        await third.ExpectAsync(3, "\"pgraft move\" has not finished", [.. join, "--replace"]);
        await first.ExpectAsync(0, "is removed", "remove", "3");
        await first.ExpectAsync(0, "move\" on node 3 was interrupted", "history");

        await third.CutAsync("setup.jsonLeaving", [.. join, "--replace", "--rewind"]);
        Assert.Contains("instead of --rewind", (await third.TryRunAsync(["status"])).Output);
        await third.ExpectAsync(0, "after a checkpoint", [.. join, "--replace"]);
        Assert.Equal("3", await first.SqlAsync("SELECT count(*) FROM pgraft.cluster"));
    }

    private static Task<string> AwaitLineAsync(string log, string text) => Poll.UntilAsync(
        $"it prints {text}", () => File.ReadAllTextAsync(log), all => all.Contains(text), Patience);

    private static async Task<string> TypeAsync(string answer, string arguments) =>
        (await Command.TryRunAsync(
            "sh", "-c", $"echo {answer} | SHELL=/bin/sh script -qc \"$0\" /dev/null",
            $"{Site.Program} {arguments}")).Output;
}
