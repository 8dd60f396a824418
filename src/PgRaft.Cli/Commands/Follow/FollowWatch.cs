// Waits for the hosts that follow, shows what each does, and prints the command's result.
//
// A host has followed only if it says so, and the cluster lists it. A host that is silent may be
// down or may be working, so its outcome is unknown. The hosts do not depend on this wait.
// Threading: one thread. Failure: none of a host's; it goes into the result and the exit code.
using System.Text.Json.Nodes;
using PgRaft.Cli.Client;
using PgRaft.Cli.Member;
using PgRaft.Core.Failover;

namespace PgRaft.Cli.Commands;

internal sealed record FollowOutcome(
    int? NodeId, string Role, string? Address, FollowState State, string Text)
{
    public string Name => NodeId is null ? $"the pooler at {Address}" : $"node {NodeId}";
}

internal sealed class FollowWatch(FollowPlan plan, ClusterAccess cluster, Output output)
{
    // A host that reports has limits on its own waits, but a step such as the flush of a large copy
    // shows no progress. So it gets this many times the limit for silence.
    private const int QuietSteps = 30;
    private const int NameColumns = 11;

    private readonly Dictionary<string, (string Value, long SinceMs)> _seen = [];

    private long LimitMs => plan.Order.StallSeconds * 1000;

    public static Endpoint? AddressOf(NodeRow node) =>
        node.Role == "witness" ? Endpoint.OfMember($"{node.Host}:{node.RaftPort}") : node.Server;

    /// <param name="result">The result of this host's own work.</param>
    /// <param name="print">Prints it with a command for the hosts that have not followed, if there
    /// is such a command.</param>
    public ExitCode Run(JsonObject result, Func<JsonObject, ExitCode>? print)
    {
        var outcomes = AwaitAll();
        result["hosts"] = new JsonArray([.. outcomes.Select(JsonOf)]);
        var rest = outcomes.Where(outcome => outcome.State != FollowState.Followed).ToArray();
        foreach (var outcome in rest)
        {
            output.Step("Warning", $"{outcome.Name}: {WordOf(outcome.State)}: {outcome.Text}");
        }

        bool mayWork = rest.Any(outcome => outcome is { State: FollowState.Unknown, NodeId: > 0 });
        Try(() => ClearUp(endsToken: !mayWork));
        if (rest is [])
        {
            output.Result(result, "All hosts have followed.");
            return ExitCode.Done;
        }

        string text = $"Not known to have followed: {string.Join(", ", rest.Select(o => o.Name))}.";
        output.Step(
            "Next",
            "this host is done, and only those above need a command; see all-hosts.md. A "
                + $"server's log of it is DIR.pgraft/{MemberFiles.FollowLog}");
        if (plan.Order.Kind == FollowTable.Restoring.Name && rest.Any(o => o.Role == "replica"))
        {
            output.Step("Next", "on a read replica, add --replica, and its --delay if it has one");
        }

        if (print is null || !Try(() => print(result)))
        {
            output.Result(result, text);
        }

        // A script must not take this for a restore that has to be repeated.
        return print is null ? ExitCode.Unfinished : ExitCode.Degraded;
    }

    public FollowOutcome Judge(FollowHost host, ClusterRecord? record, NodeRow[] nodes, long nowMs)
    {
        var report = FollowJson.Read<FollowReport>(record?.Value) is { } read
            && read.OrderId == plan.Order.Id ? read : null;
        bool isListed = nodes.Any(node =>
            node.NodeId == host.NodeId || (AddressOf(node) is { } at && at == host.Address));
        long silentMs = AgeMs($"heard {host.NodeId}", $"{record?.Revision}", nowMs);
        long quietMs = AgeMs($"told {host.NodeId}", $"{report?.Text}", nowMs);
        var (state, text) = report switch
        {
            { State: FollowState.Followed } when isListed => (FollowState.Followed, ""),
            { State: FollowState.Failed } => (FollowState.Failed, report.Text),
            null when host.Problem is { } problem => (FollowState.Unreachable, problem),
            _ => (
                silentMs > LimitMs || quietMs > QuietSteps * LimitMs
                    ? FollowState.Unknown
                    : FollowState.Working,
                report?.State == FollowState.Followed
                    ? "the cluster does not list it"
                    : report?.Text ?? "it has not reported"),
        };
        return new(host.NodeId, host.Role, host.Address?.ToString(), state, text);
    }

