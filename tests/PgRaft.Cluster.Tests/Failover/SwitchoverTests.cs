// The planned change of the primary, and the Raft leader's going away, which changes nothing about
// the database.
using System.Text.RegularExpressions;
using PgRaft.Cluster.Tests.Harness;
using PgRaft.Cluster.Tests.Support;

namespace PgRaft.Cluster.Tests;

public sealed class SwitchoverTests : ServerTest
{
    private static readonly TimeSpan SettleLimit = TimeSpan.FromMinutes(1);

    [Fact]
    public async Task A_switchover_loses_nothing_and_takes_less_than_a_second()
    {
        var cluster = await ClusterAsync();
        await using var load = await InsertLoad.StartAsync(cluster);
        foreach (int target in new[] { 2, 3, 1 })
        {
            // From a session that goes on.
            Assert.True(await cluster.Servers[target].ScalarAsync<bool>(
                "SELECT pgraft_switchover($1)", target));
            await load.GoesOnAsync();
            Assert.Same(cluster.Servers[target], await cluster.PrimaryAsync());
            await cluster.FollowedAsync(cluster.Servers[target]);
        }

        await load.StopAsync();
        Assert.Empty(load.Errors);
        Assert.Empty(load.ErrorStates.Except(["57P01"]));
        Assert.Empty(await load.LostOnAsync(cluster.Servers[1]));
        await InsertLoad.HaveRowsOfAsync(cluster.Servers.Servers, cluster.Servers[1]);
    }

    [Fact]
    public async Task A_raft_leader_that_is_not_the_primary_goes_without_a_change_of_roles()
    {
        var cluster = await ClusterAsync();
        var leader = await cluster.Servers.LeaderAsync();
        if (leader == cluster.Servers[1])
        {
            await leader.ExecuteAsync("SELECT pgraft_transfer_leadership(2)");
            leader = cluster.Servers[2];
        }

        await using var load = await InsertLoad.StartAsync(cluster);
        await leader.KillAsync();
        await cluster.Servers.LeaderAsync();
        await load.GoesOnAsync(200);

        await load.StopAsync();
        Assert.Empty(load.Errors);
        Assert.Same(cluster.Servers[1], await cluster.PrimaryAsync());

        // The primary may win the election and hand over just now, to a leader without its report.
        Assert.Equal(1, await Poll.UntilAsync(
            "the leader knows the primary's timeline",
            () => cluster.Servers[1].ScalarAsync<int?>(
                "SELECT timeline FROM pgraft.cluster WHERE role = 'primary'"),
            timeline => timeline is not null));
    }

    [Fact]
    [Trait("Category", "slow")]
    public async Task A_raft_leader_that_is_not_the_primary_freezes_without_a_change_of_roles()
    {
        const string Roles = "SELECT epoch, phase, primary_id FROM pgraft.failover";
        var cluster = await ClusterAsync();
        var (primary, leader) = (cluster.Servers[1], cluster.Servers[2]);
        await using var load = await InsertLoad.StartAsync(cluster);
        await cluster.MakeLeaderAsync(leader);
        var before = await primary.RowsAsync(Roles);

        await using (await Freezer.ServerAsync(leader))
        {
            await Poll.UntilAsync(
                "the next leader has given up the frozen standby",
                () => primary.ScalarAsync<string>("SHOW synchronous_standby_names"),
                names => !names.Contains("pgraft_2", StringComparison.Ordinal), SettleLimit);
            await load.GoesOnAsync();
        }

        Assert.Same(primary, await cluster.SettledAsync(SettleLimit));
        Assert.Equal(before, await primary.RowsAsync(Roles));
        Assert.Empty(load.Errors);
    }

    [Fact]
    [Trait("Category", "slow")]
    public Task In_a_switchover_raft_leadership_moves_before_the_old_primarys_worker_ends() =>
        WorkerHandsOverAsync(
            (_, standby) => standby.ScalarAsync<bool>(
                "SELECT pgraft_switchover($1)", standby.NodeId),
            _ => Task.CompletedTask);

    [Fact]
    [Trait("Category", "slow")]
    public Task The_worker_of_a_killed_postmaster_hands_over_raft_leadership_and_ends() =>
        WorkerHandsOverAsync(
            (primary, _) =>
            {
                ServerProcesses.Kill(primary.Postmaster);
                return Task.CompletedTask;
            },
            async old =>
            {
                await old.KillAsync();
                await Poll.UntilAsync(
                    "the server starts", old.TryStartAsync, result => result.Status == 0);
            });

    // The worker itself logs that another member has taken over, so that was before its end. It
    // waits only so long, which a busy machine can exceed: then the next primary is tried.
    private async Task WorkerHandsOverAsync(
        Func<TestServer, TestServer, Task> end, Func<TestServer, Task> bringBack)
    {
        var cluster = await ClusterAsync();
        for (int tries = 1; tries <= 3; tries++)
        {
            var primary = await cluster.SettledAsync(SettleLimit);
            await cluster.MakeLeaderAsync(primary);
            int worker = primary.WorkerPid;
            int logEnd = primary.Log().Length;

            await end(primary, cluster.Servers.Servers.First(s => s != primary));

            await Poll.UntilAsync("the worker has ended", () => ServerProcesses.HasEnded(worker));
            string log = primary.Log()[logEnd..];
            if (Regex.IsMatch(log, $@"\[{worker}\].* has taken over leadership"))
            {
                return;
            }

            Note($"no handover in try {tries}:\n{log}");
            await bringBack(primary);
        }

        Assert.Fail("Each worker ended without handing over Raft leadership.");
    }

    private async Task<ManagedCluster> ClusterAsync()
    {
        var cluster = await ManagedCluster.StartAsync();
        Keep(cluster.Servers);
        return cluster;
    }
}
