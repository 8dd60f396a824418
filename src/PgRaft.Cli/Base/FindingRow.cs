// A finding that the program makes itself, in the same form as the findings that "pgraft check"
// reads from a server.
// Threading: any. Failure: none.
using System.Text.Json.Nodes;

namespace PgRaft.Cli.Base;

internal static class FindingRow
{
    public static JsonObject Of(
        int? nodeId, string severity, string name, string text, string advice,
        string? code = null) => new()
        {
            ["node_id"] = nodeId,
            ["severity"] = severity,
            ["name"] = name,
            ["finding"] = text,
            ["advice"] = advice,
            ["code"] = code ?? name.Replace(' ', '_'),
        };
}
