// The hosts of a chaos run, by slot, with their packet filters: rules in a server's namespace cut
// it off from other servers and from nobody else.
//
// Threading: made and removed by one task. Failure: as HostNetwork; also without iptables there is
// no network, and a reason.

using System.Net;
using PgRaft.Harness;

namespace PgRaft.Chaos.Network;

internal sealed class NodeNetwork(HostNetwork hosts) : IDisposable
{
    /// <summary>The address of this process on the servers' network.</summary>
    public IPAddress OwnAddress => hosts.OwnAddress;

    /// <summary>A network for so many nodes, or the reason why there is none.</summary>
    public static async Task<(NodeNetwork? Network, string Reason)> TryCreateAsync(int nodes)
    {
        var (hosts, reason) = await HostNetwork.TryCreateAsync(nodes);
        if (hosts is null)
        {
            return (null, reason);
        }

        var network = new NodeNetwork(hosts);
        try
        {
            await network.SetRulesAsync(0, "*filter\nCOMMIT\n*nat\nCOMMIT\n");
            return (network, "");
        }
        catch (InvalidOperationException e)
        {
            network.Dispose();
            return (null, $"packets cannot be filtered here: {e.Message.Trim()}");
        }
    }

    /// <summary>Where the server of a slot (0, 1, …) lives.</summary>
    public ServerPlace PlaceOf(int slot) => hosts.PlaceOf(slot + 1);

    /// <summary>A slot's namespace, as the link /proc/PID/ns/net names it.</summary>
    public async Task<string> NamespaceOfAsync(int slot) =>
        (await hosts.RunOnAsync(slot + 1, "readlink /proc/self/ns/net")).Trim();

    /// <summary>Pulls a slot's cable, or plugs it in.</summary>
    public Task ConnectAsync(int slot, bool isConnected) =>
        hosts.ConnectAsync(slot + 1, isConnected);

    /// <summary>Replaces the rules of a slot's packet filter.</summary>
    public Task SetRulesAsync(int slot, string rules) =>
        hosts.RunOnAsync(slot + 1, $"iptables-restore --wait=5 <<'RULES'\n{rules}RULES\n");

    /// <summary>The rules of a slot's packet filter, as iptables-save shows them.</summary>
    public Task<string> RulesAsync(int slot) => hosts.RunOnAsync(slot + 1, "iptables-save");

    /// <summary>Removes it; its servers must have been stopped.</summary>
    public void Dispose() => hosts.Dispose();
}
