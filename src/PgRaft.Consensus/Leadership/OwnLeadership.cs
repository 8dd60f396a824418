// From a won election to leading, and back. The engine says who has won; the replicator brings the
// first entry of the term to a majority; when that is applied here this node leads: it holds a
// lease and takes writes.
//
// Why it is hard: a later term may be on disk before the engine has ended the leadership of this
// one. What counts then is the log: nothing of the earlier term enters it any more.
// Threading: the engine tells of its changes one after the other, with a lock held for which
// nothing here may wait. Failure: as the node.
using Microsoft.Extensions.Logging;
using PgRaft.Consensus.Apply;
using PgRaft.Consensus.Engine;
using PgRaft.Consensus.Loop;
using PgRaft.Consensus.Metrics;
using PgRaft.Consensus.Node;

namespace PgRaft.Consensus.Leadership;

/// <summary>The terms that this node wins.</summary>
internal sealed partial class OwnLeadership(
    int selfId, EngineLog log, Applier applier, ConsensusLoop loop,
    Resignation resignation, LeadershipEnd end, NodeMeters meters,
    NodeLifetime life, ILogger logger)
{
    private Won? _won;
    private Task _serving = Task.CompletedTask;

    /// <summary>The engine has another leader, or none.</summary>
    public void LeaderChanged(Member? leader)
    {
        End();
        if (leader is LocalMember)
        {
            Begin();
        }
    }

    /// <summary>This node has won the election of a term.</summary>
    public void Begin()
    {
        long term = log.Term;
        long first = log.Records.LastIndex;
        if (log.TermAt(first) != term)
        {
            _ = resignation.GiveUpAsync(term, 0);
            return;
        }

        var ends = new CancellationTokenSource();
        var leaderTerm = new LeaderTerm(term, ends.Token);
        Volatile.Write(ref _won, new Won(term, ends));
        loop.Post(new ElectionWon(term));
        _serving = Task.WhenAll(_serving, ServeAsync(leaderTerm, first));
        GiveUpIfOvertaken();
    }

    /// <summary>The engine has ended; waits until this node has noticed that it does not lead.
    /// </summary>
    public Task EndAsync()
    {
        End();
        return _serving;
    }

    /// <summary>Gives up leadership when the log has a later term.</summary>
    public void GiveUpIfOvertaken()
    {
        if (Volatile.Read(ref _won) is { } won && log.Term > won.Term)
        {
            _ = resignation.GiveUpAsync(won.Term, 0);
        }
    }

    private void End()
    {
        if (Interlocked.Exchange(ref _won, null) is { } won)
        {
            won.Ends.Cancel();
            loop.Post(new SteppedDown());
        }
    }

    private async Task ServeAsync(LeaderTerm leaderTerm, long firstIndex)
    {
        // The engine's lock is held until its event has been handled.
        await Task.Yield();
        try
        {
            await applier.WaitAppliedAsync(firstIndex, leaderTerm.Ended).ConfigureAwait(false);
            if (log.Term == leaderTerm.Term)
            {
                await LeadAsync(leaderTerm).ConfigureAwait(false);
            }
        }
        catch (OperationCanceledException) when (leaderTerm.Ended.IsCancellationRequested)
        {
            // Another took over, or the node stops, before it led.
        }
        catch (Exception e)
        {
            life.Fail(e);
        }
    }

    private async Task LeadAsync(LeaderTerm leaderTerm)
    {
        var ended = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        if (!loop.Post(new LeadershipBegan(leaderTerm)))
        {
            return;
        }

        meters.ElectionsWon.Increment();
        using var registration = leaderTerm.Ended.UnsafeRegister(
            _ =>
            {
                end.DeposeAsSeen(leaderTerm);
                ended.TrySetResult();
            },
            null);

        // The others learn that the first entry is committed, and that requests will be served.
        loop.Post(new HeartbeatRequested());
        LogElected(logger, selfId, leaderTerm.Term);
        await ended.Task.ConfigureAwait(false);
        meters.LeadershipsLost.Increment();
        LogDeposed(logger, selfId, leaderTerm.Term, end.TakeCause());
    }

    /// <summary>A term that this node has won.</summary>
    /// <param name="Term">The term.</param>
    /// <param name="Ends">Cancelled when another begins. Not disposed: it has neither timer nor
    /// parent.</param>
    private sealed record Won(long Term, CancellationTokenSource Ends);

    [LoggerMessage(111, LogLevel.Information, "node {NodeId} elected leader in term {Term}")]
    private static partial void LogElected(ILogger logger, int nodeId, long term);

    [LoggerMessage(112, LogLevel.Information,
        "node {NodeId} lost leadership of term {Term}: {Cause}")]
    private static partial void LogDeposed(ILogger logger, int nodeId, long term, string cause);
}
