// Release 1.3 has no codes. While its leader, library or extension answers, the codes on which a
// decision depends are derived from its sentences, which are released and so cannot change.
// Threading: pure. Failure: none; any other sentence has no code.
namespace PgRaft.Core.Failover;

/// <summary>The codes of the sentences of release 1.3.</summary>
public static class OldSentences
{
    private static readonly (string Beginning, string Code)[] Known =
    [
        ("its replay is delayed or paused", NoteCodes.Delayed),
        ("applications ", NoteCodes.Shortcoming),
        ("it has acknowledged commits that the cluster has lost", NoteCodes.LostCommits),
        ("the cluster was recovered without these members", ReasonCodes.LeftBehind),
        ("a failover is in progress: no server that may be promoted", ReasonCodes.NoCandidate),
        ("the switchover waits until \"pgraft restart\" has prepared it", RestartCodes.Held),
    ];

    private static readonly (string Part, EventMarks Mark)[] Causes =
    [
        ("; it is not known when writes stopped", EventMarks.UnknownStart),
        ("an operator has accepted the loss of commits", EventMarks.LossAccepted),
        ("acknowledged commits were lost, which the old primary", EventMarks.CommitsLost),
        ("its data was older, as from a snapshot, so the servers", EventMarks.Replayed),
    ];

    /// <summary>The marks of an event that is stored without any.</summary>
    public static EventMarks MarksOf(FailoverEvent change) => Causes
        .Where(c => change.From != 0 && change.Cause.Contains(c.Part, StringComparison.Ordinal))
        .Aggregate(
            change.Cause == "the primary stops" ? EventMarks.CleanStop : EventMarks.None,
            (marks, c) => marks | c.Mark);

    /// <summary>Returns null if no decision depends on the sentence.</summary>
    public static string? CodeOf(string? sentence)
    {
        foreach (var (beginning, code) in Known)
        {
            if (sentence?.StartsWith(beginning, StringComparison.Ordinal) == true)
            {
                return code;
            }
        }

        return null;
    }
}
