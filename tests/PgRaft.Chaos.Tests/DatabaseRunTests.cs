// A managed database under faults, for a short while. With the faults of servers, the seeds are of
// runs that have found defects.
using PgRaft.Chaos.Database;

namespace PgRaft.Chaos.Tests;

public sealed class DatabaseRunTests
{
    private const string OfServers =
        "kill-server,kill-postmaster,kill-worker,kill-backend,kill-all,kill-twice,stop,"
        + "freeze-server,freeze-worker,freeze-replication,promote-by-hand,kill-in-failover,"
        + "hang-disk,fill-disk,pause-replay,switchover,cancel,terminate,cut-off";

    [Theory]
    [InlineData("sync", "1", OfServers)]
    [InlineData("async", "10", OfServers)]
    [InlineData("strict", "2", "one-way-cut,slow-replication,transfer,replace-member,flip-log")]
    public async Task No_more_is_lost_than_the_mode_allows_and_every_server_comes_back(
        string mode, string seed, string faults)
    {
        var lines = new List<string>();

        int status = await DatabaseRun.RunAsync(
            ChaosOptions.Parse(
                ["--seconds", "30", "--seed", seed, "--faults", faults, "--database", mode]),
            lines.Add);

        Assert.True(status == 0, string.Join('\n', lines));
        Assert.Contains(
            lines, line => line.StartsWith("inserts acknowledged", StringComparison.Ordinal));
        Assert.DoesNotContain("sums of the accounts read: 0", lines);
    }
}
