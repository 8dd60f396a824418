// What pgraft upgrade does with backups, slots, tablespaces and WAL; see NewMajor.cs.
//
// pgBackRest must know the new version, and Debian 12's does not: PGRAFT_PGBACKREST names another.
namespace PgRaft.Cli.Tests;

[Trait("Category", "long")]
public sealed class UpgradedDataTests : BackupTest
{
    [Fact(Explicit = true)]
    public async Task Backups_go_on_after_the_upgrade_and_after_the_way_back()
    {
        var (sites, _) = await StartAsync(1, "archive_mode = on\n");
        var site = NewMajor.InstallOn(sites[0]);
        Assert.Contains(
            "Restorable from", await RunWithFitToolAsync(site, "backup", "setup", "--repo", Repo));
        await site.ExpectAsync(3, "no way back", NewMajor.Upgrade);
        string[] upgrade = [.. NewMajor.Upgrade, "--transfer", "copy"];
        await RunWithFitToolAsync(site, [.. upgrade, "--check"]);
        await InsertAsync(site, 2);
        await site.ExpectAsync(0, "a full one begins now", upgrade);
        await InsertAsync(site, 3);
        Assert.Equal("1 2 3", await RowsInRepositoryAsync(site));

        await site.AwaitAsync(0, "a full one begins now", "upgrade", "--back");
        await InsertAsync(site, 4);
        Assert.Equal("1 2 4", await RowsInRepositoryAsync(site));
    }

    [Fact(Explicit = true)]
    public async Task The_place_of_the_WAL_is_kept_and_so_are_slots_from_17_on()
    {
        var (sites, invitation) = await StartAsync(1, "wal_level = logical\n");
        var first = NewMajor.InstallOn(sites[0]);
        var second = NewMajor.InstallOn(await NewHostAsync());
        await second.ExpectAsync(0, "has joined", second.Join(invitation));
        foreach (var site in (Site[])[second, first])
        {
            await MoveWalAsync(site);
        }

        await first.AwaitAsync(0, "is the primary", "switchover", "--to", "1");
        await InsertAsync(first, 2);
        bool keepsSlots = int.Parse(await NewMajor.RunningOn(first), null) >= 17;
        await first.SqlAsync("SELECT pg_create_logical_replication_slot('feed', 'test_decoding')");
        if (keepsSlots)
        {
            await first.ExpectAsync(3, "reads from the slots feed", NewMajor.Upgrade);
        }

        var consumer = Command.TryRunAsync(
            $"{TestRun.BinDirectory}/pg_recvlogical", "-h", "@pgraft", "-p", $"{first.Port}", "-U",
            TestRun.SuperUser, "-d", "postgres", "-S", "feed", "--start", "--no-loop", "-f",
            $"{first.Root}/feed");
        var upgraded = await first.AwaitAsync(0, "", [.. NewMajor.Upgrade, "--json"]);
        await consumer;
        await second.ExpectAsync(0, "has joined", NewMajor.Follow(
            System.Text.Json.Nodes.JsonNode.Parse(upgraded.Output.Split('\n')[0])!));
        await InsertAsync(first, 3);

        Assert.Equal(keepsSlots ? "1" : "0", await first.SqlAsync("""
            SELECT count(*) FROM pg_replication_slots,
                pg_logical_slot_peek_changes(slot_name, NULL, NULL)
            WHERE slot_name = 'feed' AND data ~ 'INSERT.*:3'
            """));
        foreach (var site in (Site[])[first, second])
        {
            await site.ExpectAsync(0, "is deleted", "upgrade", "--finish");
            Assert.StartsWith($"{site.Root}/wal/", new FileInfo($"{site.Data}/pg_wal").LinkTarget);
            Assert.Empty(Directory.GetFiles($"{site.Root}/wal"));
            await Poll.UntilAsync("it has the rows", () => RowsAsync(site), all => all == "1 2 3");
        }
    }

    [Fact(Explicit = true)]
    public async Task A_tablespace_is_upgraded_and_only_its_old_files_are_deleted()
    {
        var (sites, _) = await StartAsync(1);
        var site = NewMajor.InstallOn(sites[0]);
        string space = $"{site.Root}/space";
        await Command.TryRunAsServerUserAsync("mkdir", space);
        await site.SqlAsync($"CREATE TABLESPACE space LOCATION '{space}'");
        await site.SqlAsync("ALTER TABLE t SET TABLESPACE space");
        string[] upgrade = [.. NewMajor.Upgrade, "--transfer", "link"];
        await site.CutAsync("pg_control.old", [.. NewMajor.Upgrade, "--transfer", "copy"]);
        await site.ExpectAsync(0, "The upgrade is taken back", "undo");
        await InsertAsync(site, 2);

        await site.ExpectAsync(0, "there is none, once the new server has started", upgrade);
        await site.ExpectAsync(0, "is deleted", "upgrade", "--finish");

        Assert.Contains($"/PG_{NewMajor.Version}_", Assert.Single(Directory.GetDirectories(space)));
        Assert.Equal("1 2", await RowsAsync(site));
    }

    private static async Task MoveWalAsync(Site site)
    {
        await site.PgCtlAsync("stop");
        Directory.Move($"{site.Data}/pg_wal", $"{site.Root}/wal");
        File.CreateSymbolicLink($"{site.Data}/pg_wal", $"{site.Root}/wal");
        await Command.TryRunAsServerUserAsync(
            "env", site.Variables[0], $"{TestRun.BinDirectory}/pg_ctl", "start", "-D", site.Config,
            "-l", $"{site.Root}/log");
    }

    // The schedule makes the backup, without any command.
    private async Task<string> RowsInRepositoryAsync(Site primary)
    {
        await Poll.UntilAsync(
            "a backup is made",
            () => primary.SqlAsync("SELECT last_backup_at IS NOT NULL FROM pgraft.backup_plan"),
            answer => answer == "t", TimeSpan.FromSeconds(180));
        await ArchiveAsync(primary);
        var host = NewMajor.InstallOn(await NewHostAsync());
        await host.ExpectAsync(0, "The copy runs", "restore", "--copy", "--repo", Repo);
        return (await Command.RunAsync(
            $"{TestRun.BinDirectory}/psql", "-qAtX", "-h", host.Data, "-p", "5432", "-U",
            TestRun.SuperUser, "-c", "SELECT string_agg(i::text, ' ' ORDER BY i) FROM t")).Trim();
    }

    // A pgBackRest that does not know the version must be named as the cause.
    private async Task<string> RunWithFitToolAsync(Site site, params string[] command)
    {
        var result = await site.TryRunAsync(command);
        if (result.Status == 0)
        {
            return result.Output;
        }

        Assert.Contains("Install a newer pgBackRest", result.Output);
        string? newer = Environment.GetEnvironmentVariable("PGRAFT_PGBACKREST");
        Assert.SkipWhen(newer is null, "pgBackRest is too old, and that is refused");
        File.Delete(Tool);
        File.Copy(newer, Tool);
        return await site.ExpectAsync(0, "", command);
    }
}
