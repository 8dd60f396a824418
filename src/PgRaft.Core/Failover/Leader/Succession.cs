// The one rule for which server should be the next primary, whatever has caused the change. It only
// orders servers: LeaderDecision says which of them may be promoted without losing a commit.
// Threading: pure. Failure: none.
namespace PgRaft.Core.Failover;

internal static class Succession
{
    // A smaller backlog does not count, because it is replayed in a moment.
    private const long NotableBacklogBytes = 16L << 20;

    /// <summary>Returns the servers with the best first. Slots and a quick promotion matter more
    /// than WAL of which no client was told. In async mode clients may have been told of all WAL,
    /// so there the WAL comes first.</summary>
    /// <param name="state">The replicated state.</param>
    /// <param name="servers">Those to choose from.</param>
    /// <param name="walOf">How much WAL a server would begin with; null = all the same, as after a
    /// handover.</param>
    /// <param name="wouldWrite">Whether it could commit right after its promotion; null = every
    /// server that is ready could.</param>
    public static IEnumerable<MemberObservation> Rank(
        FailoverState state, IEnumerable<MemberObservation> servers,
        Func<MemberObservation, ulong>? walOf = null,
        Func<MemberObservation, bool>? wouldWrite = null) => servers
        .OrderByDescending(m => m.IsReady && wouldWrite?.Invoke(m) != false)
        .ThenBy(m => m.IsDelayed)
        .ThenBy(m => state.Mode == SyncMode.Async ? 0 : m.MissingSlots)
        .ThenBy(m => state.Mode != SyncMode.Async && m.IsOnTakenNumber)
        .ThenBy(m => m.IsSlow)
        .ThenByDescending(m => walOf?.Invoke(m) ?? 0)
        .ThenByDescending(m => m.IsReady)
        .ThenBy(m => m.MissingSlots)
        .ThenBy(m => m.Shortcoming is not null)
        .ThenByDescending(m => m.IsRestarted && m.NodeId == state.Primary)
        .ThenBy(m => m.HasProblem)
        .ThenBy(m => m.IsWalPiledUp)
        .ThenByDescending(m => m.Priority)
        .ThenByDescending(m => m.NodeId == state.Primary)
        .ThenBy(m => m.BacklogBytes / NotableBacklogBytes)
        .ThenBy(m => state.AreApart(state.Primary, m.NodeId))
        .ThenBy(m => state.Phase == EpochPhase.Running ? -(long)m.FlushedLsn : m.BacklogBytes)
        .ThenBy(m => m.NodeId);
}
