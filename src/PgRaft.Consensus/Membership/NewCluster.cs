// What the ways to begin a cluster have in common: founding one, restoring one from a backup, and
// going on without a lost majority.
// Threading: any thread. Failure: PgraftException as IRaftNode says.
using PgRaft.Consensus.Engine;
using PgRaft.Consensus.Loop;
using PgRaft.Consensus.Node;
using PgRaft.Core;

namespace PgRaft.Consensus.Membership;

/// <summary>A cluster that begins with this node alone.</summary>
internal sealed class NewCluster(
    NodeOptions options, EngineLog log, ConfigurationHistory configurations, ConsensusLoop loop,
    NodeLifetime life)
{
    /// <summary>How many terms a cluster that begins again leaves out: more than elections can have
    /// been held since.</summary>
    public const long SkippedTerms = 1_000_000;

    /// <summary>The configuration of a new founding, which no other node belongs to.</summary>
    public Configuration Alone() => Configuration.Found(
        BitConverter.ToInt64(Guid.NewGuid().ToByteArray()) | 1, [options.Self]);

    /// <summary>Throws when this node belongs to a cluster.</summary>
    public void RequireNone(string hint)
    {
        if (!configurations.Latest.Configuration.IsEmpty || log.Records.LastIndex > 0)
        {
            throw new PgraftException(
                StatusCode.WrongState, "this node already belongs to a cluster", null, hint);
        }
    }

    /// <summary>Does what comes before the first change. Ended here, the call is known to have done
    /// nothing.</summary>
    public async Task<T> BeforeAnyChangeAsync<T>(Func<Task<T>> action)
    {
        try
        {
            return await action().ConfigureAwait(false);
        }
        catch (OperationCanceledException e)
        {
            life.RequireNotStopping();
            throw new PgraftException(
                StatusCode.TimedOut, "time ran out before anything was changed", null,
                "Raise pgraft.request_timeout for the session.", e);
        }
    }

    /// <summary>As the other, for what has no result.</summary>
    public Task BeforeAnyChangeAsync(Func<Task> action) => BeforeAnyChangeAsync(async () =>
    {
        await action().ConfigureAwait(false);
        return true;
    });

    /// <summary>Waits until this node leads.</summary>
    /// <param name="inVain">The error when it does not in time.</param>
    /// <param name="token">Ends the waiting.</param>
    public async Task LeadingAsync(Func<PgraftException> inVain, CancellationToken token)
    {
        try
        {
            for (var changed = loop.NextChange(); loop.View.LeaderTerm is null;
                changed = loop.NextChange())
            {
                await changed.WaitAsync(token).ConfigureAwait(false);
            }
        }
        catch (OperationCanceledException)
        {
            throw inVain();
        }
    }

    /// <summary>The error for a cluster that has begun again, or may have, and is not known to
    /// work.</summary>
    public static PgraftException Unfinished(string why) => new(
        StatusCode.OutcomeUnknown, "the outcome of the recovery is unknown", why,
        "See pgraft_get_nodes() and the server log before running it again.");
}
