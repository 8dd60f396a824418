// A long append goes in parts, each of which is a heartbeat.
// Threading: one leader or member a test. Failure: the deadline of a wait.
using System.Collections.Concurrent;
using DotNext.Net.Cluster.Consensus.Raft;
using PgRaft.Consensus.Loop;
using PgRaft.Consensus.Replication;
using PgRaft.Consensus.Storage;
using PgRaft.Consensus.Tests.Cluster;
using PgRaft.Consensus.Transport;
using Xunit;

namespace PgRaft.Consensus.Tests.Guards;

public sealed class LongAppendTests
{
    private const int LargeBytes = 300_000;
    private static readonly LogRecord Large = new(1, 1, EntryKind.Command, Payload());

    [Fact]
    public async Task A_long_append_arrives_whole_and_each_part_is_contact()
    {
        await using var fixture = await FixtureAsync();
        await using var member = new FakeFollower();

        await fixture.LeadAsync(2, await member.StartAsync(fixture));

        await TestCluster.UntilAsync(() => member.In(2).MatchIndex == 2);
        Assert.Equal(Large.Payload, member.Taken.First().Payload);
        int parts = member.Count(MessageType.AppendPart);
        Assert.InRange(parts, 2, 20);
        Assert.InRange(fixture.Acknowledged.Count, parts, int.MaxValue);
    }

    [Fact]
    public async Task What_a_member_has_of_it_is_not_sent_again()
    {
        var offsets = new ConcurrentQueue<int>();
        await using var fixture = await FixtureAsync();
        await using var member = new FakeFollower
        {
            Instead = (request, answer) =>
            {
                bool isPart = request.Type == MessageType.AppendPart;
                if (isPart)
                {
                    offsets.Enqueue(AppendPart.Read(request.Body).Offset);
                    answer.Int64(2).Byte((byte)HeartbeatResult.Replicated).Int64(2)
                        .Int32(AppendPart.Read(request.Body).Range.Bytes);
                }

                return isPart;
            },
        };

        await fixture.LeadAsync(2, await member.StartAsync(fixture));

        await TestCluster.UntilAsync(() => member.In(2).MatchIndex == 2);

        // The first part is repeated if its answer is late.
        Assert.Equal([0], offsets.Distinct());
    }

    [Fact]
    public async Task It_goes_on_where_its_connection_broke()
    {
        var offsets = new ConcurrentQueue<int>();
        await using var fixture = await FixtureAsync();
        await using var member = new FakeFollower
        {
            Before = (request, _) =>
            {
                if (request.Type == MessageType.AppendPart)
                {
                    offsets.Enqueue(AppendPart.Read(request.Body).Offset);
                }

                return offsets.Count == 3 && request.Type == MessageType.AppendPart
                    ? throw new InvalidDataException("The test cut it.")
                    : Task.CompletedTask;
            },
        };

        await fixture.LeadAsync(2, await member.StartAsync(fixture));

        await TestCluster.UntilAsync(() => member.In(2).MatchIndex == 2);
        Assert.Equal(Large.Payload, member.Taken.First().Payload);
        int[] sent = [.. offsets];
        Assert.Equal(sent[2], sent[3]);
        Assert.Single(sent, offset => offset == 0);
    }

    [Fact]
    public async Task It_ends_with_the_term()
    {
        var held = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        await using var fixture = await FixtureAsync();
        await using var member = new FakeFollower
        {
            Before = (request, token) => request.Type == MessageType.AppendPart
                ? held.Task.WaitAsync(token)
                : Task.CompletedTask,
        };
        var link = await member.StartAsync(fixture);
        await fixture.LeadAsync(2, link);
        await TestCluster.UntilAsync(() => member.Count(MessageType.AppendPart) == 1);

        fixture.Loop.Post(new SteppedDown());
        held.SetResult();
        await fixture.LeadAsync(3, link);

        await TestCluster.UntilAsync(() => member.In(3).MatchIndex == 3);
        Assert.Single(
            member.Requests, r => r.Type == MessageType.AppendPart && r.Term == 2);
    }

    [Fact]
    public async Task A_member_of_an_older_release_gets_it_whole()
    {
        var taking = await TakingPeer.FollowAsync(new VersionRange(1, 1));
        await using (taking)
        {
            await taking.Leader.PutAsync("k", new string('x', LargeBytes), TestCluster.Limit);
            Assert.Empty(taking.Unknown);
        }
    }

