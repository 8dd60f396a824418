// Servers that pg_rewind cannot help get a copy of the primary's data, by themselves and wherever
// their parts lie; and what is not the cluster's is left alone.
using System.Globalization;
using PgRaft.Cluster.Tests.Harness;
using PgRaft.Cluster.Tests.Support;

namespace PgRaft.Cluster.Tests;

public sealed class CloneTests : ServerTest
{
    [Fact]
    [Trait("Category", "versions")]
    public async Task A_standby_whose_history_is_not_the_clusters_is_copied_anew()
    {
        var cluster = await ScatteredAsync();
        var standby = cluster.Servers[2];
        await ScatteredData.MakeStrangeAsync(standby);
        await ScatteredData.AddOthersFilesAsync(standby);
        string unreadable = Path.Combine(cluster.Servers[1].DataDirectory, "unreadable");
        await Command.RunAsync("install", "-m", "0", "/dev/null", unreadable);

        await standby.StartAsync();

        // A copy that fails says why. Without that file the next one begins at once.
        await Poll.UntilAsync(
            "the note has the error",
            () => cluster.Servers[1].ScalarAsync<bool>(
                "SELECT EXISTS (SELECT FROM pgraft.cluster WHERE node_id = 2 "
                + "AND note ~ 'not be copied: pg_basebackup: .*unreadable.*Permission denied$')"),
            ManagedCluster.RejoinDeadline);
        Assert.Matches("(?m)^pg_basebackup: error: .*unreadable", standby.Log());
        File.Delete(unreadable);
        File.Delete(Path.Combine(standby.DirectoryBeside, "rejoin.failed"));
        await standby.WaitForLogAsync("this server can follow the primary now");
        await CheckCopiedAsync(cluster, standby);
        await ScatteredData.CheckOthersFilesAsync(standby);
    }

    // It is stopped and killed while it copies, and killed with half of the copy in place.
    [Fact]
    public async Task A_copy_that_was_cut_short_is_completed()
    {
        var cluster = await ScatteredAsync();
        var standby = cluster.Servers[2];
        await ScatteredData.MakeStrangeAsync(standby);
        await ForbidWritingAsync(standby, "pg_serial");
        await using (await HeldCopies.OnAsync(cluster.Servers[1]))
        {
            var starting = standby.TryStartAsync();
            int copy = await HeldCopies.ProgramOfAsync(standby);
            await ScatteredData.CheckSecretsAreHiddenAsync(standby, copy);
            await Command.RunPostgresAsync("pg_ctl", "stop", "-D", standby.DataDirectory);
            await starting;
            Assert.True(ServerProcesses.HasEnded(copy));

            await KillWhenAsync(standby, () => HeldCopies.ProgramOfAsync(standby));
        }

        await KillWhenAsync(
            standby, () => standby.WaitForLogAsync("could not rename .pg_serial.*denied"));
        Assert.StartsWith("place ", await TaskOfAsync(standby), StringComparison.Ordinal);
        await Command.RunAsync("chmod", "u+w", Path.Combine(standby.DataDirectory, "pg_serial"));
        await standby.StartAsync();

        await CheckCopiedAsync(cluster, standby);
    }

    // Its slot was dropped, or has reached its limit.
    [Theory]
    [InlineData("SELECT pg_drop_replication_slot('pgraft_3')")]
    [InlineData("ALTER SYSTEM SET max_slot_wal_keep_size = '64MB'")]
    [Trait("Category", "slow")]
    [Trait("Segments", "default")]
    public async Task A_standby_whose_WAL_is_gone_is_copied_anew(string cause)
    {
        var cluster = await ManagedCluster.StartAsync(
            configure: s => s.Settings["max_wal_size"] = s.Settings["min_wal_size"] = "32MB");
        Keep(cluster.Servers);
        var (primary, standby) = (cluster.Servers[1], cluster.Servers[3]);
        await standby.StopAsync();
        await primary.ExecuteAsync(cause);
        await primary.ReloadAsync();
        for (int segment = 0; segment < 10; segment++)
        {
            await primary.ExecuteAsync("CREATE TABLE t (); DROP TABLE t; SELECT pg_switch_wal()");
        }

        await primary.ExecuteAsync("CHECKPOINT");

        // As one that has waited for the archiver: it is there, but those after it are not.
        await Command.TryRunAsServerUserAsync(
            "touch", Path.Combine(primary.DataDirectory, "pg_wal", "000000010000000000000001"));
        await standby.StartAsync();

        await standby.WaitForLogAsync("(clone)");
        await cluster.FollowedAsync(primary);
    }

