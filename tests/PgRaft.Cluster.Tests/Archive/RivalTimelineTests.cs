// Several servers are promoted from one timeline, and share an archive that refuses a file whose
// name it has. An archiver that is refused tries for ever, and archives nothing after that file.
using PgRaft.Cluster.Tests.Harness;
using PgRaft.Cluster.Tests.Support;

namespace PgRaft.Cluster.Tests;

[Trait("Category", "slow")]
public sealed class RivalTimelineTests : ServerTest
{
    private const string Second = "00000002.history";

    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(90);

    private readonly WalArchive _archive = new();

    // No standby gets anything of it, and its primary archives nothing before it is lost. The old
    // primary is a standby by then; HistoryTests has the case in which it is not. It cannot be
    // rewound, so it must write no WAL after the fork.
    [Fact]
    [Trait("Category", "versions")]
    public async Task A_timeline_that_the_cluster_has_abandoned_keeps_its_number()
    {
        var cluster = await StartAsync();
        var (old, lost) = (cluster.Servers[1], cluster.Servers[2]);
        await old.ExecuteAsync("SELECT pgraft_configure_failover('strict')");
        await cluster.FollowedAsync(old);
        string rules = Path.Combine(lost.DataDirectory, "pg_hba.conf");
        lost.Settings["archive_command"] = "'false'";
        lost.Settings["recovery_end_command"] =
            $"'sed -i /replication/d {rules}; kill -HUP $(head -1 postmaster.pid)'";
        await lost.ReloadAsync();
        await Backends.FreezeBackgroundWriterAsync(old);
        var switchover = lost.ExecuteAsync("SELECT pgraft_switchover(2)");
        await lost.WaitForLogAsync("on timeline 2");
        await Conditions.UntilAsync(old, "pg_is_in_recovery()");
        await lost.KillAsync();
        await Record.ExceptionAsync(() => switchover);

        var next = await cluster.PrimaryAsync(Patience);

        Assert.StartsWith("00000003", await ArchiveSegmentAsync(next), StringComparison.Ordinal);

        // Without it, a recovery to the latest timeline would end before the third.
        await _archive.WaitForAsync([Second]);
        Assert.Equal(
            await File.ReadAllTextAsync(
                Path.Combine(lost.DataDirectory, "pg_wal", Second),
                TestContext.Current.CancellationToken),
            await File.ReadAllTextAsync(
                Path.Combine(_archive.Location, Second), TestContext.Current.CancellationToken));
    }

    [Fact]
    public async Task A_standby_that_is_promoted_by_hand_archives_nothing()
    {
        var cluster = await StartAsync();
        var standby = cluster.Servers[3];

        await standby.ExecuteAsync("SELECT pg_promote(wait => false)");

        await standby.WaitForLogAsync("making this server a standby");
        await cluster.SettledAsync(Patience);
        Assert.Empty(Directory.GetFiles(_archive.Location, "00000002*"));
    }

    // The recovery before pg_rewind completes one more segment of the server's own timeline.
    [Fact]
    public async Task It_archives_nothing_as_a_standby_after_its_rewind_has_failed()
    {
        var cluster = await StartAsync();
        var standby = cluster.Servers[3];

        await PromoteWithoutRewindAsync(cluster, standby);

        await Poll.UntilAsync(
            "no file waits for the archiver",
            () => Directory.GetFiles(
                Path.Combine(standby.DataDirectory, "pg_wal", "archive_status"), "*.ready") is []);
        Assert.Empty(Directory.GetFiles(_archive.Location, "00000002*"));
    }

    // A standby was promoted by hand to timeline 2, and the cluster then took that number too. With
    // the history of the cluster's timeline 2 or 3, PostgreSQL would refuse to start that server.
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task It_keeps_its_own_history_when_the_cluster_has_taken_its_number(
        bool knowsTimelines)
    {
        var cluster = await StartAsync();
        var (first, second, stray) = (cluster.Servers[1], cluster.Servers[2], cluster.Servers[3]);
        await PromoteWithoutRewindAsync(cluster, stray);
        await stray.KillAsync();
        await ArchiveSegmentAsync(first);
        await ArchiveSegmentAsync(first);
        await second.ExecuteAsync("SELECT pgraft_switchover(2)");
        await cluster.FollowedAsync(second, Patience);
        await first.ExecuteAsync("SELECT pgraft_switchover(1)");
        await _archive.WaitForAsync([Second, "00000003.history"]);
        _archive.Configure(stray);
        if (!knowsTimelines)
        {
            File.Delete(Path.Combine(stray.DirectoryBeside, "timelines"));
        }

        await stray.TryLaunchAsync();

        await Poll.UntilAsync(
            "it follows",
            () => stray.ScalarAsync<bool>(
                "SELECT EXISTS (SELECT FROM pg_stat_wal_receiver WHERE received_tli = 3)"),
            Patience);
    }

