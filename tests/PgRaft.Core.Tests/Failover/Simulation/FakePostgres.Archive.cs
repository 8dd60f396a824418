// A fake server's dealings with the archive, and its promotion. While it waits for an archive that
// hangs, it neither connects, nor takes a role with an upstream, nor is it promoted.
// Threading and failure: as FakePostgres.cs.
using PgRaft.Core.Failover;

namespace PgRaft.Core.Tests.Failover.Simulation;

internal sealed partial class FakePostgres
{
    private bool _isArchiveOpen;

    public bool WaitsForArchive => _isArchiveOpen && cluster.DoesArchiveHang && !IsReceiving
        && Role == ServerRole.Standby;

    private bool IsBehindArchive =>
        cluster.Archive.Timeline == Wal.Timeline && !Wal.Contains(cluster.Archive);

    /// <summary>Takes a number above the reserved one. A promotion by hand reserves none.</summary>
    public void Promote(int mostMs = 150, int reserved = 0) => Later(10, mostMs, () =>
    {
        if (WaitsForArchive)
        {
            Promote(mostMs, reserved);
        }
        else if (Role == ServerRole.Standby)
        {
            Disconnect();
            Restore();

            // A timeline with WAL in the archive has its history file there.
            int taken = Math.Max(reserved, _isArchiveOpen ? cluster.Archive.Timeline : 0);
            (Wal, _isStandby) = (Wal.On(Math.Max(Wal.Timeline, taken) + 1), false);
            BeginWriting();
        }
    });

    // Perhaps WAL of a former primary, and beyond the next timeline's fork.
    private void Restore()
    {
        if (_isArchiveOpen && IsBehindArchive && cluster.Archive.Contains(Wal))
        {
            Wal = cluster.Archive;
        }
    }

    private void Archive()
    {
        var last = cluster.Archive;
        Invariants.Require(
            Wal.Timeline > last.Timeline || Wal.Timelines[^1] == last.Timelines[^1],
            "a timeline has a number that the archive has already");
        cluster.Archive = _clock.Chance(10) && !cluster.DoesArchiveHang ? Wal : last;
    }
}
