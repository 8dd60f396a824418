// The role with which members connect to each other's servers, and its password.
// Threading: immutable. Failure: CommandException.
using System.Security.Cryptography;
using System.Text;
using PgRaft.Server.Database;

namespace PgRaft.Cli.Member;

internal sealed record ReplicationLogin(string Password)
{
    public const string Role = "pgraft_replicator";

    // PostgreSQL's default number of SCRAM rounds.
    private const int UsualRounds = 4096;

    /// <summary>The role's line in a password file. It matches any host, which is safe: with
    /// channel binding, libpq never sends the password.</summary>
    public string PasswordLine => $"*:*:*:{Role}:{Password}\n";

    /// <summary>Returns null if the text of a password file has no line for the role.</summary>
    public static ReplicationLogin? Parse(string text) => text.Split('\n')
        .Select(line => line.TrimEnd('\r').Split(':', 5))
        .FirstOrDefault(fields => fields is [_, _, _, Role, _]) is { } found
        ? new(found[4].Replace(@"\:", ":").Replace(@"\\", @"\"))
        : null;

    public static string[] RulesFor(string[] networks) =>
    [
        .. networks.DefaultIfEmpty("all").SelectMany(network => (string[])
        [
            $"hostssl replication,postgres {Role} {network} scram-sha-256",
            $"hostssl postgres +pgraft_join {network} scram-sha-256",
        ]),
        $"host all,replication {Role},+pgraft_join all reject",
    ];

    /// <summary>The parameters with which libpq logs in as this role.</summary>
    public static string ConnInfo(string passwordFile) =>
        $"user={Role} passfile={ConnInfoText.Quoted(passwordFile)} sslmode=require "
        + "channel_binding=require";

    public static string ConnInfo(string passwordFile, Endpoint server) =>
        $"{ConnInfo(passwordFile)} host={ConnInfoText.Quoted(server.Host)} port={server.Port} "
        + "connect_timeout=10 keepalives_idle=10 keepalives_interval=5 keepalives_count=6";

    /// <summary>Computes what PostgreSQL stores of a password (RFC 5803), so that the password
    /// reaches no log. Rounds slow down guessing, but they also slow down every login, including
    /// those of a failover. 256 random bits cannot be guessed, so a password of the form that
    /// pgraft generates gets one round.</summary>
    public static string VerifierOf(string password) => VerifierOf(
        password, password.Length == 64 && password.All(char.IsAsciiHexDigit) ? 1 : UsualRounds);

    /// <summary>A verifier that looks like a real user's, but whose password is not
    /// known.</summary>
    public static string VerifierOfNobody() => VerifierOf(JoinToken.NewPassword(), UsualRounds);

    public static bool IsVerifierOf(string password, string? verifier) =>
        verifier?.Split('$', ':') is ["SCRAM-SHA-256", var count, var salt, _, _]
        && int.TryParse(count, out int rounds)
        && VerifierOf(password, rounds, Convert.FromBase64String(salt)) == verifier;

    private static string VerifierOf(string password, int rounds, byte[]? salt = null)
    {
        salt ??= RandomNumberGenerator.GetBytes(16);
        byte[] salted = Rfc2898DeriveBytes.Pbkdf2(
            Encoding.UTF8.GetBytes(password), salt, rounds, HashAlgorithmName.SHA256,
            SHA256.HashSizeInBytes);
        byte[] storedKey = SHA256.HashData(HMACSHA256.HashData(salted, "Client Key"u8));
        byte[] serverKey = HMACSHA256.HashData(salted, "Server Key"u8);
        return $"SCRAM-SHA-256${rounds}:{Convert.ToBase64String(salt)}"
            + $"${Convert.ToBase64String(storedKey)}:{Convert.ToBase64String(serverKey)}";
    }
}
