// Debian's pgBackRest in place of pg_basebackup: for join, for reinit, and for the copy that a
// server makes by itself. The backup is from before a switchover.
namespace PgRaft.Cli.Tests;

[Trait("Category", "slow")]
public sealed class BackupToolTests : ProgramTest
{
    internal static string Program =>
        ((string[])["", $"{TestRun.Top}/artifacts/tools"])
            .Select(root => $"{root}/usr/bin/pgbackrest").FirstOrDefault(File.Exists)
        ?? throw new FileNotFoundException("pgbackrest is missing: run build/test-tools.sh slow");

    [Fact]
    public async Task Servers_are_filled_from_a_repository_of_pgBackRest()
    {
        var first = await NewSiteAsync();
        string tool = await PrepareToolAsync();
        string own = $"{tool} --pg1-path=$PWD";
        string restore = $"{tool} --pg1-path=%p restore";
        await first.CreateDatabaseAsync(settings: $"""
            archive_mode = on
            archive_command = '{own} archive-push %p'
            restore_command = '{own} archive-get %f %p'

            """);
        var invitation = await first.JsonAsync(first.Init);
        await first.SqlAsync("SELECT pgraft_configure_failover(failover_after => '5 s')");
        await BackUpAsync(first, tool);
        await first.SqlAsync("INSERT INTO t VALUES (2)");

        var second = await NewSiteAsync();
        string[] join = [.. second.Join(invitation), "--clone-command"];
        await second.ExpectAsync(2, "has no %p", [.. join, $"{tool} restore"]);
        await second.ExpectAsync(5, "ERROR: [075]", [.. join, $"{restore} --set=20200101-000000F"]);
        await second.ExpectAsync(5, "its system identifier is", [.. join, await OfOtherAsync()]);
        await second.ExpectAsync(0, "has joined", [.. join, restore]);
        Assert.Equal("3", await second.SqlAsync("SELECT sum(i) FROM t"));

        var third = await JoinAsync(invitation);
        await first.AwaitHealthyAsync();
        await third.ExpectAsync(0, "Node 2 is the primary", "switchover", "--to", "2");
        await second.AwaitHealthyAsync();
        await second.SqlAsync("INSERT INTO t VALUES (4)");
        await third.ExpectAsync(0, "Node 3 follows", "reinit", "--clone-command", restore);
        Assert.Equal("7", await third.SqlAsync("SELECT sum(i) FROM t"));

        await second.AwaitHealthyAsync();
        await first.SqlAsync($"ALTER SYSTEM SET pgraft.clone_command = '{restore}'");
        await AssertCopiesItselfAsync(first);
        await second.AwaitHealthyAsync();
    }

    // With an empty backup_label its recovery cannot be finished, so it cannot be rewound.
    internal static async Task AssertCopiesItselfAsync(Site standby)
    {
        File.WriteAllText($"{standby.Data}/backup_label", "");
        await standby.SqlAsync("SELECT pg_promote(wait => false)");
        await Poll.UntilAsync(
            "the command's data is in place",
            () => File.ReadAllText($"{standby.Root}/log")
                .Split("running pgraft.clone_command") is [_, var rest]
                && rest.Contains("this server can follow the primary now"),
            TimeSpan.FromSeconds(90));
        await Poll.UntilAsync(
            "it has all rows", () => standby.TrySqlAsync("SELECT sum(i) FROM t"), sum => sum == "7",
            TimeSpan.FromSeconds(90));
    }

    // The server's user may not be able to read the tree.
    private static async Task<string> PrepareToolAsync()
    {
        string home = await TestRun.NewDirectoryAsync("backrest");
        File.Copy(Program, $"{home}/pgbackrest");
        File.WriteAllText($"{home}/conf", $"""
            [global]
            repo1-path={home}/repo
            lock-path={home}/lock
            spool-path={home}/spool
            log-level-file=off
            compress-type=lz4
            start-fast=y

            """);
        return $"{home}/pgbackrest --config={home}/conf --stanza=db";
    }

    // It takes only a directory for the socket.
    private static async Task BackUpAsync(Site site, string tool)
    {
        await site.SqlAsync($"ALTER SYSTEM SET unix_socket_directories = '@pgraft', '{site.Root}'");
        await site.PgCtlAsync("restart");
        await Poll.UntilAsync(
            "it writes", () => site.TrySqlAsync("UPDATE t SET i = i"), answer => answer == "",
            TimeSpan.FromSeconds(60));
        string command = $"{tool} --pg1-path={site.Data} --pg1-port={site.Port} "
            + $"--pg1-socket-path={site.Root} --pg1-user={TestRun.SuperUser}";
        var result = await Command.TryRunAsServerUserAsync(
            "sh", "-c", $"{command} stanza-create && {command} backup");
        Assert.True(result.Status == 0, result.Output);
    }

    private async Task<string> OfOtherAsync()
    {
        var other = await NewSiteAsync();
        await Command.RunPostgresAsync(
            "initdb", "-N", "-A", "trust", "-U", TestRun.SuperUser, "-D", other.Data);
        await other.PgCtlAsync("start", "-o", $"-p {other.Port} -k @pgraft");
        return $"{TestRun.BinDirectory}/pg_basebackup -N -c fast -D %p -h @pgraft "
            + $"-p {other.Port} -U {TestRun.SuperUser}";
    }
}
