// The requests about read replicas: their reports, and an operator who adds one.
// Threading: any number of requests at once. Failure: PgraftException; one for a report that cannot
// be read ends its connection.
using System.Text.Json;

using PgRaft.Consensus;
using PgRaft.Core;
using PgRaft.Core.Failover;
using PgRaft.Server.Database;
using PgRaft.Server.Hosting;
using PgRaft.Server.Protocol;

namespace PgRaft.Server.Requests;

internal sealed class ReplicaRequests(IRaftNode node, DatabaseLeader leader, DatabaseOrders orders)
{
    public ValueTask AddAsync(RequestContext context, ResponseBuilder response)
    {
        var arguments = context.Arguments(2);
        var (nodeId, senders) = (arguments.ReadInt32(), arguments.ReadInt32());
        arguments.End();
        MemberSyntax.CheckNodeId(nodeId);
        leader.RequireManagedMember();
        return orders.OrderAsync(context, response, null, async o =>
        {
            await o.ChangeAsync(c => c.AddReplica(nodeId, senders), context.Token)
                .ConfigureAwait(false);
            response.Rows(1).Bool(true);
        });
    }

    /// <summary>The node's <see cref="IRaftNode.ReplicaHandler"/>.</summary>
    public async ValueTask<ReadOnlyMemory<byte>> ReportAsync(
        int senderId, ReadOnlyMemory<byte> request, CancellationToken token)
    {
        var report = ReportExchange.Read(request.Span) with { NodeId = senderId };
        ReplicaAnswer reply;
        try
        {
            reply = await AnswerAsync(report, token).ConfigureAwait(false);
        }
        catch (PgraftException)
        {
            // It leads no more, or not yet.
            reply = new ReplicaAnswer();
        }

        return JsonSerializer.SerializeToUtf8Bytes(reply, DatabaseJson.Default.ReplicaAnswer);
    }

    private async ValueTask<ReplicaAnswer> AnswerAsync(
        DatabaseReport report, CancellationToken token)
    {
        var members = node.GetMembers().Select(m => m.Address);
        if (!node.Leads)
        {
            int leaderId = node.LeaderId;
            return new(Leader: ReplicaLink.TextOf(members.Where(m => m.NodeId == leaderId)));
        }

        // A leader that was replaced must not give it an older state than it has.
        if (!Has(report, leader.State))
        {
            await node.ReadBarrierAsync(token).ConfigureAwait(false);
        }

        var (state, answer) = leader.AnswerReplica(report);
        return new ReplicaAnswer(
            null, ReplicaLink.TextOf(members), answer,
            answer is null || Has(report, state)
                ? null
                : FailoverStateFormat.Encode(ReadableBy(report, state!), node.DataVersion));
    }

    private static bool Has(DatabaseReport report, FailoverState? state) =>
        report.Revision == state?.Revision
        && (report.RecordsRevision is null || report.RecordsRevision == state.Records.Revision);

    private static FailoverState ReadableBy(DatabaseReport report, FailoverState state) =>
        report.RecordsRevision is null ? state with { Records = ClusterRecords.None } : state;
}
