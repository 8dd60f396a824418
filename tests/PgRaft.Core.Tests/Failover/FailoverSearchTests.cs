// The decisions about the database, tried in every situation of a small world: never two servers
// answer commits at the same moment, no answered commit is lost, no standby mixes two histories,
// and some way always leads to a primary that writes.
using PgRaft.Core.Failover;
using Xunit;

namespace PgRaft.Core.Tests.Failover;

public sealed class FailoverSearchTests
{
    [Fact]
    public void Nothing_is_broken_within_two_epochs() => AssertKept(new Bounds { Epochs = 2 });

    // A search in which no failover ends would find nothing either.
    [Fact]
    public void The_search_gets_as_far_as_a_second_primary() =>
        Assert.NotNull(new Search(new Bounds { Epochs = 2 }, Rule.Coverage).Run().Broken);

    [Fact]
    [Trait("Category", "slow")]
    public void Nothing_is_broken_within_three_epochs() => AssertKept(new Bounds());

    [Theory]
    [Trait("Category", "slow")]
    [InlineData(SyncMode.Async)]
    [InlineData(SyncMode.Strict)]
    public void Each_mode_keeps_what_it_promises(SyncMode mode) =>
        AssertKept(new Bounds { Mode = mode });

    [Theory]
    [Trait("Category", "long")]
    [InlineData(1, 1, 1, 0, 1)]
    [InlineData(1, 0, 0, 1, 1)]
    [InlineData(2, 0, 0, 0, 1)]
    [InlineData(2, 0, 0, 0, 2)]
    [InlineData(1, 1, 0, 0, 2)]
    public void Nothing_is_broken_by_whatever_else_happens(
        int commits, int restarts, int promotionsByHand, int quorumChanges, int needed) =>
        AssertKept(new Bounds
        {
            Commits = commits,
            Restarts = restarts,
            PromotionsByHand = promotionsByHand,
            QuorumChanges = quorumChanges,
            Needed = needed,
        });

    [Theory]
    [InlineData(Part.Copy)]
    [InlineData(Part.Witness)]
    public void Nothing_is_broken_where_only_two_servers_can_be_the_primary(Part last) =>
        AssertKept(new Bounds { Epochs = 2, QuorumChanges = 1, Last = last });

    [Theory]
    [Trait("Category", "slow")]
    [InlineData(Part.Copy)]
    [InlineData(Part.Witness)]
    public void Nor_is_it_within_three_epochs(Part last) =>
        AssertKept(new Bounds { Last = last });

    private static void AssertKept(Bounds bounds)
    {
        var finding = new Search(bounds).Run();
        TestContext.Current.TestOutputHelper?.WriteLine($"{bounds}: {finding}");
        Assert.True(finding.Broken is null, finding.ToString());
    }
}
