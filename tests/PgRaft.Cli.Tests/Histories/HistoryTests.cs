// Times and histories on real servers: a restore has what clients saw then, in whichever
// generation.
using System.Globalization;
using System.Text.RegularExpressions;
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Tests;

[Trait("Category", "slow")]
public sealed class HistoryTests : BackupTest
{
    [Fact]
    public async Task Who_has_gone_back_too_far_goes_forward_and_can_take_that_back()
    {
        var site = await StartWithBackupAsync();
        string early = await site.SqlAsync("SELECT now()");
        await InsertAsync(site, 2);
        await site.SqlAsync("CREATE DATABASE shop");
        string right = await site.SqlAsync("SELECT now()");
        await site.SqlAsync("DROP DATABASE shop");
        await InsertAsync(site, 3);

        // The first backup from now on never ends by itself.
        string pipe = $"{site.Root}/pipe";
        File.Move(Tool, $"{Tool}.real");
        File.WriteAllText(Tool, $"""
            #!/bin/sh
            case "$*" in *' backup '*) mkfifo {pipe} 2>/dev/null && read -r _ <{pipe} ;; esac
            exec {Tool}.real "$@"
            """);
        await Command.RunAsync("chmod", "755", Tool);
        var backup = site.TryRunAsync(["backup"]);
        await Poll.UntilAsync("it runs", () => File.Exists(pipe), TimeSpan.FromSeconds(90));

        await site.ExpectAsync(0, "the backup that is running is ended", "restore", "--to", early);
        Assert.Equal(1, (await backup).Status);
        await InsertAsync(site, 4);
        Assert.Equal("1 4", await RowsAsync(site));

        // A backup of the new generation may be under way.
        await site.AwaitAsync(0, "of generation 0-", "restore", "--to", right);
        Assert.Equal("1 2", await RowsAsync(site));
        Assert.Equal("shop", await site.SqlInAsync("shop", "SELECT current_database()"));

        var gap = (await site.JsonAsync("backup", "list"))["gaps"]![0]!;
        string within = $"{((DateTimeOffset)gap["from"]!).AddMicroseconds(1):O}";
        await site.AwaitAsync(3, "has a gap from", "restore", "--to", within);

        await site.AwaitAsync(0, "of generation 1-", "restore", "--back");
        Assert.Equal("1 4", await RowsAsync(site));
    }

    [Fact]
    public async Task A_running_cluster_goes_back_by_its_second_repository_past_a_gap()
    {
        var site = await StartWithBackupAsync();
        await site.ExpectAsync(0, "", "backup", "setup", "--second-repo", $"{Repo}2");
        string label = (string)(await site.JsonAsync("backup", "list", "--repo", $"{Repo}2"))
            ["backups"]![0]!["label"]!;
        await InsertAsync(site, 2);
        await site.SqlAsync("SELECT pg_create_restore_point('here')");
        await InsertAsync(site, 3);
        string segment = await ArchiveAsync(site);
        File.Delete(Directory.GetFiles(Repo, $"{segment}-*", SearchOption.AllDirectories).Single());

        // The gap may have started a backup.
        await site.AwaitAsync(
            0, "alone", "restore", "--repo", $"{Repo}2", "--to-point", "here", "--backup", label);

        Assert.Equal("1 2", await RowsAsync(site));
        Assert.Equal(
            $"{Repo}|{Repo}2",
            await site.SqlAsync("SELECT repository, second_repository FROM pgraft.backup_plan"));
    }

    [Fact]
    public async Task A_restored_cluster_does_not_wait_for_WAL_that_its_predecessor_has_lost()
    {
        var site = await StartWithBackupAsync();
        await InsertAsync(site, 2);
        string lost = await ArchiveAsync(site);
        await site.ExpectAsync(0, "is complete", "backup");
        await site.CrashAsync();
        File.Delete(Directory.GetFiles(Repo, $"{lost}-*", SearchOption.AllDirectories).Single());
        var host = await NewUnusedHostAsync();

        await host.ExpectAsync(0, "alone", RestoreOn(host));

        await host.AwaitAsync(0, "is complete", "backup");
        Assert.Equal(lost, await host.SqlAsync("SELECT missing FROM pgraft.backup_plan"));
    }

