// What a server without a majority can still tell of a primary elsewhere. A recovery beside that
// primary would make a second one.
// Threading: as the session. Failure: CommandException.
using Npgsql;

namespace PgRaft.Cli.Client;

internal static class LivingPrimary
{
    /// <summary>Returns the evidence as a clause, or null if there is none. It outlasts the primary
    /// by a few seconds.</summary>
    public static string? SeenFrom(Session server)
    {
        if (server.HasPoolers && server.Value(
            "(SELECT min(address) FROM pgraft.poolers WHERE state = 'serving')") is { } pooler)
        {
            return $"the pooler at {pooler} reaches a primary";
        }

        try
        {
            return (string?)server.Value("""
                (SELECT 'node ' || current_setting('pgraft.node_id') || ' hears that node '
                    || primary_id::text || ' takes writes' FROM pgraft.database WHERE takes_writes)
                """);
        }
        catch (CommandException e) when (e.SqlState is PostgresErrorCodes.CannotConnectNow
            or PostgresErrorCodes.ObjectNotInPrerequisiteState)
        {
            // No leader has answered this server since its start.
            return null;
        }
    }
}
