// The cluster's login rules through SQL, with the parser of each version of PostgreSQL.
using System.Runtime.Versioning;

using Npgsql;

using PgRaft.Cluster.Tests.Columns;
using PgRaft.Cluster.Tests.Harness;

namespace PgRaft.Cluster.Tests;

[Trait("Category", "slow")]
[SupportedOSPlatform("linux")]
public sealed class LoginRuleTests : ServerTest
{
    private const string Reject = "host all app all reject";
    private const string Status =
        "SELECT node_id, state, problem FROM pgraft.login_rules_status ORDER BY node_id";

    [Fact]
    [Trait("Category", "versions")]
    [ValuesOf("pgraft.login_rules", "file", "number", "rule", "comment")]
    [ValuesOf("pgraft.login_rules_status", "node_id", "state", "problem")]
    [ValuesOf("pgraft.get_logins", "source", "fact", "secrets")]
    public async Task They_are_tried_reach_every_server_and_keep_none_from_starting()
    {
        var cluster = await ManagedCluster.StartAsync(
            prepare: p => p.ExecuteAsync("CREATE ROLE app LOGIN IN ROLE pgraft_monitor"));
        Keep(cluster.Servers);
        var (first, second, third) = (cluster.Servers[1], cluster.Servers[2], cluster.Servers[3]);
        await first.ExecuteAsync("SELECT pgraft_maintenance('1 hour')");

        await RefuseMistakesAsync(second);
        await ReachAServerThatWasDownAsync(second, third);
        await HidePasswordsAsync(first);
        await ReportWhatOneServerCannotUseAsync(first, third);
        await UndoAnEditAsync(first, second);
    }

    private static async Task RefuseMistakesAsync(TestServer server)
    {
        string before = await File.ReadAllTextAsync(HbaOf(server));
        (string Call, string SqlState, string Message)[] mistakes =
        [
            ("add_login_rule('host all all all trsut')", "22023", "the rule is not valid: .*trsut"),
            ("add_login_rule('host all all 10.0.0.0/33 md5')", "22023", "invalid CIDR mask"),
            ("add_login_rule('map /( role', ident => true)", "22023", "regular expression"),
            ("add_login_rule('map user', ident => true)", "22023", "missing entry"),
            ("add_login_rule('local all all reject', 1)", "55000", "could be locked out"),
            ("add_login_rule(NULL)", "22023", "must not be null"),
            ("load_login_rules(E'#\\nlocal all \\\\\\nall trust\\nhots')", "22023", "line 4 of"),
            ("load_login_rules('')", "55000", "no rule would admit the superuser"),
        ];
        foreach (var (call, sqlState, message) in mistakes)
        {
            var error = await server.ErrorOfAsync($"SELECT pgraft_{call}");
            Assert.Matches(message, error.MessageText);
            Assert.Equal(sqlState, error.SqlState);
        }

        Assert.Equal(before, await File.ReadAllTextAsync(HbaOf(server)));
        Assert.Equal("2|own files|", (await server.RowsAsync(Status))[1]);
    }

    private static async Task ReachAServerThatWasDownAsync(TestServer asked, TestServer down)
    {
        const string Add = $"SELECT pgraft_add_login_rule('{Reject} # closed', before => 1)";
        const UnixFileMode Mode =
            UnixFileMode.UserRead | UnixFileMode.UserWrite | UnixFileMode.GroupRead;
        File.SetUnixFileMode(HbaOf(asked), Mode);
        await down.StopAsync();

        // The server that is down may have been the Raft leader.
        await Poll.UntilAsync("it is added", () => asked.ScalarAsync<bool>(Add));

        Assert.False(await AdmitsAppAsync(asked));
        Assert.False(await asked.ScalarAsync<bool>(Add));
        Assert.Equal(["1|in force|", "2|in force|", "3|unknown|"], await asked.RowsAsync(Status));
        Assert.Equal(Mode, File.GetUnixFileMode(HbaOf(asked)));
        Assert.Equal(
            [$"pg_hba.conf|1|{Reject}|closed"],
            await asked.RowsAsync("SELECT * FROM pgraft.login_rules LIMIT 1"));
        await down.StartAsync();
        await UntilStatusAsync(asked, down, "in force");
        Assert.False(await AdmitsAppAsync(down));
        await asked.ExecuteAsync($"SELECT pgraft_remove_login_rule('{Reject}')");
        Assert.True(await AdmitsAppAsync(down));
    }