    // As after a rewind whose source has died with WAL that was not on its disk.
    [Fact]
    [Trait("Category", "slow")]
    public async Task A_rewound_standby_whose_WAL_is_lost_is_copied_anew()
    {
        var cluster = await ManagedCluster.StartAsync();
        Keep(cluster.Servers);
        var standby = cluster.Servers[3];
        await standby.StopAsync();
        await ControlFile.NeedMoreWalAsync(standby, bytes: 1_000_000);
        await cluster.Servers[1].KillAsync();

        await standby.TryStartAsync();
        var primary = await cluster.PrimaryAsync();
        await cluster.Servers[1].StartAsync();

        await standby.WaitForLogAsync("(clone)");
        await cluster.FollowedAsync(primary);
    }

    // After a crash PostgreSQL starts no worker before the data is consistent, and without the
    // worker it may never be.
    [Fact]
    [Trait("Category", "slow")]
    [Trait("Category", "versions")]
    public async Task A_standby_that_crashes_before_its_data_is_consistent_gets_a_worker()
    {
        const string Follows = "node 3 follows node";
        var cluster = await ManagedCluster.StartAsync();
        Keep(cluster.Servers);
        var (primary, standby) = (cluster.Servers[1], cluster.Servers[3]);
        await standby.StopAsync();
        await ControlFile.NeedMoreWalAsync(standby, bytes: 1_000_000, isBackup: true);
        int mark = standby.Log().Length;
        var starting = standby.TryStartAsync();
        await SaidAsync(Follows);
        await SaidAsync("started streaming");

        mark = standby.Log().Length;
        string lockFile = Path.Combine(standby.DataDirectory, "postmaster.pid");
        ServerProcesses.Kill(ServerProcesses.WorkerOf(
            int.Parse(File.ReadLines(lockFile).First(), CultureInfo.InvariantCulture)));

        await SaidAsync(Follows);
        await primary.ExecuteAsync("INSERT INTO probe SELECT generate_series(1, 50000)");
        await starting;
        await Poll.UntilAsync(
            "its data is consistent", () => standby.ScalarAsync<bool>(
                "SELECT count(*) >= 50000 FROM probe"));

        Task SaidAsync(string text) => Poll.UntilAsync(
            $"its log says \"{text}\"",
            () => standby.Log().AsSpan(mark).Contains(text, StringComparison.Ordinal));
    }

    // The next primary takes the number that the standby's own timeline had, and what was left of
    // that could be replayed in place of its WAL. On the way, servers are demoted, rewound and
    // promoted, and follow a new primary.
    [Fact]
    [Trait("Category", "versions")]
    public async Task Nothing_is_left_of_a_timeline_that_was_begun_by_hand()
    {
        var cluster = await ManagedCluster.StartAsync();
        Keep(cluster.Servers);
        var standby = cluster.Servers[3];

        await standby.ExecuteAsync("SELECT pg_promote(wait => false)");

        await standby.WaitForLogAsync("pgraft: this server can follow the primary now");
        await cluster.FollowedAsync(cluster.Servers[1]);
        Assert.Contains("(rewind)", standby.Log(), StringComparison.Ordinal);
        Assert.DoesNotContain("(clone)", standby.Log(), StringComparison.Ordinal);
        Assert.DoesNotContain(
            NamesIn(Path.Combine(standby.DataDirectory, "pg_wal")),
            name => name.StartsWith("00000002", StringComparison.Ordinal));
        await cluster.Servers[2].ExecuteAsync("SELECT pgraft_switchover(2)");
        await cluster.FollowedAsync(cluster.Servers[2]);
    }

