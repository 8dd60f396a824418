// The cluster's authority, secret and replication password, and this member's certificate. The
// worker renews that certificate (CertificateRenewal.cs).
// Threading: one thread. Failure: CommandException; files that exist are kept, so it can be
// repeated.
using System.Net;
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Member;

internal sealed class Secrets(LocalServer server)
{
    public const string Authority = "authority.crt";
    public const string AuthorityKey = "authority.key";
    public const string Certificate = "member.crt";
    public const string Key = "member.key";
    public const string Secret = "secret";
    public const string Password = "pgpass";

    private const int AuthorityYears = 30;

    /// <summary>Checks the certificate of a host that joins. The user has to supply one if pgraft
    /// cannot issue it.</summary>
    public static void Check(LocalMember member, Enrollment enrollment)
    {
        if (enrollment.AuthorityKey is null
            || (member.CertificateFile ?? member.KeyFile) is not null)
        {
            Check(member, enrollment.Authority);
        }
    }

    /// <summary>A certificate of the user's must be one that the other members accept.</summary>
    public static void Check(LocalMember member, string authorities)
    {
        if (member.CertificateFile is not { } file || member.KeyFile is not { } keyFile)
        {
            throw new CommandException(
                ExitCode.Usage,
                (member.CertificateFile ?? member.KeyFile) is null
                    ? "with an authority of your own, this host needs its certificate"
                    : "a certificate and its key are needed together",
                $"Give --cert-file and --key-file, for {member.Address}.");
        }

        File.OpenHandle(keyFile).Dispose();
        using var chain = new X509Chain();
        var policy = chain.ChainPolicy;
        policy.ExtraStore.ImportFromPem(File.ReadAllText(file));
        policy.CustomTrustStore.ImportFromPem(authorities);
        (policy.TrustMode, policy.RevocationMode, policy.DisableCertificateDownloads) =
            (X509ChainTrustMode.CustomRootTrust, X509RevocationMode.NoCheck, true);

        // An intermediate authority is trusted even if its root is not given.
        policy.VerificationFlags = X509VerificationFlags.AllowUnknownCertificateAuthority;
        string? problem = policy.ExtraStore is not [var own, ..] ? "is no certificate in PEM format"
            : !own.MatchesHostname(member.Address) ? $"is not for {member.Address}"
            : !chain.Build(own) ? $"is not valid: {chain.ChainStatus[0].StatusInformation}"
            : !chain.ChainElements.Any(link => policy.CustomTrustStore.Any(
                known => known.Thumbprint == link.Certificate.Thumbprint))
                ? "is not signed by the cluster's authority"
            : null;
        if (problem is not null)
        {
            throw new CommandException(
                ExitCode.Usage, $"\"{file}\" {problem}", "See \"Certificates\" in security.md.");
        }
    }

    public static X509Extension NameOf(string address)
    {
        var names = new SubjectAlternativeNameBuilder();
        if (IPAddress.TryParse(address, out var numeric))
        {
            names.AddIpAddress(numeric);
        }
        else
        {
            names.AddDnsName(address);
        }

        return names.Build();
    }

    public void Create(LocalMember member)
    {
        Keep(Secret, () => JoinToken.NewPassword() + "\n");
        Keep(Password, () => new ReplicationLogin(JoinToken.NewPassword()).PasswordLine);
        if (member.AuthorityFile is null)
        {
            Keep(Authority, CreateAuthority);
            Keep(Certificate, () => Issue(member.Address));
        }
    }

    public void Take(Enrollment enrollment, LocalMember member)
    {
        Keep(Secret, () => enrollment.Secret);
        if (!server.HasNoServer)
        {
            Keep(Password, () => enrollment.Passfile);
        }

        Keep(Authority, () => enrollment.Authority);
        if (member.CertificateFile is null)
        {
            Keep(AuthorityKey, () => enrollment.AuthorityKey!);
            Keep(Certificate, () => Issue(member.Address));
        }
    }

    /// <summary>Issues a certificate for another address. The server must be down, because the key
    /// changes too.</summary>
    public void Reissue(string address) => Files.Write(PathOf(Certificate), Issue(address));

    /// <summary>Signs the member's certificate again, with the authority that is first in its file.
    /// The key and the names stay, so a server that starts at any moment finds a certificate that
    /// fits its key.</summary>
    public void SignAgain()
    {
        using var own = X509Certificate2.CreateFromPem(Files.Read(PathOf(Certificate)));
        Files.Write(PathOf(Certificate), Sign(own.PublicKey, own.Extensions));
    }

    private void Keep(string name, Func<string> make)
    {
        if (!Files.Exists(PathOf(name)))
        {
            Files.Write(PathOf(name), make());
        }
    }

    private string PathOf(string name) => $"{server.Home}/{name}";

    private ECDsa CreateKey(string name)
    {
        var key = ECDsa.Create(ECCurve.NamedCurves.nistP256);
        Files.Write(PathOf(name), key.ExportPkcs8PrivateKeyPem() + "\n");
        return key;
    }

    private string CreateAuthority()
    {
        using var key = CreateKey(AuthorityKey);
        return AuthorityOf(key);
    }

    // The certificate is valid from yesterday on, because the clocks of other hosts may be behind.
    public static string AuthorityOf(ECDsa key)
    {
        var request = new CertificateRequest(
            $"CN=pgraft authority {RandomNumberGenerator.GetHexString(8)}", key,
            HashAlgorithmName.SHA256);
        request.CertificateExtensions.Add(
            X509BasicConstraintsExtension.CreateForCertificateAuthority(0));
        request.CertificateExtensions.Add(
            new X509KeyUsageExtension(X509KeyUsageFlags.KeyCertSign, critical: true));
        var now = DateTimeOffset.UtcNow;
        using var authority =
            request.CreateSelfSigned(now.AddDays(-1), now.AddYears(AuthorityYears));
        return authority.ExportCertificatePem() + "\n";
    }

    private string Issue(string address)
    {
        using var key = CreateKey(Key);
        return Sign(new PublicKey(key), [NameOf(address)]);
    }

    private string Sign(PublicKey key, IEnumerable<X509Extension> extensions)
    {
        using var authority =
            X509Certificate2.CreateFromPemFile(PathOf(Authority), PathOf(AuthorityKey));
        var request = new CertificateRequest(
            new X500DistinguishedName("CN=pgraft member"), key, HashAlgorithmName.SHA256,
            RSASignaturePadding.Pkcs1);
        extensions.ToList().ForEach(request.CertificateExtensions.Add);
        var (from, until) = (DateTime.Now.AddDays(-1), DateTime.Now.AddYears(1));
        using var issued = request.Create(
            authority, from > authority.NotBefore ? from : authority.NotBefore,
            until < authority.NotAfter ? until : authority.NotAfter,
            RandomNumberGenerator.GetBytes(16));
        return issued.ExportCertificatePem() + "\n";
    }
}
