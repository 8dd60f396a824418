// Clusters that would have stopped for good, although a majority was up and connected.
//
// Threading: one cluster a test. Failure: the deadline of a wait, with every node's state.
using System.Diagnostics;
using DotNext.Net.Cluster.Consensus.Raft;
using PgRaft.Consensus.Storage;
using PgRaft.Consensus.Tests.Cluster;
using PgRaft.Consensus.Tests.Faults;
using PgRaft.Consensus.Transport;
using PgRaft.Core;
using Xunit;

namespace PgRaft.Consensus.Tests.Guards;

public sealed class LivenessGuardTests
{
    private const int HandingOver = 131;

    [Fact]
    public async Task The_second_of_two_voters_can_be_removed_under_load()
    {
        await using var cluster = new TestCluster();
        var (one, two) = await TwoVotersAsync(cluster);
        using var stop = new CancellationTokenSource();
        var load = Enumerable.Range(0, 8).Select(i => WriteUntilAsync(one, $"k{i}", stop.Token));
        var writers = load.ToArray();
        await cluster.UntilAsync(() => one.Node.Status.AppliedIndex > 200, "some load");

        await one.Node.RemoveMemberAsync(two.Address.NodeId, TestCluster.Limit);

        await stop.CancelAsync();
        await Task.WhenAll(writers);
        await one.PutAsync("after", "the removal", TestCluster.Limit);
        Assert.Equal("the removal", one.Get("after"));
    }

    // At once, when nobody has missed the one that is down yet.
    [Fact]
    public async Task A_removal_that_would_leave_no_majority_is_refused()
    {
        await using var cluster = await TestCluster.FoundAsync(3);
        var (leader, followers) = await cluster.RolesAsync();
        await cluster.AgreeAsync();
        var (down, up) = (followers[0].Address.NodeId, followers[1].Address.NodeId);
        await followers[0].StopAsync();

        var error = await Assert.ThrowsAsync<PgraftException>(
            () => leader.Node.RemoveMemberAsync(up, TestCluster.Limit));

        Assert.Equal(StatusCode.WrongState, error.Code);
        await leader.PutAsync("after", "the refusal", TestCluster.Limit);
        await leader.Node.RemoveMemberAsync(down, TestCluster.Limit);
        await leader.PutAsync("after", "the removal", TestCluster.Limit);
        Assert.Equal(2, leader.Node.GetMembers().Count);
    }

    // Whoever takes over would refuse it, and leadership have moved for nothing.
    [Fact]
    public async Task A_leader_does_not_step_aside_for_a_removal_that_would_leave_no_majority()
    {
        await using var cluster = await TestCluster.FoundAsync(3);
        var (leader, followers) = await cluster.RolesAsync();
        int down = followers[0].Address.NodeId;
        await followers[0].StopAsync();
        long term = leader.Node.Status.Term;

        var error = await Assert.ThrowsAsync<PgraftException>(
            () => leader.Node.YieldLeadershipAsync(TestCluster.Limit));

        Assert.Equal(StatusCode.WrongState, error.Code);
        Assert.Contains("without a majority", error.Message, StringComparison.Ordinal);
        Assert.Equal(NodeRole.Leader, leader.Node.Status.Role);
        Assert.Equal(term, leader.Node.Status.Term);
        await leader.PutAsync("after", "the refusal", TestCluster.Limit);
    }

    // The candidate is a member by an entry that this voter does not have yet.
    [Fact]
    public async Task A_candidate_that_the_voter_does_not_know_yet_gets_its_vote()
    {
        using var two = new AbsentMember(2);
        await using var cluster = new TestCluster();
        var node = cluster.Add(1);
        cluster.Found([node.Address, two.Address]);
        await node.StartAsync(TestCluster.Limit);
        await using var leader = node.CallAs(2);
        await using var stranger = node.CallAs(9);
        await AskAsync(stranger, MessageType.PreVote, 1);
        await AppendAsync(leader, 1, 0, 0, 0, 1);

        Assert.False(await AskAsync(stranger, MessageType.Vote, 5), "A leader was just heard.");
        await cluster.UntilAsync(
            () => AskAsync(stranger, MessageType.PreVote, 6), "the voter's faith to end");
        long term = 6;
        await cluster.UntilAsync(
            () => AskAsync(stranger, MessageType.Vote, ++term), "a vote of a newer term");

        Assert.Equal([1, 2], node.Node.GetMembers().Select(m => m.Address.NodeId));
        Assert.True(await AppendAsync(stranger, term, 0, 0, 0, term), "Its append is accepted.");
    }

