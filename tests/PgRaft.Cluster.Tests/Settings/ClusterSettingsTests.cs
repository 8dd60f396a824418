// Settings for the whole cluster, and the restart for them, by SQL alone.
using Npgsql;

using PgRaft.Cluster.Tests.Columns;
using PgRaft.Cluster.Tests.Harness;
using PgRaft.Cluster.Tests.Support;

namespace PgRaft.Cluster.Tests;

[Trait("Category", "slow")]
public sealed class ClusterSettingsTests : ServerTest
{
    private const string States =
        "SELECT string_agg(state, ',' ORDER BY node_id) FROM pgraft.config_status";

    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(120);

    [Fact]
    public async Task A_setting_reaches_a_server_that_was_down_and_outlasts_ALTER_SYSTEM()
    {
        var cluster = await StartAsync();
        var (standby, absent) = (cluster.Servers[2], cluster.Servers[3]);
        await SetAsync(standby, "lock_timeout", "2 Minutes");
        await AllShowAsync(cluster, "lock_timeout", "2min");
        await absent.StopAsync();

        await SetAsync(standby, " Work_Mem ", "7m");
        await SetAsync(standby, "archive_cleanup_command", @"true 'a\b' # c");
        await SetAsync(standby, "lock_timeout", null);
        await AnswersAsync(standby, States, "in force,in force,unknown");
        await standby.ExecuteAsync("ALTER SYSTEM SET work_mem = '9MB'");
        await standby.ReloadAsync();
        await absent.StartAsync();

        await AllShowAsync(cluster, "work_mem", "7MB");
        await AllShowAsync(cluster, "archive_cleanup_command", @"true 'a\b' # c");
        await AllShowAsync(cluster, "lock_timeout", "0");
    }

    [Fact]
    [Trait("Category", "versions")]
    public async Task A_limit_is_raised_and_lowered_under_load_with_one_switchover_each()
    {
        var cluster = await StartAsync();
        await using var load = await InsertLoad.StartAsync(cluster, clients: 2);
        foreach (string limit in (string[])["300", "60"])
        {
            var server = await cluster.SettledAsync();
            long epoch = await server.ScalarAsync<long>("SELECT epoch FROM pgraft.failover");
            await SetAsync(server, "max_connections", limit);

            Assert.Equal("finished", await cluster.RestartAsync(Patience));

            await AllShowAsync(cluster, "max_connections", limit);
            await AnswersAsync(server, "SELECT epoch::text FROM pgraft.failover", $"{epoch + 1}");
            await load.GoesOnAsync();
        }

        Assert.Empty(await load.LostOnAsync(await cluster.SettledAsync()));
    }

    [Fact]
    [Trait("Category", "versions")]
    [ValuesOf("pgraft.config", "name", "value")]
    [ValuesOf("pgraft.config_status", "node_id", "state", "pending_restart", "problem")]
    [ValuesOf("pgraft.restart", "state", "reason", "reason_code")]
    public async Task A_value_with_which_no_server_starts_takes_none_down()
    {
        var cluster = await StartAsync();
        string library = $"{cluster.Servers[1].DataDirectory}/../pg_stat_statments.so";
        string installed = await cluster.Servers[1].ScalarAsync<string>(
            "SELECT setting || '/auto_explain.so' FROM pg_config WHERE name = 'PKGLIBDIR'");
        await SetAsync(cluster.Servers[1], "restore_command", "pgbackrst %f");

        // The library is there for the trial, and gone at the restart.
        File.Copy(installed, library);
        await SetAsync(cluster.Servers[1], "shared_preload_libraries", $"{library},pgraft");
        File.Delete(library);

        Assert.Matches("^stopped: node 2: .*statments", await cluster.RestartAsync(Patience));
        await AnswersAsync(cluster.Servers[1], "SELECT reason_code FROM pgraft.restart", "failed");
        await AnswersAsync(cluster.Servers[1], States, "restart pending,drift,restart pending");
        await Poll.UntilAsync(
            "the problem, which is unknown for a moment after each reload",
            () => cluster.Servers[1].RowsAsync(
                "SELECT node_id, name, value FROM pgraft.config JOIN pgraft.config_status "
                    + "ON pending_restart = name WHERE problem LIKE '%statments%'"),
            rows => rows.SequenceEqual([$"2|shared_preload_libraries|{library},pgraft"]));
        Assert.StartsWith("stopped", await cluster.RestartAsync(), StringComparison.Ordinal);
        await Task.WhenAll(cluster.Servers.Servers.Select(s => s.KillAsync()));
        await Task.WhenAll(cluster.Servers.Servers.Select(s => s.StartAsync()));

        var primary = await cluster.SettledAsync(Patience);
        await AnswersAsync(primary, States, "drift,drift,drift");
        await SetAsync(primary, "shared_preload_libraries", null);
        await AnswersAsync(primary, States, "in force,in force,in force");
    }

