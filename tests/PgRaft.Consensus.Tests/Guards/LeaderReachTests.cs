// A follower that hears its leader and cannot connect to it, as behind a firewall that lets through
// one direction: its clients' requests get nowhere, and it must not say that there is no leader.
using System.Diagnostics;
using PgRaft.Consensus.Storage;
using PgRaft.Consensus.Tests.Cluster;
using PgRaft.Consensus.Tests.Faults;
using PgRaft.Core;
using Xunit;

namespace PgRaft.Consensus.Tests.Guards;

public sealed class LeaderReachTests
{
    [Fact]
    public async Task A_follower_knows_before_any_request_that_it_cannot_reach_its_leader()
    {
        await using var network = new FaultyNetwork();
        await using var cluster = await TestCluster.FoundAsync(
            3, electionTimeout: 1000, network: network);
        var (leader, followers) = await cluster.RolesAsync();
        int leaderId = leader.Address.NodeId;
        var follower = followers[0].Node;
        await cluster.UntilAsync(
            () => follower.Others.Find(leaderId)!.Client.IsOpen, "it to connect");
        Assert.Null(follower.Status.LeaderTrouble);

        network.RefuseDials(followers[0].Address.NodeId, leaderId);
        string expected = $"the leader, node {leaderId} at {leader.Address.Host}:"
            + $"{leader.Address.Port}, cannot be reached from here";
        await cluster.UntilAsync(
            () => follower.Status.LeaderTrouble?.StartsWith(expected) == true, "it to say so");

        Assert.Equal(leaderId, follower.Status.LeaderId);
        var error = await Assert.ThrowsAsync<PgraftException>(
            async () => await follower.ForwardToLeaderAsync(default, Soon()));
        Assert.Equal((StatusCode.NoLeader, expected), (error.Code, error.Message));
        error = await Assert.ThrowsAsync<PgraftException>(
            async () => await follower.ReadBarrierAsync(Soon()));
        Assert.Equal((StatusCode.NoLeader, expected), (error.Code, error.Message));

        network.Heal();
        await cluster.UntilAsync(() => follower.Status.LeaderTrouble is null, "it to be well");
        await follower.ReadBarrierAsync(TestCluster.Limit);
    }

    // The leader would take it for a read replica, and end the connection at its request.
    [Fact]
    public async Task A_node_that_is_being_added_forwards_nothing_before_it_is_a_member()
    {
        await using var network = new FaultyNetwork();
        await using var cluster = await TestCluster.FoundAsync(
            1, electionTimeout: TestCluster.LongTimeoutMs, network: network);
        var leader = cluster[1].Node;
        leader.ForwardHandler = (_, _, _) => new("of a member"u8.ToArray());
        leader.ReplicaHandler = (_, _, _) => new("of a replica"u8.ToArray());

        // The third learns the leader's address from the entry that has added the second.
        await leader.AddMemberAsync((await StartBlankAsync(cluster, 2)).Address, TestCluster.Limit);
        var added = await StartBlankAsync(cluster, 3);
        network.Delay(1, 3, TimeSpan.FromMilliseconds(100));

        var adding = leader.AddMemberAsync(added.Address, TestCluster.Limit);
        ReadOnlyMemory<byte> answer = default;
        await cluster.UntilAsync(
            async () =>
            {
                try
                {
                    answer = await added.Node.ForwardToLeaderAsync(new byte[1], TestCluster.Limit);
                    return true;
                }
                catch (PgraftException e) when (e.Code == StatusCode.NoLeader)
                {
                    return false;
                }
            },
            "an answer");

        await adding;
        Assert.Equal("of a member"u8.ToArray(), answer.ToArray());
    }

    // TCP would go on sending for 10 s.
    [Theory]
    [Trait("Category", "timed")]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_connection_that_was_forgotten_is_found_by_the_leader_s_heartbeats(
        bool hasArrived)
    {
        await using var network = new FaultyNetwork();
        await using var cluster = await TestCluster.FoundAsync(
            3, electionTimeout: 1000, network: network);
        var (leader, followers) = await cluster.RolesAsync();
        var (from, to) = (followers[0].Address.NodeId, leader.Address.NodeId);
        var follower = followers[0].Node;
        var arrived = new TaskCompletionSource();
        var answer = new TaskCompletionSource<ReadOnlyMemory<byte>>();
        leader.Node.ForwardHandler = (_, _, _) =>
        {
            arrived.TrySetResult();
            return new(answer.Task);
        };
        if (!hasArrived)
        {
            answer.SetResult(new byte[1]);
            await follower.ForwardToLeaderAsync(new byte[1], TestCluster.Limit);
            network.Forget(from, to);
        }

        var clock = Stopwatch.StartNew();
        var limit = TestCluster.Limit;
        var call = follower.ForwardToLeaderAsync(new byte[1], limit).AsTask();
        if (hasArrived)
        {
            await arrived.Task.WaitAsync(TestCluster.Limit);
            network.Forget(from, to);
        }

        var error = await Assert.ThrowsAsync<PgraftException>(() => call);
        Assert.Equal(StatusCode.OutcomeUnknown, error.Code);
        Assert.False(limit.IsCancellationRequested, "The call ended by its own timeout.");
        TimeLimit.Check("the answer", clock.Elapsed, TimeSpan.FromSeconds(5));
        answer.TrySetResult(new byte[1]);
        await follower.ForwardToLeaderAsync(new byte[1], TestCluster.Limit);
        Assert.Null(follower.Status.LeaderTrouble);
    }

    private static async Task<TestNode> StartBlankAsync(TestCluster cluster, int nodeId)
    {
        var node = cluster.Add(
            cluster.Prepare(nodeId, PhysicalIo.Instance, TimeProvider.System, founding: false));
        await node.StartAsync(TestCluster.Limit);
        return node;
    }

    private static CancellationToken Soon() =>
        new CancellationTokenSource(TimeSpan.FromMilliseconds(300)).Token;
}
