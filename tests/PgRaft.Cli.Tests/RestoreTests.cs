// pgraft restore on real servers: each way ends with exactly the rows that it should have.
namespace PgRaft.Cli.Tests;

[Trait("Category", "slow")]
public sealed class RestoreTests : LivedInTest
{
    private const string Archives = "archive_mode = on\n";

    [Fact]
    public async Task The_repository_alone_is_enough_on_a_new_host()
    {
        var (sites, _) = await StartAsync(2, $"{Archives}work_mem = 7MB\n");
        var first = sites[0];
        await first.ExpectAsync(0, "", "config", "set", "max_lag=33MB");
        await first.SqlAsync("SELECT pgraft_kv_put('colour', 'green')");
        await first.ExpectAsync(0, "Restorable from", "backup", "setup", "--repo", Repo);
        await first.AwaitAsync(0, "Node 2 is the primary", "switchover");
        await InsertAsync(sites[1], 2);

        // No backup has these two changes.
        await first.ExpectAsync(0, "", "config", "set", "lock_timeout=77s");
        await first.ExpectAsync(0, "", "hba", "add", "host shop clerk 192.0.2.0/24 reject");
        await AwaitSavedAsync(sites[1], "clerk");
        await ArchiveAsync(sites[1]);
        string secret = File.ReadAllText($"{first.Home}/secret");

        var spare = await NewUnusedHostAsync();
        await spare.ExpectAsync(3, "members of that cluster still run", RestoreOn(spare));
        Assert.False(Directory.Exists(spare.Home));
        await Task.WhenAll(sites.Select(site => site.CrashAsync()));

        // No option says that the cluster is gone, so the repository has to show it.
        spare.Deadline += Commands.RepositoryWatch.Silence;
        var invitation = await spare.JsonAsync(RestoreOn(spare, "--yes"));

        Assert.Equal(Repo, await spare.SqlAsync("SELECT repository FROM pgraft.backup_plan"));
        await InsertAsync(spare, 3);
        Assert.Equal("1 2 3", await RowsAsync(spare));
        Assert.Equal("7MB|77s|34603008|green|1", await spare.SqlAsync("""
            SELECT current_setting('work_mem'), value, max_lag_bytes, pgraft_kv_get('colour'),
                (SELECT count(*) FROM pg_hba_file_rules WHERE user_name = '{clerk}')
            FROM pgraft.config, pgraft.failover WHERE name = 'lock_timeout'
            """));
        Assert.NotEqual(secret, File.ReadAllText($"{spare.Home}/secret"));
        string saved = File.ReadAllText(
            Directory.GetFiles(spare.Home, "settings.json", SearchOption.AllDirectories).Single());
        Assert.All(
            (string[])[secret.Trim(), "PRIVATE KEY", ":pgraft_replicator:"],
            text => Assert.DoesNotContain(text, saved));

        var (second, third) = (await AddAsync(invitation), await AddAsync(invitation));
        await spare.AwaitHealthyAsync();
        await spare.CrashAsync();
        await Poll.UntilAsync(
            "another server has taken over",
            async () => await second.TrySqlAsync("INSERT INTO t VALUES (4)") == ""
                || await third.TrySqlAsync("INSERT INTO t VALUES (4)") == "",
            TimeSpan.FromSeconds(90));
    }

    [Fact]
    public async Task Two_writers_notice_each_other_and_the_one_that_remains_makes_backups()
    {
        const string Rival = "another cluster writes to the repository";
        var old = (await StartAsync(1, Archives)).Sites[0];
        await old.ExpectAsync(0, "Restorable from", "backup", "setup", "--repo", Repo);
        await old.CrashAsync();
        var spare = await NewUnusedHostAsync();
        await spare.JsonAsync(RestoreOn(spare));
        await spare.AwaitAsync(3, "The last restore on this host has finished", RestoreOn(spare));
        await spare.AwaitAsync(0, "is complete", "backup");

        await old.PgCtlAsync("start");
        await InsertAsync(old, 2);

        foreach (var site in (Site[])[old, spare])
        {
            await AwaitRivalAsync(site, "t");
            await site.AwaitAsync(3, Rival, "backup");
            Assert.Matches($"critical.*{Rival}", (await site.TryRunAsync(["check"])).Output);
        }

        // Ten minutes pass after the rival's end. This cluster stays on the lower timeline.
        await spare.PgCtlAsync("stop");
        string generation = await old.SqlAsync("SELECT pgraft.get_generation()");
        await AwaitRivalAsync(old, "f", () => Command.TryRunAsync(
            "find", $"{Repo}/archive", "-name", "0*", "!", "-name", $"*{generation}*", "-exec",
            "touch", "-c", "-d", "-10 min", "{}", "+"));
        await old.AwaitAsync(0, "is complete", "backup");
        await InsertAsync(old, 3);
        await ArchiveAsync(old);
        Assert.Equal("1 2 3", await RowsOfCopyAsync("--generation", generation));
    }

