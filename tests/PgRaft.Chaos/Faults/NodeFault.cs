// Base of the faults that hit one server. Threading and failure: as the base class.

using PgRaft.Chaos.Nodes;
using PgRaft.Harness;

namespace PgRaft.Chaos.Faults;

internal abstract class NodeFault(FaultContext context) : Fault(context)
{
    private static readonly TimeSpan StepLimit = TimeSpan.FromSeconds(120);

    private ChaosNode? _node;

    protected ChaosNode Node => _node ?? throw new InvalidOperationException("Nobody is chosen.");

    public override bool TryChoose()
    {
        _node = ChooseNode(Fits);
        if (_node is null)
        {
            return false;
        }

        Description = Show(_node);
        Claim(_node);
        return true;
    }

    protected virtual bool Fits(ChaosNode node)
    {
        return true;
    }

    /// <summary>Takes the node out of the configuration.</summary>
    protected Task RemoveMemberAsync() => Replacement().RemoveAsync();

    /// <summary>Brings the server back, empty, under a node id that nobody had.</summary>
    protected async Task AddAsAnotherMemberAsync()
    {
        var replacement = Replacement();
        await replacement.EmptyAsync(() => Task.Run(Node.Wipe), Cluster.NewNodeId());
        Node.Server.Settings.Remove("pgraft.initial_cluster");
        await Node.StartAsync();
        await Node.Server.WaitForStateAsync("WAITING", StepLimit);
        await replacement.AddAsync();
    }

    // Removing a leader is asked of itself. Nodes in the hands of other faults may be frozen.
    private MemberReplacement Replacement() => new(
        Node.Server,
        () => Cluster.Nodes.Where(n => n == Node ? n.Server.Postmaster != 0 : !n.Claimed)
            .OrderBy(n => n == Cluster.Leader ? 0 : 1).Select(n => n.Server),
        StepLimit);
}
