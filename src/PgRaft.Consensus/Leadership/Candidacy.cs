// When this node may campaign, and what its voters need to know of it.
//
// The engine asks for an election when it has not heard of a leader, and knows nothing of leases,
// of members that have just changed, or of a disk that hangs.
// Threading: any thread. Failure: none.
using Microsoft.Extensions.Logging;
using PgRaft.Consensus.Engine;
using PgRaft.Consensus.Loop;
using PgRaft.Consensus.Membership;
using PgRaft.Consensus.Node;
using PgRaft.Consensus.Requests;

namespace PgRaft.Consensus.Leadership;

/// <summary>This node as a candidate.</summary>
internal sealed partial class Candidacy(
    NodeOptions options, EngineLog log, ConsensusLoop loop, ActiveConfiguration active,
    CurrentEngine engine, EngineFollowing following, VoteLockout lockout,
    DiskWatch disk, LeadershipHistory history, ILogger logger)
    : IElectionHost
{
    private long _notBefore;

    // Whether the log has said that no leader is heard of.
    private int _saidTimeout;

    /// <summary>Raised with the index of a configuration in which this node is no member, as a peer
    /// says, and with that peer's id. The configuration may be an old one.</summary>
    public event Action<long, int>? ToldRemoved;

    /// <inheritdoc/>
    public EngineLog Log => log;

    /// <inheritdoc/>
    public int ElectionTimeoutMs => options.ElectionTimeoutMs;

    /// <inheritdoc/>
    public Ballots Ballots { get; } = new(() => active.Members.Count);

    private int SelfId => options.Self.NodeId;

    // The leader of the term, or of the one before, wants it.
    private bool MayCampaignEarly =>
        loop.View.HasConsentOf(log.Term) || loop.View.HasConsentOf(log.Term - 1);

    // Hazard 8: its own vote is one of those that a leader counts on. The engine waits for the
    // present timeout, and knows nothing of what was promised before a start.
    private bool MustWait => Environment.TickCount64 < Volatile.Read(ref _notBefore)
        || (active.Members.Count > 1 && lockout.IsActive);

    /// <inheritdoc/>
    public bool HasLeaderConsent(long term) => loop.View.HasConsentOf(term);

    void IElectionHost.Balloted() => loop.Post(new VoteRequestEnded(log.Term));

    void IElectionHost.ToldRemoved(long configurationIndex, int teller) =>
        ToldRemoved?.Invoke(configurationIndex, teller);

    /// <summary>Whether this node may campaign now; asked when it is about to.</summary>
    public bool MayCampaign()
    {
        engine.Value.RestoreElectionTimeout();
        if (following.IsAppending)
        {
            return false;
        }

        SayElectionTimeout();
        return active.IsSettled && !disk.IsStalled && (MayCampaignEarly || !MustWait);
    }

    /// <summary>This node does not campaign for a while: another is to lead.</summary>
    public void Suppress() => Volatile.Write(
        ref _notBefore, Environment.TickCount64 + (options.ElectionTimeoutMs * 4L));

    /// <summary>Another leader is known than before.</summary>
    public void LeaderChanged() => Volatile.Write(ref _saidTimeout, 0);

    /// <summary>Notices by the log that this node campaigns: it has voted for itself.</summary>
    public void DetectCandidacy()
    {
        long term = log.Term;
        var view = loop.View;
        if (log.HasVoted(term, SelfId) && view.LeaderTerm is null && view.LeaderOf(term) == 0)
        {
            history.Expect(view.HasConsentOf(term - 1)
                ? "the leader handed over to this node"
                : "heard from no leader within the election timeout");
            loop.Post(new CandidacyChanged(term, IsCandidate: true));
        }
    }

    // Once until a leader is known again: without a majority a voter keeps trying.
    private void SayElectionTimeout()
    {
        if (IsTransferCandidate() || loop.View.LeaderTerm is not null
            || active.Members.Count == 1 || Interlocked.Exchange(ref _saidTimeout, 1) != 0)
        {
            return;
        }

        LogElectionTimeout(logger, SelfId, options.ElectionTimeoutMs, log.Term);
    }

    // In the term that the leader has ended with its consent, and in the one that begins with it,
    // as long as that term has no leader.
    private bool IsTransferCandidate()
    {
        long term = log.Term;
        var view = loop.View;
        return view.HasConsentOf(term) || (view.HasConsentOf(term - 1) && view.LeaderOf(term) == 0);
    }

    [LoggerMessage(114, LogLevel.Warning,
        "election timeout: node {NodeId} has heard from no leader for {ElectionTimeoutMs} ms or "
        + "more in term {Term}, and requests votes until a leader is elected")]
    private static partial void LogElectionTimeout(
        ILogger logger, int nodeId, int electionTimeoutMs, long term);
}