    // It is killed with half of the data set aside, and then pg_rewind fails on its way.
    [Fact]
    public async Task A_rewind_that_was_cut_short_is_completed()
    {
        var cluster = await ScatteredAsync();
        var standby = cluster.Servers[2];
        await ForbidWritingAsync(standby, "pg_serial");
        await ForbidWritingAsync(standby, "base/1/pg_filenode.map");
        await standby.ExecuteAsync("SELECT pg_promote(wait => false)");
        await standby.WaitForLogAsync("could not rename .pg_serial.*denied");
        await standby.KillAsync();
        Assert.StartsWith("aside ", await TaskOfAsync(standby), StringComparison.Ordinal);
        await Command.RunAsync("chmod", "u+w", Path.Combine(standby.DataDirectory, "pg_serial"));

        await using (await HeldCopies.OnAsync(cluster.Servers[1]))
        {
            await KillWhenAsync(standby, () => HeldCopies.ProgramOfAsync(standby));
        }

        Assert.Contains("base", NamesIn(Path.Combine(standby.DataDirectory, "pgraft.aside")));
        await standby.StartAsync();

        await CheckCopiedAsync(cluster, standby);
    }

    // pg_rewind fails at one file, and the copies at another.
    [Fact]
    public async Task Deleting_the_remains_of_a_rewind_frees_the_other_disks_too()
    {
        var cluster = await ScatteredAsync();
        var standby = cluster.Servers[2];
        await ScatteredData.AddOthersFilesAsync(standby);
        await standby.RestartAsync();
        await cluster.FollowedAsync(cluster.Servers[1]);
        string unreadable = Path.Combine(cluster.Servers[1].DataDirectory, "unreadable");
        await Command.RunAsync("install", "-m", "0", "/dev/null", unreadable);
        await ForbidWritingAsync(standby, "base/1/pg_filenode.map");
        await standby.ExecuteAsync("SELECT pg_promote(wait => false)");
        await standby.WaitForLogAsync("remove pgraft.aside", ManagedCluster.RejoinDeadline);
        string[] remains =
        [
            $"{ScatteredData.WalOf(standby)}/pgraft.2.rewind_wal",
            $"{ScatteredData.SpaceOf(standby)}/pgraft.2.rewind",
        ];
        Assert.All(remains, directory => Assert.NotEmpty(NamesIn(directory)));

        Directory.Delete(Path.Combine(standby.DataDirectory, "pgraft.aside"), recursive: true);

        await Poll.UntilAsync("the rest is deleted", () => !remains.Any(Directory.Exists));
        File.Delete(unreadable);
        await CheckCopiedAsync(cluster, standby);
        await ScatteredData.CheckOthersFilesAsync(standby);
    }

    // Both would wait for each other otherwise.
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Data_is_copied_from_a_primary_that_needs_the_copier_for_its_majority(
        bool hasRestarted)
    {
        var cluster = await ManagedCluster.StartAsync(size: 2);
        Keep(cluster.Servers);
        var standby = cluster.Servers[2];
        await ForbidWritingAsync(standby, "pg_serial");
        await standby.ExecuteAsync("SELECT pg_promote(wait => false)");

        // If the primary's permit ends before it gets that far, it starts and tries again.
        await standby.WaitForLogAsync("could not rename .pg_serial", TimeSpan.FromMinutes(2));
        await standby.KillAsync();
        await Command.RunAsync("chmod", "u+w", Path.Combine(standby.DataDirectory, "pg_serial"));
        await Poll.UntilAsync(
            "the primary has no permit", () => RefusesAsync(cluster.Servers[1]));
        if (hasRestarted)
        {
            await cluster.Servers[1].KillAsync();
            await cluster.Servers[1].StartAsync();
        }

        // A copy of a restarted primary begins late, and is made a second time.
        var start = await (hasRestarted ? standby.TryLaunchAsync() : standby.TryStartAsync());

        Assert.True(start.Status == 0, start.Output);
        await cluster.FollowedAsync(
            cluster.Servers[1], hasRestarted ? TimeSpan.FromSeconds(90) : null);
        Assert.Equal(1, (await cluster.PrimaryAsync()).NodeId);
    }

    [Fact]
    public async Task Another_database_is_left_alone()
    {
        var cluster = await ManagedCluster.ByHandAsync(
            size: 2, configure: s => s.Settings["pgraft.authenticate_members"] = "off");
        Keep(cluster.Servers);
        var other = await TestServer.CreateEmptyAsync(3);
        cluster.Servers.Adopt(other);
        await Command.RunPostgresAsync(
            "initdb", "-N", "-A", "trust", "-U", TestRun.SuperUser, "-D", other.DataDirectory);
        await ManagedCluster.SetUpAsync(other, null);
        await other.StartAsync();
        await other.ExecuteAsync("CREATE EXTENSION pgraft; CREATE TABLE own AS SELECT 1 AS i");

        await IsLeftAloneAsync(cluster, other, "another database cluster");
        Assert.False(await other.ScalarAsync<bool>("SELECT pg_is_in_recovery()"));
    }

