// A disk that hangs without an error, and a snapshot that takes long,
// must not keep a majority that could go on from going on; nor may a member that is long dead keep
// a leader from heartbeats, or from noticing that it has no majority.
using System.Diagnostics;
using DotNext.Net.Cluster.Consensus.Raft;
using PgRaft.Consensus.Tests.Cluster;
using PgRaft.Consensus.Tests.Faults;
using PgRaft.Consensus.Tests.Storage;
using PgRaft.Consensus.Transport;
using PgRaft.Core;
using Xunit;

namespace PgRaft.Consensus.Tests.Guards;

[Trait("Category", "slow")]
public sealed class StallGuardTests
{
    // What a busy machine may add to a time that is measured, ms.
    private const int Latitude = 1000;

    private const int IsDiskStalled = 113;

    [Fact]
    [Trait("Category", "timed")]
    public async Task A_leader_whose_disk_stands_still_is_replaced_and_comes_back_as_a_follower()
    {
        // So long that a busy machine does not end the leadership first.
        await using var cluster = new TestCluster { ElectionTimeout = 1000 };
        var disks = AddOnDisks(cluster, 3);
        cluster.Found([.. cluster.Nodes.Select(n => n.Address)]);
        await cluster.StartAllAsync();
        var leader = await cluster.LeaderAsync();
        await leader.PutAsync("before", "v", TestCluster.Limit);
        long term = leader.Node.Status.Term;

        using var running = new ManualResetEventSlim();
        disks[leader].HoldSyncs = running;
        var hanging = leader.PutAsync("hanging", "v", TestCluster.Limit).AsTask();
        var clock = Stopwatch.StartNew();
        TestNode next;
        try
        {
            next = await cluster.LeaderAsync(otherThan: leader);
            await next.PutAsync("after", "v", TestCluster.Limit);
            TimeLimit.Check("a write", clock.Elapsed, TimeSpan.FromSeconds(10));
            await cluster.UntilAsync(
                () => cluster.Said(IsDiskStalled).Count > 0, "the old leader to say why");
            Assert.False(leader.Node.Loop.HoldsLease, "The stalled node still holds a lease.");
        }
        finally
        {
            running.Set();
        }

        await cluster.UntilAsync(
            () => leader.Get("after") == "v" && leader.Node.Status.Role == NodeRole.Follower,
            "the old leader to follow");
        var outcome = await Record.ExceptionAsync(() => hanging);
        Assert.True(
            outcome is null or PgraftException
            {
                Code: StatusCode.NotDone or StatusCode.OutcomeUnknown,
            },
            $"{outcome}");
        await cluster.AgreeAsync();
        Assert.Matches(
            $"^the disk of node {leader.Address.NodeId} has not finished a write for [0-9]+ ms: "
            + $"leadership of term {term} is given up$",
            Assert.Single(cluster.Said(IsDiskStalled)));
    }

    // The later term cannot be saved. Nobody who follows another leader would tell this one that
    // its disk hangs.
    [Fact]
    public async Task A_leader_that_was_replaced_gives_up_although_its_disk_hangs()
    {
        bool isReplaced = false;
        await using var peer = await FakePeer.StartAsync((request, answer, _) =>
        {
            if (request.Type != MessageType.Append)
            {
                answer.Int64(new BodyReader(request.Body).Int64()).Byte(1);
            }
            else if (Volatile.Read(ref isReplaced))
            {
                answer.Int64(1000).Byte((byte)HeartbeatResult.Rejected).Int64(0);
            }
            else
            {
                FakePeer.Take(request, answer);
            }

            return ValueTask.CompletedTask;
        });
        await using var cluster = new TestCluster();
        var disks = AddOnDisks(cluster, 1);
        cluster.Found([cluster[1].Address, peer.Address]);
        await cluster[1].StartAsync(TestCluster.Limit);
        await cluster.LeaderAsync();
        using var running = new ManualResetEventSlim();
        disks[cluster[1]].HoldSyncs = running;
        try
        {
            Volatile.Write(ref isReplaced, true);
            await cluster.UntilAsync(
                () => cluster[1].Node.View.LeaderTerm is null, "the leader to give up");
            Assert.InRange(cluster[1].Node.Log.Term, 1, 999);
            await cluster.UntilAsync(
                () => cluster.Said(IsDiskStalled).Count == 1, "it to say that its disk hangs");
        }
        finally
        {
            running.Set();
        }
    }

