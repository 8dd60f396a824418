// What makes a server that still works a bad primary: hardly any room for WAL, one crash after
// another, and a configuration without pgraft. It hands over before it fails.
//
// Standbys get the same WAL, so one that is hardly better off is no successor: it counts as full
// with twice as much room.
// Threading: the member's loop, which never waits for the file system. Failure: what a file system
// does not tell is no problem.
using PgRaft.Core.Failover;
using PgRaft.Server.Metrics;

namespace PgRaft.Server.Database;

/// <param name="databaseDirectory">PostgreSQL's data directory.</param>
internal sealed class ServerProblems(string databaseDirectory)
{
    private const int MostCrashes = 2;
    private const int LookMs = 5000;

    // A switchover takes a second or two, in which a busy server writes some hundred megabytes.
    private const long LeastBytes = 64L << 20;
    private const long MostBytes = 1L << 30;
    private const int PartOfDisk = 50;

    private readonly DiskSpaceReader[] _disks =
    [
        new(() => DiskSpace.Of(databaseDirectory)),
        new(() => DiskSpace.Of(Path.Combine(databaseDirectory, "pg_wal"))),
    ];

    private long _nextLookMs;
    private Task<DiskSpace?>[] _looks = [];

    /// <summary>Adds what is wrong with the server. The member judges the disk for WAL, because
    /// the archive may be what fills it.</summary>
    public ServerState AddTo(ServerState seen, long nowMs)
    {
        if (nowMs >= _nextLookMs && _looks.All(l => l.IsCompleted))
        {
            _nextLookMs = nowMs + LookMs;
            _looks = [.. _disks.Select(d => d.ReadAsync().AsTask())];
        }

        int times = seen.Role == ServerRole.Primary ? 1 : 2;
        bool IsLow(Task<DiskSpace?> look) =>
            look is { IsCompletedSuccessfully: true, Result: { } space }
            && space.FreeBytes < times * LeastFree(space.SizeBytes);

        // Both may be one file system, so neither result counts before the other is there.
        var (isDataLow, isWalLow) = _looks is [{ IsCompleted: true }, { IsCompleted: true }]
            ? (IsLow(_looks[0]), IsLow(_looks[1]))
            : (false, false);
        string? problem =
            seen.Crashes > MostCrashes ? "its server has crashed three times within a minute"
            : seen.HasLostSettings
                ? "its configuration has lost pgraft's settings, such as the include of pgraft.conf"
            : isDataLow && !isWalLow ? MemberReport.DiskIsFull
            : null;
        return seen with { Problem = problem, IsWalDiskLow = isWalLow };
    }

    private static long LeastFree(long sizeBytes) =>
        Math.Clamp(sizeBytes / PartOfDisk, LeastBytes, MostBytes);
}
