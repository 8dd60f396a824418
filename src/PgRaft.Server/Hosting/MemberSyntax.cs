// What a member's id, host and port may look like, and the syntax of the founding members' list
// (pgraft.initial_cluster): 1=host:port,2=[v6]:port,...
// Threading: pure. Failure: PgraftException(BadArgument) that names the offender and what is
// allowed.
using System.Buffers;
using System.Globalization;
using System.Net;
using System.Net.Sockets;

using PgRaft.Consensus;
using PgRaft.Consensus.Membership;
using PgRaft.Core;

namespace PgRaft.Server.Hosting;

internal static class MemberSyntax
{
    private const int MaxHostLength = 253;
    private const int MaxPort = 65535;

    // As isspace() has it without a locale.
    private static readonly char[] Space = [' ', '\t', '\n', '\v', '\f', '\r'];
    private static readonly SearchValues<char> AnySpace = SearchValues.Create(Space);

    /// <summary>A member whose parts have been checked.</summary>
    public static MemberAddress Checked(int nodeId, string host, int port)
    {
        CheckNodeId(nodeId);
        CheckHost(host);
        CheckPort(port);
        return new MemberAddress(nodeId, host, port);
    }

    public static void CheckNodeId(int nodeId)
    {
        if (nodeId is < Limits.MinNodeId or > Limits.MaxNodeId)
        {
            throw Bad(
                $"node id {Number(nodeId)} is out of range",
                $"Use {Number(Limits.MinNodeId)} to {Number(Limits.MaxNodeId)}.");
        }
    }

    /// <summary>Whether peers can dial it: no wildcard, no space, at most 253 characters.
    /// The shim has the same rule (guc_check.c).</summary>
    public static bool IsHost(string host) => IsHostName(host) || IsDialableAddress(host);

    private static void CheckHost(string host)
    {
        if (!IsHost(host))
        {
            throw Bad(
                $"\"{host}\" is not a usable address",
                "Use a host name or an IP address that the other members can reach.");
        }
    }

    public static void CheckPort(int port)
    {
        if (port is < 1 or > MaxPort)
        {
            throw Bad(
                $"port {Number(port)} is out of range", $"Use 1 to {Number(MaxPort)}.");
        }
    }

    /// <summary>Reads the list of founding members; empty text gives an empty list.</summary>
    /// <remarks>Space around entries and their ids, a comma at the end and the case of letters make
    /// no difference. The shim has the same rules (initial_cluster.c).</remarks>
    /// <param name="list">The setting's text.</param>
    /// <param name="selfId">Must be in the list unless that is empty.</param>
    public static IReadOnlyList<MemberAddress> ParseInitialCluster(string list, int selfId)
    {
        var members = ParseList(list);
        return members.Count == 0 || members.Any(m => m.NodeId == selfId)
            ? members
            : throw InitialCluster(
                list.Trim(Space), $"does not have node {Number(selfId)}, this node");
    }

    /// <summary>The same for any list of members.</summary>
    public static IReadOnlyList<MemberAddress> ParseList(string list)
    {
        list = list.Trim(Space);
        if (list.Length == 0)
        {
            return [];
        }

        var members = new List<MemberAddress>();
        foreach (string part in (list[^1] == ',' ? list[..^1] : list).Split(','))
        {
            var member = ParseMember(part.Trim(Space));
            if (members.Any(
                m => m.NodeId == member.NodeId || HostNames.AreSamePlace(m, member)))
            {
                throw InitialCluster(part, "repeats the id or the address of an earlier entry");
            }

            members.Add(member);
        }

        return members;
    }

    private static MemberAddress ParseMember(string text)
    {
        int equals = text.IndexOf('=', StringComparison.Ordinal);
        string place = text[(equals + 1)..].Trim(Space);
        if (SlipIn(place) is { } slip)
        {
            throw InitialCluster(text, slip);
        }

        int colon = place.LastIndexOf(':');
        if (equals <= 0 || colon < 0
            || !TryNumber(text.AsSpan(0, equals).Trim(Space), out int nodeId)
            || !TryNumber(place.AsSpan(colon + 1), out int port))
        {
            throw InitialCluster(text, "is not of the form id=host:port");
        }

        string host = place[..colon];
        bool bracketed = host.StartsWith('[') && host.EndsWith(']');
        if (!bracketed && host.Contains(':', StringComparison.Ordinal))
        {
            throw InitialCluster(text, IsHost(host) || IsHost(place)
                ? "has an IPv6 address that is not in brackets"
                : "has more than one colon after its id");
        }

        return Checked(nodeId, bracketed ? host[1..^1] : host, port);
    }

    // What people write in place of a comma, or around an address.
    private static string? SlipIn(string place) =>
        place.Length == 0 ? "is empty"
        : place.Contains(';', StringComparison.Ordinal)
            ? "has a semicolon; members are separated by commas"
        : place.AsSpan().ContainsAny(AnySpace)
            ? "contains a space; members are separated by commas"
        : place.Contains("://", StringComparison.Ordinal)
            ? "has a URL; give the host and the port alone"
        : null;

    private static bool IsHostName(string host)
    {
        bool shaped = host.Length is > 0 and <= MaxHostLength
            && host[0] is not ('-' or '.')
            && host.All(c => char.IsAsciiLetterOrDigit(c) || c is '-' or '.' or '_');
        // Digits and dots alone are an IPv4 address or nothing.
        return shaped && host.Any(c => !char.IsAsciiDigit(c) && c != '.');
    }

    private static bool IsDialableAddress(string host)
    {
        if (!IPAddress.TryParse(host, out var address) || host.StartsWith('['))
            return false;
        bool isWhole = address.AddressFamily == AddressFamily.InterNetworkV6
            || host.Count(c => c == '.') == 3;
        return isWhole && !address.Equals(IPAddress.Any) && !address.Equals(IPAddress.IPv6Any);
    }

    private static bool TryNumber(ReadOnlySpan<char> text, out int number) =>
        int.TryParse(text, NumberStyles.None, CultureInfo.InvariantCulture, out number);

    private static string Number(int number) => number.ToString(CultureInfo.InvariantCulture);

    private static PgraftException Bad(string message, string? detail) =>
        new(StatusCode.BadArgument, message, detail);

    private static PgraftException InitialCluster(string entry, string problem) => new(
        StatusCode.BadArgument,
        "initial_cluster is not valid",
        $"Entry \"{entry}\" {problem}.",
        "Write it as 1=host:port,2=host:port and identically on every initial member.");
}
