// Hazards 8 and 48: what a voter has promised binds its own vote too, and what a leader counts on
// is the shortest promise of those who acknowledged. The others are played.
//
// Threading: one test at a time; fakes answer on their own tasks. Failure: asserts.
using System.Diagnostics;
using DotNext.Net.Cluster.Consensus.Raft;
using PgRaft.Consensus.Leadership;
using PgRaft.Consensus.Tests.Cluster;
using PgRaft.Consensus.Transport;
using PgRaft.Harness;
using Xunit;

namespace PgRaft.Consensus.Tests.Guards;

public sealed class PromiseGuardTests
{
    // The leader that it acknowledged may count on the longer promise, and be cut off; the third
    // has not heard of that leader for long, and would vote for anybody.
    [Fact]
    public async Task A_voter_that_is_restarted_with_a_shorter_timeout_does_not_stand_sooner()
    {
        var asked = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        await using var third = await FakePeer.StartAsync(
            (request, answer, _) =>
            {
                if (request.Type == MessageType.Vote)
                {
                    asked.TrySetResult();
                }

                long term = new BodyReader(request.Body).Int64();
                byte granted = request.Type == MessageType.PreVote
                    ? (byte)PreVoteResult.Accepted : (byte)1;
                answer.Int64(term).Byte(granted);
                return ValueTask.CompletedTask;
            },
            nodeId: 3);
        await using var cluster = new TestCluster();
        var node = cluster.Add(1);
        node.ElectionTimeout = 3000;
        cluster.Found(
            [
                node.Address,
                node.Address with { NodeId = 2, Port = Ports.Next() },
                third.Address,
            ]);
        await node.StartAsync(TestCluster.Limit);
        await using (var leader = node.CallAs(2))
        {
            await leader.AppendAsync(5, 0, 0);
        }

        var sinceAcknowledged = Stopwatch.StartNew();
        await node.StopAsync();
        node.ElectionTimeout = 0;
        await node.StartAsync(TestCluster.Limit);

        await asked.Task.WaitAsync(TestCluster.Limit);
        Assert.InRange(sinceAcknowledged.ElapsedMilliseconds, 3000, long.MaxValue);
    }

    [Fact]
    public async Task A_move_does_not_make_the_lease_longer()
    {
        const int shorterMs = 300;
        await using var taking = await TakingPeer.FollowAsync();
        var leader = taking.Leader.Node;
        var peer = leader.GetMembers().Single(m => m.Address.NodeId != 1).Address;

        // Nobody is there: what the peer promised at its old address is all there is.
        Assert.NotNull(leader.Log.ProposeConfiguration(
            leader.Status.Term,
            leader.Active.Members.With(peer with { Port = Ports.Next() })));
        await taking.Cluster.UntilAsync(
            () => leader.Active.IsSettled, "the change to take effect");

        var limit = TestCluster.Limit;
        while (leader.Loop.HoldsLease)
        {
            limit.ThrowIfCancellationRequested();
            long deadline = leader.Status.LeaseDeadlineNs;
            long now = Moment.ToNs(Stopwatch.GetTimestamp());
            Assert.InRange(deadline, 0, now + (shorterMs * 1_000_000L));
        }
    }

    // Hazard 48: the term goes on between the look at the vote and its storing, so that the vote is
    // stored in another term than the one it was asked for in.
    [Fact]
    public async Task A_vote_counts_in_the_term_that_it_is_stored_in()
    {
        await using var cluster = new TestCluster { ElectionTimeout = 5000 };
        var node = cluster.AddAmongAbsent(1);
        await node.StartAsync(TestCluster.Limit);
        var log = node.Node.Log;
        log.Changed += () =>
        {
            if (log.Term == 5)
            {
                log.ObserveTerm(6);
            }
        };
        await using var candidate = node.CallAs(2);

        var (term, granted) = await candidate.VoteAsync(5);

        Assert.False(granted);
        Assert.Equal(6, term);
    }
}
