// Which node is at an address, before a member is said to have moved there.
//
// Threading: any thread, during a change of members. Failure: PgraftException; nothing has changed
// then.
using PgRaft.Consensus.Loop;
using PgRaft.Core;

namespace PgRaft.Consensus.Membership;

/// <summary>Asks at the new address of a member.</summary>
internal sealed class PlaceCheck(
    NodeOptions options, ConfigurationHistory configurations, PeerFactory peers,
    MajorityCheck majority)
{
    /// <summary>Throws if an address is that of another member.</summary>
    /// <remarks>Those that have swapped addresses would otherwise be refused for each other, both.
    /// The node that answers at an address shows whose it is.</remarks>
    public async Task RequireFreeAsync(string what, MemberAddress member, CancellationToken token)
    {
        var members = configurations.Latest.Configuration;
        var other = members.Addresses.FirstOrDefault(
            a => a.NodeId != member.NodeId && HostNames.AreSamePlace(a, member));
        if (other is not null
            && !await HasPlaceAsync(what, member, token).ConfigureAwait(false))
        {
            throw new PgraftException(
                StatusCode.WrongState,
                $"node {other.NodeId} already has the address {other.Host} port {other.Port}",
                null,
                $"If node {member.NodeId} has taken it over, start its server there first, with "
                + "its new pgraft.address and pgraft.port, and run this again.");
        }
    }

    private async Task<bool> HasPlaceAsync(
        string what, MemberAddress member, CancellationToken token)
    {
        if (member.NodeId == options.Self.NodeId)
        {
            return HostNames.AreSamePlace(member, options.Self);
        }

        var timeout = options.ElectionTimeout;
        await using var peer = peers.New(member);
        try
        {
            return (await Invitation.ProbeAsync(peer, timeout, token).ConfigureAwait(false))
                .IsThere;
        }
        catch (OperationCanceledException) when (token.IsCancellationRequested)
        {
            throw MajorityCheck.CutShort(what);
        }
    }

    /// <summary>Throws unless a member is at an address, or may be on its way there.</summary>
    /// <remarks>Another node's port would be believed until the first message is refused there. A
    /// member that does not answer may be on its way: then the others must be able to commit it
    /// without that member. Where they cannot, the entry would be on this node's disk alone, for
    /// which it would have to refuse the other its vote.</remarks>
    public async Task RequireThereAsync(
        string what, MemberAddress member, LeaderTerm leaderTerm, CancellationToken token)
    {
        if (member.NodeId == options.Self.NodeId
            || await IsThereAsync(what, member, token).ConfigureAwait(false))
        {
            return;
        }

        int voters = configurations.Latest.Configuration.Count;
        var poll = await majority.AskWithoutAsync(what, member.NodeId, voters, leaderTerm, token)
            .ConfigureAwait(false);
        if (!poll.Has(voters))
        {
            throw new PgraftException(
                StatusCode.WrongState,
                $"node {member.NodeId} does not answer at {member.Host}:{member.Port}, and "
                + "without it there is no majority",
                $"Of the {voters} members, {poll.Result}.",
                "Check the address. A member that moves must first be started there, with its new "
                + "pgraft.address and pgraft.port.");
        }
    }

    private async Task<bool> IsThereAsync(
        string what, MemberAddress member, CancellationToken token)
    {
        var timeout = options.ElectionTimeout;
        await using var peer = peers.New(member);
        try
        {
            var (isThere, refusal) = await Invitation.ProbeAsync(peer, timeout, token)
                .ConfigureAwait(false);
            return refusal is null ? isThere : throw new PgraftException(
                StatusCode.WrongState,
                $"node {member.NodeId} is not at {member.Host}:{member.Port}", refusal,
                Invitation.IsForFounding(refusal)
                    ? "It created a separate cluster from different settings. Remove it with "
                        + $"pgraft_remove_node({member.NodeId}), and add it with that address."
                    : "Check the address, and pgraft.node_id and pgraft.cluster_id of the server "
                        + "there.");
        }
        catch (OperationCanceledException) when (token.IsCancellationRequested)
        {
            throw MajorityCheck.CutShort(what);
        }
    }
}
