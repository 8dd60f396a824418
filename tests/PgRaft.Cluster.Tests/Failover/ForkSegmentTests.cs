// Standbys that have only a part of a new timeline's first files, because they or their primary
// were killed before they had come to the fork.
using PgRaft.Cluster.Tests.Harness;
using PgRaft.Cluster.Tests.Support;

namespace PgRaft.Cluster.Tests;

[Trait("Category", "slow")]
public sealed class ForkSegmentTests : ServerTest
{
    private const int PageBytes = 8192;
    private const string Third = "00000003.history";

    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(60);

    private readonly WalArchive _archive = new();

    // It was killed while it streamed the new timeline's file, before it had come to the fork.
    // PostgreSQL prefers that file to the old timeline's, and would not start.
    [Fact]
    public async Task A_standby_with_only_the_beginning_of_that_segment_starts_and_follows()
    {
        var cluster = await ManagedCluster.StartAsync();
        Keep(cluster.Servers);
        var (old, next, standby) = (cluster.Servers[1], cluster.Servers[2], cluster.Servers[3]);
        await old.ExecuteAsync("INSERT INTO probe SELECT generate_series(1, 5000)");
        await cluster.FollowedAsync(old);
        await standby.KillAsync();
        await next.ExecuteAsync("SELECT pgraft_switchover(2)");
        await cluster.SettledAsync(Patience);
        string segment = await next.ScalarAsync<string>(
            "SELECT min(name) FROM pg_ls_waldir() WHERE name ~ '^00000002[0-9A-F]{16}$'");
        string wal = Path.Combine(standby.DataDirectory, "pg_wal");
        await Command.RunAsync(
            "cp", "-a", Path.Combine(next.DataDirectory, "pg_wal", "00000002.history"),
            Path.Combine(next.DataDirectory, "pg_wal", segment), wal);
        using (var file = File.OpenWrite(Path.Combine(wal, segment)))
        {
            long size = file.Length;
            file.SetLength(PageBytes);
            file.SetLength(size);
        }

        await standby.StartAsync();

        await cluster.FollowedAsync(next);
        Assert.Contains("ends before its timeline begins", standby.Log(), StringComparison.Ordinal);
    }

    // As when all hosts are stopped in turn. PostgreSQL would make the second timeline an empty
    // part of the history, and the third server would ask for a file of it forever.
    [Fact]
    [Trait("Category", "versions")]
    public async Task A_standby_follows_a_primary_that_was_promoted_exactly_at_an_earlier_fork()
    {
        var cluster = await PromoteWithOnlyTheHistoryAsync(successorId: 1);

        await RequireAllToFollowAsync(cluster, cluster.Servers[1], "7 8");
    }

    // PostgreSQL would write a history that runs backwards, and the failover would never end.
    [Fact]
    [Trait("Category", "versions")]
    public async Task A_standby_is_promoted_before_a_fork_of_which_it_knows()
    {
        var cluster = await PromoteWithOnlyTheHistoryAsync(successorId: 3);

        await RequireAllToFollowAsync(cluster, cluster.Servers[3], "8");
    }

    // The library takes the file at once, and would refuse a corrected one from the next primary.
    [Fact]
    [Trait("Category", "release")]
    public async Task With_an_archive_library_an_empty_timeline_stays_in_the_history()
    {
        var cluster = await PromoteWithOnlyTheHistoryAsync(successorId: 1, server =>
        {
            server.Settings.Remove("archive_command");
            server.Settings["archive_library"] = "'basic_archive'";
            server.Settings["basic_archive.archive_directory"] = $"'{_archive.Location}'";
        });

        var primary = await cluster.PrimaryAsync(Patience);
        Assert.DoesNotContain("continues timeline", primary.Log(), StringComparison.Ordinal);
        Assert.Equal(
            File.ReadAllText($"{_archive.Location}/{Third}"),
            File.ReadAllText($"{primary.DataDirectory}/pg_wal/{Third}"));

        // The primary has no file of the empty timeline, and this cluster has no restore_command.
        await cluster.Servers[2].StartAsync();
        await cluster.FollowedAsync(primary, Patience);
        Assert.Contains("(clone)", cluster.Servers[3].Log(), StringComparison.Ordinal);
    }

    // Node 3 misses the row 7. Node 2 becomes the primary, and is lost when the successor has
    // fetched its history, which is the first thing that a WAL receiver does.
    private async Task<ManagedCluster> PromoteWithOnlyTheHistoryAsync(
        int successorId, Action<TestServer>? configure = null)
    {
        var cluster = await ManagedCluster.StartAsync(configure: server =>
        {
            _archive.Configure(server);
            server.Settings.Remove("restore_command");
            server.Settings["autovacuum"] = "off";
            configure?.Invoke(server);
        });
        Keep(cluster.Servers);
        var (first, lost, behind) = (cluster.Servers[1], cluster.Servers[2], cluster.Servers[3]);
        var successor = cluster.Servers[successorId];
        await first.ExecuteAsync("SELECT pgraft_configure_failover('async')");
        await behind.StopAsync();
        await first.ExecuteAsync("INSERT INTO probe VALUES (7)");
        await SwitchToUnreachableAsync(cluster, lost);

        // The history is copied to a server that is down. It would end a running one that read it
        // before it had its owner.
        await first.StopAsync();
        await lost.KillAsync();
        await Command.RunAsync(
            "cp", "-a", $"{lost.DataDirectory}/pg_wal/00000002.history",
            $"{successor.DataDirectory}/pg_wal");
        first.Settings["pgraft.failover_priority"] = successor == first ? "100" : "0";
        await first.StartAsync();
        await behind.StartAsync();
        await _archive.WaitForAsync([Third], Patience);
        return cluster;
    }

    private async Task RequireAllToFollowAsync(
        ManagedCluster cluster, TestServer primary, string rows)
    {
        Assert.Matches(
            @"\A1\t[0-9A-F/]+\tno recovery target specified\n\z",
            File.ReadAllText($"{_archive.Location}/{Third}"));
        Assert.Empty(Directory.GetFiles($"{primary.DataDirectory}/pg_wal", "*.partial"));
        await cluster.Servers[2].StartAsync();
        await cluster.FollowedAsync(primary, Patience);
        await primary.ExecuteAsync("INSERT INTO probe VALUES (8)");
        foreach (var server in cluster.Servers.Servers)
        {
            await Conditions.UntilAsync(
                server, $"string_agg(i::text, ' ' ORDER BY i) = '{rows}' FROM probe");
            Assert.DoesNotContain("(clone)", server.Log(), StringComparison.Ordinal);
        }
    }

    // Once it is promoted, it refuses all standbys. So the old primary cannot be rewound, and must
    // write no WAL after the fork.
    private static async Task SwitchToUnreachableAsync(ManagedCluster cluster, TestServer next)
    {
        next.Settings["recovery_end_command"] =
            "'sed -i -e s/,replication// -e /replication/d pg_hba.conf; "
            + "kill -HUP $(head -1 postmaster.pid)'";
        await next.ReloadAsync();
        await Backends.FreezeBackgroundWriterAsync(cluster.Servers[1]);
        await cluster.FollowedAsync(cluster.Servers[1]);
        await next.ExecuteAsync($"SELECT pgraft_switchover({next.NodeId})");
        await Conditions.UntilAsync(cluster.Servers[1], "pg_is_in_recovery()");
    }
}