    [Fact]
    [Trait("Category", "versions")]
    public async Task A_value_that_fails_only_in_recovery_gives_way_to_the_one_before()
    {
        Assert.SkipWhen(await StandbyDecoding.IsOnDemandAsync(), "that value works from 19 on");
        var server = (await StartAsync(1)).Servers[1];
        await server.ExecuteAsync("ALTER SYSTEM SET wal_level = logical");
        await server.KillAsync();
        await server.StartAsync();
        await AnswersAsync(
            server, "SELECT slot_name FROM pg_create_logical_replication_slot('s', 'pgoutput')",
            "s");
        await SetAsync(server, "wal_level", "replica");

        await server.KillAsync();
        await server.StartAsync();

        await AnswersAsync(server, States, "drift");
        await SetAsync(server, "wal_level", null);
        await AnswersAsync(server, States, "in force");
        await AnswersAsync(server, "SHOW wal_level", "logical");
    }

    [Fact]
    public async Task Old_values_are_kept_until_they_are_back_in_the_file()
    {
        var server = (await StartAsync(1)).Servers[1];
        string obstacle = $"{server.DataDirectory}/postgresql.auto.conf.tmp";
        await server.ExecuteAsync("ALTER SYSTEM SET max_files_per_process = 900");
        await server.ExecuteAsync("ALTER SYSTEM SET work_mem = '5MB'");
        await SetAsync(server, "max_files_per_process", "999");
        await server.KillAsync();

        // New values that cannot be written leave nothing to put back.
        Directory.CreateDirectory(obstacle);
        await server.StartAsync();
        Directory.Delete(obstacle);
        await AnswersAsync(server, "SHOW max_files_per_process", "900");
        await server.KillAsync();

        // As a start with new values leaves it that has not finished.
        string before = $"{server.DirectoryBeside}/settings.before";
        await File.WriteAllTextAsync(
            before, "# 1\nmax_files_per_process = '800'\n", TestContext.Current.CancellationToken);
        Directory.CreateDirectory(obstacle);
        var failure = await Assert.ThrowsAsync<InvalidOperationException>(server.StartAsync);
        Assert.Contains("could not put", failure.Message, StringComparison.Ordinal);
        Directory.Delete(obstacle);
        await server.StartAsync();

        await AnswersAsync(server, "SHOW max_files_per_process", "800");
    }

    [Fact]
    [Trait("Category", "versions")]
    public async Task A_standby_that_restarts_for_higher_limits_outlasts_an_error_in_pg_hba()
    {
        var cluster = await StartAsync();
        var (primary, standby) = (cluster.Servers[1], cluster.Servers[2]);
        var token = TestContext.Current.CancellationToken;
        string file = $"{standby.DataDirectory}/pg_hba.conf";
        string rules = await File.ReadAllTextAsync(file, token);
        await SetAsync(primary, "max_connections", "300");
        await primary.ExecuteAsync("SELECT pgraft_maintenance('10 min')");
        await File.AppendAllTextAsync(file, "host all all samenet trsut\n", token);

        await KillAfterCommitAsync(primary);
        await primary.StartAsync();
        await Poll.UntilAsync(
            "the standby waits", () => Task.FromResult(standby.Log()),
            log => log.Contains("waits to start with higher limits", StringComparison.Ordinal),
            Patience);
        await File.WriteAllTextAsync(file, rules, token);

        await AllShowAsync(cluster, "max_connections", "300");
        await cluster.FollowedAsync(primary, Patience);
    }

    [Fact]
    public async Task Standbys_follow_a_primary_that_was_restarted_first()
    {
        var cluster = await StartAsync();
        var primary = cluster.Servers[1];
        await SetAsync(primary, "max_connections", "300");
        await SetAsync(primary, "max_files_per_process", "999");
        await primary.ExecuteAsync("SELECT pgraft_maintenance('10 min')");

        await KillAfterCommitAsync(primary);
        await primary.StartAsync();

        await AllShowAsync(cluster, "max_connections", "300");
        await cluster.FollowedAsync(primary, Patience);
        await AllShowAsync(cluster, "max_files_per_process", "999");
        await SetAsync(primary, "max_files_per_process", null);
        await primary.ExecuteAsync("SELECT pgraft_maintenance(NULL)");
        Assert.Equal("finished", await cluster.RestartAsync(Patience));
        await AllShowAsync(cluster, "max_files_per_process", "1000");
    }

