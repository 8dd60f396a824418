// The role with which members connect to each other's servers, and its password.
// Threading: immutable. Failure: CommandException.
using System.Security.Cryptography;
using System.Text;
using PgRaft.Cli.Input;
using PgRaft.Server.Database;

namespace PgRaft.Cli.Cluster;

internal sealed record ReplicationLogin(string Password)
{
    public const string Role = "pgraft_replicator";

    private const int Iterations = 4096;

    /// <summary>Any host will do: with channel binding libpq sends the password to none.</summary>
    public string PasswordLine => $"*:*:*:{Role}:{Password}\n";

    /// <summary>Null if the text of a password file has no line for the role.</summary>
    public static ReplicationLogin? Parse(string text) => text.Split('\n')
        .Select(line => line.TrimEnd('\r').Split(':', 5))
        .FirstOrDefault(fields => fields is [_, _, _, Role, _]) is { } found
        ? new(found[4].Replace(@"\:", ":").Replace(@"\\", @"\"))
        : null;

    /// <summary>For libpq.</summary>
    public static string ConnInfo(string passwordFile) =>
        $"user={Role} passfile={ConnInfoText.Quoted(passwordFile)} sslmode=require "
        + "channel_binding=require";

    public static string ConnInfo(string passwordFile, Endpoint server) =>
        $"{ConnInfo(passwordFile)} host={ConnInfoText.Quoted(server.Host)} port={server.Port} "
        + "connect_timeout=10 keepalives_idle=10 keepalives_interval=5 keepalives_count=6";

    /// <summary>What PostgreSQL stores of a password (RFC 5803), so that no log gets the password.
    /// </summary>
    public static string VerifierOf(string password)
    {
        byte[] salt = RandomNumberGenerator.GetBytes(16);
        byte[] salted = Rfc2898DeriveBytes.Pbkdf2(
            Encoding.UTF8.GetBytes(password), salt, Iterations, HashAlgorithmName.SHA256,
            SHA256.HashSizeInBytes);
        byte[] storedKey = SHA256.HashData(HMACSHA256.HashData(salted, "Client Key"u8));
        byte[] serverKey = HMACSHA256.HashData(salted, "Server Key"u8);
        return $"SCRAM-SHA-256${Iterations}:{Convert.ToBase64String(salt)}"
            + $"${Convert.ToBase64String(storedKey)}:{Convert.ToBase64String(serverKey)}";
    }

    public Session Open(Endpoint server, int seconds) =>
        Session.Open(server, Role, Password, seconds);
}
