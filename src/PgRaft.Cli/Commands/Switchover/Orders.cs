// pgraft switchover, failover, pause, resume and remove. Each is one SQL function, which decides
// whether it is safe, and returns when it has happened. An order is sent again only if it
// was refused.
// Threading: one thread. Failure: CommandException with the server's message.
using System.Text.Json.Nodes;
using PgRaft.Cli.Client;

namespace PgRaft.Cli.Commands;

internal sealed class Orders(ClusterAccess cluster, Output output)
{
    // Whether a refused switchover to node $1, or to any, is worth another try. Without a target it
    // is not if the primary has changed or is changing, because it would then change twice.
    private const string MayPass = """
        EXISTS (SELECT FROM pgraft.cluster c, pgraft.failover f
            WHERE c.role NOT IN ('witness', 'replica') AND coalesce(
                c.node_id = $1::integer,
                c.node_id <> f.primary_id AND f.primary_id = $2::integer AND f.phase = 'running'
                    AND f.successor_id IS NULL))
        """;

    private const string IsReady = """
        EXISTS (SELECT FROM pgraft.cluster
            WHERE coalesce(node_id = $1::integer, role = 'standby') AND note IS NULL)
        """;

    public ExitCode Switchover(string? target, TimeSpan? wait = null, TimeSpan? warm = null)
    {
        using var session = cluster.OpenForOrder();
        int? id = target is null ? null : session.FindNode(NameOf(target));
        int? PrimaryId() => (int?)session.Value("(SELECT primary_id FROM pgraft.failover)");
        int? before = PrimaryId();
        Warmth.Raise(cluster, id, warm ?? Warmth.LimitFor(wait), output);
        FreshLook.Take(cluster, id, FreshLook.UsualLimit, output);
        if (id is null && before is not null && PrimaryId() is { } present && present != before)
        {
            // A failover during those waits has made the change, and a second one could undo it.
            throw new CommandException(
                ExitCode.Refused, $"node {present} has replaced the primary meanwhile",
                "See \"pgraft status\", and run this again if you want another change.");
        }

        CommandException? refusal = null;
        Wait.WhileRefused(output, () => session.IsTrue(MayPass, id, before), () =>
        {
            // Clients are not held back again for an order that is bound to be refused.
            if (refusal is not null && !session.IsTrue(IsReady, id))
            {
                throw refusal;
            }

            var order = new SwitchoverOrder(cluster, session, output);
            using var change = id is not null && id == PrimaryId()
                ? null
                : PlannedChange.Begin(cluster, wait ?? PlannedChange.UsualLimit, output);
            try
            {
                TellPrimary(order.Give(id));
            }
            catch (CommandException e)
            {
                refusal = e;
                throw;
            }
        });
        return ExitCode.Done;
    }

    public ExitCode Failover(bool acceptsLoss, bool isConfirmed)
    {
        TellOfLeader();
        output.Confirm("Acknowledged commits may be lost. Continue?", isConfirmed || !acceptsLoss);
        using var first = cluster.OpenForOrder();
        using var standby = first.IsTrue("pg_is_in_recovery()") ? null : TryOpenStandby(first);
        return TellPrimary(SwitchoverOrder.PrimaryAfter(
            standby ?? first, "pgraft_failover($1::boolean)", acceptsLoss));
    }

    public ExitCode Pause(TimeSpan time)
    {
        var until = SetMaintenance(Duration.ToSql(time));
        return Done(
            "paused_until", until, $"Automatic failover is paused until {TextTable.Time(until)}.");
    }

    public ExitCode Resume() =>
        Done("paused_until", SetMaintenance(null), "Automatic failover is on.");

    public ExitCode Remove(string node, bool isConfirmed)
    {
        if (node.StartsWith("pooler_", StringComparison.Ordinal))
        {
            return RemovePooler(node, isConfirmed);
        }

        using var session = cluster.OpenForOrder();
        var removal = new RemovalOrder(session, output);
        int id = removal.Find(NameOf(node));
        using var turn = (OperationTable.NodeRemoval with { Name = $"remove {id}" })
            .Begin(cluster.Server, output);
        Removal.Rehearse(session, id, output);
        TellOfLeader();
        output.Confirm($"Remove node {id} from the cluster?", isConfirmed);
        turn.Attempt(() => removal.Run(id));
        return Done(
            "removed", id,
            $"Node {id} is removed. Take it out of connection strings. If its host still exists, "
                + "run \"pgraft remove --here\" there, which stops it and deletes its secrets.");
    }

    private ExitCode RemovePooler(string name, bool isConfirmed)
    {
        using var turn = (OperationTable.PoolerRemoval with { Name = $"remove {name}" })
            .Begin(cluster.Server, output);
        output.Confirm($"Remove {name} from the cluster?", isConfirmed);
        using var primary = cluster.OpenPrimary();
        primary.AllowWrites();
        turn.Attempt(() => primary.Value("pgraft.remove_pooler($1)", name));
        return Done(
            "removed", name,
            $"{name} is removed, and stops following the primary. Run \"pgraft remove --here\" on "
                + "its host, which stops it.");
    }

    // The leader judges an order only when it gets it, so a rehearsal shows what it would go by.
    private void TellOfLeader()
    {
        if (output.IsRehearsal)
        {
            using var session = cluster.Open();
            foreach (var row in session.Rows("""
                SELECT node_id,
                    concat_ws(', ', role, lag_bytes::text || ' bytes behind'::text, note) AS line
                FROM pgraft.cluster ORDER BY node_id
                """))
            {
                output.Step("State", $"node {row!["node_id"]}: {row["line"]}");
            }

            output.Step("Unknown", "whether the leader accepts the order; it decides only then");
        }
    }

    // A failover ends all sessions of the primary, and so the answer to an order given there.
    private Session? TryOpenStandby(Session primary)
    {
        try
        {
            int id = (int)primary.Value("current_setting('pgraft.node_id')::integer")!;
            Endpoint[] others =
                [.. cluster.SavedServers().Where(s => s.Key != id).Select(s => s.Value)];
            return cluster.Login is null || others is []
                ? null
                : new ClusterAccess(cluster.Server, output) { Contacts = others }.OpenForOrder();
        }
        catch (CommandException e) when (e.Code == ExitCode.Unavailable)
        {
            return null;
        }
    }

    // Accepts "node 2", because messages write it so. "node2" is left alone: it may be a host's
    // name.
    private static string NameOf(string node) =>
        node.Replace("node ", "", StringComparison.OrdinalIgnoreCase).Trim();

    private ExitCode TellPrimary(JsonNode? primary) =>
        Done("primary_id", primary, $"Node {primary} is the primary.");

    private JsonNode? SetMaintenance(string? interval)
    {
        using var session = cluster.OpenForOrder();
        return session.Value($"{session.Schema}.pgraft_maintenance($1::interval)", interval);
    }

    private ExitCode Done(string name, JsonNode? value, string text)
    {
        output.Result(new JsonObject { [name] = value }, text);
        return ExitCode.Done;
    }
}
