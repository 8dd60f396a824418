// Going on with what this member has when the majority is lost permanently.
//
// Why it is hard: a member that was left behind may come back; as for a restored backup, the
// cluster that begins again has a new founding and far later terms (Restoration).
//
// Threading: any thread; the engine is replaced in turn. Failure: as IRaftNode says. It is one
// durable step, a log record: before it nothing has changed, after it the new cluster begins at
// every start.
using Microsoft.Extensions.Logging;
using PgRaft.Consensus.Engine;
using PgRaft.Consensus.Membership;
using PgRaft.Consensus.Node;
using PgRaft.Consensus.Requests;
using PgRaft.Core;

namespace PgRaft.Consensus.Recovery;

/// <summary>Leaves the lost members behind.</summary>
internal sealed partial class LoneRecovery(
    NodeOptions options, EngineLog log, ConfigurationHistory configurations, NewCluster cluster,
    LostMajorityCheck check, EngineRunner engines, RequestTurn turn, NodeLifetime life,
    ILogger logger)
{
    /// <summary>As <see cref="IRaftNode.RecoverAloneAsync"/>.</summary>
    public async Task<RecoveryResult> RecoverAsync(CancellationToken token)
    {
        RecoveryResult? result = null;
        await cluster.BeforeAnyChangeAsync(() => engines.EnterAsync(token)).ConfigureAwait(false);
        try
        {
            life.RequireNotStopping();
            var before = await cluster.BeforeAnyChangeAsync(() => check.RequireAsync(token))
                .ConfigureAwait(false);
            await engines.WithoutEngineAsync(() => turn.ChangeAsync(
                async () => result = await LeaveOthersAsync(before).ConfigureAwait(false)))
                .ConfigureAwait(false);
        }
        catch (PgraftException e) when (result is not null)
        {
            life.Fail(e);
            throw NewCluster.Unfinished(
                $"The configuration was rewritten, but then an error occurred: {e.Message}");
        }
        finally
        {
            engines.Leave();
        }

        LogAlone(
            logger, options.Self.NodeId, result!.LostMembers, result.CommitIndex, result.LastIndex);
        await cluster.LeadingAsync(
            () => NewCluster.Unfinished(
                "The configuration was rewritten, but this node does not lead yet."),
            token).ConfigureAwait(false);
        return result;
    }

    // With both turns, and no engine.
    private async Task<RecoveryResult> LeaveOthersAsync(NodeReport before)
    {
        check.RequireUnchangedSince(before);
        var members = configurations.Latest.Configuration;
        var alone = cluster.Alone();
        try
        {
            await log.BeginAloneAsync(
                options.Self.NodeId, log.Term + NewCluster.SkippedTerms, alone)
                .ConfigureAwait(false);
        }
        catch (PgraftException e)
        {
            throw NewCluster.Unfinished(
                $"The new configuration may or may not be on disk: {e.Message}");
        }

        return new RecoveryResult(before.CommitIndex, before.LastIndex, members.Count - 1);
    }

    [LoggerMessage(151, LogLevel.Warning,
        "node {NodeId} continues alone, without {Lost} lost members: it keeps its log up to index "
        + "{LastIndex}, known to be committed up to index {CommitIndex}; acknowledged writes "
        + "beyond index {LastIndex} are lost")]
    private static partial void LogAlone(
        ILogger logger, int nodeId, int lost, long commitIndex, long lastIndex);
}
