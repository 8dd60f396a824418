// A member that goes on alone: what it keeps, when it refuses to, whom it no longer listens to, and
// what a power failure in any step leaves.
using PgRaft.Consensus.Leadership;
using PgRaft.Consensus.Membership;
using PgRaft.Consensus.Storage;
using PgRaft.Consensus.Tests.Cluster;
using PgRaft.Consensus.Tests.Faults;
using PgRaft.Consensus.Tests.Guards;
using PgRaft.Consensus.Tests.Storage;
using PgRaft.Consensus.Transport;
using PgRaft.Core;
using PgRaft.Harness;
using Xunit;

namespace PgRaft.Consensus.Tests.Recovery;

[Collection(FaultCollection.Name)]
[Trait("Category", "slow")]
public sealed class RecoverAloneTests
{
    private const int MaxSteps = 400;
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(10);

    [Fact]
    public async Task The_survivor_goes_on_with_everything_it_has()
    {
        await using var cluster = await TestCluster.FoundAsync(3);
        var survivor = await SurvivorAsync(cluster, keys: 10);
        long term = survivor.Node.Status.Term;

        var result = await survivor.Node.RecoverAloneAsync(TestCluster.Limit);

        Assert.Equal(2, result.LostMembers);
        Assert.Equal(NodeRole.Leader, survivor.Node.Status.Role);
        Assert.True(survivor.Node.Status.Term > term + 1000);
        Assert.Equal(1, survivor.Node.Status.Members);
        Assert.Equal("value 10", survivor.Get("key 10"));
        await survivor.PutAsync("alone", "it", TestCluster.Limit);

        await survivor.StopAsync();
        await survivor.StartAsync(TestCluster.Limit);
        await cluster.LeaderAsync();
        Assert.Equal("it", survivor.Get("alone"));
        Assert.Equal(1, survivor.Node.Status.Members);
    }

    [Fact]
    public async Task Entries_that_were_not_known_committed_are_kept()
    {
        await using var cluster = Stranded(PhysicalIo.Instance);
        await StrandAsync(cluster);

        var result = await cluster[1].Node.RecoverAloneAsync(TestCluster.Limit);

        Assert.Equal((1, 3), (result.CommitIndex, result.LastIndex));
        Assert.True(cluster[1].Node.Status.CommitIndex > 3);
        Assert.Equal(5, cluster[1].Node.Log.TermAt(3));
    }

