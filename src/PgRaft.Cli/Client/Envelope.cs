// Encrypts new secrets for one server. TLS is not enough for them: a server may write a statement
// and its arguments to its log, which the old replication password can read.
//
//   envelope   base64 of: sender's public key (91) | tag (16) | text
//
// The sender makes a key for each envelope, so the nonce can be fixed (ECDH on P-256, AES-GCM).
// Threading: stateless. Failure: CryptographicException or FormatException.
using System.Security.Cryptography;

namespace PgRaft.Cli.Client;

internal static class Envelope
{
    private const int TagBytes = 16;

    private static readonly byte[] Nonce = new byte[12];

    public static ECDiffieHellman NewKey() => ECDiffieHellman.Create(ECCurve.NamedCurves.nistP256);

    public static string PublicPartOf(ECDiffieHellman key) =>
        Convert.ToBase64String(key.ExportSubjectPublicKeyInfo());

    /// <param name="text">The plain text, which only the receiver will be able to read.</param>
    /// <param name="receiver">The public part of the receiver's key.</param>
    public static string Seal(byte[] text, string receiver)
    {
        using var own = NewKey();
        using var cipher = CipherOf(own, Convert.FromBase64String(receiver), out _);
        var (tag, hidden) = (new byte[TagBytes], new byte[text.Length]);
        cipher.Encrypt(Nonce, text, hidden, tag);
        return Convert.ToBase64String([.. own.ExportSubjectPublicKeyInfo(), .. tag, .. hidden]);
    }

    public static byte[] Open(string envelope, ECDiffieHellman own)
    {
        byte[] all = Convert.FromBase64String(envelope);
        using var cipher = CipherOf(own, all, out int keyBytes);
        byte[] text = all.Length >= keyBytes + TagBytes
            ? new byte[all.Length - keyBytes - TagBytes]
            : throw new FormatException("The envelope is cut short.");
        cipher.Decrypt(
            Nonce, all.AsSpan(keyBytes + TagBytes), all.AsSpan(keyBytes, TagBytes), text);
        return text;
    }

    private static AesGcm CipherOf(ECDiffieHellman own, byte[] otherKey, out int keyBytes)
    {
        using var other = ECDiffieHellman.Create();
        other.ImportSubjectPublicKeyInfo(otherKey, out keyBytes);
        return new(own.DeriveKeyFromHash(other.PublicKey, HashAlgorithmName.SHA256), TagBytes);
    }
}
