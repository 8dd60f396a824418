// A standby is filled from the repository, and its old data is shown and deleted.
using System.Text.Json.Nodes;
using PgRaft.Cli.Data;
using PgRaft.Cli.Jobs;

namespace PgRaft.Cli.Tests;

public sealed class FromBackupTests : BackupTest
{
    [Fact]
    [Trait("Category", "slow")]
    public async Task A_standby_with_a_tablespace_is_filled_from_the_repository_twice()
    {
        var (sites, invitation) = await StartAsync(1, "archive_mode = on\n");
        var (first, second) = (sites[0], await NewUnusedHostAsync());
        first.Deadline = second.Deadline = TimeSpan.FromMinutes(3);
        WrapTool();
        string[] join = [.. second.Join(invitation), "--from-backup"];
        await second.ExpectAsync(3, "backups are not set up", join);
        await first.JsonAsync("backup", "setup", "--repo", Repo);
        string space = await TestRun.NewDirectoryAsync("space");
        await first.SqlAsync($"CREATE TABLESPACE far LOCATION '{space}'");
        await first.SqlAsync("ALTER TABLE t SET TABLESPACE far");
        await second.ExpectAsync(3, "a tablespace was created or dropped since", join);
        await first.AwaitAsync(0, "is complete", "backup");
        await first.JsonAsync("config", "set", "work_mem=7MB");
        await InsertAsync(first, 2);

        // The WAL since the backup is then only in the repository.
        File.Delete($"{first.Data}/pg_wal/{await ArchiveAfterCheckpointAsync(first)}");
        await second.ExpectAsync(0, "from backup", join);
        Assert.Equal("1 2", await RowsAsync(second));
        Assert.DoesNotContain("7MB", File.ReadAllText($"{second.Config}/postgresql.conf"));

        await AddAsync(invitation);
        await first.AwaitHealthyAsync();
        await BackUpInViewAsync(first, second);
        await second.ExpectAsync(0, "from backup", "reinit", "--from-backup");
        int places = Directory.GetDirectories(space).Length;
        await second.ExpectAsync(0, second.OldData.Single(), "old-data");
        await second.ExpectAsync(0, $"its files in {space}", "old-data", "delete", "--check");
        Assert.Single(second.OldData);
        await first.AwaitAsync(0, "replaced  2", "status");

        await second.ExpectAsync(0, "are deleted", "old-data", "delete");

        Assert.Empty(second.OldData);
        await Poll.UntilAsync(
            "the status has no old data", () => first.TryRunAsync(["status", "--json"]),
            status => status.Output.Contains("\"old_data\":[]"), TimeSpan.FromSeconds(150));
        Assert.Equal(places - 1, Directory.GetDirectories(space).Length);
        Assert.Equal("1 2", await RowsAsync(second));
    }

    [Fact]
    public void The_newest_sound_backup_of_the_primarys_own_history_is_chosen()
    {
        var origin = Origin.Of(JsonNode.Parse(Golden("annotations.json")));
        StoredBackup At(string label, uint timeline, ulong lsn) =>
            new(label, "full", DateTimeOffset.UnixEpoch, timeline, lsn, 1, origin);
        StoredBackup[] backups =
        [
            At("own", 1, 10), At("past the fork", 1, 30),
            At("damaged", 2, 40) with { HasErrors = true }, At("foreign", 3, 50),
        ];
        var catalog = new Catalog(backups, "7", 17, 3, [new(1, 35)], null);
        string Choose(string id, bool isMember) =>
            RepositoryCopy.Choose(catalog, id, 2, [new(1, 20)], isMember).Label;

        Assert.Equal("own", Choose("7", isMember: true));
        Assert.Throws<CommandException>(() => Choose("7", isMember: false));
        Assert.Throws<CommandException>(() => Choose("8", isMember: true));
    }

    [Fact]
    public void A_backup_whose_record_is_not_renewed_is_not_shown_as_running()
    {
        Assert.Equal(
            ["A backup is running: 42 %, about 3 min left, for the second repository."],
            RunningBackup.LinesOf(RunningBackup.Parse(Golden("running"), ageMs: 10_000)));
        Assert.Null(RunningBackup.Parse(Golden("running"), ageMs: 61_000));
    }

    private static string Golden(string name) =>
        File.ReadAllText($"{TestRun.Top}/tests/PgRaft.Cli.Tests/golden/backup/{name}");

    private static async Task<string> ArchiveAfterCheckpointAsync(Site primary)
    {
        string segment = await ArchiveAsync(primary);
        await primary.SqlAsync("CHECKPOINT");
        return segment;
    }

    // The wrapper notes its calls, and can keep a backup from ending.
    private void WrapTool()
    {
        File.Copy(Environment.GetEnvironmentVariable("PGRAFT_PGBACKREST") ?? Tool, $"{Tool}.real");
        File.WriteAllText(Tool, """
            #!/bin/sh
            [ "$1" = version ] || echo "$*" >>"$0.calls"
            "$0.real" "$@" || exit
            case $* in *' backup '*) while [ -e "$0.held" ]; do sleep 0.1; done ;; esac

            """);
    }

    private async Task BackUpInViewAsync(Site primary, Site standby)
    {
        File.WriteAllText($"{Tool}.held", "");
        var backup = standby.AwaitAsync(0, "is complete", "backup");
        await primary.AwaitAsync(0, "A backup is running: 100 %", "status");
        File.Delete($"{Tool}.held");
        await backup;
        await Poll.UntilAsync(
            "no backup is shown", () => primary.TryRunAsync(["status"]),
            status => !status.Output.Contains("A backup is running"), TimeSpan.FromSeconds(40));

        string calls = File.ReadAllText($"{Tool}.calls");
        Assert.Matches(@"--archive-async.*\bpush\..* archive-push", calls);
        Assert.True(
            calls.Contains("pgraft-spool/get.") || new DriveInfo(Repo).AvailableFreeSpace < 4e9);
        Assert.Equal(
            new PgBackRest(Tool, "").Version >= Tuning.WithBlocks, calls.Contains("--repo1-block"));
        Assert.NotEmpty(Directory.GetDirectories(Repo, "bundle", SearchOption.AllDirectories));
    }
}
