// A leader that sends a member its snapshot, and what follows it: also when its term or the member
// ends meanwhile.
//
// Threading: one leader a test, its member is played. Failure: the deadline of a wait.
using PgRaft.Consensus.Loop;
using PgRaft.Consensus.Replication;
using PgRaft.Consensus.Tests.Cluster;
using PgRaft.Consensus.Transport;
using Xunit;

namespace PgRaft.Consensus.Tests.Guards;

public sealed class SnapshotSendingTests
{
    private const int Covered = 10;
    private const int PieceBytes = 8 * 1024;

    [Fact]
    public async Task A_member_gets_the_snapshot_and_the_entries_after_it()
    {
        await using var fixture = new LogFixture();
        await using var member = new FakeFollower();
        await fixture.BeginAfterSnapshotAsync(Covered, valueBytes: 100_000);

        await fixture.LeadAsync(2, await member.StartAsync(fixture));

        await TestCluster.UntilAsync(() => member.In(2).MatchIndex == Covered + 1);
        Assert.Equal([Covered + 1L], member.Taken.Select(r => r.Index));
        Assert.Equal(1, member.Count(MessageType.SnapshotBegin));
        Assert.InRange(member.Count(MessageType.SnapshotChunk), 2, 100_000 / PieceBytes);
        await fixture.Log.WaitCommittedAsync(Covered + 1, TestCluster.Limit);
        Assert.False(member.Contact.SendingSnapshot);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_transfer_ends_with_the_term_and_with_the_member(bool isTerm)
    {
        var begun = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        await using var fixture = new LogFixture();
        await using var member = new FakeFollower
        {
            Before = (request, token) =>
            {
                if (request.Type != MessageType.SnapshotChunk)
                {
                    return Task.CompletedTask;
                }

                begun.TrySetResult();
                return Task.Delay(Timeout.Infinite, token);
            },
        };
        await fixture.BeginAfterSnapshotAsync(Covered);
        var link = await member.StartAsync(fixture);
        await fixture.LeadAsync(2, link);
        await begun.Task.WaitAsync(TestCluster.Limit);
        Assert.True(member.Contact.SendingSnapshot);
        Assert.Equal(Covered + 1, fixture.Log.Retention.First);

        if (isTerm)
        {
            fixture.Loop.Post(new SteppedDown());
        }
        else
        {
            fixture.Loop.Post(new MembersChanged(
                LogFixture.VotersOf(LogFixture.SelfId), [], JoiningId: 0));
            link.Dispose();
        }

        // After ten seconds without an answer the transfer would end anyway.
        await TestCluster.UntilAsync(() => !member.Contact.SendingSnapshot)
            .WaitAsync(TimeSpan.FromSeconds(7), TestCluster.Limit);
        Assert.Equal(long.MaxValue, fixture.Log.Retention.First);
    }

    // Whoever made the step that asks for it may be slower than the end.
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_transfer_that_begins_after_the_end_ends_too(bool isTerm)
    {
        await using var fixture = new LogFixture();
        await using var member = new FakeFollower();
        await fixture.BeginAfterSnapshotAsync(Covered);
        var link = await member.StartAsync(fixture);
        await fixture.LeadAsync(2);
        if (isTerm)
        {
            fixture.Loop.Post(new SteppedDown());
        }
        else
        {
            link.Dispose();
        }

        _ = link.SendAsync(2, new Message(member.NodeId, MessageKind.Snapshot, 0, 0));

        await TestCluster.UntilAsync(() => member.Contact.Failing);
        await TestCluster.UntilAsync(() => fixture.Log.Retention.First == long.MaxValue);
        Assert.Equal(0, member.Count(MessageType.SnapshotEnd));
    }

    // Nothing that it answers depends on entries which it cannot have.
    [Fact]
    public async Task A_member_without_room_for_it_gets_heartbeats_for_a_while()
    {
        await using var fixture = new LogFixture();
        await using var member = new FakeFollower
        {
            Instead = (request, answer) =>
            {
                bool isRefused = request.Type == MessageType.SnapshotBegin;
                if (isRefused)
                {
                    answer.Int64(2).Byte((byte)SnapshotAnswer.Refused);
                }

                return isRefused;
            },
        };
        await fixture.BeginAfterSnapshotAsync(Covered);

        await fixture.LeadAsync(2, await member.StartAsync(fixture));

        await TestCluster.UntilAsync(
            () => member.Requests.Count(r => r.Type == MessageType.Append) > 20);
        Assert.Equal(1, member.Count(MessageType.SnapshotBegin));
        Assert.All(
            member.Requests.Where(r => r.Type == MessageType.Append).Skip(1),
            heartbeat => Assert.Equal((Covered, 0), (heartbeat.Index, heartbeat.Entries)));
        Assert.Equal(0, member.In(2).MatchIndex);
        Assert.Contains(2, fixture.Acknowledged);

        // Its answers to them still confirm the leader, and not only its refusals.
        int confirmed = fixture.Acknowledged.Count;
        await TestCluster.UntilAsync(() => fixture.Acknowledged.Count > confirmed + 20);
    }
}
