// pgraft's own connections, where the environment, the home directory, the database's settings and
// the application's sessions are all against them.
using System.Text.RegularExpressions;
using Npgsql;
using PgRaft.Cli.Data;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Tests;

public sealed partial class SurroundingsTests : ProgramTest
{
    [Fact]
    public void The_servers_and_the_program_connect_by_the_same_rules()
    {
        string source = File.ReadAllText($"{TestRun.Top}/shim/sql/connection.c");
        IEnumerable<string> ListOf(string name) => Literal()
            .Matches(source.Split($" {name}[] = {{")[1].Split("};")[0])
            .Select(match => match.Groups[1].Value);

        Assert.Equal(OwnConnections.SessionSettings, ListOf("session_settings"));
        Assert.Equal(OwnConnections.ForeignVariables, ListOf("foreign_variables"));
        Assert.Equal(OwnConnections.LoginVariables, ListOf("login_variables"));
        Assert.Contains($"NO_HOME_FILES \"{OwnConnections.NoHomeFiles}\"", source);
        Assert.Contains($"OWN_ROLE \"{ReplicationLogin.Role}\"", source);
    }

    [Fact]
    public void A_copy_that_cannot_fit_is_not_begun()
    {
        static void Check(long bytes) => Clone.RequireRoom(
            new Source(new Answering($"{bytes}\0"), new ConnectionString(""), ""), "/dev/shm");

        Check(1);
        Assert.Contains("are free", Assert.Throws<IOException>(() => Check(1L << 60)).Message);
    }

    [Fact]
    [Trait("Category", "slow")]
    public async Task Init_adds_its_needs_to_the_limits_or_says_why_not()
    {
        var site = await NewSiteAsync();
        await site.CreateDatabaseAsync(settings: "max_connections = 20\n");
        await site.SqlAsync("ALTER SYSTEM SET max_worker_processes = 9");
        await site.PgCtlAsync("restart");

        await site.ExpectAsync(0, "shares max_worker_processes", site.Init);

        Assert.Equal("30|13|9", await site.SqlAsync(
            "SELECT current_setting('max_connections'), "
                + "current_setting('superuser_reserved_connections'), "
                + "current_setting('max_worker_processes')"));
    }

    [Fact]
    [Trait("Category", "slow")]
    public async Task Members_join_follow_and_answer_whatever_surrounds_them()
    {
        var (first, invitation) = await NewClusterAsync();
        var second = await NewSiteAsync();
        string home = await TestRun.NewDirectoryAsync("home");
        Directory.CreateDirectory($"{home}/.postgresql");
        File.WriteAllText($"{home}/.postgresql/root.crt", "of another database");
        File.WriteAllText($"{home}/.postgresql/postgresql.crt", "of another database");
        string[] surroundings =
        [
            $"HOME={home}", "PGPASSWORD=other", "PGSERVICE=missing", "PGHOSTADDR=127.0.0.99",
            "PGSSLMINPROTOCOLVERSION=none", "PGCLIENTENCODING=SJIS", $"PGSSLCERT={home}/missing",
        ];
        await first.SqlAsync("""
            ALTER DATABASE postgres SET pgraft.read_consistency = current;
            ALTER DATABASE postgres SET quote_all_identifiers = on
            """);

        var joined = await second.TryRunAsync(second.Join(invitation), surroundings);
        Assert.True(joined.Status == 0, joined.Output);
        await second.PgCtlAsync("stop");
        await Command.RunAsync(
            "env",
            [
                .. TestRun.IsRoot ? (string[])["runuser", "-u", TestRun.ServerUser, "--"] : [],
                "env", .. surroundings, $"{TestRun.BinDirectory}/pg_ctl", "start", "-s",
                "-D", second.Data, "-l", $"{second.Root}/log",
            ]);
        await first.AwaitAsync(6, "standby  sync", "status");

        // The standby's current reads and its check of the primary both need a connection there.
        await FillAsync(first);
        await Poll.UntilAsync(
            "a current read", () => second.TrySqlAsync("TABLE t"), answer => answer == "1");
        await first.ExpectAsync(0, "pgraft join", "token");
        Assert.Equal("", await second.SqlAsync(
            "SELECT finding FROM pgraft.settings_check WHERE name = 'replication'"));

        await first.SqlAsync($"ALTER ROLE {ReplicationLogin.Role} CONNECTION LIMIT 0");
        Assert.Matches(
            "FATAL:  too many connections.*\\|Node 1 has no free connection",
            await second.SqlAsync(
                "SELECT finding, advice FROM pgraft.settings_check WHERE name = 'replication'"));

        await first.CrashAsync();
        Assert.DoesNotContain("no member", (await second.AwaitAsync(4, "", "status")).Output);
    }

    [GeneratedRegex("\"([^\"]*)\"")]
    private static partial Regex Literal();

    // As a pool does, until it is refused.
    private async Task FillAsync(Site site)
    {
        await site.SqlAsync("CREATE ROLE app LOGIN");
        string login =
            $"Host=@pgraft;Port={site.Port};Username=app;Database=postgres;Pooling=false";
        var refusal = await Assert.ThrowsAsync<PostgresException>(async () =>
        {
            while (true)
            {
                var session = new NpgsqlConnection(login);
                Owned.Push(session);
                await session.OpenAsync();
            }
        });
        Assert.Equal(PostgresErrorCodes.TooManyConnections, refusal.SqlState);
    }

    private sealed class Answering(string answer) : IToolRunner
    {
        public string Run(Tool tool) => answer;
    }
}
