// pgraft backup on real servers, with Debian's pgBackRest.
namespace PgRaft.Cli.Tests;

[Trait("Category", "slow")]
public sealed class ScheduledBackupTests : BackupTest
{
    [Fact]
    public async Task Backups_follow_the_primary_also_to_a_server_that_has_joined_later()
    {
        var (sites, invitation) = await StartAsync(3);
        var first = sites[0];
        await first.ExpectAsync(0, "Would ask", "backup", "setup", "--repo", Repo, "--check");
        await first.ExpectAsync(3, "not set up", "backup");

        // The second host cannot use the repository, so nothing is archived yet.
        string blocked = $"{sites[1].Home}/pgbackrest/pgbackrest.conf";
        await sites[1].SqlAsync($"COPY (SELECT LIMIT 0) TO PROGRAM 'mkdir -p {blocked}'");
        await first.ExpectAsync(5, "node 2 does not reach", "backup", "setup", "--repo", Repo);
        Assert.Equal("(disabled)", await first.SqlAsync("SHOW archive_command"));
        Directory.Delete(blocked);
        Assert.Contains("no WAL goes to", (await sites[2].TryRunAsync(["status"])).Output);
        Assert.DoesNotContain(
            "no WAL goes to", await sites[1].ExpectAsync(0, "Restorable from", "backup", "setup"));
        Assert.Equal("f", await first.SqlAsync("SELECT pg_is_in_recovery()"));

        var late = await AddAsync(invitation);
        await first.AwaitHealthyAsync();
        await first.ExpectAsync(0, "", "backup", "setup", "--every", "1s");
        await late.AwaitAsync(0, "Node 4 is the primary", "switchover", "--to", "4");
        await InsertAsync(late, 2);
        string timeline =
            await late.SqlAsync("SELECT timeline FROM pgraft.cluster WHERE node_id = 4");
        await Poll.UntilAsync(
            "the new primary has made a backup by itself",
            async () =>
            {
                await late.SqlAsync("SELECT pgraft.inspect_host()");
                return (await late.JsonAsync("backup", "list"))["backups"]!.AsArray();
            },
            backups => backups.Any(backup => $"{backup!["timeline"]}" == timeline),
            TimeSpan.FromSeconds(120));
        await late.AwaitAsync(0, "Restorable from", "backup", "setup", "--every", "1d");

        await first.ExpectAsync(0, "The backups restore, with the", "backup", "verify");
        Assert.NotNull((await first.JsonAsync("backup", "list"))["plan"]);
        Assert.Equal("t", await late.SqlAsync(
            "SELECT verified_at IS NOT NULL AND verify_failure IS NULL FROM pgraft.backup_plan"));
        Assert.False(Directory.Exists($"{first.Home}/verify"));

        await InsertAsync(late, 4);
        await late.AwaitHealthyAsync();
        await BackupToolTests.AssertCopiesItselfAsync(first);
    }

    [Fact]
    public async Task An_own_archive_goes_on_and_failures_are_findings()
    {
        string own = await TestRun.NewDirectoryAsync("archive");
        var (sites, _) = await StartAsync(
            1, $"archive_mode = on\narchive_command = 'cp %p ''{own}/%f'' # mine'\n");
        var site = sites[0];
        await site.ExpectAsync(0, "and to your own", "backup", "setup", "--repo", Repo);
        await site.ExpectAsync(0, "and to your own", "backup", "setup", "--keep", "3 days");
        await InsertAsync(site, 2);
        string lost = await ArchiveAsync(site);
        await InsertAsync(site, 3);
        Assert.True(File.Exists($"{own}/{await ArchiveAsync(site)}"));

        // The lock holds back the backup that the gap starts.
        using (File.Open($"{site.Home}/pgbackrest/backup.lock", FileMode.Open))
        {
            File.Delete(
                Directory.GetFiles(Repo, $"{lost}-*", SearchOption.AllDirectories).Single());
            await site.ExpectAsync(1, "the archive continues to", "backup", "verify");
            await site.ExpectAsync(6, "backup: the test of a restore at", "check");
            await site.AwaitAsync(6, $"backup: the repository lacks the WAL file {lost}", "check");
            await site.ExpectAsync(6, "The latest commits cannot be restored", "status");
        }

        await site.AwaitAsync(6, $"{lost}, which the latest commits do not need", "check");
        await site.ExpectAsync(0, "The backups restore", "backup", "verify");

        Directory.Move(Repo, $"{Repo}.gone");
        await site.ExpectAsync(1, "no backups of pgraft are found", "backup");
        string findings = await site.ExpectAsync(6, "does not reach the repository", "check");
        Assert.Matches("backup: the backup at .* has failed", findings);
        Assert.Contains("Warning: the backup at", (await site.TryRunAsync(["status"])).Output);
        var figures = await FiguresAsync(site);
        Assert.Equal(15, figures.Keys.Count(name => name != "restorable"));
        Assert.Equal(
            ("86400", "1", "0"),
            (figures["interval_seconds"], figures["failed"], figures["verify_failed"]));

        Directory.Move($"{Repo}.gone", Repo);
        await site.ExpectAsync(0, "Backups have ended", "backup", "end");
        Assert.Equal($"cp %p '{own}/%f' # mine", await site.SqlAsync("SHOW archive_command"));
        Assert.Empty(await FiguresAsync(site));
        await site.ExpectAsync(3, "not set up", "backup", "end");
    }

