// This node's certificate, and whose it accepts. Both ends of a connection show one that the
// cluster's authority has signed; that of the node that was called must also be for the address at
// which it was called.
//
// Threading: immutable; a new connection uses the one that is current then. Failure: files that are
// no certificates are named; a certificate that is not accepted ends its connection, with the
// reason.
using System.Net.Security;
using System.Security.Authentication;
using System.Security.Cryptography.X509Certificates;

namespace PgRaft.Consensus.Transport.Security;

/// <summary>A certificate with its key, and the authorities for those of others.</summary>
internal sealed class TlsIdentity
{
    private readonly SslStreamCertificateContext _own;
    private readonly X509ChainPolicy _accepted;

    private TlsIdentity(
        SslStreamCertificateContext own, X509ChainPolicy accepted,
        IReadOnlyList<CertificateView> certificates)
    {
        _own = own;
        _accepted = accepted;
        Certificates = certificates;
    }

    /// <summary>This node's own, and the authority that has signed it, if it is known.</summary>
    public IReadOnlyList<CertificateView> Certificates { get; }

    /// <summary>Reads the files.</summary>
    /// <param name="files">Where they are.</param>
    /// <param name="self">The member that the certificate is for.</param>
    /// <exception cref="PgRaft.Core.PgraftException"><see cref="PgRaft.Core.StatusCode.IoError"/>:
    /// one cannot be read. <see cref="PgRaft.Core.StatusCode.BadArgument"/>: it is not what it
    /// should be.</exception>
    public static TlsIdentity Load(TlsFiles files, MemberAddress self)
    {
        // Nothing is ever fetched: neither what a certificate refers to nor whether it was revoked.
        var accepted = new X509ChainPolicy
        {
            TrustMode = X509ChainTrustMode.CustomRootTrust,
            RevocationMode = X509RevocationMode.NoCheck,
            DisableCertificateDownloads = true,
        };
        accepted.CustomTrustStore.AddRange(CertificateFiles.ReadAuthorities(files));
        var chain = CertificateFiles.ReadChain(files);
        var own = OwnCertificate.Join(files, chain);
        var views = CertificateCheck.ViewsOf(chain, accepted, self).Select(v => v with
        {
            Trouble = v.Trouble is null ? null : $"in \"{files.CertificateFile}\", {v.Trouble}",
        });
        return new TlsIdentity(own, accepted, [.. views]);
    }

    /// <summary>Puts TLS over a connection to a node.</summary>
    /// <param name="stream">The connection.</param>
    /// <param name="target">The node, whose address must be in its certificate.</param>
    /// <param name="seen">Told of the certificate that it shows, accepted or not.</param>
    /// <param name="token">Ends the waiting.</param>
    /// <exception cref="PeerRefusedException">One of the two does not accept the other.</exception>
    public Task<Stream> OverCallerAsync(
        Stream stream, MemberAddress target, Action<CertificateView> seen, CancellationToken token)
    {
        var verdict = new Verdict(_accepted.CustomTrustStore, target, seen);
        return OverAsync(stream, verdict, tls => tls.AuthenticateAsClientAsync(
            new SslClientAuthenticationOptions
            {
                TargetHost = target.Host,
                ClientCertificateContext = _own,
                CertificateChainPolicy = _accepted.Clone(),
            },
            token));
    }

    /// <summary>Puts TLS over a connection of a node that has called.</summary>
    /// <exception cref="PeerRefusedException">One of the two does not accept the other.</exception>
    public Task<Stream> OverCalledAsync(Stream stream, CancellationToken token)
    {
        var verdict = new Verdict(_accepted.CustomTrustStore, target: null, seen: null);
        return OverAsync(stream, verdict, tls => tls.AuthenticateAsServerAsync(
            new SslServerAuthenticationOptions
            {
                ServerCertificateContext = _own,
                ClientCertificateRequired = true,
                CertificateChainPolicy = _accepted.Clone(),
            },
            token));
    }

    private static async Task<Stream> OverAsync(
        Stream stream, Verdict verdict, Func<SslStream, Task> greet)
    {
        var below = new GreetingStream(stream);
        var tls = new SslStream(below, leaveInnerStreamOpen: false, verdict.IsAccepted);
        try
        {
            await greet(tls).ConfigureAwait(false);
            below.HasGreeted();
            return tls;
        }
        catch (AuthenticationException e)
        {
            await tls.DisposeAsync().ConfigureAwait(false);
            throw new PeerRefusedException(
                $"TLS: {verdict.Refusal ?? e.InnerException?.Message ?? e.Message}",
                isForVersion: false);
        }
        catch (Exception e) when (e is not OperationCanceledException)
        {
            // A peer that expects no TLS takes it for garbage, and closes. And whatever else a
            // library of cryptography throws is the end of this connection only.
            await tls.DisposeAsync().ConfigureAwait(false);
            throw new IOException(
                $"TLS: {e.Message} Is the port a member's pgraft.port, not PostgreSQL's? "
                    + "Is pgraft.tls_enabled on at both ends?",
                e);
        }
        catch
        {
            await tls.DisposeAsync().ConfigureAwait(false);
            throw;
        }
    }

    // The runtime asks a callback for yes or no; this keeps the reason for the log.
    private sealed class Verdict(
        X509Certificate2Collection authorities, MemberAddress? target,
        Action<CertificateView>? seen)
    {
        public string? Refusal { get; private set; }

        public bool IsAccepted(
            object sender, X509Certificate? shown, X509Chain? chain, SslPolicyErrors errors)
        {
            if (target is { } called && chain?.ChainElements.Count > 0)
            {
                seen?.Invoke(CertificateCheck.ViewOf(
                    CertificateKind.Peer, called.NodeId,
                    CertificateCheck.UpToAuthority(chain, authorities)));
            }

            Refusal = CertificateCheck.RefusalOf(chain, errors, authorities, target?.Host);
            return Refusal is null;
        }
    }
}
