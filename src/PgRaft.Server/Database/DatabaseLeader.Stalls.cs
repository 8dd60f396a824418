// A primary whose disk hangs is replaced after failover_after, like one that is silent.
//
// Why it is hard: it is not silent. It goes on asking for permits, and its successor would have to
// wait for the last of them. And if it is the Raft leader, the end of its epoch would have to be
// written to that disk: an election, and the wait for its permits, would only begin then. So both
// are done during the last permit before failover_after. If only the disk of its WAL hangs, it even
// reports in the next epoch, with the most WAL: so it is no candidate. A primary that will not be
// replaced is left as it is: its sessions wait for the disk, and would be ended without a permit.
// Threading: as the leader. Failure: if leadership stays here, the failover is only slower.
using PgRaft.Core;
using PgRaft.Core.Failover;

namespace PgRaft.Server.Database;

internal sealed partial class DatabaseLeader
{
    // Under _gate: the last term in which this node has tried to give up leadership.
    private long _yieldedTerm;

    // A permit from now on would last beyond failover_after.
    private static bool IsStalling(FailoverState state, DatabaseReport report) =>
        report.StalledMs + PermitMs(state) > state.FailoverAfterMs;

    // With _gate held. How long until the primary is replaced for its disk; null = not within the
    // time of a permit.
    private long? StallLeftMs(FailoverState state) =>
        state.Phase == EpochPhase.Running
            && HeardLately(state, state.Primary) is { } primary && IsStalling(state, primary)
            && LeaderDecision.MayReplacePrimary(state, ObservationsOfAll(state, primary))
            ? state.FailoverAfterMs - primary.StalledMs
            : null;

    // With _gate held. True once a term.
    private bool MustYield(FailoverState state, long term)
    {
        bool mustYield = _yieldedTerm != term && state.Primary == _node.LeaderId
            && StallLeftMs(state) is not null;
        _yieldedTerm = mustYield ? term : _yieldedTerm;
        return mustYield;
    }

    // With a disk that hangs this node cannot store the next term, and never sees who leads it.
    private async Task YieldAsync()
    {
        using var limit = CancellationTokenSource.CreateLinkedTokenSource(_stopping.Token);
        limit.CancelAfter(LongestPermitMs);
        try
        {
            await _node.YieldLeadershipAsync(limit.Token).ConfigureAwait(false);
        }
        catch (PgraftException)
        {
            // The others are no majority, or their leader is not known here.
        }
    }
}