    // Of four members one has an entry more than the others and is cut off, and another one's disk
    // hangs in the write of a term. The two that are left need a third vote, which they cannot
    // have; the first needs theirs, and nobody puts it off.
    [Fact]
    public async Task Who_cannot_vote_agrees_to_no_election()
    {
        await using var network = new FaultyNetwork();
        await using var cluster = new TestCluster { Network = network };
        var disks = AddOnDisks(cluster, 4);
        await cluster.StartAllAsync();
        var (leader, followers) = await cluster.RolesAsync();
        var hung = followers[0];
        using var running = new ManualResetEventSlim();
        disks[hung].HoldSyncsOf = "term";
        disks[hung].HoldSyncs = running;
        try
        {
            await leader.PutAsync("before", "v", TestCluster.Limit);
            network.Isolate(
                leader.Address.NodeId, followers.Select(f => f.Address.NodeId));
            var extra = leader.PutAsync("extra", "v", TestCluster.Limit).AsTask();
            await cluster.UntilAsync(
                () => leader.Node.Status.Role != NodeRole.Leader, "the leader to give up");

            await NoElectionsAsync(cluster, followers[1..]);
            network.Heal();
            var next = await cluster.LeaderAsync();
            await next.PutAsync("after", "v", TestCluster.Limit);

            Assert.Same(leader, next);
            Assert.True(await Record.ExceptionAsync(() => extra) is null or PgraftException);
        }
        finally
        {
            running.Set();
        }

        await cluster.AgreeAsync();
        Assert.Equal("v", leader.Get("extra"));
    }

    // Ongaro 2014 §10.2.1: nobody waits for the leader's own disk but its commit index.
    [Fact]
    public async Task What_a_leader_is_still_syncing_the_others_have_on_disk()
    {
        await using var cluster = new TestCluster { ElectionTimeout = 2000 };
        var disks = AddOnDisks(cluster, 3);
        await cluster.StartAllAsync();
        var (leader, _) = await cluster.RolesAsync();
        await leader.PutAsync("before", "v", TestCluster.Limit);
        long before = leader.Node.Status.LastIndex;
        using var running = new ManualResetEventSlim();
        disks[leader].HoldSyncs = running;
        var put = leader.PutAsync("k", "v", TestCluster.Limit).AsTask();
        try
        {
            await cluster.UntilAsync(
                () => leader.Node.GetReplication().Count(f => f.MatchIndex > before) == 2,
                "both followers to have it on disk");
            Assert.Equal(before, leader.Node.Status.CommitIndex);
            Assert.False(put.IsCompleted, "The put was answered before the leader had it on disk.");
        }
        finally
        {
            running.Set();
        }

        await put;
    }

    // A leader that has given up comes again, each time with a connection and with entries.
    [Fact]
    [Trait("Category", "timed")]
    public async Task An_append_for_a_disk_that_hangs_is_given_up()
    {
        await using var cluster = new TestCluster();
        var disks = AddOnDisks(cluster, 1);
        cluster.Found([]);
        await cluster[1].StartAsync(TestCluster.Limit);
        await using var first = FakePeer.Call(cluster[1].Address, 2);
        await using var second = FakePeer.Call(cluster[1].Address, 2);
        Assert.True(await FakePeer.InviteAsync(first));
        using var running = new ManualResetEventSlim();
        disks[cluster[1]].HoldSyncs = running;
        var hanging = first.AppendAsync(1, 0, 0, LogFixture.Record(1, 1));
        try
        {
            await cluster.UntilAsync(
                () => cluster[1].Node.IsDiskStalled, "the node to notice its disk");
            var clock = Stopwatch.StartNew();
            await Assert.ThrowsAsync<PeerUnavailableException>(
                () => second.AppendAsync(1, 0, 0, LogFixture.Record(1, 1)));
            TimeLimit.Check(
                "the refusal", clock.Elapsed,
                TimeSpan.FromMilliseconds(TestCluster.ElectionTimeoutMs + (2 * Latitude)));
            Assert.False(hanging.IsCompleted);
        }
        finally
        {
            running.Set();
        }

        await hanging;
    }