    [Fact]
    public async Task Those_left_behind_cannot_disturb_when_they_come_back()
    {
        await using var cluster = await TestCluster.FoundAsync(
            3, electionTimeout: TestCluster.ElectionTimeoutMs);
        var survivor = await SurvivorAsync(cluster, keys: 1);
        await survivor.Node.RecoverAloneAsync(TestCluster.Limit);
        long term = survivor.Node.Status.Term;
        long founding = survivor.Node.ClusterIncarnation;

        // They are a majority of what was, and elect a leader among themselves.
        var lost = cluster.Nodes.Where(n => n != survivor).ToArray();
        await Task.WhenAll(lost.Select(n => n.StartAsync(TestCluster.Limit)));
        await cluster.UntilAsync(
            () => lost.Any(n => n.Node.Status.Role == NodeRole.Leader), "the old ones to elect");
        await survivor.PutAsync("mine", "it", TestCluster.Limit);

        Assert.All(lost, n => Assert.NotEqual(founding, n.Node.ClusterIncarnation));
        Assert.All(lost, n => Assert.Null(n.Get("mine")));
        Assert.Equal(NodeRole.Leader, survivor.Node.Status.Role);
        Assert.Equal(term, survivor.Node.Status.Term);
        var refused = await Assert.ThrowsAsync<PgraftException>(() => survivor.Node
            .AddMemberAsync(lost[0].Address, new CancellationTokenSource(1000).Token));
        Assert.Contains("separate clusters", refused.Detail, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_connection_from_before_is_of_no_use_afterwards()
    {
        await using var cluster = Stranded(PhysicalIo.Instance);
        await StrandAsync(cluster);
        await using var channel = cluster[1].CallAs(2);
        await channel.CallAsync(
            MessageType.Report, new FrameWriter(), Patience, TestCluster.Limit);

        await cluster[1].Node.RecoverAloneAsync(TestCluster.Limit);

        long term = cluster[1].Node.Status.Term;
        await Assert.ThrowsAsync<PeerUnavailableException>(() => channel.CallAsync(
            MessageType.Append,
            new FrameWriter().Int64(term + 9).Int64(0).Int64(0).Int64(0).Int32(0), Patience,
            TestCluster.Limit));
        Assert.Equal(term, cluster[1].Node.Status.Term);
        Assert.Equal(NodeRole.Leader, cluster[1].Node.Status.Role);
    }

    [Fact]
    public async Task A_new_server_may_have_a_lost_members_id_and_another_address()
    {
        await using var cluster = await TestCluster.FoundAsync(3);
        var survivor = await SurvivorAsync(cluster, keys: 3);
        int id = cluster.Nodes.First(n => n != survivor).Address.NodeId;
        await survivor.Node.RecoverAloneAsync(TestCluster.Limit);
        await using var other = new TestCluster();
        var successor = other.Add(
            other.Prepare(id, PhysicalIo.Instance, TimeProvider.System, founding: false));
        await successor.StartAsync(TestCluster.Limit);

        await survivor.Node.AddMemberAsync(successor.Address, TestCluster.Limit);

        await cluster.UntilAsync(() => successor.Get("key 3") == "value 3", "it to catch up");
    }

    [Fact]
    public async Task A_leader_refuses()
    {
        await using var cluster = await TestCluster.FoundAsync(1);
        await RefusedAsync(cluster[1], "this node leads it");
    }

    [Fact]
    public async Task A_leader_that_has_lost_its_majority_may_go_on_alone_at_once()
    {
        await using var cluster = await TestCluster.FoundAsync(3);
        await cluster.PutAsync("k", "v");
        var (leader, followers) = await cluster.RolesAsync();
        await Task.WhenAll(followers.Select(f => f.StopAsync()));
        await cluster.UntilAsync(
            () => leader.Node.Status.LeaseDeadlineNs
                < Moment.ToNs(TimeProvider.System.GetTimestamp()),
            "the lease to end");
        await leader.Node.RecoverAloneAsync(TestCluster.Limit);
        await leader.PutAsync("alone", "it", TestCluster.Limit);
        Assert.Equal(1, leader.Node.Status.Members);
    }

    [Fact]
    public async Task A_follower_of_a_leader_refuses()
    {
        await using var cluster = await TestCluster.FoundAsync(3);
        var (leader, followers) = await cluster.RolesAsync();
        await cluster.UntilAsync(() => followers[0].Node.LeaderId != 0, "it to know its leader");
        await RefusedAsync(followers[0], $"node {leader.Address.NodeId} leads it");
    }

    [Fact]
    public async Task A_majority_that_answers_is_not_left()
    {
        await using var peer = await FakePeer.StartAsync(Answer(leaderId: 0, lastIndex: 0));
        await using var cluster = Stranded(PhysicalIo.Instance, peer.Address);
        await StrandAsync(cluster);
        await RefusedAsync(cluster[1], "a majority of the members answers");
    }

    // Another version, say: it is there, whatever it makes of the question.
    [Fact]
    public async Task A_member_that_says_hello_and_nothing_else_is_there()
    {
        await using var peer = await FakePeer.StartAsync(
            (_, _, _) => throw new InvalidDataException("Unknown message type 11."));
        await using var cluster = Stranded(PhysicalIo.Instance, peer.Address);
        await StrandAsync(cluster);
        await RefusedAsync(cluster[1], "a majority of the members answers");
    }

    [Fact]
    public async Task A_member_that_knows_a_leader_is_believed()
    {
        await using var peer = await FakePeer.StartAsync(Answer(leaderId: 4, lastIndex: 0));
        await using var cluster = Stranded(PhysicalIo.Instance, peer.Address, members: 5);
        await StrandAsync(cluster);
        await RefusedAsync(cluster[1], "node 4 leads it");
    }

    [Fact]
    public async Task A_member_with_a_newer_log_is_the_one_to_go_on()
    {
        await using var peer = await FakePeer.StartAsync(Answer(leaderId: 0, lastIndex: 4));
        await using var cluster = Stranded(PhysicalIo.Instance, peer.Address, members: 5);
        await StrandAsync(cluster);
        await RefusedAsync(cluster[1], "node 2 has a newer log");
    }

    // By the newest configuration of this node it is out, or elsewhere; but that may never have
    // been committed.
    [Theory]
    [InlineData(4, false, "node 4 leads it")]
    [InlineData(4, true, "node 4 leads it")]
    [InlineData(0, false, "a majority of the members answers")]
    [InlineData(0, true, "a majority of the members answers")]
    public async Task A_member_by_the_configuration_before_is_asked_too(
        int leaderId, bool moved, string reason)
    {
        await using var peer = await FakePeer.StartAsync(Answer(leaderId, lastIndex: 0));
        await using var cluster = Stranded(PhysicalIo.Instance, peer.Address);
        var elsewhere = peer.Address with { Port = Ports.Next() };
        await StrandAsync(cluster, c => (moved ? c.With(elsewhere) : c.Without(2)).Bytes);
        await RefusedAsync(cluster[1], reason);
    }

    // Neither knows that the fourth was added for good; but both elect by the four.
    [Fact]
    public async Task Who_has_the_newest_configuration_does_not_count_by_the_one_before()
    {
        await using var peer = await FakePeer.StartAsync(Answer(leaderId: 0, lastIndex: 3));
        await using var cluster = Stranded(PhysicalIo.Instance, peer.Address);
        var four = peer.Address with { NodeId = 4, Port = Ports.Next() };
        await StrandAsync(cluster, c => c.With(four).Bytes);
        Assert.Equal(
            3, (await cluster[1].Node.RecoverAloneAsync(TestCluster.Limit)).LostMembers);
    }

    // After a restart it does not know that the second was ever added for good.
    [Fact]
    public async Task A_founder_that_has_lost_the_one_it_added_goes_on()
    {
        await using var cluster = await TestCluster.FoundAsync(1);
        var second = cluster.Add(2);
        await second.StartAsync(TestCluster.Limit);
        await cluster[1].Node.AddMemberAsync(second.Address, TestCluster.Limit);
        await Task.WhenAll(cluster.Nodes.Select(n => n.StopAsync()));
        await cluster[1].StartAsync(TestCluster.Limit);

        await cluster[1].Node.RecoverAloneAsync(TestCluster.Limit);

        await cluster[1].PutAsync("alone", "it", TestCluster.Limit);
    }

    [Fact]
    public async Task A_minority_with_older_logs_is_left()
    {
        await using var peer = await FakePeer.StartAsync(Answer(leaderId: 0, lastIndex: 3));
        await using var cluster = Stranded(PhysicalIo.Instance, peer.Address, members: 5);
        await StrandAsync(cluster);
        Assert.Equal(
            4, (await cluster[1].Node.RecoverAloneAsync(TestCluster.Limit)).LostMembers);
    }

    [Fact]
    public async Task A_node_without_a_cluster_refuses()
    {
        await using var cluster = new TestCluster();
        cluster.Add(cluster.Prepare(1, PhysicalIo.Instance, TimeProvider.System, founding: false));
        await cluster[1].StartAsync(TestCluster.Limit);
        await RefusedAsync(cluster[1], "belongs to no cluster");
    }

    [Fact]
    public async Task A_removed_member_refuses()
    {
        await using var cluster = Stranded(PhysicalIo.Instance);
        await StrandAsync(cluster, lastEntry: c => ((Configuration)c.Remove(c.Find(1)!)).Bytes);
        Assert.Equal(NodeRole.Passive, cluster[1].Node.Status.Role);
        await RefusedAsync(cluster[1], "not a member in the last configuration");
    }

    [Theory]
    [InlineData(Survival.Nothing)]
    [InlineData(Survival.Everything)]
    [InlineData(Survival.Random)]
    internal async Task A_power_failure_leaves_the_old_configuration_or_the_new(Survival survival)
    {
        bool[] seen = [false, false];
        for (int step = 1; step < MaxSteps; step++)
        {
            var disk = new SimulatedDisk();
            await using var cluster = Stranded(disk);
            await StrandAsync(cluster);
            long founding = cluster[1].Node.ClusterIncarnation;
            long term = cluster[1].Node.Status.Term;
            disk.PowerOffAtStep = disk.Steps + step;
            bool returned = await UntilPowerFails.RunAsync(
                cluster[1], disk, n => n.RecoverAloneAsync(TestCluster.Limit));
            bool finished = !disk.IsOff;
            await cluster[1].StopAsync();
            cluster[1].Io = disk.Reboot(survival, new Random(step));
            await cluster[1].StartAsync(TestCluster.Limit);

            bool isNew = cluster[1].Node.ClusterIncarnation != founding;
            Assert.True(isNew || !returned, $"step {step}: it is gone");
            seen[isNew ? 1 : 0] = true;
            await RequireOldOrNewAsync(cluster, isNew, term);
            if (finished)
            {
                Assert.Equal([true, true], seen);
                return;
            }
        }

        Assert.Fail("recovering never ended");
    }

    private static async Task RequireOldOrNewAsync(TestCluster cluster, bool isNew, long term)
    {
        var node = cluster[1].Node;
        Assert.True(node.Log.Term >= term);
        Assert.Equal(5, node.Log.TermAt(3));
        Assert.Equal(
            isNew ? [1] : [1, 2, 3], node.Active.Members.Addresses.Select(a => a.NodeId));
        if (isNew)
        {
            await cluster.LeaderAsync();
            await cluster[1].PutAsync("k", "v", TestCluster.Limit);
        }
        else
        {
            Assert.Equal(3, node.Log.Records.LastIndex);
            await cluster[1].Node.RecoverAloneAsync(TestCluster.Limit);
        }
    }

    // Two of three are gone; the last one has what was acknowledged.
    private static async Task<TestNode> SurvivorAsync(TestCluster cluster, int keys)
    {
        for (int i = 1; i <= keys; i++)
        {
            await cluster.PutAsync($"key {i}", $"value {i}");
        }

        await cluster.AgreeAsync();
        var (leader, followers) = await cluster.RolesAsync();
        await Task.WhenAll(leader.StopAsync(), followers[1].StopAsync());
        await cluster.UntilAsync(() => followers[0].Node.LeaderId == 0, "the leader to be missed");
        return followers[0];
    }

    private static TestCluster Stranded(
        IStorageIo io, MemberAddress? second = null, int members = 3)
    {
        var cluster = new TestCluster { ElectionTimeout = 100 };
        var node = cluster.Add(cluster.Prepare(1, io, TimeProvider.System, founding: true));
        cluster.Found([.. Enumerable.Range(1, members).Select(
            id => id == 1 ? node.Address
                : id == 2 && second is not null ? second
                : new MemberAddress(id, "127.0.0.1", id))]);
        return cluster;
    }

    // A leader of term 5 sends three entries, says that one is committed, and is never heard again.
    private static async Task StrandAsync(
        TestCluster cluster, Func<Configuration, ReadOnlyMemory<byte>>? lastEntry = null)
    {
        await cluster[1].StartAsync(TestCluster.Limit);
        await using var channel = cluster[1].CallAs(3);
        var request = new FrameWriter().Int64(5).Int64(0).Int64(0).Int64(1).Int32(3);
        for (int i = 0; i < 2; i++)
        {
            request.Int64(5).Byte((byte)EntryKind.Command).Bytes([]);
        }

        var kind = lastEntry is null ? EntryKind.Command : EntryKind.Configuration;
        var content = lastEntry?.Invoke(cluster[1].Node.Active.Members) ?? default;
        request.Int64(5).Byte((byte)kind).Bytes(content.Span);
        await channel.CallAsync(MessageType.Append, request, Patience, TestCluster.Limit);
        await cluster.UntilAsync(
            () => cluster[1].Node.LeaderId == 0 && cluster[1].Node.Status.CommitIndex == 1,
            "the leader to be missed");
    }

    private static Func<Frame, FrameWriter, CancellationToken, ValueTask> Answer(
        int leaderId, long lastIndex) =>
        (request, answer, _) =>
        {
            if (request.Type == MessageType.Report)
            {
                answer.Int64(5).Int32(leaderId).Int64(0).Int64(lastIndex).Int64(5);
            }
            else
            {
                // No vote, and no news of another term.
                answer.Int64(0).Byte(0);
            }

            return ValueTask.CompletedTask;
        };

    private static async Task RefusedAsync(TestNode node, string reason)
    {
        long founding = node.Node.ClusterIncarnation;
        var error = await Assert.ThrowsAsync<PgraftException>(
            () => node.Node.RecoverAloneAsync(TestCluster.Limit));
        Assert.True(error.Code == StatusCode.WrongState, error.ToString());
        Assert.Contains(reason, error.Message, StringComparison.Ordinal);
        Assert.NotNull(error.Hint);
        Assert.Equal(founding, node.Node.ClusterIncarnation);
    }
}
