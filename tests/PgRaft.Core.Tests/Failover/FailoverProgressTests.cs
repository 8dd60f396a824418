// Once nothing fails any more, the cluster can always get to a primary that writes, also when one
// server is gone for good; only where that one alone may have the last commits it waits for a
// person.
using Xunit;

namespace PgRaft.Core.Tests.Failover;

public sealed class FailoverProgressTests
{
    [Theory]
    [Trait("Category", "slow")]
    [InlineData(Part.Candidate, 2, 0)]
    [InlineData(Part.Candidate, 3, 0, Traits = ["Category", "release"])]
    [InlineData(Part.Copy, 2, 1)]
    [InlineData(Part.Witness, 3, 1)]
    public void Some_way_leads_to_a_primary_that_writes(Part last, int epochs, int quorumChanges)
    {
        var search = new Search(new Bounds
        {
            Losses = 1,
            Last = last,
            Epochs = epochs,
            QuorumChanges = quorumChanges,
        });
        var broken = search.Run();
        Assert.True(broken.Broken is null, broken.ToString());
        var stuck = search.FindStuck();
        Assert.True(stuck.Broken is null, stuck.ToString());
    }
}
