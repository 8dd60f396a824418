// pgraft uri: the hosts that an application is to try, in the words of its driver.
// Threading: one thread. Failure: CommandException.
using System.CommandLine;
using System.Text.Json.Nodes;
using PgRaft.Cli.Input;
using PgRaft.Cli.Pooler;

namespace PgRaft.Cli.Cluster;

internal sealed class ClientString(ClusterAccess cluster, Output output)
{
    public static readonly Option<string> For = new("--for")
    {
        HelpName = "DRIVER",
        Description = $"{string.Join(", ", Drivers.All.Select(d => d.Name))}. Default: libpq.",
    };

    public static readonly Option<bool> Direct = new("--direct")
    {
        Description = "Name the servers also if there are poolers, such as for a superuser.",
    };

    /// <param name="database">The application's.</param>
    /// <param name="prefersStandby">For reads.</param>
    /// <param name="driverName">Null = libpq.</param>
    /// <param name="isDirect">Past the poolers.</param>
    public ExitCode Print(string database, bool prefersStandby, string? driverName, bool isDirect)
    {
        var driver = Drivers.Find(driverName ?? "libpq");
        using var session = cluster.Open();
        var to = (isDirect ? null : ThroughPoolers(session, database, prefersStandby))
            ?? new(Servers(session, prefersStandby), database, prefersStandby);
        string text = driver.StringOf(to);
        string cost = to.IsPooled
            ? "The pooler notices a lost server. If a pooler's own host is lost: "
                + (to.Hosts.Length == 1 ? "All its clients fail." : driver.Cost)
            : driver.Cost;
        output.Result(
            new JsonObject
            {
                ["uri"] = text,
                ["driver"] = driver.Name,
                ["pooled"] = to.IsPooled,
                ["if_a_host_is_lost"] = cost,
            },
            text);

        // A script from before --for may take both streams for the string.
        if (driverName is not null || !Console.IsErrorRedirected)
        {
            output.Step("Driver", $"{driver.Name}. If a host is lost: {cost}");
        }

        return ExitCode.Done;
    }

    // Null = there are none. One that is down may come back, but is not tried first.
    private static Destination? ThroughPoolers(
        Session session, string database, bool prefersStandby)
    {
        var poolers = !session.HasPoolers ? [] : session.Rows("""
            SELECT address, pool_mode FROM pgraft.poolers
            ORDER BY state IN ('silent', 'not connected'), address
            """);
        return poolers is [] ? null : new(
            [.. poolers.Select(pooler => Endpoint.Parse((string)pooler!["address"]!))],
            prefersStandby ? database + PoolerLogins.StandbySuffix : database, prefersStandby)
        {
            IsPooled = true,
            PoolsTransactions = poolers.All(p => (string?)p!["pool_mode"] == "transaction"),
        };
    }

    // Readers try the replicas first, and none that is delayed or in trouble.
    private Endpoint[] Servers(Session session, bool prefersStandby) =>
    [
        .. from member in cluster.Members(session)
           let role = (string?)member["role"]
           where role != "witness"
               && (role != "replica" || (prefersStandby && member["note"] is null))
           orderby role != "replica"
           select Endpoint.OfMember((string?)member["address"]) ?? throw new CommandException(
               ExitCode.Unavailable, $"the address of node {member["node_id"]} is not known",
               "Start or remove it: clients would not find it if it became the primary."),
    ];
}
