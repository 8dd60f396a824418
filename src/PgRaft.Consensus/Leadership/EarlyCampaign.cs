// Campaigning because the leader of the term wants it (LeadershipTransfer).
//
// Hazard 41: meanwhile no append is taken and no vote given. A heartbeat of the old leader would
// make the engine stay a follower.
// Threading: any thread. Failure: a broken invariant or a storage error ends the node.
using Microsoft.Extensions.Logging;
using PgRaft.Consensus.Engine;
using PgRaft.Consensus.Loop;
using PgRaft.Consensus.Membership;
using PgRaft.Consensus.Node;
using PgRaft.Consensus.Requests;

namespace PgRaft.Consensus.Leadership;

/// <summary>Elections that do not wait for the election timeout.</summary>
internal sealed partial class EarlyCampaign(
    NodeOptions options, EngineLog log, ConsensusLoop loop, ActiveConfiguration active,
    CurrentEngine engine, DiskWatch disk, RequestTurn turn,
    NodeLifetime life, ILogger logger)
{
    /// <summary>Ends when the election that was begun for a leader has begun, or did not.</summary>
    public Task Completed { get; private set; } = Task.CompletedTask;

    /// <summary>A member asks this node to campaign in the election after a term.</summary>
    /// <param name="term">The term.</param>
    /// <param name="leaderId">The member.</param>
    /// <param name="lastIndex">The last index of its log.</param>
    /// <returns>Whether it will: the other leads that term, and this node has its log.</returns>
    public bool TryBegin(long term, int leaderId, long lastIndex)
    {
        if (term != log.Term || leaderId != loop.View.LeaderOf(term) || !IsReady(lastIndex))
        {
            return false;
        }

        LogAsked(logger, leaderId, term);
        Completed = BeginAsync(term);
        return true;
    }

    /// <summary>Makes this node campaign in the election after a term whose leader has consented;
    /// returns once the election has begun, or did not.</summary>
    public async Task CampaignAsync(long term)
    {
        loop.Post(new ConsentReceived(term));
        await turn.EnterAsync(life.Stopping).ConfigureAwait(false);
        try
        {
            if (log.Term == term)
            {
                await engine.Value.StepDownAsync(CancellationToken.None).ConfigureAwait(false);
                await engine.Value.CampaignAsync().ConfigureAwait(false);
                await WaitTermAfterAsync(term).ConfigureAwait(false);
            }
        }
        finally
        {
            turn.Leave();
        }
    }

    private bool IsReady(long lastIndex) =>
        log.Records.LastIndex >= lastIndex && active.HasSelf && active.IsSettled && !disk.IsStalled;

    private async Task BeginAsync(long term)
    {
        try
        {
            await CampaignAsync(term).ConfigureAwait(false);
        }
        catch (Exception) when (life.IsStopping)
        {
            // The node stops.
        }
        catch (Exception e)
        {
            life.Fail(e);
        }
    }

    // For half an election timeout at most.
    private async Task WaitTermAfterAsync(long term)
    {
        var passed = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        void OnChanged()
        {
            if (log.Term > term)
            {
                passed.TrySetResult();
            }
        }

        log.Changed += OnChanged;
        try
        {
            // Looked at again after registering: the term may have changed in between.
            OnChanged();
            await passed.Task.WaitAsync(options.ElectionTimeout / 2, life.Stopping)
                .ConfigureAwait(false);
        }
        catch (TimeoutException)
        {
            // The engine goes on by itself.
        }
        finally
        {
            log.Changed -= OnChanged;
        }
    }

    [LoggerMessage(134, LogLevel.Information,
        "node {LeaderId}, the leader of term {Term}, allows this node to start an election")]
    private static partial void LogAsked(ILogger logger, int leaderId, long term);
}