    // Its worker is frozen while it is promoted, so the cluster does not learn of that timeline.
    // Both complete the same segment of it, so the archive cannot take that of the later primary.
    [Fact]
    public async Task An_appointed_server_leaves_a_timeline_whose_number_another_has_archived()
    {
        var cluster = await StartAsync();
        var (first, rival, late) = (cluster.Servers[1], cluster.Servers[2], cluster.Servers[3]);
        await first.ExecuteAsync("SELECT pgraft_configure_failover('async')");
        await cluster.MakeLeaderAsync(rival);
        await late.ExecuteAsync(
            $"ALTER SYSTEM SET restore_command = 'cp {_archive.Location}/%f %p'");
        await late.ExecuteAsync("ALTER SYSTEM SET archive_timeout = 1");
        await late.ExecuteAsync("SELECT pg_reload_conf()");
        int worker = late.WorkerPid;
        ServerProcesses.Freeze(worker);
        await late.ExecuteAsync("SELECT pg_promote(wait => false)");
        await late.WaitForLogAsync("selected new timeline ID: 2");
        await Conditions.UntilAsync(rival, "pgraft_switchover(2)");
        string taken = await ArchiveSegmentAsync(await cluster.PrimaryAsync());
        await Poll.UntilAsync(
            "it has completed that segment too",
            () => File.Exists($"{late.DataDirectory}/pg_wal/archive_status/{taken}.ready"));
        await first.KillAsync();
        await rival.KillAsync();
        first.Settings["pgraft.failover_priority"] = "0";
        await first.TryStartAsync();

        await Command.RunAsync("kill", "-CONT", $"{worker}");

        await late.WaitForLogAsync("restarts to begin a new timeline");
        Assert.Same(late, await cluster.PrimaryAsync(Patience));
        Assert.StartsWith("00000003", await ArchiveSegmentAsync(late), StringComparison.Ordinal);
        await Conditions.UntilAsync(
            late, "(SELECT reason ~ 'node 3 has dropped WAL' FROM pgraft.database)");
        await rival.TryStartAsync();
        await cluster.FollowedAsync(late, Patience);
    }

    // PostgreSQL would aim at that timeline, and refuse to start.
    [Fact]
    public async Task A_standby_starts_with_the_stand_in_of_a_promotion_that_was_cut_short()
    {
        var cluster = await StartAsync();
        var standby = cluster.Servers[3];
        await standby.StopAsync();
        await File.WriteAllTextAsync(
            Path.Combine(standby.DataDirectory, "pg_wal", Second),
            "# pgraft: this timeline is not a part of the cluster's history\n",
            TestContext.Current.CancellationToken);

        await standby.StartAsync();

        await cluster.FollowedAsync(cluster.Servers[1]);
        Assert.False(File.Exists(Path.Combine(standby.DataDirectory, "pg_wal", Second)));
    }

    // PostgreSQL renames the last segment of the second timeline, which the standby has to read.
    [Fact]
    [Trait("Category", "versions")]
    public async Task Two_changes_within_a_segment_leave_no_partial_file_and_no_standby_behind()
    {
        var cluster = await StartAsync();
        var (first, second, absent) = (cluster.Servers[1], cluster.Servers[2], cluster.Servers[3]);
        await absent.StopAsync();
        await second.ExecuteAsync("SELECT pgraft_switchover(2)");
        await cluster.FollowedAsync(second, Patience);
        await first.ExecuteAsync("SELECT pgraft_switchover(1)");
        await ArchiveSegmentAsync(first);

        await absent.StartAsync();

        await cluster.FollowedAsync(first, Patience);
        Assert.DoesNotContain("(clone)", absent.Log(), StringComparison.Ordinal);
        Assert.Empty(Directory.GetFiles(_archive.Location, "*.partial"));
    }

    private static async Task PromoteWithoutRewindAsync(ManagedCluster cluster, TestServer standby)
    {
        var unreadable = Directory.CreateDirectory(
            Path.Combine(cluster.Servers[1].DataDirectory, "unreadable"), UnixFileMode.None);
        await standby.ExecuteAsync("SELECT pg_promote(wait => false)");
        await standby.WaitForLogAsync("is starting with its present data");
        unreadable.Delete();
    }

    private async Task<string> ArchiveSegmentAsync(TestServer primary)
    {
        await primary.ExecuteAsync("INSERT INTO probe VALUES (1)");
        string name = await primary.ScalarAsync<string>("SELECT pg_walfile_name(pg_switch_wal())");
        await _archive.WaitForAsync([name]);
        return name;
    }

    // Without a restore_command, as if the archive were out of reach at each promotion.
    private async Task<ManagedCluster> StartAsync()
    {
        var cluster = await ManagedCluster.StartAsync(configure: server =>
        {
            _archive.Configure(server);
            _archive.RefuseExisting(server);
            server.Settings.Remove("restore_command");
            server.Settings["log_min_messages"] = "warning";
        });
        Keep(cluster.Servers);
        return cluster;
    }
}
