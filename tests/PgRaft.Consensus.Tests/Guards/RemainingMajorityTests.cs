// What is proposed must be within the power of those who are to commit it: of those who remain, and
// of those who are where they are looked for. And what ends the question whether it is.
//
// Threading: one cluster a test. Failure: the deadline of a wait, with every node's state.
using System.Net;
using System.Net.Sockets;
using PgRaft.Consensus.Tests.Cluster;
using PgRaft.Consensus.Tests.Faults;
using PgRaft.Core;
using PgRaft.Harness;
using Xunit;

namespace PgRaft.Consensus.Tests.Guards;

public sealed class RemainingMajorityTests
{
    // It has no room for the leader's snapshot, say: it answers, and cannot commit anything.
    [Fact]
    public async Task Who_takes_heartbeats_only_does_not_count_as_one_that_remains()
    {
        var complete = new ScriptedPeer { Votes = true, Appends = true };
        var behind = new ScriptedPeer { Votes = true, IsEmpty = true };
        await using var two = await FakePeer.StartAsync(complete.Answer);
        await using var three = await FakePeer.StartAsync(behind.Answer, nodeId: 3);
        await using var cluster = new TestCluster();
        var leader = cluster.Add(1);
        cluster.Found([leader.Address, two.Address, three.Address]);
        await leader.StartAsync(TestCluster.Limit);
        await cluster.LeaderAsync();
        await leader.PutAsync("before", "the removal", TestCluster.Limit);

        await RefusedAsync(() => leader.Node.RemoveMemberAsync(2, TestCluster.Limit), 2);
        await RefusedAsync(() => leader.Node.YieldLeadershipAsync(TestCluster.Limit), 1);

        await leader.PutAsync("after", "the refusal", TestCluster.Limit);
        await leader.Node.RemoveMemberAsync(3, TestCluster.Limit);
        await leader.PutAsync("after", "the removal", TestCluster.Limit);
    }

