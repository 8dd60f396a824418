// Without any one of the rules the search finds how a promise is broken: each is needed, and the
// search can find what is wrong.
using Xunit;

namespace PgRaft.Core.Tests.Failover;

public sealed class FailoverRuleTests
{
    [Theory]
    [Trait("Category", "slow")]
    [InlineData(Rule.ConfirmedLeader)]
    [InlineData(Rule.CountedFromAsking)]
    [InlineData(Rule.PermitsOfOtherLeaders)]
    [InlineData(Rule.OwnPermits)]
    [InlineData(Rule.RegisteredAfterPermits)]
    [InlineData(Rule.NoOldPermit)]
    [InlineData(Rule.RegisteredTimeline, 1, 1, Traits = ["Category", "release"])]
    [InlineData(Rule.SecondLook)]
    [InlineData(Rule.StandbyPositions)]
    [InlineData(Rule.StandbyPromise)]
    [InlineData(Rule.PromiseOnDisk, 1)]
    [InlineData(Rule.PrimaryPromise)]
    [InlineData(Rule.ReportsOfThisEpoch, Traits = ["Category", "release"])]
    [InlineData(Rule.Coverage)]
    [InlineData(Rule.MostWal)]
    [InlineData(Rule.AgreedWal, 1, 1, Traits = ["Category", "release"])]
    [InlineData(Rule.BothQuorums, 0, 0, 1)]
    [InlineData(Rule.QuorumOfLastPrimary)]
    [InlineData(Rule.CaughtUpQuorum)]
    [InlineData(Rule.ComparedWal)]
    [InlineData(Rule.PrimaryOnLine, 1, 1, Traits = ["Category", "release"])]
    [InlineData(Rule.TimelineOrigin, Traits = ["Category", "release"])]
    [InlineData(Rule.SameEpoch)]
    internal void A_promise_is_broken_without(
        Rule rule, int restarts = 0, int promotionsByHand = 0, int quorumChanges = 0)
    {
        var bounds = new Bounds
        {
            Restarts = restarts,
            PromotionsByHand = promotionsByHand,
            QuorumChanges = quorumChanges,
        };
        var finding = new Search(bounds, rule).Run();
        TestContext.Current.TestOutputHelper?.WriteLine($"{rule}: {finding}");
        Assert.NotNull(finding.Broken);
    }
}
