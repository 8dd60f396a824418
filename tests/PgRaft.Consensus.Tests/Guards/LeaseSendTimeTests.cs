// Hazard 8: a member's answer says what was true when it was asked, so a lease counts from when the
// message was sent.
//
// Threading: one leader a test, its member is played. Failure: the deadline of a wait.
using PgRaft.Consensus.Storage;
using PgRaft.Consensus.Tests.Cluster;
using PgRaft.Consensus.Transport;
using Xunit;

namespace PgRaft.Consensus.Tests.Guards;

public sealed class LeaseSendTimeTests
{
    // No heartbeat comes in between.
    private const int Long = 60_000;

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task An_append_that_is_answered_counts_from_when_it_was_sent(bool inParts)
    {
        long arrived = 0;
        await using var fixture = new LogFixture
        {
            HeartbeatMs = Long,
            ElectionTimeoutMs = Long,
            HasParts = inParts,
        };
        await using var member = new FakeFollower
        {
            Before = (_, _) =>
            {
                Volatile.Write(ref arrived, fixture.Clock.GetTimestamp());
                return Task.CompletedTask;
            },
        };
        fixture.Log.ObserveTerm(1);
        await fixture.ReceiveAsync(
            new LogRecord(1, 1, EntryKind.Command, new byte[100_000]));

        await fixture.LeadAsync(2, await member.StartAsync(fixture));
        await TestCluster.UntilAsync(() => member.In(2).MatchIndex == 2);

        Assert.Equal(inParts, member.Count(MessageType.AppendPart) > 1);
        Assert.InRange(member.In(2).AcknowledgedAt, 1, Volatile.Read(ref arrived));
    }

    [Fact]
    public async Task A_piece_of_a_snapshot_that_is_answered_counts_from_when_it_was_sent()
    {
        long arrived = 0;
        var last = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        await using var fixture = new LogFixture { HeartbeatMs = Long, ElectionTimeoutMs = Long };
        await using var member = new FakeFollower
        {
            Before = (request, token) =>
            {
                if (request.Type == MessageType.SnapshotEnd)
                {
                    last.SetResult();
                    return Task.Delay(Timeout.Infinite, token);
                }

                Volatile.Write(ref arrived, fixture.Clock.GetTimestamp());
                return Task.CompletedTask;
            },
        };
        await fixture.BeginAfterSnapshotAsync(1);

        await fixture.LeadAsync(2, await member.StartAsync(fixture));
        await last.Task.WaitAsync(TestCluster.Limit);

        Assert.InRange(member.In(2).AcknowledgedAt, 1, Volatile.Read(ref arrived));
    }
}
