// Reads certificates and keys in PEM format, and says what is wrong with a file that is not usable.
//
// Why it is hard: a cryptographic library reports a wrong file by a number, or blames another file.
// Threading: stateless. Failure: PgraftException that names file, setting and cause.
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using PgRaft.Consensus.Storage;
using PgRaft.Core;

namespace PgRaft.Consensus.Transport.Security;

internal static class CertificateFiles
{
    private const string Certificate = "pgraft.tls_cert_file";
    private const string Key = "pgraft.tls_key_file";
    private const string Authority = "pgraft.tls_ca_file";
    private const string ToPem =
        "It must be text that begins with -----BEGIN. Convert it with \"openssl x509\", "
        + "\"openssl pkey\" or \"openssl pkcs12\".";

    // Labels of PEM blocks, each with a description; the first that is found counts.
    private static readonly (string Label, string What)[] Kinds =
    [
        ("PRIVATE KEY", "a private key"),
        ("CERTIFICATE REQUEST", "a request for a certificate, which no authority has signed yet"),
        ("PUBLIC KEY", "a public key"),
        ("X509 CRL", "a list of revoked certificates"),
        ("CERTIFICATE", "a certificate"),
    ];

    /// <summary>The authorities that sign members' certificates.</summary>
    public static X509Certificate2Collection ReadAuthorities(TlsFiles files) =>
        ReadCertificates(files.AuthorityFile, Authority);

    /// <summary>This node's certificate, and then those between it and the authority.</summary>
    public static X509Certificate2Collection ReadChain(TlsFiles files) =>
        ReadCertificates(files.CertificateFile, Certificate);

    /// <summary>The key of the first of the certificates, in PEM format.</summary>
    /// <exception cref="PgraftException">It is none, or encrypted.</exception>
    public static string ReadKey(TlsFiles files)
    {
        string text = ReadText(files.KeyFile, Key);
        if (text.Contains("BEGIN ENCRYPTED PRIVATE KEY") || text.Contains("4,ENCRYPTED"))
        {
            throw Unusable(
                files.KeyFile, Key, "The key is encrypted with a passphrase.",
                "The server cannot ask for it when it starts. Write the key without one: "
                + "\"openssl pkey -in FILE -out NEWFILE\".");
        }

        return text.Contains("PRIVATE KEY-----")
            ? text
            : throw Unusable(files.KeyFile, Key, $"It contains {WhatIsIn(text)} instead of a "
                + "key.", ToPem);
    }

    /// <summary>The authority's key, in PEM format.</summary>
    public static string ReadAuthorityKey(TlsFiles files) =>
        ReadText(files.AuthorityKeyFile, "pgraft.tls_ca_key_file");

    /// <summary>The key cannot be used with the certificate.</summary>
    /// <param name="files">Both are named.</param>
    /// <param name="place">Place of the certificate in its file that the key belongs to, from 1; 0
    /// = none.</param>
    public static PgraftException NotTogether(TlsFiles files, int place) => place > 0
        ? Unusable(
            files.CertificateFile, Certificate,
            $"Its certificates are in the wrong order: the key in \"{files.KeyFile}\" belongs to "
            + $"number {place}.",
            "Put the member's own certificate first, then the one that signed it, and so on.")
        : Unusable(
            files.KeyFile, Key,
            $"The key does not belong to the certificate in \"{files.CertificateFile}\".",
            "Set both files to a certificate and its own key.");

    /// <summary>The key cannot be used at all.</summary>
    public static PgraftException BadKey(TlsFiles files, Exception cause) => Unusable(
        files.KeyFile, Key, $"The key cannot be read: {cause.Message}",
        "Use a key of the kinds RSA, EC (P-256, P-384, P-521) or Ed25519.", cause);

    private static X509Certificate2Collection ReadCertificates(string path, string setting)
    {
        string text = ReadText(path, setting);
        var found = new X509Certificate2Collection();
        try
        {
            found.ImportFromPem(text);
        }
        catch (CryptographicException e)
        {
            throw Unusable(
                path, setting, $"Its certificate number {found.Count + 1} is damaged: {e.Message}",
                "Copy the file again.", e);
        }

        return found.Count > 0
            ? found
            : throw Unusable(path, setting, $"It contains {WhatIsIn(text)} instead of a "
                + "certificate.", ToPem);
    }

    // However it was saved, and without the indentation of a pasted block.
    private static string ReadText(string path, string setting)
    {
        try
        {
            string text = Encoding.UTF8.GetString(SavedText.Read(File.ReadAllBytes(path)));
            return string.Join('\n', text.Split('\n').Select(line => line.Trim()));
        }
        catch (Exception e) when (StorageErrors.IsExpected(e))
        {
            throw StorageErrors.FromException(e, $"read {setting}", path);
        }
    }

    private static string WhatIsIn(string text)
    {
        if (text.Length == 0)
        {
            return "nothing";
        }

        return Kinds.FirstOrDefault(k => text.Contains($"{k.Label}-----")).What
            ?? "something that is not in PEM format";
    }

    private static PgraftException Unusable(
        string path, string setting, string cause, string hint, Exception? inner = null) => new(
        StatusCode.BadArgument, $"\"{path}\" cannot be used as {setting}", cause, hint, inner);
}
