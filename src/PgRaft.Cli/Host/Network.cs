// This host's address and free ports.
// Threading: blocks the caller for a name server. Failure: CommandException.
using System.Net;
using System.Net.NetworkInformation;
using System.Net.Sockets;

namespace PgRaft.Cli.Host;

internal static class Network
{
    private const int MostPortsTried = 100;

    /// <summary>Returns the only address that other hosts can reach. IPv4 is preferred.</summary>
    public static string OwnAddress()
    {
        string[] found = [.. OwnAddresses().GroupBy(a => a.AddressFamily).OrderBy(g => g.Key)
            .Take(1).SelectMany(family => family.Select(a => a.ToString()))];
        return found.Length == 1 ? found[0] : throw new CommandException(
            ExitCode.Usage, $"this host has {found.Length} addresses that others could reach",
            "Name one with --address; 127.0.0.1 if all servers are on this host.",
            found.Length == 0 ? null : string.Join(", ", found));
    }

    /// <summary>Returns the local address from which the route to a member starts. Nothing is
    /// sent.</summary>
    public static string AddressTowards(Endpoint member)
    {
        var target = Resolve(member.Host).MinBy(a => a.AddressFamily)!;
        using var socket = new Socket(target.AddressFamily, SocketType.Dgram, ProtocolType.Udp);
        socket.Connect(target, member.Port);
        return ((IPEndPoint)socket.LocalEndPoint!).Address.ToString();
    }

    /// <summary>Returns the address that a name stands for, which must be one of this
    /// host's.</summary>
    public static IPAddress RequireOwn(string host)
    {
        var address = Resolve(host).OrderBy(a => a.AddressFamily)
            .FirstOrDefault(a => a.GetAddressBytes().Any(b => b != 0) && CanBind(a, 0))
            ?? throw new CommandException(
                ExitCode.Usage, $"{host} is not an address of this host",
                $"--address names this host, which has: {string.Join(", ", OwnAddresses())}.");
        return IPAddress.IsLoopback(address) && host != "localhost" && !IPAddress.IsValid(host)
            ? throw new CommandException(
                ExitCode.Usage, $"{host} stands for {address} here, which no other host reaches",
                "Correct /etc/hosts, or give --address an IP address.")
            : address;
    }

    /// <summary>Returns the port that was asked for, or else the first free one, starting at the
    /// usual port.</summary>
    public static int ChoosePort(int? asked, int usual, string option, Func<int, bool> isFree) =>
        Enumerable.Range(asked ?? usual, asked is null ? MostPortsTried : 1)
            .FirstOrDefault(port => port <= IPEndPoint.MaxPort && isFree(port)) is > 0 and var free
            ? free
            : throw new CommandException(
                ExitCode.Refused, $"port {asked ?? usual} is in use, or is not allowed",
                $"Choose another with {option}.");

    public static bool CanBind(IPAddress address, int port)
    {
        try
        {
            using var socket =
                new Socket(address.AddressFamily, SocketType.Stream, ProtocolType.Tcp);
            socket.Bind(new IPEndPoint(address, port));
            return true;
        }
        catch (SocketException)
        {
            return false;
        }
    }

    private static IEnumerable<IPAddress> OwnAddresses() => NetworkInterface
        .GetAllNetworkInterfaces().Where(i => i.OperationalStatus != OperationalStatus.Down)
        .SelectMany(i => i.GetIPProperties().UnicastAddresses).Select(u => u.Address)
        .Where(a => !IPAddress.IsLoopback(a) && !a.IsIPv6LinkLocal);

    private static IPAddress[] Resolve(string host)
    {
        try
        {
            return IPAddress.TryParse(host, out var address)
                ? [address]
                : Dns.GetHostAddresses(host);
        }
        catch (SocketException e)
        {
            throw new CommandException(
                ExitCode.Usage, $"the host name {host} is not known: {e.Message}",
                "Check its spelling, or use an IP address.");
        }
    }
}
