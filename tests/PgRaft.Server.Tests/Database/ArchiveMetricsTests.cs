// The metrics of a server's archiver.
using System.Text;

using PgRaft.Core.Failover;
using PgRaft.Server.Metrics;
using PgRaft.Server.Tests.Metrics;

using Xunit;

namespace PgRaft.Server.Tests.Database;

public sealed class ArchiveMetricsTests
{
    [Theory]
    [InlineData(ServerRole.Primary, 1)]
    [InlineData(ServerRole.Standby, 0)]
    [ValuesOf(
        "pgraft_archive_failing", "pgraft_archive_waiting_files", "pgraft_archive_writes_paused",
        "pgraft_archive_dropped_time_seconds")]
    public void They_follow_the_servers_state(ServerRole role, double paused)
    {
        var writer = new MetricWriter();
        var archive = new ArchiveState { IsFailing = true, IsPaused = true, DroppedUnixMs = 9000 };

        ArchiveMetrics.Write(
            writer, new() { SystemId = 1, Role = role, Unarchived = 7, Archive = archive });

        var samples = Exposition.Parse(Encoding.UTF8.GetString(writer.ToBytes())).Samples;
        Assert.Equal([1, 7, paused, 9], ArchiveMetrics.All.Select(metric => samples[metric.Name]));
    }
}
