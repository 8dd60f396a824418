// Makes the backup from which a separate cluster begins (SeparateState.cs). The program calls this
// before that cluster has a server.
// Threading: blocks the caller. Failure: PgraftException, as for any backup file.
using PgRaft.Consensus.Storage;
using PgRaft.Core.Failover;

namespace PgRaft.Consensus.Recovery;

/// <summary>Rewrites a backup file for another cluster.</summary>
public static class SeparateBackup
{
    /// <summary>Returns when the new file is durable.</summary>
    /// <param name="from">Absolute path of a backup.</param>
    /// <param name="to">Absolute path of a file that must not exist.</param>
    /// <param name="name">The name of the new cluster.</param>
    /// <param name="changes">Its settings, where they differ.</param>
    public static void Write(
        string from, string to, string name, IReadOnlyList<SettingChange> changes)
    {
        using var file = BackupFile.Open(PhysicalIo.Instance, from);
        file.VerifyChecksum(CancellationToken.None);
        var image = SeparateState.Of(file.VerifyState(CancellationToken.None), changes);
        BackupWriter.Write(
            PhysicalIo.Instance, to, image, file.Info with { ClusterId = name },
            CancellationToken.None);
    }
}
