// pgraft token. Tokens are roles, so they are created on the primary, and every member accepts
// them.
// Threading: one thread. Failure: CommandException.
using System.Text.Json.Nodes;
using PgRaft.Cli.Client;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Commands;

internal sealed class Tokens(ClusterAccess cluster, Output output)
{
    public static readonly TimeSpan UsualTime = TimeSpan.FromHours(1);

    /// <summary>Containers that share a secret find a cluster that has begun again without a token.
    /// </summary>
    public static bool AreFollowersContainers =>
        Environment.GetEnvironmentVariable("PGRAFT_SECRET") is [_, ..]
        || Environment.GetEnvironmentVariable("PGRAFT_SECRET_FILE") is [_, ..];

    public ExitCode Print(TimeSpan validFor, string verb = "join") =>
        Print(validFor, verb, result: [], options: "");

    /// <summary>Prints a token for a cluster that has begun again with one server.</summary>
    /// <param name="result">The token is added to this result.</param>
    public ExitCode PrintForOldHosts(JsonObject result) =>
        Print(UsualTime, "join", result, " --replace");

    /// <summary>The same, if this host keeps all that the others' old data has.</summary>
    public ExitCode PrintForRewinds(JsonObject result) =>
        Print(UsualTime, "join", result, " --replace --rewind");

    /// <summary>Prints a token for "pgraft upgrade HOST", after a major upgrade or the way back
    /// from one.</summary>
    public ExitCode PrintForUpgrade(JsonObject result) =>
        Print(UsualTime, "upgrade", result, options: "");

    public ExitCode List()
    {
        using var primary = cluster.OpenPrimary();
        var tokens = primary.Rows("""
            SELECT substring(rolname FROM '^pgraft_token_(.*)') AS id, rolvaliduntil AS expires
            FROM pg_roles WHERE starts_with(rolname, 'pgraft_token_') AND rolvaliduntil > now()
            ORDER BY expires
            """);
        output.Result(tokens, tokens.Count == 0 ? "No token is valid." : TextTable.Of(
            tokens, ("ID", t => t["id"]), ("EXPIRES", t => TextTable.Time(t["expires"]))));
        return ExitCode.Done;
    }

    /// <param name="token">The token's id, or the whole token.</param>
    public ExitCode Revoke(string token)
    {
        string id = token.Split('.')[0].Trim().ToLowerInvariant();
        using var primary = cluster.OpenPrimary();
        primary.AllowWrites();
        primary.Value("pgraft.revoke_token($1)", id);
        output.Result(new JsonObject { ["revoked"] = id }, $"Token {id} is revoked.");
        return ExitCode.Done;
    }

    private ExitCode Print(TimeSpan validFor, string verb, JsonObject result, string options)
    {
        using var primary = cluster.OpenPrimary();
        primary.AllowWrites();
        primary.CommitLocallyIfAlone();
        var token = JoinToken.Create();
        var expires = primary.Value(
            "pgraft.add_token($1, $2, $3::interval)", token.Id,
            ReplicationLogin.VerifierOf(token.Password), Duration.ToSql(validFor));
        var server = primary.Server;
        string host = server.Port == Endpoint.UsualPort ? server.Host : $"{server}";
        string command =
            $"pgraft {verb} {(host[0] == '[' ? $"'{host}'" : host)} --token {token}{options}";
        string hosts = verb == Rotate.Verb ? "witness's" : "other";
        (result["host"], result["token"]) = (host, $"{token}");
        (result["expires"], result["command"]) = (expires, command);
        if (AreFollowersContainers && (verb == UpgradeOperation.Verb || options != ""))
        {
            output.Result(result, "The other containers follow by themselves.");
            return ExitCode.Done;
        }

        output.Step("Token", $"valid until {TextTable.Time(expires)}. On each {hosts} host, run:");
        output.Result(result, command);
        return ExitCode.Done;
    }
}