    [Fact]
    public async Task Backups_that_have_ended_keep_no_WAL_and_can_begin_again()
    {
        var (sites, _) = await StartAsync(1, "archive_mode = on\n");
        var site = sites[0];
        await site.ExpectAsync(0, "Restorable from", "backup", "setup", "--repo", Repo);
        Assert.DoesNotContain("verify_failed", (await FiguresAsync(site)).Keys);
        await AssertRightsAreNarrowAsync(site);
        await site.ExpectAsync(3, "\"pgraft backup end\" first", "remove", "--here");

        await site.ExpectAsync(0, "Backups have ended", "backup", "end");

        await InsertAsync(site, 2);
        string segment = await ArchiveAsync(site);
        Assert.Empty(Directory.GetFiles(Repo, $"{segment}-*", SearchOption.AllDirectories));
        Assert.Equal("||0", await site.SqlAsync("""
            SELECT current_setting('restore_command'), current_setting('pgraft.clone_command'),
                current_setting('archive_timeout')
            """));
        Assert.DoesNotContain(
            "your own", await site.ExpectAsync(0, "Restorable", "backup", "setup", "--repo", Repo));
        Assert.Equal(
            "t", await site.SqlAsync("SELECT restorable_from > now() - interval '1 hour' "
                + "AND current_setting('restore_command') <> '' FROM pgraft.backup_plan"));
    }

    private static async Task AssertRightsAreNarrowAsync(Site site)
    {
        await site.SqlAsync("SELECT pgraft.allow_backup(true)");
        await Poll.UntilAsync(
            "the grants of an interrupted backup are revoked",
            () => site.SqlAsync("""
                SELECT has_function_privilege('pgraft_replicator', 'pg_switch_wal()', 'EXECUTE'),
                    pgraft.inspect_host()
                """),
            answer => answer == "f|t", TimeSpan.FromSeconds(90));
        Assert.Equal("t", await site.SqlAsync("SELECT pgraft.run_task('seal-plan', '{}') IS NULL"));
        Assert.Contains("only a superuser may", await site.TrySqlAsync("""
            GRANT EXECUTE ON FUNCTION pgraft.run_program TO pgraft_admin;
            SET ROLE pgraft_admin; SELECT pgraft.run_program('seal-plan', '{}')
            """));
    }

    // The metrics of backups after an inspection, by the rest of their names.
    private static async Task<Dictionary<string, string>> FiguresAsync(Site site)
    {
        const string Prefix = "pgraft_backup_";
        int port = Ports.Next();
        await site.SqlAsync($"ALTER SYSTEM SET pgraft.metrics_port = {port}");
        await site.SqlAsync("ALTER SYSTEM SET pgraft.metrics_enabled = on");
        await site.SqlAsync("SELECT pg_reload_conf(), pgraft.inspect_host()");
        using var client = new HttpClient(new SocketsHttpHandler { UseProxy = false });
        var page = await Poll.UntilAsync(
            "the metrics are served",
            () => client.GetStringAsync(new Uri($"http://127.0.0.1:{port}/metrics"))
                .ContinueWith(got => got.IsFaulted ? "" : got.Result, TaskScheduler.Default),
            text => text != "");
        return page.Split('\n').Where(line => line.StartsWith(Prefix, StringComparison.Ordinal))
            .Select(line => line[Prefix.Length..].Split(' ')).ToDictionary(f => f[0], f => f[1]);
    }
}
