// The operations on all hosts, as the status shows them.
// Threading: one thread. Failure: CommandException.
using System.Text.Json.Nodes;
using PgRaft.Cli.Client;
using PgRaft.Cli.Steps;

namespace PgRaft.Cli.Commands;

internal static class RunningOperations
{
    // The record of an interrupted operation stays until the next one begins.
    private static readonly TimeSpan ShownFor = TimeSpan.FromDays(1);

    /// <summary>Returns null if the cluster has no records yet, or the role may not read
    /// them.</summary>
    public static JsonArray? Read(Session session) =>
        !session.MayCall("pgraft.get_records") || Records.Of(session) is not { } records ? null :
        [
            .. from record in records.List(Holder.Prefix)
               let holder = Holder.Of(record)
               let heard = DateTimeOffset.FromUnixTimeMilliseconds(record.ChangedMs)
               let age = DateTimeOffset.UtcNow - heard
               let isGone = holder.IsGone((long)age.TotalMilliseconds, null)
               where age < ShownFor && !(isGone && holder.IsRehearsal)
               orderby holder.Ticket
               select (JsonNode)new JsonObject
               {
                   ["command"] = holder.Command,
                   ["node_id"] = holder.NodeId,
                   ["host"] = holder.Host,
                   ["state"] = isGone ? "silent" : holder.IsRunning ? "running" : "waiting",
                   ["heard_at"] = heard,
               },
        ];

    public static string[] LinesOf(JsonNode? operations) =>
        operations is not JsonArray { Count: > 0 } rows ? [] :
        [
            "",
            TextTable.Of(
                rows, ("OPERATION", o => o["command"]), ("NODE", o => o["node_id"]),
                ("HOST", o => o["host"]), ("STATE", StateOf)),
        ];

    private static string StateOf(JsonNode operation) => (string?)operation["state"] == "silent"
        ? $"silent since {TextTable.Time(operation["heard_at"])}; "
            + "if its work is not done, run it again on its host"
        : $"{operation["state"]}";
}
