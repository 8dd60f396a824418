// What pgraft finds out afterwards about data that was put back from a snapshot.
//
// A standby that was put back has lost commits that it had confirmed. If the primary fails before
// that standby has caught up, the next primary lacks them, and no member can know. Only the old
// primary can tell when it returns: its WAL leaves the cluster's history before a commit that it
// has acknowledged. Its data is then the last copy of those commits, and is not replaced unasked.
//
// If all servers were put back, they replay what the archive has, and so undo the snapshots.
//
// Both are written into the event of the failover, so members of release 1.2 show them too.
// Threading: pure. Failure: none.
namespace PgRaft.Core.Failover;

/// <summary>Recognizes what follows from data that was put back from a snapshot, and holds the
/// texts that report it.</summary>
public static class LostCommits
{
    /// <summary>The note of a server that keeps its data.</summary>
    public const string Note =
        "it has acknowledged commits that the cluster has lost, so it keeps its data and does not "
        + "follow the primary";

    /// <summary>This text is part of an event's cause if all servers have replayed later WAL than
    /// their data had.</summary>
    public const string Replayed =
        "its data was older, as from a snapshot, so the servers have replayed the archive and each "
        + "other's WAL";

    private const string Lost = "acknowledged commits were lost, which the old primary still has; ";

    /// <summary>Whether this server has commits that the cluster lacks, although the failover rules
    /// should have kept them. It is false if an operator has accepted a loss since, because that
    /// operator has been asked already.</summary>
    internal static bool AreOn(in Turn turn)
    {
        var (state, lsn) = (turn.State, turn.Server.ConfirmedLsn);
        long since = turn.History.Newest.Origin;
        return lsn != 0 && lsn <= turn.Server.EndLsn && !state.History.Has(turn.History, lsn)
            && state.Mode != SyncMode.Async
            && !state.Events.Any(e => e.Epoch > since && e.Marks.HasFlag(EventMarks.LossAccepted));
    }

    /// <summary>Returns the state with a newly reported loss added to its history, or null if no
    /// member reports a new one.</summary>
    internal static FailoverState? Recorded(FailoverState state, MemberReports reports)
    {
        foreach (var heard in reports.All)
        {
            if (heard.Report is { HasLostCommits: true, NodeId: var id }
                && state.Events.LastOrDefault(e => e.From == id) is { } failover
                && !failover.Marks.HasFlag(EventMarks.CommitsLost))
            {
                var amended = failover with
                {
                    Cause = Words.OneLine(Lost + failover.Cause, FailoverEvent.MostTextBytes),
                    Marks = failover.Marks | EventMarks.CommitsLost,
                };
                return state with
                {
                    Events = [.. state.Events.Select(e => e == failover ? amended : e)],
                };
            }
        }

        return null;
    }
}
