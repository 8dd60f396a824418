// Replication slots survive every change of the primary, and their consumers get nothing that a
// failover could lose.
using PgRaft.Cluster.Tests.Harness;
using PgRaft.Cluster.Tests.Support;

namespace PgRaft.Cluster.Tests;

[Trait("Category", "versions")]
public sealed class SlotTests : ServerTest
{
    private const string Slots =
        "SELECT coalesce(string_agg(slot_name, ' ' ORDER BY slot_name), '') "
        + "FROM pg_replication_slots WHERE slot_name !~ '^pgraft_'";

    private const string Held =
        "SELECT pid FROM pg_stat_activity WHERE wait_event = 'SyncRep' "
        + "AND backend_type = 'walsender'";

    private const string Changes =
        "SELECT coalesce(string_agg(substring(data FROM '\\d+$'), ' '), '') "
        + "FROM pg_logical_slot_get_changes('cdc', NULL, NULL) WHERE data ~ '^table public.load'";

    private static readonly TimeSpan Rejoin = TimeSpan.FromSeconds(90);

    [Fact]
    public async Task Consumers_get_what_one_standby_has_and_nothing_that_a_failover_loses()
    {
        var (cluster, primary) = await StartAsync("'strict', failover_after => '60 s'");
        var consumers = await ConsumersAsync(cluster);
        await Consumers.CreateSlotAsync(primary, "cdc");
        await using var slow = await FreezeSendersAsync(primary, "2");
        await InsertAsync(primary, 1);
        Assert.Equal(1, await consumers.HaveRowsOfAsync(primary));

        await using var other = await FreezeSendersAsync(primary, "3");
        await InsertUnconfirmedAsync(primary, 2);
        await AreHeldAsync(primary);
        await IsHeldAsync(primary, Changes);
        await IsHeldAsync(
            primary, "SELECT pg_replication_slot_advance('cdc', pg_current_wal_flush_lsn())");

        await primary.ExecuteAsync("SELECT pgraft_configure_failover(failover_after => '3 s')");
        slow.Abandon();
        other.Abandon();
        await primary.KillAsync();
        var next = await cluster.PrimaryAsync(Rejoin);
        await InsertAsync(next, 3);

        Assert.Equal(2, await consumers.HaveRowsOfAsync(next));
        Assert.Equal([1, 3], consumers.Streamed().Order());
        Assert.Equal("1 3", await next.ScalarAsync<string>(Changes));
    }

    [Fact]
    [Trait("Category", "slow")]
    public async Task Slots_follow_the_primary_there_and_back_and_a_users_own_slot_stays()
    {
        var (cluster, first) = await StartAsync("'sync'");
        var consumers = await ConsumersAsync(cluster);
        await first.ExecuteAsync("SELECT pg_create_physical_replication_slot('backup', true)");
        await first.ExecuteAsync("SELECT pg_create_physical_replication_slot('gone')");
        await InsertAsync(first, 1);
        await HaveSlotsAsync(cluster.Servers.Servers, "backup gone stream subscriber");
        Assert.Equal("timeline 0 fork 0/0\n", MarkOn(cluster.Servers[2]));
        await Poll.UntilAsync("a mark", () => MarkOn(first) == "timeline 1 fork 0/0\n");

        var second = await SwitchOverAsync(cluster, 2);
        await Poll.UntilAsync("a copy", () => MarkOn(first) == "timeline 0 fork 0/0\n");
        await first.ExecuteAsync("SELECT pg_create_physical_replication_slot('own', true)");
        await second.ExecuteAsync("SELECT pg_drop_replication_slot('gone')");
        await HaveSlotsAsync([first], "backup own stream subscriber");
        await HaveSlotsAsync([cluster.Servers[3]], "backup stream subscriber");
        Assert.Contains("\"own\" is this standby's own", await FindingsAsync(first));
        Assert.Equal("", await FindingsAsync(second));
        Assert.Equal("off", await first.ScalarAsync<string>("SHOW hot_standby_feedback"));
        await InsertAsync(second, 2);
        await second.ExecuteAsync(
            "SELECT pg_replication_slot_advance('backup', pg_current_wal_flush_lsn())");
        const string Kept =
            "SELECT restart_lsn::text FROM pg_replication_slots WHERE slot_name = 'backup'";
        string kept = await second.ScalarAsync<string>(Kept);
        await Poll.UntilAsync("the copy moves", () => first.ScalarAsync<string>(Kept), kept.Equals);

        await SwitchOverAsync(cluster, 1);
        await InsertAsync(first, 3);
        Assert.Equal(3, await consumers.HaveRowsOfAsync(first));
        await first.KillAsync();
        var last = await cluster.PrimaryAsync(Rejoin);
        await InsertAsync(last, 4);
        Assert.Equal(4, await consumers.HaveRowsOfAsync(last));
        await first.StartAsync();
        await HaveSlotsAsync(cluster.Servers.Servers, "backup own stream subscriber");
    }