    [Fact]
    public async Task The_time_of_a_commit_that_a_forced_failover_has_lost_is_refused()
    {
        var (sites, _) = await StartAsync(3, "archive_mode = on\n");
        await sites[0].ExpectAsync(0, "Restorable from", "backup", "setup", "--repo", Repo);
        await sites[0].ExpectAsync(0, "", "pause", "10m");
        await AwaitRestorableAsync(sites[0]);
        await InsertAsync(sites[0], 2);
        string senders = await sites[0].SqlAsync(
            "SELECT string_agg(pid::text, ' ') FROM pg_stat_replication");
        await Command.RunAsync("sh", "-c", $"kill -STOP {senders}");
        await sites[0].SqlAsync("SET synchronous_commit = local; INSERT INTO t VALUES (3)");
        string time = await sites[0].SqlAsync("SELECT now()");
        await sites[0].CrashAsync();

        await sites[1].AwaitAsync(0, "is the primary", "failover", "--accept-loss");
        var primary = sites[await sites[1].SqlAsync("SELECT pg_is_in_recovery()") == "f" ? 1 : 2];
        await InsertAsync(primary, 4);
        await primary.AwaitAsync(0, "is complete", "backup");

        Assert.Equal("1 2 4", await RowsAsync(primary));
        var host = await NewHostAsync();
        await host.ExpectAsync(3, "has a gap", "restore", "--copy", "--repo", Repo, "--to", time);
        Assert.Equal(
            Directory.GetFiles($"{TestRun.Top}/tests/PgRaft.Cli.Tests/golden/backup", "*.forced")
                .Select(Path.GetFileName),
            Directory.GetFiles(Repo, "*.forced", SearchOption.AllDirectories)
                .Select(Path.GetFileName));
    }

    // The former primary does not become a standby: it stands still meanwhile, and then finds a
    // leader that has never heard from its successor.
    [Fact]
    public async Task The_latest_commits_are_those_of_a_former_primary_that_has_taken_over_again()
    {
        var (sites, invitation) = await StartAsync(2, "archive_mode = on\n");
        var (former, lost, witness) = (sites[0], sites[1], await NewHostAsync());
        await witness.ExpectAsync(0, "has joined", [.. witness.Join(invitation), "--witness"]);
        await former.ExpectAsync(0, "Restorable from", "backup", "setup", "--repo", Repo);
        await former.AwaitHealthyAsync();
        await Command.RunAsync("kill", "-STOP", former.Pid);
        string[] all =
            [.. ServerProcesses.ChildrenOf(int.Parse(former.Pid, null)).Select(pid => $"{pid}")];
        await Command.TryRunAsync("kill", ["-STOP", .. all]);
        await InsertAsync(lost, 2);
        await ArchiveAsync(lost);
        await AwaitHeartbeatAsync(lost);
        await lost.SqlAsync("SELECT pgraft_transfer_leadership(2)");
        await lost.CrashAsync();

        await Command.TryRunAsync("kill", ["-CONT", former.Pid, .. all]);
        await Poll.UntilAsync(
            "no server has all commits", () => former.TryRunAsync(["status"]),
            result => result.Output.Contains("no reachable standby"), TimeSpan.FromSeconds(90));

        // The end of the epoch may end this command's session, so its outcome is not asked for.
        await former.TryRunAsync(["failover", "--accept-loss"]);
        await InsertAsync(former, 3);
        await ArchiveAsync(former);
        await AwaitHeartbeatAsync(former);

        var host = await NewHostAsync();
        await host.JsonAsync("restore", "--copy", "--repo", Repo);
        Assert.Equal("1\n3", await Moments.ReadCopyAsync(host, "TABLE t"));
    }

    [Fact]
    public async Task A_quiet_database_is_restored_to_a_time_after_its_last_commit()
    {
        var site = await StartWithBackupAsync();
        await AwaitSavedAsync(site, "");
        var sent = DateTimeOffset.UtcNow;
        await InsertAsync(site, 2);
        await ArchiveAsync(site);
        string time = await site.SqlAsync("SELECT now()");
        string snapshot = await site.SqlAsync("SELECT pg_current_snapshot()");

        // The archive lacks the timelines below this one, which the copy must pass all the same.
        string stray = $"{Directory.GetDirectories($"{Repo}/archive/pgraft")[0]}/00000009.history";
        File.WriteAllText(stray, "1\t0/100\tanother cluster\n");
        var host = await NewHostAsync();

        // The command may wait two minutes for a heartbeat. An inspection sends one at once.
        host.Deadline += TimeSpan.FromMinutes(2);
        var restore = host.JsonAsync("restore", "--copy", "--repo", Repo, "--to", time);
        await site.SqlAsync("SELECT pgraft.inspect_host()");
        var copy = await restore;

        Assert.InRange((DateTimeOffset)copy["last_commit_at"]!, sent, DateTimeOffset.UtcNow);
        Assert.Equal("1\n2", await Moments.ReadCopyAsync(host, "TABLE t"));
        Assert.Equal(snapshot, await site.SqlAsync("SELECT pg_current_snapshot()"));
        Assert.EndsWith(
            "0000000A.history",
            Assert.Single(Directory.GetFiles($"{host.Data}/pg_wal", "*.history")));
    }

