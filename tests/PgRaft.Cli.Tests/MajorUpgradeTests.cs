// pgraft upgrade on real servers of two major versions; see NewMajor.cs. CI runs the first test.
using System.Text.Json.Nodes;

namespace PgRaft.Cli.Tests;

public sealed class MajorUpgradeTests : PoolerTest
{
    private const string Rows = "SELECT string_agg(i::text, ' ' ORDER BY i) FROM t WHERE i > 0";

    [Fact(Explicit = true)]
    public async Task A_cluster_is_upgraded_and_the_clients_of_a_pooler_see_no_error()
    {
        var (first, second) = (await NewHostAsync(), await NewHostAsync());
        var third = await NewHostAsync();
        await StartAsync(first, second, third);
        await first.SqlAsync("""
            SELECT pgraft_kv_put('colour', 'green');
            CREATE UNLOGGED TABLE scratch AS SELECT 5 AS i;
            ALTER DATABASE template1 SET default_transaction_read_only = on
            """);
        await first.ExpectAsync(0, "", "config", "set", "lock_timeout=77s");

        // A newer minor release can give columns an option that the new version does not know yet.
        await first.SqlAsync("UPDATE pg_attribute SET attoptions = NULL WHERE attrelid >= 16384");

        // The standby's server runs without this password, so its trial must get it lent.
        await first.SqlAsync($"ALTER ROLE CURRENT_USER PASSWORD '{Site.Password}'");
        await first.ExpectAsync(0, "", "hba", "add", "--before=1", "local all all scram-sha-256");
        first.Variables = [.. first.Variables, $"PGPASSWORD={Site.Password}"];
        second.Variables = [.. second.Variables, $"PGPASSWORD={Site.Password}"];
        third.Variables = second.Variables;
        var load = new PooledLoad(2, await JoinPoolerAsync(Join));
        JsonNode invitation;
        await using (load)
        {
            await load.GoesOnAsync();
            invitation = await first.JsonAsync(NewMajor.Upgrade);
            await load.GoesOnAsync();
        }

        Assert.Empty(load.Errors);
        Assert.Equal($"{load.Commits}|5|green|77s|00:00:07|1|t", await first.SqlAsync("""
            SELECT (SELECT count(*) FROM t WHERE i < 0), (TABLE scratch), pgraft_kv_get('colour'),
                (SELECT value FROM pgraft.config WHERE name = 'lock_timeout'), failover_after,
                (SELECT count(*) FROM pg_stats WHERE tablename = 't'),
                EXISTS (SELECT FROM pgraft.failover_history WHERE cause ~ 'is upgraded')
            FROM pgraft.failover
            """));
        Assert.InRange((int)invitation["estimated_pause_seconds"]!, 4, 1200);
        await third.ExpectAsync(0, "tables and indexes", NewMajor.Follow(invitation));
        await Poll.UntilAsync(
            "the standby that has linked its files has all rows",
            () => third.SqlAsync("SELECT count(*) FROM t WHERE i < 0"),
            count => count == $"{load.Commits}");
        string table = await third.SqlAsync("SELECT pg_relation_filepath('t')");
        Assert.True(Host.Files.IsSameFile($"{third.Data}/{table}", $"{third.OldData[0]}/{table}"));
        await second.ExpectAsync(0, "has joined", NewMajor.Follow(invitation));
        Assert.Equal(NewMajor.Version, await NewMajor.RunningOn(second));
        Assert.Equal(
            $"{load.Commits}", await second.SqlAsync("SELECT count(*) FROM t WHERE i < 0"));
        TestContext.Current.TestOutputHelper?.WriteLine($"pause: {invitation["pause_seconds"]} s");
    }