    [Fact]
    public async Task Leadership_given_up_by_a_call_that_is_cancelled_is_taken_in_a_later_term()
    {
        await using var cluster = await TestCluster.FoundAsync(
            3, electionTimeout: TestCluster.ElectionTimeoutMs);
        var leader = await cluster.LeaderAsync();
        long term = leader.Node.Status.Term;
        var clock = Stopwatch.StartNew();
        using var cancel = new CancellationTokenSource();
        ((LoggerFactoryForTests)cluster.Loggers).Heard = e =>
        {
            if (e == HandingOver)
            {
                cancel.Cancel();
            }
        };

        var error = await Assert.ThrowsAsync<PgraftException>(
            () => leader.Node.YieldLeadershipAsync(cancel.Token));

        Assert.Equal(StatusCode.TimedOut, error.Code);
        await cluster.UntilAsync(
            () => cluster.Nodes.Any(n => LeadsAfter(n, term)), "a leader of a later term");

        // The old leader does not campaign for four election timeouts. If the others have elected
        // nobody by then, as after a split vote, it may win again.
        Assert.False(
            LeadsAfter(leader, term)
                && clock.ElapsedMilliseconds < 3 * TestCluster.ElectionTimeoutMs,
            "The old leader has left the others no time.");
        await cluster.PutAsync("after", "the yield");
        await cluster.AgreeAsync();

        static bool LeadsAfter(TestNode node, long term) =>
            node.Node.Status is { Role: NodeRole.Leader } status && status.Term > term;
    }

    // Elected with an entry that never left, then overtaken by a leader with a shorter log: the
    // engine's wait for that entry to be applied must not hide the next election.
    [Fact]
    public async Task A_leader_whose_first_entry_was_replaced_leads_again_later()
    {
        var peer = new ScriptedPeer();
        await using var fake = await FakePeer.StartAsync(peer.Answer);
        await using var cluster = new TestCluster();
        var node = cluster.Add(1);
        cluster.Found([node.Address, fake.Address]);
        await node.StartAsync(TestCluster.Limit);
        await using var call = node.CallAs(2);
        await AppendAsync(call, 1, 0, 0, 0, 1, 1, 1);
        peer.Votes = true;
        await cluster.UntilAsync(() => node.Node.Status.LastIndex >= 4, "an election won");
        peer.Votes = false;
        await cluster.UntilAsync(
            () => node.Node.Status.Role != NodeRole.Leader && peer.Refused > 0, "leadership lost");

        long term = 0;
        await cluster.UntilAsync(
            async () =>
            {
                term = node.Node.Status.Term + 1;
                return await AppendAsync(call, term, 0, 0, 1, term);
            },
            "another leader with a shorter log");
        await AppendAsync(call, term, 1, term, 1);
        peer.Votes = true;
        peer.Appends = true;

        await cluster.LeaderAsync();
        await node.PutAsync("k", "v", TestCluster.Limit);
        Assert.Equal("v", node.Get("k"));
    }

