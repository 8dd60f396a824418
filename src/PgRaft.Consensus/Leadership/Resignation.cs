// When this node gives up a term that it leads: it is asked to, a later term has begun, no majority
// answers, or its disk hangs.
//
// Why it is hard: a later term must be on disk first, and it may be the disk that hangs.
// Threading: any thread. Failure: as the node.
using Microsoft.Extensions.Logging;
using PgRaft.Consensus.Engine;
using PgRaft.Consensus.Loop;
using PgRaft.Consensus.Node;

namespace PgRaft.Consensus.Leadership;

/// <summary>Makes the engine step down.</summary>
internal sealed partial class Resignation(
    NodeOptions options, EngineLog log, CurrentEngine engine, ConsensusLoop loop,
    DiskWatch disk, Candidacy candidacy, LeadershipEnd end, NodeLifetime life, ILogger logger)
{
    private long _givenUpTerm;
    private int _givingUpForDisk;

    /// <summary>Leads no more, and does not campaign for a while: another is to lead.</summary>
    public async Task ResignAsync()
    {
        candidacy.Suppress();
        await engine.Value.StepDownAsync(CancellationToken.None).ConfigureAwait(false);
    }

    /// <summary>A majority follows this node in a term: it gives up if its disk hangs.</summary>
    public void CheckDisk(long term)
    {
        if (disk.IsStalled)
        {
            GiveUpForDisk(term);
        }
    }

    /// <summary>Gives up a term, once, whichever caller finds out that it is over.</summary>
    /// <param name="term">The term.</param>
    /// <param name="laterTerm">The one for which it is given up; 0 = it is known, or there is none.
    /// </param>
    public async Task GiveUpAsync(long term, long laterTerm)
    {
        if (Interlocked.Exchange(ref _givenUpTerm, term) != term)
        {
            await life.RunAsync(async () =>
            {
                var ending = StepDownForAsync(laterTerm);
                await GiveUpIfDiskStallsAsync(term, ending).ConfigureAwait(false);
                await ending.ConfigureAwait(false);
            }).ConfigureAwait(false);
        }
    }

    private async Task StepDownForAsync(long laterTerm)
    {
        await log.ObserveTermAsync(laterTerm).ConfigureAwait(false);
        await engine.Value.StepDownAsync(CancellationToken.None).ConfigureAwait(false);
    }

    // The later term waits for the disk. No majority follows this node by then, whose
    // answers are the occasion to look at the disk otherwise (CheckDisk).
    private async Task GiveUpIfDiskStallsAsync(long term, Task ending)
    {
        var pause = TimeSpan.FromMilliseconds(options.ElectionTimeoutMs);
        while (true)
        {
            await ending.WaitAsync(pause).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            if (ending.IsCompleted || loop.View.LeaderTerm?.Term != term)
            {
                return;
            }

            if (disk.IsStalled)
            {
                GiveUpForDisk(term);
            }
        }
    }

    private void GiveUpForDisk(long term)
    {
        if (Interlocked.Exchange(ref _givingUpForDisk, 1) != 0)
        {
            return;
        }

        if (loop.View.LeaderTerm is { } leaderTerm)
        {
            end.Depose(leaderTerm, "the disk of this node is stalled");
        }

        LogDiskStalled(logger, options.Self.NodeId, disk.BusyMs, term);
        _ = Task.Run(() => life.RunAsync(StepDownForDiskAsync));
    }

    private async Task StepDownForDiskAsync()
    {
        try
        {
            await engine.Value.StepDownAsync(CancellationToken.None).ConfigureAwait(false);
        }
        finally
        {
            Volatile.Write(ref _givingUpForDisk, 0);
        }
    }

    [LoggerMessage(113, LogLevel.Warning,
        "the disk of node {NodeId} has not finished a write for {BusyMs} ms: "
        + "leadership of term {Term} is given up")]
    private static partial void LogDiskStalled(
        ILogger logger, int nodeId, long busyMs, long term);
}
