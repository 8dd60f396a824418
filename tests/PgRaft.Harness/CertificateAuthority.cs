// An authority, by itself or below another, and certificates that it signs, in PEM format.
// Threading: one test. Failure: as the runtime's.
using System.Formats.Asn1;
using System.Net;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;

namespace PgRaft.Harness;

/// <summary>How a certificate is to be.</summary>
internal sealed record CertificateOptions
{
    /// <summary>ec, rsa, rsa-pss or ed25519.</summary>
    public string KeyKind { get; init; } = "ec";

    public string Address { get; init; } = "127.0.0.1";

    /// <summary>In days from now.</summary>
    public double From { get; init; } = -1;

    public double Until { get; init; } = 1;

    /// <summary>The only one; null = any.</summary>
    public string? Purpose { get; init; }
}

internal sealed class CertificateAuthority : IDisposable
{
    private static readonly Oid RsaPss = new("1.2.840.113549.1.1.10");
    private static readonly Oid Ed25519 = new("1.3.101.112");

    // The runtime cannot make one.
    private const string EdKey = """
        -----BEGIN PRIVATE KEY-----
        MC4CAQAwBQYDK2VwBCIEICzCXjmShSDwsv+8L2I9MpZf6th0kefbLTPbmmXZY2u8
        -----END PRIVATE KEY-----

        """;

    private const string EdPublicKey =
        "eacbd9a63616e450e495900e01a8dd654494686c19dcfacd8ad07db0edd31e33";

    private readonly ECDsa _key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
    private readonly X509Certificate2 _certificate;
    private int _serial;

    public CertificateAuthority(
        string name, CertificateAuthority? above = null, double days = 20)
    {
        var request = new CertificateRequest($"CN={name}", _key, HashAlgorithmName.SHA256);
        request.CertificateExtensions.Add(new X509BasicConstraintsExtension(true, false, 0, true));
        _certificate = above is null
            ? request.CreateSelfSigned(In(-days), In(days))
            : above.Sign(request, In(-days / 2), In(days / 2));
    }

    public string Pem => _certificate.ExportCertificatePem() + "\n";

    public string KeyPem => _key.ExportPkcs8PrivateKeyPem() + "\n";

    public (string Certificate, string Key) Issue(CertificateOptions options)
    {
        var (publicKey, key) = NewKey(options.KeyKind);
        var request = new CertificateRequest(
            new X500DistinguishedName("CN=member"), publicKey, HashAlgorithmName.SHA256);
        var names = new SubjectAlternativeNameBuilder();
        names.AddIpAddress(IPAddress.Parse(options.Address));
        request.CertificateExtensions.Add(names.Build());
        if (options.Purpose is { } purpose)
        {
            request.CertificateExtensions.Add(
                new X509EnhancedKeyUsageExtension([new Oid(purpose)], critical: false));
        }

        using var made = Sign(request, In(options.From), In(options.Until));
        return (made.ExportCertificatePem() + "\n", key);
    }

    public void Dispose()
    {
        _certificate.Dispose();
        _key.Dispose();
    }

    private X509Certificate2 Sign(
        CertificateRequest request, DateTimeOffset from, DateTimeOffset until) => request.Create(
        _certificate.SubjectName, X509SignatureGenerator.CreateForECDsa(_key), from, until,
        BitConverter.GetBytes(++_serial));

    private static DateTimeOffset In(double days) => DateTimeOffset.UtcNow.AddDays(days);

    private static (PublicKey Public, string Key) NewKey(string kind)
    {
        if (kind == "ed25519")
        {
            var publicKey = new AsnEncodedData(Convert.FromHexString(EdPublicKey));
            return (new PublicKey(Ed25519, null, publicKey), EdKey);
        }

        if (kind == "ec")
        {
            using var ec = ECDsa.Create(ECCurve.NamedCurves.nistP256);
            return (new PublicKey(ec), ec.ExportPkcs8PrivateKeyPem() + "\n");
        }

        using var rsa = RSA.Create(2048);
        return kind == "rsa"
            ? (new PublicKey(rsa), rsa.ExportRSAPrivateKeyPem() + "\n")
            : (new PublicKey(RsaPss, null, new AsnEncodedData(rsa.ExportRSAPublicKey())),
                PssKeyOf(rsa));
    }

    // PKCS #8: as an RSA key, but for the name of the algorithm.
    private static string PssKeyOf(RSA rsa)
    {
        var writer = new AsnWriter(AsnEncodingRules.DER);
        using (writer.PushSequence())
        {
            writer.WriteInteger(0);
            using (writer.PushSequence())
            {
                writer.WriteObjectIdentifier(RsaPss.Value!);
            }

            writer.WriteOctetString(rsa.ExportRSAPrivateKey());
        }

        return PemEncoding.WriteString("PRIVATE KEY", writer.Encode()) + "\n";
    }
}