    // One follower catches up slowly while the other misses a round: the rounds must go on.
    [Fact]
    [Trait("Category", "timed")]
    public async Task A_slow_catch_up_does_not_hold_up_the_others()
    {
        await using var network = new FaultyNetwork();
        var runtime = TestCluster.DefaultRuntime with
        {
            MaxLogEntries = 100_000,
            SnapshotIntervalEntries = 1_000_000,
            BatchSizeEntries = 1,
        };
        await using var cluster = await TestCluster.FoundAsync(
            3, runtime, network: network, electionTimeout: TestCluster.ElectionTimeoutMs);
        var slow = (await cluster.RolesAsync()).Followers[0];
        await slow.StopAsync();
        for (int i = 0; i < 20; i++)
        {
            await Task.WhenAll(Enumerable.Range(0, 50).Select(
                k => cluster.PutAsync($"k{k}", "v")));
        }

        var leader = await cluster.LeaderAsync();
        var other = cluster.Nodes.Single(n => n != slow && n != leader);

        // 1,000 entries, one a round trip of 20 ms: 20 s without an end to the round.
        int from = leader.Address.NodeId;
        network.Delay(from, slow.Address.NodeId, TimeSpan.FromMilliseconds(20));
        await slow.StartAsync(TestCluster.Limit);
        await cluster.UntilAsync(() => slow.Node.Status.LastIndex > 0, "the catch-up to begin");
        network.Cut(from, other.Address.NodeId);
        network.Cut(other.Address.NodeId, from);
        await cluster.UntilAsync(
            () => leader.Node.Status.LeaseDeadlineNs == 0
                || leader.Node.Status.Role != NodeRole.Leader
                || !leader.Node.GetReplication().Single(
                    f => f.NodeId == other.Address.NodeId).IsActive,
            "the other to be missed");
        network.Heal();
        network.Delay(from, slow.Address.NodeId, TimeSpan.FromMilliseconds(20));

        var clock = System.Diagnostics.Stopwatch.StartNew();
        await cluster.UntilAsync(
            async () => await WriteAsync(await cluster.LeaderAsync(), "after"), "a write");
        TimeLimit.Check("a write", clock.Elapsed, TimeSpan.FromSeconds(8));
        Assert.True(slow.Node.Status.LastIndex < 900, "The catch-up was over before the write.");
    }

    private static async Task<(TestNode One, TestNode Two)> TwoVotersAsync(TestCluster cluster)
    {
        var one = cluster.Add(1);
        await one.StartAsync(TestCluster.Limit);
        await one.Node.BootstrapAsync(TestCluster.Limit);
        var two = cluster.Add(2);
        await two.StartAsync(TestCluster.Limit);
        await one.Node.AddMemberAsync(two.Address, TestCluster.Limit);
        return (one, two);
    }

    private static async Task WriteUntilAsync(TestNode node, string key, CancellationToken stop)
    {
        while (!stop.IsCancellationRequested)
        {
            await WriteAsync(node, key);
        }
    }

    private static async Task<bool> WriteAsync(TestNode node, string key)
    {
        using var limit = new CancellationTokenSource(TimeSpan.FromSeconds(2));
        try
        {
            await node.PutAsync(key, "v", limit.Token);
            return true;
        }
        catch (PgraftException)
        {
            return false;
        }
    }

    /// <summary>Whether a candidate with a long log gets the vote.</summary>
    private static async Task<bool> AskAsync(PeerChannel voter, MessageType type, long term)
    {
        var request = new FrameWriter().Int64(term).Int64(1000).Int64(term);
        var answer = new BodyReader(
            await voter.CallAsync(type, request, TimeSpan.FromSeconds(5), TestCluster.Limit));
        answer.Int64();
        return answer.Byte() == 1;
    }

    /// <summary>Whether the node accepted it.</summary>
    private static async Task<bool> AppendAsync(
        PeerChannel to, long term, long previousIndex, long previousTerm, long commitIndex,
        params long[] terms)
    {
        var request = new FrameWriter()
            .Int64(term).Int64(previousIndex).Int64(previousTerm).Int64(commitIndex)
            .Int32(terms.Length);
        foreach (long entryTerm in terms)
        {
            request.Int64(entryTerm).Byte((byte)EntryKind.Empty).Bytes([]);
        }

        var answer = new BodyReader(
            await to.CallAsync(
                MessageType.Append, request, TimeSpan.FromSeconds(5), TestCluster.Limit));
        return answer.Int64() <= term && answer.Byte() != (byte)HeartbeatResult.Rejected;
    }
}
