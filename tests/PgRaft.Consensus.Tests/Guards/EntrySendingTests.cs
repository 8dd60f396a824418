// What a leader sends a member of its log, what it leaves out, and what it takes the answers for.
//
// Threading: one leader a test, its members are played. Failure: the deadline of a wait.
using DotNext.Net.Cluster.Consensus.Raft;
using Microsoft.Extensions.Logging.Abstractions;
using PgRaft.Consensus.Engine;
using PgRaft.Consensus.Leadership;
using PgRaft.Consensus.Loop;
using PgRaft.Consensus.Storage;
using PgRaft.Consensus.Tests.Cluster;
using Xunit;

namespace PgRaft.Consensus.Tests.Guards;

public sealed class EntrySendingTests
{
    // It is asked for the end of its log first, and says where that is.
    [Fact]
    public async Task A_member_gets_what_it_lacks_in_batches()
    {
        await using var fixture = await FilledAsync(250);
        await using var member = new FakeFollower { LastIndex = 20 };

        await fixture.LeadAsync(2, await member.StartAsync(fixture));

        await TestCluster.UntilAsync(() => member.In(2).MatchIndex == 251);
        Assert.Equal(
            [(250, 1), (20, 100), (120, 100), (220, 31)],
            member.Requests.Where(r => r.Entries > 0).Select(r => (r.Index, r.Entries)));
        Assert.Equal(Enumerable.Range(21, 231), member.Taken.Select(r => (int)r.Index));
        Assert.Equal(252, member.In(2).NextIndex);
    }

    // This node follows another leader by now, and has not stopped leading yet.
    [Fact]
    public async Task Entries_of_a_later_term_are_left_out()
    {
        await using var fixture = new LogFixture();
        await using var member = new FakeFollower();
        await fixture.LeadAsync(1, await member.StartAsync(fixture));
        await TestCluster.UntilAsync(() => member.In(1).MatchIndex == 1);

        fixture.Log.ObserveTerm(2);
        await fixture.ReceiveAsync(LogFixture.Record(2, 2));
        int before = member.Requests.Count;
        fixture.Loop.Post(new EntriesAppended());

        await TestCluster.UntilAsync(() => member.Requests.Count > before + 2);
        Assert.Equal([1L], member.Taken.Select(r => r.Index));
        Assert.Equal(1, member.In(1).MatchIndex);
    }

    // With it in its log it would refuse its vote to those without it, and could not stand.
    [Fact]
    public async Task A_member_gets_its_own_removal_once_that_is_committed()
    {
        await using var fixture = new LogFixture();
        await using var removed = new FakeFollower();
        await using var other = new FakeFollower();
        fixture.Log.ObserveTerm(1);
        await fixture.ReceiveAsync(
            LogFixture.Record(1, 1),
            new LogRecord(
                2, 1, EntryKind.Configuration,
                LogFixture.VotersOf(LogFixture.SelfId, 3).Bytes),
            LogFixture.Record(3, 1));
        var links = new[]
        {
            await removed.StartAsync(fixture), await other.StartAsync(fixture, nodeId: 3),
        };

        // By the configuration of before, of which no majority can commit the removal.
        await fixture.LeadAsync(2, links);
        await TestCluster.UntilAsync(
            () => other.LastIndex == 4 && removed.Requests.Count(r => r.Index == 1) > 2);
        Assert.Equal((1, 0), (removed.LastIndex, fixture.Log.CommitIndex));

        fixture.Loop.Post(new MembersChanged(
            fixture.Configurations.Latest.Configuration, links, JoiningId: removed.NodeId));
        await TestCluster.UntilAsync(() => removed.LastIndex == 4);
        Assert.Equal(4, fixture.Log.CommitIndex);
    }