    [Fact]
    [Trait("Category", "slow")]
    public async Task Decoding_on_a_standby_waits_for_the_other_standbys_and_delays_no_shutdown()
    {
        await StandbyDecoding.RequireAsync();
        var (cluster, primary) = await StartAsync(
            "'strict', 2, '2 min'", s => s.Settings["wal_level"] = "logical");
        var standby = cluster.Servers[2];
        await StandbyDecoding.CreateSlotAsync(standby, primary);
        await Poll.UntilAsync("commits wait for both", () => primary.ScalarAsync<bool>(
            "SELECT current_setting('synchronous_standby_names') LIKE 'ANY 2%'"));
        async Task InsertForOneAsync(int number)
        {
            await InsertUnconfirmedAsync(primary, number);
            await Poll.UntilAsync("one standby has it", () => standby.ScalarAsync<bool>(
                "SELECT $1 IN (SELECT number FROM load)", number));
        }

        await using (await FreezeSendersAsync(primary, "3"))
        {
            await InsertForOneAsync(1);
            await IsHeldAsync(standby, Changes);
        }

        Assert.Equal("1", await standby.ScalarAsync<string>(Changes));
        await using var frozen = await FreezeSendersAsync(primary, "3");
        await InsertForOneAsync(2);
        var stream = Command.TryRunPostgresAsync(
            TestRun.BinDirectory, "pg_recvlogical", "-S", "cdc", "--start", "-n", "-f", "-",
            "-d", $"{Standby.ConnectionTo(standby)} dbname=postgres");
        await Poll.UntilAsync(
            "the consumer waits", () => standby.ScalarAsync<bool>($"SELECT EXISTS ({Held})"));
        await standby.StopAsync();
        Assert.DoesNotContain("INSERT", (await stream).Output, StringComparison.Ordinal);
    }

    [Fact]
    [Trait("Category", "slow")]
    public async Task Prepared_transactions_are_decoded_across_a_failover()
    {
        const string Steps = "SELECT string_agg(substring(data FROM '^[A-Z ]+''.'''), ', ') "
            + "FROM pg_logical_slot_get_changes('cdc', NULL, NULL)";
        var (cluster, primary) = await StartAsync("'sync'", s =>
            (s.Settings["wal_level"], s.Settings["max_prepared_transactions"]) = ("logical", "2"));
        await Consumers.CreateSlotAsync(primary, "cdc", isTwoPhase: true);
        Task PrepareAsync(string name) => primary.ExecuteAsync(
            $"BEGIN; INSERT INTO load VALUES (0, 1); PREPARE TRANSACTION '{name}'");
        await PrepareAsync("a");
        Assert.Equal("PREPARE TRANSACTION 'a'", await primary.ScalarAsync<string>(Steps));
        await PrepareAsync("b");

        await primary.KillAsync();
        var next = await cluster.PrimaryAsync(Rejoin);
        await next.ExecuteAsync("COMMIT PREPARED 'a'");
        await next.ExecuteAsync("ROLLBACK PREPARED 'b'");

        Assert.EndsWith(
            "PREPARE TRANSACTION 'b', COMMIT PREPARED 'a', ROLLBACK PREPARED 'b'",
            await next.ScalarAsync<string>(Steps), StringComparison.Ordinal);
    }

