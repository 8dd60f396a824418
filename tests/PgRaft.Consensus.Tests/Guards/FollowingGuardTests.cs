// What a follower takes from its leader, and what the engine hears of that (hazard 50).
// Threading: one node a test. Failure: errors reach the test.
using System.Runtime.CompilerServices;
using DotNext.Diagnostics;
using DotNext.Net.Cluster.Consensus.Raft;
using PgRaft.Consensus.Engine;
using PgRaft.Consensus.Replication;
using PgRaft.Consensus.Storage;
using PgRaft.Consensus.Tests.Cluster;
using PgRaft.Consensus.Tests.Storage;
using PgRaft.Consensus.Transport;
using Xunit;

namespace PgRaft.Consensus.Tests.Guards;

public sealed class FollowingGuardTests
{
    [Fact]
    public async Task What_a_leader_sends_in_a_steady_stream_does_not_wake_the_engine()
    {
        // It hears of its leader again after a fiftieth of this.
        await using var cluster = await TestCluster.BlankNodeAsync(electionTimeout: 60_000);
        await using var leader = FakePeer.Call(cluster[1].Address, 2);
        Assert.True(await FakePeer.InviteAsync(leader));
        await leader.AppendAsync(1, 0, 0, LogFixture.Record(1, 1));
        var heard = LastUpdated(cluster[1].Node.Engine);

        await leader.AppendAsync(1, 1, 1, LogFixture.Record(2, 1));
        Assert.Equal(2, cluster[1].Node.Status.LastIndex);
        await leader.AppendAsync(1, 2, 1);
        Assert.Equal(heard, LastUpdated(cluster[1].Node.Engine));

        await leader.AppendAsync(2, 2, 1);
        Assert.NotEqual(heard, LastUpdated(cluster[1].Node.Engine));
    }

    // A leader with much to send sends nothing else. A follower that does not hear it would ask for
    // votes in vain, and again too late when it is really gone.
    [Fact]
    public async Task A_follower_that_is_kept_busy_hears_its_leader()
    {
        int asked = 0;
        await using var other = await FakePeer.StartAsync(
            (request, answer, token) =>
            {
                Interlocked.Increment(ref asked);
                return FakePeer.Silent(request, answer, token);
            },
            nodeId: 3);
        await using var cluster = new TestCluster();
        var node = cluster.Add(1);
        cluster.Found([node.Address, node.Address with { NodeId = 2, Port = 1 }, other.Address]);
        await node.StartAsync(TestCluster.Limit);
        await using var leader = node.CallAs(2);
        long term = node.Node.Log.Term + 1;
        long last = node.Node.Status.LastIndex;
        await leader.AppendAsync(term, last, 0, LogFixture.Record(++last, term));

        Volatile.Write(ref asked, 0);
        long began = Environment.TickCount64;
        while (Environment.TickCount64 - began < 4 * cluster.ElectionTimeout)
        {
            await leader.AppendAsync(term, last, term, LogFixture.Record(++last, term));
        }

        Assert.Equal(0, asked);
        Assert.Equal(last, node.Node.Status.LastIndex);
    }

    // Its leader's heartbeats wait for the same turn.
    [Fact]
    public async Task A_follower_that_waits_for_its_disk_does_not_stand()
    {
        var peer = new ScriptedPeer();
        await using var other = await FakePeer.StartAsync(peer.Answer, nodeId: 3);
        await using var cluster = new TestCluster { ElectionTimeout = 1000 };
        var disk = new SimulatedDisk { HoldSyncsOf = ".log" };
        var node = cluster.Add(cluster.Prepare(1, disk, TimeProvider.System, founding: true));
        cluster.Found([node.Address, node.Address with { NodeId = 2, Port = 1 }, other.Address]);
        await node.StartAsync(TestCluster.Limit);
        await using var leader = node.CallAs(2);
        long term = node.Node.Log.Term + 1;
        long last = node.Node.Status.LastIndex;
        await leader.AppendAsync(term, last, 0, LogFixture.Record(++last, term));

        using var release = new ManualResetEventSlim();
        disk.HoldSyncs = release;
        var waiting = leader.AppendAsync(term, last, term, LogFixture.Record(last + 1, term));
        peer.Votes = true;
        long began = Environment.TickCount64;

        // The engine may ask so late that the disk counts as stalled, which is another guard.
        await cluster.UntilAsync(
            () => node.Node.Parts.Member.Disk.BusyMs > 1200, "its shortest timeout to pass");
        bool wouldStand = node.Node.Parts.Member.Candidacy.MayCampaign();
        await cluster.UntilAsync(
            () => Environment.TickCount64 - began > 2000 || node.Node.Log.Term > term,
            "its election timeout to pass");
        release.Set();
        await waiting;
        Assert.False(wouldStand);
        Assert.Equal(term, node.Node.Log.Term);
    }