    [Fact(Explicit = true)]
    [Trait("Category", "long")]
    public async Task The_cluster_goes_back_from_a_standby_and_is_upgraded_again_for_good()
    {
        Site[] sites = [await NewHostAsync(), await NewHostAsync(), await NewHostAsync()];
        await StartAsync(sites);
        string old = await NewMajor.RunningOn(sites[0]);
        await sites[0].SqlAsync("INSERT INTO t VALUES (2)");
        var invitation = await sites[0].JsonAsync(NewMajor.Upgrade);
        await sites[0].SqlAsync("INSERT INTO t VALUES (3)");
        await sites[1].ExpectAsync(0, "has joined", NewMajor.Follow(invitation));
        await sites[0].ExpectAsync(3, "shares its files", "upgrade", "--back");
        await sites[2].ExpectAsync(3, "the upgraded cluster still runs", "upgrade", "--back");
        await sites[1].ExpectAsync(3, "keeps a way back", "upgrade", "--to", "99");
        long term = long.Parse(await sites[0].SqlAsync("SELECT pgraft_get_term()"), null);

        // The server ends the session that first tries to remove a node.
        string ended = $"{sites[1].Data}.ended";
        await sites[0].SqlAsync($"""
            ALTER FUNCTION pgraft_remove_node RENAME TO remove_node;
            CREATE FUNCTION pgraft_remove_node(integer) RETURNS boolean LANGUAGE plpgsql AS $$ BEGIN
                IF pg_stat_file('{ended}', true) IS NULL THEN
                    COPY (SELECT) TO '{ended}';
                    PERFORM pg_terminate_backend(pg_backend_pid());
                END IF;
                RETURN public.remove_node($1);
            END $$
            """);

        invitation = await sites[1].JsonAsync("upgrade", "--back");

        Assert.True(File.Exists(ended));
        Assert.Equal("t", await sites[1].SqlAsync($"SELECT pgraft_get_term() > {term}"));
        Assert.True(Directory.Exists($"{invitation["old_data"]}/base"));
        await FollowAsync(invitation, sites[0], sites[2]);
        await sites[1].SqlAsync("INSERT INTO t VALUES (4)");
        Assert.Equal(old, await NewMajor.RunningOn(sites[0]));
        Assert.Equal("1 2 4", await sites[1].SqlAsync(Rows));

        await FollowAsync(await sites[1].JsonAsync(NewMajor.Upgrade), sites[0], sites[2]);
        foreach (var site in sites)
        {
            Assert.False(Directory.Exists(
                (string)(await site.JsonAsync("upgrade", "--finish"))["deleted"]!));
        }

        await sites[2].ExpectAsync(3, "keeps no way back", "upgrade", "--back");
        await sites[1].CrashAsync();
        await Poll.UntilAsync(
            "another server has taken over, with all rows",
            async () => await sites[0].TrySqlAsync($"{Rows} AND NOT pg_is_in_recovery()")
                + await sites[2].TrySqlAsync($"{Rows} AND NOT pg_is_in_recovery()"),
            rows => rows == "1 2 4", TimeSpan.FromSeconds(90));
    }

    [Fact(Explicit = true)]
    [Trait("Category", "long")]
    public async Task What_cannot_work_is_refused_and_a_failure_of_pg_upgrade_is_taken_back()
    {
        var (first, second) = (await NewHostAsync(), await NewHostAsync());
        var unfit = await NewSiteAsync();
        await StartAsync(first, second, unfit);
        string[] check = [.. NewMajor.Upgrade, "--check"];
        await second.ExpectAsync(3, "not the primary", check);
        await first.ExpectAsync(3, "already", "upgrade", "--to", "13");
        await first.ExpectAsync(3, $"node 3 at 127.0.0.1:{unfit.Port}: the database needs", check);
        await unfit.ExpectAsync(0, "removed", "remove", "--here");
        if (int.Parse(NewMajor.Version, null) >= 19)
        {
            await first.ExpectAsync(
                0, "", "hba", "add", "--before=1",
                "host a b 127.0.0.9/32 radius radiusservers=127.0.0.1 radiussecrets=made-up");
            await first.ExpectAsync(3, "a login rule uses RADIUS", check);
            await first.ExpectAsync(0, "", "hba", "remove", "1");
        }

        await first.SqlAsync("CREATE TABLE odd (f regproc)");
        await first.ExpectAsync(3, "public.odd.f", check);
        await first.SqlAsync("DROP TABLE odd; SELECT pg_create_physical_replication_slot('mine')");
        await first.ExpectAsync(0, "", "config", "set", "mode=strict");
        await first.ExpectAsync(3, "--stay-strict", check);

        // Only the restore of the schema finds that the new version lacks this column.
        var (column, view) = await NewMajor.RunningOn(first) == "18"
            ? ("sync_error_count", "pg_stat_subscription_stats")
            : ("wal_write", "pg_stat_wal");
        await first.SqlAsync($"CREATE VIEW stale AS SELECT {column} FROM {view}");
        string[] strict = [.. NewMajor.Upgrade, "--stay-strict"];
        await first.ExpectAsync(3, column, [.. strict, "--check"]);
        await first.SqlAsync("DROP VIEW stale");

        // The same view is made after the check, so pg_upgrade itself fails.
        var failing = first.ExpectAsync(1, column, strict);
        await Poll.UntilAsync(
            "the upgrade begins", () => File.Exists($"{first.Home}/upgrade/setup.json"),
            TimeSpan.FromMinutes(3));
        await first.SqlAsync($"CREATE VIEW stale AS SELECT {column} FROM {view}");
        Assert.Contains("does not keep the slots mine", await failing);

        await first.SqlAsync("INSERT INTO t VALUES (2); DROP VIEW stale");
        Assert.Equal("2", await first.SqlAsync("SELECT count(*) FROM pgraft.nodes"));
        var invitation = await first.JsonAsync(strict);
        Assert.Equal("f", await first.SqlAsync("SELECT takes_writes FROM pgraft.database"));
        await second.ExpectAsync(0, "has joined", NewMajor.Follow(invitation));
        await first.SqlAsync("INSERT INTO t VALUES (3)");
        Assert.Equal("1 2 3", await first.SqlAsync(Rows));
    }

