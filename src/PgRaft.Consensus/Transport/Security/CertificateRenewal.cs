// Renews this node's certificate with the authority's key, once half of its validity has passed.
//
// The node's own key stays, so only one file is replaced and a crash leaves a pair that fits. No
// other member is asked: one whose certificate has expired could reach none.
// Threading: one caller at a time, never on the thread pool. Failure: a warning; the certificate
// stays, and the next day brings another try.
using System.Security.Cryptography;
using System.Security.Cryptography.X509Certificates;
using System.Text;
using Microsoft.Extensions.Logging;
using PgRaft.Consensus.Storage;

namespace PgRaft.Consensus.Transport.Security;

/// <param name="logger">Told of each renewal.</param>
/// <param name="clock">The time.</param>
/// <param name="daily">Called once a day, on a thread that may wait for the disk.</param>
internal sealed partial class CertificateRenewal(ILogger logger, TimeProvider clock, Action daily)
    : IDisposable
{
    private const int SerialBytes = 16;

    private static readonly TimeSpan Day = TimeSpan.FromDays(1);

    private readonly ITimer _timer = clock.CreateTimer(
        state => _ = LeavePoolAsync(daily), null, Day, Day);

    /// <summary>Returns whether the certificate's file was replaced.</summary>
    public bool RenewIfDue(TlsFiles files)
    {
        try
        {
            return files.AuthorityKeyFile.Length > 0 && Renew(files, clock.GetUtcNow());
        }
        catch (Exception e) when (e is not OutOfMemoryException)
        {
            LogNotRenewed(logger, e.Message);
            return false;
        }
    }

    /// <inheritdoc/>
    public void Dispose() => _timer.Dispose();

    private static async Task LeavePoolAsync(Action work)
    {
        await DedicatedThread.SwitchTo();
        work();
    }

    private bool Renew(TlsFiles files, DateTimeOffset now)
    {
        var chain = CertificateFiles.ReadChain(files);
        var own = chain[0];
        var validity = own.NotAfter - own.NotBefore;

        // One that is not valid yet was made while the clock was wrong.
        if (now >= own.NotBefore && now < own.NotBefore + (validity / 2))
        {
            return false;
        }

        var issuer = chain.Skip(1).Concat(CertificateFiles.ReadAuthorities(files))
            .FirstOrDefault(c => c.Subject == own.Issuer)
            ?? throw new CryptographicException("its authority is not in pgraft.tls_ca_file");
        using var signer = X509Certificate2.CreateFromPem(
            issuer.ExportCertificatePem(), CertificateFiles.ReadAuthorityKey(files));
        var request = new CertificateRequest(
            own.SubjectName, own.PublicKey, HashAlgorithmName.SHA256, RSASignaturePadding.Pkcs1);
        foreach (var extension in own.Extensions)
        {
            request.CertificateExtensions.Add(extension);
        }

        // The clocks of other members may be behind.
        var from = now - (validity / 100);
        var until = from + validity;
        using var renewed = request.Create(
            signer, from > issuer.NotBefore ? from : issuer.NotBefore,
            until < issuer.NotAfter ? until : issuer.NotAfter,
            RandomNumberGenerator.GetBytes(SerialBytes));
        chain[0] = renewed;
        DurableFile.Write(
            Path.GetFullPath(files.CertificateFile),
            Encoding.ASCII.GetBytes(chain.ExportCertificatePems() + "\n"));
        LogRenewed(logger, files.CertificateFile);
        return true;
    }

    [LoggerMessage(213, LogLevel.Information, "renewed this node's certificate in {File}")]
    private static partial void LogRenewed(ILogger logger, string file);

    [LoggerMessage(214, LogLevel.Warning, "could not renew this node's certificate: {Reason}")]
    private static partial void LogNotRenewed(ILogger logger, string reason);
}
