// What the primary gives a pooler for logins in both directions (pgraft.get_pooler_logins).
//
// Why not PgBouncer's auth_query: before 1.20 it runs in the client's database, so each one would
// need a function and a login rule for it. And no client could log in while the pooler is paused.
// Threading: immutable. Failure: none.
using System.Text;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using PgRaft.Cli.Commands;

namespace PgRaft.Cli.Services;

/// <param name="Digest">It tells the primary which logins the pooler already has.</param>
/// <param name="Verifiers">The key is the user's name, with one character for each byte.</param>
/// <param name="StandbyNames">Maps each name that leads to a standby to its database.</param>
/// <param name="Authority">The certificates that sign those of members, in PEM.</param>
internal sealed partial record PoolerLogins(
    string Digest, Dictionary<string, string> Verifiers, Dictionary<string, string> StandbyNames,
    string Authority)
{
    private const int LongestName = 63;

    public static PoolerLogins Of(string digest, JsonNode json)
    {
        var users = (json["users"]?.AsObject() ?? []).Select(
            user => (Name: Encoding.Latin1.GetString(Convert.FromHexString(user.Key)),
                Verifier: (string)user.Value!));
        var databases = json["databases"]!.AsArray().Select(name => (string)name!).ToHashSet();
        return new(
            digest,
            users.Where(user => user.Name != "pgbouncer" && user.Name.All(c => c >= ' ')
                    && UsableVerifier().IsMatch(user.Verifier))
                .ToDictionary(),
            databases.Select(database => (Name: database + ClientString.StandbySuffix, database))
                .Where(second => second.Name.Length <= LongestName
                    && !databases.Contains(second.Name))
                .ToDictionary(),
            string.Concat(json["authority"]!.AsArray().Select(pem => $"{pem}\n")));
    }

    // A role chooses its own verifier. PgBouncer stops reading its users at a long one, and takes a
    // malformed one for a password in plain text. This admits a salt of up to 96 bytes.
    [GeneratedRegex(@"\ASCRAM-SHA-256\$[0-9]{1,9}:([0-9A-Za-z+/]{4}){0,31}[0-9A-Za-z+/]{2}"
        + @"(==|[0-9A-Za-z+/][0-9A-Za-z+/=])\$[0-9A-Za-z+/]{43}=:[0-9A-Za-z+/]{43}=\z")]
    private static partial Regex UsableVerifier();
}