    // The others are given an election timeout, which may be a minute.
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_removal_that_waits_for_the_others_ends_with_its_caller(bool ofItself)
    {
        await using var network = new FaultyNetwork();
        await using var cluster = PatientCluster(network);
        var leader = await LeaderWithoutNode2Async(cluster, network);
        using var cancel = new CancellationTokenSource();
        var removal = await RemoveUntilItWaitsAsync(cluster, ofItself, cancel.Token);

        await cancel.CancelAsync();

        var error = await Assert.ThrowsAsync<PgraftException>(
            () => removal.WaitAsync(TestCluster.Limit));

        // On a busy machine the removal of another may still wait to be confirmed as the leader.
        Assert.True(
            error.Code == StatusCode.NotDone || (!ofItself && error.Code == StatusCode.TimedOut),
            error.ToString());
        Assert.StartsWith(
            $"removing node {(ofItself ? 1 : 3)} failed", error.Message,
            StringComparison.Ordinal);
        Assert.Equal(NodeRole.Leader, leader.Node.Status.Role);

        // No other change is under way.
        await leader.Node.UpdateMemberAsync(leader.Address, TestCluster.Limit);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_removal_that_waits_for_the_others_ends_with_the_leadership(bool ofItself)
    {
        await using var network = new FaultyNetwork();
        await using var cluster = PatientCluster(network);
        var leader = await LeaderWithoutNode2Async(cluster, network);
        var removal = await RemoveUntilItWaitsAsync(cluster, ofItself, CancellationToken.None);

        await leader.Node.Engine.StepDownAsync(CancellationToken.None);

        var error = await Assert.ThrowsAsync<PgraftException>(
            () => removal.WaitAsync(TestCluster.Limit));
        Assert.Equal(StatusCode.NotLeader, error.Code);
    }

    // Nothing has left this node that could still be done.
    [Fact]
    public async Task A_move_that_is_cancelled_before_it_is_sent_is_not_done()
    {
        await using var network = new FaultyNetwork();
        await using var cluster = PatientCluster(network);
        var leader = await PatientLeaderAsync(cluster);
        using var silent = new TcpListener(IPAddress.Any, 0);
        silent.Start();
        int port = ((IPEndPoint)silent.LocalEndpoint).Port;
        using var cancel = new CancellationTokenSource();

        var moving = leader.Node.UpdateMemberAsync(
            cluster[2].Address with { Port = port }, cancel.Token);
        using (await silent.AcceptTcpClientAsync(TestCluster.Limit))
        {
            await cancel.CancelAsync();
            var error = await Assert.ThrowsAsync<PgraftException>(() => moving);
            Assert.Equal(StatusCode.NotDone, error.Code);
            Assert.Equal("changing the address of node 2 failed", error.Message);
        }

        Assert.Equal(cluster[2].Address, leader.Node.Active.Members.Find(2));
    }

    // The leader would have an entry that it cannot send, and the other a log that is too short for
    // the leader's vote.
    [Fact]
    public async Task A_member_that_is_needed_is_not_expected_where_nobody_answers()
    {
        await using var cluster = await TestCluster.FoundAsync(2);
        var (leader, followers) = await cluster.RolesAsync();
        var wrong = followers[0].Address with { Port = Ports.Next() };
        long last = leader.Node.Status.LastIndex;

        await NotExpectedAsync(leader, wrong, "Of the 2 members, 1 answers.");

        Assert.Equal(last, leader.Node.Status.LastIndex);
        await leader.PutAsync("after", "the refusal", TestCluster.Limit);
        await cluster.AgreeAsync();
    }

    [Fact]
    public async Task Of_four_with_one_down_none_is_expected_where_nobody_answers()
    {
        await using var cluster = await TestCluster.FoundAsync(4);
        var (leader, followers) = await cluster.RolesAsync();
        await followers[0].StopAsync();
        var elsewhere = followers[0].Address with { Port = Ports.Next() };
        var wrong = followers[1].Address with { Port = Ports.Next() };

        await NotExpectedAsync(leader, wrong, "Of the 4 members, 2 answer.");

        // The one that is down is not needed.
        await leader.Node.UpdateMemberAsync(elsewhere, TestCluster.Limit);
        await leader.PutAsync("after", "the refusal", TestCluster.Limit);
    }

    private static async Task NotExpectedAsync(
        TestNode leader, MemberAddress address, string detail)
    {
        var error = await Assert.ThrowsAsync<PgraftException>(
            () => leader.Node.UpdateMemberAsync(address, TestCluster.Limit));
        Assert.Equal(StatusCode.WrongState, error.Code);
        Assert.Equal(
            $"node {address.NodeId} does not answer at 127.0.0.1:{address.Port}, and without it "
            + "there is no majority",
            error.Message);
        Assert.Equal(detail, error.Detail);
        Assert.Contains("must first be started there", error.Hint, StringComparison.Ordinal);
    }

    private static TestCluster PatientCluster(FaultyNetwork network) =>
        new() { Network = network, ElectionTimeout = TestCluster.LongTimeoutMs };

    // Node 1 of three, whose election timeout is longer than any test.
    private static async Task<TestNode> PatientLeaderAsync(TestCluster cluster)
    {
        cluster.AddMany(3);
        cluster[1].ElectionTimeout = 60_000;
        await cluster.StartAllAsync();
        await MoveTests.TransferAsync(cluster, await cluster.LeaderAsync(), cluster[1]);
        return cluster[1];
    }

    // Node 2 is cut off before the term begins: an answer of it that was still on its way would
    // count as a sign of life.
    private static async Task<TestNode> LeaderWithoutNode2Async(
        TestCluster cluster, FaultyNetwork network)
    {
        var leader = await PatientLeaderAsync(cluster);
        await MoveTests.TransferAsync(cluster, leader, cluster[3]);
        network.Isolate(2, [1, 2, 3]);
        await MoveTests.TransferAsync(cluster, cluster[3], leader);
        return leader;
    }

    // Of node 3 or of the leader itself, until it waits for node 2.
    private static async Task<Task> RemoveUntilItWaitsAsync(
        TestCluster cluster, bool ofItself, CancellationToken token)
    {
        var leader = cluster[1].Node;
        if (ofItself)
        {
            return leader.YieldLeadershipAsync(token);
        }

        long asked = TimeProvider.System.GetTimestamp();
        var removal = leader.RemoveMemberAsync(3, token);
        await cluster.UntilAsync(
            () => leader.Loop.ProgressOf(3, leader.Log.Term).AcknowledgedAt >= asked,
            "the leader to be confirmed");
        await cluster[1].PutAsync("beside", "the removal", TestCluster.Limit);
        Assert.False(removal.IsCompleted);
        return removal;
    }

    private static async Task RefusedAsync(Func<Task> removal, int nodeId)
    {
        var error = await Assert.ThrowsAsync<PgraftException>(removal);
        Assert.Equal(StatusCode.WrongState, error.Code);
        Assert.Equal(
            $"removing node {nodeId} would leave the cluster without a majority", error.Message);
        Assert.Equal(
            "Of the 2 members that would remain, 2 answer; committed entries are missing on "
            + "node 3.",
            error.Detail);
        Assert.Equal(
            "Wait until those have caught up (see pgraft.replication), or remove them first.",
            error.Hint);
    }
}
