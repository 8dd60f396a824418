// The requests about the database that pgraft keeps available: members' reports, and what an
// operator sees and orders.
// Threading: any number of requests at once. Failure: PgraftException.
using System.Globalization;
using System.Text.Json;

using PgRaft.Consensus;
using PgRaft.Core;
using PgRaft.Core.Failover;
using PgRaft.Server.Database;
using PgRaft.Server.Protocol;

namespace PgRaft.Server.Requests;

internal sealed class DatabaseRequests(
    IRaftNode node, DatabaseLeader leader, Func<DatabaseMember?> member, LeaderRouter router)
{
    private const int MostStandbys = 8;
    private const int LeastFailoverMs = 500;
    private const int MostFailoverMs = 3_600_000;

    private readonly DatabaseOperator _operator = new(leader);

    /// <summary>Another member tells what its server is like.</summary>
    public async ValueTask ReportAsync(RequestContext context, ResponseBuilder response)
    {
        var answer = await leader.AnswerAsync(ReadReport(context), context.Token)
            .ConfigureAwait(false);
        response.Rows(1).Text(JsonSerializer.SerializeToUtf8Bytes(
            answer, DatabaseJson.Default.DatabaseAnswer));
    }

    public ValueTask GetAsync(RequestContext context, ResponseBuilder response)
    {
        context.Arguments(0).End();
        return router.ExecuteAsync(context, response, () =>
        {
            response.Rows(8);
            foreach (var row in leader.GetRows())
            {
                response.Int32(row.NodeId).Text(row.Role).Int32(row.Timeline).Int64(row.LagBytes)
                    .Int64((long?)(row.LagSeconds * 1_000_000)).Text(row.Sync).Text(row.Address)
                    .Text(row.Note);
            }

            return ValueTask.CompletedTask;
        });
    }

    /// <summary>What is agreed, as this member has it.</summary>
    public ValueTask GetFailoverAsync(RequestContext context, ResponseBuilder response)
    {
        // The function of release 1.1 has no argument, and one column less.
        bool hasInForce = context.Header.ValueCount > 0;
        var arguments = context.Arguments(hasInForce ? 1 : 0);
        hasInForce = hasInForce && arguments.ReadBool();
        arguments.End();
        var state = leader.RequireManaged();
        response.Rows(hasInForce ? 10 : 9).Int64(state.Epoch)
            .Text(state.Phase.ToString().ToLowerInvariant())
            .Int32(state.Primary).Int32(state.Successor == 0 ? null : state.Successor)
            .Text(state.Mode.ToString().ToLowerInvariant()).Int32(state.NeededStandbys)
            .Int64(state.FailoverAfterMs)
            .Int64(state.PausedUntilMs == 0 ? null : state.PausedUntilMs)
            .Int64(state.MaxLagBytes);
        if (hasInForce)
        {
            response.Int32(state.Quorums[^1].Needed);
        }

        return ValueTask.CompletedTask;
    }

    /// <summary>How this server would connect to each of the others, to follow it.</summary>
    public ValueTask GetUpstreamsAsync(RequestContext context, ResponseBuilder response)
    {
        context.Arguments(0).End();
        response.Rows(2);
        foreach (var (nodeId, connInfo) in member()?.Upstreams ?? [])
        {
            response.Int32(nodeId).Text(connInfo);
        }

        return ValueTask.CompletedTask;
    }

    public ValueTask SwitchOverAsync(RequestContext context, ResponseBuilder response)
    {
        var arguments = context.Arguments(1);
        int target = arguments.ReadNullableInt32() ?? 0;
        arguments.End();
        return router.ExecuteAsync(context, response, async () =>
        {
            await LeadElsewhereAsync(target, context).ConfigureAwait(false);
            await _operator.SwitchOverAsync(target, context.Token).ConfigureAwait(false);
            response.Rows(1).Bool(true);
        });
    }

    public ValueTask FailOverAsync(RequestContext context, ResponseBuilder response)
    {
        var arguments = context.Arguments(1);
        bool acceptsLoss = arguments.ReadBool();
        arguments.End();
        return router.ExecuteAsync(context, response, async () =>
        {
            await _operator.FailOverAsync(acceptsLoss, context.Token).ConfigureAwait(false);
            response.Rows(1).Bool(true);
        });
    }

    public ValueTask PauseAsync(RequestContext context, ResponseBuilder response)
    {
        var arguments = context.Arguments(1);
        long milliseconds = arguments.ReadInt64();
        arguments.End();
        return router.ExecuteAsync(context, response, async () =>
        {
            long until = await _operator.PauseAsync(milliseconds).ConfigureAwait(false);
            response.Rows(1).Int64(until == 0 ? null : until * 1000);
        });
    }

    public ValueTask ConfigureAsync(RequestContext context, ResponseBuilder response)
    {
        var arguments = context.Arguments(4);
        var mode = ModeOf(arguments.ReadNullableText());
        int? needed = arguments.ReadNullableInt32();
        long? afterMs = arguments.ReadNullableInt64();
        long? maxLag = arguments.ReadNullableInt64();
        arguments.End();
        CheckRange("the number of standbys", needed, 1, MostStandbys);
        CheckRange("failover_after in milliseconds", afterMs, LeastFailoverMs, MostFailoverMs);
        CheckRange("max_lag in bytes", maxLag, 0, long.MaxValue);
        return router.ExecuteAsync(context, response, async () =>
        {
            await _operator.ConfigureAsync(mode, needed, (int?)afterMs, maxLag, context.Token)
                .ConfigureAwait(false);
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

    // The primary's worker ends in a switchover, and a request that it had would have no answer.
    private async Task LeadElsewhereAsync(int target, RequestContext context)
    {
        var state = leader.RequireManaged();
        if (state.Primary == node.LeaderId && target != state.Primary)
        {
            await node.TransferLeadershipAsync(target, context.Token).ConfigureAwait(false);
            throw new PgraftException(StatusCode.NotLeader, "another member leads now");
        }
    }

    private static SyncMode? ModeOf(string? text) => text switch
    {
        null => null,
        "async" => SyncMode.Async,
        "sync" => SyncMode.Sync,
        "strict" => SyncMode.Strict,
        _ => throw new PgraftException(
            StatusCode.BadArgument, $"\"{text}\" is not a valid "
                + "mode", null, "Use async, sync or strict."),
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

    private static DatabaseReport ReadReport(RequestContext context)
    {
        if (!context.IsForwarded)
        {
            throw new PgraftException(StatusCode.BadArgument, "only members report a database");
        }

        var arguments = context.Arguments(1);
        var text = arguments.ReadText();
        arguments.End();
        var report = ReportExchange.Read(text);
        return report.NodeId == context.SenderId
            ? report
            : throw new PgraftException(
                StatusCode.BadArgument,
                $"node {context.SenderId} has sent the report of node {report.NodeId}");
    }
}