    [Fact]
    public async Task A_broken_connection_is_made_again_and_used()
    {
        int calls = 0;
        await using var fixture = await FilledAsync(3);
        await using var member = new FakeFollower
        {
            Before = (_, _) => Interlocked.Increment(ref calls) < 4
                ? throw new InvalidDataException("The test cut it.")
                : Task.CompletedTask,
        };

        await fixture.LeadAsync(2, await member.StartAsync(fixture));

        await TestCluster.UntilAsync(() => member.In(2).MatchIndex == 4);
        Assert.Equal([1L, 2, 3, 4], member.Taken.Select(r => r.Index));
    }

    // An answer that is cut short ends its connection, and the message counts as not answered.
    [Fact]
    public async Task An_answer_that_makes_no_sense_is_none()
    {
        int calls = 0;
        await using var fixture = await FilledAsync(3);
        await using var member = new FakeFollower
        {
            Instead = (_, answer) =>
            {
                bool isCut = Interlocked.Increment(ref calls) == 2;
                if (isCut)
                {
                    answer.Byte(1);
                }

                return isCut;
            },
        };

        await fixture.LeadAsync(2, await member.StartAsync(fixture));

        await TestCluster.UntilAsync(() => member.In(2).MatchIndex == 4);
    }

    [Fact]
    public async Task A_member_that_was_away_gets_what_it_lacks_when_it_is_back()
    {
        await using var fixture = await FilledAsync(3);
        await using var member = new FakeFollower();
        using var absent = new AbsentMember(2);
        await using var peer = new Peer(
            absent.Address, kind => FakePeer.HelloOf(1, 2) with { Kind = kind },
            new PeerContact(TimeProvider.System, TimeSpan.FromSeconds(2)), NullLogger.Instance);
        using var link = fixture.NewLink(peer);

        await fixture.LeadAsync(2, link);
        await TestCluster.UntilAsync(() => peer.Contact.Failing && peer.LastError is not null);
        await TestCluster.UntilAsync(() => fixture.Endings.Contains(0));

        absent.Dispose();
        await member.StartAsync(fixture, port: absent.Address.Port);
        await TestCluster.UntilAsync(() => member.In(2).MatchIndex == 4);
        await TestCluster.UntilAsync(() => peer.LastError is null);
    }

    [Fact]
    public async Task A_member_of_a_later_term_ends_the_leadership()
    {
        await using var fixture = await FilledAsync(3);
        await using var member = new FakeFollower
        {
            Instead = (_, answer) =>
            {
                answer.Int64(7).Byte((byte)HeartbeatResult.Rejected).Int64(0);
                return true;
            },
        };

        await fixture.LeadAsync(2, await member.StartAsync(fixture));

        await TestCluster.UntilAsync(() => !fixture.Endings.IsEmpty);
        Assert.Equal(7, fixture.Endings.First());
        Assert.Equal(0, member.In(2).AcknowledgedAt);
    }

    [Theory]
    [InlineData(2, 4, HeartbeatResult.Replicated, 4)]
    [InlineData(2, 5, HeartbeatResult.Rejected, 4)]
    [InlineData(1, 4, HeartbeatResult.Rejected, 0)]
    public async Task The_engine_is_told_what_the_replicator_knows_of_a_member(
        long term, long previousIndex, HeartbeatResult result, long lastIndex)
    {
        await using var fixture = await FilledAsync(3);
        await using var fake = await FakePeer.StartAsync((request, answer, _) =>
        {
            FakePeer.Take(request, answer);
            return ValueTask.CompletedTask;
        });
        using var member = fixture.NewMember(fake);
        await fixture.LeadAsync(2, member.Link);
        await TestCluster.UntilAsync(() => member.Link.ProgressIn(2).MatchIndex == 4);

        var answer = await member.AppendEntriesAsync<EngineEntry, EngineEntry[]>(
            term, [], previousIndex, 2, 0, TestCluster.Limit);

        Assert.Equal((result, lastIndex), (answer.Value.Result, answer.Value.LastIndex));
    }

    // Entries of term 1.
    private static async Task<LogFixture> FilledAsync(int entries)
    {
        var fixture = new LogFixture();
        fixture.Log.ObserveTerm(1);
        await fixture.ReceiveAsync(LogFixture.Records(1, entries));
        return fixture;
    }
}
