// The archive is down until the small disks of all servers would be full. Its command fails while
// the file "fails" exists, and hangs while "hangs" does. It stores only the files' names.
using Npgsql;
using PgRaft.Cluster.Tests.Harness;
using PgRaft.Cluster.Tests.Support;

namespace PgRaft.Cluster.Tests;

[Trait("Category", "slow")]
[Trait("Segments", "default")]
public sealed class FullArchiveTests : ServerTest
{
    private const int DiskMegabytes = 384;
    private const string Position = "SELECT (pg_current_wal_insert_lsn() - '0/0')::bigint";

    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(120);

    private readonly WalArchive _archive = new();

    [Fact]
    [Trait("Category", "versions")]
    public async Task Writes_pause_until_the_archive_is_back_or_a_gap_is_accepted()
    {
        await using SmallDisk one = await MountAsync(), two = await MountAsync();
        var cluster = await StartAsync(one, two, null);
        var (first, second) = (cluster.Servers[1], cluster.Servers[2]);
        Begin("fails");
        await FillAsync(first);
        await StatusAsync(second, "^archive_full .*fails with status 7: the bucket is full$");
        await RefusesOnlyWritesAsync(first);
        one.Fill(leaving: 8 << 20);
        await Poll.UntilAsync("tables are not read either", async () => await Record.ExceptionAsync(
            () => first.ExecuteAsync("TABLE probe")) is PostgresException { SqlState: "53100" });
        await StatusAsync(first, "^archive_full");
        one.Free();

        // The former primary keeps its WAL, and has no room for its successor's. It is a standby,
        // or waits for a rewind if a checkpoint or its background writer wrote after the fork.
        await SwitchOverAsync(cluster, second);
        one.Fill(leaving: 40 << 20);
        await StatusAsync(second, "node 2 takes writes.*the WAL of node 1 is not archived");
        await FillAsync(second);
        await Conditions.UntilAsync(second, """
            (SELECT lag_bytes > 64 << 20 OR note ~ 'until its WAL is archived'
            FROM pgraft.cluster WHERE node_id = 1)
            """);
        End("fails");
        await Poll.UntilAsync(
            "its room is freed",
            () => new DriveInfo(one.Path).AvailableFreeSpace > 100 << 20, Patience);
        one.Free();
        await HealsWithoutGapAsync(cluster, second);

        Begin("hangs");
        await FillAsync(second);
        await second.ExecuteAsync("SELECT pgraft_set_config('pgraft.archive_overflow', 'gap')");
        await StatusAsync(first, "node 2 takes writes.*node 2 has dropped WAL");
        await LoadAsync(second, DiskMegabytes / 2);
        End("hangs");
        await StatusAsync(first, "^healthy .*node 2 has dropped WAL");
        Assert.Equal((1, 1), (await EventsAsync(first, "cause ~ 'dropped WAL'"),
            await EventsAsync(first, "kind = 'switchover'")));
        NoDiskWasFull(cluster);
    }

    [Theory]
    [Trait("Category", "long")]
    [InlineData("pause", "hangs")]
    [InlineData("gap", "fails")]
    public async Task All_heals_after_a_crash_and_a_failover_in_between(string choice, string how)
    {
        await using SmallDisk one = await MountAsync(), two = await MountAsync(),
            three = await MountAsync();
        var cluster = await StartAsync(one, two, three);
        var old = cluster.Servers[1];
        Task WriteAsync(TestServer to) =>
            choice == "gap" ? LoadAsync(to, 2 * DiskMegabytes) : FillAsync(to);
        await old.ExecuteAsync($"""
            SELECT pgraft_set_config('pgraft.archive_overflow', '{choice}'),
                pgraft_set_config('max_slot_wal_keep_size', '{(choice == "gap" ? 128 : -1)}')
            """);
        Begin(how);
        await WriteAsync(old);
        await old.RestartAsync("immediate");
        await StatusAsync(old, "^archive_f.*node 1");
        await WriteAsync(old);

        await old.ExecuteAsync("SELECT pgraft_configure_failover(failover_after => '5 s')");
        await old.KillAsync();
        await StatusAsync(cluster.Servers[2], "node [23] takes writes");
        var next = await cluster.PrimaryAsync();
        await old.TryStartAsync();
        await WriteAsync(next);
        End(how);

        await (choice == "gap"
            ? StatusAsync(next, "^healthy")
            : HealsWithoutGapAsync(cluster, next));
        await _archive.WaitForAsync(["00000002.history"], Patience);
        Assert.Equal(0, await EventsAsync(next, "kind = 'switchover'"));
        NoDiskWasFull(cluster);
    }

    private static Task<SmallDisk> MountAsync() => SmallDisks.MountAsync($"{DiskMegabytes}m");

    private static Task<int> EventsAsync(TestServer server, string condition) => server
        .ScalarAsync<int>($"SELECT count(*)::int FROM pgraft.failover_history WHERE {condition}");

    private static void NoDiskWasFull(ManagedCluster cluster) => Assert.All(
        cluster.Servers.Servers, server => Assert.DoesNotMatch("PANIC|No space", server.Log()));

