// The requests that read and change the cluster's records. A change is proposed like the write of a
// key, so it takes effect once, and does not pass through the leader's decisions.
// Threading: any number of requests at once. Failure: PgraftException.
using PgRaft.Consensus;
using PgRaft.Core;
using PgRaft.Core.Commands;
using PgRaft.Core.Failover;
using PgRaft.Core.Requests;
using PgRaft.Server.Database;
using PgRaft.Server.Protocol;

namespace PgRaft.Server.Requests;

internal sealed class RecordRequests(
    IRaftNode node, DatabaseLeader leader, ProposalRouter proposals, LeaderRouter router,
    NodeIdentity identity)
{
    public static PgraftException Full() => new(
        StatusCode.TooLarge, "the cluster's records are full",
        $"The limit is {ClusterRecords.MostRecords} records, with "
            + $"{ClusterRecords.MostBytes / 1024} kB in all. Nothing was changed.",
        "pgraft.get_records() lists them, and pgraft.set_record() deletes one.");

    public async ValueTask GetAsync(RequestContext context, ResponseBuilder response)
    {
        var arguments = context.Arguments(2);
        var (prefix, isLinearizable) = (arguments.ReadNullableText() ?? "", arguments.ReadBool());
        arguments.End();
        if (isLinearizable)
        {
            await router.ReadBarrierAsync(context).ConfigureAwait(false);
        }

        var records = leader.RequireManaged().Records.All;
        RequireVersion();
        response.Rows(4);
        foreach (var (name, value, revision, changedMs) in
            records.Where(r => r.Name.StartsWith(prefix, StringComparison.Ordinal)))
        {
            response.Text(name).Text(value).Int64(revision).Int64(changedMs * 1000);
        }
    }

    public async ValueTask SetAsync(RequestContext context, ResponseBuilder response)
    {
        if (!context.IsForwarded)
        {
            leader.RequireManagedMember();
        }

        await proposals.ProposeAsync(
            context, response, Encode, 0,
            static (r, done) => r.Rows(1).Int64(done.Result.Matched ? done.Result.Index : null))
            .ConfigureAwait(false);
        await router.CatchUpAsync(context).ConfigureAwait(false);
    }

    private byte[] Encode(RequestContext context, RequestId id)
    {
        var arguments = context.Arguments(5);
        int nodeId = context.IsForwarded ? context.SenderId : identity.NodeId;
        var change = new RecordChange(
            arguments.ReadNullableText() ?? "", arguments.ReadNullableInt64(),
            arguments.ReadNullableText(), TimeProvider.System.GetUtcNow().ToUnixTimeMilliseconds(),
            arguments.ReadNullableText() ?? "", $"{arguments.ReadNullableText()} on node {nodeId}");
        arguments.End();
        return CommandEncoder.Record(change, id, RequireVersion());
    }

    private int RequireVersion()
    {
        if (node.DataVersion is >= DataVersions.WithRecords and var version)
        {
            return version;
        }

        var old = node.GetFacts().Peers.Where(p => (p.DataVersion ?? 0) < DataVersions.WithRecords);
        throw new PgraftException(
            StatusCode.NotSupported, "the cluster's records need release 1.4 on all members",
            "These nodes run an older release, or have not said which they run: "
                + $"{string.Join(", ", old.Select(p => p.Address.NodeId))}.",
            "Upgrade and start them, or remove them.");
    }
}
