// The metrics of backups, which the program hands to the core in the file "inspection".
using PgRaft.Server.Database;
using PgRaft.Server.Metrics;
using PgRaft.Server.Protocol;
using PgRaft.Server.Tests.Cluster;
using PgRaft.Server.Tests.Fakes;
using PgRaft.Server.Tests.Metrics;

using Xunit;

namespace PgRaft.Server.Tests.Database;

[Trait("Category", "slow")]
public sealed class BackupMetricsTests
{
    [Theory]
    [InlineData("inspection_v2.txt")]
    [InlineData("inspection_v3.txt")]
    [ValuesOf(
        "pgraft_backup_interval_seconds", "pgraft_backup_last_time_seconds",
        "pgraft_backup_restorable_from_time_seconds", "pgraft_backup_archived_time_seconds",
        "pgraft_backup_wal_wait_seconds", "pgraft_backup_failed",
        "pgraft_backup_verified_time_seconds", "pgraft_backup_verify_failed",
        "pgraft_backup_verify_due_time_seconds", "pgraft_backup_verify_duration_seconds",
        "pgraft_backup_archiving", "pgraft_backup_checked_time_seconds",
        "pgraft_backup_restorable", "pgraft_backup_gap_time_seconds", "pgraft_backup_damaged",
        "pgraft_backup_rival", "pgraft_backup_second_failed")]
    public async Task Only_the_primary_shows_them_and_only_those_that_are_known(string file)
    {
        string golden = File.ReadAllText(
            Path.Combine(AppContext.BaseDirectory, "../../../golden", file));
        await using var cluster = await FailoverTests.StartAsync(new FakeServers());

        Assert.Equal(golden, await ShownAsync(cluster, 1, golden));
        Assert.Equal("", await ShownAsync(cluster, 2, golden));
        Assert.Equal(
            "pgraft_backup_failed\t0\n",
            await ShownAsync(
                cluster, 1, "pgraft_backup_failed\t0\npgraft_backup_last_time_seconds\t\n"));
        Assert.Empty(InspectionFile.Parse(golden).Lacks!);
    }

    private static async Task<string> ShownAsync(HostCluster cluster, int id, string file)
    {
        File.WriteAllText(Path.Combine(cluster.DataDirectory(id), InspectionFile.Name), file);
        await cluster.CallAsync(id, RequestCode.ReadInspection);
        var scrape = await Scrape.OfAsync(cluster, id);
        return string.Concat(MetricList.OfBackups.Select(metric => metric.Name)
            .Where(scrape.Samples.ContainsKey)
            .Select(name => InspectionFile.LineOf(name, (long)scrape[name])));
    }
}