    [Fact]
    public async Task WAL_is_read_as_pg_waldump_reads_it_in_each_compression_of_pgBackRest()
    {
        var site = await NewHostAsync();
        await site.CreateDatabaseAsync(
            settings: "max_prepared_transactions = 2\nwal_level = logical\nautovacuum = off\n");
        await site.SqlAsync("SELECT pg_switch_wal(), pg_replication_origin_create('o')");
        await site.SqlAsync("BEGIN; INSERT INTO t VALUES (1); PREPARE TRANSACTION 'a'");
        await site.SqlAsync("COMMIT PREPARED 'a'");
        await site.SqlAsync("SELECT pg_replication_origin_session_setup('o'); CREATE TABLE u ()");
        await site.SqlAsync("BEGIN; SAVEPOINT s; DROP TABLE u; ROLLBACK");
        await site.SqlAsync(
            "DO 'BEGIN FOR i IN 1..3000 LOOP PERFORM txid_current(); COMMIT; END LOOP; END'");
        string name = await site.SqlAsync("SELECT pg_walfile_name(pg_switch_wal())");
        string path = $"{site.Data}/pg_wal/{name}";
        byte[] segment = File.ReadAllBytes(path);
        ulong end = Wal.EndOfSegment(name, (ulong)segment.Length)!.Value;

        var records = WalRecords.Read(_ => segment, end - (ulong)segment.Length, end);

        string dump =
            await Command.RunAsync("env", "TZ=UTC", $"{TestRun.BinDirectory}/pg_waldump", path);
        Assert.InRange(records.Count, 3005, 3010);
        Assert.Equal(
            Regex.Matches(dump, @"lsn: (\S+), .*?desc: (COMMIT|ABORT|PREPARE).*? (\S+ \S+) UTC")
                .Select(line => line.Groups).Select(parts => new TimedRecord(
                    Wal.ParseLsn(parts[1].Value)!.Value,
                    DateTimeOffset.Parse($"{parts[3]}Z", CultureInfo.InvariantCulture),
                    parts[2].Value == "COMMIT")),
            records);
        foreach (string kind in (string[])["none", "gz", "lz4", "zst", "bz2"])
        {
            string file = await PushAsync(site, path, kind);
            var (packed, extension) = (File.ReadAllBytes(file), Path.GetExtension(file));
            Assert.True(
                segment.SequenceEqual(Compression.Unpack(packed, extension, segment.Length)), kind);
            Assert.Null(Compression.Unpack(packed[..1000], extension, segment.Length));
            Assert.Null(Compression.Unpack(packed, extension, segment.Length / 2));
        }
    }

    private static Task<string> AwaitRestorableAsync(Site site) => Poll.UntilAsync(
        "the backup is old enough",
        () => site.SqlAsync("SELECT now() > restorable_from FROM pgraft.backup_plan"),
        answer => answer == "t");

    private async Task<string> PushAsync(Site site, string path, string kind)
    {
        string repo = $"{Repo} {kind}";
        string[] options =
        [
            "--no-config", "--stanza=s", $"--repo1-path={repo}", $"--pg1-path={site.Data}",
            $"--lock-path={repo}", "--log-level-file=off",
        ];
        await Command.TryRunAsServerUserAsync(Tool, [.. options, "--no-online", "stanza-create"]);
        var pushed = await Command.TryRunAsServerUserAsync(
            Tool, [.. options, $"--compress-type={kind}", "archive-push", path]);
        Assert.True(pushed.Status == 0, pushed.Output);
        return Directory.GetFiles(repo, "0*", SearchOption.AllDirectories).Single();
    }

    private async Task<Site> StartWithBackupAsync()
    {
        var (sites, _) = await StartAsync(1, "archive_mode = on\nautovacuum = off\n");
        await sites[0].ExpectAsync(0, "Restorable from", "backup", "setup", "--repo", Repo);
        await AwaitRestorableAsync(sites[0]);
        return sites[0];
    }
}
