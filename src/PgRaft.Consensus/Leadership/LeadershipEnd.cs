// What the end of this node's leadership of a term means here: it holds no lease, and says no more
// that it leads. And why it ended, for the log and the history.
// Threading: any thread. Failure: none.
using Microsoft.Extensions.Logging;
using PgRaft.Consensus.Engine;
using PgRaft.Consensus.Loop;
using PgRaft.Consensus.Membership;
using PgRaft.Consensus.Node;

namespace PgRaft.Consensus.Leadership;

/// <summary>Ends this node's leadership, whichever component finds that it is over.</summary>
internal sealed partial class LeadershipEnd(
    NodeOptions options, EngineLog log, ConsensusLoop loop,
    ActiveConfiguration active, OtherMembers others, Proposals proposals,
    LeadershipHistory history, NodeLifetime life, ILogger logger)
{
    // Null while leadership does not end.
    private string? _cause;

    /// <summary>This node leads no more, for a reason.</summary>
    public void Depose(LeaderTerm leaderTerm, string cause)
    {
        Expect(cause);
        Depose(leaderTerm);
    }

    /// <summary>This node leads no more, for a reason that can be seen.</summary>
    public void DeposeAsSeen(LeaderTerm leaderTerm)
    {
        FindCause(leaderTerm);
        Depose(leaderTerm);
    }

    /// <summary>Notices that a later term has begun, which the engine may not know yet.</summary>
    public void DetectLaterTerm()
    {
        if (loop.View.LeaderTerm is { } leaderTerm && log.Term > leaderTerm.Term)
        {
            FindCause(leaderTerm);
        }
    }

    /// <summary>Why leadership ended; to be asked once, after it has.</summary>
    public string TakeCause() => Interlocked.Exchange(ref _cause, null) ?? "unknown";

    private void Depose(LeaderTerm leaderTerm)
    {
        loop.Post(new LeadershipEnded(leaderTerm));
        proposals.WakeWaiting();
    }

    private void FindCause(LeaderTerm leaderTerm)
    {
        if (loop.View.LeaderTerm != leaderTerm)
        {
            return;
        }

        if (life.IsStopping)
        {
            Expect("the node stops");
        }
        else if (loop.View.CededTerm == leaderTerm.Term)
        {
            // The engine may step down before the term of the transfer's target is in the log.
            Expect("this node gave up leadership to hand it over");
        }
        else if (log.Term > leaderTerm.Term)
        {
            Expect(LeadershipHistory.BegunByAnother(log.Term));
        }
        else
        {
            Expect("a majority of the members did not answer");
            LogNoMajority(
                logger, options.Self.NodeId, 1 + others.InUse.Count(Answers), active.Members.Count,
                leaderTerm.Term);
        }
    }

    private void Expect(string cause)
    {
        Volatile.Write(ref _cause, cause);
        history.Expect(cause);
    }

    private bool Answers(RemoteMember member) =>
        member.Peer.Contact is { Failing: false } contact
        && contact.HeardWithin(options.LivenessWindow);

    [LoggerMessage(115, LogLevel.Warning,
        "node {NodeId} failed to replicate to a majority: {Live} of {Members} members answer; "
        + "leadership of term {Term} is given up")]
    private static partial void LogNoMajority(
        ILogger logger, int nodeId, int live, int members, long term);
}
