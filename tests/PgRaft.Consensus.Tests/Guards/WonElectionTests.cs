// Hazard 29: the engine says that this node leads, and not in which term.
// Threading: one cluster. Failure: asserts.
using PgRaft.Consensus.Tests.Cluster;
using Xunit;

namespace PgRaft.Consensus.Tests.Guards;

public sealed class WonElectionTests
{
    // Another member may have begun it since.
    [Fact]
    public async Task A_term_of_which_the_log_has_no_entry_is_not_led()
    {
        await using var cluster = await TestCluster.FoundAsync(
            3, electionTimeout: TestCluster.ElectionTimeoutMs);
        var (_, followers) = await cluster.RolesAsync();
        var node = followers[0].Node;
        node.Log.ObserveTerm(node.Log.Term + 1000);

        node.Parts.Leader.Leadership.Begin();

        Assert.Equal(0, node.View.WonTerm);
    }
}
