// PostgreSQL's data of a managed server is replaced by a backup, in the ways in which people do it.
// None of them may lose a commit, or leave the server out.
using System.Net;
using System.Net.Sockets;

using PgRaft.Cluster.Tests.Harness;

namespace PgRaft.Cluster.Tests;

[Trait("Segments", "default")]
public sealed class RestoredDataTests : ServerTest
{
    private const string Lacks = "this server's data lacks WAL that it had before";

    private string _backup = "";

    // The member remembers what it was, and its data is another server's.
    [Theory]
    [InlineData("-R")]
    [InlineData("--no-manifest")]
    public async Task A_standby_whose_data_is_copied_from_the_primary_follows_it(string option)
    {
        var cluster = await ManagedAsync();
        await BackUpAsync(cluster.Servers[1], option);
        await cluster.Servers[1].ExecuteAsync("INSERT INTO probe VALUES (7)");

        await cluster.Servers[2].StopAsync();
        await RestoreAsync(cluster.Servers[2]);

        await cluster.FollowedAsync(cluster.Servers[1], TimeSpan.FromSeconds(60));
        Assert.True(await cluster.Servers[2].ScalarAsync<bool>(
            "SELECT pg_is_in_recovery() AND EXISTS (SELECT FROM probe WHERE i = 7)"));
    }

    [Fact]
    public async Task A_former_primary_that_was_restored_follows_the_next_one()
    {
        var cluster = await ManagedAsync();
        await BackUpAsync(cluster.Servers[1]);
        await using var load = await InsertLoad.StartAsync(cluster);

        await cluster.Servers[1].StopAsync();
        await RestoreAsync(cluster.Servers[1]);
        await load.GoesOnAsync();

        var primary = await cluster.PrimaryAsync();
        Assert.NotEqual(cluster.Servers[1], primary);
        await cluster.FollowedAsync(primary, TimeSpan.FromSeconds(60));
        Assert.Empty(await load.LostOnAsync(primary));
        await InsertLoad.HasRowsOfAsync(cluster.Servers[1], primary);
    }

    // All others are down, so it is still the last primary.
    [Fact]
    public async Task A_primary_that_was_restored_gives_way_to_a_standby_that_has_more()
    {
        var cluster = await ManagedAsync();
        await BackUpAsync(cluster.Servers[1]);
        await using var load = await InsertLoad.StartAsync(cluster);
        await Task.WhenAll(cluster.Servers.Servers.Select(s => s.KillAsync()));

        await RestoreAsync(cluster.Servers[1]);
        await cluster.Servers[2].StartAsync();
        await cluster.Servers[3].StartAsync();
        await load.GoesOnAsync();

        var primary = await cluster.PrimaryAsync();
        Assert.NotEqual(cluster.Servers[1], primary);
        Assert.Empty(await load.LostOnAsync(primary));
        await cluster.FollowedAsync(primary, TimeSpan.FromSeconds(60));
    }

    // Only nodes 1 and 3 had the commit, and node 1 has forgotten it.
    [Fact]
    [Trait("Category", "slow")]
    public async Task A_restored_primary_waits_for_the_standby_that_has_its_last_commit()
    {
        var cluster = await ManagedAsync();
        var servers = cluster.Servers;
        await BackUpAsync(servers[1]);
        await servers[2].KillAsync();
        await servers[1].ExecuteAsync("INSERT INTO probe VALUES (7)");
        await Task.WhenAll(servers[1].KillAsync(), servers[3].KillAsync());

        await RestoreAsync(servers[1]);
        await servers[2].StartAsync();
        var waited = System.Diagnostics.Stopwatch.StartNew();
        await Poll.UntilAsync(
            "a failover, or the time for one",
            async () => waited.Elapsed.TotalSeconds > 10 || await servers[2].ScalarAsync<bool>(
                "SELECT epoch > 1 AND phase = 'running' FROM pgraft.failover"));
        await servers[3].TryStartAsync();

        var primary = await cluster.PrimaryAsync();
        Assert.Equal(1, await primary.ScalarAsync<long>("SELECT count(*) FROM probe WHERE i = 7"));
        await cluster.FollowedAsync(primary, TimeSpan.FromSeconds(60));
        string mark = Path.Combine(servers[1].DirectoryBeside, "restored");
        await Poll.UntilAsync("node 1 counts again", () => Task.FromResult(!File.Exists(mark)));
    }

