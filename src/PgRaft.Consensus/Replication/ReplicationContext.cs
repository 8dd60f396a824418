// What the connections to the members need of their node.
// Threading: any thread. Failure: none.
using PgRaft.Consensus.Engine;
using PgRaft.Core;

namespace PgRaft.Consensus.Replication;

/// <summary>The node, as far as sending its log goes.</summary>
internal sealed class ReplicationContext
{
    private long _heartbeats;

    /// <summary>The log.</summary>
    public required EngineLog Log { get; init; }

    /// <summary>What leases are measured by.</summary>
    public required TimeProvider Clock { get; init; }

    /// <summary>Lower election timeout.</summary>
    public required int ElectionTimeoutMs { get; init; }

    /// <summary>Most entries in one message.</summary>
    public required Func<int> BatchSizeEntries { get; init; }

    /// <summary>Whether a node takes a long append in parts.</summary>
    public required Func<int, bool> TakesParts { get; init; }

    /// <summary>What a node needs cannot be read for lack of descriptors or memory.</summary>
    public required Action<int, PgraftException> CannotRead { get; init; }

    /// <summary>The snapshot of an index cannot be read any more.</summary>
    public required Action<long, PgraftException> SnapshotIsUnreadable { get; init; }

    /// <summary>Messages without entries that have been sent.</summary>
    public long Heartbeats => Volatile.Read(ref _heartbeats);

    /// <summary>Counts one.</summary>
    public void HeartbeatSent() => Interlocked.Increment(ref _heartbeats);
}