    private static async Task HidePasswordsAsync(TestServer server)
    {
        // PostgreSQL 19 has no RADIUS, and conda-forge's 14 has no LDAP.
        bool hasRadius = await server.ScalarAsync<bool>(
            "SELECT current_setting('server_version_num')::int < 190000");
        string rule = hasRadius
            ? "host all r 10.1.0.0/16 radius radiusservers=10.0.0.1 radiussecrets="
            : "host all r 10.1.0.0/16 ldap ldapserver=127.0.0.1 ldapbasedn=o ldapbindpasswd=";
        const string Shown = """
            SELECT (SELECT string_agg(r::text, ' ') FROM pgraft.login_rules r)
                || (SELECT string_agg(cause, ' ') FROM pgraft.failover_history)
            """;
        await server.ExecuteAsync($"SELECT pgraft_add_login_rule('{rule}hunter2 # hunter2')");
        await server.ExecuteAsync("SELECT pgraft_add_login_rule('jobs  cron app', ident => true)");

        Assert.Matches("=hunter2", await server.ScalarAsync<string>(Shown));
        await using var app = await OpenAsAppAsync(server);
        await using var command = new NpgsqlCommand(Shown, app);
        string shown = (string)(await command.ExecuteScalarAsync())!;
        Assert.DoesNotContain("hunter2", shown, StringComparison.Ordinal);
        Assert.Contains($"added to pg_hba.conf: {rule}********", shown, StringComparison.Ordinal);
        string defaults = hasRadius ? "" : " ldapscope=2";
        Assert.Equal(
            [$"pg_hba.conf|{rule}********{defaults}|64", "pg_ident.conf|jobs cron app|"],
            await server.RowsAsync(
                "SELECT source, fact, length(secrets) FROM pgraft.get_logins() "
                    + "WHERE fact ~ 'radius|ldap|jobs'"));
    }

    // A line that is mistyped in pgraft's block stands for what one server's build lacks.
    private static async Task ReportWhatOneServerCannotUseAsync(TestServer asked, TestServer odd)
    {
        string good = await File.ReadAllTextAsync(HbaOf(odd));
        string bad = good.Replace("all reject", "all rejcet", StringComparison.Ordinal);
        await File.WriteAllTextAsync(HbaOf(odd), bad);

        await asked.ExecuteAsync($"SELECT pgraft_add_login_rule('{Reject}', before => 1)");

        Assert.Matches("^3.drift.it keeps its former .*rejcet", (await asked.RowsAsync(Status))[2]);
        Assert.Equal(bad, await File.ReadAllTextAsync(HbaOf(odd)));
        await File.WriteAllTextAsync(HbaOf(odd), good);
        await odd.ExecuteAsync("ALTER SYSTEM SET ssl = off");
        await odd.ExecuteAsync("SELECT pg_reload_conf()");
        await UntilStatusAsync(asked, odd, "hostssl record cannot match");
        Assert.False(await AdmitsAppAsync(odd));
        Assert.Equal(
            ["warning"],
            await odd.RowsAsync(
                "SELECT severity FROM pgraft.settings_check WHERE name = 'login rules'"));
    }

    private static async Task UndoAnEditAsync(TestServer asked, TestServer edited)
    {
        const string Extra = "host all extra all md5\n";
        string before = await File.ReadAllTextAsync(HbaOf(edited));
        await File.WriteAllTextAsync(
            HbaOf(edited), before.Replace(Reject, "#", StringComparison.Ordinal) + Extra);

        await edited.ExecuteAsync("SELECT pg_reload_conf()");

        await UntilStatusAsync(asked, edited, "not among the cluster's login rules: host all ex");
        Assert.Equal(before + Extra, await File.ReadAllTextAsync(HbaOf(edited)));
        Assert.Single(Directory.GetFiles(
            await edited.ScalarAsync<string>("SHOW pgraft.data_dir"), "pg_hba.conf.edited"));
        await asked.ExecuteAsync("SELECT pgraft_unset_login_rules()");
        Assert.DoesNotContain(
            "rules of the cluster", await File.ReadAllTextAsync(HbaOf(edited)),
            StringComparison.Ordinal);
        Assert.False(await AdmitsAppAsync(edited));
        Assert.Contains(
            "node 2 would lose", (await asked.ErrorOfAsync("SELECT pgraft_remove_login_rule('1')"))
                .MessageText, StringComparison.Ordinal);
    }

    private static string HbaOf(TestServer server) => $"{server.DataDirectory}/pg_hba.conf";

    private static Task<IReadOnlyList<string>> UntilStatusAsync(
        TestServer asked, TestServer server, string text) => Poll.UntilAsync(
        $"node {server.NodeId}: {text}", () => asked.RowsAsync(Status),
        rows => rows[server.NodeId - 1].Contains(text, StringComparison.Ordinal));

    private static async Task<NpgsqlConnection> OpenAsAppAsync(TestServer server)
    {
        // The first use of TLS in this process can take long on a busy machine.
        var connection = new NpgsqlConnection(
            $"Host=127.0.0.1;Port={server.Port};Username=app;Database=postgres;Pooling=false;"
                + "Timeout=60");
        await connection.OpenAsync();
        return connection;
    }

    private static async Task<bool> AdmitsAppAsync(TestServer server)
    {
        try
        {
            await using var connection = await OpenAsAppAsync(server);
            return true;
        }
        catch (PostgresException e) when (e.SqlState == "28000")
        {
            return false;
        }
    }
}
