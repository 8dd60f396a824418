// That members can be changed when one is missing, and what is said of a change
// whose entry another leader has replaced.
//
// Threading: one cluster a test. Failure: the deadline of a wait, with every node's state.
using DotNext.Net.Cluster.Consensus.Raft;
using PgRaft.Consensus.Storage;
using PgRaft.Consensus.Tests.Cluster;
using PgRaft.Consensus.Transport;
using PgRaft.Core;
using Xunit;

namespace PgRaft.Consensus.Tests.Guards;

public sealed class MembershipGuardTests
{
    // With a failure detector the engine would take its membership lock for the one that is
    // missing, and never give it back.
    [Fact]
    public async Task A_member_that_is_missed_for_long_can_be_removed()
    {
        await using var cluster = await TestCluster.FoundAsync(3);
        var (leader, followers) = await cluster.RolesAsync();
        int gone = followers[0].Address.NodeId;
        await followers[0].StopAsync();
        await cluster.UntilAsync(
            async () => (await cluster.LeaderAsync()).Node.GetReplication().Any(
                f => f.NodeId == gone && f.LastContactMs > 1500),
            "the stopped one to be missed");

        leader = await cluster.LeaderAsync();
        await leader.Node.RemoveMemberAsync(gone, TestCluster.Limit);

        Assert.DoesNotContain(gone, leader.Node.GetMembers().Select(m => m.Address.NodeId));
    }

    // The peer has the entry, and may commit it in a later term; here it is gone.
    [Fact]
    public async Task A_change_that_another_leader_replaced_is_unknown_while_nothing_is_committed()
    {
        await using var replaced = await ReplacedChange.MakeAsync();

        await replaced.OutOfTime.CancelAsync();

        var error = await Assert.ThrowsAsync<PgraftException>(() => replaced.Outcome);
        Assert.Equal(StatusCode.OutcomeUnknown, error.Code);
        Assert.True(replaced.Node.Active.Members.Contains(3));
    }

    [Fact]
    public async Task A_change_is_not_done_once_another_entry_is_committed_at_its_index()
    {
        await using var replaced = await ReplacedChange.MakeAsync();

        await replaced.CommitOtherAsync();

        var error = await Assert.ThrowsAsync<PgraftException>(() => replaced.Outcome);
        Assert.Equal(StatusCode.NotDone, error.Code);
        Assert.True(replaced.Node.Active.Members.Contains(3));
    }

