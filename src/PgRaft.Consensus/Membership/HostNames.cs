// What two host names or addresses have to do with one another, from their text alone: no name is
// looked up. Letter case and the ways to write an IP address make no difference.
// The shim has the same rules (guc_check.c).
// Threading: pure. Failure: none.
using System.Net;
using System.Net.Sockets;

namespace PgRaft.Consensus.Membership;

/// <summary>Compares the hosts of members.</summary>
public static class HostNames
{
    private static readonly string[] OfThisMachine =
        ["localhost", "localhost.localdomain", "ip6-localhost", "ip6-loopback"];

    /// <summary>Whether two texts name the same host.</summary>
    public static bool AreSame(string one, string other) => Normal(one) == Normal(other);

    /// <summary>Whether two members have the same host and port.</summary>
    public static bool AreSamePlace(MemberAddress one, MemberAddress other) =>
        one.Port == other.Port && AreSame(one.Host, other.Host);

    /// <summary>The one way to write a host of which there are many.</summary>
    /// <remarks>An address with a zone stays as it is: its number is another on each machine.
    /// </remarks>
    public static string Normal(string host)
    {
        if (host.Contains('%', StringComparison.Ordinal))
        {
            return host;
        }

        return IPAddress.TryParse(host, out var address)
            ? address.ToString()
            : host.ToLowerInvariant();
    }

    /// <summary>Whether every machine takes it for itself.</summary>
    public static bool IsLoopback(string host) => IPAddress.TryParse(host, out var address)
        ? IPAddress.IsLoopback(address)
        : OfThisMachine.Contains(host, StringComparer.OrdinalIgnoreCase)
            || host.EndsWith(".localhost", StringComparison.OrdinalIgnoreCase);

    /// <summary>Whether other machines reach one machine by it. Of a name that is not known without
    /// asking: it may stand for this machine on this machine alone.</summary>
    public static bool IsOfOneMachine(string host) =>
        IPAddress.TryParse(host, out var address) && !IPAddress.IsLoopback(address)
        && address.AddressFamily is AddressFamily.InterNetwork or AddressFamily.InterNetworkV6;
}
