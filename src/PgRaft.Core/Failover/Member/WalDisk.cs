// Whether a nearly full disk for WAL is this host's own problem, for which a primary hands over.
//
// It is not if the WAL waits for the archive. A successor would have the same archive, and its disk
// would be the next to fill.
// Threading: as MemberState. Failure: none.
namespace PgRaft.Core.Failover;

internal sealed class WalDisk
{
    // After the archive has caught up, the WAL still has to be removed, and the disk measured.
    private const int FreeingMs = 30_000;

    private long _excusedUntilMs = long.MinValue;

    /// <summary>The problem in words; null = there is none.</summary>
    public string? Judge(ServerState server, long nowMs)
    {
        if (server.Archive.IsPiledUp)
        {
            _excusedUntilMs = nowMs + FreeingMs;
        }

        return server.IsWalDiskLow && nowMs >= _excusedUntilMs ? MemberReport.DiskIsFull : null;
    }
}
