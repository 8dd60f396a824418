// Orders a switchover, and learns its outcome even if the answer is lost.
//
// Why it is hard: the former primary ends the caller's session soon after the switchover, and on a
// busy host that can be before the answer is sent. The cluster's history then tells the outcome.
// Threading: one thread. Failure: CommandException; the order is never sent twice.
using System.Text.Json.Nodes;
using Npgsql;
using PgRaft.Cli.Client;

namespace PgRaft.Cli.Commands;

internal sealed class SwitchoverOrder(ClusterAccess cluster, Session session, Output output)
{
    // The present primary, if a switchover after epoch $1 has made it so and it is the wanted one.
    private const string Successor = """
        (SELECT max(h.to_node) FROM pgraft.failover_history h JOIN pgraft.failover f USING (epoch)
        WHERE h.kind = 'switchover' AND epoch > $1::bigint AND h.to_node = f.primary_id
            AND h.to_node <> h.from_node AND h.to_node = coalesce($2::integer, h.to_node))
        """;

    private readonly long? _epoch = (long?)session.Value("(SELECT epoch FROM pgraft.failover)");

    /// <summary>Calls a function that changes the primary, and returns the new one's id. Both are
    /// one statement, because the former primary ends the session after its answer.</summary>
    public static JsonNode? PrimaryAfter(Session session, string call, object? argument) =>
        session.Value(
            $"CASE WHEN {session.Schema}.{call} THEN (SELECT primary_id FROM pgraft.failover) END",
            argument);

    /// <summary>Returns the id of the new primary.</summary>
    /// <param name="target">Null leaves the choice to the leader.</param>
    public JsonNode? Give(int? target)
    {
        try
        {
            return PrimaryAfter(session, "pgraft_switchover($1::integer)", target);
        }
        catch (CommandException e) when (e.SqlState == PostgresErrorCodes.AdminShutdown)
        {
            if (TryReadBack(target) is { } successor)
            {
                return successor;
            }

            throw;
        }
    }

    private JsonNode? TryReadBack(int? target)
    {
        JsonNode? successor = null;
        try
        {
            Wait.For(output, Wait.Settling, () =>
            {
                using var other = cluster.Open();
                successor = other.Value(Successor, _epoch, target);
                return successor is null || other.ReadDatabase().WhyNoWrites is not null
                    ? "the session has ended, and no finished switchover is on record"
                    : null;
            });
            return successor;
        }
        catch (CommandException)
        {
            return null;
        }
    }
}
