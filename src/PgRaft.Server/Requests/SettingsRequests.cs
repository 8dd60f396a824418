// The requests about the cluster's settings, and the restart for them. The leader answers all.
// Threading: any number of requests at once. Failure: PgraftException.
using PgRaft.Consensus;
using PgRaft.Core;
using PgRaft.Core.Failover;
using PgRaft.Server.Database;
using PgRaft.Server.Protocol;

namespace PgRaft.Server.Requests;

internal sealed class SettingsRequests(
    IRaftNode node, DatabaseLeader leader, DatabaseOrders orders, LeaderRouter router)
{
    // The revision, four rules and the caller; each change adds a name and a value.
    private const int FixedArguments = 6;
    private const int MostChanges = 2 * byte.MaxValue;

    // Release 1.2 sends a name, a value that no server has tried, and the caller.
    private const int UntriedArguments = 3;
    private const string UntriedRelease = "1.2";

    /// <summary>Without a revision it changes nothing, and answers with the present revision and
    /// the settings as they would be.</summary>
    public ValueTask SetAsync(RequestContext context, ResponseBuilder response)
    {
        RequireTrials(context);
        var changes = new SettingChange[
            Math.Clamp((context.Header.ValueCount - (long)FixedArguments) / 2, 0, MostChanges)];
        var arguments = context.Arguments(FixedArguments + (2 * changes.Length));
        long? triedRevision = arguments.ReadNullableInt64();
        var given = DatabaseOrders.ReadRules(ref arguments);
        var rules = given == RuleChanges.None ? null : given;
        for (int i = 0; i < changes.Length; i++)
        {
            changes[i] = new(arguments.ReadNullableText() ?? "", arguments.ReadNullableText());
        }

        string? role = arguments.ReadNullableText();
        arguments.End();
        return OrderAsync(context, response, role, async o =>
        {
            SettingsFile.RequireAuthentication(node);
            if (triedRevision is { } tried)
            {
                await o.SetConfigAsync(changes, tried, rules, context.Token).ConfigureAwait(false);
                response.Rows(1).Bool(true);
                return;
            }

            var (revision, wanted) = o.PlanConfig(changes, rules);
            response.Rows(3);
            foreach (var (name, value) in wanted.All.DefaultIfEmpty())
            {
                response.Int64(revision).Text(name).Text(value);
            }
        });
    }

    public ValueTask BeginRestartAsync(RequestContext context, ResponseBuilder response)
    {
        // pgraft.hold_restart has one argument more than pgraft_begin_restart.
        bool hasHold = context.Header.ValueCount == 3;
        var arguments = context.Arguments(hasHold ? 3 : 2);
        bool isPendingOnly = arguments.ReadBool();
        bool? isHeld = hasHold ? arguments.ReadBool() : null;
        string? role = arguments.ReadNullableText();
        arguments.End();
        return OrderAsync(context, response, role, async o =>
        {
            var change = isHeld == false
                ? o.ChangeAsync(orders => orders.ReleaseRestart(), context.Token)
                : o.BeginRestartAsync(!isPendingOnly, isHeld == true, context.Token);
            await change.ConfigureAwait(false);
            response.Rows(1).Bool(true);
        });
    }

    public ValueTask GetAsync(RequestContext context, ResponseBuilder response) =>
        ReadAsync(context, response, (_, state, _) =>
        {
            response.Rows(2);
            foreach (var (name, value) in state.Settings.All)
            {
                response.Text(name).Text(value);
            }
        });

    public ValueTask GetStatusAsync(RequestContext context, ResponseBuilder response) =>
        ReadAsync(context, response, (machine, state, cluster) =>
        {
            response.Rows(4);
            var heard = new OperatorOrders(machine, state, cluster.Members, DatabaseLeader.NowMs);
            foreach (var (id, reported) in heard.GetSettings().Concat(heard.GetReplicaSettings()))
            {
                var own = reported?.IsOf(state) == true ? reported : null;
                response.Int32(id).Text(own switch
                {
                    null => "unknown",
                    { Problem: not null } => "drift",
                    { Pending: not null } => "restart pending",
                    _ => "in force",
                }).Text(own?.Pending).Text(own?.Problem);
            }
        });

    public ValueTask GetRestartAsync(RequestContext context, ResponseBuilder response) =>
        ReadAsync(context, response, (machine, state, cluster) =>
        {
            var (name, reason) = state.Restart switch
            {
                null => ("none", null),
                { IsRunning: true } =>
                    ("running", machine.GetRestartReason(state, cluster, DatabaseLeader.NowMs)),
                { Failure: "" } => ("finished", null),
                var plan => ("stopped", plan.Failure),
            };
            bool hasCode = DatabaseRequests.TakesCodes(context, node);
            response.Rows(hasCode ? 3 : 2).Text(name).Text(reason);
            if (hasCode)
            {
                response.Text(reason is null ? null
                    : !state.Restart!.IsRunning ? RestartCodes.Failed
                    : reason == RestartPlan.HeldReason ? RestartCodes.Held
                    : RestartCodes.Working);
            }
        });

    private void RequireTrials(RequestContext context)
    {
        int oldId = context.Header.ValueCount == UntriedArguments ? context.SenderId
            : node.GetFacts().Peers.Any(
                p => p.Address.NodeId == node.LeaderId && p.Version == UntriedRelease)
                ? node.LeaderId
            : 0;
        if (oldId != 0)
        {
            throw new PgraftException(
                StatusCode.WrongState,
                $"no setting was changed, because node {oldId} runs release {UntriedRelease}",
                "That release cannot try whether a server starts with a value.",
                "Finish the upgrade. Or ask an upgraded server, while an upgraded member is the "
                    + "Raft leader: see pgraft_transfer_leadership().");
        }
    }

    private ValueTask OrderAsync(
        RequestContext context, ResponseBuilder response, string? role,
        Func<DatabaseOperator, Task> order)
    {
        leader.RequireManagedMember();
        return orders.OrderAsync(context, response, role, async o =>
        {
            await order(o).ConfigureAwait(false);
        });
    }

    private ValueTask ReadAsync(
        RequestContext context, ResponseBuilder response,
        Action<LeaderState, FailoverState, ClusterView> write)
    {
        context.Arguments(0).End();
        leader.RequireManagedMember();
        return router.ExecuteAsync(context, response, async () =>
        {
            await node.ReadBarrierAsync(context.Token).ConfigureAwait(false);
            leader.Use((machine, cluster) =>
            {
                write(machine, cluster.State!, cluster);
                return true;
            });
        });
    }
}
