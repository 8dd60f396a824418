// What "pgraft status" and "pgraft check" conclude from the poolers' states.
//
// The leader hears only poolers that run. One that is dead says nothing, and only the catalog knows
// that it should. So the program adds that case: the cluster is then not known to be reached.
// Threading: one thread. Failure: CommandException if the asked session is lost.
using System.Text.Json.Nodes;
using PgRaft.Cli.Client;
using PgRaft.Core.Failover;

namespace PgRaft.Cli.Commands;

internal static class PoolerReport
{
    // A pooler needs a moment to connect to a server that has just started, or to follow a change.
    private const int SettlingMs = 3000;

    private const string IsForReads = """
        EXISTS (SELECT FROM pg_stat_activity
            WHERE usename::text = 'pgraft_'::text || $1 AND strpos(application_name, $2) > 0)
        """;

    private static readonly TimeSpan Rest = TimeSpan.FromMilliseconds(200);

    /// <summary>Keeps a row of pgraft.database from being healthy while no pooler works.</summary>
    public static void Qualify(JsonObject database, ClusterAccess cluster, Session asked)
    {
        string? Why(PoolerRow[] rows) => WhyNoneWorks(ForWrites(rows, asked));

        if (SummaryRow.Of(database)
                is { State: "healthy" or "degraded", ReasonCode: not ReasonCodes.NoPooler } before
            && Why(Read(cluster, asked, rows => Why(rows) is null)) is { } why)
        {
            (database["state"], database["reason"]) = ("degraded", $"{before.Reason}; {why}");
            database["reason_code"] =
                before.State == "healthy" ? ReasonCodes.NoPooler : before.ReasonCode;
        }
    }

    public static string? WhyNoneWorks(PoolerRow[] poolers) =>
        poolers is [] || poolers.Any(pooler => PoolerStates.Works(pooler.State)) ? null
        : poolers.All(pooler => PoolerStates.IsUnknown(pooler.State))
            ? "no pooler reports, so it is unknown whether applications reach the primary"
            : "no pooler is serving its clients";

    public static IEnumerable<JsonNode> FindingsOf(ClusterAccess cluster, Session asked)
    {
        int id = (int)asked.Value("current_setting('pgraft.node_id')::integer")!;
        var poolers = Read(cluster, asked, rows => rows.All(p => PoolerStates.IsWell(p.State)));
        bool hasAnother = WhyNoneWorks(ForWrites(poolers, asked)) is null;
        return poolers.Where(p => !PoolerStates.IsWell(p.State)).Select(pooler => FindingRow.Of(
            id,
            PoolerStates.IsUnknown(pooler.State) ? "unknown"
                : hasAnother ? "warning"
                : "critical",
            "pooler", $"{pooler.Name} at {pooler.Address} has the state \"{pooler.State}\"",
            "\"pgraft status\" on its host gives the reason. If that host is gone permanently, run "
                + $"\"pgraft remove {pooler.Name}\".",
            code: "pooler_state"));
    }

    public static PoolerRow[] ForWrites(PoolerRow[] poolers, Session asked) => Array.FindAll(
        poolers, pooler => !asked.IsTrue(IsForReads, pooler.Name, PoolerStates.ForReads));

    // A pooler may reach only one of the two servers, so the primary is asked too.
    private static PoolerRow[] Read(
        ClusterAccess cluster, Session asked, Func<PoolerRow[], bool> isGood)
    {
        long giveUpMs = Environment.TickCount64 + SettlingMs;
        var rows = asked.ReadPoolers();
        try
        {
            using var primary =
                isGood(rows) || cluster.Login is null ? null
                : cluster.OpenPrimaryOrGiveUp(Session.Brief);
            for (bool hasTime = true; hasTime && !isGood(rows);)
            {
                Wait.Pause(Rest);
                hasTime = Environment.TickCount64 < giveUpMs;
                rows =
                [
                    .. (primary?.ReadPoolers() ?? []).Concat(asked.ReadPoolers())
                        .OrderBy(p => PoolerStates.IsUnknown(p.State)).DistinctBy(p => p.Name),
                ];
            }
        }
        catch (CommandException)
        {
            // Without a primary, the word of the asked server stands.
        }

        return rows;
    }
}