    [Fact]
    public async Task What_would_harm_all_servers_is_refused()
    {
        // By hand, because the port of the program's layout stays closed by its secret and TLS.
        var server = Keep((await ManagedCluster.ByHandAsync(size: 1)).Servers)[1];
        await SetAsync(server, "max_connections", "120");
        await server.ExecuteAsync("GRANT EXECUTE ON FUNCTION pgraft_set_config TO pgraft_admin");
        (string Arguments, string State)[] mistakes =
        [
            ("'work_men', '4MB'", "42704"), ("'work_mem', 'lots'", "22023"),
            ("'port', '5433'", "22023"), ("'pgraft.node_id', '2'", "22023"),
            ("'session_preload_libraries', 'x'", "22023"), ("'max_wal_senders', '0'", "22023"),
            ("'shared_preload_libraries', 'x'", "22023"), ("'max_connections', NULL", "22023"),
            (@"'archive_command', E'a\nb'", "22023"), ("'transaction_read_only', 'on'", "55P02"),
            ("'log_filename', 'pg/%a.log'", "22023"), ("'recovery_end_command', 'x'", "22023"),
            ("'archive_command', repeat('x', 20000)", "54000"),
            ("'search_path', set_config('role', 'pgraft_admin', true)", "42501"),
        ];
        foreach (var (arguments, state) in mistakes)
        {
            var error = await Assert.ThrowsAsync<PostgresException>(
                () => server.ExecuteAsync($"SELECT pgraft_set_config({arguments})"));
            Assert.Equal((arguments, state), (arguments, error.SqlState));
        }

        server.Settings["pgraft.authenticate_members"] = "off";
        await server.ReloadAsync();
        await Poll.UntilAsync("an open port counts", async () => await Record.ExceptionAsync(
            () => server.ExecuteAsync("SELECT pgraft_set_config('work_mem', NULL)"))
            is PostgresException { SqlState: "55000" });
    }

    [Fact]
    [Trait("Category", "versions")]
    public async Task A_change_with_which_the_server_would_not_start_is_refused_as_a_whole()
    {
        const string All = "SELECT string_agg(name || '=' || value, ' ') || ' ' "
            + "|| (SELECT mode FROM pgraft.failover) FROM pgraft.config";
        var server = (await StartAsync(1)).Servers[1];
        await SetAsync(server, "min_wal_size", "64MB");
        await server.ExecuteAsync("ALTER SYSTEM SET superuser_reserved_connections = 2");
        server.Settings["min_wal_size"] = "2MB";
        await server.ReloadAsync();
        (string Settings, string Cause)[] mistakes =
        [
            ("""{"work_mem": "5MB", "max_wal_size": 16}""", "at least twice"),
            ("""{"min_wal_size": null}""", "at least twice"),
            ("""{"max_connections": 9, "superuser_reserved_connections": 9}""", "less than"),
            ("""{"pgraft.heartbeat_interval": "9s"}""", "at least 3 times"),
            ("""{"shared_preload_libraries": "nonesuch,pgraft"}""", "nonesuch"),
            ("""{"work_mem": "5MB", "port": 1}""", "one server"),
            ("""{"work_mem": "5MB", "Work_Mem": "6MB"}""", "twice"),
            ("""{"search_path": ["a"]}""", "an array"), ("[]", "JSON object"),
        ];
        foreach (var (settings, cause) in mistakes)
        {
            var error = await Assert.ThrowsAsync<PostgresException>(() => server.ExecuteAsync(
                $"SELECT pgraft_change_config('{settings}', mode => 'async')"));
            Assert.Equal((settings, "22023"), (settings, error.SqlState));
            Assert.Contains(cause, error.MessageText + error.Detail, StringComparison.Ordinal);
        }

        Assert.Equal("min_wal_size=64MB sync", await server.ScalarAsync<string>(All));
        Assert.Empty(Directory.GetFileSystemEntries($"{server.DataDirectory}/base/pgsql_tmp"));

        // The first of these is valid only with the second.
        await server.ExecuteAsync("""
            SELECT pgraft_change_config(mode => 'async', settings => '{"jit": false,
                "pgraft.heartbeat_interval": "9s", "pgraft.election_timeout": "1min"}')
            """);
        Assert.Equal(
            "jit=off min_wal_size=64MB pgraft.election_timeout=1min "
                + "pgraft.heartbeat_interval=9s async",
            await server.ScalarAsync<string>(All));
    }

