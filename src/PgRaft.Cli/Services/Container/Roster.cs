// Which hosts are meant to be in the cluster, and which are meant to be out of it.
// Threading: immutable. Failure: none.
using System.IO.Enumeration;

namespace PgRaft.Cli.Services;

/// <param name="Members">The servers that vote. Only the first begins a cluster.</param>
/// <param name="Others">The hosts of witnesses and read replicas.</param>
/// <param name="Poolers">The hosts of poolers.</param>
/// <param name="Former">Hosts that are to leave, unless another list has them. A star in a name
/// matches any text.</param>
internal sealed record Roster(
    Endpoint[] Members, string[] Others, string[] Poolers, string[] Former)
{
    /// <summary>The hosts whose volumes may have something of a cluster.</summary>
    public string[] Holders => field ??=
    [
        .. Members.Select(member => member.Host).Concat(Others)
            .Concat(Former.Where(host => !host.Contains('*'))).Distinct(),
    ];

    /// <summary>Two hosts with the same digest ask the same hosts, and expect the same one to
    /// begin.</summary>
    public string Digest => field ??= Wishes.DigestOf(string.Join(' ', Holders));

    public bool IsRetired(string host) =>
        !Members.Any(member => member.Host == host) && !Others.Contains(host)
        && !Poolers.Contains(host)
        && Former.Any(pattern => FileSystemName.MatchesSimpleExpression(pattern, host));
}