    // Decoding from the slot's position alone would wait for the open transaction, and skip it.
    // The twin has the same snapshot, and is dropped while replay is behind.
    [Fact]
    [Trait("Category", "slow")]
    public async Task A_transaction_that_was_open_while_the_slot_moved_is_not_skipped()
    {
        var (cluster, primary) = await StartAsync("'sync'");
        await Consumers.CreateSlotAsync(primary, "cdc");
        await Consumers.CreateSlotAsync(primary, "twin");
        await cluster.Servers[2].ExecuteAsync("SELECT pg_wal_replay_pause()");
        await using var early = await primary.OpenAsync();
        await using var late = await primary.OpenAsync();
        await early.ExecuteAsync("BEGIN; INSERT INTO load VALUES (0, 1)");
        await primary.ExecuteAsync("CHECKPOINT");
        await late.ExecuteAsync("BEGIN; INSERT INTO load VALUES (0, 2)");
        await early.ExecuteAsync("COMMIT");
        Assert.Equal("1", await primary.ScalarAsync<string>(Changes));
        for (int i = 0; i < 2; i++)
        {
            await primary.ExecuteAsync("CHECKPOINT");
            Assert.Equal("", await primary.ScalarAsync<string>(Changes));
            await primary.ExecuteAsync("SELECT pg_logical_slot_get_changes('twin', NULL, NULL)");
        }

        await Conditions.UntilAsync(
            cluster.Servers[2],
            "min(restart_lsn) = max(restart_lsn) AND min(restart_lsn) > pg_last_wal_replay_lsn() "
                + "FROM pg_replication_slots");
        await primary.ExecuteAsync("SELECT pg_drop_replication_slot('twin')");
        await HaveSlotsAsync([cluster.Servers[2]], "cdc");
        await cluster.Servers[2].ExecuteAsync("SELECT pg_wal_replay_resume()");
        await late.ExecuteAsync("COMMIT");
        await primary.ExecuteAsync("ALTER TABLE load ADD more int");
        await primary.ExecuteAsync("VACUUM");

        var next = await SwitchOverAsync(cluster, 2);

        Assert.Equal("2", await next.ScalarAsync<string>(Changes));
    }

    [Fact]
    [Trait("Category", "slow")]
    public async Task In_async_consumers_do_not_wait_and_one_that_has_a_lost_commit_is_refused()
    {
        var (cluster, primary) = await StartAsync("'async'");
        var consumers = await ConsumersAsync(cluster);
        await HaveSlotsAsync(cluster.Servers.Servers, "stream subscriber");
        await using var frozen = await FreezeSendersAsync(primary, "[23]");
        await InsertAsync(primary, 1);
        Assert.Equal(1, await consumers.HaveRowsOfAsync(primary));

        frozen.Abandon();
        await primary.KillAsync();
        await InsertAsync(await cluster.PrimaryAsync(Rejoin), 2);

        await consumers.Subscriber.WaitForLogAsync("has changes that a failover has lost");
    }

    // The marks stand for a slot that was without "failover" for a while, and for a copy that came
    // to a standby before the WAL that its consumer had got.
    [Fact]
    [Trait("Category", "slow")]
    public async Task Past_the_fork_a_copy_is_removed_and_the_servers_own_slot_is_not()
    {
        var (_, primary) = await StartAsync("'sync'");
        await Consumers.CreateSlotAsync(primary, "cdc");
        string mark = Path.Combine(primary.DataDirectory, "pg_replslot", "cdc", "pgraft");
        string golden = await File.ReadAllTextAsync(
            Path.Combine(TestRun.Top, "tests/PgRaft.Cluster.Tests/golden/slot_mark_v1.txt"),
            TestContext.Current.CancellationToken);
        Task IsOwnAsync() => Poll.UntilAsync("a mark", () => File.ReadAllText(mark) == golden);
        await IsOwnAsync();

        await File.WriteAllTextAsync(
            mark, "timeline 7 fork 0/0\n", TestContext.Current.CancellationToken);
        await primary.ExecuteAsync("SELECT pg_create_physical_replication_slot('one')");
        await IsOwnAsync();

        await File.WriteAllTextAsync(
            mark, "timeline 0 fork 0/0\n", TestContext.Current.CancellationToken);
        await primary.ExecuteAsync("SELECT pg_create_physical_replication_slot('two')");
        await primary.WaitForLogAsync("\"cdc\" did not survive the failover");
        await HaveSlotsAsync([primary], "one two");
    }

