// What this node says when it connects to another, and what it learns from the others' hellos.
//
// Why it is hard: a founder whose data_dir was emptied founds itself again by its settings, and
// would be a voter with no memory of its votes and of what it has acknowledged. Every member says
// in its hello which data_dir it knows the other by; so a node that has forgotten learns it before
// the first request goes over the connection, in either direction.
// Threading: any thread. Failure: what cannot be saved ends the node, except for lack of room or of
// descriptors: then it is in memory, and saved with the next.
using PgRaft.Consensus.Node;
using PgRaft.Consensus.Recovery;
using PgRaft.Consensus.Storage;
using PgRaft.Consensus.Transport;
using PgRaft.Core;

namespace PgRaft.Consensus.Membership;

/// <summary>Hellos, this node's and the others'.</summary>
internal sealed class Greetings(
    NodeOptions options, StateMachine stateMachine, DataDirectory directory, KnownPeers knownPeers,
    OwnMembership membership, MemberVersions versions, Generations generations, NodeLifetime life)
{
    private readonly Lock _gate = new();
    private int _invitedId;
    private Task _saving = Task.CompletedTask;

    /// <summary>Raised when a member knew this node by another data_dir, so that it has forgotten
    /// its votes. Requests on the same connection are handled after that.</summary>
    public event Action? Forgotten;

    /// <summary>Raised when a node of the same cluster_id belongs to another founding.</summary>
    public event Action<Hello>? FoundedApart;

    /// <summary>The node that this one is about to add; 0 = none.</summary>
    public int InvitedId
    {
        get => Volatile.Read(ref _invitedId);
        set => Volatile.Write(ref _invitedId, value);
    }

    /// <summary>Ends when what was heard is on disk.</summary>
    public Task Saved => _saving;

    /// <summary>This node's hello to another.</summary>
    public Hello To(int targetId, ChannelKind kind)
    {
        long incarnation = membership.ClusterIncarnation;
        return new Hello(
            kind, options.ClusterId, incarnation, options.Self.NodeId, targetId,
            options.ElectionTimeoutMs, options.Version)
        {
            Versions = versions.Own,
            DataHeld = Math.Max(versions.Held, stateMachine.DataVersion),
            DataDir = directory.Incarnation,
            ExpectedDataDirId = knownPeers.DataDirOf(targetId, incarnation),
            IsInvitation = InvitedId == targetId,
            Generation = generations.Own,
        };
    }

    /// <summary>This node's hello in answer to another's.</summary>
    public Hello Answer(Hello theirs)
    {
        var mine = To(theirs.NodeId, theirs.Kind);
        if (theirs.IsFoundedApart(mine))
        {
            if (theirs.IsInvitation && membership.MayLeaveFounding)
            {
                mine = mine with { ClusterIncarnation = 0 };
            }
            else if (theirs.IsLeftBehindBy(mine))
            {
                generations.MetOlder(theirs.NodeId);
            }
            else
            {
                FoundedApart?.Invoke(theirs);
            }
        }

        if (theirs.IdentityRefusal(mine) is null)
        {
            Heard(theirs);
        }

        return mine;
    }

    /// <summary>Whether this node is a member, and has not met another since its start or as a
    /// member.</summary>
    public bool NeedsGreeting(int nodeId) =>
        membership.ClusterIncarnation is not 0 and var incarnation
        && (versions.Of(nodeId) is null || knownPeers.DataDirOf(nodeId, incarnation) == Guid.Empty);

    /// <summary>A node that this one has called has answered.</summary>
    public void HeardAnswer(MemberAddress from, Hello theirs)
    {
        if (To(theirs.NodeId, theirs.Kind).IsLeftBehindBy(theirs))
        {
            generations.MetNewer(from, theirs);
        }
        else
        {
            Heard(theirs);
        }
    }

    private void Heard(Hello theirs)
    {
        versions.Heard(theirs);
        if (theirs.ClusterIncarnation == 0
            || theirs.ClusterIncarnation != membership.ClusterIncarnation)
        {
            // A joining node says hello again when it is a member.
            return;
        }

        if (knownPeers.Register(theirs.NodeId, theirs.DataDir, theirs.ClusterIncarnation))
        {
            var saved = SaveAsync();
            lock (_gate)
            {
                _saving = Task.WhenAll(_saving, saved);
            }
        }

        if (theirs.ExpectedDataDirId != Guid.Empty
            && theirs.ExpectedDataDirId != directory.Incarnation
            && !membership.WasTold && membership.CountsSelf)
        {
            Forgotten?.Invoke();
        }
    }

    private async Task SaveAsync()
    {
        await DedicatedThread.SwitchTo();
        try
        {
            knownPeers.Save();
        }
        catch (PgraftException e) when (StorageErrors.IsResourceExhausted(e))
        {
            // The next new peer is saved together with this one.
        }
        catch (Exception e)
        {
            life.Fail(e);
        }
    }
}
