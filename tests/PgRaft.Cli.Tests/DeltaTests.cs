// A standby that lacks WAL, or must not be rewound, still keeps the files that have not changed.
using PgRaft.Cli.Data;

namespace PgRaft.Cli.Tests;

[Trait("Category", "long")]
public sealed class DeltaTests : BackupTest
{
    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(3);

    private string _still = "";

    [Fact]
    public async Task A_rewind_gets_the_WAL_that_both_have_removed_from_the_repository()
    {
        var sites = await StartWithBackupAsync(2);
        var (primary, standby) = (sites[0], sites[1]);
        string before = await ArchiveAsync(primary);
        await primary.SqlAsync("SELECT pg_create_restore_point('here')");
        string fork = await CommitAndArchiveAsync(primary, 2);
        await InsertAsync(primary, 3);
        await AwaitRowsAsync(standby, "1 2 3");
        await standby.SqlAsync("CHECKPOINT");
        File.Delete($"{standby.Data}/pg_wal/{before}");
        File.Delete($"{standby.Data}/pg_wal/{fork}");
        var invitation = await primary.JsonAsync("restore", "--to-point", "here");
        File.Delete($"{primary.Data}/pg_wal/{await CommitAndArchiveAsync(primary, 4)}");

        await standby.ExpectAsync(0, "has joined", standby.Join(invitation));

        await AwaitRowsAsync(standby, "1 4");
        await AssertKeptAsync(standby, Rewind.Label);
    }

    // A standby sets the hint bits of a commit once its control file has passed that commit, which
    // the dropped table brings about.
    [Fact]
    public async Task A_standby_that_has_read_a_long_discarded_transaction_takes_a_delta()
    {
        var sites = await StartWithBackupAsync(2);
        var (primary, standby) = (sites[0], sites[1]);
        await primary.SqlAsync(
            "BEGIN; DELETE FROM t; CHECKPOINT; SELECT pg_create_restore_point('here'); COMMIT");
        await primary.SqlAsync(
            "SET synchronous_commit = remote_apply; CREATE TABLE gone (); DROP TABLE gone");
        await AwaitRowsAsync(standby, "");
        var invitation = await primary.JsonAsync("restore", "--to-point", "here");

        await standby.ExpectAsync(0, "has joined", standby.Join(invitation));

        Assert.Equal("1", await RowsAsync(standby));
        await AssertKeptAsync(standby, Delta.Label);
    }

    [Fact]
    public async Task A_member_that_is_too_far_behind_takes_a_delta_also_after_a_crash_in_it()
    {
        var sites = await LeaveBehindAsync();
        var late = sites[2];
        File.WriteAllText($"{Tool}.held", "");
        await late.PgCtlAsync("start", "-W");
        await Poll.UntilAsync("it restores", () => File.Exists($"{Tool}.restored"), Patience);
        await late.CrashAsync();
        File.Delete($"{Tool}.held");
        File.Delete($"{late.Data}/{Exchange.Old}/global/pg_control");
        File.WriteAllText($"{late.Data}/{Exchange.Old}/global/pg_filenode.map", "torn");

        await late.PgCtlAsync("start", "-W");

        await AwaitRowsAsync(late, "1 2 3");
        await AssertKeptAsync(late, Delta.Label);
    }

    [Fact]
    public async Task A_former_primary_without_room_for_a_rewind_takes_a_delta()
    {
        await using var disk = await SmallDisk.TryMountAsync("512m");
        Assert.SkipWhen(disk is null, "only root can mount a disk");
        var sites = await StartWithBackupAsync(3);
        var old = sites[2];
        await old.PgCtlAsync("stop");
        await Command.RunAsync("mv", $"{old.Data}/pg_wal", disk.Path);
        File.CreateSymbolicLink($"{old.Data}/pg_wal", $"{disk.Path}/pg_wal");
        await old.PgCtlAsync("start");
        await old.AwaitHealthyAsync();
        await old.JsonAsync("switchover", "--to", "3");
        await old.AwaitHealthyAsync();
        await old.CrashAsync();
        string successor = await Poll.UntilAsync(
            "another server is the primary",
            () => sites[0].TrySqlAsync("SELECT node_id FROM pgraft.cluster WHERE role = 'primary'"),
            answer => answer is "1" or "2");
        var primary = sites[successor == "1" ? 0 : 1];
        await Poll.UntilAsync(
            "it is promoted", () => primary.TrySqlAsync("SELECT pg_is_in_recovery()"),
            answer => answer == "f");
        for (int row = 2; row <= 13; row++)
        {
            await primary.SqlAsync($"INSERT INTO t VALUES ({row}); SELECT pg_switch_wal()");
        }

        disk.Fill(leaving: 20 << 20);
        File.WriteAllText($"{Tool}.held", "");

        await old.PgCtlAsync("start", "-W");

        await Poll.UntilAsync("it restores", () => File.Exists($"{Tool}.restored"), Patience);
        disk.Free();
        File.Delete($"{Tool}.held");
        await AwaitRowsAsync(old, string.Join(' ', Enumerable.Range(1, 13)));
        await AssertKeptAsync(old, Delta.Label);
    }

