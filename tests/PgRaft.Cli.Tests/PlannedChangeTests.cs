// The preparation of a planned change is not left out because of a passing state of the cluster.
using System.Globalization;

namespace PgRaft.Cli.Tests;

[Trait("Category", "long")]
public sealed class PlannedChangeTests : ProgramTest
{
    // A new leader lists no primary until that has reported to it.
    [Fact]
    public async Task Clients_are_waited_for_also_during_a_change_of_the_leader()
    {
        var (first, invitation) = await NewClusterAsync();
        Site[] sites = [first, await JoinAsync(invitation), await JoinAsync(invitation)];
        for (int turn = 0; turn < 12; turn++)
        {
            await first.AwaitHealthyAsync();
            int leader = int.Parse(
                await first.SqlAsync("SELECT pgraft_get_leader()"), CultureInfo.InvariantCulture);

            var switchover = first.TryRunAsync(["switchover"]);

            // This waits for nothing: each turn puts the change at a later moment of that run.
            await Task.Delay(turn * 50, TestContext.Current.CancellationToken);
            await sites[leader - 1].TrySqlAsync(
                $"SELECT pgraft_transfer_leadership({(leader % sites.Length) + 1})");

            Assert.DoesNotContain("not waited for", (await switchover).Output);
        }
    }
}
