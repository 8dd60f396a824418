// A host with PostgreSQL's port. Hosts go into settings and connection strings, so only names and
// IP addresses pass.
// Threading: immutable. Failure: CommandException.
using System.Globalization;
using System.Net;

namespace PgRaft.Cli.Base;

internal sealed record Endpoint(string Host, int Port)
{
    public const int UsualPort = 5432;

    private const int LongestHost = 253;

    /// <summary>Accepts db1, db1:5433, 2001:db8::1 or [2001:db8::1]:5433.</summary>
    public static Endpoint Parse(string text)
    {
        int colon = text.LastIndexOf(':');
        return colon > 0 && (text.IndexOf(':') == colon || text[colon - 1] == ']')
            ? new(ParseHost(text[..colon]), ParsePort(text[(colon + 1)..]))
            : new(ParseHost(text), UsualPort);
    }

    /// <summary>Parses an address as members report it: always with a port, and without
    /// brackets.</summary>
    public static Endpoint? OfMember(string? text) =>
        text?.LastIndexOf(':') is > 0 and int colon
        && ushort.TryParse(text.AsSpan(colon + 1), out ushort port) && port > 0
            ? new(text[..colon], port)
            : null;

    public static string ParseHost(string text)
    {
        string host = text.Trim().TrimStart('[').TrimEnd(']', '.').ToLowerInvariant();
        bool isPlain = host.Length <= LongestHost
            && host.All(c => char.IsAsciiLetterOrDigit(c) || c is '.' or '-' or '_' or ':');

        // Short or octal forms are refused: "10.0.1" and "010.0.1.11" would mean other addresses.
        bool isNumeric = host.Contains(':') || host.All(c => char.IsAsciiDigit(c) || c == '.');
        bool isAddress = IPAddress.TryParse(host, out var address)
            && (host.Contains(':') || address.ToString() == host);
        return isPlain && isAddress ? address!.ToString()
            : isPlain && !isNumeric && char.IsAsciiLetterOrDigit(host[0]) ? host
            : throw new CommandException(
                ExitCode.Usage, $"\"{text}\" is not a host name or an IP address",
                "Write it as db1.example.com, 10.0.1.11 or 2001:db8::11.");
    }

    public static int ParsePort(string text) =>
        ushort.TryParse(text, CultureInfo.InvariantCulture, out ushort port) && port > 0
            ? port
            : throw new CommandException(
                ExitCode.Usage, $"\"{text}\" is not a port", "Give a number from 1 to 65535.");

    public override string ToString() =>
        Host.Contains(':') ? $"[{Host}]:{Port}" : $"{Host}:{Port}";
}