    // The engine asks whether it may campaign just after it has written the new term.
    [Fact]
    public async Task An_append_of_a_term_that_is_over_does_not_hold_back_a_candidate()
    {
        using var disk = new GatedIo();
        await using var cluster = new TestCluster { ElectionTimeout = 60_000 };
        cluster.Add(1).Io = disk;
        await cluster[1].StartAsync(TestCluster.Limit);
        var node = cluster[1].Node;
        await using var leader = FakePeer.Call(cluster[1].Address, 2);
        Assert.True(await FakePeer.InviteAsync(leader));
        await leader.AppendAsync(2, 0, 0, LogFixture.Record(1, 1));
        var request = new FrameWriter();
        new AppendMessage(1, 1, 1, 0, [LogFixture.Record(2, 1)]).Write(request);

        // The log's thread reads the term after it has answered, and would wait behind the gate.
        await node.Log.Records.OnWriter();
        await Task.Yield();
        disk.Close();
        var writing = node.Log.ObserveTermAsync(3);
        await disk.SyncWaits.WaitAsync(TestCluster.Limit);

        var append = node.Parts.Requests.HandleAsync(
            FakePeer.HelloOf(2, 1),
            new Frame(MessageType.Append, 1, request.Frame[FrameWriter.HeaderBytes..]),
            new FrameWriter(), TestCluster.Limit);

        // The append was on this thread before, until it had to wait for the term.
        await node.Log.Records.OnWriter();
        var seen = (append.IsCompleted, node.Parts.Member.Following.IsAppending);
        disk.Open();
        await Task.Yield();
        await writing;
        await append;
        Assert.Equal((false, false), seen);
    }

    // Or its election timeout would be nearly over when the leader gets the answer.
    [Fact]
    public async Task The_engine_hears_its_leader_again_after_a_slow_write()
    {
        await using var cluster = new TestCluster { ElectionTimeout = 5000 };
        var disk = new SimulatedDisk { HoldSyncsOf = ".log" };
        var node = cluster.Add(cluster.Prepare(1, disk, TimeProvider.System, founding: true));
        cluster.Found([node.Address, node.Address with { NodeId = 2, Port = 1 }]);
        await node.StartAsync(TestCluster.Limit);
        await using var leader = node.CallAs(2);
        long term = node.Node.Log.Term + 1;
        long last = node.Node.Status.LastIndex;
        using var release = new ManualResetEventSlim();
        disk.HoldSyncs = release;
        var waiting = leader.AppendAsync(term, last, 0, LogFixture.Record(last + 1, term));
        await cluster.UntilAsync(
            () => node.Node.Log.Records.BusyMs > 2 * EngineOptions.UnheardMs(5000),
            "the write to take its time");
        var heard = LastUpdated(node.Node.Engine);

        release.Set();
        await waiting;

        Assert.NotEqual(heard, LastUpdated(node.Node.Engine));
    }

    [Fact]
    public async Task Nothing_is_taken_of_a_term_that_is_over()
    {
        await using var fixture = new LogFixture();
        fixture.Log.ObserveTerm(1);
        Assert.True(await FollowAsync(fixture, 1, 0, 0, LogFixture.Record(1, 1)));
        fixture.Log.ObserveTerm(2);
        Assert.False(await FollowAsync(fixture, 1, 1, 1, LogFixture.Record(2, 1)));
        Assert.Equal(1, fixture.Log.Records.LastIndex);
    }

