// Who becomes the primary, with the real members, log and decisions, and PostgreSQL played.
using PgRaft.Core.Failover;
using PgRaft.Server.Protocol;
using PgRaft.Server.Tests.Cluster;
using PgRaft.Server.Tests.Fakes;

using Xunit;

namespace PgRaft.Server.Tests.Database;

public sealed class FailoverTests
{
    // The member that is away has not said to this leader what it can read.
    [Fact]
    public async Task The_primary_is_replaced_by_members_that_started_without_it()
    {
        var servers = new FakeServers();
        await using var cluster = await StartAsync(servers);
        foreach (int id in new[] { 1, 2, 3 })
        {
            await cluster.StopNodeAsync(id);
        }

        servers[1].IsUp = false;
        await Task.WhenAll(cluster.StartNodeAsync(2), cluster.StartNodeAsync(3));

        await RunsAsync(cluster, 2, state => state.Primary != 1);
    }

    // It alone had commits that were answered, and had not been told yet whose they were.
    [Fact]
    public async Task A_standby_that_had_just_connected_keeps_what_it_confirmed()
    {
        var servers = new FakeServers();
        await using var cluster = await StartAsync(servers);
        servers[3].Followed = () =>
        {
            if (servers[3].Upstream == 2 && servers[2].IsUp)
            {
                servers[2].Write(100);
                servers[2].IsUp = false;
            }
        };
        servers[1].IsDeaf = true;

        await cluster.CallAsync(1, RequestCode.Switchover, 2);

        await RunsAsync(cluster, 3, state => state.Epoch > 2);
        Assert.Equal(3, cluster.Host(3).StateMachine.Failover!.Primary);
    }

    // Had they stopped to count, nobody but the primary would have its commits.
    [Fact]
    public async Task Standbys_count_for_a_while_after_their_connections_have_ended()
    {
        var servers = new FakeServers();
        await using var cluster = await StartAsync(servers);
        servers[2].IsDeaf = true;
        servers[3].IsDeaf = true;
        await Task.Delay(500, TestContext.Current.CancellationToken);
        servers[1].IsUp = false;

        await RunsAsync(cluster, 2, state => state.Primary != 1);
    }

    // Its source was lost before it had all WAL. PostgreSQL would end at the promotion.
    [Fact]
    public async Task A_standby_whose_data_is_not_consistent_yet_is_not_promoted()
    {
        var servers = new FakeServers();
        await using var cluster = await StartAsync(servers);
        servers[2].IsIncomplete = true;
        await RunsAsync(cluster, 1, state => state.Quorums is [{ Standbys.Count: 1 }]);
        servers[1].IsUp = false;

        await RunsAsync(cluster, 2, state => state.Primary == 3);
    }

    [Fact]
    public async Task An_order_to_fail_over_replaces_a_primary_that_is_well()
    {
        var servers = new FakeServers();
        await using var cluster = await StartAsync(servers);
        servers[1].Write(100);

        var answer = await cluster.CallAsync(2, RequestCode.Failover, false);

        Assert.Equal("Ok: True", answer.Summary);
        Assert.NotEqual(1, cluster.Host(2).StateMachine.Failover!.Primary);
    }

    // By its epoch. Under another name the new primary would get no permit for it.
    [Fact]
    public async Task The_timeline_of_a_new_primary_is_registered_as_it_remembers_it()
    {
        var servers = new FakeServers();
        await using var cluster = await StartAsync(servers);
        servers[1].IsUp = false;

        await RunsAsync(cluster, 2, state => state.Primary != 1);

        var state = cluster.Host(2).StateMachine.Failover!;
        Assert.Equal(state.Epoch, state.History.Newest.Origin);
    }

    // What each has is only known once all have reported. One is silent for longer than
    // failover_after while it lets go of the primary.
    [Fact]
    public async Task An_order_that_accepts_loss_still_takes_the_server_that_has_the_most()
    {
        var servers = new FakeServers();
        await using var cluster = await StartAsync(servers);
        servers[2].IsDeaf = true;
        servers[3].RoleDelay = TimeSpan.FromSeconds(3.2);
        servers[1].Write(100);
        servers[1].IsUp = false;

        var order = cluster.CallAsync(2, RequestCode.Failover, true);
        await Eventually.TrueAsync(() => servers[3].RoleEpoch == 2, "node 3 has let go");
        servers[3].RoleDelay = TimeSpan.Zero;

        Assert.Equal("Ok: True", (await order).Summary);
        Assert.Equal(3, cluster.Host(2).StateMachine.Failover!.Primary);
    }

    [Fact]
    public async Task The_primary_is_not_removed_before_another_server_has_taken_over()
    {
        await using var cluster = await StartAsync(new FakeServers());
        int leader = await cluster.WaitForLeaderAsync();

        var refused = await cluster.CallAsync(leader, RequestCode.RemoveNode, 1);

        Assert.Contains("node 1 is the primary", refused.Summary, StringComparison.Ordinal);
    }

    internal static async Task<HostCluster> StartAsync(FakeServers servers)
    {
        var cluster = await HostCluster.StartAsync(isFounded: true, servers: servers);
        await RunsAsync(cluster, 1, state => state.Quorums is [{ Standbys.Count: 2 }]);
        await Eventually.TrueAsync(() => servers[1].MayCommit, "the primary has a permit");

        // They count from before management began, and connect once more for its first epoch.
        await Eventually.TrueAsync(
            () => servers.Followers(servers[1]).Count(s => s.RoleEpoch == 1) == 2,
            "both standbys follow in the first epoch");
        return cluster;
    }

    private static async Task RunsAsync(
        HostCluster cluster, int id, Func<FailoverState, bool> holds)
    {
        try
        {
            await Eventually.TrueAsync(
                () => cluster.Host(id).StateMachine.Failover is { Phase: EpochPhase.Running } state
                    && holds(state),
                "there is such a primary");
        }
        catch (TimeoutException)
        {
            Assert.Fail(string.Join(
                '\n', cluster.Running().SelectMany(n => cluster.Log(n).Records)
                    .Select(r => r.ToString())
                    .Append($"{cluster.Host(id).StateMachine.Failover}")));
        }
    }
}
