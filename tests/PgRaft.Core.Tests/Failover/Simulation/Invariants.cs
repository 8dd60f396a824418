// What must hold in every simulated run: the promises of guarantees.md, judged by what
// really is on the fake disks.
// Threading: one thread. Failure: ViolationException.
using PgRaft.Core.Failover;

namespace PgRaft.Core.Tests.Failover.Simulation;

internal sealed class ViolationException(string message) : Exception(message);

internal sealed class Invariants(SimulatedCluster cluster)
{
    // Each acknowledged commit was checked against the one before, so the last stands for all.
    private FakeWal? _acknowledged;

    public long Commits { get; private set; }

    /// <summary>Those that a server has acknowledged although its successor lacks them. Only a
    /// stopped clock in async mode allows that.</summary>
    public long CommitsAfterReplacement { get; private set; }

    /// <summary>How many standbys strict mode has promised the clients.</summary>
    public int PromisedCopies { get; set; }

    public static void Require(bool holds, string what)
    {
        if (!holds)
        {
            throw new ViolationException(what);
        }
    }

    /// <summary>Sessions read and commit under a permit, so this also excludes stale reads.
    /// </summary>
    public void OnPermit(Node node)
    {
        var server = node.Server;
        Require(!node.IsReplica, "a read replica has a permit");
        if (HasPermitFromBeforeStop(node) && IsReplaced(node))
        {
            return;
        }

        foreach (var other in cluster.Nodes)
        {
            Require(
                other == node || other.Server.Permit.IsOpen
                    || other.Server.Permit.EndMs <= other.NowMs || HasPermitFromBeforeStop(other),
                "two servers have a permit at once");
        }

        Require(server.Permit.Epoch >= node.PromisedEpoch, "a permit breaks a promise");
        Require(
            cluster.State!.Mode == SyncMode.Async || _acknowledged is not { } last
                || server.Wal.Contains(last),
            "a primary lacks an acknowledged commit");
    }

    public void OnAcknowledged(Node primary, in FakeWal wal)
    {
        if (HasPermitFromBeforeStop(primary) && IsReplaced(primary))
        {
            bool isLost = !cluster.Primary.Server.Wal.Contains(wal);
            Require(
                !isLost || cluster.State!.Mode == SyncMode.Async,
                "a replaced primary acknowledges a commit that its successor lacks");
            CommitsAfterReplacement += isLost ? 1 : 0;
            return;
        }

        int copies = 0;
        bool hasLeftZone = primary.Zone is null
            || cluster.Nodes.All(n => n.IsWitness || n.Zone == primary.Zone);
        foreach (var node in cluster.Nodes)
        {
            bool hasIt = node.Server.Wal.Contains(wal);
            copies += hasIt ? 1 : 0;
            hasLeftZone |= hasIt && node.Zone != primary.Zone;
        }

        Require(PromisedCopies == 0 || hasLeftZone, "an acknowledged commit is in one zone only");
        Require(copies > PromisedCopies, "too few standbys have an acknowledged commit");
        _acknowledged = wal;
        Commits++;
    }

    /// <summary>An operator has destroyed data. What no server has any more is not asked for.
    /// </summary>
    public void OnDataDestroyed()
    {
        if (_acknowledged is { } last && !cluster.Nodes.Any(n => n.Server.Wal.Contains(last)))
        {
            _acknowledged = null;
        }
    }

    public void OnLossAccepted() => _acknowledged = null;

    public static void OnRecord(Node node, MemberRecord record) =>
        Require(record.Epoch >= node.PromisedEpoch, "a member forgets its promise");

    /// <summary>Files that become ready after the decision are kept aside by the shim.</summary>
    public void OnDecision(Node node, MemberOrder order) => Require(
        order is not MemberOrder.Restart { Next: not null } || node.Server.Unarchived == 0
            || cluster.DoesArchiveHang
            || node.Member!.Answer.Status?.State == DatabaseState.CommitsWait,
        "WAL that was not archived is replaced");

    /// <summary>Before a server stops to be rewound or copied.</summary>
    public void OnRejoin(Node node)
    {
        int away = cluster.Nodes.Count(n => n == node || n.Server.IsRejoining);
        Require(
            node.IsReplica || away * 2 < cluster.Nodes.Count,
            "rewinds and copies take the majority away");
        Require(!node.Server.IsDelayed, "a delayed standby is replaced");
    }

    // This is the one exception that the manual makes: such a permit ends late.
    private bool HasPermitFromBeforeStop(Node node) =>
        node.Server.Permit.EndMs <= node.LastStopMs + Permits.LengthMs(cluster.State!);

    private bool IsReplaced(Node node) =>
        cluster.State is { Phase: EpochPhase.Running } state && state.Primary != node.Id;
}
