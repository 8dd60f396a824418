// What has arrived of a long append, and how large the next part of one is.
// Threading: one test. Failure: none.
using PgRaft.Consensus.Leadership;
using PgRaft.Consensus.Replication;
using Xunit;

namespace PgRaft.Consensus.Tests.Guards;

public sealed class AppendInboxTests
{
    private const int Founding = 7;
    private static readonly TimeSpan ElectionTimeout = TimeSpan.FromSeconds(1);

    [Fact]
    public void It_puts_parts_together_and_leaves_out_what_comes_after_a_gap()
    {
        using var inbox = new AppendInbox(TimeProvider.System);
        Assert.Equal([1, 2], inbox.Take(Founding, Part(offset: 0, 1, 2)).ToArray());
        Assert.Equal([1, 2], inbox.Take(Founding, Part(offset: 3, 4)).ToArray());
        Assert.Equal([1, 2, 3, 4], inbox.Take(Founding, Part(offset: 1, 2, 3, 4)).ToArray());
        Assert.Equal([1, 2, 3, 4], inbox.Take(Founding, Part(offset: 0, 1)).ToArray());
    }

    [Fact]
    public void It_holds_one_range_and_no_more_than_has_arrived()
    {
        using var inbox = new AppendInbox(TimeProvider.System);
        inbox.Take(Founding, Part(offset: 0, 1, 2) with { Range = new(0, 1, 1, int.MaxValue) });
        Assert.InRange(inbox.HeldBytes, 2, 1024 * 1024);

        Assert.Equal([3], inbox.Take(Founding, Part(offset: 0, 3)).ToArray());
        Assert.Equal([4], inbox.Take(Founding + 1, Part(offset: 0, 4)).ToArray());
        Assert.Empty(inbox.Take(Founding, Part(offset: 1, 5)).ToArray());
    }

    [Fact]
    public void What_its_sender_has_given_up_is_dropped()
    {
        var clock = new OneTimer();
        using var inbox = new AppendInbox(clock);
        inbox.Take(Founding, Part(offset: 0, 1, 2));
        Assert.Equal(AppendInbox.MaxWait, clock.Due);
        inbox.Drop(new EntryRange(5, 6, 1, 10));
        Assert.NotEqual(0, inbox.HeldBytes);
        clock.GoOff!();
        Assert.Equal(0, inbox.HeldBytes);
    }

    // A part takes a tenth to a fifth of the election timeout, whatever the link carries.
    [Theory]
    [InlineData(100_000)]
    [InlineData(2_500_000)]
    [InlineData(12_500_000)]
    public void A_part_is_answered_long_before_the_election_timeout(int bytesPerSecond)
    {
        var size = new PartSize(ElectionTimeout, new RoundTrip(TimeProvider.System));
        var took = TimeSpan.Zero;
        for (int i = 0; i < 20; i++)
        {
            took = TimeSpan.FromSeconds((double)size.Bytes / bytesPerSecond);
            Assert.InRange(took, TimeSpan.Zero, ElectionTimeout / 3);
            size.Answered(size.Bytes, took);
        }

        Assert.InRange(took, ElectionTimeout / 12, ElectionTimeout / 5);
    }

    [Fact]
    public void After_a_part_that_was_not_answered_the_next_is_small()
    {
        var size = new PartSize(ElectionTimeout, new RoundTrip(TimeProvider.System));
        for (int i = 0; i < 20; i++)
        {
            size.Answered(size.Bytes, TimeSpan.Zero);
        }

        Assert.Equal(PartSize.MostBytes, size.Bytes);
        size.Missed();
        Assert.Equal(PartSize.LeastBytes, size.Bytes);
    }

    // On a long way a smaller part is not answered sooner.
    [Fact]
    public void What_a_heartbeat_takes_as_well_makes_no_part_smaller()
    {
        var roundTrip = new RoundTrip(TimeProvider.System);
        roundTrip.Measured(
            TimeProvider.System.GetTimestamp() - (TimeProvider.System.TimestampFrequency / 4));
        var size = new PartSize(ElectionTimeout, roundTrip);
        int before = size.Bytes;
        size.Answered(size.Bytes, ElectionTimeout / 4);
        Assert.Equal(before * 2, size.Bytes);
    }

    private static AppendPart Part(int offset, params byte[] bytes) =>
        new(new byte[AppendPart.HeaderBytes], new EntryRange(0, 1, 1, 100), offset, bytes);

    /// <summary>Its timer goes off when the test says so.</summary>
    private sealed class OneTimer : TimeProvider
    {
        public TimeSpan Due { get; private set; }

        public Action? GoOff { get; private set; }

        public override ITimer CreateTimer(
            TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
        {
            GoOff = () => callback(state);
            return new Timer(this);
        }

        private sealed class Timer(OneTimer clock) : ITimer
        {
            public bool Change(TimeSpan dueTime, TimeSpan period)
            {
                clock.Due = dueTime;
                return true;
            }

            public void Dispose()
            {
            }

            public ValueTask DisposeAsync() => default;
        }
    }
}
