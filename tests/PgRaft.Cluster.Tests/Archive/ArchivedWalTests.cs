// Standbys with a restore_command, whose archive has WAL that the former primary wrote after the
// fork. PostgreSQL replays that unless the new timeline's segment is in the archive too.
using PgRaft.Cluster.Tests.Harness;
using PgRaft.Cluster.Tests.Support;

namespace PgRaft.Cluster.Tests;

[Trait("Category", "slow")]
public sealed class ArchivedWalTests : ServerTest
{
    private const string Rewind = "making this server a standby (rewind)";
    private const string PresentSegment = "SELECT pg_walfile_name(pg_current_wal_lsn())";
    private const string HasNewRows =
        "SELECT pg_is_in_recovery() AND EXISTS (SELECT FROM probe WHERE i = 2)";

    private readonly WalArchive _archive = new();

    // A primary that stops ends its segment, and archives it. Of three servers, none could be
    // rewound before it is back.
    [Theory]
    [Trait("Category", "versions")]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_standby_follows_although_the_stopped_primary_has_archived_more(
        bool wasRestarted)
    {
        var cluster = await StartAsync();
        var (old, next, standby) = (cluster.Servers[1], cluster.Servers[2], cluster.Servers[3]);
        await HoldPromotionAsync(next);
        if (wasRestarted)
        {
            await standby.RestartAsync();
            await standby.WaitForStateAsync("RUNNING");
            await cluster.FollowedAsync(old);
        }

        await StopWithoutStreamingTheRestAsync(old, next);
        File.Delete(HoldOf(next));

        Assert.Same(next, await cluster.SettledAsync());
        await next.ExecuteAsync("INSERT INTO probe VALUES (2)");
        await Poll.UntilAsync(
            "the standby has new rows", () => standby.ScalarAsync<bool>(HasNewRows));
        Assert.DoesNotContain(Rewind, standby.Log(), StringComparison.Ordinal);

        // It looks into the archive again when its primary is gone.
        int before = standby.Log().Length;
        await next.KillAsync();
        await Poll.UntilAsync(
            "the standby runs its restore_command",
            () => standby.Log()[before..].Contains(_archive.Location, StringComparison.Ordinal));
    }

    // Release 1.1 leaves such a standby, and so does a backup that was not consistent yet.
    [Fact]
    [Trait("Category", "versions")]
    public async Task A_standby_that_has_diverged_streams_nothing_still_starts_and_is_rewound()
    {
        var cluster = await StartAsync();
        var (old, next, standby) = (cluster.Servers[1], cluster.Servers[2], cluster.Servers[3]);
        string last = await old.ScalarAsync<string>(PresentSegment);
        await HoldPromotionAsync(next);
        await StopWithoutStreamingTheRestAsync(old, next);
        await Poll.UntilAsync("the standby restores the last segment", () =>
        {
            File.Delete(Path.Combine(standby.DirectoryBeside, "archive_closed"));
            return standby.Log().Contains($"log file \"{last}\"", StringComparison.Ordinal);
        });
        File.Delete(HoldOf(next));

        // While it is managed, it connects only where its member has told it to.
        standby.Settings["pgraft.manage_replication"] = "off";
        await standby.ReloadAsync();
        await Poll.UntilAsync("the standby is refused a stream", async () =>
        {
            await standby.ExecuteAsync(
                $"ALTER SYSTEM SET primary_conninfo = '{Standby.ConnectionTo(next)}'");
            await standby.ExecuteAsync("SELECT pg_reload_conf()");
            return standby.Log().Contains("this server has diverged", StringComparison.Ordinal);
        });

        standby.Settings["pgraft.manage_replication"] = "on";
        await standby.ReloadAsync();

        // The first start follows a crash of the worker, and has the same postmaster.
        await standby.ExecuteAsync("CHECKPOINT");
        int worker = standby.WorkerPid;
        ServerProcesses.Kill(worker);
        await standby.WaitForAnotherWorkerAsync(worker);
        await Poll.UntilAsync(
            "the standby answers", () => standby.ScalarAsync<bool>("SELECT pg_is_in_recovery()"));
        await standby.RestartAsync();

        await old.TryStartAsync();
        await cluster.SettledAsync(TimeSpan.FromSeconds(90));
        Assert.Contains(Rewind, standby.Log(), StringComparison.Ordinal);
    }

