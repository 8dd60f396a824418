// The search for a second cluster, and the proof that this search would find one.
using PgRaft.Cli.Services;

namespace PgRaft.Cli.Tests;

public sealed class ContainerSimulationTests
{
    private const int Steps = 200;

    [Fact]
    public void No_sequence_of_losses_scaling_and_restarts_begins_a_second_cluster() => Search(100);

    [Fact]
    [Trait("Category", "slow")]
    public void Ten_thousand_seeds_begin_no_second_cluster() => Search(10_000);

    [Fact]
    [Trait("Category", "long")]
    public void Two_hundred_thousand_seeds_begin_no_second_cluster() => Search(200_000);

    [Fact]
    public void A_recovery_between_the_decision_to_join_and_the_join_gives_no_second_vote()
    {
        var simulation = new ContainerSimulation(seed: 131_623, Withheld.Nothing);
        simulation.Run(Steps);
        simulation.Settle();

        Assert.Null(simulation.Violation);
    }

    private static void Search(int seeds)
    {
        var deeds = new HashSet<Deed>();
        for (int seed = 0; seed < seeds; seed++)
        {
            var simulation = new ContainerSimulation(seed, Withheld.Nothing);
            simulation.Run(Steps);
            simulation.Settle();
            Assert.True(simulation.Violation is null, $"seed {seed}: {simulation.Violation}");
            deeds.UnionWith(simulation.Deeds);
        }

        Assert.Equal(Enum.GetValues<Deed>(), deeds.Order());
    }

    [Theory]
    [Trait("Category", "slow")]
    [InlineData(Withheld.SilentHosts)]
    [InlineData(Withheld.FormerHosts)]
    [InlineData(Withheld.SameRoster)]
    [InlineData(Withheld.SecondRound)]
    public void Without_any_part_of_the_proof_the_search_finds_a_second_cluster(Withheld part)
    {
        for (int seed = 0; seed < 20_000; seed++)
        {
            var simulation = new ContainerSimulation(seed, part);
            simulation.Run(Steps);
            if (simulation.Violation?.Contains("a second cluster") == true)
            {
                TestContext.Current.TestOutputHelper?.WriteLine($"{part}: seed {seed}");
                return;
            }
        }

        Assert.Fail("no seed finds it");
    }
}