    [Theory]
    [InlineData(1, 2)]
    [InlineData(2, 1)]
    [InlineData(2, -1)]
    public async Task Nothing_is_taken_that_does_not_follow_what_is_there(
        long previousIndex, long previousTerm)
    {
        await using var fixture = new LogFixture();
        fixture.Log.ObserveTerm(2);
        Assert.True(await FollowAsync(fixture, 2, 0, 0, LogFixture.Record(1, 1)));
        Assert.False(await FollowAsync(
            fixture, 2, previousIndex, previousTerm, LogFixture.Record(previousIndex + 1, 2)));
        Assert.Equal(1, fixture.Log.Records.LastIndex);
    }

    [Fact]
    public async Task It_is_answered_only_when_it_is_on_disk()
    {
        await using var fixture = new LogFixture();
        fixture.Log.ObserveTerm(1);
        fixture.Gate.Close();
        var append = FollowAsync(fixture, 1, 0, 0, LogFixture.Record(1, 1));
        await fixture.Gate.SyncWaits.WaitAsync(TestCluster.Limit);
        await Assert.ThrowsAsync<TimeoutException>(
            () => append.WaitAsync(TimeSpan.FromMilliseconds(300), TestCluster.Limit));
        fixture.Gate.Open();
        Assert.True(await append.WaitAsync(TestCluster.Limit));
    }

    // What this node holds beyond them may be another leader's, and is not what was committed.
    [Fact]
    public async Task It_commits_no_further_than_what_was_sent()
    {
        await using var fixture = new LogFixture();
        fixture.Log.ObserveTerm(1);
        await fixture.ReceiveAsync(LogFixture.Records(1, 3));
        fixture.Log.ObserveTerm(2);
        Assert.True(await FollowAsync(fixture, 2, 0, 0, LogFixture.Record(1, 1)));
        fixture.Log.Answered();
        Assert.Equal(1, fixture.Log.CommitIndex);
    }

    // A leader and its client wait for the answer, and nobody for the rest.
    [Fact]
    public async Task It_answers_before_it_applies()
    {
        await using var fixture = new LogFixture();
        fixture.Log.ObserveTerm(1);

        // As a request is handled.
        await fixture.Log.Records.OnWriter();
        Assert.True(await FollowAsync(fixture, 1, 0, 0, LogFixture.Record(1, 1)));
        Assert.Equal(0, fixture.Log.CommitIndex);

        fixture.Log.Answered();
        Assert.Equal(1, fixture.Log.CommitIndex);
    }

    // It may be the one that serves all sockets.
    [Fact]
    public async Task An_answer_does_not_keep_its_thread_while_a_term_is_being_written()
    {
        await using var fixture = new LogFixture();
        fixture.Log.ObserveTerm(1);
        Assert.True(await FollowAsync(fixture, 1, 0, 0, LogFixture.Record(1, 1)));
        var writing = await fixture.WriteTermAsync(2);

        await Task.Run(fixture.Log.Answered, TestCluster.Limit)
            .WaitAsync(TimeSpan.FromSeconds(5), TestCluster.Limit);

        Assert.False(writing.IsCompleted);
        fixture.TermGate.Open();
        await writing;
        await fixture.Log.WaitCommittedAsync(1, TestCluster.Limit);
    }

    [Fact]
    public async Task A_heartbeat_does_not_keep_its_thread_while_a_term_is_being_written()
    {
        await using var fixture = new LogFixture();
        fixture.Log.ObserveTerm(1);
        var writing = await fixture.WriteTermAsync(2);
        var append = new AppendMessage(1, 0, 0, 0, []);

        var heartbeat = await Task.Run(() => fixture.Log.FollowAsync(append), TestCluster.Limit)
            .WaitAsync(TimeSpan.FromSeconds(5), TestCluster.Limit);

        Assert.False(heartbeat.IsCompleted);
        fixture.TermGate.Open();
        await writing;
        Assert.False(await heartbeat);
    }

    private static Task<bool> FollowAsync(
        LogFixture fixture, long term, long previousIndex, long previousTerm, LogRecord record) =>
        fixture.Log.FollowAsync(new AppendMessage(term, previousIndex, previousTerm, 100, [record]))
            .AsTask();

    [UnsafeAccessor(UnsafeAccessorKind.Field, Name = "lastUpdated")]
    private static extern ref Timestamp LastUpdated(RaftCluster<Member> engine);
}
