// What a container does next about its membership. ContainerSimulationTests searches it for a
// sequence of events that begins a second cluster.
//
// Why it is hard: an empty volume looks the same on the first day as after a loss, and a host that
// is silent may have all the data. So silence proves nothing. A cluster begins only if there was
// one moment at which every host that may have data had none: each has said so in two rounds, and
// has neither restarted nor tried to join in between. All must also go by the same roster, because
// a host learns of a new one late, but at the latest when it has lost its volume.
// Threading: pure. Failure: none.
using System.Text.Json.Serialization;

namespace PgRaft.Cli.Services;

internal enum Contents
{
    Empty,

    /// <summary>The volume has a database that was not made a member.</summary>
    Unclaimed,

    /// <summary>An operation has begun, and has not finished.</summary>
    Unfinished,
    Member,
}

internal enum Deed
{
    /// <summary>The container waits, and its server does not run meanwhile.</summary>
    Wait,
    Serve,
    Begin,
    Join,

    /// <summary>Sets the data of a member that was removed aside, and joins.</summary>
    JoinAgain,

    /// <summary>Changes to the cluster's major version, and joins.</summary>
    Follow,
    Continue,
    Remove,
}

/// <summary>How far others can count on a container's vote (Departure.cs).</summary>
[JsonConverter(typeof(JsonStringEnumConverter<Standing>))]
internal enum Standing
{
    /// <summary>It is ready, or runs release 1.3, which does not tell.</summary>
    Serving,
    Unready,

    /// <summary>It was told to stop, and keeps running because its vote is needed.</summary>
    Holding,
    Leaving,
}

/// <summary>What a container says of itself.</summary>
/// <param name="Host">The name of the host that answers. A name server may still lead to another
/// container than the one that was meant.</param>
/// <param name="EmptySpell">A random text that stays the same only while the volume has been empty
/// without a break. It is null if the volume has data, or is getting some.</param>
/// <param name="Roster">The digest of the roster that the container uses.</param>
internal sealed record Statement(string Host, string? EmptySpell, string Roster)
{
    public Standing Standing { get; init; }

    /// <summary>The hosts that vote. Only a primary with a majority tells them.</summary>
    public string[]? Voters { get; init; }

    /// <summary>See <see cref="MajorChange.IsUnderWay"/>.</summary>
    public bool IsUpgrading { get; init; }
}

/// <summary>A member or a read replica, as the cluster lists it.</summary>
/// <param name="NodeId">Its node id, which may be used again after a removal.</param>
/// <param name="Host">Its host, or null if that is not known.</param>
/// <param name="IsSilent">Whether the leader does not hear it.</param>
/// <param name="IsReplica">Whether it is a read replica, which has no vote.</param>
internal sealed record Seat(int NodeId, string? Host, bool IsSilent, bool IsReplica = false);

/// <summary>What a server of a cluster has answered.</summary>
/// <param name="Host">The host of that server.</param>
/// <param name="Seats">The cluster's nodes, as a primary with a majority lists them, or null if
/// there is no such primary.</param>
internal sealed record Sight(string Host, Seat[]? Seats)
{
    /// <summary>Whether that cluster has the database of which this volume has a copy.</summary>
    public bool IsOwnDatabase { get; init; } = true;

    /// <summary>Whether another database is this volume's in another major version.</summary>
    public bool IsSuccessor { get; init; }
}

/// <summary>Everything that the decision is based on.</summary>
internal sealed record Facts(string Host, Roster Roster, Contents Contents)
{
    /// <summary>The member that the volume has.</summary>
    public Seat? Own { get; init; }

    public bool IsPrimary { get; init; }

    /// <summary>Where the volume has a database, although the data directory is empty.</summary>
    public string? Stray { get; init; }

    /// <summary>What a server of the cluster has answered, or null if none was asked or none has
    /// answered.</summary>
    public Sight? Cluster { get; init; }

    /// <summary>The answers of a round that had ended before <see cref="Latest"/> began.</summary>
    public IReadOnlyList<Statement> Earlier { get; init; } = [];

    public IReadOnlyList<Statement> Latest { get; init; } = [];

    /// <summary>The voters that are meant to leave, in the order of their hosts.</summary>
    public IEnumerable<Seat> Surplus => (Cluster?.Seats ?? [])
        .Where(seat => seat is { IsReplica: false, Host: { } host } && Roster.IsRetired(host))
        .OrderBy(seat => seat.Host, StringComparer.Ordinal);
}