    // Neither has a backup_label: the standby's copy is cold, the primary's as after a crash.
    [Fact]
    [Trait("Category", "slow")]
    [Trait("Category", "versions")]
    public async Task Data_from_a_snapshot_is_recognized_and_loses_no_commit()
    {
        var cluster = await ManagedAsync();
        var (primary, standby) = (cluster.Servers[1], cluster.Servers[2]);
        await standby.StopAsync();
        string cold = await CopyOfAsync(standby);
        await standby.StartAsync();
        await primary.ExecuteAsync("CHECKPOINT");
        string hot = await SnapshotOfAsync(primary);
        await primary.ExecuteAsync("INSERT INTO probe VALUES (7)");
        await MarkedAsync(primary, primary, standby);
        await Task.WhenAll(cluster.Servers.Servers.Select(s => s.KillAsync()));

        await RestoreAsync(primary, hot);
        await RestoreAsync(standby, cold);
        Assert.True(await primary.ScalarAsync<bool>("SELECT pg_is_in_recovery()"));
        await cluster.Servers[3].StartAsync();

        var next = await cluster.SettledAsync(TimeSpan.FromSeconds(60));
        Assert.Equal(1, await next.ScalarAsync<long>("SELECT count(*) FROM probe WHERE i = 7"));
        Assert.Contains(Lacks, primary.Log(), StringComparison.Ordinal);
        Assert.Contains(Lacks, standby.Log(), StringComparison.Ordinal);
        Assert.DoesNotContain(Lacks, cluster.Servers[3].Log(), StringComparison.Ordinal);
    }

    [Fact]
    [Trait("Category", "slow")]
    [Trait("Category", "versions")]
    public async Task Data_that_has_only_moved_on_is_not_taken_for_restored()
    {
        var cluster = await ManagedAsync();
        var (old, standby) = (cluster.Servers[1], cluster.Servers[3]);
        await MarkedAsync(old, old, standby);
        var cancellation = TestContext.Current.CancellationToken;
        string early = await File.ReadAllTextAsync(MarkOf(standby), cancellation);
        await CheckFormatAsync(standby, early);

        // A crash, and then a rewind.
        await old.ExecuteAsync("INSERT INTO probe SELECT generate_series(1, 10000)");
        await old.KillAsync();
        var primary = await cluster.SettledAsync();
        await old.TryStartAsync();
        await cluster.FollowedAsync(primary, TimeSpan.FromSeconds(60));
        await old.ExecuteAsync("SELECT pgraft_switchover(1)");
        await cluster.FollowedAsync(old, TimeSpan.FromSeconds(60));

        // A mark that was not flushed for long, so that its WAL is gone; and one that is damaged.
        await standby.StopAsync();
        await old.ExecuteAsync("SELECT pg_switch_wal()");
        await old.ExecuteAsync("CHECKPOINT");
        await standby.StartAsync();
        await MarkedAsync(old, standby);
        await Poll.UntilAsync("a restartpoint in a later segment", async () =>
        {
            await standby.ExecuteAsync("CHECKPOINT");
            return await standby.ScalarAsync<bool>(
                "SELECT redo_lsn >= $1::pg_lsn FROM pg_control_checkpoint()", SegmentAfter(early));
        });
        string damaged = early.Replace(" 00000001 0", " 00000001 F", StringComparison.Ordinal);
        foreach (string mark in new[] { early, damaged })
        {
            await standby.StopAsync();
            string wal = Path.Combine(standby.DataDirectory, "pg_wal");
            Array.ForEach(Directory.GetFiles(wal, $"*00000000{SegmentOf(early)}"), File.Delete);
            await File.WriteAllTextAsync(MarkOf(standby), mark, cancellation);
            await standby.StartAsync();
        }

        Assert.All(
            cluster.Servers.Servers,
            s => Assert.DoesNotContain(Lacks, s.Log(), StringComparison.Ordinal));
    }

    [Fact]
    public async Task A_standby_that_is_started_without_its_signal_file_stays_one()
    {
        var cluster = await ManagedAsync();
        var standby = cluster.Servers[3];
        await standby.StopAsync();
        File.Delete(Path.Combine(standby.DataDirectory, "standby.signal"));

        await standby.StartAsync();

        await standby.WaitForLogAsync("pgraft: starting this server as a standby");
        await cluster.FollowedAsync(cluster.Servers[1]);
    }

    // Its own timeline gets the number and the start of the one that its member remembers.
    [Fact]
    [Trait("Category", "slow")]
    public async Task A_snapshot_that_is_promoted_while_its_worker_is_down_is_copied_again()
    {
        var cluster = await ManagedAsync();
        var old = cluster.Servers[1];

        // The failover waits until the standbys have the last checkpoint.
        await cluster.MakeLeaderAsync(cluster.Servers[2]);
        await old.ExecuteAsync("SELECT pgraft_maintenance('10 min')");
        await old.StopAsync();
        string atFork = await CopyOfAsync(old);
        await cluster.Servers[2].ExecuteAsync("SELECT pgraft_maintenance()");
        var primary = await cluster.SettledAsync();
        await old.TryStartAsync();
        await cluster.FollowedAsync(primary, ManagedCluster.RejoinDeadline);
        Assert.False(File.Exists($"{primary.DataDirectory}/pgraft_was_standby"));
        await primary.ExecuteAsync("INSERT INTO probe SELECT generate_series(1, 1000)");
        await MarkedAsync(primary, old);
        await old.StopAsync();

        await PromoteWithoutWorkerAsync(old, () => RestoreAsync(old, atFork));
        Assert.Equal(ForkOf(primary), ForkOf(old));
        await old.TryStartAsync();

        await old.WaitForLogAsync(@"\(clone\)");
        await cluster.FollowedAsync(primary, ManagedCluster.RejoinDeadline);
        Assert.True(await old.ScalarAsync<bool>("SELECT max(i) = 1000 FROM probe"));

        static string ForkOf(TestServer server) =>
            File.ReadAllText($"{server.DataDirectory}/pg_wal/00000002.history");
    }

