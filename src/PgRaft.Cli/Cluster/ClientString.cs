// pgraft uri: the hosts that an application is to try, in the words of its driver.
// Threading: one thread. Failure: CommandException.
using System.CommandLine;
using System.Text.Json.Nodes;
using PgRaft.Cli.Input;

namespace PgRaft.Cli.Cluster;

internal sealed class ClientString(ClusterAccess cluster, Output output)
{
    public static readonly Option<string> For = new("--for")
    {
        HelpName = "DRIVER",
        Description = $"{string.Join(", ", Drivers.All.Select(d => d.Name))}. Default: libpq.",
    };

    /// <param name="database">The application's.</param>
    /// <param name="prefersStandby">For reads.</param>
    /// <param name="driverName">Null = libpq.</param>
    public ExitCode Print(string database, bool prefersStandby, string? driverName)
    {
        var driver = Drivers.Find(driverName ?? "libpq");
        using var session = cluster.Open();
        string text =
            driver.StringOf(new(Servers(session, prefersStandby), database, prefersStandby));
        output.Result(
            new JsonObject
            {
                ["uri"] = text,
                ["driver"] = driver.Name,
                ["if_a_host_is_lost"] = driver.Cost,
            },
            text);

        // A script from before --for may take both streams for the string.
        if (driverName is not null || !Console.IsErrorRedirected)
        {
            output.Step("Driver", $"{driver.Name}. If a host is lost: {driver.Cost}");
        }

        return ExitCode.Done;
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
