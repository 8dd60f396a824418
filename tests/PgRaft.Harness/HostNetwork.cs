// Hosts for servers: network namespaces, each with an address of its own, on one bridge that the
// machine's own namespace is on as well, so that clients can reach them. Commands run "on" a host
// see only its network: rules of the packet filter and queues there touch nobody else.
//
// The network device of a host is called sda, because that is what the operations guide's command
// for a slow follower names.
//
// Threading: one task each. Any number may exist at once, in any number of processes; one with
// given addresses waits for another of its process that has them. Failure: where namespaces are not
// permitted, making them says why. What was made is removed at the end of the process, and what a
// killed run left behind by the next one.

using System.ComponentModel;
using System.Net;

namespace PgRaft.Harness;

internal sealed class HostNetwork : IAsyncDisposable, IDisposable
{
    /// <summary>The network device of each host.</summary>
    public const string Device = "sda";

    /// <summary>What the names of namespaces begin with; the process id follows.</summary>
    public const string NamePrefix = "pgraft-host-";

    private const int FirstHost = 10;

    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(5);
    private static readonly SemaphoreSlim GivenSubnet = new(1, 1);
    private static readonly Lazy<Task> LeftoversRemoved = new(Leftovers.RemoveAsync);
    private static int _networks;

    private readonly List<string> _hosts = [];
    private readonly bool _hasGivenSubnet;
    private readonly int _number = Interlocked.Increment(ref _networks) % 256;
    private readonly Lock _removal = new();
    private bool _isRemoved;

    private HostNetwork(bool hasGivenSubnet) => _hasGivenSubnet = hasGivenSubnet;

    /// <summary>The first three numbers of the addresses, with the dots.</summary>
    public string Subnet { get; private set; } = "";

    public int Count => _hosts.Count;

    /// <summary>The address of this process on the hosts' network.</summary>
    public IPAddress OwnAddress => IPAddress.Parse($"{Subnet}1");

    // With what OutsideOf adds, at most the 15 characters that a device's name may have.
    private string Bridge => Name($"pg{Environment.ProcessId}h{_number:x2}");

    /// <summary>So many hosts, or the reason why there are none. The address of the first ends
    /// with 11.</summary>
    /// <param name="hosts">How many.</param>
    /// <param name="subnet">See <see cref="Subnet"/>; null is one that is free.</param>
    public static async Task<(HostNetwork? Network, string Reason)> TryCreateAsync(
        int hosts, string? subnet = null)
    {
        if (!TestRun.IsRoot)
        {
            return (null, "network namespaces need root");
        }

        if (subnet is not null && !await GivenSubnet.WaitAsync(Patience))
        {
            throw new TimeoutException($"another test has kept the network {subnet}0/24");
        }

        var network = new HostNetwork(subnet is not null);
        TestRun.AtEnd(network.Dispose);
        try
        {
            await LeftoversRemoved.Value;
            await network.AddBridgeAsync(subnet);
            for (int nodeId = 1; nodeId <= hosts; nodeId++)
            {
                await network.AddHostAsync(nodeId);
            }

            return (network, "");
        }
        catch (Exception e) when (e is InvalidOperationException or Win32Exception)
        {
            await network.DisposeAsync();
            return (null, $"network namespaces cannot be made here: {e.Message.Trim()}");
        }
    }

    /// <summary>The place of a server, by its node id.</summary>
    public ServerPlace PlaceOf(int nodeId) =>
        new(Name($"{Subnet}{FirstHost + nodeId}"), _hosts[nodeId - 1]);

    /// <summary>Runs shell commands on a host; what they print.</summary>
    public Task<string> RunOnAsync(int nodeId, string commands) =>
        Command.RunAsync("ip", "netns", "exec", _hosts[nodeId - 1], "sh", "-e", "-c", commands);

    /// <summary>Pulls a host's cable, or plugs it in.</summary>
    public Task ConnectAsync(int nodeId, bool isConnected) =>
        Command.RunAsync("ip", "link", "set", OutsideOf(nodeId), isConnected ? "up" : "down");

    public async ValueTask DisposeAsync() => await Task.Run(Dispose);

    /// <summary>Removes it; its servers must have been stopped. Also at the end of the process,
    /// where nothing can be awaited.</summary>
    public void Dispose()
    {
        lock (_removal)
        {
            if (_isRemoved)
            {
                return;
            }

            _isRemoved = true;
            for (int nodeId = 1; nodeId <= _hosts.Count; nodeId++)
            {
                Remove("link", OutsideOf(nodeId));
                Remove("netns", _hosts[nodeId - 1]);
            }

            Remove("link", Bridge);
            if (_hasGivenSubnet)
            {
                GivenSubnet.Release();
            }
        }
    }

    private static void Remove(string kind, string name)
    {
        try
        {
            Command.TryRunAsync("ip", kind, "del", name).GetAwaiter().GetResult();
        }
        catch (Win32Exception)
        {
            // Without the program nothing was made.
        }
    }

    private static string Name(FormattableString text) => FormattableString.Invariant(text);

    private string OutsideOf(int nodeId) => Name($"{Bridge}-{nodeId}");

    // The choice of a subnet and its use are one step, for all processes of the machine.
    private async Task AddBridgeAsync(string? subnet)
    {
        const string Script =
            """
            routes=$(ip -4 route)
            for subnet in ${1:-$(seq -f '10.214.%g.' 0 249 | shuf)}; do
                case $routes in *"$subnet"*) continue ;; esac
                ip link add "$0" type bridge
                ip addr add "${subnet}1/24" dev "$0"
                ip link set "$0" up
                printf %s "$subnet"
                exit
            done
            echo "this machine is in the network ${subnet}0/24 itself" >&2
            exit 1
            """;
        Subnet = await Command.RunAsync(
            "flock", "/run/pgraft-hosts.lock", "sh", "-e", "-c", Script, Bridge, subnet ?? "");
    }

    private async Task AddHostAsync(int nodeId)
    {
        string host = Name($"{NamePrefix}{Environment.ProcessId}-{_number}-{nodeId}");
        await Command.RunAsync("ip", "netns", "add", host);
        _hosts.Add(host);
        await Command.RunAsync(
            "ip", "link", "add", OutsideOf(nodeId), "type", "veth",
            "peer", "name", Device, "netns", host);
        await Command.RunAsync("ip", "link", "set", OutsideOf(nodeId), "master", Bridge, "up");
        await RunOnAsync(
            nodeId,
            $"ip addr add {PlaceOf(nodeId).Address}/24 dev {Device}; ip link set {Device} up;"
            + "ip link set lo up");
    }
}