    private static string WordOf(FollowState state) => $"{state}".ToLowerInvariant();

    private static JsonObject JsonOf(FollowOutcome outcome) => new()
    {
        ["node_id"] = outcome.NodeId,
        ["role"] = outcome.Role,
        ["address"] = outcome.Address,
        ["outcome"] = WordOf(outcome.State),
        ["reason"] = outcome.Text == "" ? null : outcome.Text,
    };

    private FollowOutcome Judge(FollowPooler pooler, PoolerRow[] poolers, long nowMs)
    {
        string? now = poolers.FirstOrDefault(row => row.Name == pooler.Name)?.State;
        var state = now is PoolerStates.Serving or PoolerStates.NoTls ? FollowState.Followed
            : PoolerStates.IsUnknown(pooler.State) ? FollowState.Unreachable
            : AgeMs(pooler.Name, "", nowMs) <= LimitMs ? FollowState.Working
            : now is null || PoolerStates.IsUnknown(now) ? FollowState.Unknown
            : FollowState.Failed;
        return new(
            null, "pooler", pooler.Address, state,
            state == FollowState.Followed ? "" : now ?? "the cluster does not list it");
    }

    private long AgeMs(string key, string value, long nowMs)
    {
        if (!_seen.TryGetValue(key, out var last) || last.Value != value)
        {
            _seen[key] = last = (value, nowMs);
        }

        return nowMs - last.SinceMs;
    }

    private FollowOutcome[] AwaitAll()
    {
        (ClusterRecord[] Reports, NodeRow[] Nodes, PoolerRow[] Poolers) last = ([], [], []);
        var told = new HashSet<string>();
        for (Session? primary = null; ; Wait.Pause(TimeSpan.FromMilliseconds(500)))
        {
            string? problem = null;
            try
            {
                primary ??= cluster.OpenPrimaryOrGiveUp(Session.Patient);
                last = (
                    Records.Of(primary)?.List(FollowOrder.Prefix) ?? [], primary.ReadNodes(),
                    primary.ReadPoolers());
            }
            catch (CommandException e)
            {
                primary?.Dispose();
                (primary, problem) = (null, e.Message);
            }

            long nowMs = Environment.TickCount64;
            FollowOutcome[] all =
            [
                .. plan.Hosts.Select(host => Judge(
                    host,
                    Array.Find(last.Reports, r => r.Name == $"{FollowOrder.Prefix}{host.NodeId}"),
                    last.Nodes, nowMs)),
                .. plan.Poolers.Select(pooler => Judge(pooler, last.Poolers, nowMs)),
            ];
            foreach (var one in all.Where(o => o.State == FollowState.Followed && told.Add(o.Name)))
            {
                output.Step("Followed", one.Name);
            }

            if (all.Where(o => o.State == FollowState.Working).ToArray() is not [_, ..] busy)
            {
                primary?.Dispose();
                return all;
            }

            // A terminal cannot replace a line that has wrapped.
            string line = problem ?? string.Join("; ", busy.Select(o => $"{o.Name}: {o.Text}"));
            output.Progress("Waiting", string.Concat(line.Take(Output.Width - NameColumns)));
        }
    }

    // A host whose outcome is unknown may still need the token, which then expires by itself.
    private void ClearUp(bool endsToken)
    {
        using var primary = cluster.OpenPrimary();
        if (endsToken && primary.IsTrue("to_regrole($1::text) IS NOT NULL", plan.Token.Role))
        {
            primary.AllowWrites();
            primary.Execute("SET synchronous_commit = local");
            primary.Value("pgraft.revoke_token($1::text)", plan.Token.Id);
        }

        if (Records.Of(primary) is { } records)
        {
            Array.ForEach(records.List(FollowOrder.Prefix), r => records.Delete(r.Name, null));
        }
    }

    private bool Try(Action step)
    {
        try
        {
            step();
            return true;
        }
        catch (CommandException e)
        {
            output.Step("Warning", $"{e.Message}. See \"pgraft token --list\"");
            return false;
        }
    }
}
