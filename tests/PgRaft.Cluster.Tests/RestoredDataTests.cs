// PostgreSQL's data of a managed server is replaced by a backup, in the ways in which people do it.
// None of them may lose a commit, or leave the server out.
using PgRaft.Cluster.Tests.Harness;

namespace PgRaft.Cluster.Tests;

public sealed class RestoredDataTests : ServerTest
{
    private string _backup = "";

    // The member remembers what it was, and its data is another server's.
    [Theory]
    [InlineData("-R")]
    [InlineData("--no-manifest")]
    public async Task A_standby_whose_data_is_copied_from_the_primary_follows_it(string option)
    {
        var cluster = await ManagedAsync();
        await BackUpAsync(cluster.Servers[1], option);
        await cluster.Servers[1].ExecuteAsync("INSERT INTO probe VALUES (7)");

        await cluster.Servers[2].StopAsync();
        await RestoreAsync(cluster.Servers[2]);

        await cluster.FollowedAsync(cluster.Servers[1], TimeSpan.FromSeconds(60));
        Assert.True(await cluster.Servers[2].ScalarAsync<bool>(
            "SELECT pg_is_in_recovery() AND EXISTS (SELECT FROM probe WHERE i = 7)"));
    }

    [Fact]
    public async Task A_former_primary_that_was_restored_follows_the_next_one()
    {
        var cluster = await ManagedAsync();
        await BackUpAsync(cluster.Servers[1]);
        await using var load = await InsertLoad.StartAsync(cluster);

        await cluster.Servers[1].StopAsync();
        await RestoreAsync(cluster.Servers[1]);
        await load.GoesOnAsync();

        var primary = await cluster.PrimaryAsync();
        Assert.NotEqual(cluster.Servers[1], primary);
        await cluster.FollowedAsync(primary, TimeSpan.FromSeconds(60));
        Assert.Empty(await load.LostOnAsync(primary));
        await InsertLoad.HasRowsOfAsync(cluster.Servers[1], primary);
    }

    // All others are down, so it is still the last primary.
    [Fact]
    public async Task A_primary_that_was_restored_gives_way_to_a_standby_that_has_more()
    {
        var cluster = await ManagedAsync();
        await BackUpAsync(cluster.Servers[1]);
        await using var load = await InsertLoad.StartAsync(cluster);
        await Task.WhenAll(cluster.Servers.Servers.Select(s => s.KillAsync()));

        await RestoreAsync(cluster.Servers[1]);
        await cluster.Servers[2].StartAsync();
        await cluster.Servers[3].StartAsync();
        await load.GoesOnAsync();

        var primary = await cluster.PrimaryAsync();
        Assert.NotEqual(cluster.Servers[1], primary);
        Assert.Empty(await load.LostOnAsync(primary));
        await cluster.FollowedAsync(primary, TimeSpan.FromSeconds(60));
    }

    // Only nodes 1 and 3 had the commit, and node 1 has forgotten it.
    [Fact]
    [Trait("Category", "slow")]
    public async Task A_restored_primary_waits_for_the_standby_that_has_its_last_commit()
    {
        var cluster = await ManagedAsync();
        var servers = cluster.Servers;
        await BackUpAsync(servers[1]);
        await servers[2].KillAsync();
        await servers[1].ExecuteAsync("INSERT INTO probe VALUES (7)");
        await Task.WhenAll(servers[1].KillAsync(), servers[3].KillAsync());

        await RestoreAsync(servers[1]);
        await servers[2].StartAsync();
        var waited = System.Diagnostics.Stopwatch.StartNew();
        await Poll.UntilAsync(
            "a failover, or the time for one",
            async () => waited.Elapsed.TotalSeconds > 10 || await servers[2].ScalarAsync<bool>(
                "SELECT epoch > 1 AND phase = 'running' FROM pgraft.failover"));
        await servers[3].TryStartAsync();

        var primary = await cluster.PrimaryAsync();
        Assert.Equal(1, await primary.ScalarAsync<long>("SELECT count(*) FROM probe WHERE i = 7"));
        await cluster.FollowedAsync(primary, TimeSpan.FromSeconds(60));
        string mark = Path.Combine(servers[1].DirectoryBeside, "restored");
        await Poll.UntilAsync("node 1 counts again", () => Task.FromResult(!File.Exists(mark)));
    }

    [Fact]
    public async Task A_standby_that_is_started_without_its_signal_file_stays_one()
    {
        var cluster = await ManagedAsync();
        var standby = cluster.Servers[3];
        await standby.StopAsync();
        File.Delete(Path.Combine(standby.DataDirectory, "standby.signal"));

        await standby.StartAsync();

        await standby.WaitForLogAsync("pgraft: starting this server as a standby");
        await cluster.FollowedAsync(cluster.Servers[1]);
    }

    private async Task<ManagedCluster> ManagedAsync()
    {
        var cluster = await ManagedCluster.StartAsync();
        Keep(cluster.Servers);
        return cluster;
    }

    private async Task BackUpAsync(TestServer server, string option = "--no-manifest")
    {
        _backup = Path.Combine(await TestRun.NewDirectoryAsync("backup"), "base");
        await Command.RunPostgresAsync(
            "pg_basebackup", "-d", Standby.ConnectionTo(server), "-D", _backup, "-c", "fast",
            option);
    }

    private async Task RestoreAsync(TestServer server)
    {
        await Command.RunAsync("rm", "-r", server.DataDirectory);
        await Command.RunAsync("cp", "-a", _backup, server.DataDirectory);
        await server.StartAsync();
    }
}
