// A second cluster from the backups of one that keeps running.
namespace PgRaft.Cli.Tests;

[Trait("Category", "slow")]
public sealed class SeparateClusterTests : LivedInTest
{
    private const string Commands = """
        SELECT string_agg(setting, '') FROM pg_settings
        WHERE name ~ '^(archive_|restore_|pgraft.).*command$'
        """;

    [Fact]
    public async Task A_separate_cluster_does_nothing_in_the_name_of_production()
    {
        var production = await StartProductionAsync();
        var staging = await NewUnusedHostAsync();
        string[] restore = [.. RestoreOn(staging, "--separate"), "--name", "staging"];
        await production.AwaitAsync(3, "take the place of a member", "restore", "--separate");

        await staging.CutAsync("setup.jsonFounding", restore);
        await staging.ExpectAsync(3, "too far to change that", RestoreOn(staging));
        await staging.ExpectAsync(0, "these subscriptions are off: feed", restore);

        await InsertAsync(production, 2);
        await ArchiveAsync(production);
        var joined = await AddAsync(await staging.JsonAsync("token"));
        await InsertAsync(staging, 7);
        await ArchiveAsync(staging);
        Assert.Equal("1 7", await RowsAsync(staging));
        foreach (var site in (Site[])[staging, joined])
        {
            Assert.Equal("true # pgraft backup end", await site.SqlAsync(Commands));
            Assert.Equal("staging|f||0|0|0", await site.SqlAsync("""
                SELECT current_setting('pgraft.cluster_id'), subenabled, subslotname,
                    coalesce(current_setting('cron.max_running_jobs', true), '0'),
                    (SELECT count(*) FROM pgraft.backup_plan), (SELECT count(*) FROM pgraft.poolers)
                FROM pg_subscription
                """));
        }

        Assert.Empty(
            Directory.GetFiles(staging.Home, "pgbackrest.conf", SearchOption.AllDirectories));
        File.CreateSymbolicLink($"{Repo} again", Repo);
        await staging.ExpectAsync(
            3, "belongs to another cluster", "backup", "setup", "--repo", $"{Repo} again");
        await staging.ExpectAsync(0, "Restorable from", "backup", "setup", "--repo", $"{Repo}2");
        RequireOneTimeline(Repo);
        RequireOneTimeline($"{production.Root}/own");
    }

    [Fact]
    public async Task A_rehearsal_behind_a_firewall_leaves_the_repository_to_production()
    {
        var (network, reason) = await HostNetwork.TryCreateAsync(1);
        Assert.SkipWhen(network is null, reason);
        Owned.Push(network);
        var production = (await StartAsync(1, "archive_mode = on\n")).Sites[0];
        await production.ExpectAsync(0, "Restorable from", "backup", "setup", "--repo", Repo);
        var apart = await NewSiteAsync(network.PlaceOf(1));
        await apart.CreateDatabaseAsync(mark: null, isLikeDebian: true);
        apart.Variables = production.Variables;

        var result = await apart.JsonAsync(
            [.. RestoreOn(apart, "--yes"), "--address", apart.Address, "--allow", apart.Address]);

        Assert.True((bool)result["is_separate"]!);
        await InsertAsync(apart, 7);
        await ArchiveAsync(apart);
        RequireOneTimeline(Repo);
    }

    private static void RequireOneTimeline(string archive) => Assert.Single(
        Directory.GetFiles(archive, "0000000*", SearchOption.AllDirectories)
            .Select(path => Path.GetFileName(path)[..8]).Distinct());

    // Its subscription names a socket in its own directory, at which nothing listens.
    private async Task<Site> StartProductionAsync()
    {
        var site = await NewLivedInServerAsync();
        await Command.TryRunAsServerUserAsync("mkdir", $"{site.Root}/own");
        await site.SqlAsync($"ALTER SYSTEM SET archive_command = 'touch {site.Root}/own/%f'");
        await site.JsonAsync(site.Init);
        await site.ExpectAsync(0, "", "config", "set", "pgraft.role_change_command=true moved");
        await site.SqlAsync($"""
            CREATE SUBSCRIPTION feed CONNECTION 'host={site.Root}/own' PUBLICATION everything
                WITH (connect = false);
            ALTER SUBSCRIPTION feed ENABLE;
            CREATE ROLE pgraft_pooler_0000abcd LOGIN IN ROLE pgraft_join;
            COMMENT ON ROLE pgraft_pooler_0000abcd IS '127.0.0.1:{Ports.Next()} session'
            """);
        await site.ExpectAsync(0, "Restorable from", "backup", "setup", "--repo", Repo);
        Assert.Equal("1", await site.SqlAsync("SELECT count(*) FROM pgraft.poolers"));
        return site;
    }
}
