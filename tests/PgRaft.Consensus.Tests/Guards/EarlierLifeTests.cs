// A founder whose data_dir was emptied, and whose settings still found a cluster.
using PgRaft.Consensus.Storage;
using PgRaft.Consensus.Tests.Cluster;
using PgRaft.Consensus.Tests.Storage;
using PgRaft.Consensus.Transport;
using Xunit;

namespace PgRaft.Consensus.Tests.Guards;

public sealed class EarlierLifeTests
{
    [Fact]
    public async Task An_emptied_founder_takes_no_part_until_it_is_added_again()
    {
        await using var cluster = await TestCluster.FoundAsync(
            3, electionTimeout: TestCluster.ElectionTimeoutMs);
        var (_, followers) = await cluster.RolesAsync();
        var emptied = followers[0];
        await EmptyAsync(emptied);

        await ForgottenAsync(cluster, emptied);
        await emptied.StopAsync();
        await emptied.StartAsync(TestCluster.Limit);
        Assert.Equal(NodeRole.Waiting, emptied.Node.Status.Role);
        Assert.Equal(0, emptied.Node.Status.LastIndex);

        var leader = await cluster.LeaderAsync();
        await leader.Node.RemoveMemberAsync(emptied.Address.NodeId, TestCluster.Limit);
        await leader.Node.AddMemberAsync(emptied.Address, null, TestCluster.Limit);
        await cluster.AgreeAsync();
        await followers[1].StopAsync();
        await cluster.PutAsync("with", "its vote");
    }

    // What it had acknowledged may be on the lost leader alone.
    [Fact]
    public async Task A_follower_tells_it_when_the_leader_is_gone()
    {
        await using var cluster = await TestCluster.FoundAsync(
            3, electionTimeout: TestCluster.ElectionTimeoutMs);
        var (leader, followers) = await cluster.RolesAsync();
        await MetAsync(cluster, followers[1], followers[0]);
        await leader.StopAsync();
        await followers[1].StopAsync();
        await EmptyAsync(followers[0]);

        await followers[1].StartAsync(TestCluster.Limit);

        await ForgottenAsync(cluster, followers[0]);
        await cluster.NeverAsync(
            () => followers[1].Node.Status.Role == NodeRole.Leader, "It leads by a forgotten vote");
    }

    // The first configuration that it sees, in a snapshot, is not yet one in which it is a member.
    [Fact]
    public async Task A_member_that_was_added_meets_the_others()
    {
        await using var cluster = new TestCluster { ElectionTimeout = TestCluster.LongTimeoutMs };
        cluster.Runtime = cluster.Runtime with { MaxLogEntries = 0 };
        foreach (int nodeId in new[] { 1, 2, 3 })
        {
            cluster.Add(nodeId).Io = new WatchedIo();
        }

        await cluster.StartAllAsync();
        var (leader, followers) = await cluster.RolesAsync();
        for (int i = 0; i < 300; i++)
        {
            await leader.PutAsync("key", new string('v', 1000), TestCluster.Limit);
        }

        await leader.Node.SnapshotAsync(TestCluster.Limit);
        await cluster.UntilAsync(
            () => leader.Node.Status.FirstIndex > 1, "the log to be compacted");
        var joiner = cluster.Add(4);
        joiner.InitialCluster = [];
        await joiner.StartAsync(TestCluster.Limit);

        await leader.Node.AddMemberAsync(joiner.Address, null, TestCluster.Limit);

        foreach (var member in (TestNode[])[leader, .. followers])
        {
            await MetAsync(cluster, joiner, member);
            await MetAsync(cluster, member, joiner);
        }
    }

    // Nobody ever met it.
    [Fact]
    public async Task A_founder_that_starts_late_votes()
    {
        await using var cluster = new TestCluster();
        cluster.AddMany(3);
        cluster.Found([.. cluster.Nodes.Select(n => n.Address)]);
        await cluster[1].StartAsync(TestCluster.Limit);
        await cluster[2].StartAsync(TestCluster.Limit);
        var first = await cluster.LeaderAsync();
        await first.StopAsync();

        await cluster[3].StartAsync(TestCluster.Limit);

        await cluster.LeaderAsync();
    }

