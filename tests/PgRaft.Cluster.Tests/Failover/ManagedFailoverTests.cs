// A database whose primary fails: another server takes writes, nothing that was acknowledged is
// lost, and the old primary comes back as a standby.
using PgRaft.Cluster.Tests.Harness;
using PgRaft.Cluster.Tests.Support;

namespace PgRaft.Cluster.Tests;

public sealed class ManagedFailoverTests : ServerTest
{
    [Fact]
    public async Task A_killed_primary_is_replaced_and_comes_back_as_a_standby()
    {
        var cluster = await ClusterAsync();
        await using var load = await InsertLoad.StartAsync(cluster);
        var old = cluster.Servers[1];

        await old.KillAsync();
        await load.GoesOnAsync();

        await CheckAsync(cluster, load);
        await old.StartAsync();
        await cluster.FollowedAsync(await cluster.PrimaryAsync());
        Assert.Empty(await load.LostOnAsync(old));
    }

    [Fact]
    [Trait("Category", "slow")]
    [Trait("Category", "versions")]
    public async Task A_failover_in_strict_loses_nothing_and_all_follow_the_new_primary()
    {
        var cluster = await ClusterAsync();
        var old = cluster.Servers[1];
        await old.ExecuteAsync("SELECT pgraft_configure_failover('strict')");
        await using var load = await InsertLoad.StartAsync(cluster);

        await old.KillAsync();

        var primary = await cluster.SettledAsync(TimeSpan.FromMinutes(1));
        await load.GoesOnAsync();
        await load.StopAsync();
        Assert.Equal(["strict"], await primary.RowsAsync("SELECT mode FROM pgraft.failover"));
        Assert.Empty(load.Errors);
        Assert.Empty(load.StaleReads);
        Assert.Empty(await load.LostOnAsync(primary));
        await old.StartAsync();
        await InsertLoad.HaveRowsOfAsync(
            cluster.Servers.Servers, await cluster.SettledAsync(TimeSpan.FromMinutes(1)));
    }

    // Its worker tells the others at once, and is gone when a new postmaster is started.
    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    public async Task A_server_whose_postmaster_was_killed_is_replaced_without_waiting(int leaderId)
    {
        var cluster = await ClusterAsync();
        await NeverTimeOutAsync(cluster, leaderId);
        await using var load = await InsertLoad.StartAsync(cluster);
        var old = cluster.Servers[1];
        int worker = old.WorkerPid;

        ServerProcesses.Kill(old.Postmaster);
        await load.GoesOnAsync();

        await CheckAsync(cluster, load);
        await Poll.UntilAsync("the worker has ended", () => !ServerProcesses.Exists(worker));
        await old.KillAsync();
        await old.StartAsync();
        await cluster.FollowedAsync(await cluster.PrimaryAsync());
    }

    [Fact]
    public async Task A_stopped_primary_hands_over_first()
    {
        var cluster = await ClusterAsync();
        await NeverTimeOutAsync(cluster, leaderId: 1);
        await using var load = await InsertLoad.StartAsync(cluster);

        await cluster.Servers[1].StopAsync();
        await load.GoesOnAsync();

        await CheckAsync(cluster, load);
        await cluster.Servers[1].StartAsync();
        await cluster.FollowedAsync(await cluster.PrimaryAsync());
    }

    // On a busy machine its checkpoint may come too late for the standbys.
    [Fact]
    [Trait("Category", "slow")]
    [Trait("Category", "versions")]
    public async Task A_stopped_primary_whose_checkpoint_the_successor_has_needs_no_rewind()
    {
        var cluster = await ClusterAsync();
        var old = cluster.Servers[1];

        await old.StopAsync();
        var next = await cluster.PrimaryAsync();
        string control = await Command.RunPostgresAsync("pg_controldata", old.DataDirectory);
        string checkpoint = control.Split("Latest checkpoint location:")[1].Split('\n')[0].Trim();
        bool hasCheckpoint = await next.ScalarAsync<bool>(
            "SELECT pg_last_wal_replay_lsn() > $1::pg_lsn", checkpoint);
        await old.StartAsync();

        await cluster.FollowedAsync(next);
        Note($"the successor has the shutdown checkpoint: {hasCheckpoint}");
        Assert.Contains("starting this server as a standby", old.Log(), StringComparison.Ordinal);
        Assert.NotEqual(hasCheckpoint, old.Log().Contains("(rewind)", StringComparison.Ordinal));
    }

    [Fact]
    public async Task A_frozen_primary_is_replaced_and_joins_when_it_thaws()
    {
        var cluster = await ClusterAsync();
        await using var load = await InsertLoad.StartAsync(cluster);

        await using (await Freezer.ServerAsync(cluster.Servers[1]))
        {
            await load.GoesOnAsync();
        }

        await cluster.FollowedAsync(await cluster.PrimaryAsync());
        await CheckAsync(cluster, load);
    }

    [Fact]
    public async Task A_server_that_was_promoted_by_hand_takes_no_writes_and_joins_again()
    {
        var cluster = await ClusterAsync();
        await using var load = await InsertLoad.StartAsync(cluster);

        await cluster.Servers[2].ExecuteAsync("SELECT pg_promote(wait => false)");

        await cluster.Servers[2].WaitForLogAsync("this server becomes a standby");
        await cluster.FollowedAsync(cluster.Servers[1]);
        await load.StopAsync();
        Assert.Empty(load.Errors);
        Assert.Empty(await load.LostOnAsync(cluster.Servers[2]));
    }

    private async Task<ManagedCluster> ClusterAsync()
    {
        var cluster = await ManagedCluster.StartAsync();
        Keep(cluster.Servers);
        return cluster;
    }

    private static async Task CheckAsync(ManagedCluster cluster, InsertLoad load)
    {
        await load.StopAsync();
        Assert.Empty(load.Errors);
        Assert.Empty(await load.LostOnAsync(await cluster.PrimaryAsync()));
    }

    // Only what the primary says can end its epoch. A worker that ends has little time to say it,
    // which an election could use up. So the primary first hands Raft's leadership away, as it does
    // unasked; an operator's choice of the leader then stays.
    private static async Task NeverTimeOutAsync(ManagedCluster cluster, int leaderId)
    {
        await cluster.Servers[1].ExecuteAsync(
            "SELECT pgraft_configure_failover(failover_after => '10 min')");
        await Poll.UntilAsync(
            "a standby leads",
            async () => await cluster.Servers.LeaderAsync() != cluster.Servers[1]);
        await Handover.UntilAsync(cluster.Servers, cluster.Servers[leaderId]);
    }
}
