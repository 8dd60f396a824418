// Which cluster a backup is of. pgBackRest stores this as annotations, so a restore knows it before
// it has fetched a file.
// Threading: immutable. Failure: CommandException.
using System.Text.Json.Nodes;
using PgRaft.Cli.Client;

namespace PgRaft.Cli.Data;

/// <param name="Cluster">The cluster's name.</param>
/// <param name="NodeId">The node id of the primary that made the backup.</param>
/// <param name="Members">The address and the Raft port of each member.</param>
internal sealed record Origin(string Cluster, int NodeId, Endpoint[] Members)
{
    /// <summary>The generation that has made the backup, or null if release 1.3 has.</summary>
    public GenerationId? Generation { get; init; }

    public string[] Arguments =>
    [
        $"--annotation=pgraft-cluster={Cluster}", $"--annotation=pgraft-node={NodeId}",
        $"--annotation=pgraft-members={string.Join(',', Members.AsEnumerable())}",
        .. Generation is null ? [] : (string[])[$"--annotation=pgraft-generation={Generation}"],
    ];

    public static Origin Ask(Session primary) => new(
        (string)primary.Value("current_setting('pgraft.cluster_id')")!,
        (int)primary.Value("current_setting('pgraft.node_id')::integer")!,
        [
            .. primary.Rows("SELECT address, port FROM pgraft.nodes")
                .Select(row => new Endpoint((string)row!["address"]!, (int)row["port"]!)),
        ])
    {
        Generation = GenerationId.Ask(primary),
    };

    /// <summary>Null if pgraft has not made the backup.</summary>
    public static Origin? Of(JsonNode? annotations) =>
        (string?)annotations?["pgraft-cluster"] is { } cluster
        && int.TryParse((string?)annotations["pgraft-node"], out int id)
        && (string?)annotations["pgraft-members"] is { } members
            ? new(cluster, id, [.. members.Split(',').Select(Endpoint.Parse)])
            {
                Generation = GenerationId.Parse((string?)annotations["pgraft-generation"]),
            }
            : null;
}