    [Fact]
    [Trait("Category", "slow")]
    public async Task A_slot_survives_a_power_failure_after_which_the_primary_stays_down()
    {
        var (cluster, _, _) = await StartWithArchiveAsync("'sync'");
        var primary = await SwitchOverAsync(cluster, 2);
        await InsertAsync(primary, 1);
        await cluster.FollowedAsync(primary);

        await Task.WhenAll(cluster.Servers.Servers.Select(s => s.KillAsync()));
        await Task.WhenAll(cluster.Servers[1].StartAsync(), cluster.Servers[3].StartAsync());

        var next = await cluster.PrimaryAsync(Rejoin);
        Assert.Equal("1", await next.ScalarAsync<string>(Changes));
    }

    // Replay notices the first from 16 on, and the second never. The later slot keeps what the
    // vacuum itself leaves in the catalog, whose removal would be noticed.
    [Theory]
    [InlineData("VACUUM")]
    [InlineData("VACUUM FULL")]
    [Trait("Category", "slow")]
    public async Task A_copy_that_missed_a_vacuum_in_the_archive_gives_an_error_and_no_changes(
        string vacuum)
    {
        var next = await PromoteFromArchiveAsync(
            streamed: "SELECT", "ALTER SCHEMA information_schema RENAME TO other",
            "SELECT pg_drop_replication_slot('cdc')",
            "SELECT pg_create_logical_replication_slot('later', 'pgoutput')",
            $"{vacuum} pg_namespace");

        Assert.Matches("42704|55000", (await next.ErrorOfAsync(Changes)).SqlState);
    }

    [Fact]
    [Trait("Category", "slow")]
    public async Task From_16_on_a_copy_survives_harmless_WAL_from_the_archive()
    {
        await StandbyDecoding.RequireAsync();

        var next = await PromoteFromArchiveAsync(streamed: "TRUNCATE load", "CREATE TABLE more ()");

        Assert.Equal("1", await next.ScalarAsync<string>(Changes));
    }

    [Fact]
    [Trait("Category", "slow")]
    public async Task Consumers_continue_with_a_primary_that_is_alone_and_delay_no_shutdown()
    {
        var (cluster, primary) = await StartAsync("'sync'");
        var consumers = await ConsumersAsync(cluster);

        // Otherwise a standby would take over.
        await primary.ExecuteAsync("SELECT pgraft_maintenance('10 min')");
        Task stop;
        await using (await FreezeSendersAsync(primary, "[23]"))
        {
            await InsertAsync(primary, 1);
            Assert.Equal(1, await consumers.HaveRowsOfAsync(primary));
            await primary.ExecuteAsync(
                "SELECT pgraft_configure_failover('strict', failover_after => '60 s')");
            await Poll.UntilAsync(
                "commits wait",
                () => primary.ScalarAsync<bool>(
                    "SELECT current_setting('synchronous_standby_names') <> ''"));
            await InsertUnconfirmedAsync(primary, 2);
            int[] held = await AreHeldAsync(primary);

            stop = primary.StopAsync();

            await Poll.UntilAsync("their senders end", () => held.All(ServerProcesses.HasEnded));
            Assert.Equal([1], consumers.Streamed());
        }

        await stop;
    }