    // The other servers have no restore_command, and so no history file for the skipped number.
    [Fact]
    [Trait("Category", "versions")]
    public async Task The_timeline_of_a_restore_test_is_neither_followed_nor_taken()
    {
        var cluster = await StartAsync();
        var standby = cluster.Servers[3];
        await File.WriteAllTextAsync(
            Path.Combine(_archive.Location, "00000002.history"), "1\t0/1000000\ta test restore\n",
            TestContext.Current.CancellationToken);
        await standby.RestartAsync();
        await cluster.FollowedAsync(cluster.Servers[1]);
        await Poll.UntilAsync(
            "the standby has found the timeline",
            () => File.Exists($"{standby.DataDirectory}/pg_wal/00000002.history.skipped"));

        await cluster.Servers[2].ExecuteAsync("SELECT pgraft_switchover(3)");

        Assert.Contains("selected new timeline ID: 3", standby.Log(), StringComparison.Ordinal);
        await cluster.FollowedAsync(standby);
        Assert.Equal(
            standby.Settings["restore_command"].Trim('\''),
            await standby.ScalarAsync<string>("SHOW restore_command"));
    }

    // As that of an object store: a standby that runs it is never seen to wait for WAL.
    [Fact]
    public async Task A_slow_restore_command_keeps_no_server_from_following()
    {
        var cluster = await ManagedCluster.ByHandAsync(configure: s => _archive.Configure(s));
        Keep(cluster.Servers);
        foreach (var server in cluster.Servers.Servers)
        {
            server.Settings["restore_command"] =
                $"'sleep 0.3; {server.Settings["restore_command"][1..]}";
            await server.ReloadAsync();
        }

        await cluster.Servers[2].ExecuteAsync("SELECT pgraft_switchover(2)");

        Assert.Same(cluster.Servers[2], await cluster.SettledAsync(TimeSpan.FromSeconds(90)));
    }

    // It must leave the segment alone before it knows of the fork, and after.
    [Fact]
    [Trait("Category", "versions")]
    public async Task A_standby_that_was_down_during_the_change_replays_nothing_past_the_fork()
    {
        var cluster = await StartAsync();
        var (old, next, standby) = (cluster.Servers[1], cluster.Servers[2], cluster.Servers[3]);
        await old.ExecuteAsync("SELECT pg_switch_wal(); INSERT INTO probe VALUES (1)");
        await cluster.FollowedAsync(old);
        string last = await old.ScalarAsync<string>(PresentSegment);
        await standby.StopAsync();
        await next.ExecuteAsync("SELECT pgraft_switchover(2)");

        // The former primary may have logged its running transactions meanwhile, as it does every
        // 15 s. Then it needs a rewind, and does not follow before the third member is back.
        await Poll.UntilAsync("the successor commits", () => next.ScalarAsync<bool>(
            "INSERT INTO probe VALUES (2) RETURNING true"));
        await _archive.AddAsync(old, last);

        await standby.StartAsync();

        await Poll.UntilAsync(
            "the standby has new rows", () => standby.ScalarAsync<bool>(HasNewRows));
        Assert.DoesNotContain(
            $"restored log file \"{last}\"", standby.Log(), StringComparison.Ordinal);
    }

