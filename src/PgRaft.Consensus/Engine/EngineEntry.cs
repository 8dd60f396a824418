// The log's records in the shape the engine wants them.
// Threading: immutable. Failure: none.
using DotNext.IO;
using DotNext.Net.Cluster.Consensus.Raft;
using PgRaft.Consensus.Storage;

namespace PgRaft.Consensus.Engine;

/// <summary>An entry, of which the engine learns the term only.</summary>
internal readonly struct EngineEntry(long term) : IRaftLogEntry
{
    /// <inheritdoc/>
    public long Term => term;

    bool IDataTransferObject.IsReusable => true;

    long? IDataTransferObject.Length => 0;

    ValueTask IDataTransferObject.WriteToAsync<TWriter>(TWriter writer, CancellationToken token) =>
        ValueTask.CompletedTask;
}

/// <summary>A snapshot that arrived whole and verified, waiting to be installed.</summary>
internal sealed class IncomingSnapshot(long index, long term, SnapshotReceiver file) : IRaftLogEntry
{
    /// <summary>Last index it covers.</summary>
    public long Index => index;

    /// <summary>The received file.</summary>
    public SnapshotReceiver File => file;

    /// <inheritdoc/>
    public long Term => term;

    bool DotNext.IO.Log.ILogEntry.IsSnapshot => true;

    bool IDataTransferObject.IsReusable => false;

    long? IDataTransferObject.Length => null;

    ValueTask IDataTransferObject.WriteToAsync<TWriter>(TWriter writer, CancellationToken token) =>
        ValueTask.FromException(new NotSupportedException("The log installs snapshots itself."));
}
