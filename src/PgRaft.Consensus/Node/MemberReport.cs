// What this node says of the members.
// Threading: any thread; reads only. Failure: none.
using PgRaft.Consensus.Engine;
using PgRaft.Consensus.Leadership;
using PgRaft.Consensus.Loop;
using PgRaft.Consensus.Membership;

namespace PgRaft.Consensus.Node;

/// <summary>The members, as far as this node knows.</summary>
internal sealed class MemberReport(
    NodeOptions options, EngineLog log, ConfigurationHistory configurations, ConsensusLoop loop,
    OwnRole role, OwnMembership membership, ActiveConfiguration active, OtherMembers others,
    LeaderContact leader)
{
    /// <summary>The cluster's members.</summary>
    /// <remarks>While a leader is heard: what it has committed, for a change under way may still be
    /// taken back. Without one no node says what is committed, least of all after a restart: then
    /// it is the newest configuration in the log, by which this node votes and counts a majority.
    /// That this node is no member any more, or not yet, is known even where the rest is
    /// not.</remarks>
    public Configuration Members
    {
        get
        {
            var newest = configurations.Latest;
            var (index, members) = role.LeaderId == 0
                ? newest
                : configurations.At(leader.KnownCommitIndex);
            (index, members) = members.IsEmpty ? newest : (index, members);
            return membership.LetsCount(index) ? members : members.Without(options.Self.NodeId);
        }
    }

    /// <summary>As <see cref="IRaftNode.GetMembers"/>.</summary>
    public IReadOnlyList<MemberView> GetMembers()
    {
        int leaderId = role.LeaderId;
        return [.. Members.Addresses
            .Select(a => new MemberView(a, a.NodeId == leaderId, IsActive(a.NodeId, leaderId)))];
    }

    /// <summary>As <see cref="IRaftNode.GetReplication"/>.</summary>
    public IReadOnlyList<FollowerProgress> GetReplication()
    {
        if (loop.View.LeaderTerm is not { } leaderTerm)
        {
            return [];
        }

        var members = others.InUse;
        var joining = others.Joining;
        var rows = members.Select(m => ProgressOf(m, leaderTerm.Term, isJoining: false));
        return joining is null || members.Contains(joining)
            ? [.. rows]
            : [.. rows, ProgressOf(joining, leaderTerm.Term, isJoining: true)];
    }

    private bool? IsActive(int nodeId, int leaderId)
    {
        if (nodeId == options.Self.NodeId || nodeId == leaderId)
        {
            return true;
        }

        var contact = others.Find(nodeId)?.Contact;
        bool asks = active.HasSelf && (loop.View.LeaderTerm is not null || leaderId == 0);
        return asks && contact is not null ? contact.HeardWithin(options.LivenessWindow) : null;
    }

    private FollowerProgress ProgressOf(RemoteMember member, long term, bool isJoining)
    {
        var contact = member.Peer.Contact;
        var (match, next, _) = loop.ProgressOf(member.Address.NodeId, term);
        next = Math.Max(next, match + 1);
        bool isActive = contact.HeardWithin(options.ElectionTimeout);
        string state = !isActive ? "unreachable"
            : contact.SendingSnapshot ? "snapshot"
            : isJoining ? "catching up"
            : match > 0 ? "replicate" : "probe";
        return new FollowerProgress(
            member.Address.NodeId, match, next, isActive, log.Records.LastIndex - match,
            contact.LastAnswerMsAgo, state)
        {
            RoundTripMs = contact.RoundTrip.SmoothedMs,
            Address = member.Address,
        };
    }
}