    [Fact]
    [Trait("Category", "versions")]
    public async Task A_primary_whose_settings_vanish_keeps_them_and_hands_over()
    {
        const string Finding = "SELECT coalesce(max(finding), '') FROM pgraft.settings_check "
            + "WHERE severity = 'critical' AND name = 'pgraft.manage_replication'";
        var cluster = await StartAsync();
        var (first, other) = (cluster.Servers[1], cluster.Servers[2]);
        string file = await first.ScalarAsync<string>(
            "SELECT sourcefile FROM pg_settings WHERE name = 'pgraft.manage_replication'");
        string[] lines = await File.ReadAllLinesAsync(file, TestContext.Current.CancellationToken);
        Task ReloadAsync(IEnumerable<string> kept)
        {
            File.WriteAllLines(file, kept);
            return first.ExecuteAsync("SELECT pg_reload_conf()");
        }

        await ReloadAsync(lines.Where(l => !l.StartsWith("pgraft.", StringComparison.Ordinal)));

        await AnswersAsync(
            other,
            "SELECT count(*)::text FROM pgraft.failover_history "
                + "WHERE cause ~ 'has lost pgraft.s settings' AND to_node <> 1",
            "1");
        await AnswersAsync(first, "SELECT pg_is_in_recovery()::text", "true");
        await Poll.UntilAsync(
            "it names the cause", () => first.ScalarAsync<string>(Finding),
            finding => finding.Contains("have vanished", StringComparison.Ordinal), Patience);
        await ReloadAsync(lines);
        await AnswersAsync(first, Finding, "");
        await AnswersAsync(other, States, "in force,in force,in force");
    }

    [Fact]
    public async Task A_command_is_told_of_each_role_and_repeated_if_it_fails()
    {
        var cluster = await StartAsync();
        var (first, second) = (cluster.Servers[1], cluster.Servers[2]);
        Task ToldAsync(TestServer server, string role) => Poll.UntilAsync(
            $"node {server.NodeId} is told {role}",
            () => $"{server.DataDirectory}/../role" is var file && File.Exists(file)
                && File.ReadAllText(file) == $"{role} %r\n");

        // The worker hides the system's authorities from itself, and must not from the command.
        await SetAsync(
            first, "pgraft.role_change_command",
            "! mkdir ../tried && [ \"$SSL_CERT_DIR\" != /dev/null ] && echo %r %%r >../role");
        await Task.WhenAll(ToldAsync(first, "primary"), ToldAsync(second, "standby"));
        await first.StopAsync();
        await ToldAsync(first, "fenced");
        var next = await cluster.PrimaryAsync();
        await ToldAsync(next, "primary");
        await cluster.Servers.Running().First(s => s != next).KillAsync();
        await ToldAsync(next, "fenced");
    }

    // The commit flushes all WAL. A standby with half a record more may take over.
    private static async Task KillAfterCommitAsync(TestServer primary)
    {
        await primary.ExecuteAsync("INSERT INTO probe VALUES (1)");
        await primary.KillAsync();
    }

    private static Task SetAsync(TestServer server, string name, string? value) => Poll.UntilAsync(
        $"{name} is set",
        () => server.ScalarAsync<bool>(
            "SELECT pgraft_set_config($1, $2::text)", name, (object?)value ?? DBNull.Value));

    private static Task<string> AnswersAsync(TestServer server, string sql, string value) =>
        Poll.UntilAsync(
            $"{sql} is {value} on node {server.NodeId}", () => server.ScalarAsync<string>(sql),
            shown => shown == value, Patience);

    private static Task<string[]> AllShowAsync(ManagedCluster cluster, string name, string value) =>
        Task.WhenAll(cluster.Servers.Servers.Select(s => AnswersAsync(s, $"SHOW {name}", value)));

    private async Task<ManagedCluster> StartAsync(int size = 3)
    {
        var cluster = await ManagedCluster.StartAsync(size);
        Keep(cluster.Servers);
        return cluster;
    }
}