/// <param name="Deed">What to do.</param>
/// <param name="Reason">A sentence for the log.</param>
/// <param name="NodeId">The node that <see cref="Deed.Remove"/> removes.</param>
internal sealed record Decision(Deed Deed, string? Reason = null, int NodeId = 0)
{
    public static Decision Of(Facts facts) => facts switch
    {
        { Contents: Contents.Unfinished } => new(Deed.Continue),
        { Contents: Contents.Member } => OfMember(facts),
        _ when facts.Roster.IsRetired(facts.Host) => Retired(facts),
        { Cluster.Seats: { } seats } => Enter(facts, seats, Deed.Join),
        { Cluster: { } cluster } => new(Deed.Wait, WhyNoPrimary(cluster)),
        { Stray: { } stray } => new(
            Deed.Wait,
            $"the volume has a database in \"{stray}\", so no empty one begins beside it. Move "
                + "its files into PGDATA of the first member, or delete them; see containers.md"),
        _ => WhyNotBegin(facts) is { } reason
            ? new(Deed.Wait, reason)
            : new(Deed.Begin, "no other host has any data, so a cluster begins here"),
    };

    private static Decision OfMember(Facts facts)
    {
        if (facts is not { Cluster: { Seats: { } seats } cluster, Own: { } own })
        {
            return new(Deed.Serve);
        }

        if (facts.Latest.FirstOrDefault(said => said.IsUpgrading) is { } upgrading)
        {
            return new(Deed.Serve, $"{upgrading.Host} is changing the major version");
        }

        if (cluster is { IsOwnDatabase: false, IsSuccessor: true })
        {
            return facts.Roster.IsRetired(facts.Host)
                ? Retired(facts)
                : new(Deed.Follow, "the cluster has another major version, and this one follows");
        }

        if (!cluster.IsOwnDatabase)
        {
            return new(
                Deed.Serve,
                $"{cluster.Host} has another database than this volume. Both are left as they "
                    + "are: delete the volumes of the one that you do not want");
        }

        if (!seats.Any(seat => seat.NodeId == own.NodeId
            && (seat.Host is null || seat.Host == own.Host || seat.Host == facts.Host)))
        {
            return facts.Roster.IsRetired(facts.Host)
                ? Retired(facts)
                : Enter(facts, seats, Deed.JoinAgain);
        }

        // A node that runs and was not told to stop stays, because it may have a newer roster than
        // this host.
        return facts.IsPrimary && (FindSilent(facts, seats) ?? FindHolding(facts)) is { } gone
            ? new(Deed.Remove, $"node {gone.NodeId} at {gone.Host} has to leave", gone.NodeId)
            : new(Deed.Serve);
    }

    private static Seat? FindSilent(Facts facts, Seat[] seats) =>
        seats.LastOrDefault(seat => seat is { IsSilent: true, Host: { } }
            && (facts.Roster.IsRetired(seat.Host) || IsReplaced(seat, seats)));

    // A voter that is on its way out has counted on those that hold, so it is removed before them.
    private static Seat? FindHolding(Facts facts) => facts.Surplus.All(seat => facts.Latest.Any(
        said => said.Host == seat.Host && said.Standing == Standing.Holding))
        ? facts.Surplus.FirstOrDefault()
        : null;

    // A read replica that has lost its volume joins as a new node, and its old node stays listed.
    // Only the primary knows the old node's host, so the primary removes it.
    private static bool IsReplaced(Seat seat, Seat[] seats) =>
        seat.IsReplica && seats.Any(other => other.Host == seat.Host && !other.IsSilent);

    private static Decision Retired(Facts facts) =>
        new(Deed.Wait, $"{facts.Host} is not among the hosts that the cluster is meant to have");

    private static Decision Enter(Facts facts, Seat[] seats, Deed join) =>
        seats.FirstOrDefault(seat => seat.Host == facts.Host && !seat.IsReplica) switch
        {
            null => new(
                join, join == Deed.Join ? null : "this member was removed, and joins again"),
            { IsSilent: true, NodeId: var id } =>
                new(Deed.Remove, $"node {id} was this host, and its volume is lost", id),
            { NodeId: var id } =>
                new(Deed.Wait, $"the cluster still hears node {id} at this host's address"),
        };

    private static string WhyNoPrimary(Sight cluster) =>
        $"{cluster.Host} has the cluster's data, but no primary answers; see \"pgraft status\". If "
        + "the volumes of most members are lost, run \"pgraft recover\" there";

    private static string? WhyNotBegin(Facts facts)
    {
        string first = facts.Roster.Members[0].Host;
        return first != facts.Host
            ? $"no member admits this host yet. If the cluster is new, {first} begins it"
            : facts.Roster.Holders.Where(host => host != first)
                .Select(host => WhyNotProven(facts, host)).OfType<string>().FirstOrDefault();
    }

    private static string? WhyNotProven(Facts facts, string host) =>
        facts.Latest.FirstOrDefault(statement => statement.Host == host) switch
        {
            null => $"{host} does not answer, and may have data. A cluster begins only when "
                + "every host says that it has none",
            { EmptySpell: null } => $"{host} has data, but admits this host to no cluster yet",
            var said when said.Roster != facts.Roster.Digest =>
                $"{host} has another list of hosts than this one",
            var said when !facts.Earlier.Contains(said) => "the other hosts are asked once more",
            _ => null,
        };
}
