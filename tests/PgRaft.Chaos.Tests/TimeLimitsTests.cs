// How measured pauses are judged.
using PgRaft.Chaos.Database;

namespace PgRaft.Chaos.Tests;

public sealed class TimeLimitsTests
{
    [Fact]
    public void Each_figure_is_judged_by_its_own_limit()
    {
        double[] seconds = [.. Enumerable.Range(1, 20).Select(i => 21.0 - i)];

        Assert.True(new TimeLimits(11, 19, 20).Judge(seconds).IsMet);
        Assert.True(new TimeLimits().Judge(seconds).IsMet);
        Assert.False(new TimeLimits(Median: 10).Judge(seconds).IsMet);
        Assert.False(new TimeLimits(Most: 18).Judge(seconds).IsMet);
        Assert.False(new TimeLimits(Longest: 19).Judge(seconds).IsMet);
    }
}