    // "pgraft recover" removes the files of a read replica, which someone may have promoted.
    [Fact]
    [Trait("Category", "slow")]
    public async Task A_promoted_server_without_the_files_of_its_member_starts_as_a_standby()
    {
        var server = (await ManagedAsync()).Servers[3];
        await server.StopAsync();
        await PromoteWithoutWorkerAsync(server, server.StartAsync);
        Directory.Delete(server.DirectoryBeside, recursive: true);

        await server.TryStartAsync();

        await server.WaitForLogAsync("pgraft: starting this server as a standby");
    }

    // The worker cannot start while its port is taken. The server is down afterwards.
    private static async Task PromoteWithoutWorkerAsync(TestServer server, Func<Task> start)
    {
        using var listener = new TcpListener(IPAddress.Loopback, server.RaftPort);
        listener.Start();
        await start();
        Assert.True(await server.ScalarAsync<bool>("SELECT pg_promote()"));
        await server.KillAsync();
    }

    private async Task<ManagedCluster> ManagedAsync()
    {
        var cluster = await ManagedCluster.StartAsync();
        Keep(cluster.Servers);
        return cluster;
    }

    private async Task BackUpAsync(TestServer server, string option = "--no-manifest")
    {
        _backup = Path.Combine(await TestRun.NewDirectoryAsync("backup"), "base");
        await Command.RunPostgresAsync(
            "pg_basebackup", "-d", Standby.ConnectionTo(server), "-D", _backup, "-c", "fast",
            option);
    }

    private async Task RestoreAsync(TestServer server, string? copy = null)
    {
        await Command.RunAsync("rm", "-r", server.DataDirectory);
        await Command.RunAsync("cp", "-a", copy ?? _backup, server.DataDirectory);
        await server.StartAsync();
    }

    private static async Task<string> CopyOfAsync(TestServer server)
    {
        string copy = Path.Combine(await TestRun.NewDirectoryAsync("copy"), "data");
        await Command.RunAsync("cp", "-a", server.DataDirectory, copy);
        File.Delete(Path.Combine(copy, "postmaster.pid"));
        return copy;
    }

    // The worker goes on, so that the server stays the primary; it changes no data.
    private static async Task<string> SnapshotOfAsync(TestServer server)
    {
        int worker = server.WorkerPid;
        string[] writers =
            [.. ServerProcesses.ChildrenOf(server.Postmaster).Except([worker]).Select(p => $"{p}")];
        await Command.TryRunAsync("kill", ["-STOP", .. writers]);
        try
        {
            return await CopyOfAsync(server);
        }
        finally
        {
            await Command.TryRunAsync("kill", ["-CONT", .. writers]);
        }
    }

    private static string MarkOf(TestServer server) =>
        Path.Combine(server.DirectoryBeside, "wal_mark");

    // The golden line was written by release 1.2, and the server's is made by the same rules.
    private static async Task CheckFormatAsync(TestServer server, string mark)
    {
        string golden = await File.ReadAllTextAsync(
            Path.Combine(TestRun.Top, "tests/PgRaft.Cluster.Tests/golden/wal_mark_v1.txt"));
        foreach (string line in new[] { golden, mark })
        {
            Assert.Matches(@"^\d{20} 00000001 [0-9A-F]{16} [0-9A-F]{8} [0-9A-F]{8}\n\z", line);
            Assert.Equal(Checksum(line[..55].Select(c => (byte)c)), line[56..64]);
        }

        byte[] wal = await File.ReadAllBytesAsync(
            Path.Combine(server.DataDirectory, "pg_wal", $"0000000100000000{SegmentOf(mark)}"));
        int end = (int)((PositionIn(mark) - 1) % wal.Length) + 1;
        Assert.Equal(Checksum(wal[((end - 1) & ~8191)..end]), mark[47..55]);

        static string Checksum(IEnumerable<byte> bytes) =>
            $"{~bytes.Aggregate(~0U, System.Numerics.BitOperations.Crc32C):X8}";
    }

    private static long PositionIn(string mark) => Convert.ToInt64(mark.Split(' ')[2], 16);

    private static string SegmentOf(string mark) => $"{(PositionIn(mark) - 1) >> 24:X8}";

    private static string SegmentAfter(string mark) => $"0/{(PositionIn(mark) >> 24) + 1:X}000000";

    // A record is padded to eight bytes.
    private static async Task MarkedAsync(TestServer primary, params TestServer[] servers)
    {
        long end = await primary.ScalarAsync<long>(
            "SELECT (pg_current_wal_flush_lsn() - '0/0')::bigint");
        await Poll.UntilAsync(
            "the marks have all WAL",
            () => servers.All(s => File.Exists(MarkOf(s))
                && File.ReadAllText(MarkOf(s)) is { Length: > 0 } mark
                && PositionIn(mark) > end - 8));
    }
}
