// Which lost rows a chaos run accepts in async.
using PgRaft.Chaos.Database;
using PgRaft.Harness;

namespace PgRaft.Chaos.Tests;

public sealed class LossTests
{
    // Four in the first epoch and two in the second, one after another, 100 bytes apart.
    private static readonly Insert[] All = [.. Enumerable.Range(0, 6).Select(
        i => new Insert(1, i, 1, Epoch: i / 4, Lsn: i * 100, SentAt: i * 10, At: (i * 10) + 5))];

    [Fact]
    public void The_end_of_an_epoch_may_be_lost_up_to_max_lag()
    {
        var loss = Assert.Single(Loss.Of(All[1..4], All));

        Assert.Null(loss.Violation(maxLagBytes: 200));
        Assert.NotNull(loss.Violation(maxLagBytes: 199));
    }

    [Fact]
    public void A_row_before_one_that_is_kept_may_not_be_lost() =>
        Assert.NotNull(Assert.Single(Loss.Of([All[2]], All)).Violation(long.MaxValue));

    [Fact]
    public void Of_two_rows_in_flight_together_either_may_be_lost()
    {
        Insert[] both = [All[0], All[1] with { SentAt = 1 }];

        Assert.Null(Assert.Single(Loss.Of([both[0]], both)).Violation(0));
    }
}