    // One thread reads what all clients send, and proposes their writes.
    [Fact]
    public async Task A_proposal_does_not_keep_its_thread_while_a_term_is_being_written()
    {
        await using var fixture = new LogFixture();
        fixture.Log.ObserveTerm(1);
        var writing = await fixture.WriteTermAsync(2);

        var pending = await Task
            .Run(() => fixture.Log.TryPropose(1, "x"u8), TestCluster.Limit)
            .WaitAsync(TimeSpan.FromSeconds(5), TestCluster.Limit);
        Assert.Null(pending);
        using var impatient = new CancellationTokenSource();
        var first = fixture.Log.ProposeWhenFreeAsync(1, new byte[1], TestCluster.Limit).AsTask();
        var second = fixture.Log.ProposeWhenFreeAsync(1, new byte[1], impatient.Token).AsTask();
        await impatient.CancelAsync();
        var error = await Assert.ThrowsAsync<PgraftException>(() => second);
        Assert.Equal(StatusCode.NotDone, error.Code);
        Assert.False(first.IsCompleted);

        // The term is over by then.
        fixture.TermGate.Open();
        await writing;
        Assert.Null(await first.WaitAsync(TestCluster.Limit));
        Assert.Equal(0, fixture.Log.Records.LastIndex);
    }

    private static Dictionary<TestNode, SimulatedDisk> AddOnDisks(TestCluster cluster, int count)
    {
        var disks = new Dictionary<TestNode, SimulatedDisk>();
        for (int id = 1; id <= count; id++)
        {
            var disk = new SimulatedDisk();
            var node = cluster.Add(cluster.Prepare(id, disk, TimeProvider.System, founding: true));
            disks.Add(node, disk);
        }

        return disks;
    }

    // For so long that any of them would have stood again.
    private static Task NoElectionsAsync(TestCluster cluster, TestNode[] nodes)
    {
        long term = -1;
        var clock = Stopwatch.StartNew();
        return cluster.UntilAsync(
            () =>
            {
                long newest = nodes.Max(n => n.Node.Status.Term);
                if (newest != term)
                {
                    term = newest;
                    clock.Restart();
                }

                return clock.ElapsedMilliseconds > TestCluster.ElectionTimeoutMs * 5;
            },
            "elections to end");
    }

    // One follower takes a snapshot slowly while the other misses a round: the rounds must go on.
    [Fact]
    [Trait("Category", "timed")]
    public async Task A_slow_snapshot_does_not_hold_up_the_others()
    {
        await using var network = new FaultyNetwork();
        var runtime = TestCluster.DefaultRuntime with
        {
            MaxLogEntries = 0,
            SnapshotIntervalEntries = 40,
        };
        await using var cluster = await TestCluster.FoundAsync(
            3, runtime, network: network, electionTimeout: TestCluster.ElectionTimeoutMs);
        var slow = (await cluster.RolesAsync()).Followers[0];
        await slow.StopAsync();
        await FillAsync(cluster, entries: 400, bytes: 100_000);
        var leader = await cluster.LeaderAsync();
        var other = cluster.Nodes.Single(n => n != slow && n != leader);
        await cluster.UntilAsync(
            () => leader.Node.Status.FirstIndex > 100, "the log to be compacted");

        // 40 MB in pieces of half a megabyte, 150 ms each: 12 s and more.
        int from = leader.Address.NodeId;
        var delay = TimeSpan.FromMilliseconds(150);
        network.Delay(from, slow.Address.NodeId, delay);
        await slow.StartAsync(TestCluster.Limit);
        await cluster.UntilAsync(
            () => StateOf(leader, slow) == "snapshot", "the transfer to begin");
        network.Cut(from, other.Address.NodeId);
        network.Cut(other.Address.NodeId, from);
        await cluster.UntilAsync(
            () => leader.Node.Status.Role != NodeRole.Leader
                || StateOf(leader, other) == "unreachable",
            "the other to be missed");
        network.Heal();
        network.Delay(from, slow.Address.NodeId, delay);

        var clock = Stopwatch.StartNew();
        await cluster.UntilAsync(
            async () => await WriteAsync(await cluster.LeaderAsync(), "after"), "a write");
        TimeLimit.Check("a write", clock.Elapsed, TimeSpan.FromSeconds(8));
        Assert.Equal(0, slow.Node.Status.AppliedIndex);
        network.Heal();
        await cluster.UntilAsync(() => slow.Get("after") == "v", "the slow one to catch up");
    }