    [Fact]
    public async Task The_whole_cluster_goes_back_in_time_and_a_wrong_target_costs_nothing()
    {
        var primary = await StartLivedInAsync(3);
        await InsertAsync(primary, 2);
        await primary.SqlAsync(ForbidGrants);
        await primary.SqlAsync("SELECT pg_create_restore_point('before it''s gone')");
        await InsertAsync(primary, 3);
        await primary.SqlAsync("SELECT pgraft_kv_put('colour', 'red')");

        await primary.ExpectAsync(3, "go back only to", "restore", "--to", "2 hours ago");
        await Sites[0].ExpectAsync(3, "not the primary", "restore", "--to", "1s ago");
        Assert.Contains("no backup has the slots lagging;", await primary.ExpectAsync(
            5, "ends before that target", "restore", "--to-point", "misspelt"));
        await Sites[0].ExpectAsync(0, "The backups restore", "backup", "verify");
        await primary.AwaitHealthyAsync();
        await InsertAsync(primary, 4);
        await AwaitPooledRowsAsync("1 2 3 4");
        await primary.SqlAsync("CHECKPOINT");
        string table = await primary.SqlAsync("SELECT pg_relation_filepath('t')");
        byte[] rows = File.ReadAllBytes($"{primary.Data}/{table}");

        var invitation = await primary.JsonAsync("restore", "--to-point", "before it's gone");

        // The page's header says how many rows it has.
        Assert.Equal(rows[12..16], File.ReadAllBytes($"{invitation["old_data"]}/{table}")[12..16]);

        // Node 1 has the tablespace's own directory. The wrong target has left no copy in it.
        Assert.Equal(3, Directory.GetDirectories(
            Directory.GetDirectories($"{Sites[0].Data}/pg_tblspc").Single(), "pgraft.*").Length);
        Assert.Contains("read-only", await Sites[0].TrySqlAsync("INSERT INTO t VALUES (9)"));
        await Sites[0].ExpectAsync(3, "this host was left behind", "token");
        await Sites[0].ExpectAsync(4, "--replace brings it back", "status");
        foreach (var site in Sites.Except([primary]))
        {
            await site.ExpectAsync(0, "has joined", site.Join(invitation));
            Assert.Contains("pg_rewind", File.ReadAllText($"{site.Data}/backup_label.old"));
        }

        await primary.AwaitHealthyAsync();
        string id = await Sites[0].SqlAsync("SHOW pgraft.node_id");
        await primary.AwaitAsync(0, $"Node {id} is the primary", "switchover", "--to", id);
        await InsertAsync(Sites[0], 5);
        await AwaitPooledRowsAsync("1 2 5");
        Assert.Equal("red", await Sites[0].SqlAsync("SELECT pgraft_kv_get('colour')"));

        // The repository follows the new generation.
        await ArchiveAsync(Sites[0]);
        Assert.Equal("1 2 5", await RowsOfCopyAsync());
    }

    [Fact]
    public async Task A_cluster_goes_back_to_a_point_before_its_last_timelines()
    {
        var (sites, _) = await StartAsync(1, Archives);
        var site = sites[0];
        await site.ExpectAsync(0, "Restorable from", "backup", "setup", "--repo", Repo);
        string label = (string)(await site.JsonAsync("backup", "list"))["backups"]![0]!["label"]!;
        await site.SqlAsync("SELECT pg_create_restore_point('early')");
        await InsertAsync(site, 2);
        await site.SqlAsync("SELECT pg_create_restore_point('late')");
        await site.CutAsync("setup.jsonFounding", ["restore", "--to-point", "late"]);
        await site.ExpectAsync(3, "too far for another target", "restore", "--to-point", "early");
        await site.ExpectAsync(3, "too far for another target", "restore", "--to", "1s ago");
        await site.ExpectAsync(0, "this server alone", "restore", "--to-point", "late");
        Assert.Matches(
            $"restored from backup {label}.*point \"late\"",
            await site.ExpectAsync(0, "", "history"));
        await InsertAsync(site, 3);

        // A backup of the new generation may be under way.
        await site.AwaitAsync(
            0, "this server alone", "restore", "--to-point", "early", "--backup", label);

        await InsertAsync(site, 4);
        Assert.Equal("1 4", await RowsAsync(site));
        await ArchiveAsync(site);
        Assert.Equal("1 4", await RowsOfCopyAsync("--backup", label));
    }

