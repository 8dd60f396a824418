// A standby is put back from a backup that lacks its last WAL. The primary has that WAL, and the
// archive hangs when it is asked for it.
namespace PgRaft.Cli.Tests;

[Trait("Category", "slow")]
public sealed class StalledReplayTests : ProgramTest
{
    [Fact]
    public async Task Data_that_is_not_consistent_gives_the_archive_up_and_follows()
    {
        var (first, invitation) = await NewClusterAsync();
        var second = await JoinAsync(invitation);
        bool isOld = await NewMajor.RunningOn(first) == "14";
        string label = await first.SqlAsync($"""
            SELECT FROM {(isOld ? "pg_start_backup('', true, false" : "pg_backup_start('', true")});
            COPY (SELECT WHERE false) TO PROGRAM 'tar cf ../copy base global pg_xact pg_wal || :';
            SELECT FROM pg_switch_wal();
            SELECT labelfile FROM {(isOld ? "pg_stop_backup" : "pg_backup_stop")}(false)
            """);
        await first.SqlAsync("INSERT INTO t VALUES (2)");
        await second.PgCtlAsync("stop");
        Directory.Delete($"{second.Data}/pg_wal", recursive: true);
        await Command.RunAsync("tar", "xf", $"{first.Root}/copy", "-C", second.Data);
        File.WriteAllText($"{second.Data}/backup_label", $"{label}\n");

        // This also takes the server's role away, so it has no primary until its replay has ended.
        File.WriteAllText(
            $"{second.Data}/postgresql.auto.conf",
            "restore_command = 'grep -q redo.starts ../log && sleep 1000; false'\n");
        await Command.GiveToServerUserAsync(second.Data);

        await second.PgCtlAsync("start", "--no-wait");

        await Poll.UntilAsync(
            "it has the row", () => second.TrySqlAsync("SELECT sum(i) FROM t"), sum => sum == "3",
            TimeSpan.FromSeconds(90));
        Assert.Contains("no longer waits for the archive", File.ReadAllText($"{second.Root}/log"));
    }
}
