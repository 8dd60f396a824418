// Backups that are ordered on a standby's host, in a database that logs every statement, publishes
// all tables, and asks the local superuser for a password, which the primary's host does not have.
namespace PgRaft.Cli.Tests;

[Trait("Category", "slow")]
public sealed class RemoteBackupTests : BackupTest
{
    private const string Passphrase = "made-up-passphrase";
    private const string HasState = "SELECT pgraft.get_state(NULL) IS NOT NULL";

    [Fact]
    public async Task The_primary_needs_no_password_and_no_role_or_log_gets_the_keys()
    {
        var (sites, _) = await StartAsync(
            2, "archive_mode = on\nwal_level = logical\nlog_statement = all\n");
        var (primary, standby) = (sites[0], sites[1]);
        await primary.SqlAsync($"""
            CREATE PUBLICATION everything FOR ALL TABLES;
            CREATE ROLE analyst LOGIN IN ROLE pg_read_all_data, pg_write_all_data;
            CREATE ROLE watcher LOGIN IN ROLE pg_monitor;
            CREATE ROLE keeper LOGIN IN ROLE pgraft_admin;
            CREATE FUNCTION lost() RETURNS integer LANGUAGE sql AS 'SELECT 1';
            UPDATE pg_proc SET probin = '$libdir/lost' WHERE proname = 'lost';
            ALTER ROLE {TestRun.SuperUser} PASSWORD 'local'
            """);
        standby.Variables = [.. standby.Variables, "PGPASSWORD=local"];
        await standby.AwaitAsync(
            0, "in force", "hba", "add", "--before", "1",
            $"local all {TestRun.SuperUser},pgraft_replicator scram-sha-256");
        Assert.Equal("t", await AskAsync(primary, "keeper", HasState));
        await standby.AwaitAsync(
            0, "in force", "hba", "add",
            "host a zoë 127.0.0.9/32 ldap ldapserver=127.0.0.1 ldapbasedn=o "
                + $"ldapbindpasswd={Passphrase}");
        Assert.Contains("zoë", File.ReadAllText($"{primary.Config}/pg_hba.conf"));
        Assert.Empty(Directory.GetFiles($"{standby.Data}/base/pgsql_tmp"));
        string log = File.ReadAllText($"{standby.Root}/log");
        Assert.Contains("change_login_rules", log);
        Assert.DoesNotContain(Passphrase, log);
        Assert.Contains("only a member may", await AskAsync(primary, "keeper", HasState));
        string options = $"{standby.Root}/options";
        File.WriteAllText(
            options,
            $"repo1-bundle=y\nrepo1-cipher-type=aes-256-cbc\nrepo1-cipher-pass={Passphrase}\n");

        await standby.ExpectAsync(
            0, "Restorable from", "backup", "setup", "--repo", Repo, "--repo-options", options);
        await AssertRotationIsNamedAsync(primary, standby);
        await standby.ExpectAsync(0, "I is complete", "backup");
        await standby.AwaitAsync(0, "\"pgraft backup\" on node 2 has finished", "history");
        using (File.Open($"{primary.Home}/pgbackrest/backup.lock", FileMode.Open))
        {
            await standby.ExpectAsync(3, "Hint: Wait for its end", "backup");
            await standby.ExpectAsync(3, "a backup or a restore is running", "backup", "end");
        }

        await AssertKeysAreHiddenAsync(primary);
        await AssertHostIsInspectedAsync(primary);
        await standby.ExpectAsync(0, "Restorable from", "backup", "setup", "--every", "1s");
        const string Last = "SELECT last_backup_at FROM pgraft.backup_plan";
        string before = await AskAsync(primary, "keeper", Last);
        await Poll.UntilAsync(
            "the jobs have made a backup, and have saved the settings",
            () => AskAsync(primary, "keeper", $"{Last} WHERE pgraft.inspect_host() IS NOT NULL"),
            last => last != before && File.Exists($"{primary.Home}/pgbackrest/state.digest"),
            TimeSpan.FromSeconds(120));
        Assert.Contains(
            "pgraft_backup_failed\t0", File.ReadAllText($"{primary.Home}/raft/inspection"));
        await standby.ExpectAsync(0, "The backups restore", "backup", "verify");
        await standby.AwaitAsync(0, "Backups have ended", "backup", "end");
        Assert.Equal("", await AskAsync(standby, "analyst", Last));
    }

