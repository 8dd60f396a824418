// Each refusal with which pgraft restore protects data; tests/mutations takes them out one by one.
// The clusters are small and plain, because every test sets up the one obstacle that it is about.
using PgRaft.Cli.Commands;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Tests;

[Trait("Category", "slow")]
public sealed class RestoreRefusalTests : LivedInTest
{
    private static readonly string[] GoBack = ["restore", "--to-point", "here"];

    [Fact]
    public async Task A_restore_replaces_no_data_that_is_in_use()
    {
        var site = await StartWithBackupAsync();
        await site.ExpectAsync(3, "can only go back in time", "restore");
        await site.ExpectAsync(3, "from its own repository", [.. GoBack, "--repo", $"{Repo}2"]);
        using (File.Open($"{site.Home}/pgbackrest/backup.lock", FileMode.Open))
        {
            await site.ExpectAsync(3, "a backup or a restore is", GoBack);
        }

        var other = await NewHostAsync();
        await other.CreateDatabaseAsync(mark: 2);
        await other.ExpectAsync(3, "is in use", "restore", "--copy", "--repo", Repo);
        await other.ExpectAsync(3, "is ignored", "restore", "--copy", "--repo", Repo, "--port=1");
        await other.ExpectAsync(3, "members of that cluster still run", RestoreOn(other));
        await site.CrashAsync();
        await other.ExpectAsync(3, "has a database that may be in use", RestoreOn(other));
        await other.JsonAsync(other.Init);
        await other.CrashAsync();
        await other.ExpectAsync(3, "belongs to another database", "restore", "--repo", Repo);

        var journal = Journal.Read(new(site.Data, site.Config))!;
        journal.Membership.Member = journal.Membership.Member with { ReplicaOf = "elsewhere" };
        journal.Save();
        await Command.GiveToServerUserAsync($"{site.Home}/setup.json");
        await site.ExpectAsync(3, "is a read replica", "restore");

        // A member that has lost its data would take a copy there for its own.
        Directory.Move(other.Data, $"{other.Root}/lost");
        await other.ExpectAsync(3, "is in use", "restore", "--copy", "--repo", Repo);
    }

    [Fact]
    public async Task What_would_fail_later_is_found_while_the_cluster_is_whole()
    {
        var site = await StartWithBackupAsync();
        await site.SqlAsync($"{ForbidGrants}; ALTER EVENT TRIGGER forbid ENABLE ALWAYS");
        await site.SqlAsync("SELECT pg_create_restore_point('forbidden')");
        string pid = site.Pid;

        await site.ExpectAsync(5, "roles: no grants today", "restore", "--to-point", "forbidden");
        await site.SqlAsync("ALTER SYSTEM SET shared_preload_libraries = pgraft, absent");
        await site.ExpectAsync(5, "would not start without the library absent", GoBack);
        await site.SqlAsync("ALTER SYSTEM RESET shared_preload_libraries");

        // The superuser had no password at the target.
        await site.SqlAsync($"ALTER ROLE CURRENT_USER PASSWORD '{Site.Password}'");
        string rules = $"{site.Config}/pg_hba.conf";
        File.WriteAllText(rules, $"local all all scram-sha-256\n{File.ReadAllText(rules)}");
        site.Variables = [.. site.Variables, $"PGPASSWORD={Site.Password}"];
        await site.ExpectAsync(5, "could not log in after the restore", GoBack);

        await site.ExpectAsync(0, "taken back", "undo");
        Assert.Equal(pid, site.Pid);
        await InsertAsync(site, 2);
    }

    [Fact]
    public async Task A_tablespace_that_is_newer_than_the_backup_is_replayed_only_where_it_is_free()
    {
        const string Newer = "is newer than the backup";
        var site = await StartWithBackupAsync();

        // This keeps away the backup that a new tablespace makes due.
        using var held = File.Open($"{site.Home}/pgbackrest/backup.lock", FileMode.Open);
        string space = await TestRun.NewDirectoryAsync("space");
        await site.SqlAsync($"CREATE TABLESPACE space LOCATION '{space}'");
        await ArchiveAsync(site);
        var spare = await NewHostAsync();
        string[] copy = ["restore", "--copy", "--repo", Repo];
        await spare.ExpectAsync(3, Newer, copy);

        await site.SqlAsync("ALTER TABLE t SET TABLESPACE space");
        await ArchiveAsync(site);
        await site.CrashAsync();
        string file = Directory.GetFiles(space, "*", SearchOption.AllDirectories).Single();
        var written = File.GetLastWriteTimeUtc(file);
        await spare.ExpectAsync(3, Newer, copy);
        Assert.Equal(written, File.GetLastWriteTimeUtc(file));
        Assert.Empty(Directory.GetFileSystemEntries(spare.Root));

        Directory.Delete(Directory.GetDirectories(space).Single(), recursive: true);
        await spare.ExpectAsync(0, "The copy runs", copy);
        Assert.True(File.Exists(file));
    }

