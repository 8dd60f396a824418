// What is to be said of the certificates that connections between members depend on. Without TLS
// there are none.
// Threading: pure. Failure: none.
using System.Globalization;

using PgRaft.Consensus;

namespace PgRaft.Server.Requests;

internal static class CertificateFindings
{
    private const string Renew =
        "Replace its file on this member with a new one and reload; see security.md.";

    /// <summary>One row for each certificate, with its expiry.</summary>
    public static IEnumerable<Finding> Of(NodeFacts facts, DateTimeOffset now) => facts.Certificates
        .Where(c => c.Kind != CertificateKind.Peer
            || facts.Peers.Any(p => p.Address.NodeId == c.NodeId))
        .Select(c => Of(c, now));

    private static Finding Of(CertificateView certificate, DateTimeOffset now)
    {
        var row = new Finding(NameOf(certificate), Text(certificate.ValidUntil));
        if (certificate.Trouble is { } trouble)
        {
            return row with
            {
                Severity = "warning",
                Code = "certificate_refused",
                Text = $"other members will not accept it: {trouble}",
                Advice = "Correct pgraft.tls_cert_file or pgraft.tls_ca_file and reload.",
            };
        }

        if (certificate.ValidFrom > now && certificate.Kind != CertificateKind.Peer)
        {
            return row with
            {
                Severity = "warning",
                Code = "certificate_not_valid_yet",
                Text = $"it is valid only from {Text(certificate.ValidFrom)}",
                Advice = "Correct this machine's clock, or wait.",
            };
        }

        return !certificate.ExpiresSoon(now) ? row
            : certificate.Kind == CertificateKind.Peer ? OfPeer(row)
            : OfOwn(row, certificate.ValidUntil <= now);
    }

    private static Finding OfOwn(Finding row, bool hasExpired) => row with
    {
        Severity = hasExpired ? "critical" : "warning",
        Code = "certificate_expires",
        Text = hasExpired
            ? "it has expired: no new connection between this member and others is accepted"
            : "it expires soon; after that no new connection between this member and others is "
                + "accepted",
        Advice = Renew,
    };

    // Connections last for months, and a new certificate is presented on new ones only.
    private static Finding OfPeer(Finding row) => row with
    {
        Severity = "notice",
        Code = "peer_certificate_expires",
        Text = "the certificate that it presented at the last connection expires soon, or has "
            + "expired",
        Advice = "See settings_check on that member: it may have been renewed since.",
    };

    private static string Text(DateTimeOffset time) => time.UtcDateTime.ToString(
        "yyyy-MM-dd HH:mm 'UTC'", CultureInfo.InvariantCulture);

    private static string NameOf(CertificateView certificate) => certificate.Kind switch
    {
        CertificateKind.Own => "certificate",
        CertificateKind.Authority => "authority of the certificate",
        _ => string.Create(
            CultureInfo.InvariantCulture, $"certificate of node {certificate.NodeId}"),
    };
}