    [Fact]
    public async Task A_copy_stops_at_a_time_and_neither_listens_nor_archives()
    {
        var (sites, _) = await StartAsync(1, Archives);
        await sites[0].SqlAsync(
            $"CREATE TABLESPACE gone LOCATION '{await TestRun.NewDirectoryAsync("space")}'");
        await sites[0].ExpectAsync(0, "Restorable from", "backup", "setup", "--repo", Repo);
        await sites[0].SqlAsync("DROP TABLESPACE gone");
        await InsertAsync(sites[0], 2);
        await Poll.UntilAsync(
            "the backup is old enough",
            () => sites[0].SqlAsync("SELECT now() > restorable_from FROM pgraft.backup_plan"),
            answer => answer == "t");
        string time = await sites[0].SqlAsync("SET timezone = 'Asia/Kolkata'; SELECT now()");
        await InsertAsync(sites[0], 3);
        await ArchiveAsync(sites[0]);

        Assert.Equal("1 2", await RowsOfCopyAsync("--to", time));

        Assert.Empty(Directory.GetFiles(Repo, "*.history", SearchOption.AllDirectories));

        // The command is ended when it prints that it checks its running copy.
        var ended = await Command.TryRunAsync(
            "env", sites[0].Variables[0], "sh", "-c",
            "sh -c \"$0\" 2>&1 | { read -r pid; grep -q ^Check && kill $pid && echo ended; cat; }",
            $"echo $$; exec {Site.Program} backup verify -D {sites[0].Data}");
        Assert.StartsWith("ended", ended.Output);
        Assert.DoesNotContain("The backups restore", ended.Output);
        Assert.False(Directory.Exists($"{sites[0].Home}/verify"));
        Assert.Equal("", await sites[0].SqlAsync("SELECT verify_failure FROM pgraft.backup_plan"));
    }

    // Here the configuration lies in the data directory, unlike that of the lived-in cluster.
    // A major upgrade pauses failovers too, so the last state before it may be such a one.
    [Fact]
    public async Task A_state_that_was_saved_during_maintenance_is_restored_without_it()
    {
        var site = (await StartAsync(1, Archives)).Sites[0];
        await site.ExpectAsync(0, "is paused until", "pause", "1h");
        await site.ExpectAsync(0, "Restorable from", "backup", "setup", "--repo", Repo);
        var staging = await NewUnusedHostAsync();

        await staging.JsonAsync(RestoreOn(staging, "--separate"));

        await InsertAsync(staging, 2);
        Assert.Equal("", await staging.SqlAsync("SELECT maintenance_until FROM pgraft.failover"));
    }

    [Fact]
    public async Task A_member_that_has_lost_its_data_directory_is_restored()
    {
        var (sites, _) = await StartAsync(1, Archives);
        await sites[0].ExpectAsync(0, "Restorable from", "backup", "setup", "--repo", Repo);
        await sites[0].CrashAsync();
        Directory.Delete(sites[0].Data, recursive: true);

        await sites[0].ExpectAsync(0, "this server alone", "restore", "--take-over");

        await InsertAsync(sites[0], 2);
        Assert.Equal("1 2", await RowsAsync(sites[0]));
    }

    [Theory]
    [Trait("Category", "long")]
    [InlineData("a new host")]
    [InlineData("the primary")]
    [InlineData("a member that is down")]
    public async Task A_restore_continues_after_a_power_failure_at_each_change(string place)
    {
        HavePowerFailures = true;
        var (sites, _) = await StartAsync(1, Archives);
        var site = sites[0];
        await site.ExpectAsync(0, "Restorable from", "backup", "setup", "--repo", Repo);
        await InsertAsync(site, 2);
        await site.SqlAsync("SELECT pg_create_restore_point('here')");
        await InsertAsync(site, 3);
        await ArchiveAsync(site);
        await (place == "the primary" ? Task.CompletedTask : site.CrashAsync());
        site = place == "a new host" ? await NewUnusedHostAsync() : site;

        int cuts = await site.CutAtEachStepAsync([.. RestoreOn(site), "--to-point", "here"]);

        Assert.InRange(cuts, 10, 500);
        await InsertAsync(site, 4);
        Assert.Equal("1 2 4", await RowsAsync(site));
    }

    private static Task<string> AwaitRivalAsync(
        Site site, string wanted, Func<Task>? before = null) =>
        Poll.UntilAsync(
            $"whether there is a rival is {wanted}",
            async () =>
            {
                await (before?.Invoke() ?? Task.CompletedTask);
                await site.SqlAsync("SELECT pgraft.inspect_host()");
                return await site.SqlAsync("SELECT rival IS NOT NULL FROM pgraft.backup_plan");
            },
            answer => answer == wanted, TimeSpan.FromSeconds(120));

    private async Task<string> RowsOfCopyAsync(params string[] target)
    {
        var host = await NewHostAsync();
        await host.ExpectAsync(
            0, "The copy runs", ["restore", "--copy", "--repo", Repo, .. target]);
        string[] answer = (await Command.RunAsync(
            $"{TestRun.BinDirectory}/psql", "-qAtX", "-h", host.Data, "-p", "5432", "-U",
            TestRun.SuperUser, "-d", "postgres", "-c", """
            SELECT string_agg(i::text, ' ' ORDER BY i), current_setting('archive_mode'),
                current_setting('listen_addresses'), current_setting('shared_preload_libraries'),
                (SELECT count(*) FROM pg_stat_activity WHERE backend_type ~ 'cron|logical'),
                (SELECT count(*) FROM pg_ls_dir('pg_tblspc') link
                WHERE link::oid NOT IN (SELECT oid FROM pg_tablespace)),
                current_setting('max_worker_processes')
            FROM t
            """)).Trim().Split('|', 2);
        Assert.Equal($"off||{Preloaded}|0|0|0", answer[1]);
        return answer[0];
    }
}