    [Fact]
    [Trait("Category", "long")]
    public async Task A_new_tablespace_gets_a_backup_without_a_command()
    {
        const string Last = "SELECT last_backup FROM pgraft.backup_plan";
        var site = await StartWithBackupAsync();
        string first = await site.SqlAsync(Last);

        await site.SqlAsync(
            $"CREATE TABLESPACE space LOCATION '{await TestRun.NewDirectoryAsync("space")}'");

        await Poll.UntilAsync(
            "a backup is made", () => site.SqlAsync(Last), last => last != first,
            TimeSpan.FromSeconds(180));
        await site.ExpectAsync(0, "The backups restore", "backup", "verify");
    }

    [Fact]
    public async Task A_member_that_returns_during_the_recovery_stops_the_restore()
    {
        var site = await StartWithBackupAsync();
        await site.CrashAsync();
        var spare = await NewUnusedHostAsync();

        string refusal = await RestoreAroundAsync(spare, RestoreOn(spare), async () =>
        {
            await site.PgCtlAsync("start");
            await InsertAsync(site, 2);
        });

        Assert.Contains("members of that cluster still run", refusal);
    }

    [Fact]
    [Trait("Category", "long")]
    public async Task A_repository_that_is_in_use_or_read_only_is_not_taken_over()
    {
        var site = await StartWithBackupAsync();
        await site.CrashAsync();
        Assert.Contains("a cluster still writes", await RestoreAroundAsync(
            site, ["restore"], () => File.WriteAllTextAsync($"{Repo}/archive/pgraft/news", "")));
        await site.ExpectAsync(0, "taken back", "undo");

        var spare = await NewUnusedHostAsync();
        await Command.RunAsync("chmod", "-R", "a-w", Repo);
        try
        {
            await spare.ExpectAsync(5, "cannot write to the repository", RestoreOn(spare));
            await spare.JsonAsync(RestoreOn(spare, "--separate"));
            await InsertAsync(spare, 2);

            // This is how the manual renews a separate cluster's data.
            await spare.ExpectAsync(0, "", "remove", "--here");
            await spare.JsonAsync([.. RestoreOn(spare, "--separate"), "--replace"]);
            Assert.Equal("1", await RowsAsync(spare));
        }
        finally
        {
            await Command.RunAsync("chmod", "-R", "u+w", Repo);
        }
    }

    [Fact]
    public async Task A_database_that_is_first_used_during_the_recovery_is_not_replaced()
    {
        await (await StartWithBackupAsync()).CrashAsync();
        var spare = await NewUnusedHostAsync();

        string refusal = await RestoreAroundAsync(
            spare, RestoreOn(spare), () => spare.SqlAsync("CREATE TABLE t AS SELECT 7 AS i"));

        Assert.Contains("has changed since this was begun", refusal);
        await spare.ExpectAsync(0, "taken back", "undo");
        Assert.Equal("7", await RowsAsync(spare));
    }

    [Fact]
    public void A_restore_needs_room_beside_the_old_data()
    {
        string data = $"{Path.GetTempPath()}no data yet";
        CopyTablespaces.RequireRoom(new(data, data), 1);
        Assert.Contains("are free for it", Assert.Throws<CommandException>(
            () => CopyTablespaces.RequireRoom(new(data, data), 1L << 60)).Message);
    }

