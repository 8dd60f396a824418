// A change of address that takes longer than a leadership.
//
// Threading: one test at a time. Failure: asserts.
using PgRaft.Consensus.Tests.Faults;
using PgRaft.Consensus.Tests.Guards;
using PgRaft.Core;
using Xunit;

namespace PgRaft.Consensus.Tests.Cluster;

public sealed class MoveTests
{
    // The configuration was read under one leadership; under the next another may be in force, of
    // which that one knows nothing: two majorities without a member in common.
    [Fact]
    public async Task A_move_ends_with_the_leadership_that_began_it()
    {
        await using var network = new FaultyNetwork();
        await using var cluster = new TestCluster
        {
            Network = network,
            ElectionTimeout = TestCluster.LongTimeoutMs,
        };
        cluster.AddMany(3);

        // It waits for as long as its own timeout for an answer from the new address.
        var leader = cluster[1];
        leader.ElectionTimeout = 60_000;
        await cluster.StartAllAsync();
        await TransferAsync(cluster, await cluster.LeaderAsync(), leader);
        var moved = cluster[2].Address;
        var asked = new TaskCompletionSource();
        var answered = new TaskCompletionSource();
        await using var slow = await FakePeer.StartAsync(async (_, _, token) =>
        {
            asked.TrySetResult();
            await answered.Task.WaitAsync(token);
        });
        var moving = leader.Node.UpdateMemberAsync(slow.Address, TestCluster.Limit);
        await asked.Task.WaitAsync(TestCluster.Limit);
        network.Isolate(1, [1, 2, 3]);
        var between = await cluster.LeaderAsync(otherThan: leader);
        network.Heal();
        await TransferAsync(cluster, between, leader);
        Assert.False(moving.IsCompleted);

        answered.SetResult();

        var error = await Assert.ThrowsAsync<PgraftException>(() => moving);
        Assert.Equal(StatusCode.NotLeader, error.Code);
        Assert.Equal(
            moved,
            leader.Node.GetMembers().Single(m => m.Address.NodeId == moved.NodeId).Address);
    }

    internal static async Task TransferAsync(TestCluster cluster, TestNode from, TestNode to)
    {
        if (from != to)
        {
            long term = from.Node.Log.Term;
            await cluster.UntilAsync(
                () => from.Node.Loop.ProgressOf(to.Address.NodeId, term).MatchIndex > 0,
                "the other to follow");
            await from.Node.TransferLeadershipAsync(to.Address.NodeId, TestCluster.Limit);
            await cluster.UntilAsync(() => to.Node.Loop.HoldsLease, "the other to lead");
        }
    }
}
