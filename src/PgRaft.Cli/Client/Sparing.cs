// Whether the cluster can do without a server for a while. The leader alone decides that.
// Threading: one thread. Failure: CommandException.
using Npgsql;

namespace PgRaft.Cli.Client;

internal static class Sparing
{
    /// <summary>Waits a little for a cluster that is still settling after a change. The login also
    /// shows that the primary's rules admit this host.</summary>
    public static void Require(ClusterAccess cluster, int nodeId, Output output)
    {
        bool mayPass = true;
        Wait.WhileRefused(output, () => mayPass, () =>
        {
            using var primary = cluster.OpenPrimary();
            string? role = RoleOf(primary, nodeId);
            mayPass = role is not (null or "primary")
                && primary.IsTrue("(SELECT count(*) > 2 FROM pgraft.nodes)");
            if (WhyNeeded(primary, nodeId) is { } reason)
            {
                throw new CommandException(
                    ExitCode.Refused, $"node {nodeId} cannot be spared: {reason}",
                    role == "primary"
                        ? "Run \"pgraft switchover\" first."
                        : "See \"pgraft status\".");
            }
        });
    }

    /// <summary>Takes a node out of the cluster. The leader refuses while the others are not up to
    /// date, which passes.</summary>
    public static void Remove(Session session, int nodeId, Output output) => Wait.WhileRefused(
        output, () => RoleOf(session, nodeId) != "primary",
        () =>
        {
            NodeIds.Remember(session);
            session.Value($"{session.Schema}.pgraft_remove_node($1::integer)", nodeId);
        });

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
