// A standby that could not take over is found, named, and holds up no failover.
using PgRaft.Cluster.Tests.Harness;
using PgRaft.Cluster.Tests.Support;

namespace PgRaft.Cluster.Tests;

public sealed class BadStandbyTests : ServerTest
{
    // A frozen primary resets no connection: PostgreSQL's WAL receivers would wait for a minute.
    [Theory]
    [InlineData("paused")]
    [InlineData("mistyped")]
    [InlineData("frozen")]
    public async Task It_holds_up_no_failover(string fault)
    {
        var cluster = await ManagedCluster.StartAsync(
            configure: s => s.Settings["pgraft.failover_priority"] = s.NodeId == 2 ? "9" : "1");
        Keep(cluster.Servers);
        var (primary, bad, good) = (cluster.Servers[1], cluster.Servers[2], cluster.Servers[3]);
        await cluster.MakeLeaderAsync(good);
        await primary.ExecuteAsync("INSERT INTO probe VALUES (7)");
        await cluster.FollowedAsync(primary);
        int startup = await bad.ScalarAsync<int>(
            "SELECT pid FROM pg_stat_activity WHERE backend_type = 'startup'");
        await using var stuck = fault == "frozen" ? await Freezer.ProcessesAsync(startup) : null;
        await (fault switch
        {
            "paused" => bad.ExecuteAsync("SELECT pg_wal_replay_pause()"),
            "mistyped" => File.AppendAllTextAsync(
                Path.Combine(bad.DataDirectory, "postgresql.conf"), "work_men = 8MB\n",
                TestContext.Current.CancellationToken),
            _ => Task.CompletedTask,
        });

        await using var frozen = await Freezer.ServerAsync(primary);

        await Poll.UntilAsync("node 3 takes writes", async () =>
        {
            await good.ExecuteAsync("INSERT INTO probe VALUES (8)");
            return true;
        });
        Assert.Equal(1, await good.ScalarAsync<long>("SELECT count(*) FROM probe WHERE i = 7"));
        await NoteAsync(good, 2, fault switch
        {
            "paused" => "delayed or paused",
            "mistyped" => "a configuration file has an error",
            _ => "startup process",
        });
        if (fault == "mistyped")
        {
            await using var leader = await Freezer.ServerAsync(good);
            await CrashLeavesItsPromiseAsync(bad);
        }
    }

    // Its startup process still looks as if it waited for WAL.
    [Fact]
    public async Task One_that_hangs_still_reports_all_that_it_has_confirmed()
    {
        var cluster = await ManagedCluster.StartAsync();
        Keep(cluster.Servers);
        var (primary, bad) = (cluster.Servers[1], cluster.Servers[2]);
        await cluster.MakeLeaderAsync(cluster.Servers[3]);
        int sender = await primary.ScalarAsync<int>(
            "SELECT pid FROM pg_stat_replication WHERE application_name LIKE 'pgraft_3_%'");
        int startup = await Poll.UntilAsync(
            "it waits for WAL",
            () => bad.ScalarAsync<int>(
                "SELECT coalesce(max(pid), 0) FROM pg_stat_activity "
                    + "WHERE wait_event = 'RecoveryWalStream'"),
            pid => pid != 0);
        await using var stuck = await Freezer.ProcessesAsync(startup);
        (await Freezer.ProcessesAsync(sender)).Abandon();
        await primary.ExecuteAsync("INSERT INTO probe VALUES (7)");

        await primary.KillAsync();
        await Poll.UntilAsync("a server is appointed", () => bad.ScalarAsync<bool>(
            "SELECT primary_id <> 1 FROM pgraft.failover"));
        await stuck.ThawAsync();

        Assert.Equal(1, await (await cluster.PrimaryAsync()).ScalarAsync<long>(
            "SELECT count(*) FROM probe WHERE i = 7"));
    }

