// What becomes of the proposals of a leader that was deposed, and as what a proposal counts that
// the state machine refused.
using PgRaft.Consensus.Tests.Cluster;
using PgRaft.Consensus.Tests.Faults;
using PgRaft.Core;
using PgRaft.Core.Commands;
using Xunit;

namespace PgRaft.Consensus.Tests.Guards;

public sealed class DeposedLeaderTests
{
    // The next leader's first entry takes the place of the first alone.
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task All_that_it_could_not_commit_is_known_to_be_undone_once_the_next_leads(
        bool firstIsGone)
    {
        await using var network = new FaultyNetwork();
        await using var cluster = await TestCluster.FoundAsync(
            3, network: network, electionTimeout: TestCluster.ElectionTimeoutMs);
        await cluster.PutAsync("k", "v");
        var (leader, _) = await cluster.RolesAsync();
        network.Isolate(leader.Address.NodeId, [1, 2, 3]);
        using var first = new CancellationTokenSource();
        long last = leader.Node.Status.LastIndex;
        var puts = Enumerable.Range(0, 8).Select(i => leader.PutAsync(
            $"k{i}", "v", i == 0 ? first.Token : TestCluster.Limit).AsTask()).ToArray();
        await cluster.UntilAsync(
            () => leader.Node.Status.LastIndex == last + puts.Length, "all to be logged");
        if (firstIsGone)
        {
            await first.CancelAsync();
            var unknown = await Assert.ThrowsAsync<PgraftException>(() => puts[0]);
            Assert.Equal(StatusCode.OutcomeUnknown, unknown.Code);
        }

        await cluster.LeaderAsync(otherThan: leader);
        network.Heal();
        foreach (var put in puts.Skip(firstIsGone ? 1 : 0))
        {
            var error = await Assert.ThrowsAsync<PgraftException>(() => put);
            Assert.Equal(StatusCode.NotDone, error.Code);
        }

    }

    [Fact]
    public async Task What_a_fence_keeps_out_counts_as_refused()
    {
        await using var cluster = await TestCluster.FoundAsync(1);
        long old = cluster[1].Node.Status.Term;
        await cluster[1].StopAsync();
        await cluster[1].StartAsync(TestCluster.Limit);
        await cluster.LeaderAsync();
        var node = cluster[1].Node;
        Assert.True(node.Status.Term > old);

        var late = await node.ProposeAsync(
            CommandEncoder.Opaque("x"u8, old), old, TestCluster.Limit);

        Assert.Equal(StatusCode.NotDone, late.Result.Status);
        Assert.Equal(
            (0, 1, 0),
            (node.Meters.ProposalsApplied.Value, node.Meters.ProposalsRefused.Value,
                node.Meters.Proposal.Count));
    }
}
