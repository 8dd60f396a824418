// The failover under random faults, in virtual time. A violation names its seed, and
// PGRAFT_SIMULATION_SEED=N with PGRAFT_SIMULATION_FAILOVERS=1 repeats it exactly.
using System.Globalization;

using Xunit;

namespace PgRaft.Core.Tests.Failover.Simulation;

public sealed class RandomRunTests
{
    [Fact]
    public void A_thousand_failovers_violate_nothing() => Run(50_000, 1000);

    [Fact]
    [Trait("Category", "slow")]
    public void Thousands_of_failovers_violate_nothing() => Run(1, 5000);

    [Fact]
    [Trait("Category", "slow")]
    public void Thousands_of_failovers_with_a_witness_violate_nothing() => Run(-1000, 2000);

    [Fact]
    [Trait("Category", "slow")]
    public void Failovers_among_grey_faults_violate_nothing() => Run(RandomRun.FirstGreySeed, 1500);

    [Fact]
    [Trait("Category", "long")]
    public void A_million_failovers_violate_nothing() =>
        Run(Setting("SEED") ?? 100_000, Setting("FAILOVERS") ?? 1_000_000);

    [Theory]
    [InlineData(44)]
    [InlineData(69)]
    [InlineData(98)]
    [InlineData(131)]
    [InlineData(227)]
    [InlineData(247)]
    [InlineData(251)]
    [InlineData(279)]
    [InlineData(301)]
    [InlineData(370)]
    [InlineData(100483)]
    [InlineData(116382)]
    [InlineData(116798)]
    [InlineData(119546)]
    [InlineData(131424)]
    [InlineData(140425)]
    [InlineData(143349)]
    [InlineData(151454)]
    [InlineData(160202)]
    [InlineData(160634)]
    [InlineData(173615)]
    [InlineData(200300)]
    [InlineData(212874)]
    [InlineData(219662)]
    [InlineData(226110)]
    public void A_seed_that_found_a_fault_violates_nothing(int seed) =>
        Assert.True(RandomRun.Run(seed) > 0);

    [Fact]
    public void A_seed_gives_the_same_events_each_time()
    {
        List<string>[] traces = [[], []];
        foreach (var trace in traces)
        {
            var cluster = new SimulatedCluster(7, trace: trace) { SlowPercent = 5 };
            cluster[1].Kill();
            cluster.Settle();
        }

        Assert.Contains(traces[0], line => line.Contains("Promote", StringComparison.Ordinal));
        Assert.Equal(traces[0], traces[1]);
    }

    private static int? Setting(string name) =>
        Environment.GetEnvironmentVariable($"PGRAFT_SIMULATION_{name}") is { } text
            ? int.Parse(text, CultureInfo.InvariantCulture)
            : null;

    private static void Run(int firstSeed, int wanted)
    {
        var violations = new List<string>();
        var began = Environment.CpuUsage.TotalTime;
        int failovers = 0;
        int seed = firstSeed;
        for (; failovers < wanted && violations.Count < Math.Min(wanted, 20); seed++)
        {
            try
            {
                failovers += RandomRun.Run(seed);
            }
            catch (ViolationException e)
            {
                violations.Add(violations.Count == 0 ? e.Message : e.Message.Split('\n')[0]);
            }
        }

        TestContext.Current.TestOutputHelper?.WriteLine(
            $"{failovers} failovers with the seeds {firstSeed} to {seed - 1}, in "
            + $"{(Environment.CpuUsage.TotalTime - began).TotalSeconds:F1} s of processor time");
        Assert.True(violations.Count == 0, string.Join('\n', violations));
    }
}