    // Fewer rounds than the engine's queue for a member holds: when it is full, the rest counts as
    // missing at once.
    [Fact]
    public async Task A_leader_notices_a_lost_majority_when_a_member_was_missing_before()
    {
        await using var cluster = await TestCluster.FoundAsync(
            3, electionTimeout: TestCluster.ElectionTimeoutMs);
        var (leader, followers) = await cluster.RolesAsync();
        await followers[0].StopAsync();
        long sent = leader.Node.Status.HeartbeatsSent;
        await cluster.UntilAsync(
            () => leader.Node.Status.HeartbeatsSent > sent + 40, "rounds to queue for the dead");

        await followers[1].StopAsync();
        var clock = Stopwatch.StartNew();
        await cluster.UntilAsync(
            () => leader.Node.Status.Role != NodeRole.Leader, "the leader to give up");

        Assert.InRange(
            clock.ElapsedMilliseconds, 0, TestCluster.ElectionTimeoutMs * 2 + Latitude);
    }

    // Appends of one entry each, 20 ms each: a slow member's part of a round ends without its last
    // entry, and the engine waits for the third one's word.
    [Fact]
    public async Task A_leader_with_a_member_away_is_heard_by_a_slow_one()
    {
        await using var network = new FaultyNetwork();
        var runtime = TestCluster.DefaultRuntime with { BatchSizeEntries = 1 };
        await using var cluster = await TestCluster.FoundAsync(
            3, runtime, electionTimeout: 1000, network: network);
        var (leader, followers) = await cluster.RolesAsync();
        var (gone, slow) = (followers[0], followers[1]);
        await gone.StopAsync();
        network.Delay(
            leader.Address.NodeId, slow.Address.NodeId, TimeSpan.FromMilliseconds(20));
        await cluster.UntilAsync(
            () => StateOf(leader, gone) == "unreachable", "the dead to be missed");
        long asked = slow.Node.Status.ElectionsTriggered;
        int timeouts = Timeouts(cluster, slow);

        for (int i = 0; i < 5; i++)
        {
            await Task.WhenAll(Enumerable.Range(0, 50).Select(
                k => leader.PutAsync($"k{k}", "v", TestCluster.Limit).AsTask()));
        }

        Assert.Equal(timeouts, Timeouts(cluster, slow));
        Assert.Equal(asked, slow.Node.Status.ElectionsTriggered);
    }

    // Its absence was noticed by a leader that is elected again.
    [Fact]
    public async Task A_member_that_was_away_counts_in_the_next_term()
    {
        await using var cluster = await TestCluster.FoundAsync(2);
        var (leader, followers) = await cluster.RolesAsync();
        long term = leader.Node.Status.Term;
        await followers[0].StopAsync();
        await cluster.UntilAsync(
            () => leader.Node.Status.Role != NodeRole.Leader, "the leader to give up");

        await followers[0].StartAsync(TestCluster.Limit);
        var next = await cluster.LeaderAsync();
        await next.PutAsync("after", "v", TestCluster.Limit);
        Assert.InRange(next.Node.Status.Term, term + 1, term + 2);
    }

    private static int Timeouts(TestCluster cluster, TestNode node) =>
        ((LoggerFactoryForTests)cluster.Loggers).Text.Split('\n').Count(
            line => line.Contains(
                $"election timeout: node {node.Address.NodeId} ", StringComparison.Ordinal));

    private static string StateOf(TestNode leader, TestNode follower) =>
        leader.Node.GetReplication()
            .SingleOrDefault(f => f.NodeId == follower.Address.NodeId)?.State ?? "";

    // A second at most: what a deposed leader has proposed is decided by its successor.
    private static async Task<bool> WriteAsync(TestNode node, string key)
    {
        using var limit = new CancellationTokenSource(TimeSpan.FromSeconds(1));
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

    // Whoever leads: another node is slow for a moment on a busy machine.
    private static async Task FillAsync(TestCluster cluster, int entries, int bytes)
    {
        string value = new('x', bytes);
        for (int i = 0; i < entries; i++)
        {
            await cluster.PutAsync($"k{i}", value);
        }
    }
}
