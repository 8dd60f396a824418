// What "pgraft history" prints.
using System.Text.Json.Nodes;
using PgRaft.Cli.Commands;

namespace PgRaft.Cli.Tests;

public sealed class HistoryTextTests
{
    private const string Changes = """
        [{"at": "2026-01-02T03:04:05Z", "kind": "switchover", "from_node": 1, "to_node": 2,
          "pause_seconds": 0.25, "ordered_by": "postgres on node 3", "cause": "as requested"},
         {"at": "2026-01-02T04:04:05Z", "kind": "failover", "from_node": 2, "to_node": 3,
          "cause": "the primary has restarted; it is not known when writes stopped"}]
        """;

    [Fact]
    public void A_narrow_terminal_gets_each_cause_below_its_row() => Assert.Equal(
        """
        TIME                     KIND        FROM  TO  NO WRITES
        2026-01-02 03:04:05 UTC  switchover  1     2   0.25 s
            as requested (ordered by postgres on node 3)
        2026-01-02 04:04:05 UTC  failover    2     3   unknown
            the primary has restarted; it is not known when writes
            stopped
        """,
        Views.HistoryText(JsonNode.Parse(Changes)!.AsArray(), width: 60));

    [Fact]
    public void A_pipe_gets_one_line_for_each_change() => Assert.Equal(
        3, Views.HistoryText(JsonNode.Parse(Changes)!.AsArray(), int.MaxValue).Split('\n').Length);
}
