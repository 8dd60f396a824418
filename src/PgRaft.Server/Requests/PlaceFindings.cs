// What is to be said of where members are, and of members that do not belong together: the cluster
// works until somebody fails, and then it does not.
// Threading: pure. Failure: none.
using System.Globalization;

using PgRaft.Consensus;
using PgRaft.Consensus.Membership;
using PgRaft.Core.Failover;

namespace PgRaft.Server.Requests;

internal static class PlaceFindings
{
    private const string Critical = "critical";

    public static IEnumerable<Finding> Of(
        NodeOptions options, NodeStatus status, NodeFacts facts, string? lostAddress) =>
        [
            .. facts.ReplacedBy is { } newer
                ? [Replaced(newer)]
                : FoundedApart(options.Self, status, facts),
            .. facts.LeftBehind.Select(LeftBehind),
            .. Loopback(facts),
            .. Elsewhere(options, facts),
            .. Lost(options.Self, lostAddress),
        ];

    private static Finding Replaced(NewerGeneration newer) => new(
        "recovery", null, Critical, newer.Reason,
        $"Run \"pgraft token\" on {newer.Host}, and its command here with --replace, which keeps "
            + "the old data. See \"Old members come back\" in restore.md.",
        Code: "left_behind");

    private static Finding LeftBehind(int nodeId) => new(
        "recovery", null, Critical,
        $"the former node {Number(nodeId)} runs, but this cluster was recovered without it",
        "Its data may have commits that this cluster lacks. Run \"pgraft token\" here, and its "
            + "command on that host with --replace, which keeps the old data.",
        Code: "former_member_runs");

    private static IEnumerable<Finding> FoundedApart(
        MemberAddress self, NodeStatus status, NodeFacts facts) =>
        facts.FoundedApart.Select(other => new Finding(
            "pgraft.initial_cluster", null, Critical,
            $"node {Number(other)} created a separate cluster from different settings, and does "
                + "not belong to the cluster of this node",
            status.LastIndex == 0
                ? "Make it the same on all members and restart them. If the others have entries "
                    + $"already, run pgraft_remove_node({Number(self.NodeId)}) on their leader if "
                    + $"they list this node, and then pgraft_add_node({Number(self.NodeId)}, "
                    + $"'{self.Host}', {Number(self.Port)})."
                : "Make it the same on all members and restart them. This node has entries and "
                    + $"keeps its cluster: on its leader, run pgraft_remove_node({Number(other)}) "
                    + "if it is listed, and add it again with pgraft_add_node()."));

    // Made before it was refused.
    private static IEnumerable<Finding> Loopback(NodeFacts facts)
    {
        if (facts.Peers.Any(p => HostNames.IsOfOneMachine(p.Address.Host)))
        {
            foreach (var local in facts.Peers.Where(p => HostNames.IsLoopback(p.Address.Host)))
            {
                int id = local.Address.NodeId;
                yield return new Finding(
                    "pgraft.address", null, Critical,
                    $"node {Number(id)} is known by {local.Address.Host}, where members on other "
                        + "machines cannot reach it",
                    $"Set it on node {Number(id)} to an address that the others reach, restart "
                        + $"that server, and run pgraft_update_node({Number(id)}, 'that address', "
                        + $"{Number(local.Address.Port)}) on the leader.",
                    Code: "loopback_address");
            }
        }
    }

    // The settings decide where this node says that it is, the configuration where others look.
    private static IEnumerable<Finding> Elsewhere(NodeOptions options, NodeFacts facts)
    {
        var self = options.Self;
        var known = facts.Peers.FirstOrDefault(p => p.Address.NodeId == self.NodeId)?.Address;
        if (known is not null && !HostNames.AreSamePlace(known, self))
        {
            yield return new Finding(
                "pgraft.address", null, Critical,
                $"the cluster expects this node at {known.Host}:{Number(known.Port)}",
                $"If it has moved to {self.Host}:{Number(self.Port)}, run "
                    + $"pgraft_update_node({Number(self.NodeId)}, '{self.Host}', "
                    + $"{Number(self.Port)}) on the leader. If the others reach it at the expected "
                    + "address, set pgraft.address and pgraft.port to that, and "
                    + "pgraft.listen_address and pgraft.listen_port to the address where it "
                    + "listens.",
                Code: "address_differs");
        }
    }

    private static IEnumerable<Finding> Lost(MemberAddress self, string? address)
    {
        if (address is not null)
        {
            yield return new Finding(
                "pgraft.listen_address", null, Critical,
                $"this machine no longer has the address {address}: no other member can reach this "
                    + "one",
                "Restore it on this machine; or set pgraft.address to the new one, restart, and "
                    + $"run pgraft_update_node({Number(self.NodeId)}, 'new address', "
                    + $"{Number(self.Port)}) on the leader.");
        }
    }

    private static string Number(int number) => number.ToString(CultureInfo.InvariantCulture);
}
