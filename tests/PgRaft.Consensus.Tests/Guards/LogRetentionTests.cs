// The log keeps what follows a snapshot that is on its way to a member, so that the member need not
// be sent another one: how far, for how long, and not without end.
using PgRaft.Consensus.Storage;
using PgRaft.Consensus.Tests.Cluster;
using PgRaft.Consensus.Transport;
using PgRaft.Core.Commands;
using Xunit;

namespace PgRaft.Consensus.Tests.Guards;

public sealed class LogRetentionTests
{
    private const int Entries = 400;
    private const int LargeState = 300_000;

    [Theory]
    [InlineData(LargeState, 0, false)]
    [InlineData(LargeState, 1, true)]
    [InlineData(LargeState, (Entries / 2) + 100, false)]
    [InlineData(10, 1, false)]
    public async Task What_a_member_waits_for_is_kept_unless_a_snapshot_is_shorter(
        int stateBytes, int from, bool isKept)
    {
        await using var fixture = await FilledAsync();
        using var hold = from > 0 ? fixture.Log.Retention.Keep(from) : null;
        Snapshot(fixture, stateBytes);
        long first = fixture.Log.Records.FirstIndex;
        Assert.Equal(isKept, first == 1);
        Assert.True(isKept || first > Entries / 2, $"the log begins at {first}");
        Assert.True(from < 2 || first <= from, $"the log begins at {first}");
    }

    [Fact]
    public async Task The_lowest_counts_and_each_ends_by_itself()
    {
        await using var fixture = new LogFixture();
        var retention = fixture.Log.Retention;
        var (first, second) = (retention.Keep(5), retention.Keep(7));
        Assert.Equal(5, retention.First);
        first.Dispose();
        first.Dispose();
        Assert.Equal(7, retention.First);
        second.Dispose();
        Assert.Equal(long.MaxValue, retention.First);
    }

    // The member of an earlier leader may have been told of it by nobody.
    [Fact]
    public async Task A_later_term_ends_all()
    {
        await using var fixture = new LogFixture();
        fixture.Log.ObserveTerm(1);
        using var hold = fixture.Log.Retention.Keep(5);
        fixture.Log.ObserveTerm(2);
        Assert.Equal(long.MaxValue, fixture.Log.Retention.First);
    }

    [Fact]
    public async Task A_member_holds_them_until_it_has_them()
    {
        var installed = NewGate;
        var appended = NewGate;

        // No heartbeat comes in between.
        await using var fixture = new LogFixture
        {
            HeartbeatMs = 60_000,
            ElectionTimeoutMs = 60_000,
        };
        await using var member = new FakeFollower
        {
            Before = (request, token) => request.Type switch
            {
                MessageType.SnapshotEnd => installed.Task.WaitAsync(token),
                MessageType.Append when installed.Task.IsCompleted =>
                    appended.Task.WaitAsync(token),
                _ => Task.CompletedTask,
            },
        };
        await fixture.BeginAfterSnapshotAsync(Entries);

        await fixture.LeadAsync(2, await member.StartAsync(fixture));
        await TestCluster.UntilAsync(() => member.Count(MessageType.SnapshotEnd) == 1);
        Assert.Equal(Entries + 1, fixture.Log.Retention.First);

        installed.SetResult();
        await TestCluster.UntilAsync(() => member.Count(MessageType.Append) == 2);
        Assert.Equal(Entries + 1, fixture.Log.Retention.First);

        // Under load there is always more by the time of the answer.
        Assert.NotNull(await fixture.ProposeAsync(2, "x"u8));
        appended.SetResult();
        await TestCluster.UntilAsync(() => member.In(2).MatchIndex == Entries + 1);
        await TestCluster.UntilAsync(() => fixture.Log.Retention.First == long.MaxValue);
        Assert.Equal(Entries + 1, member.LastIndex);
    }

    // It verifies, syncs and restores the snapshot, which may take longer than the term lasts.
    [Fact]
    public async Task A_member_that_is_silent_while_it_installs_still_holds_them()
    {
        await using var fixture = new LogFixture { ElectionTimeoutMs = 100 };
        await using var member = new FakeFollower
        {
            Before = (request, token) => request.Type == MessageType.SnapshotEnd
                ? Task.Delay(Timeout.Infinite, token)
                : Task.CompletedTask,
        };
        await fixture.BeginAfterSnapshotAsync(Entries);

        await fixture.LeadAsync(2, await member.StartAsync(fixture));
        await TestCluster.UntilAsync(() => member.Count(MessageType.SnapshotEnd) == 1);
        await TestCluster.UntilAsync(() => !fixture.Endings.IsEmpty);

        Assert.Equal(Entries + 1, fixture.Log.Retention.First);
        Assert.Equal(1, member.Count(MessageType.SnapshotBegin));
    }

    [Fact]
    public async Task A_member_that_cannot_be_reached_holds_nothing()
    {
        await using var fixture = new LogFixture { HeartbeatMs = 60_000 };
        await using var member = new FakeFollower
        {
            Before = (request, _) => request.Type == MessageType.SnapshotChunk
                ? throw new InvalidDataException("The test cut it.")
                : Task.CompletedTask,
        };
        await fixture.BeginAfterSnapshotAsync(Entries);

        await fixture.LeadAsync(2, await member.StartAsync(fixture));

        // It is tried twice, and then with the next heartbeat.
        await TestCluster.UntilAsync(() => member.Count(MessageType.SnapshotBegin) == 2);
        await TestCluster.UntilAsync(() => !member.Contact.SendingSnapshot);
        await TestCluster.UntilAsync(() => fixture.Log.Retention.First == long.MaxValue);
        Assert.Equal(2, member.Count(MessageType.SnapshotBegin));
    }

    // Many segments of the least length.
    private static async Task<LogFixture> FilledAsync()
    {
        var fixture = new LogFixture(LogOptions.MinSegmentBytes);
        fixture.Runtime = fixture.Runtime with { MaxLogEntries = 0 };
        fixture.Log.ObserveTerm(1);
        await fixture.ReceiveAsync(LogFixture.Records(1, Entries));
        return fixture;
    }

    private static void Snapshot(LogFixture fixture, int stateBytes)
    {
        fixture.Machine.Apply(1, 1, CommandEncoder.KvPut("k"u8, new byte[stateBytes]));
        for (int i = 2; i <= Entries; i++)
        {
            fixture.Machine.Skip(i, 1);
        }

        Assert.Null(fixture.Applier.WriteSnapshot(fixture.Machine.Capture()));
    }

    private static TaskCompletionSource NewGate =>
        new(TaskCreationOptions.RunContinuationsAsynchronously);
}
