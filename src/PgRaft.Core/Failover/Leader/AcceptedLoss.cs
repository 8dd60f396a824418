// A vacancy in which an operator accepts that commits are lost. The standby with the most WAL is
// appointed, and the older quorums no longer count.
// Threading: immutable. Failure: none.
namespace PgRaft.Core.Failover;

/// <param name="OrderedMs">When the operator accepted the loss.</param>
/// <param name="OrderedBy">The operator's role and server.</param>
internal sealed record AcceptedLoss(long OrderedMs, string OrderedBy)
{
    public const string Reason = "an operator has accepted the loss of commits";

    // The leader waits so long for a slow report, because that server's WAL would be lost.
    private const int ReportWaitMs = 5000;

    /// <summary>Whether the last appointment was made so. Nothing else gives a server the only
    /// quorum before it has been the primary.</summary>
    public static bool HasAppointed(FailoverState state) =>
        state.Quorums is [{ Needed: 0 } only] && only.Primary == state.Primary
        && state.Events.Any(e => e.Number == state.OpenEvent && e.From != state.Primary);

    /// <summary>A standby that was up at the time of the order is waited for, because it may have
    /// the most WAL, even if it is slow to report or is still replaying.</summary>
    public LeaderOrder Next(
        FailoverState state, LeaderObservations seen, MemberReports reports, long vacantSinceMs)
    {
        long deadlineMs = Math.Max(vacantSinceMs, OrderedMs) + ReportWaitMs;
        bool mayHearMore = seen.NowMs < deadlineMs && seen.Members.Any(
            m => reports[m.NodeId]?.Report is { IsOff: false } report
                && (m.NodeId == state.Primary ? seen.NowMs : OrderedMs) - m.HeardMs
                    < state.FailoverAfterMs
                && report.SystemId == state.SystemId
                && (m.Report?.Epoch != state.Epoch || report.IsIncomplete));
        var judged = state with
        {
            Mode = SyncMode.Async,
            MaxLagBytes = long.MaxValue,
            Successor = MostComplete(state, seen.Members),
        };
        var action = LeaderDecision.Next(judged, seen with
        {
            Members =
            [
                .. seen.Members.Select(
                    m => m with { IsRestored = false, IsRestarted = false, Unfit = null }),
            ],
            ReportDeadlineMs = deadlineMs,
        });
        if (action.Step == LeaderStep.EndEpoch)
        {
            return LeaderOrder.Propose(state, state.Ended(state.Epoch), action.Reason);
        }

        if (mayHearMore || action.Quorum is not { } alone)
        {
            return new LeaderOrder(
                Reason: action.Reason ?? "not all servers have reported their WAL");
        }

        // Until a standby has caught up, the new primary alone has all that is left.
        var next = QuorumChoice.First(state, seen, alone.Primary);
        return LeaderOrder.Propose(
            state, state.Appointed(state.Epoch, next) with { Successor = 0, Quorums = [alone] },
            Reason) with
        {
            OrderedBy = OrderedBy,
            Marks = EventMarks.LossAccepted,
        };
    }

    // The server with the most WAL, other than the last primary, which the operator wanted
    // replaced. Only those that have reported count, because only their WAL is known for certain.
    private static int MostComplete(FailoverState state, IEnumerable<MemberObservation> members) =>
        Succession.Rank(state, members)
            .Where(m => m.NodeId != state.Primary && m.Priority > 0
                && m.Report?.Epoch == state.Epoch)
            .MaxBy(m => m.Report!.Value.AgreedLsn)?.NodeId ?? 0;
}