    // One leader after the other, on connections of their own.
    [Fact]
    public async Task The_parts_of_two_leaders_make_one_append()
    {
        await using var cluster = await TestCluster.BlankNodeAsync(electionTimeout: 60_000);
        var node = cluster[1].Node;
        await using var one = FakePeer.Call(cluster[1].Address, 2);
        await using var other = FakePeer.Call(cluster[1].Address, 3);
        Assert.True(await FakePeer.InviteAsync(one));
        byte[] entries = EntriesOf(Large);

        Assert.Equal(100_000, await SendAsync(one, 1, entries, 0, 100_000));
        Assert.Equal(100_000, await SendAsync(one, 1, entries, 200_000, 1000));
        Assert.Equal(200_000, await SendAsync(other, 2, entries, 50_000, 150_000));
        Assert.Equal(0, node.Status.LastIndex);
        Assert.Equal(entries.Length, await SendAsync(
            other, 2, entries, 200_000, entries.Length - 200_000));
        Assert.Equal(Large.Payload, (await node.ReadEntryAsync(1, TestCluster.Limit)).Payload);

        // The answer may have been lost.
        Assert.Equal(entries.Length, await SendAsync(other, 2, entries, 0, 1));

        // What a leader of before sends is not kept.
        Assert.Equal(0, await SendAsync(one, 1, [.. entries, 0], 0, 1, lastIndex: 2));
    }

    // What stands behind it may be what another leader has left here.
    [Fact]
    public async Task An_append_without_entries_commits_no_more_than_it_follows()
    {
        await using var cluster = await TestCluster.BlankNodeAsync(electionTimeout: 60_000);
        await using var leader = FakePeer.Call(cluster[1].Address, 2);
        Assert.True(await FakePeer.InviteAsync(leader));
        await leader.AppendAsync(1, 0, 0, [.. LogFixture.Records(1, 3)]);

        var heartbeat = new FrameWriter().Int64(2).Int64(1).Int64(1).Int64(3).Int32(0);
        await leader.CallAsync(
            MessageType.Append, heartbeat, TimeSpan.FromSeconds(20), TestCluster.Limit);

        Assert.Equal(1, cluster[1].Node.Status.CommitIndex);
    }

    [Fact]
    public async Task A_part_outside_of_its_append_is_refused()
    {
        await using var cluster = await TestCluster.BlankNodeAsync(electionTimeout: 60_000);
        await using var leader = FakePeer.Call(cluster[1].Address, 2);
        Assert.True(await FakePeer.InviteAsync(leader));
        foreach (var (all, offset) in new[] { (10, -1), (10, 8), (-1, 0), (int.MaxValue, 0) })
        {
            var part = new FrameWriter().Int64(1).Int64(0).Int64(0).Int64(0)
                .Int64(1).Int64(1).Int32(all).Int32(offset).Bytes(new byte[4]);
            await Assert.ThrowsAsync<PeerUnavailableException>(() => leader.CallAsync(
                MessageType.AppendPart, part, TimeSpan.FromSeconds(20), TestCluster.Limit));
        }
    }

    private static byte[] Payload()
    {
        byte[] payload = new byte[LargeBytes];
        new Random(1).NextBytes(payload);

        // A command begins with its version.
        payload[0] = 1;
        return payload;
    }

    private static byte[] EntriesOf(LogRecord record) => new FrameWriter()
        .Int32(1).Int64(record.Term).Byte((byte)record.Kind).Bytes(record.Payload.Span)
        .Frame[FrameWriter.HeaderBytes..].ToArray();

    private static async Task<LogFixture> FixtureAsync()
    {
        var fixture = new LogFixture { HasParts = true };
        fixture.Log.ObserveTerm(1);
        await fixture.ReceiveAsync(Large);
        return fixture;
    }

    // As the leader of a term whose log begins with these entries.
    private static async Task<int> SendAsync(
        PeerChannel node, long term, byte[] entries, int offset, int bytes, long lastIndex = 1)
    {
        var part = new FrameWriter().Int64(term).Int64(0).Int64(0).Int64(0)
            .Int64(lastIndex).Int64(1).Int32(entries.Length).Int32(offset)
            .Bytes(entries.AsSpan(offset, bytes));
        var answer = new BodyReader(await node.CallAsync(
            MessageType.AppendPart, part, TimeSpan.FromSeconds(20), TestCluster.Limit));
        answer.Int64();
        answer.Byte();
        answer.Int64();
        return answer.Int32();
    }
}