    [Fact]
    [Trait("Category", "slow")]
    public async Task A_slot_that_is_not_kept_is_a_finding_and_copies_go_with_the_management()
    {
        var (name, tooLow, enough) = await StandbyDecoding.IsOnDemandAsync()
            ? ("max_replication_slots", "2", "10")
            : ("wal_level", "replica", "logical");
        var (cluster, primary) = await StartAsync(
            "'sync'", s => s.Settings[name] = s.NodeId == 3 ? tooLow : enough);
        await Consumers.CreateSlotAsync(primary, "cdc");

        await cluster.Servers[3].WaitForLogAsync("\"cdc\" of the primary cannot be kept");
        await Poll.UntilAsync(
            "a finding", () => FindingsAsync(primary),
            "a failover to node 3 would lose the slots \"cdc\"".Equals);
        if (await Consumers.VersionOfAsync(primary) >= 17)
        {
            await primary.ExecuteAsync(
                "SELECT pg_create_logical_replication_slot('plain', 'pgoutput')");
            Assert.Contains("\"plain\" would not survive", await FindingsAsync(primary));
        }

        // A standby that tried to copy this slot of PostgreSQL's own would stop streaming.
        if (await Consumers.VersionOfAsync(primary) >= 19)
        {
            await primary.ExecuteAsync("""
                CREATE SUBSCRIPTION s CONNECTION '' PUBLICATION p
                    WITH (connect = false, retain_dead_tuples)
                """);
            await HaveSlotsAsync([primary], "cdc pg_conflict_detection plain");
            await Consumers.CreateSlotAsync(primary, "later");
            await HaveSlotsAsync([cluster.Servers[2]], "cdc later");
        }

        foreach (var server in cluster.Servers.Servers)
        {
            server.Settings["pgraft.manage_replication"] = "off";
            await server.ReloadAsync();
        }

        await Poll.UntilAsync(
            "detached", () => primary.ScalarAsync<bool>("SELECT pgraft_detach()"));
        await InsertAsync(primary, 1);
        await HaveSlotsAsync([cluster.Servers[2]], "");
    }

    [Fact]
    [Trait("Category", "release")]
    public async Task A_former_primary_keeps_no_slot_for_the_conflicts_of_subscriptions()
    {
        Assert.SkipUnless(await StandbyDecoding.IsOnDemandAsync(), "that slot exists from 19 on");
        var (cluster, old) = await StartAsync("'sync'");
        await old.ExecuteAsync("""
            CREATE SUBSCRIPTION s CONNECTION '' PUBLICATION p
                WITH (connect = false, retain_dead_tuples)
            """);
        await HaveSlotsAsync([old], "pg_conflict_detection");

        var next = await SwitchOverAsync(cluster, 2);

        await HaveSlotsAsync([next], "pg_conflict_detection");
        await HaveSlotsAsync([old], "");
    }

    private static Task InsertAsync(TestServer server, int number) =>
        server.ExecuteAsync($"INSERT INTO load VALUES (0, {number})");

    private static Task InsertUnconfirmedAsync(TestServer server, int number) =>
        server.ExecuteAsync(
            $"SET synchronous_commit = local; INSERT INTO load VALUES (0, {number})");

    private static string MarkOn(TestServer server) =>
        File.ReadAllText(Path.Combine(server.DataDirectory, "pg_replslot", "backup", "pgraft"));

    private static Task<string> FindingsAsync(TestServer server) => server.ScalarAsync<string>(
        "SELECT coalesce(string_agg(finding, '; '), '') FROM pgraft.settings_check "
        + "WHERE name = 'replication slots'");

    private static async Task IsHeldAsync(TestServer server, string sql) => Assert.Equal(
        "57014", (await server.ErrorOfAsync($"SET statement_timeout = 500; {sql}")).SqlState);

    private static Task<int[]> AreHeldAsync(TestServer primary) => Poll.UntilAsync(
        "both consumers wait", () => primary.ScalarAsync<int[]>($"SELECT ARRAY({Held})"),
        pids => pids.Length == 2);

    private static async Task<Freezer> FreezeSendersAsync(TestServer primary, string nodes) =>
        await Freezer.ProcessesAsync(await primary.ScalarAsync<int[]>(
            "SELECT array_agg(pid) FROM pg_stat_replication WHERE application_name ~ $1",
            $"^pgraft_{nodes}_"));

