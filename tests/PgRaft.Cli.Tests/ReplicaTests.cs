// pgraft join --replica, and the other verbs beside a read replica.
namespace PgRaft.Cli.Tests;

[Trait("Category", "slow")]
public sealed class ReplicaTests : ProgramTest
{
    [Fact]
    public async Task One_joins_is_shown_and_removed_and_another_is_delayed()
    {
        var (first, invitation) = await NewClusterAsync();
        var (replica, delayed) = (await NewSiteAsync(), await NewSiteAsync());
        string[] join = [.. replica.Join(invitation), "--zone", "far", "--replica"];
        await replica.ExpectAsync(2, "Give --replica", [.. join[..^1], "--delay", "1h"]);
        await replica.ExpectAsync(2, "cannot be a read replica", [.. join, "--witness"]);

        await replica.ExpectAsync(0, "Node 2 has joined", join);
        await replica.ExpectAsync(0, "Node 2 has joined", join);
        await replica.ExpectAsync(3, "another --replica", replica.Join(invitation));
        await delayed.ExpectAsync(
            0, "Node 3 has joined", [.. delayed.Join(invitation), "--replica", "--delay", "1 h"]);

        await first.SqlAsync("INSERT INTO t VALUES (20)");
        await Poll.UntilAsync(
            "the row arrives", () => replica.SqlAsync("SELECT max(i) FROM t"), i => i == "20");
        Assert.Equal("1", await delayed.SqlAsync("SELECT max(i) FROM t"));
        Assert.Equal("1", await first.SqlAsync("SELECT count(*) FROM pgraft.nodes"));
        Assert.Matches(@"\n2 .*replica", await replica.ExpectAsync(6, "node 1 takes", "status"));
        await first.AwaitAsync(6, "\n2     far ", "status");
        await replica.AwaitAsync(6, "\n2     far ", "status");
        Assert.Single((await first.ExpectAsync(0, "", "uri")).Split(','));
        Assert.Equal(2, (await first.ExpectAsync(0, "", "uri", "--standby")).Split(',').Length);
        await replica.ExpectAsync(0, "follows with a new copy", "reinit", "--yes");
        await replica.ExpectAsync(0, "Node 3 is removed", "remove", "3", "--yes");
        Assert.Equal("2", await first.SqlAsync("SELECT count(*) FROM pgraft.cluster"));
    }
}
