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
    public ValueTask SetAsync(RequestContext context, ResponseBuilder response)
    {
        var arguments = context.Arguments(3);
        string name = arguments.ReadNullableText() ?? "";
        var (value, role) = (arguments.ReadNullableText(), arguments.ReadNullableText());
        arguments.End();
        return OrderAsync(context, response, role, o =>
        {
            SettingsFile.RequireAuthentication(node);
            return o.SetConfigAsync(name, value, context.Token);
        });
    }

    public ValueTask BeginRestartAsync(RequestContext context, ResponseBuilder response)
    {
        var arguments = context.Arguments(2);
        var (isPendingOnly, role) = (arguments.ReadBool(), arguments.ReadNullableText());
        arguments.End();
        return OrderAsync(
            context, response, role, o => o.BeginRestartAsync(!isPendingOnly, context.Token));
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
            response.Rows(2).Text(name).Text(reason);
        });

    private ValueTask OrderAsync(
        RequestContext context, ResponseBuilder response, string? role,
        Func<DatabaseOperator, Task> order)
    {
        leader.RequireRelease(leader.IsLeaderCurrent);
        return orders.OrderAsync(context, response, role, async o =>
        {
            leader.RequireRelease(node.DataVersion >= DataVersions.WithFailoverSections);
            await order(o).ConfigureAwait(false);
            response.Rows(1).Bool(true);
        });
    }

    private ValueTask ReadAsync(
        RequestContext context, ResponseBuilder response,
        Action<LeaderState, FailoverState, ClusterView> write)
    {
        context.Arguments(0).End();
        leader.RequireRelease(leader.IsLeaderCurrent);
        return router.ExecuteAsync(context, response, async () =>
        {
            await node.ReadBarrierAsync(context.Token).ConfigureAwait(false);
            leader.RequireRelease(node.DataVersion >= DataVersions.WithFailoverSections);
            leader.Use((machine, cluster) =>
            {
                write(machine, cluster.State!, cluster);
                return true;
            });
        });
    }
}
