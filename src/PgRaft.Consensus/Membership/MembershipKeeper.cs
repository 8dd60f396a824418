// Keeps the engine's members equal to the newest configuration in the log.
//
// The engine would change its members when a configuration is applied, that is after commit. That
// is too late: a member that has the entry but not yet applied it could be elected by the old
// voters, two changes later without any overlap with the new ones (hazard 17). So the change is
// made when the entry is appended, before the append is acknowledged, and no election is started in
// between.
// Threading: Settle is serialised by _turn and must not be called from inside the log or while
// holding the engine's transition lock. Failure: cancellation only.
using PgRaft.Consensus.Engine;
using PgRaft.Consensus.Loop;
using PgRaft.Consensus.Node;

namespace PgRaft.Consensus.Membership;

/// <summary>Applies configurations to the engine.</summary>
/// <param name="selfId">This node.</param>
/// <param name="active">What the engine uses.</param>
/// <param name="membership">Told when the log removes this node.</param>
/// <param name="others">The members but this node.</param>
/// <param name="engine">The engine.</param>
/// <param name="loop">Whether this node leads.</param>
/// <param name="mayCampaign">Whether this node may start an election now.</param>
internal sealed class MembershipKeeper(
    int selfId, ActiveConfiguration active, OwnMembership membership, OtherMembers others,
    CurrentEngine engine, ConsensusLoop loop, Func<bool> mayCampaign)
    : IDisposable
{
    private readonly SemaphoreSlim _turn = new(1, 1);
    private LocalMember? _local;

    /// <summary>Raised when the engine has other members: the majority may be another.</summary>
    public event Action? Settled;

    /// <summary>The members for an engine that is about to start.</summary>
    public IEnumerable<Member> Begin()
    {
        membership.TakeRemoval(wasMember: !membership.WasTold);
        var wanted = active.Wanted();
        active.Use(wanted);
        return MembersOf(wanted.Members);
    }

    /// <summary>Drops every member object, as the engine that used them has ended.</summary>
    public void Forget()
    {
        others.End();
        _local = null;
    }

    /// <summary>Makes the engine use the newest configuration, and waits until it does.</summary>
    public async ValueTask SettleAsync(CancellationToken token)
    {
        if (active.IsSettled)
        {
            return;
        }

        await _turn.WaitAsync(token).ConfigureAwait(false);
        try
        {
            while (!active.IsSettled)
            {
                membership.TakeRemoval(wasMember: active.HasSelf);
                var wanted = active.Wanted();
                await engine.Value.SetMembersAsync(MembersOf(wanted.Members), token)
                    .ConfigureAwait(false);
                active.Use(wanted);
                ForgetAllBut(wanted.Members);
            }
        }
        finally
        {
            _turn.Release();
        }

        others.UpdateReplication();
        Settled?.Invoke();
    }

    /// <summary>
    /// Answers a request for a vote of any node, also of one that is not in this node's
    /// configuration.
    /// </summary>
    /// <remarks>
    /// Hazard 30: the engine votes for its members only. A candidate may be a member by an entry
    /// that this node does not have yet, and then it may be the only one that can win. So it is
    /// made a member for the time of the request, in which this node does not campaign itself. That
    /// goes for a node that is no member by its own log, too: the others may count its vote.
    /// <i>Source</i>: Ongaro 2014 §4.1, a server grants votes without asking its configuration.
    /// </remarks>
    public async ValueTask<T> VoteAsync<T>(
        int candidateId, Func<ValueTask<T>> vote, CancellationToken token)
    {
        if (active.Members.Contains(candidateId) || loop.View.LeaderTerm is not null)
        {
            return await vote().ConfigureAwait(false);
        }

        await _turn.WaitAsync(token).ConfigureAwait(false);
        if (active.Members.Contains(candidateId))
        {
            // The previous holder of the turn has made it a member.
            _turn.Release();
            return await vote().ConfigureAwait(false);
        }

        active.HasGuest = true;
        try
        {
            await SetGuestAsync(candidateId).ConfigureAwait(false);
            return await vote().ConfigureAwait(false);
        }
        finally
        {
            await EndHostingAsync().ConfigureAwait(false);
        }
    }

    /// <inheritdoc/>
    public void Dispose()
    {
        Forget();
        _turn.Dispose();
    }

    private async Task EndHostingAsync()
    {
        try
        {
            await SetGuestAsync(null).ConfigureAwait(false);
        }
        finally
        {
            active.HasGuest = false;
            _turn.Release();
        }
    }

    private async Task SetGuestAsync(int? nodeId)
    {
        var members = MembersOf(active.Members);
        if (nodeId is { } guest)
        {
            members.Add(others.NewGuest(guest));
        }

        await engine.Value.SetMembersAsync(members, CancellationToken.None).ConfigureAwait(false);
    }

    private List<Member> MembersOf(Configuration configuration)
    {
        var members = new List<Member>();
        foreach (var address in configuration.Addresses)
        {
            members.Add(address.NodeId == selfId
                ? _local ??= new LocalMember(address, mayCampaign)
                : others.At(address));
        }

        return members;
    }

    private void ForgetAllBut(Configuration wanted)
    {
        others.Keep(wanted);
        if (!wanted.Contains(selfId))
        {
            _local = null;
        }
    }
}
