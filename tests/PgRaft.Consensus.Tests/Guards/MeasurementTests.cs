// What a node measures: figures that are real, and end.
using System.Diagnostics;
using PgRaft.Consensus.Leadership;
using PgRaft.Consensus.Storage;
using Xunit;

namespace PgRaft.Consensus.Tests.Guards;

public sealed class MeasurementTests
{
    private readonly StillClock _clock = new();

    [Fact]
    public void Nothing_is_measured_before_the_first_answer()
    {
        var trip = new RoundTrip(_clock);
        Assert.Null(trip.SmoothedMs);
        Assert.Null(trip.LeastMs);
    }

    [Fact]
    public void The_smoothed_round_trip_follows_and_the_least_does_not()
    {
        var trip = new RoundTrip(_clock);
        Answer(trip, 8);
        Assert.Equal(8, trip.SmoothedMs!.Value, 3);
        Answer(trip, 16);
        Assert.Equal(9, trip.SmoothedMs!.Value, 3);
        Assert.Equal(8, trip.LeastMs!.Value, 3);
        for (int i = 0; i < 100; i++)
        {
            Answer(trip, 40);
        }

        Assert.Equal(40, trip.SmoothedMs!.Value, 1);
        Assert.Equal(8, trip.LeastMs!.Value, 3);
    }

    [Fact]
    public void The_least_round_trip_is_forgotten_after_two_windows()
    {
        var trip = new RoundTrip(_clock);
        Answer(trip, 1);
        for (int i = 0; i < 3; i++)
        {
            Assert.Equal(1, trip.LeastMs!.Value, 3);
            _clock.Pass(i == 0 ? 5000 : 6000);
            Answer(trip, 30);
        }

        _clock.Pass(11_000);
        Answer(trip, 30);
        Assert.Equal(30, trip.LeastMs!.Value, 3);
    }

    [Fact]
    public void A_figure_older_than_a_minute_is_not_given()
    {
        var trip = new RoundTrip(_clock);
        Answer(trip, 5);
        _clock.Pass(59_000);
        Assert.NotNull(trip.SmoothedMs);
        _clock.Pass(2_000);
        Assert.Null(trip.SmoothedMs);
        Assert.Null(trip.LeastMs);
    }

    [Fact]
    public void The_mean_of_syncs_forgets_old_ones()
    {
        var times = new SyncTimes();
        Assert.Null(times.MeanMs);
        times.Measured(Ago(20));
        Assert.InRange(times.MeanMs!.Value, 20, 30);
        times.Measured(Ago(40));
        Assert.InRange(times.MeanMs!.Value, 30, 40); // the first ones count alike
        for (int i = 0; i < 300; i++)
        {
            times.Measured(Ago(1));
        }

        Assert.InRange(times.MeanMs!.Value, 1, 3);
        Assert.Equal(302, times.Count);
    }

    [Fact]
    public void Other_flushes_lower_the_mean_of_syncs_and_never_raise_it()
    {
        var times = new SyncTimes();
        times.NoteOtherFlush(TimeSpan.FromMilliseconds(5));
        Assert.Null(times.MeanMs);
        times.Measured(Ago(200));
        double? ofTheLog = times.MeanMs;

        times.NoteOtherFlush(TimeSpan.FromHours(1));
        Assert.Equal(ofTheLog, times.MeanMs);

        // The disk averages 23 ms, although one flush in ten is fast.
        for (int i = 0; i < 3000; i++)
        {
            times.NoteOtherFlush(TimeSpan.FromMilliseconds(i % 10 == 0 ? 5 : 25));
        }

        Assert.InRange(times.MeanMs!.Value, 22, 24);
    }

    private void Answer(RoundTrip trip, int ms)
    {
        long sentAt = _clock.GetTimestamp();
        _clock.Pass(ms);
        trip.Measured(sentAt);
    }

    private static long Ago(int ms) =>
        Stopwatch.GetTimestamp() - (ms * Stopwatch.Frequency / 1000);
}
