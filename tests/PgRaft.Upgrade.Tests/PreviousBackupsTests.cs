// The previous release sets up a cluster with encrypted backups and a pooler. Its hosts are
// upgraded in turn while a client inserts, its plan leaves the table, and its backup restores.
//
// Threading: one test at a time. Failure: the servers' logs are shown.

using System.Text.Json.Nodes;
using Npgsql;
using PgRaft.Cluster.Tests.Harness;

namespace PgRaft.Upgrade.Tests;

public sealed class PreviousBackupsTests : ServerTest
{
    private const string Passphrase = "made-up-passphrase";
    private const string Plan = """
        SELECT concat_ws('|', repository, every, keep, last_backup_at, restorable_from, failure)
        FROM pgraft.backup_plan
        """;

    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(2);

    private string _root = "";

    [Fact]
    [Trait("Category", "slow")]
    public async Task Backups_and_a_pooler_go_on_through_the_upgrade_and_an_old_backup_restores()
    {
        Assert.SkipWhen(
            Releases.Previous is null,
            "the previous release is not staged: build/stage-previous.sh needs git's history");
        var cluster = await StartAsync();
        var (first, second, third) = (cluster.Servers[1], cluster.Servers[2], cluster.Servers[3]);
        string oldBackup = await SetUpBackupsAsync(first);
        await using var pooler = await TestPooler.CreateAsync();
        pooler.BinDirectory = Releases.Previous!;
        var joined = await pooler.JoinAsync(cluster.Program!.JoinArguments);
        Assert.True(joined.Status == 0, joined.Output);
        await using var load = await InsertLoad.StartAsync(cluster, clients: 1);

        await PreviousReleaseTests.UpgradeAsync(cluster, load, third);
        await RunAsync(third, 3, "only with the extension's version 1.4", "backup");
        await cluster.MakePrimaryAsync(third, Patience);
        await RunAsync(third, 0, "is complete", "backup");
        Assert.True(await third.ScalarAsync<bool>("SELECT pgraft.try_repository() IS NULL"));

        // The hosts of the previous release still need the table.
        var early = await Assert.ThrowsAsync<PostgresException>(
            () => third.ExecuteAsync("ALTER EXTENSION pgraft UPDATE"));
        Assert.Equal(PostgresErrorCodes.FeatureNotSupported, early.SqlState);
        await PreviousReleaseTests.UpgradeAsync(cluster, load, second);
        await PreviousReleaseTests.UpgradeAsync(cluster, load, first);
        await InsertThroughAsync(pooler, 2);
        string saved = await Poll.UntilAsync(
            "the settings are saved", () => SavedDigestAsync(third), digest => digest != "",
            Patience);
        await MigrateAsync(third);
        await Poll.UntilAsync(
            "the repository has a state with the plan", () => SavedDigestAsync(third),
            digest => digest != saved, Patience);
        await InsertThroughAsync(pooler, 3);
        await pooler.KillAsync();
        pooler.BinDirectory = Releases.Now;
        await pooler.RestartAsync();
        await InsertThroughAsync(pooler, 4);
        await RunAsync(first, 0, "is complete", "backup");
        await load.StopAsync();
        Assert.Empty(load.Errors);
        Assert.Empty(await load.LostOnAsync(third));

        await RunAsync(
            third, 0, "this server alone", "restore", "--to-point", "old", "--backup", oldBackup);

        third.FindPostmaster();
        Assert.Equal(["1"], await third.RowsAsync("TABLE marks"));
        Assert.StartsWith(
            $"{_root}/repo|05:00:00|3 days", await third.ScalarAsync<string>(Plan),
            StringComparison.Ordinal);
        Assert.Empty(await third.RowsAsync(
            "SELECT tablename FROM pg_publication_tables WHERE schemaname = 'pgraft'"));
        Assert.True(await third.ScalarAsync<bool>("SELECT pgraft.try_repository() IS NULL"));
    }

    private static Task InsertThroughAsync(TestPooler pooler, int mark) => Poll.UntilAsync(
        "the pooler reaches the primary",
        () => pooler.ScalarAsync<bool>($"INSERT INTO marks VALUES ({mark}) RETURNING true"),
        Patience);