    private static async Task StatusAsync(TestServer server, string pattern) =>
        await Poll.UntilAsync(
            $"the status matches {pattern}",
            () => server.ScalarAsync<string>(
                "SELECT concat(reason_code, ' ', reason) FROM pgraft.database"),
            status => System.Text.RegularExpressions.Regex.IsMatch(status, pattern), Patience);

    private static async Task SwitchOverAsync(ManagedCluster cluster, TestServer next)
    {
        await Conditions.UntilAsync(cluster.Servers[3], $"pgraft_switchover({next.NodeId})");
        await StatusAsync(next, $"node {next.NodeId} takes writes");
    }

    // This is one statement, so only a cancel stops it. The hash gives it the pace of a bulk load.
    private static async Task LoadAsync(TestServer primary, int megabytes)
    {
        await using var session = await primary.OpenAsync();
        await using var load = new NpgsqlCommand(
            $"""
            SELECT pg_logical_emit_message(true, 'x', repeat('x', 1 << 20)),
                md5(repeat(md5(i::text), 100000))
            FROM generate_series(1, {megabytes}) i
            """,
            session);
        load.CommandTimeout = (int)Patience.TotalSeconds;
        await load.ExecuteNonQueryAsync(TestContext.Current.CancellationToken);
    }

    private static Task FillAsync(TestServer primary) =>
        IsPausedAsync(() => LoadAsync(primary, 2 * DiskMegabytes));

    private static async Task IsPausedAsync(Func<Task> statement)
    {
        var error = await Assert.ThrowsAsync<PostgresException>(statement);
        Assert.StartsWith(
            "53100: pgraft: writes are paused", error.Message, StringComparison.Ordinal);
    }

    private static async Task RefusesOnlyWritesAsync(TestServer primary)
    {
        long before = await primary.ScalarAsync<long>(Position);
        foreach (string sql in (string[])
        [
            "INSERT INTO probe VALUES (1)", "CREATE TABLE other ()", "VACUUM probe",
            "COPY probe FROM '/dev/null'", "SELECT FROM probe FOR UPDATE", "SELECT pg_switch_wal()",
            "WITH gone AS (DELETE FROM probe) SELECT",
        ])
        {
            await IsPausedAsync(() => primary.ExecuteAsync(sql));
        }

        await primary.ExecuteAsync("TABLE probe; EXPLAIN DELETE FROM probe");
        await primary.ExecuteAsync(
            "SET LOCAL application_name = pgraft; INSERT INTO probe VALUES (1)");
        await primary.ExecuteAsync("ALTER SYSTEM SET archive_timeout = 1");
        await primary.ExecuteAsync("ALTER SYSTEM SET autovacuum_naptime = 1");
        await primary.ExecuteAsync("SELECT pg_reload_conf()");
        await Poll.UntilAsync(
            "autovacuum waits",
            () => primary.ScalarAsync<bool>("""
                SELECT EXISTS (SELECT FROM pg_stat_activity WHERE wait_event_type = 'Extension'
                    AND backend_type = 'autovacuum worker' AND now() > backend_start + '1 s')
                """),
            Patience);
        Assert.InRange(await primary.ScalarAsync<long>(Position), before, before + (4 << 20));
        await primary.ExecuteAsync("ALTER SYSTEM RESET archive_timeout");
    }

    private void Begin(string outage) => File.WriteAllText($"{_archive.Location}/{outage}", "");

    private void End(string outage) => File.Delete($"{_archive.Location}/{outage}");

    private async Task HealsWithoutGapAsync(ManagedCluster cluster, TestServer primary)
    {
        await StatusAsync(primary, $"^healthy node {primary.NodeId} takes writes$");
        await cluster.FollowedAsync(primary, Patience);
        int last = (int)(await primary.ScalarAsync<long>(Position) >> 24) - 1;
        await Poll.UntilAsync(
            "the archive has every segment",
            () => Directory.GetFiles(_archive.Location).Select(path => Path.GetFileName(path))
                .Where(name => name.Length == 24).Select(name => Convert.ToInt32(name[16..], 16))
                .ToHashSet() is var all && all.Count(n => n <= last) == last - all.Min() + 1,
            Patience);
    }

    private async Task<ManagedCluster> StartAsync(params SmallDisk?[] disks)
    {
        var cluster = await ManagedCluster.StartAsync(
            walDiskOf: id => disks[id - 1],
            configure: server =>
            {
                _archive.Configure(server);
                server.Settings.Remove("restore_command");
                server.Settings["archive_command"] = $"'cd {_archive.Location}; "
                    + "while [ -e hangs ]; do sleep 0.2; done; "
                    + "if [ -e fails ]; then echo the bucket is full; exit 7; fi; touch %f'";
                server.Settings["min_wal_size"] = "32MB";
                server.Settings["log_min_messages"] = "warning";
                server.Settings["max_slot_wal_keep_size"] = "-1";
                server.Settings["autovacuum"] = "on";
            });
        Keep(cluster.Servers);
        await cluster.Servers[1].ExecuteAsync("""
            SELECT pgraft_configure_failover(failover_after => '15 s'),
                pgraft_set_config('max_wal_size', '32MB'), pgraft_set_config('wal_keep_size', '32')
            """);
        foreach (var server in cluster.Servers.Servers)
        {
            await Conditions.UntilAsync(server, "current_setting('wal_keep_size') = '32MB'");
        }

        return cluster;
    }
}
