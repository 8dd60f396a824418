// While a restore replaces this host's server, the members can only say that the primary is gone,
// or that one is being appointed. The host's journal knows the true reason.
// Threading: stateless. Failure: none; without a journal the members' reason stays.
using System.Text.Json.Nodes;
using PgRaft.Cli.Client;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;
using PgRaft.Core.Failover;

namespace PgRaft.Cli.Commands;

internal static class RestoreReason
{
    /// <param name="database">A row of pgraft.database, whose reason may be replaced.</param>
    /// <param name="server">The server on this host.</param>
    public static void Apply(JsonObject database, LocalServer server)
    {
        try
        {
            // In its first two stages a restore has not touched the cluster.
            if (SummaryRow.Of(database).TakesWrites != true && Journal.Read(server)?.Progress is
                {
                    Verb: Restore.Verb, IsDone: false,
                    Stage: not (Progress.Preparing or Restore.Replaying),
                })
            {
                database["reason"] = "\"pgraft restore\" has not finished on this host";
                database["reason_code"] = ReasonCodes.Restoring;
            }
        }
        catch (Exception e) when (e is CommandException or IOException)
        {
            // The status reports elsewhere that the journal cannot be read.
        }
    }
}