    private static async Task<string> SavedDigestAsync(TestServer primary)
    {
        await primary.ExecuteAsync("SELECT pgraft.inspect_host()");
        string file = $"{primary.MemberDirectory}/pgbackrest/state.digest";
        return File.Exists(file) ? await File.ReadAllTextAsync(file) : "";
    }

    private static async Task MigrateAsync(TestServer primary)
    {
        string before = await primary.ScalarAsync<string>(Plan);

        await primary.ExecuteAsync("""
            LOAD 'auto_explain'; SET auto_explain.log_min_duration = 0;
            SET auto_explain.log_nested_statements = on; SET auto_explain.log_verbose = on;
            ALTER EXTENSION pgraft UPDATE
            """);

        Assert.Equal(before, await primary.ScalarAsync<string>(Plan));
        Assert.Contains("seal-plan", primary.Log(), StringComparison.Ordinal);
        Assert.DoesNotContain(Passphrase, primary.Log(), StringComparison.Ordinal);
        await primary.ExecuteAsync("SET ROLE reader; SELECT keep FROM pgraft.backup_plan");
        await Assert.ThrowsAsync<PostgresException>(
            () => primary.ExecuteAsync("SET ROLE reader; SELECT every FROM pgraft.backup_plan"));
    }

    private async Task<ManagedCluster> StartAsync()
    {
        _root = await TestRun.NewDirectoryAsync("backrest");
        File.Copy(
            ((string[])["", $"{TestRun.Top}/artifacts/tools"])
                .Select(tools => $"{tools}/usr/bin/pgbackrest").First(File.Exists),
            $"{_root}/pgbackrest");
        var cluster = await ManagedCluster.InitAsync(
            configure: server =>
            {
                server.BinDirectory = Releases.Previous!;
                server.Settings["archive_mode"] = "on";
                server.Settings["unix_socket_directories"] = $"'{_root}'";
            },
            prepare: primary => primary.ExecuteAsync($"""
                {TestPooler.CreateUser}; CREATE TABLE marks (i int);
                CREATE ROLE reader; GRANT USAGE ON SCHEMA pgraft TO reader;
                GRANT SELECT (keep) ON pgraft.backup_plan TO reader
                """));
        Keep(cluster.Servers);
        return cluster;
    }

    // Returns the first backup's label. At the restore point, a publication refuses every change of
    // the plan's table.
    private async Task<string> SetUpBackupsAsync(TestServer primary)
    {
        await File.WriteAllTextAsync(
            $"{_root}/options",
            $"repo1-bundle=y\nrepo1-cipher-type=aes-256-cbc\nrepo1-cipher-pass={Passphrase}\n");
        string printed = await RunAsync(
            primary, 0, "backups", "backup", "setup", "--repo", $"{_root}/repo", "--repo-options",
            $"{_root}/options", "--every", "5h", "--keep", "3d", "--json");
        await primary.ExecuteAsync(
            "INSERT INTO marks VALUES (1); CREATE PUBLICATION everything FOR ALL TABLES");
        await primary.ExecuteAsync("SELECT pg_create_restore_point('old')");
        await primary.ExecuteAsync("DROP PUBLICATION everything");
        return (string)JsonNode.Parse(printed.Split('\n')[0])!["backups"]![0]!["label"]!;
    }

    private async Task<string> RunAsync(
        TestServer server, int status, string text, params string[] arguments)
    {
        var result = await Command.TryRunAsServerUserAsync(
            "env",
            [
                $"PATH={_root}:{Environment.GetEnvironmentVariable("PATH")}",
                $"PGUSER={TestRun.SuperUser}", $"{server.BinDirectory}/pgraft", .. arguments, "-D",
                server.DataDirectory,
            ]);
        Assert.True(
            result.Status == status && result.Output.Contains(text, StringComparison.Ordinal),
            $"{arguments[0]} has ended with {result.Status}: {result.Output}");
        return result.Output;
    }
}
