// Whether a rule of pg_hba.conf can never count, because an earlier one matches all its clients.
//
// Only what the text of the two rules proves is reported. Memberships of roles, host names, regular
// expressions and the server's own networks are equal only to themselves.
// Threading: stateless. Failure: none; PostgreSQL has accepted both rules.
using System.Net;
using PgRaft.Core.Failover;

namespace PgRaft.Cli.Commands;

internal static class LoginShadow
{
    private static readonly LoginWord All = new("all", IsQuoted: false);

    // As a database this word means physical replication, which "all" does not include.
    private static readonly LoginWord Replication = new("replication", IsQuoted: false);

    /// <summary>Returns the numbers, from 1, of the added rule and of the first rule that hides it,
    /// or null if no rule is certain to hide it.</summary>
    /// <param name="rules">All rules of the file, in their order.</param>
    /// <param name="added">One of them, as the user has written it.</param>
    public static (int Hidden, int By)? Find(IEnumerable<string> rules, string added)
    {
        var lines = rules.SelectMany(RulesIn).ToList();
        string? key = RulesIn(added).FirstOrDefault()?.Key;
        int hidden = lines.FindIndex(line => line.Key == key);
        int by = lines.FindIndex(0, Math.Max(hidden, 0), line => Covers(line, lines[hidden]));
        return by < 0 ? null : (hidden + 1, by + 1);
    }

    private static IEnumerable<LoginLine> RulesIn(string text) =>
        LoginLine.Parse(text, _ => "").Where(line => line.IsRule);

    private static bool Covers(LoginLine first, LoginLine later) =>
        first.Fields.Count > 3 && later.Fields.Count > 3
        && later.Fields[1].All(database => first.Fields[1].Contains(database)
            || (database != Replication && first.Fields[1].Contains(All)))
        && later.Fields[2].All(
            role => first.Fields[2].Contains(role) || first.Fields[2].Contains(All))
        && (first.WordOf(0), later.WordOf(0)) switch
        {
            ("local", var type) => type == "local",
            (_, "local") => false,
            var (wide, type) => (wide == "host" || wide == type) && CoversAddresses(first, later),
        };

    private static bool CoversAddresses(LoginLine first, LoginLine later) =>
        (NetworkOf(first), NetworkOf(later)) switch
        {
            ({ } wide, { } narrow) => wide.Address.Length == narrow.Address.Length
                && wide.Mask.Index().All(mask => (mask.Item & (~narrow.Mask[mask.Index]
                    | (wide.Address[mask.Index] ^ narrow.Address[mask.Index]))) == 0),
            _ => first.Fields[3][0] == All || first.Fields[3][0] == later.Fields[3][0],
        };

    // The mask is a length after a slash, or else the next field. Returns null if the rule has a
    // name instead of an address.
    private static (byte[] Address, byte[] Mask)? NetworkOf(LoginLine rule)
    {
        string[] parts = rule.WordOf(3).Split('/');
        if (!IPAddress.TryParse(parts[0], out var parsed))
        {
            return null;
        }

        byte[] address = parsed.GetAddressBytes();
        byte[] mask = parts is [_, var length] && int.TryParse(length, out int bits)
            ? [.. address.Select((_, i) => (byte)(0xFF00 >> Math.Clamp(bits - (8 * i), 0, 8)))]
            : IPAddress.TryParse(rule.WordOf(4), out var given) ? given.GetAddressBytes()
            : [];
        return mask.Length == address.Length ? (address, mask) : null;
    }
}
