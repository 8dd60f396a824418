// Brings a joining node so far that it can become a voter: it is told to join, reaches the other
// members, and has the log.
// Threading: during a change of members. Failure: PgraftException; nothing has changed then.
using PgRaft.Consensus.Engine;
using PgRaft.Consensus.Loop;
using PgRaft.Core;

namespace PgRaft.Consensus.Membership;

/// <summary>What comes before a node is made a member.</summary>
internal sealed class Admission(
    NodeOptions options, EngineLog log, ConfigurationHistory configurations,
    MembershipKeeper membership, OtherMembers others, ConsensusLoop loop, CatchUp catchUp)
{
    /// <summary>Waits until the node has nearly everything, so that it delays no commit when it
    /// counts.</summary>
    public async Task BringUpAsync(
        string what, RemoteMember candidate, LeaderTerm leaderTerm,
        IProgress<JoinProgress>? progress, CancellationToken token)
    {
        Follow(candidate, leaderTerm.Term, progress);
        using var limit = CancellationTokenSource.CreateLinkedTokenSource(token, leaderTerm.Ended);
        try
        {
            // One change begins where the one before has taken effect.
            await membership.SettleAsync(limit.Token).ConfigureAwait(false);
            await InviteAsync(candidate, leaderTerm.Term, limit.Token).ConfigureAwait(false);
            others.UpdateReplication();
            await catchUp.NearlyAsync(leaderTerm.Term, candidate, limit.Token)
                .ConfigureAwait(false);
        }
        catch (OperationCanceledException e)
        {
            throw new PgraftException(
                StatusCode.NotDone, $"{what} failed",
                candidate.Peer.LastError
                    ?? (token.IsCancellationRequested
                        ? "It made no progress in time, or was cancelled."
                        : "Leadership was lost."),
                "Check that the node is running and reachable, then run it again.", e);
        }
    }

    private async Task InviteAsync(RemoteMember candidate, long term, CancellationToken token)
    {
        var timeout = options.ElectionTimeout;
        await Invitation.JoinAsync(candidate.Peer, term, log.Records.LastIndex, timeout, token)
            .ConfigureAwait(false);

        // Far away each answer takes seconds.
        candidate.Peer.Contact.Advanced?.Invoke();
        await Invitation.ReachAsync(
            candidate.Peer, term, log.Records.LastIndex, MembersInTouch, options.ElectionTimeoutMs,
            token).ConfigureAwait(false);
        candidate.Peer.Contact.Advanced?.Invoke();
    }

    // A member that is down is no reason against a new one.
    private MemberAddress[] MembersInTouch() =>
    [
        .. configurations.Latest.Configuration.Addresses.Where(a => a.NodeId == options.Self.NodeId
            || others.Find(a.NodeId)?.Contact.HeardWithin(options.LivenessWindow) == true),
    ];

    private void Follow(RemoteMember candidate, long term, IProgress<JoinProgress>? progress)
    {
        var contact = candidate.Peer.Contact;
        contact.Advanced = () =>
        {
            var (sent, total) = contact.SnapshotProgress;
            bool isSent = configurations.Latest.Configuration
                .Contains(candidate.Address.NodeId);
            progress?.Report(new JoinProgress(
                isSent ? JoinStage.Committing
                    : contact.SendingSnapshot ? JoinStage.Snapshot : JoinStage.CatchingUp,
                loop.ProgressOf(candidate.Address.NodeId, term).MatchIndex, log.Records.LastIndex,
                sent, total));
        };
    }
}
