// The metrics of a server's archiver. Unlike those of the backups, they need no job of the program,
// and exist with any archive_command.
// Threading: any. Failure: none.
using PgRaft.Core.Failover;

namespace PgRaft.Server.Metrics;

internal static class ArchiveMetrics
{
    private static readonly MetricInfo Failing = new(
        "pgraft_archive_failing", MetricType.Gauge,
        "Whether this server's archiver makes no progress, or too little for its disk");

    private static readonly MetricInfo Waiting = new(
        "pgraft_archive_waiting_files", MetricType.Gauge,
        "Files of WAL that wait for this server's archiver");

    private static readonly MetricInfo Paused = new(
        "pgraft_archive_writes_paused", MetricType.Gauge,
        "Whether this server refuses writes, because such files have nearly filled its disk");

    private static readonly MetricInfo Dropped = new(
        "pgraft_archive_dropped_time_seconds", MetricType.Gauge,
        "When this server last dropped WAL that was not archived; 0 if it lists none");

    public static IReadOnlyList<MetricInfo> All { get; } = [Failing, Waiting, Paused, Dropped];

    public static void Write(MetricWriter writer, ServerState server) => writer
        .Write(Failing, server.Archive.IsFailing)
        .Write(Waiting, server.Unarchived)
        .Write(Paused, server is { Role: ServerRole.Primary, Archive.IsPaused: true })
        .Write(Dropped, server.Archive.DroppedUnixMs / 1000);
}