    // Without its data_dir it knows nothing of the cluster's history. PostgreSQL would not start
    // after a checkpoint past the fork, and would put the new timeline over its pages without one.
    [Theory]
    [Trait("Category", "versions")]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_former_primary_whose_member_is_replaced_is_rewound(bool hasCheckpoint)
    {
        var cluster = await ManagedCluster.ByHandAsync(configure: s => _archive.Configure(s));
        Keep(cluster.Servers);
        var old = cluster.Servers[1];
        await using (var connection = await old.OpenAsync())
        {
            int[] senders = await connection.ScalarAsync<int[]>(
                "SELECT array_agg(pid) FROM pg_stat_replication");
            await using var frozen = await Freezer.ProcessesAsync(senders);
            await connection.ExecuteAsync("SET synchronous_commit = local");
            await connection.ExecuteAsync("INSERT INTO probe SELECT generate_series(1, 10000)");
            await connection.ExecuteAsync(hasCheckpoint ? "CHECKPOINT" : "SELECT");
            await old.KillAsync();
        }

        var next = await cluster.PrimaryAsync();
        await Poll.UntilAsync(
            "the archive has the new timeline",
            () => File.Exists(Path.Combine(_archive.Location, "00000002.history")));
        var replacement = new MemberReplacement(old, cluster.Servers.Running);
        await replacement.RemoveAsync();
        Directory.Delete(old.DirectoryBeside, recursive: true);
        await Command.TryRunAsServerUserAsync("touch", $"{old.DataDirectory}/standby.signal");

        await old.TryStartAsync();

        await old.WaitForLogAsync("00000002.history is not restored");
        await replacement.AddAsync();
        await next.ExecuteAsync("INSERT INTO probe VALUES (2)");
        await cluster.SettledAsync(TimeSpan.FromSeconds(90));
        Assert.Contains(Rewind, old.Log(), StringComparison.Ordinal);
    }

    // Its rewind was given up, so it starts as a standby with the data that has diverged.
    [Fact]
    public async Task A_former_primary_still_starts_when_its_successor_is_gone_before_the_rewind()
    {
        var cluster = await ManagedCluster.ByHandAsync(configure: s => _archive.Configure(s));
        Keep(cluster.Servers);
        var old = cluster.Servers[1];
        await old.KillAsync();
        var next = await cluster.PrimaryAsync();
        await Poll.UntilAsync(
            "the archive has the new timeline",
            () => File.Exists(Path.Combine(_archive.Location, "00000002.history")));
        next.Settings["pgraft.replication_address"] = $"'127.0.0.1:{old.Port}'";
        await next.ReloadAsync();

        await old.TryStartAsync();

        await Poll.UntilAsync(
            "it starts as a standby on its own timeline",
            () => old.Log().Split("is starting with its present data") is [_, var since, ..]
                && since.Contains("ready to accept read-only", StringComparison.Ordinal),
            TimeSpan.FromSeconds(90));
        next.Settings.Remove("pgraft.replication_address");
        await next.ReloadAsync();
        await cluster.SettledAsync(TimeSpan.FromSeconds(90));
    }

    private static string HoldOf(TestServer server) =>
        Path.Combine(Path.GetDirectoryName(server.DataDirectory)!, "hold");

    // For as long as that file is there.
    private static async Task HoldPromotionAsync(TestServer server)
    {
        await File.WriteAllTextAsync(HoldOf(server), "", TestContext.Current.CancellationToken);
        server.Settings["recovery_end_command"] =
            $"'while [ -e {HoldOf(server)} ]; do sleep 0.02; done'";
        await server.ReloadAsync();
    }

    // Its last checkpoint comes when the standbys have left it.
    private static async Task StopWithoutStreamingTheRestAsync(TestServer old, TestServer next)
    {
        int checkpointer = await old.ScalarAsync<int>(
            "SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'");
        Task stopping;
        await using (await Freezer.ProcessesAsync(checkpointer))
        {
            stopping = old.StopAsync();
            await next.WaitForLogAsync("received promote request");
        }

        await stopping;
    }

    // Node 1 archives, node 2 is to replace it, and node 3 restores.
    private async Task<ManagedCluster> StartAsync()
    {
        var cluster = await ManagedCluster.ByHandAsync(configure: server =>
        {
            server.Settings["pgraft.failover_priority"] = server.NodeId == 2 ? "2" : "1";
            _archive.Configure(server, isArchiving: server.NodeId == 1);
            if (server.NodeId != 3)
            {
                server.Settings.Remove("restore_command");
            }
        });
        Keep(cluster.Servers);
        await cluster.Servers[1].ExecuteAsync("INSERT INTO probe VALUES (1)");
        await cluster.FollowedAsync(cluster.Servers[1]);
        return cluster;
    }
}