    [Fact]
    public async Task A_tablespace_without_room_is_not_called_the_database()
    {
        await using var disk = await SmallDisk.TryMountAsync("4m");
        Assert.SkipWhen(disk is null, "only root can mount a disk");
        string data = await TestRun.NewDirectoryAsync("data");
        File.WriteAllText($"{data}/PG_VERSION", "15\n");
        Directory.CreateDirectory($"{data}/pg_tblspc");
        File.CreateSymbolicLink($"{data}/pg_tblspc/16384", disk.Path);
        Directory.CreateDirectory($"{disk.Path}/PG_15_1");
        File.WriteAllBytes($"{disk.Path}/PG_15_1/16385", new byte[3 << 20]);

        var refusal = Assert.Throws<CommandException>(
            () => CopyTablespaces.RequireRoom(new(data, data), 5 << 20));

        Assert.StartsWith("this disk's part of the database has 3", refusal.Message);
    }

    [Fact]
    public async Task A_failover_during_the_recovery_stops_the_restore()
    {
        var site = await StartWithBackupAsync(2);

        string refusal = await RestoreAroundAsync(site, GoBack, async () =>
        {
            foreach (int id in (int[])[2, 1])
            {
                await Poll.UntilAsync(
                    $"node {id} is the primary",
                    async () =>
                    {
                        await site.TrySqlAsync($"SELECT pgraft_switchover({id})");
                        return await site.TrySqlAsync(
                            "SELECT primary_id FROM pgraft.database WHERE takes_writes");
                    },
                    answer => answer == $"{id}", TimeSpan.FromSeconds(120));
            }

            await InsertAsync(site, 2);
        });

        Assert.Contains("the primary has changed meanwhile", refusal);
        Assert.Equal("2", await site.SqlAsync("SELECT count(*) FROM pgraft.nodes"));
    }

    [Fact]
    [Trait("Category", "long")]
    public async Task Commits_during_a_restore_are_archived_although_the_archiver_fails()
    {
        var site = await StartWithBackupAsync();

        Assert.Contains("takes it back\n", await RestoreAroundAsync(site, GoBack, async () =>
        {
            // From now on pgBackRest fails for the old server's archiver alone.
            File.Copy(Tool, $"{Tool}.real");
            File.WriteAllText($"{Tool}.new", $"""
                #!/bin/sh
                case "$(pwd -P) $*" in
                '{site.Data} '*' archive-push pg_wal/00000001'*) [ -d {site.Data}.old.* ] || exit 1
                esac
                exec {Tool}.real "$@"
                """);
            await Command.RunAsync("chmod", "755", $"{Tool}.new");
            File.Move($"{Tool}.new", Tool, overwrite: true);
            await InsertAsync(site, 2);
        }));

        Assert.Equal("1", await RowsAsync(site));
        await site.AwaitAsync(0, "is complete", "backup");
        await site.ExpectAsync(0, "this server alone", "restore", "--back");
        Assert.Equal("1 2", await RowsAsync(site));
    }

    // Holds the restore after its plan, by a pgBackRest that waits on a pipe before it fetches.
    private async Task<string> RestoreAroundAsync(Site site, string[] restore, Func<Task> meanwhile)
    {
        string directory = await TestRun.NewDirectoryAsync("held");
        await Command.TryRunAsServerUserAsync("mkfifo", $"{directory}/pipe");
        File.WriteAllText($"{directory}/pgbackrest", $"""
            #!/bin/sh
            case "$*" in *' restore '*) : >{directory}/waits; cat {directory}/pipe ;; esac
            exec {Tool} "$@"
            """);
        await Command.RunAsync("chmod", "755", $"{directory}/pgbackrest");
        var running = site.TryRunAsync(
            restore, $"PATH={directory}:{Environment.GetEnvironmentVariable("PATH")}");
        await Poll.UntilAsync(
            "the restore waits", () => File.Exists($"{directory}/waits"), TimeSpan.FromSeconds(90));
        try
        {
            await meanwhile();
        }
        finally
        {
            await Command.TryRunAsServerUserAsync("sh", "-c", $": >{directory}/pipe");
        }

        return (await running).Output;
    }

    private async Task<Site> StartWithBackupAsync(int count = 1)
    {
        var (sites, _) = await StartAsync(count, "archive_mode = on\n");
        await sites[0].ExpectAsync(0, "Restorable from", "backup", "setup", "--repo", Repo);
        await sites[0].SqlAsync("SELECT pg_create_restore_point('here')");
        return sites[0];
    }
}