    [Fact]
    public async Task One_that_nobody_can_follow_is_found_unasked_and_gets_no_switchover()
    {
        var cluster = await ManagedCluster.StartAsync();
        Keep(cluster.Servers);
        var (primary, bad) = (cluster.Servers[1], cluster.Servers[2]);
        await File.WriteAllTextAsync(
            Path.Combine(bad.DataDirectory, "pg_hba.conf"),
            "local all all trust\nhost all all samenet trust\n",
            TestContext.Current.CancellationToken);
        await bad.ReloadAsync();

        await NoteAsync(primary, 2, "no pg_hba.conf entry", TimeSpan.FromSeconds(60));
        var error = await Poll.UntilAsync(
            "it does not count",
            async () => await primary.ScalarAsync<bool>(
                "SELECT sync = 'async' FROM pgraft.cluster WHERE node_id = 2")
                ? await primary.ErrorOfAsync("SELECT pgraft_switchover(2)")
                : null,
            refusal => refusal is not null);

        Assert.Equal("55000", error!.SqlState);
        Assert.Contains("could not follow node 2", error.Detail, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Those_with_lower_limits_than_the_primary_restart_and_can_replace_it()
    {
        var cluster = await ManagedCluster.StartAsync();
        Keep(cluster.Servers);
        var primary = cluster.Servers[1];
        await primary.ExecuteAsync("SELECT pgraft_maintenance('10 min')");
        await primary.ExecuteAsync("ALTER SYSTEM SET max_locks_per_transaction = 200");
        await primary.RestartAsync();
        foreach (var standby in (TestServer[])[cluster.Servers[2], cluster.Servers[3]])
        {
            await Poll.UntilAsync(
                "it has the limit",
                () => standby.ScalarAsync<string>("SHOW max_locks_per_transaction"),
                limit => limit == "200", TimeSpan.FromSeconds(120));
        }

        await cluster.FollowedAsync(primary);
        await primary.ExecuteAsync("SELECT pgraft_maintenance(NULL)");

        await primary.KillAsync();

        Assert.NotSame(primary, await cluster.PrimaryAsync());
    }

    [Fact]
    public async Task A_connection_string_that_somebody_has_removed_is_put_back()
    {
        var cluster = await ManagedCluster.StartAsync();
        Keep(cluster.Servers);
        const string Receiver = "SELECT coalesce(max(pid), 0) FROM pg_stat_wal_receiver";
        var standby = cluster.Servers[2];
        int before = await standby.ScalarAsync<int>(Receiver);

        await standby.ExecuteAsync("ALTER SYSTEM SET primary_conninfo = ''");
        await standby.ExecuteAsync("SELECT pg_reload_conf()");

        Assert.NotEqual(0, await Poll.UntilAsync(
            "another receiver", () => standby.ScalarAsync<int>(Receiver),
            pid => pid != 0 && pid != before));
    }

    // Without its role a primary lets no standby rewind from it.
    [Fact]
    public async Task So_are_the_settings_of_a_primary()
    {
        var cluster = await ManagedCluster.StartAsync();
        Keep(cluster.Servers);
        var (primary, standby) = (cluster.Servers[1], cluster.Servers[2]);

        await primary.ExecuteAsync("ALTER SYSTEM RESET ALL");
        await primary.ExecuteAsync("SELECT pg_reload_conf()");

        await primary.WaitForLogAsync("\"pgraft.role\" removed from configuration file");
        await cluster.FollowedAsync(primary);
        await standby.ExecuteAsync("SELECT pg_promote(wait => false)");
        await standby.WaitForLogAsync("this server can follow the primary now");
        Assert.Contains("[9] ", primary.Log(), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("DROP TABLE report")]
    [InlineData("VACUUM (TRUNCATE off) report")]
    public async Task A_query_that_holds_up_replay_is_cancelled_for_a_failover(string conflict)
    {
        var cluster = await ManagedCluster.StartAsync(
            configure: s => s.Settings["max_standby_streaming_delay"] = "-1",
            prepare: p => p.ExecuteAsync("CREATE TABLE report AS SELECT 1 AS i"));
        Keep(cluster.Servers);
        var old = cluster.Servers[1];
        await using var second = await cluster.Servers[2].OpenAsync();
        await using var third = await cluster.Servers[3].OpenAsync();
        const string Read = "BEGIN ISOLATION LEVEL REPEATABLE READ; TABLE report";
        await Task.WhenAll(second.ExecuteAsync(Read), third.ExecuteAsync(Read));
        await old.ExecuteAsync("DELETE FROM report");
        await old.ExecuteAsync(conflict);
        await old.ExecuteAsync("INSERT INTO probe VALUES (1)");
        await cluster.FollowedAsync(old);

        await old.KillAsync();

        var reader = (await cluster.PrimaryAsync()).NodeId == 2 ? second : third;
        await Assert.ThrowsAnyAsync<Npgsql.NpgsqlException>(() => reader.ExecuteAsync("SELECT 1"));
    }

    // Replay waits for the end of the transaction, also if that has no snapshot any more.
    [Fact]
    public async Task So_is_a_transaction_that_has_given_up_its_snapshot_too_late()
    {
        var cluster = await ManagedCluster.StartAsync(
            configure: s => s.Settings["max_standby_streaming_delay"] = "-1",
            prepare: p => p.ExecuteAsync("CREATE TABLE report AS SELECT 1 AS i"));
        Keep(cluster.Servers);
        var (old, standbys) = (cluster.Servers[1], cluster.Servers.Servers.Skip(1).ToArray());
        await using var second = await standbys[0].OpenAsync();
        await using var third = await standbys[1].OpenAsync();
        const string Read = "BEGIN; DECLARE c CURSOR FOR SELECT 1";
        await Task.WhenAll(second.ExecuteAsync(Read), third.ExecuteAsync(Read));
        await old.ExecuteAsync("DELETE FROM report");
        await old.ExecuteAsync("VACUUM (TRUNCATE off) report");
        await Task.WhenAll(standbys.Select(s => Poll.UntilAsync(
            "replay waits",
            () => s.ScalarAsync<bool>("SELECT count(*) > 0 FROM pg_stat_activity "
                + "WHERE wait_event = 'RecoveryConflictSnapshot'"))));
        await Task.WhenAll(second.ExecuteAsync("CLOSE c"), third.ExecuteAsync("CLOSE c"));

        await old.KillAsync();

        Assert.NotSame(old, await cluster.PrimaryAsync());
    }

    // From PostgreSQL 19 on, a promotion waits for every session.
    [Fact]
    [Trait("Category", "release")]
    [Trait("Category", "versions")]
    public async Task A_client_that_does_not_read_holds_up_no_promotion()
    {
        var cluster = await ManagedCluster.StartAsync();
        Keep(cluster.Servers);
        var (old, standbys) = (cluster.Servers[1], cluster.Servers.Servers.Skip(1).ToArray());

        // The program that gets the rows reads none, and ends with the server.
        var readers = standbys.Select(s => Command.TryRunPostgresAsync(
            TestRun.BinDirectory, "psql", "-X", "-d", $"{Standby.ConnectionTo(s)} dbname=postgres",
            "-c", $"\\o | tail --pid=$(head -n 1 {s.DataDirectory}/postmaster.pid) -f /dev/null",
            "-c", "COPY (SELECT repeat('x', 9999), generate_series(1, 99999)) TO STDOUT"))
            .ToArray();
        await Task.WhenAll(standbys.Select(s => Poll.UntilAsync(
            "the session waits", () => s.ScalarAsync<bool>(
                "SELECT count(*) > 0 FROM pg_stat_activity WHERE wait_event = 'ClientWrite'"))));

        await old.KillAsync();

        Assert.NotSame(old, await cluster.PrimaryAsync());
        Assert.DoesNotContain(readers, reader => reader.IsCompleted);
        await Task.WhenAll(standbys.Select(s => s.KillAsync()));
        await Task.WhenAll(readers);
    }

    [Fact]
    [Trait("Category", "release")]
    [Trait("Category", "versions")]
    public async Task A_query_that_waits_for_a_program_holds_up_no_promotion()
    {
        var cluster = await ManagedCluster.StartAsync();
        Keep(cluster.Servers);
        var (old, standbys) = (cluster.Servers[1], cluster.Servers.Servers.Skip(1).ToArray());
        var queries = standbys.Select(s => Command.TryRunPostgresAsync(
            TestRun.BinDirectory, "psql", "-X", "-d", $"{Standby.ConnectionTo(s)} dbname=postgres",
            "-c", "COPY (SELECT) TO PROGRAM 'cat >/dev/null; echo the program hangs >&2; "
                + "tail --pid=$(head -n 1 postmaster.pid) -f /dev/null'")).ToArray();
        await Task.WhenAll(standbys.Select(s => s.WaitForLogAsync("the program hangs")));

        await old.KillAsync();

        Assert.NotSame(old, await cluster.PrimaryAsync());
        Assert.Contains(queries, query => !query.IsCompleted);
        await Task.WhenAll(standbys.Select(s => s.KillAsync()));
        await Task.WhenAll(queries);
    }

    // While a transaction is open, the primary flushes and sends only the full pages of its WAL,
    // unless autovacuum or the background writer adds a record. The command also takes the old
    // timeline's files away, as the next step of a promotion does.
    [Fact]
    public async Task A_slow_promotion_is_awaited_although_the_WAL_ends_in_a_part_of_a_record()
    {
        var cluster = await ManagedCluster.StartAsync(configure: s =>
        {
            s.Settings["autovacuum"] = "off";
            s.Settings["recovery_end_command"] =
                "'mkdir away; mv pg_wal/00000001* away; sleep 4; mv away/* pg_wal; rmdir away'";
        });
        Keep(cluster.Servers);
        var (old, standbys) = (cluster.Servers[1], cluster.Servers.Servers.Skip(1).ToArray());
        await using var writer = await old.OpenAsync();
        await Backends.FreezeBackgroundWriterAsync(old);
        await writer.ExecuteAsync("BEGIN; SELECT pg_current_xact_id()");
        string end = await writer.ScalarAsync<string>(
            "SELECT pg_logical_emit_message(true, '', repeat('x', 9000000))::text");
        await Task.WhenAll(standbys.Select(
            s => Conditions.UntilAsync(s, $"'{end}' - pg_last_wal_receive_lsn() < 8192")));

        await old.KillAsync();

        await cluster.PrimaryAsync();
        Assert.All(
            standbys, s => Assert.DoesNotContain("the appointed server cannot take over", s.Log()));
        Assert.Single(
            standbys, s => s.Log().Contains("received promote request", StringComparison.Ordinal));
    }

    [Fact]
    public async Task A_slow_promotion_cancels_no_query_that_is_not_in_its_way()
    {
        var cluster = await ManagedCluster.StartAsync();
        Keep(cluster.Servers);
        var next = cluster.Servers[2];
        next.Settings["recovery_end_command"] = "'sleep 0.5'";

        // Replay then has no row to remove that the reader could see.
        next.Settings["hot_standby_feedback"] = "on";
        await next.ReloadAsync();
        await using var reader = await next.OpenAsync();
        await reader.ExecuteAsync("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1");

        await next.ExecuteAsync("SELECT pgraft_switchover(2)");

        Assert.False(await reader.ScalarAsync<bool>("SELECT pg_is_in_recovery()"));
    }

    [Theory]
    [InlineData("sync")]
    [InlineData("strict")]
    public async Task Senders_that_hang_do_not_stop_commits(string mode)
    {
        var cluster = await ManagedCluster.StartAsync();
        Keep(cluster.Servers);
        var primary = cluster.Servers[1];
        await primary.ExecuteAsync($"SELECT pgraft_configure_failover('{mode}')");
        await cluster.FollowedAsync(primary);
        int[] senders = await primary.ScalarAsync<int[]>(
            "SELECT array_agg(pid) FROM pg_stat_replication WHERE sync_state = 'quorum'");

        await using var frozen = await Freezer.ProcessesAsync(senders);

        // Either standby may have the most WAL.
        Assert.NotEqual(primary, await cluster.PrimaryAsync());
    }

    // Its postmaster still has the old primary's connection string, and no leader tells it better.
    private static async Task CrashLeavesItsPromiseAsync(TestServer standby)
    {
        int known = standby.Log().Length;
        ServerProcesses.Kill(standby.WorkerPid);

        await Poll.UntilAsync("its first WAL receiver is refused", () => standby.Log()[known..]
            .Split("reinitializing") is [_, var after]
            && after.Contains("a primary that this server has left", StringComparison.Ordinal));
    }

    private static Task<string> NoteAsync(
        TestServer server, int nodeId, string part, TimeSpan? deadline = null) => Poll.UntilAsync(
            $"the note of node {nodeId}",
            () => server.ScalarAsync<string>(
                "SELECT coalesce(note, '') FROM pgraft.cluster WHERE node_id = $1", nodeId),
            note => note.Contains(part, StringComparison.Ordinal), deadline);
}
