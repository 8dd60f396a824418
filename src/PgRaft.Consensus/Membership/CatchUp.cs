// Waits until a member has this leader's log: before leadership is handed to it, or before it
// becomes a voter.
// Threading: any thread. Failure: cancellation only.
using System.Diagnostics;
using PgRaft.Consensus.Engine;
using PgRaft.Consensus.Loop;

namespace PgRaft.Consensus.Membership;

/// <summary>Waits for a member's log.</summary>
internal sealed class CatchUp(NodeOptions options, EngineLog log, ConsensusLoop loop)
{
    /// <summary>How long writes may wait for the last entries.</summary>
    public TimeSpan MaxWait { get; } = options.ElectionTimeout / 2;

    /// <summary>Waits until the rest takes no longer than writes should wait for it.</summary>
    /// <remarks><i>Source</i>: Ongaro 2014 §4.2.1, rounds of catching up.</remarks>
    public async Task NearlyAsync(long term, RemoteMember target, CancellationToken token)
    {
        var (nodeId, contact) = (target.Address.NodeId, target.Peer.Contact);
        long start;
        do
        {
            start = Stopwatch.GetTimestamp();
            long last = log.Records.LastIndex;
            for (var next = contact.NextMatch(); loop.ProgressOf(nodeId, term).MatchIndex < last;
                next = contact.NextMatch())
            {
                await next.WaitAsync(token).ConfigureAwait(false);
            }
        }
        while (Stopwatch.GetElapsedTime(start) > MaxWait / 5);
    }

    /// <summary>Waits for everything, and for a sign of life that is newer than the call: one
    /// that has just died may have everything too.</summary>
    public async Task WhollyAsync(long term, RemoteMember target, CancellationToken token)
    {
        using var limit = CancellationTokenSource.CreateLinkedTokenSource(token);
        limit.CancelAfter(MaxWait);
        long closedAt = options.Clock.GetTimestamp();
        var (nodeId, contact) = (target.Address.NodeId, target.Peer.Contact);
        for (var next = contact.NextMatch();
            loop.ProgressOf(nodeId, term).MatchIndex < log.Records.LastIndex
                || loop.ProgressOf(nodeId, term).AcknowledgedAt < closedAt;
            next = contact.NextMatch())
        {
            loop.Post(new HeartbeatRequested());
            await next.WaitAsync(limit.Token).ConfigureAwait(false);
        }
    }
}
