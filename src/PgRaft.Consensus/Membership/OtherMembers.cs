// The other members, and any node about to become one: for each the connections to it, and what it
// is sent while this node leads.
//
// At a new address a member is another object, which the engine takes for the old one; what is
// known of the node itself goes on being true.
// Threading: any thread; a short lock. Failure: none.
using PgRaft.Consensus.Engine;
using PgRaft.Consensus.Loop;
using PgRaft.Consensus.Replication;

namespace PgRaft.Consensus.Membership;

/// <summary>Every member but this node.</summary>
internal sealed class OtherMembers(
    ActiveConfiguration active, ConfigurationHistory configurations, PeerFactory peers,
    Greetings greetings, MemberVersions versions, ReplicationContext context,
    ConsensusLoop loop, IElectionHost elections)
{
    private readonly Lock _gate = new();
    private readonly Lock _updating = new();
    private readonly Dictionary<int, RemoteMember> _members = [];
    private Selection? _inUse;
    private RemoteMember? _joining;

    /// <summary>Those that the engine counts; not to be changed.</summary>
    public RemoteMember[] InUse => Volatile.Read(ref _inUse) is { } inUse
        && ReferenceEquals(inUse.Configuration, active.Members) ? inUse.Members : Select();

    /// <summary>A node that is being added and is no member yet.</summary>
    public RemoteMember? Joining => Volatile.Read(ref _joining);

    /// <summary>The connections to a node; null when it is unknown.</summary>
    public Peer? Find(int nodeId)
    {
        lock (_gate)
        {
            return _members.GetValueOrDefault(nodeId)?.Peer;
        }
    }

    /// <summary>The member at an address.</summary>
    public RemoteMember At(MemberAddress address)
    {
        lock (_gate)
        {
            if (!_members.TryGetValue(address.NodeId, out var member) || member.Address != address)
            {
                member = New(address, member?.Peer);
                _members[address.NodeId] = member;
                Changed();
            }

            return member;
        }
    }

    /// <summary>A candidate that is a member for the time of its request. It is never called, only
    /// answered.</summary>
    public RemoteMember NewGuest(int nodeId) => New(new MemberAddress(nodeId, "", 0));

    /// <summary>This node, the leader, begins to add another. One at a time.</summary>
    public RemoteMember BeginJoining(MemberAddress address)
    {
        var candidate = At(address);
        greetings.InvitedId = address.NodeId;
        Volatile.Write(ref _joining, candidate);
        return candidate;
    }

    /// <summary>The node is a member now, or was not added after all.</summary>
    public void EndJoining(RemoteMember candidate)
    {
        Volatile.Write(ref _joining, null);
        greetings.InvitedId = 0;
        Abandon(candidate);
        UpdateReplication();
    }

    /// <summary>Forgets all but the members of a configuration. The engine ends those it had.
    /// </summary>
    public void Keep(Configuration wanted)
    {
        lock (_gate)
        {
            foreach (int gone in _members.Keys.Where(id => !wanted.Contains(id)).ToArray())
            {
                _members.Remove(gone);
            }

            Changed();
        }
    }

    /// <summary>Ends all of them: the engine that used them has ended, and the members of the next
    /// may have other addresses under the same ids.</summary>
    /// <remarks>Hazard 45: the engine does not end its members.</remarks>
    public void End()
    {
        lock (_gate)
        {
            foreach (var member in _members.Values)
            {
                member.Dispose();
            }

            _members.Clear();
            Changed();
        }
    }

    /// <summary>Connects to the members that this node has not met since its start.</summary>
    /// <remarks>Followers have no other reason to connect. The leader may be gone when one of them
    /// comes back with an empty data_dir, and after an upgrade the others would go on showing this
    /// node's old version. Not before there is a leader: then most members run.
    /// An unreachable member is tried again by its Peer.</remarks>
    public void GreetUnknown()
    {
        foreach (var member in InUse)
        {
            if (greetings.NeedsGreeting(member.Address.NodeId))
            {
                _ = member.Peer.GreetAsync();
            }
        }
    }

    /// <summary>Tells the replicator which nodes get the log, and which are voters.</summary>
    public void UpdateReplication()
    {
        // Of two that look one after the other, the later must be heard last.
        lock (_updating)
        {
            var members = InUse;
            var joining = Joining;
            var links = members.Select(m => m.Link);
            loop.Post(new MembersChanged(
                active.Members,
                [.. joining is null || members.Contains(joining)
                    ? links
                    : links.Append(joining.Link)],
                joining?.Address.NodeId ?? 0));
        }
    }

    private void Abandon(RemoteMember candidate)
    {
        int nodeId = candidate.Address.NodeId;
        lock (_gate)
        {
            if (configurations.Latest.Configuration.Contains(nodeId)
                || active.Members.Contains(nodeId))
            {
                return;
            }

            _members.Remove(nodeId);
            Changed();
        }

        candidate.Dispose();
    }

    private RemoteMember[] Select()
    {
        lock (_gate)
        {
            var configuration = active.Members;
            var members = _members.Values.Where(m => configuration.Contains(m.Address.NodeId));
            var selection = new Selection(configuration, [.. members]);
            Volatile.Write(ref _inUse, selection);
            return selection.Members;
        }
    }

    // With _gate held.
    private void Changed()
    {
        Volatile.Write(ref _inUse, null);
        versions.Others(_members.Keys);
    }

    private RemoteMember New(MemberAddress address, Peer? before = null)
    {
        var peer = peers.New(address, before);
        return new RemoteMember(
            address, peer, new MemberLink(peer, context, loop), elections);
    }

    private sealed record Selection(Configuration Configuration, RemoteMember[] Members);
}
