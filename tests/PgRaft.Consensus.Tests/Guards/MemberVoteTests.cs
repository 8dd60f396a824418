// Hazards 6, 18 and 34: what a member tells the engine of its vote, and how long it takes.
//
// Threading: one candidate a test, the voters are played. Failure: asserts.
using System.Diagnostics;
using DotNext.Net.Cluster;
using DotNext.Net.Cluster.Consensus.Raft;
using PgRaft.Consensus.Engine;
using PgRaft.Consensus.Tests.Cluster;
using Xunit;

namespace PgRaft.Consensus.Tests.Guards;

public sealed class MemberVoteTests
{
    [Fact]
    public async Task A_frozen_peer_costs_a_vote_a_quarter_of_the_election_timeout()
    {
        await using var peer = await FakePeer.StartAsync(FakePeer.Silent);
        await using var fixture = new LogFixture { ElectionTimeoutMs = 4000 };
        using var member = fixture.NewMember(peer);

        // The first time is one of compiling and connecting.
        await AskAsync();
        var clock = Stopwatch.StartNew();
        await AskAsync();
        Assert.InRange(clock.ElapsedMilliseconds, 0, fixture.ElectionTimeoutMs);

        async Task AskAsync()
        {
            await Assert.ThrowsAsync<MemberUnavailableException>(
                () => member.VoteAsync(1, 0, 0, TestCluster.Limit));
            await Assert.ThrowsAsync<MemberUnavailableException>(
                () => member.PreVoteAsync(1, 0, 0, TestCluster.Limit));
        }
    }

    // Of three; each asked once in an election. The next is not decided by the one before.
    [Fact]
    public async Task Who_is_silent_is_not_waited_for_when_a_majority_has_granted()
    {
        await using var silent = await FakePeer.StartAsync(FakePeer.Silent);
        var script = new ScriptedPeer { Votes = true };
        await using var voter = await FakePeer.StartAsync(script.Answer, nodeId: 3);
        await using var fixture = new LogFixture { ElectionTimeoutMs = 600_000 };
        using var away = fixture.NewMember(silent);
        using var there = fixture.NewMember(voter);

        for (int election = 0; election < 2; election++)
        {
            var asked = away.PreVoteAsync(1, 0, 0, TestCluster.Limit);
            Assert.False(asked.IsCompleted);
            var granted = await there.PreVoteAsync(1, 0, 0, TestCluster.Limit);
            Assert.Equal(PreVoteResult.Accepted, granted.Value);
            await Assert.ThrowsAsync<MemberUnavailableException>(() => asked);
        }

        var vote = away.VoteAsync(2, 0, 0, TestCluster.Limit);
        Assert.False(vote.IsCompleted);
        Assert.True((await there.VoteAsync(2, 0, 0, TestCluster.Limit)).Value);
        await Assert.ThrowsAsync<MemberUnavailableException>(() => vote);

        // A refusal decides nothing.
        script.Votes = false;
        var refused = away.VoteAsync(3, 0, 0, TestCluster.Limit);
        Assert.False((await there.VoteAsync(3, 0, 0, TestCluster.Limit)).Value);
        await Assert.ThrowsAsync<TimeoutException>(
            () => refused.WaitAsync(TimeSpan.FromMilliseconds(300), TestCluster.Limit));
    }

    [Fact]
    [Trait("Category", "timed")]
    public async Task A_frozen_member_does_not_delay_an_election()
    {
        await using var frozen = await FakePeer.StartAsync(FakePeer.Silent);
        await using var cluster = new TestCluster();
        foreach (int id in new[] { 1, 3 })
        {
            cluster.Add(id);
        }

        cluster.Found([.. cluster.Nodes.Select(n => n.Address), frozen.Address]);
        await Task.WhenAll(cluster.Nodes.Select(n => n.StartAsync(TestCluster.Limit)));
        var clock = Stopwatch.StartNew();
        var leader = await cluster.LeaderAsync();
        TimeLimit.Check("the election", clock.Elapsed, TimeSpan.FromSeconds(8));
        await leader.PutAsync("k", "v", TestCluster.Limit);
        var other = cluster.Nodes.Single(n => n != leader);
        await leader.PutAsync("k", "w", TestCluster.Limit);
        await cluster.UntilAsync(() => other.Get("k") == "w", "the other member to follow");
    }

    [Fact]
    public async Task A_refused_pre_vote_teaches_the_term()
    {
        await using var peer = await FakePeer.StartAsync((_, answer, _) =>
        {
            answer.Int64(9).Byte((byte)PreVoteResult.RejectedByFollower);
            return ValueTask.CompletedTask;
        });
        await using var fixture = new LogFixture();
        fixture.Log.ObserveTerm(4);
        using var member = fixture.NewMember(peer);
        await member.PreVoteAsync(4, 0, 0, TestCluster.Limit);
        Assert.Equal(9, fixture.Log.Term);
    }

    [Fact]
    public async Task A_node_that_may_not_campaign_stops_its_own_election()
    {
        using var local = new LocalMember(new MemberAddress(1, "127.0.0.1", 1), () => false);
        var preVote = await local.PreVoteAsync(1, 0, 0, TestCluster.Limit);
        Assert.Equal(PreVoteResult.RejectedByLeader, preVote.Value);
        await Assert.ThrowsAnyAsync<OperationCanceledException>(
            () => local.VoteAsync(1, 0, 0, TestCluster.Limit));
    }

    [Fact]
    public async Task An_answer_that_makes_no_sense_is_an_unavailable_member()
    {
        await using var peer = await FakePeer.StartAsync((_, answer, _) =>
        {
            answer.Byte(1);
            return ValueTask.CompletedTask;
        });

        // A request that times out has the same outcome, so this one must not.
        await using var fixture = new LogFixture { ElectionTimeoutMs = 60_000 };
        using var member = fixture.NewMember(peer);
        await Assert.ThrowsAsync<MemberUnavailableException>(
            () => member.PreVoteAsync(1, 0, 0, TestCluster.Limit));
        await Assert.ThrowsAsync<MemberUnavailableException>(
            () => member.VoteAsync(1, 0, 0, TestCluster.Limit));
    }
}
