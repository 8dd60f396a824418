// Limits on how long something may take. Tests assert order and outcome; how long a step took says
// something about pgraft only on a machine that does nothing else. So `make test` and
// `make test-all`, which run tests side by side, only note the time (PGRAFT_TIME_LIMITS=off), and
// `make test-long` runs the tests with the trait Category=timed again, alone, with their limits.
//
// Threading: no state. Failure: the test's.

namespace PgRaft.Cluster.Tests.Harness;

internal static class TimeLimit
{
    public static void Check(string what, TimeSpan took, TimeSpan limit)
    {
        var context = Xunit.TestContext.Current;
        Xunit.Assert.True(
            context.Test!.Traits.TryGetValue("Category", out var categories)
                && (categories.Contains("timed") || categories.Contains("long")),
            "A test with a limit on time needs the trait Category=timed, or nobody checks it.");
        string text = FormattableString.Invariant(
            $"{what}: {took.TotalMilliseconds:F1} ms, limit {limit.TotalMilliseconds:F0} ms");
        context.TestOutputHelper?.WriteLine(text);
        Xunit.Assert.True(
            took < limit || Environment.GetEnvironmentVariable("PGRAFT_TIME_LIMITS") == "off",
            text);
    }
}
