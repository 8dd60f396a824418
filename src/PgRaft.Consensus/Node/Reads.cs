// Linearizable reads: a read sees everything that was committed anywhere when it began. The
// leader's commit index of that moment counts once a majority has confirmed that it still leads;
// the read waits until this node has applied so much.
// Threading: any thread. Failure: PgraftException; a read changes nothing.
using PgRaft.Consensus.Apply;
using PgRaft.Consensus.Engine;
using PgRaft.Consensus.Loop;
using PgRaft.Core;

namespace PgRaft.Consensus.Node;

/// <summary>Confirms reads.</summary>
internal sealed class Reads(
    ConsensusLoop loop, EngineLog log, Applier applier,
    LeaderClient leader)
{
    /// <summary>As <see cref="IRaftNode.ReadBarrierAsync"/>.</summary>
    public async ValueTask<long> BarrierAsync(CancellationToken token)
    {
        try
        {
            long readIndex = await ReadIndexAsync(token).ConfigureAwait(false);
            await applier.WaitAppliedAsync(readIndex, token).ConfigureAwait(false);
            return applier.AppliedIndex;
        }
        catch (OperationCanceledException e)
        {
            throw leader.WhyUnreachable(e) ?? new PgraftException(
                StatusCode.TimedOut, "the read was not confirmed by a majority in time",
                "Nothing was changed.",
                "Check that a majority of the members is up and connected.");
        }
    }

    /// <summary>The leader's read index, confirmed by a majority after the call began.</summary>
    /// <remarks><i>Source</i>: Ongaro 2014 §6.4. The leader began with a committed entry of its
    /// term, so the commit index is not behind an earlier leader's.</remarks>
    public async ValueTask<long> LeaderIndexAsync(CancellationToken token)
    {
        var leaderTerm = loop.View.LeaderTerm ?? throw leader.NotLeader();
        long readIndex = log.CommitIndex;
        using var either = CancellationTokenSource.CreateLinkedTokenSource(token, leaderTerm.Ended);
        try
        {
            await loop.ConfirmAsync(either.Token).ConfigureAwait(false);
        }
        catch (OperationCanceledException) when (!token.IsCancellationRequested)
        {
            throw leader.NotLeader();
        }

        return loop.View.LeaderTerm == leaderTerm ? readIndex : throw leader.NotLeader();
    }

    /// <summary>Waits until a majority has confirmed that this node still leads.</summary>
    public async Task ConfirmLeadershipAsync(CancellationToken token)
    {
        try
        {
            await LeaderIndexAsync(token).ConfigureAwait(false);
        }
        catch (OperationCanceledException)
        {
            throw new PgraftException(
                StatusCode.NotDone,
                "no majority of the members confirmed in time that this node still leads");
        }
    }

    private async ValueTask<long> ReadIndexAsync(CancellationToken token)
    {
        while (true)
        {
            var changed = loop.NextChange();
            try
            {
                return loop.View.LeaderTerm is not null
                    ? await LeaderIndexAsync(token).ConfigureAwait(false)
                    : await leader.AskReadIndexAsync(token).ConfigureAwait(false);
            }
            catch (PgraftException e) when (e.Code is StatusCode.NotLeader or StatusCode.NoLeader)
            {
                // A read changes nothing: asking again, when the leader has changed, is safe.
                await changed.WaitAsync(token).ConfigureAwait(false);
            }
        }
    }
}
