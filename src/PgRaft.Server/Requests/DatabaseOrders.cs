// An operator's orders about the database. They go to the leader, wherever they were given.
// Threading: any number of requests at once. Failure: PgraftException.
using System.Globalization;
using System.Text;

using PgRaft.Consensus;
using PgRaft.Core;
using PgRaft.Core.Failover;
using PgRaft.Server.Database;
using PgRaft.Server.Protocol;

namespace PgRaft.Server.Requests;

internal sealed class DatabaseOrders(
    IRaftNode node, DatabaseLeader leader, Func<DatabaseMember?> member, LeaderRouter router,
    NodeIdentity identity)
{
    private const int MostStandbys = 8;
    private const int LeastFailoverMs = 500;
    private const int MostFailoverMs = 3_600_000;

    public ValueTask SwitchOverAsync(RequestContext context, ResponseBuilder response)
    {
        var arguments = ArgumentsOf(context, 1);
        int target = arguments.ReadNullableInt32() ?? 0;
        return OrderAsync(context, response, RoleOf(context, 1, ref arguments), async orders =>
        {
            await LeadElsewhereAsync(target, context).ConfigureAwait(false);
            await orders.SwitchOverAsync(target, context.Token).ConfigureAwait(false);
            response.Rows(1).Bool(true);
        });
    }

    public ValueTask FailOverAsync(RequestContext context, ResponseBuilder response)
    {
        var arguments = ArgumentsOf(context, 1);
        bool acceptsLoss = arguments.ReadBool();
        return OrderAsync(context, response, RoleOf(context, 1, ref arguments), async orders =>
        {
            await orders.FailOverAsync(acceptsLoss, context.Token).ConfigureAwait(false);
            response.Rows(1).Bool(true);
        });
    }

    public ValueTask PauseAsync(RequestContext context, ResponseBuilder response)
    {
        var arguments = ArgumentsOf(context, 1);
        long milliseconds = arguments.ReadInt64();
        return OrderAsync(context, response, RoleOf(context, 1, ref arguments), async orders =>
        {
            long until = await orders.PauseAsync(milliseconds).ConfigureAwait(false);
            response.Rows(1).Int64(until == 0 ? null : until * 1000);
        });
    }

    /// <summary>The four arguments of pgraft_configure_failover.</summary>
    public static RuleChanges ReadRules(ref ValueReader arguments)
    {
        var mode = ModeOf(arguments.ReadNullableText());
        int? needed = arguments.ReadNullableInt32();
        long? afterMs = arguments.ReadNullableInt64();
        long? maxLag = arguments.ReadNullableInt64();
        CheckRange("the number of standbys", needed, 0, MostStandbys);
        CheckRange("max_lag in bytes", maxLag, 0, long.MaxValue);
        if (afterMs is < LeastFailoverMs or > MostFailoverMs)
        {
            throw new PgraftException(
                StatusCode.BadArgument,
                "failover_after must be between 0.5 s and 1 hour, not "
                    + Words.Duration(afterMs.Value),
                null, "Give a unit, as in '1500 ms': a number alone means seconds.");
        }

        return new(mode, needed, (int?)afterMs, maxLag);
    }

    public ValueTask ConfigureAsync(RequestContext context, ResponseBuilder response)
    {
        var arguments = ArgumentsOf(context, 4);
        var rules = ReadRules(ref arguments);
        return OrderAsync(context, response, RoleOf(context, 4, ref arguments), async orders =>
        {
            await orders.ConfigureAsync(rules, context.Token).ConfigureAwait(false);
            response.Rows(1).Bool(true);
        });
    }

    /// <summary>On an operator's word alone, and without the cluster.</summary>
    public async ValueTask DetachAsync(RequestContext context, ResponseBuilder response)
    {
        context.Arguments(0).End();
        var database = member() ?? throw new PgraftException(
            StatusCode.WrongState, "the worker has not started yet");
        await database.DetachAsync().ConfigureAwait(false);
        response.Rows(1).Bool(true);
    }

    // The caller's role comes last, unless a member of 1.2 that has just started passes it on.
    private static ValueReader ArgumentsOf(RequestContext context, int count) =>
        context.Arguments(context.Header.ValueCount == count + 1 ? count + 1 : count);

    private static string? RoleOf(RequestContext context, int count, ref ValueReader arguments)
    {
        string? role = context.Header.ValueCount > count
            ? Encoding.UTF8.GetString(arguments.ReadText())
            : null;
        arguments.End();
        return role;
    }

    private static SyncMode? ModeOf(string? text) => text?.Trim().ToLowerInvariant() switch
    {
        null => null,
        "async" => SyncMode.Async,
        "sync" => SyncMode.Sync,
        "strict" => SyncMode.Strict,
        _ => throw new PgraftException(
            StatusCode.BadArgument, $"\"{text}\" is not a valid mode", null,
            "Use async, sync or strict."),
    };

    private static void CheckRange(string what, long? value, long least, long most)
    {
        if (value < least || value > most)
        {
            throw new PgraftException(
                StatusCode.BadArgument,
                string.Create(
                    CultureInfo.InvariantCulture,
                    $"{what} must be {least} to {most}, not {value}"));
        }
    }

    /// <summary>Carries an order out on the leader, in the name of a role.</summary>
    public async ValueTask OrderAsync(
        RequestContext context, ResponseBuilder response, string? role,
        Func<DatabaseOperator, ValueTask> order)
    {
        int nodeId = context.IsForwarded ? context.SenderId : identity.NodeId;
        var orders = new DatabaseOperator(leader, $"{role ?? "an unknown role"} on node {nodeId}");
        await router.ExecuteAsync(context, response, () => order(orders)).ConfigureAwait(false);
        await router.CatchUpAsync(context).ConfigureAwait(false);
    }

    // The primary's worker ends in a switchover, and a request that it had would have no answer.
    private async Task LeadElsewhereAsync(int target, RequestContext context)
    {
        var state = leader.RequireManaged();
        await leader.AwaitPlacementAsync().ConfigureAwait(false);
        if (state.Primary == node.LeaderId && target != state.Primary)
        {
            await node.TransferLeadershipAsync(target, context.Token).ConfigureAwait(false);
            throw new PgraftException(StatusCode.NotLeader, "another member leads now");
        }
    }
}
