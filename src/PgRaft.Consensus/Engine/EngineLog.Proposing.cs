// Proposing from the thread that serves all clients.
//
// Why it is hard: a new term is written with the log's lock held, because nothing of the old one
// may come in between. On a disk that hangs that is for as long as it hangs, and whoever waited for
// the lock would keep all clients waiting, those as well that only read.
// Threading: any thread, which waits for some milliseconds at most. Failure: as appending.
using PgRaft.Consensus.Apply;
using PgRaft.Core;

namespace PgRaft.Consensus.Engine;

internal sealed partial class EngineLog
{
    private static readonly TimeSpan MaxWait = TimeSpan.FromMilliseconds(5);
    private readonly SemaphoreSlim _lateProposals = new(1, 1);

    /// <summary>As <see cref="Propose"/>, unless somebody else has the log for long.</summary>
    /// <returns>False when nothing was proposed: then <see cref="ProposeLateAsync"/>.</returns>
    public bool TryPropose(long term, ReadOnlySpan<byte> command, out PendingProposal? pending) =>
        TryPropose(term, command, MaxWait, out pending);

    /// <summary>As <see cref="Propose"/>, as soon as the log is free.</summary>
    /// <exception cref="PgraftException"><see cref="StatusCode.NotDone"/>: the token ended it.
    /// </exception>
    public async ValueTask<PendingProposal?> ProposeLateAsync(
        long term, ReadOnlyMemory<byte> command, CancellationToken token)
    {
        try
        {
            await _lateProposals.WaitAsync(token).ConfigureAwait(false);
            try
            {
                return await ProposeInTurnAsync(term, command, token).ConfigureAwait(false);
            }
            finally
            {
                _lateProposals.Release();
            }
        }
        catch (OperationCanceledException)
        {
            throw new PgraftException(
                StatusCode.NotDone, "time ran out before the write was sent",
                "This node was writing a new term to its disk.");
        }
    }

    // One thread waits for all of them.
    private async ValueTask<PendingProposal?> ProposeInTurnAsync(
        long term, ReadOnlyMemory<byte> command, CancellationToken token)
    {
        if (TryPropose(term, command.Span, TimeSpan.Zero, out var pending))
        {
            return pending;
        }

        await DedicatedThread.SwitchTo();
        lock (_gate)
        {
            token.ThrowIfCancellationRequested();
            return Propose(term, command.Span);
        }
    }

    private bool TryPropose(
        long term, ReadOnlySpan<byte> command, TimeSpan maxWait, out PendingProposal? pending)
    {
        pending = null;
        if (!_gate.TryEnter(maxWait))
        {
            return false;
        }

        try
        {
            pending = Propose(term, command);
            return true;
        }
        finally
        {
            _gate.Exit();
        }
    }
}
