// What takes longer to travel than an election timeout. It arrives, and meanwhile the
// members hear of each other, and serve reads.
//
// Threading: one cluster a test. On a busy machine leaders change, so whoever leads will do.
// Failure: the deadline of a wait, with every node's state.
using PgRaft.Consensus.Tests.Faults;
using PgRaft.Core;
using PgRaft.Core.Commands;
using Xunit;

namespace PgRaft.Consensus.Tests.Cluster;

[Trait("Category", "slow")]
public sealed class SlowLinkTests
{
    private const int ElectionTimeoutMs = 400;
    private const int BytesPerSecond = 1_000_000;

    // Four election timeouts of the link.
    private const int LargeBytes = 4 * ElectionTimeoutMs * BytesPerSecond / 1000;
    private static readonly string Large = new('x', LargeBytes);

    [Fact]
    public async Task A_large_entry_is_committed_and_reads_go_on_meanwhile()
    {
        await using var network = new FaultyNetwork();
        await using var cluster = await FoundAsync(3, network);
        var (leader, followers) = await cluster.RolesAsync();
        await followers[0].StopAsync();
        await cluster.PutAsync("before", "v");
        network.Narrow(3, BytesPerSecond);

        var put = cluster.PutAsync("large", Large);
        int reads = 0;
        while (!put.IsCompleted)
        {
            // On the leader, and over the link.
            reads += await ReadsAsync(leader) && await ReadsAsync(followers[1]) ? 1 : 0;
        }

        await put;
        Assert.InRange(reads, 3, int.MaxValue);
    }

    // What has arrived is kept, whoever leads.
    [Fact]
    public async Task The_next_leader_goes_on_where_the_last_one_stopped()
    {
        await using var network = new FaultyNetwork();
        await using var cluster = await FoundAsync(3, network);
        await (await cluster.RolesAsync()).Followers[0].StopAsync();
        await cluster.PutAsync("before", "v");
        var (leader, followers) = await cluster.RolesAsync();
        var follower = followers[0];
        network.Narrow(3, BytesPerSecond);
        long before = follower.Node.Meters.PeerReceivedBytes.Value;
        long Received() => follower.Node.Meters.PeerReceivedBytes.Value - before;

        var put = leader.PutAsync("large", Large, TestCluster.Limit).AsTask();
        await cluster.UntilAsync(() => Received() > LargeBytes * 2 / 3, "most of it to arrive");
        network.Isolate(leader.Address.NodeId, cluster.Nodes.Select(n => n.Address.NodeId));
        await cluster.UntilAsync(
            () => leader.Node.Status.Role != NodeRole.Leader, "the end of the leadership");
        network.Heal();
        network.Narrow(3, BytesPerSecond);

        // Nobody else has the entry, so nobody else is elected.
        await cluster.UntilAsync(() => follower.Get("large") == Large, "the entry");
        Assert.InRange(Received(), LargeBytes, LargeBytes * 3 / 2);
        await put.ContinueWith(_ => { }, TaskScheduler.Default);
    }

    // Requests of other clients, and their reads, go on beside it.
    [Fact]
    public async Task A_long_request_on_its_way_to_the_leader_holds_up_no_reads()
    {
        await using var network = new FaultyNetwork();
        await using var cluster = await FoundAsync(2, network);
        foreach (var node in cluster.Nodes)
        {
            node.Node.ForwardHandler = (_, request, _) => new(request[..1]);
        }

        var follower = (await cluster.RolesAsync()).Followers[0];
        network.Narrow(2, BytesPerSecond);
        var forward = follower.Node
            .ForwardToLeaderAsync(new byte[LargeBytes], TestCluster.Limit).AsTask();
        int reads = 0;
        while (!forward.IsCompleted)
        {
            reads += await ReadsAsync(follower) ? 1 : 0;
        }

        Assert.Equal(1, (await forward).Length);
        Assert.InRange(reads, 3, int.MaxValue);
    }

    [Fact]
    public async Task A_member_takes_a_snapshot_over_a_slow_link()
    {
        var runtime = TestCluster.DefaultRuntime with
        {
            MaxLogEntries = 0,
            SnapshotIntervalEntries = 10,
        };
        await using var network = new FaultyNetwork();
        await using var cluster = await FoundAsync(3, network, runtime);
        var behind = (await cluster.RolesAsync()).Followers[0];
        await behind.StopAsync();
        await cluster.PutAsync("large", Large[..(LargeBytes / 2)]);

        // They fill the log, and no snapshot has them.
        byte[] passing = CommandEncoder.Opaque(new byte[LargeBytes / 2]);
        while ((await cluster.LeaderAsync()).Node.Status.FirstIndex == 1)
        {
            await (await cluster.LeaderAsync()).Node.ProposeAsync(passing, 0, TestCluster.Limit);
        }

        // A piece of half a megabyte would take five election timeouts.
        await NeedAsync(cluster, behind, BytesPerSecond / 4);
    }

    [Fact]
    public async Task A_member_catches_up_over_large_entries_and_a_slow_link()
    {
        await using var network = new FaultyNetwork();
        await using var cluster = await FoundAsync(3, network);
        var behind = (await cluster.RolesAsync()).Followers[0];
        await behind.StopAsync();
        for (int i = 0; i < 3; i++)
        {
            await cluster.PutAsync($"large{i}", Large[..(LargeBytes / 2)]);
        }

        await NeedAsync(cluster, behind, BytesPerSecond);
    }

    private static Task<TestCluster> FoundAsync(
        int size, FaultyNetwork network, RuntimeOptions? runtime = null) =>
        TestCluster.FoundAsync(
            size, runtime, electionTimeout: ElectionTimeoutMs, network: network);

    // A write that needs a member which lacks a lot.
    private static async Task NeedAsync(TestCluster cluster, TestNode behind, int bytesPerSecond)
    {
        cluster.Network!.Narrow(3, bytesPerSecond);
        await behind.StartAsync(TestCluster.Limit);
        await cluster.UntilAsync(() => behind.Node.Status.LeaderId != 0, "it to hear the leader");
        var leader = await cluster.LeaderAsync();
        await cluster.Nodes.Single(n => n != behind && n != leader).StopAsync();
        await cluster.PutAsync("after", "v");
        await cluster.UntilAsync(() => behind.Get("after") == "v", "it to have caught up");
    }

    private static async Task<bool> ReadsAsync(TestNode node)
    {
        using var limit = new CancellationTokenSource(TimeSpan.FromSeconds(1));
        try
        {
            await node.Node.ReadBarrierAsync(limit.Token);
            return true;
        }
        catch (PgraftException)
        {
            return false;
        }
    }
}