    [Fact]
    [Trait("Category", "long")]
    public async Task A_repository_that_hangs_is_not_taken_for_a_server_that_is_down()
    {
        var (sites, _) = await StartAsync(1, "archive_mode = on\n");
        await sites[0].ExpectAsync(0, "Restorable from", "backup", "setup", "--repo", Repo);
        string file = Directory.GetFiles(Repo, "backup.info", SearchOption.AllDirectories).Single();
        File.Delete(file);
        await Command.RunAsync("mkfifo", file);

        string findings = await sites[0].ExpectAsync(6, "has not answered within 30 s", "check");

        Assert.DoesNotContain("it was not checked", findings);
    }

    private static async Task AssertHostIsInspectedAsync(Site primary)
    {
        Assert.Equal("t", await AskAsync(primary, "keeper", "SELECT pgraft.inspect_host()"));
        string finding = Assert.Single(
            File.ReadAllLines($"{primary.Home}/raft/inspection"), line => line.Contains("librar"));
        Assert.Contains("lacks the library $libdir/lost", finding);
    }

    // The backup waits for its checkpoint, in a session of the members' role.
    private static async Task AssertRotationIsNamedAsync(Site primary, Site standby)
    {
        await standby.CutAsync("secrets.json", ["rotate"]);
        await standby.ExpectAsync(3, "\"pgraft rotate\" cannot be taken back", "undo");
        int frozen = await ServerProcesses.ChildOfAsync(int.Parse(primary.Pid, null), "checkpoint");
        ServerProcesses.Freeze(frozen);
        var backup = primary.TryRunAsync(["backup"]);
        await Poll.UntilAsync(
            "the backup has begun",
            () => AskAsync(primary, "watcher", "SELECT wait_event FROM pg_stat_activity"),
            waits => waits.Contains("CheckpointStart"), TimeSpan.FromSeconds(120));
        Assert.Matches("pgraft backup +1 ", (await standby.TryRunAsync(["status"])).Output);
        await standby.ExpectAsync(0, "The rotation has finished", "rotate");
        await Command.RunAsync("sh", "-c", $"kill -CONT {frozen}");
        Assert.Contains("\"pgraft rotate\" has ended the backup's login", (await backup).Output);
    }

    private static async Task AssertKeysAreHiddenAsync(Site primary)
    {
        string shown = await AskAsync(primary, "analyst", "TABLE pgraft.backup_plan");
        Assert.Contains("|1 day|14 days|", shown);
        string records = await AskAsync(primary, "keeper", "SELECT * FROM pgraft.get_records()");
        Assert.Contains("sealed", records);
        string log = File.ReadAllText($"{primary.Root}/log");
        Assert.Contains("store-plan", log);
        Assert.DoesNotContain(Passphrase, shown + records + log);
        Assert.Equal("0|f", await AskAsync(primary, "analyst", """
            SELECT count(*),
                has_function_privilege('pgraft_replicator', 'pg_switch_wal()', 'EXECUTE')
            FROM pg_publication_tables WHERE schemaname = 'pgraft'
            """));
        Assert.Contains(
            "ERROR", await AskAsync(primary, "analyst", "DELETE FROM pgraft.backup_plan"));
        foreach (string call in
            (string[])["run_task('back-up', '')", "allow_backup(true)", "get_host_settings()"])
        {
            Assert.Contains(
                "only a member may", await AskAsync(primary, "keeper", $"SELECT pgraft.{call}"));
        }
    }

    private static async Task<string> AskAsync(Site site, string role, string sql) =>
        (await Command.TryRunAsync(
            $"{TestRun.BinDirectory}/psql", "-qAtX", "-h", "@pgraft", "-p", $"{site.Port}", "-U",
            role, "-d", "postgres", "-c", sql)).Output.Trim();
}
