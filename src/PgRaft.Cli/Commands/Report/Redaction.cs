// The second guard of a report. The first is that only listed sources are read. But pgraft's own
// sentences may quote a login rule or another program's error, so each text passes through here.
// Threading: immutable. Failure: IOException if the files with the secrets cannot be read.
using System.Text.Json;
using System.Text.Json.Nodes;
using System.Text.RegularExpressions;
using PgRaft.Cli.Data;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Commands;

internal sealed partial class Redaction(string[] secrets)
{
    public const string Mark = "(left out)";

    // A shorter secret would match parts of numbers and words, from which it could be guessed.
    private const int LeastLength = 6;

    /// <summary>Knows the secrets that pgraft keeps on this host.</summary>
    public static Redaction Of(LocalServer server)
    {
        string[] all =
        [
            Files.Read($"{server.Home}/{Secrets.Secret}"),
            ReplicationLogin.Parse(Files.Read(server.PasswordFile))?.Password ?? "",
            .. SecretOption().Matches(PgBackRest.Of(server, "").Options ?? "")
                .Select(option => option.Groups[1].Value),
        ];
        return new([.. all.Select(secret => secret.Trim())
            .Where(secret => secret.Length >= LeastLength).OrderBy(secret => -secret.Length)]);
    }

    /// <summary>Returns a copy.</summary>
    public JsonNode? Apply(JsonNode? node) => node switch
    {
        JsonObject fields =>
            new JsonObject(fields.Select(f => KeyValuePair.Create(f.Key, Apply(f.Value)))),
        JsonArray items => new JsonArray([.. items.Select(Apply)]),
        JsonValue value when value.GetValueKind() == JsonValueKind.String
            && value.TryGetValue(out string? text) && Clean(text) is var clean && clean != text =>
            clean,
        _ => node?.DeepClone(),
    };

    private string Clean(string text) => Quotation().Replace(
        secrets.Aggregate(text, (rest, secret) => rest.Replace(secret, Mark)), $"$1{Mark}");

    [GeneratedRegex(@"-(?:key|secret|token|pass|passphrase)=(.+)")]
    private static partial Regex SecretOption();

    // The end of a password or of a command's output cannot be told, so the whole line goes.
    [GeneratedRegex(
        """
        (?<1> archive_command\ fails\ with\ [^:\n]*:\ ? | invalid\ value\ for\ parameter\ \S+\ ?
            | line\ \d+\ of\ [^:\n]+:\ ? | authentication\ option\ ?
            | (?:pass|password|passwd|passphrase|secrets?|token|key)\ *=\ * ) .+
        | (?<1> :// | [a-z_]= ) (?: \(left\ out\) | "[^"\n]*" | '[^'\n]*' | \S )+
        """,
        RegexOptions.IgnorePatternWhitespace | RegexOptions.IgnoreCase)]
    private static partial Regex Quotation();
}
