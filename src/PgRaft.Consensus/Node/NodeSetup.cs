using Microsoft.Extensions.Logging;
using PgRaft.Consensus.Metrics;
using PgRaft.Consensus.Replication;
using PgRaft.Core;

namespace PgRaft.Consensus.Node;

/// <summary>What a node has before anything is opened.</summary>
/// <param name="Options">Its settings.</param>
/// <param name="Runtime">Those that may change, as they are now.</param>
/// <param name="Replication">Those of the replicator.</param>
/// <param name="StateMachine">What entries are applied to.</param>
/// <param name="Life">Whether it runs.</param>
/// <param name="Meters">What it counts.</param>
/// <param name="Forwarded">Handles clients' requests that other members forward.</param>
/// <param name="Logger">Its log.</param>
internal sealed record NodeSetup(
    NodeOptions Options, Func<RuntimeOptions> Runtime, ReplicationSettings Replication,
    StateMachine StateMachine, NodeLifetime Life, NodeMeters Meters,
    ForwardHandler Forwarded, ILogger Logger)
{
    /// <summary>As <see cref="IRaftNode.ReplicaHandler"/>, as it is now.</summary>
    public Func<ForwardHandler?> ReplicaHandler { get; init; } = () => null;

    /// <summary>This node.</summary>
    public int SelfId => Options.Self.NodeId;
}