    // It was the only founder, and others were added. They must reach it within three election
    // timeouts, so the cluster has the usual timeout of several members.
    [Fact]
    public async Task An_emptied_only_founder_does_not_lead_beside_the_others()
    {
        await using var cluster = await TestCluster.FoundAsync(
            1, electionTimeout: TestCluster.LongTimeoutMs);
        cluster[1].InitialCluster = cluster.InitialCluster;
        foreach (int nodeId in new[] { 2, 3 })
        {
            var joiner = cluster.Add(nodeId);
            joiner.InitialCluster = [];
            await joiner.StartAsync(TestCluster.Limit);
            await cluster[1].Node.AddMemberAsync(joiner.Address, null, TestCluster.Limit);
        }

        await cluster[1].StopAsync();
        cluster[1].Wipe();
        await cluster.LeaderAsync();

        await cluster[1].StartAsync(TestCluster.Limit);

        Assert.Equal(NodeRole.Waiting, cluster[1].Node.Status.Role);
        Assert.Equal(0, cluster[1].Node.Log.Term);
    }

    // The hello comes before any request.
    [Fact]
    public async Task Who_is_told_gives_no_vote_and_takes_no_entries_from_then_on()
    {
        await using var cluster = await FounderAmongAbsentAsync();
        var founder = cluster[1];
        long founding = founder.Node.ClusterIncarnation;
        await using var stranger = FakePeer.Call(founder.Address, 2, incarnation: founding);
        Assert.True(await TakesAsync(stranger));

        await using var friend = FakePeer.Call(
            founder.Address, 3, incarnation: founding, knewTargetBy: Guid.NewGuid());

        Assert.False(await TakesAsync(friend));
        Assert.False(await TakesAsync(stranger));
        Assert.Equal(0, founder.Node.ClusterIncarnation);
    }

    // Anybody can say it.
    [Fact]
    public async Task A_hello_of_no_founding_is_neither_believed_nor_remembered()
    {
        await using var cluster = await FounderAmongAbsentAsync();
        var founder = cluster[1];
        await using var stranger = FakePeer.Call(
            founder.Address, 2, incarnation: 0, knewTargetBy: Guid.NewGuid());

        Assert.False(await TakesAsync(stranger));

        Assert.Equal(
            Guid.Empty, founder.Node.Greetings.To(2, ChannelKind.Consensus).ExpectedDataDirId);
        Assert.NotEqual(0, founder.Node.ClusterIncarnation);
    }

    // They may contradict what the cluster has.
    [Fact]
    public async Task Who_has_taken_entries_before_it_is_told_joins_nobody_with_them()
    {
        await using var cluster = await FounderAmongAbsentAsync();
        var founder = cluster[1];
        long founding = founder.Node.ClusterIncarnation;
        await using var stranger = FakePeer.Call(founder.Address, 2, incarnation: founding);
        Assert.True(await TakesAsync(stranger, LogFixture.Record(1, 1)));

        await using var friend = FakePeer.Call(
            founder.Address, 3, incarnation: founding, knewTargetBy: Guid.NewGuid());

        Assert.False(await FakePeer.InviteAsync(friend, term: 5, lastIndex: 10));
        Assert.Equal(NodeRole.Passive, founder.Node.Status.Role);
        Assert.Equal(1, founder.Node.Status.LastIndex);
        Assert.Single(cluster.Said(129));
    }

    private static async Task<TestCluster> FounderAmongAbsentAsync()
    {
        var cluster = new TestCluster();
        await cluster.AddAmongAbsent(1).StartAsync(TestCluster.Limit);
        return cluster;
    }

    private static async Task EmptyAsync(TestNode node)
    {
        await node.StopAsync();
        node.Wipe();
        await node.StartAsync(TestCluster.Limit);
    }

    private static async Task ForgottenAsync(TestCluster cluster, TestNode node)
    {
        await cluster.UntilAsync(
            () => node.Node.Status.Role == NodeRole.Waiting, "it to learn of its earlier life");
        Assert.Empty(node.Node.GetMembers());
        Assert.Single(cluster.Said(129));
    }

    private static Task MetAsync(TestCluster cluster, TestNode one, TestNode other) =>
        cluster.UntilAsync(
            () => one.Node.Greetings.To(other.Address.NodeId, ChannelKind.Consensus)
                .ExpectedDataDirId != Guid.Empty,
            "the followers to meet");

    private static async Task<bool> TakesAsync(PeerChannel leader, params LogRecord[] entries)
    {
        try
        {
            await leader.AppendAsync(1, 0, 0, entries);
            return true;
        }
        catch (PeerUnavailableException)
        {
            return false;
        }
    }
}