    // One that was copied as files, and is a primary since: its identifier is the same.
    [Fact]
    public async Task A_primary_that_never_followed_is_left_alone()
    {
        var cluster = await ManagedCluster.ByHandAsync(size: 2);
        Keep(cluster.Servers);
        var other = await cluster.Servers.AddServerAsync(
            3, s => s.SettingsFile = "postgresql.auto.conf");
        await other.ExecuteAsync("CREATE TABLE own AS SELECT 1 AS i");

        await IsLeftAloneAsync(cluster, other, "an independent primary");
    }

    private async Task<ManagedCluster> ScatteredAsync()
    {
        var cluster = await ScatteredData.StartAsync();
        Keep(cluster.Servers);
        return cluster;
    }

    // A directory then cannot be moved to another, so a stage fails at that entry.
    private static Task<string> ForbidWritingAsync(TestServer server, string entry) =>
        Command.RunAsync("chmod", "a-w", Path.Combine(server.DataDirectory, entry));

    private static Task<string> TaskOfAsync(TestServer server) =>
        File.ReadAllTextAsync(Path.Combine(server.DirectoryBeside, "rejoin"));

    internal static async Task KillWhenAsync(TestServer server, Func<Task> isThere)
    {
        var starting = server.TryStartAsync();
        await isThere();
        ServerProcesses.KillBelow(Path.GetDirectoryName(server.DataDirectory)!);

        // Until pg_ctl has seen it, the next start takes the dead postmaster for a live one.
        await starting;
    }

    private static async Task CheckCopiedAsync(ManagedCluster cluster, TestServer standby)
    {
        // It connects at its start, and is compared a moment later.
        await standby.WaitForLogAsync("(clone)");
        await cluster.FollowedAsync(cluster.Servers[1]);
        await ScatteredData.CheckFollowsAsync(standby, cluster.Servers[1]);
        Assert.Equal(["pgraft.2.1"], ScatteredData.OwnEntriesIn(ScatteredData.WalOf(standby)));
        Assert.Equal(["pgraft.2.1"], ScatteredData.OwnEntriesIn(ScatteredData.SpaceOf(standby)));
        Assert.DoesNotContain(NamesIn(standby.DataDirectory), name => name.StartsWith(
            "pgraft.", StringComparison.Ordinal) && name != "pgraft.conf");
    }

    private static string[] NamesIn(string directory) =>
        [.. Directory.EnumerateFileSystemEntries(directory).Select(p => Path.GetFileName(p)!)];

    // Made the third member, and managed, it keeps what it has, and the view says why.
    private static async Task IsLeftAloneAsync(
        ManagedCluster cluster, TestServer other, string reason)
    {
        await other.WaitForStateAsync("WAITING");
        await cluster.Servers[1].ExecuteAsync(FormattableString.Invariant(
            $"SELECT pgraft_add_node(3, '127.0.0.1', {other.RaftPort})"));

        other.Settings["pgraft.manage_replication"] = "on";
        await other.ReloadAsync();

        await Poll.UntilAsync(
            "it is said", () => cluster.Servers[1].ScalarAsync<string>(
                "SELECT note FROM pgraft.cluster WHERE node_id = 3"),
            note => note?.Contains(reason, StringComparison.Ordinal) == true);
        Assert.True(await RefusesAsync(other));

        // The manual's way to use its database again.
        other.Settings["pgraft.manage_replication"] = "off";
        await other.ReloadAsync();
        var settings = other.ConnectionSettings;
        settings.Options = "-c default_transaction_read_only=on";
        await using var reader = await TestServer.OpenAsync(settings.ConnectionString);
        await Poll.UntilAsync(
            "it is detached", () => reader.ScalarAsync<bool>("SELECT pgraft_detach()"));
        await other.ExecuteAsync("INSERT INTO own VALUES (2)");
        Assert.Equal(3, await other.ScalarAsync<long>("SELECT sum(i) FROM own"));
    }

    private static async Task<bool> RefusesAsync(TestServer server)
    {
        try
        {
            await server.ExecuteAsync("SELECT 1");
            return false;
        }
        catch (Npgsql.PostgresException e) when (e.SqlState == "57P03")
        {
            return true;
        }
    }
}