    private static async Task HaveSlotsAsync(IEnumerable<TestServer> servers, string names)
    {
        foreach (var server in servers)
        {
            await Poll.UntilAsync(
                $"node {server.NodeId} has the slots {names}",
                () => server.ScalarAsync<string>(Slots), names.Equals, Rejoin);
        }
    }

    private static async Task<TestServer> SwitchOverAsync(ManagedCluster cluster, int to)
    {
        await cluster.SettledAsync(Rejoin);
        await Poll.UntilAsync(
            "a switchover",
            () => cluster.Servers[3].ScalarAsync<bool>("SELECT pgraft_switchover($1)", to));
        await cluster.FollowedAsync(cluster.Servers[to], Rejoin);
        return cluster.Servers[to];
    }

    private async Task<(ManagedCluster Cluster, TestServer Primary)> StartAsync(
        string rules, Action<TestServer>? configure = null)
    {
        string level = await StandbyDecoding.IsOnDemandAsync() ? "replica" : "logical";
        var cluster = await ManagedCluster.StartAsync(
            configure: s =>
            {
                s.Settings["wal_level"] = level;
                configure?.Invoke(s);
            },
            prepare: s => s.ExecuteAsync("CREATE TABLE load (client int, number int)"));
        Keep(cluster.Servers);
        await cluster.Servers[1].ExecuteAsync($"SELECT pgraft_configure_failover({rules})");
        return (cluster, cluster.Servers[1]);
    }

    private async Task<(ManagedCluster, TestServer, string Archive)> StartWithArchiveAsync(
        string rules, string? level = null)
    {
        string archive = await TestRun.NewDirectoryAsync("archive");
        var (cluster, primary) = await StartAsync(rules, s =>
        {
            s.Settings["wal_level"] = level ?? s.Settings["wal_level"];
            s.Settings["archive_mode"] = "on";
            s.Settings["archive_command"] = $"'cp %p {archive}/$$ && mv {archive}/$$ {archive}/%f'";
            s.Settings["restore_command"] = $"'cp {archive}/%f %p'";
        });
        await Consumers.CreateSlotAsync(primary, "cdc");
        await HaveSlotsAsync(cluster.Servers.Servers, "cdc");
        return (cluster, primary, archive);
    }

    // The standbys get a row and the archived statements only from the archive. With a lower
    // wal_level, a new slot on PostgreSQL 19 would wait for the frozen senders.
    private async Task<TestServer> PromoteFromArchiveAsync(
        string streamed, params string[] archived)
    {
        var (cluster, primary, archive) =
            await StartWithArchiveAsync("'async', max_lag => 1000000000", level: "logical");
        await primary.ExecuteAsync(streamed);
        await cluster.FollowedAsync(primary);
        await using var frozen = await FreezeSendersAsync(primary, "[23]");
        await InsertAsync(primary, 1);
        foreach (string statement in archived)
        {
            await primary.ExecuteAsync(statement);
        }

        string last = await primary.ScalarAsync<string>("SELECT pg_walfile_name(pg_switch_wal())");
        await Poll.UntilAsync("archived", () => File.Exists(Path.Combine(archive, last)));
        await primary.ExecuteAsync("SELECT pgraft_maintenance('1 hour')");
        frozen.Abandon();
        await primary.KillAsync();
        foreach (var standby in cluster.Servers.Running())
        {
            await standby.WaitForLogAsync($"restored log file \"{last}\"");
        }

        await cluster.Servers[2].ExecuteAsync("SELECT pgraft_maintenance(NULL)");
        var next = await cluster.PrimaryAsync(Rejoin);
        Assert.Equal(1, await next.ScalarAsync<long>("SELECT count(*) FROM load"));
        return next;
    }

    private async Task<Consumers> ConsumersAsync(ManagedCluster cluster)
    {
        var consumers = await Consumers.StartAsync(cluster, cluster.Servers[1]);
        Own(consumers);
        return consumers;
    }
}