    [Fact]
    public async Task No_delta_is_taken_from_a_backup_that_is_followed_by_a_gap()
    {
        var sites = await LeaveBehindAsync();
        File.WriteAllText($"{Tool}.no_backup", "");
        await MakeGapAsync(sites[0], 4);

        await sites[2].PgCtlAsync("start", "-W");

        await AwaitRowsAsync(sites[2], "1 2 3 4 5");
        Assert.False(File.Exists($"{Tool}.restored"));
    }

    private static Task<string> AwaitRowsAsync(Site site, string rows) => Poll.UntilAsync(
        $"it has the rows \"{rows}\"",
        () => site.TrySqlAsync("SELECT string_agg(i::text, ' ' ORDER BY i) FROM t"),
        answer => answer == rows, Patience);

    private static async Task<string> CommitAndArchiveAsync(Site primary, int number)
    {
        await InsertAsync(primary, number);
        string segment = await ArchiveAsync(primary);
        await primary.SqlAsync("CHECKPOINT");
        return segment;
    }

    // The last standby gets a second link to a table's file, which shows whether that is replaced.
    // Its limit is below PostgreSQL's default, and the restored server's WAL must not ask for more.
    private async Task<Site[]> StartWithBackupAsync(int count)
    {
        var (sites, invitation) = await StartAsync(1, "archive_mode = on\nmax_connections = 40\n");
        var first = sites[0];
        await first.SqlAsync(
            $"CREATE TABLESPACE far LOCATION '{await TestRun.NewDirectoryAsync("space")}'");
        await first.SqlAsync("CREATE TABLE still TABLESPACE far AS SELECT 7");
        while (sites.Length < count)
        {
            sites = [.. sites, await AddAsync(invitation)];
        }

        Array.ForEach(sites, site => site.Deadline = Patience);
        File.Copy(Environment.GetEnvironmentVariable("PGRAFT_PGBACKREST") ?? Tool, $"{Tool}.real");
        File.WriteAllText(Tool, """
            #!/bin/sh
            case $* in *' backup '*) [ ! -e "$0.no_backup" ] || exit 1 ;; esac
            "$0.real" "$@" || exit
            case $* in *' restore --delta '*)
                : >"$0.restored"
                while [ -e "$0.held" ]; do sleep 0.1; done
            esac

            """);
        await first.JsonAsync("backup", "setup", "--repo", Repo);
        _still = await first.SqlAsync("SELECT pg_relation_filepath('still')");
        await Command.RunAsync("ln", $"{sites[^1].Data}/{_still}", $"{sites[^1].Data}/mine");
        return sites;
    }

    private async Task AssertKeptAsync(Site standby, string label)
    {
        Assert.Contains(label, File.ReadAllText($"{standby.Data}/backup_label.old"));
        await Command.RunAsync("test", $"{standby.Data}/{_still}", "-ef", $"{standby.Data}/mine");
        Assert.Equal("7", await standby.SqlAsync("TABLE still"));
        Assert.Empty(standby.OldData);
    }

    private async Task<Site[]> LeaveBehindAsync()
    {
        var sites = await StartWithBackupAsync(3);
        await sites[0].AwaitHealthyAsync();
        await sites[2].PgCtlAsync("stop");
        await MakeGapAsync(sites[0], 2);
        await sites[0].AwaitAsync(0, "is complete", "backup");
        return sites;
    }

    // The second commit shows that the running standby has the whole segment.
    private async Task MakeGapAsync(Site primary, int number)
    {
        string segment = await CommitAndArchiveAsync(primary, number);
        await InsertAsync(primary, number + 1);
        File.Delete($"{primary.Data}/pg_wal/{segment}");
        File.Delete(Directory.GetFiles(Repo, $"{segment}-*", SearchOption.AllDirectories).Single());
    }
}
