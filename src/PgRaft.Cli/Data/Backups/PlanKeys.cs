// Encrypts the backups' plan with the cluster's secret. So only members can read the repository's
// keys or name the program that the servers run, and a copy of the cluster, which has another
// secret, never writes to the repository.
//
//   sealed text   base64 of: nonce (12) | tag (16) | text, by AES-256-GCM
//
// Threading: immutable. Failure: IOException.
using System.Buffers.Text;
using System.Security.Cryptography;
using System.Text;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;
using PgRaft.Consensus.Transport.Security;

namespace PgRaft.Cli.Data;

/// <param name="secrets">The first one encrypts, and any of them decrypts.</param>
internal sealed class PlanKeys(params string[] secrets)
{
    private const int NonceBytes = 12;
    private const int TagBytes = 16;
    private const int HeadBytes = NonceBytes + TagBytes;

    /// <summary>The table of release 1.3 has one of these if its row is this cluster's.</summary>
    public string[] Marks =>
        [.. secrets.Select(secret => Convert.ToHexStringLower(Derive(secret, "backups"u8)))];

    /// <summary>Reads the secrets of members' directories, with both of a rotation.</summary>
    public static PlanKeys In(params string[] directories) => new(
    [
        .. directories
            .SelectMany(_ => (string[])["", SecretSuffix.Old, SecretSuffix.New],
                (directory, suffix) => Files.TryRead($"{directory}/{Secrets.Secret}{suffix}"))
            .OfType<string>(),
    ]);

    public PlanKeys WithFirst(string secret) => new([secret, .. secrets]);

    public string Seal(string text)
    {
        byte[] plain = Encoding.UTF8.GetBytes(text);
        byte[] nonce = RandomNumberGenerator.GetBytes(NonceBytes);
        var (tag, hidden) = (new byte[TagBytes], new byte[plain.Length]);
        using var cipher = CipherOf(secrets[0]);
        cipher.Encrypt(nonce, plain, hidden, tag);
        return Convert.ToBase64String([.. nonce, .. tag, .. hidden]);
    }

    /// <summary>Returns null unless one of the secrets has sealed exactly this.</summary>
    public string? Open(string text)
    {
        byte[] all = Base64.IsValid(text) ? Convert.FromBase64String(text) : [];
        foreach (string secret in all.Length >= HeadBytes ? secrets : [])
        {
            try
            {
                byte[] plain = new byte[all.Length - HeadBytes];
                using var cipher = CipherOf(secret);
                cipher.Decrypt(
                    all.AsSpan(0, NonceBytes), all.AsSpan(HeadBytes),
                    all.AsSpan(NonceBytes, TagBytes), plain);
                return Encoding.UTF8.GetString(plain);
            }
            catch (AuthenticationTagMismatchException)
            {
                // The next secret may fit.
            }
        }

        return null;
    }

    private static AesGcm CipherOf(string secret) =>
        new(Derive(secret, "key of the backup plan"u8), TagBytes);

    private static byte[] Derive(string secret, ReadOnlySpan<byte> purpose) =>
        HMACSHA256.HashData(RawText.Encode(secret), purpose);
}
