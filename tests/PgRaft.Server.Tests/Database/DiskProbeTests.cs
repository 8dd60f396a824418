// The probe on real directories, and the metric of what the leader makes of it.
using System.Text;

using PgRaft.Core.Failover;
using PgRaft.Server.Database;
using PgRaft.Server.Metrics;
using PgRaft.Server.Tests.Fakes;
using PgRaft.Server.Tests.Metrics;

using Xunit;

namespace PgRaft.Server.Tests.Database;

public sealed class DiskProbeTests : IDisposable
{
    private readonly string _data = Directory.CreateTempSubdirectory("pgraft-probe").FullName;

    public void Dispose() => Directory.Delete(_data, recursive: true);

    [Fact]
    public async Task It_leaves_no_file_and_takes_a_missing_directory_for_unknown()
    {
        string links = Directory.CreateDirectory($"{_data}/pg_tblspc").FullName;
        Directory.CreateDirectory($"{_data}/pg_wal");
        using var probe = new DiskProbe(_data, _data, () => 7, _ => { });

        await Eventually.TrueAsync(() => probe.Look(false).ProvenMs == 7, "a round to succeed");
        Assert.Empty(Directory.GetFiles(_data));

        File.CreateSymbolicLink($"{links}/1", $"{_data}/unmounted");
        await Eventually.TrueAsync(
            () => probe.Look(true) is { ProvenMs: null, Failure: null }, "an unknown state");
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Only_a_write_that_was_flushed_tells_the_time_of_a_flush(bool flushes)
    {
        Directory.CreateDirectory($"{_data}/pg_tblspc");
        Directory.CreateDirectory($"{_data}/pg_wal");
        bool isTold = false;
        using var probe = new DiskProbe(_data, _data, () => 7, _ => isTold = true);
        probe.Flushes = flushes;

        await Eventually.TrueAsync(() => probe.Look(false).ProvenMs == 7, "a round to succeed");

        Assert.Equal(flushes, isTold);
    }

    [Fact]
    [ValuesOf("pgraft_database_primary_fault")]
    public void The_metric_names_the_fault_also_during_maintenance()
    {
        var writer = new MetricWriter();
        var status = DatabaseStatus.Of(DatabaseState.Maintenance, ReasonCodes.Maintenance, "");

        HealthMetrics.Write(writer, status with { Fault = ReasonCodes.DiskSlow });

        var samples = Exposition.Parse(Encoding.UTF8.GetString(writer.ToBytes())).Samples;
        Assert.Equal(
            "pgraft_database_primary_fault{cause=\"disk_slow\"}",
            Assert.Single(samples, s => s.Value > 0).Key);
    }
}
