// Whether the cluster can do without a server for a while. The leader alone decides that.
// Threading: one thread. Failure: CommandException.
using Npgsql;

namespace PgRaft.Cli.Client;

internal static class Sparing
{
    public static void Require(Session session, int nodeId)
    {
        if (WhyNeeded(session, nodeId) is { } reason)
        {
            throw new CommandException(
                ExitCode.Refused, $"node {nodeId} cannot be spared: {reason}",
                RoleOf(session, nodeId) == "primary"
                    ? "Run \"pgraft switchover\" first."
                    : "See \"pgraft status\".");
        }
    }

    /// <summary>Returns the reason as a clause, or null if the server can be stopped now.</summary>
    public static string? WhyNeeded(Session session, int nodeId)
    {
        string role = RoleOf(session, nodeId) ?? throw new CommandException(
            ExitCode.Refused, $"node {nodeId} was removed",
            "Stop it, and run \"pgraft join --replace\".");
        try
        {
            return (string?)session.Value("pgraft.why_needed($1::integer)", nodeId);
        }
        catch (CommandException e) when (e.SqlState is PostgresErrorCodes.UndefinedFunction
            or PostgresErrorCodes.FeatureNotSupported
            or PostgresErrorCodes.ObjectNotInPrerequisiteState)
        {
            // The cluster loses nothing if a server is stopped that is down already, or that has no
            // vote.
            return role is "unknown" or "replica" ? null : throw new CommandException(
                ExitCode.Refused, $"the cluster cannot tell whether it can spare node {nodeId}",
                "Finish the upgrade to pgraft 1.3, with ALTER EXTENSION pgraft UPDATE. Or, if the "
                    + "others are healthy, stop this server yourself first.",
                e.Message);
        }
    }

    public static string? RoleOf(Session session, int nodeId) => (string?)session.Value(
        "(SELECT role FROM pgraft.cluster WHERE node_id = $1::integer)", nodeId);
}