    [Fact(Explicit = true)]
    [Trait("Category", "long")]
    public async Task A_standby_that_has_not_followed_is_the_way_back_and_a_witness_follows()
    {
        var (first, second) = (await NewHostAsync(), await NewHostAsync());
        var witness = await NewSiteAsync();
        string[] join = [.. witness.Join(await StartAsync(first, second)), "--witness"];
        await witness.ExpectAsync(0, "has joined", join);
        await first.SqlAsync("INSERT INTO t VALUES (2)");
        await first.ExpectAsync(0, "on this server alone", NewMajor.Upgrade);
        await first.SqlAsync("INSERT INTO t VALUES (3)");
        await first.CrashAsync();

        await FollowAsync(await second.JsonAsync("upgrade", "--back"), first, witness);

        Assert.Equal("1 2", await first.SqlAsync(Rows));
    }

    [Theory(Explicit = true)]
    [Trait("Category", "long")]
    [InlineData("Retiring")]
    [InlineData("Inviting")]
    public async Task An_upgrade_that_was_cut_gives_way_to_a_standby_that_has_gone_back(string step)
    {
        var (first, second) = (await NewHostAsync(), await NewHostAsync());
        await StartAsync(first, second);
        await first.CutAsync($"setup.json{step}", NewMajor.Upgrade);
        await (step == "Inviting" ? first.CrashAsync() : Task.CompletedTask);
        var invitation = await second.JsonAsync("upgrade", "--back");
        await second.SqlAsync("INSERT INTO t VALUES (2)");

        await first.ExpectAsync(3, "would be a second primary", NewMajor.Upgrade);

        await first.ExpectAsync(0, "Node 1 has joined", NewMajor.Follow(invitation));
        Assert.Equal("1 2", await first.SqlAsync(Rows));
    }

    [Fact(Explicit = true)]
    [Trait("Category", "long")]
    public async Task Each_command_continues_after_a_power_failure_at_each_change()
    {
        HavePowerFailures = true;
        var (first, second) = (await NewHostAsync(), await NewHostAsync());
        await StartAsync(first, second);

        Assert.InRange(await first.CutAtEachStepAsync(NewMajor.Upgrade), 10, 500);
        await first.SqlAsync("INSERT INTO t VALUES (2)");
        await second.CutAtEachStepAsync(NewMajor.Follow(await first.JsonAsync(NewMajor.Upgrade)));
        Assert.Equal("1 2", await second.SqlAsync(Rows));
        await second.CutAtEachStepAsync("upgrade", "--back");
        await first.CutAtEachStepAsync(NewMajor.Follow(await second.JsonAsync("token")));

        Assert.Equal("1", await first.SqlAsync(Rows));
        Assert.NotEqual(NewMajor.Version, await NewMajor.RunningOn(first));
    }

    private static async Task FollowAsync(JsonNode invitation, params Site[] sites)
    {
        foreach (var site in sites)
        {
            await site.ExpectAsync(0, "has joined", NewMajor.Follow(invitation));
        }

        await sites[0].AwaitHealthyAsync();
    }

    private async Task<Site> NewHostAsync() => NewMajor.InstallOn(await NewSiteAsync());

    private async Task<JsonNode> StartAsync(params Site[] sites)
    {
        var invitation = await NewClusterOfAsync(sites, isNew: true);
        await sites[0].SqlAsync("SELECT pgraft_configure_failover(failover_after => '7 s')");
        return invitation;
    }
}
