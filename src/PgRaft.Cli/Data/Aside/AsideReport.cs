// Tells the cluster how much old data this host keeps, so that the status of any host shows it
// without measuring anything. The record names its generation, because a restore brings back the
// records of other times and hosts. Nothing is ever deleted on a record's word.
// Threading: one thread. Failure: CommandException or IOException.
using System.Text.Json.Nodes;
using PgRaft.Cli.Client;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Data;

internal static class AsideReport
{
    public const string Job = "old-data";

    private const string Prefix = "old-data/";

    /// <summary>What several of them link to counts for the last.</summary>
    public static (AsideData Old, long Bytes, string[] Elsewhere)[] Measure(LocalServer server)
    {
        var all = AsideData.On(server);
        var used = all.Any(old => old.Parts().Count() > 1) ? AsideData.InUse(server) : [];
        return
        [
            .. from each in all.Index()
               let elsewhere = each.Item.Elsewhere(
                   [.. used, .. all[(each.Index + 1)..].SelectMany(later => later.Parts())])
               select (each.Item, elsewhere.Append(each.Item.Path).Sum(Disk.SizeOf), elsewhere),
        ];
    }

    /// <summary>The record is written only if it has changed.</summary>
    public static void Publish(LocalServer server)
    {
        if (Journal.Read(server)?.Membership.Member is not { } member)
        {
            return;
        }

        string lines = string.Concat(Measure(server).GroupBy(each => each.Old.Kind)
            .Select(kind => $"{kind.Key} {kind.Count()} {kind.Sum(each => each.Bytes)}\n"));
        string name = $"{Prefix}{member.NodeId}";
        using var local = HostLogin.Open(server);
        if (GenerationId.Ask(local) is not { } generation || Records.Of(local) is not { } known)
        {
            return;
        }

        string? text = lines == "" ? null : $"{generation}\n{lines}";
        if (known.Find(name)?.Value == text)
        {
            return;
        }

        // A read replica cannot change records through its own server.
        var cluster = new ClusterAccess(server, new(isJson: false));
        using var primary = cluster.OpenPrimaryOrGiveUp(Session.Patient);
        var records = Records.Of(primary);
        var before = records?.List(Prefix) ?? [];
        string[] present = [.. cluster.Members(primary).Select(m => $"{Prefix}{m.NodeId}")];
        foreach (var gone in before.Where(
            record => record.Name == name ? text is null : !present.Contains(record.Name)))
        {
            records!.Delete(gone.Name, gone.Revision);
        }

        _ = text is null ? null : records?.Set(name, expected: null, text);
    }

    /// <summary>A command calls this, so that the status is right at once.</summary>
    public static void TryPublish(LocalServer server)
    {
        try
        {
            Publish(server);
        }
        catch (Exception e) when (e is CommandException or IOException)
        {
            // The background job tries again, and reports a failure that lasts.
        }
    }

    /// <summary>Returns null if the cluster has no records yet, or the role may not read
    /// them.</summary>
    /// <param name="session">A session on any server.</param>
    /// <param name="status">It has the generation and the members already.</param>
    public static JsonArray? Read(Session session, JsonObject status) =>
        !session.MayCall("pgraft.get_records") || Records.Of(session) is not { } records ? null :
        [
            .. from record in records.List(Prefix)
               from member in status["members"]!.AsArray()
               where record.Name == $"{Prefix}{member!["node_id"]}"
               from row in RowsOf(record.Value, (string?)status["generation"], member!)
               select row,
        ];

    public static IEnumerable<JsonNode> RowsOf(string record, string? generation, JsonNode member)
    {
        string[] lines = record.Split('\n');
        foreach (string line in lines[0] == generation ? lines : [])
        {
            if (line.Split(' ') is [var kind, var number, var size, ..]
                && int.TryParse(number, out int count) && long.TryParse(size, out long bytes))
            {
                yield return new JsonObject
                {
                    ["node_id"] = (int?)member["node_id"],
                    ["address"] = (string?)(member["address"] ?? member["host"]),
                    ["kind"] = kind,
                    ["count"] = count,
                    ["bytes"] = bytes,
                };
            }
        }
    }

    public static string[] LinesOf(JsonNode? old) => old is not JsonArray { Count: > 0 } rows ? [] :
    [
        "",
        TextTable.Of(
            rows, ("OLD DATA", row => row["kind"]), ("NODE", row => row["node_id"]),
            ("ADDRESS", row => row["address"]), ("DIRECTORIES", row => row["count"]),
            ("SIZE", row => TextTable.Size((long)row["bytes"]!))),
        "On those hosts, \"pgraft old-data\" lists it, and \"pgraft old-data delete\" deletes it.",
    ];
}