    // The next leader may have another configuration.
    [Fact]
    public async Task What_is_not_committed_is_no_answer()
    {
        var peer = new ScriptedPeer
        {
            Votes = true,
            Appends = true,
            BeforeAppend = (kinds, token) => kinds.Contains(EntryKind.Configuration)
                ? Task.Delay(Timeout.Infinite, token)
                : Task.CompletedTask,
        };
        await using var fake = await FakePeer.StartAsync(peer.Answer);
        using var seven = new AbsentMember(7);
        await using var cluster = new TestCluster { ElectionTimeout = 2000 };
        var leader = await LeaderOfAsync(cluster, fake.Address);
        Assert.NotNull(leader.Node.Log.ProposeConfiguration(
            leader.Node.Status.Term,
            leader.Node.Active.Members.Without(2).With(seven.Address)));

        foreach (var change in new Func<Task>[]
        {
            () => leader.Node.AddMemberAsync(seven.Address, TestCluster.Limit),
            () => leader.Node.RemoveMemberAsync(2, TestCluster.Limit),
        })
        {
            var error = await Assert.ThrowsAsync<PgraftException>(change);
            Assert.Equal(StatusCode.WrongState, error.Code);
            Assert.Equal("The last change has not been committed yet.", error.Detail);
        }
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_leader_that_has_lost_its_majority_does_not_say_who_is_a_member(
        bool isMember)
    {
        var peer = new ScriptedPeer { Votes = true, Appends = true };
        await using var fake = await FakePeer.StartAsync(peer.Answer);
        await using var cluster = new TestCluster { ElectionTimeout = 2000 };
        var leader = await LeaderOfAsync(cluster, fake.Address);
        peer.Appends = false;

        var error = await Assert.ThrowsAsync<PgraftException>(() => isMember
            ? leader.Node.AddMemberAsync(fake.Address, TestCluster.Limit)
            : leader.Node.RemoveMemberAsync(9, TestCluster.Limit));

        Assert.Contains(error.Code, (StatusCode[])[StatusCode.NotLeader, StatusCode.TimedOut]);
    }

    // Its vote waits behind the change that makes it a member.
    [Fact]
    public async Task A_candidate_that_has_become_a_member_meanwhile_is_no_guest()
    {
        using var two = new AbsentMember(2);
        using var three = new AbsentMember(3);
        using var seven = new AbsentMember(7);
        await using var cluster = new TestCluster { ElectionTimeout = 5000 };
        var node = cluster.Add(1);
        cluster.Found([node.Address, two.Address, three.Address]);
        await node.StartAsync(TestCluster.Limit);
        var keeper = node.Node.Membership;
        var held = new TaskCompletionSource<bool>();
        var before = keeper.VoteAsync(9, () => new ValueTask<bool>(held.Task), TestCluster.Limit);
        var log = node.Node.Log;
        log.ObserveTerm(1);
        Assert.NotNull(log.ProposeConfiguration(1, node.Node.Active.Members.With(seven.Address)));
        var settling = keeper.SettleAsync(TestCluster.Limit);

        var vote = keeper.VoteAsync(7, () => new ValueTask<bool>(true), TestCluster.Limit);

        Assert.False(node.Node.Active.Members.Contains(7));
        held.SetResult(true);
        Assert.True(await before);
        await settling;
        Assert.True(node.Node.Active.Members.Contains(7));
        Assert.True(await vote);
    }

    private static async Task<TestNode> LeaderOfAsync(TestCluster cluster, MemberAddress other)
    {
        var node = cluster.Add(1);
        cluster.Found([node.Address, other]);
        await node.StartAsync(TestCluster.Limit);
        return await cluster.LeaderAsync();
    }

    /// <summary>The removal of node 3 of three, which the next leader has replaced on this node
    /// with another entry.</summary>
    private sealed class ReplacedChange(
        FakePeer fake, AbsentMember three, TestCluster cluster, PeerChannel next) : IAsyncDisposable
    {
        private long _index;
        private long _term;

        /// <summary>Ends the caller's waiting.</summary>
        public CancellationTokenSource OutOfTime { get; } = new();

        public RaftNode Node => cluster[1].Node;

        public Task Outcome { get; private set; } = Task.CompletedTask;

        public static async Task<ReplacedChange> MakeAsync()
        {
            var sent = new TaskCompletionSource(
                TaskCreationOptions.RunContinuationsAsynchronously);
            var peer = new ScriptedPeer
            {
                Votes = true,
                Appends = true,
                BeforeAppend = async (kinds, token) =>
                {
                    if (kinds.Contains(EntryKind.Configuration))
                    {
                        sent.TrySetResult();
                        await Task.Delay(Timeout.Infinite, token);
                    }
                },
            };
            var fake = await FakePeer.StartAsync(peer.Answer);
            var three = new AbsentMember(3);
            var cluster = new TestCluster { ElectionTimeout = 2000 };
            var node = cluster.Add(1);
            cluster.Found([node.Address, fake.Address, three.Address]);
            await node.StartAsync(TestCluster.Limit);
            await cluster.LeaderAsync();
            var change = new ReplacedChange(fake, three, cluster, node.CallAs(2));
            await change.ReplaceAsync(sent.Task);
            return change;
        }

        /// <summary>The next leader commits its entry.</summary>
        public async Task CommitOtherAsync()
        {
            var heartbeat = new FrameWriter()
                .Int64(_term).Int64(_index).Int64(_term).Int64(_index).Int32(0);
            var answer = new BodyReader(await next.CallAsync(
                MessageType.Append, heartbeat, TimeSpan.FromSeconds(20), TestCluster.Limit));
            Assert.Equal(_term, answer.Int64());
            Assert.NotEqual((byte)HeartbeatResult.Rejected, answer.Byte());
        }

        public async ValueTask DisposeAsync()
        {
            await next.DisposeAsync();
            await cluster.DisposeAsync();
            await fake.DisposeAsync();
            three.Dispose();
            OutOfTime.Dispose();
        }

        private async Task ReplaceAsync(Task sent)
        {
            Outcome = Node.RemoveMemberAsync(3, OutOfTime.Token);
            await sent.WaitAsync(TestCluster.Limit);
            long term = Node.Log.Term;
            (_index, _term) = (Node.Status.LastIndex, term + 1);
            await next.AppendAsync(
                _term, _index - 1, term, new LogRecord(_index, _term, EntryKind.Empty, default));
        }
    }
}
