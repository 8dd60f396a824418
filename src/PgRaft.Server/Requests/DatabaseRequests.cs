// The requests about the database that pgraft keeps available: members' reports, and what an
// operator sees. Orders are in DatabaseOrders.
// Threading: any number of requests at once. Failure: PgraftException.
using System.Diagnostics;
using System.Text.Json;

using PgRaft.Consensus;
using PgRaft.Core;
using PgRaft.Core.Failover;
using PgRaft.Server.Database;
using PgRaft.Server.Hosting;
using PgRaft.Server.Protocol;

namespace PgRaft.Server.Requests;

internal sealed class DatabaseRequests(
    IRaftNode node, DatabaseLeader leader, Func<DatabaseMember?> member, LeaderRouter router)
{
    private const int NewReportsLimitMs = 1500;
    private const int CheckMs = 20;

    private bool HasNoMajority => node.Status is { RemovedIndex: 0 } status
        && HealthRules.HasQuorum(WorkerState.Running, status, Stopwatch.GetTimestamp()) == false;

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
        // With an argument: as the leader has last told this member, however long ago.
        bool isLastKnown = context.Header.ValueCount > 0;
        var arguments = context.Arguments(isLastKnown ? 1 : 0);
        isLastKnown = isLastKnown && arguments.ReadBool();
        arguments.End();
        return isLastKnown
            ? WriteAsync(response, WithAliases(member()?.View?.LastRows ?? []))
            : GetCurrentAsync(context, response);
    }

    /// <summary>What is agreed, as this member has it.</summary>
    public ValueTask GetFailoverAsync(RequestContext context, ResponseBuilder response)
    {
        // The function that extension version 1.1 declares has no argument, and fewer columns.
        bool hasInForce = context.Header.ValueCount > 0;
        var arguments = context.Arguments(hasInForce ? 1 : 0);
        hasInForce = hasInForce && arguments.ReadBool();
        arguments.End();
        var state = leader.RequireManaged();
        response.Rows(hasInForce ? 11 : 9).Int64(state.Epoch)
            .Text(state.Phase.ToString().ToLowerInvariant())
            .Int32(state.Primary).Int32(state.Successor == 0 ? null : state.Successor)
            .Text(state.Mode.ToString().ToLowerInvariant()).Int32(state.NeededStandbys)
            .Int64(state.FailoverAfterMs)
            .Int64(state.PausedUntilMs == 0 ? null : state.PausedUntilMs)
            .Int64(state.MaxLagBytes);
        if (hasInForce)
        {
            response.Int32(state.Quorums[^1].Needed).Bool(state.AreStandbysAutomatic);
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

    /// <summary>What came of that: node id, how far it got, and why no further, for each.</summary>
    public ValueTask TakeResultsAsync(RequestContext context, ResponseBuilder response)
    {
        var found = new List<(int, Reach, string?)>();
        int count = (int)Math.Min(context.Header.ValueCount / 3, FailoverStateFormat.MostStandbys);
        var arguments = context.Arguments(count * 3);
        for (int i = 0; i < count; i++)
        {
            found.Add((
                arguments.ReadInt32(),
                (Reach)Math.Clamp(arguments.ReadInt32(), 0, (int)Reach.HigherLimits),
                arguments.ReadNullableText()));
        }

        arguments.End();
        member()?.OnChecked(found);
        response.Rows(1).Bool(true);
        return ValueTask.CompletedTask;
    }

    /// <summary>The program has just inspected this host.</summary>
    public async ValueTask ReadInspectionAsync(RequestContext context, ResponseBuilder response)
    {
        context.Arguments(0).End();
        var own = member();
        await (own?.ReadInspectionAsync() ?? Task.CompletedTask).ConfigureAwait(false);
        response.Rows(1).Bool(own is not null);
    }

    /// <summary>As the leader has last told this member, so that it needs no majority.</summary>
    public ValueTask GetStatusAsync(RequestContext context, ResponseBuilder response)
    {
        context.Arguments(0).End();
        var state = leader.RequireManaged();
        var status = member()?.View?.Status ?? DatabaseStatus.Of(
            DatabaseState.Unknown, ReasonCodes.TakesNoPart, "this member does not take part");
        response.Rows(8).Text(DatabaseStatus.NameOf(status.State)).Bool(status.TakesWrites)
            .Text(status.Reason)
            .Int32(status.State is DatabaseState.Unknown or DatabaseState.NoPrimary
                ? null
                : state.Primary)
            .Text(status.Survives?.ToString()).Int32(status.Survives?.Servers)
            .Text(status.Survives is { } survives ? string.Join(',', survives.NeededZones) : null)
            .Text(status.Code);
        return ValueTask.CompletedTask;
    }

    public ValueTask GetHistoryAsync(RequestContext context, ResponseBuilder response)
    {
        context.Arguments(0).End();
        var events = leader.RequireManaged().AllEvents;
        response.Rows(11);
        foreach (var change in events)
        {
            response.Int64(change.Number).Int64(change.AtMs * 1000).Text(change.KindName)
                .Int64(change.Epoch).Int32(change.From == 0 ? null : change.From)
                .Int32(change.To == 0 ? null : change.To).Text(change.Cause)
                .Text(change.OrderedBy.Length == 0 ? null : change.OrderedBy)
                .Text(FailoverEvent.LsnText(change.FromLsn))
                .Text(FailoverEvent.LsnText(change.ToLsn)).Int64(change.PauseMs);
        }

        return ValueTask.CompletedTask;
    }

    /// <summary>A member needs no leader for this. A read replica has it from one.</summary>
    public ValueTask GetGenerationAsync(RequestContext context, ResponseBuilder response)
    {
        context.Arguments(0).End();
        response.Rows(1).Text(
            leader.IsReplica ? member()?.View?.LastAnswer.GenerationId : node.GenerationId);
        return ValueTask.CompletedTask;
    }

    public ValueTask GetZonesAsync(RequestContext context, ResponseBuilder response)
    {
        context.Arguments(0).End();
        response.Rows(2);
        var replicas = (member()?.View?.LastRows ?? []).Where(row => row.Zone is not null)
            .Select(row => new MemberZone(row.NodeId, row.Zone!));
        foreach (var (nodeId, zone) in (leader.State?.Zones ?? []).UnionBy(replicas, z => z.NodeId))
        {
            response.Int32(nodeId).Text(zone);
        }

        return ValueTask.CompletedTask;
    }

    /// <summary>Without a leader, a member knows only its own.</summary>
    public ValueTask GetBuildsAsync(RequestContext context, ResponseBuilder response)
    {
        context.Arguments(0).End();
        response.Rows(2);
        var view = member()?.View;
        foreach (var row in view?.Members ?? [])
        {
            response.Int32(row.NodeId).Text(row.NodeId == view!.SelfId ? leader.Build : row.Build);
        }

        return ValueTask.CompletedTask;
    }

    /// <summary>Why the leader cannot do without a node now; null = it can.</summary>
    public ValueTask GetWhyNeededAsync(RequestContext context, ResponseBuilder response)
    {
        var arguments = context.Arguments(1);
        int nodeId = arguments.ReadInt32();
        arguments.End();
        leader.RequireManagedMember();
        if (node.GetFacts().Peers.Any(p => p.Address.NodeId == node.LeaderId && p.Version == "1.2"))
        {
            throw new PgraftException(
                StatusCode.WrongState,
                "the leader runs release 1.2, and does not tell whether a server can be spared",
                null, $"Upgrade node {node.LeaderId}, or run pgraft_transfer_leadership().");
        }

        return router.ExecuteAsync(context, response, async () =>
        {
            await node.ReadBarrierAsync(context.Token).ConfigureAwait(false);
            string? WhyNeeded(long sinceMs) => leader.Use((machine, cluster) =>
                machine.WhyNeeded(cluster.State!, cluster, nodeId, DatabaseLeader.NowMs, sinceMs));

            // A member that has just stopped still has a recent report, so a yes needs new ones.
            long askedMs = DatabaseLeader.NowMs;
            string? reason = WhyNeeded(long.MinValue);
            bool mayPass = reason is null;
            while (mayPass && (reason = WhyNeeded(askedMs)) is not null
                && DatabaseLeader.NowMs - askedMs < NewReportsLimitMs)
            {
                await Task.Delay(CheckMs, context.Token).ConfigureAwait(false); // between checks
            }

            response.Rows(1).Text(reason);
        });
    }

    // The leader's rows. An election is waited for, a majority that is known to be missing is not.
    private async ValueTask GetCurrentAsync(RequestContext context, ResponseBuilder response)
    {
        var own = context.IsForwarded ? null : member()?.View;
        if (leader.IsReplica)
        {
            leader.RequireManaged();
            await WriteAsync(response, own?.Members ?? []).ConfigureAwait(false);
            return;
        }

        if (own is null || !HasNoMajority)
        {
            try
            {
                await router.ExecuteAsync(context, response, () => WriteAsync(
                        response, leader.GetRows(), TakesCodes(context, node)))
                    .ConfigureAwait(false);
                return;
            }
            catch (Exception e) when (own is not null && IsUnanswered(e))
            {
                own = member()?.View ?? own;
            }
        }

        string reason = HasNoMajority
            ? "there is no majority"
            : "no leader answers, and there may be no majority";
        await WriteAsync(
            response, node.GetMembers().Select(m => own.LocalRowOf(m.Address.NodeId, reason)))
            .ConfigureAwait(false);
    }

    /// <summary>A member of release 1.3 refuses an answer that has a column of codes.</summary>
    internal static bool TakesCodes(RequestContext context, IRaftNode node) =>
        !context.IsForwarded || node.DataVersion >= DataVersions.WithRecords;

    // pgraft_node() also finds a server by the name of its machine, unless several have that name.
    internal static IEnumerable<DatabaseRow> WithAliases(IReadOnlyList<DatabaseRow> rows) =>
        rows.Concat(rows.Where(r => r.Alias is not null)
            .GroupBy(r => r.Alias!.Split(':')[0], StringComparer.OrdinalIgnoreCase)
            .Where(same => same.Count() == 1)
            .Select(same => same.First() with { Address = same.First().Alias }));

    private static bool IsUnanswered(Exception e) =>
        e is OperationCanceledException
        || (e as PgraftException)?.Code is StatusCode.NoLeader or StatusCode.NotLeader
            or StatusCode.NotDone or StatusCode.TimedOut or StatusCode.OutcomeUnknown;

    private static ValueTask WriteAsync(
        ResponseBuilder response, IEnumerable<DatabaseRow> rows, bool hasCodes = true)
    {
        response.Rows(hasCodes ? 9 : 8);
        foreach (var row in rows)
        {
            response.Int32(row.NodeId).Text(row.Role).Int32(row.Timeline).Int64(row.LagBytes)
                .Int64((long?)(row.LagSeconds * 1_000_000)).Text(row.Sync).Text(row.Address)
                .Text(row.Note);
            if (hasCodes)
            {
                response.Text(row.NoteCode);
            }
        }

        return ValueTask.CompletedTask;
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
