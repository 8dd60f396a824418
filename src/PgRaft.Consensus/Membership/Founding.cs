// Founding a cluster by a call, on a node that belongs to none.
// Threading: any thread; the engine is replaced in turn. Failure: as IRaftNode says.
using Microsoft.Extensions.Logging;
using PgRaft.Consensus.Loop;
using PgRaft.Consensus.Node;
using PgRaft.Consensus.Requests;
using PgRaft.Core;

namespace PgRaft.Consensus.Membership;

/// <summary>Creates a cluster.</summary>
internal sealed partial class Founding(
    NodeOptions options, FoundingStore store, NewCluster cluster, EngineRunner engines,
    ConsensusLoop loop, RequestTurn turn, NodeLifetime life, ILogger logger)
{
    private const string Hint =
        "pgraft.initial_cluster or an earlier call has created it, see pgraft_get_nodes(). To join "
        + "another cluster, remove this node from this one and empty its pgraft.data_dir.";

    /// <summary>As <see cref="IRaftNode.BootstrapAsync"/>.</summary>
    public async Task BootstrapAsync(CancellationToken token)
    {
        await engines.EnterAsync(token).ConfigureAwait(false);
        try
        {
            life.RequireNotStopping();
            cluster.RequireNone(Hint);
            await FoundAloneAsync().ConfigureAwait(false);
        }
        finally
        {
            engines.Leave();
        }

        await cluster.LeadingAsync(
            () => new PgraftException(
                StatusCode.OutcomeUnknown,
                "the cluster was created, but this node does not lead it yet",
                "The new cluster is on disk, and the node continues automatically, also after a "
                + "restart.",
                "Wait until pgraft_is_leader() is true here; do not create it again."),
            token).ConfigureAwait(false);
        LogFounded(logger, options.ClusterId, options.Self.NodeId);
    }

    // Not the caller's to cancel. Once the configuration may be on disk, no failure can say that
    // nothing was done; and no second call may repeat the sync that failed: the node ends, and what
    // its next start finds is what counts.
    private async Task FoundAloneAsync()
    {
        bool isBegun = false;
        bool isOnDisk = false;
        try
        {
            await turn.ChangeAsync(async () =>
            {
                // Again: until now another cluster's leader could have added this node.
                cluster.RequireNone(Hint);
                isBegun = true;
                await DedicatedThread.SwitchTo();
                store.Found(cluster.Alone());
                isOnDisk = true;
            }).ConfigureAwait(false);
            await engines.StopAsync().ConfigureAwait(false);
            loop.Post(new ClusterLeft());
            await engines.StartAsync(CancellationToken.None).ConfigureAwait(false);
        }
        catch (PgraftException e) when (isOnDisk || (isBegun && e.Code != StatusCode.DiskFull))
        {
            life.Fail(e);
            throw new PgraftException(
                StatusCode.OutcomeUnknown, $"the cluster may have been created: {e.Message}",
                e.Detail, "See pgraft_get_nodes() once the worker runs again.", e);
        }
    }

    [LoggerMessage(121, LogLevel.Information, "cluster \"{ClusterId}\" created by node {NodeId}")]
    private static partial void LogFounded(ILogger logger, string clusterId, int nodeId);
}
