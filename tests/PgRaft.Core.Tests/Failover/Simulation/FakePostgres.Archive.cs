// A fake server's dealings with the archive, and its promotion. While it waits for an archive that
// hangs, it neither connects, nor takes a role with an upstream, nor is it promoted.
// Threading and failure: as FakePostgres.cs.
using PgRaft.Core.Failover;

namespace PgRaft.Core.Tests.Failover.Simulation;

internal sealed partial class FakePostgres
{
    private bool _isArchiveOpen;

    /// <summary>Whether it has had no permit since its promotion.</summary>
    public bool IsNewlyPromoted { get; set; }

    /// <summary>How much longer its promotion takes.</summary>
    public int ExtraMs { get; set; }

    /// <summary>Its backlog is only the beginning of a record.</summary>
    public bool LacksWholeRecord { get; set; }

    public bool WaitsForArchive => _isArchiveOpen && cluster.DoesArchiveHang && !IsReceiving
        && Role == ServerRole.Standby;

    private bool IsBehindArchive =>
        cluster.Archive.Timeline == Wal.Timeline && !Wal.Contains(cluster.Archive);

    /// <summary>Takes a number above the reserved one. A promotion by hand reserves none.</summary>
    public void Promote(int mostMs = 150, int reserved = 0) =>
        Later(ExtraMs + 10, ExtraMs + mostMs, () => FinishPromotion(mostMs, reserved));

    /// <summary>Replays the archive across a fork, which it never does by itself.</summary>
    public void RestoreUpTo(ulong lsn) => Wal = cluster.Archive.UpTo(lsn);

    private void FinishPromotion(int mostMs, int reserved)
    {
        if (WaitsForArchive)
        {
            Promote(mostMs, reserved);
        }
        else if (Role == ServerRole.Standby)
        {
            Disconnect();
            Restore();

            int number = Math.Max(Wal.Timeline, reserved) + 1;
            while (reserved > 0 && (_isArchiveOpen || number <= cluster.ForeignTimeline)
                && cluster.ArchivedTimelines.ContainsKey((SystemId, number)))
            {
                number++;
            }

            (Wal, _isStandby, IsNewlyPromoted) = (Wal.On(number), false, true);
            BeginWriting();
        }
    }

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
        var newest = Wal.Timelines[^1];
        Invariants.Require(
            cluster.ArchivedTimelines.TryAdd((SystemId, newest.Number), newest)
                || cluster.ArchivedTimelines[(SystemId, newest.Number)] == newest,
            "a timeline has a number that the archive has already");
        cluster.Archive = _clock.Chance(10) && !cluster.DoesArchiveHang ? Wal : cluster.Archive;
    }
}
