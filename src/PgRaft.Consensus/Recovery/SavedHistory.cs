// The database's history as a backup file has it. Unlike the view, that has the events' marks.
// Threading: blocks the caller. Failure: PgraftException, as for any backup file.
using PgRaft.Consensus.Storage;
using PgRaft.Core.Failover;

namespace PgRaft.Consensus.Recovery;

/// <summary>Reads the history for the program.</summary>
public static class SavedHistory
{
    /// <summary>Returns the events in the backup with this absolute path.</summary>
    public static IReadOnlyList<FailoverEvent> Read(string path)
    {
        using var file = BackupFile.Open(PhysicalIo.Instance, path);
        return file.VerifyState(CancellationToken.None).Events;
    }
}
