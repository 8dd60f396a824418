// What other nodes say of how this node was founded, where that is not what it knows itself.
//
// Forgotten: it was a member before its data_dir was emptied, and has founded the cluster again by
// its settings. It takes that back (Greetings).
// Founded apart: different settings on the members make several clusters. A member without entries
// may leave its cluster when the leader of another adds it: its vote stays on disk with the term,
// and it has acknowledged nothing. For the cluster that it leaves it is permanently down.
// Threading: any thread; changes take turns with votes and appends (RequestTurn). Failure: as the
// node.
using Microsoft.Extensions.Logging;
using PgRaft.Consensus.Engine;
using PgRaft.Consensus.Node;
using PgRaft.Consensus.Requests;
using PgRaft.Consensus.Transport;

namespace PgRaft.Consensus.Membership;

/// <summary>Foundings that contradict one another.</summary>
internal sealed partial class FoundingConflicts(
    NodeOptions options, EngineLog log, ConfigurationHistory configurations, FoundingStore store,
    OwnMembership membership, ActiveConfiguration active, OtherMembers others,
    MembershipKeeper keeper, CurrentEngine engine, RequestTurn turn, NodeLifetime life,
    ILogger logger)
{
    private const int ObjectionTimeouts = 3;
    private static readonly TimeSpan ApartFor = TimeSpan.FromMinutes(1);
    private readonly Lock _gate = new();
    private readonly Dictionary<int, long> _apart = [];
    private readonly OncePerMinute _saying = new(TimeProvider.System);

    /// <summary>Nodes that should be members beside this one, and belong to another founding: those
    /// that have called, and those that have refused a call.</summary>
    public int[] FoundedApart
    {
        get
        {
            var refusing = others.InUse
                .Where(m => m.Peer.LastError is { } error && Invitation.IsForFounding(error))
                .Select(m => m.Address.NodeId);
            lock (_gate)
            {
                var calling = _apart
                    .Where(a => options.Clock.GetElapsedTime(a.Value) < ApartFor)
                    .Select(a => a.Key);
                return [.. refusing.Union(calling).Order()];
            }
        }
    }

    /// <summary>Before this node leads for the first time as the only member in its settings, gives
    /// other nodes the time to say that it was a member of theirs.</summary>
    public async Task WaitForConflictingPeersAsync(CancellationToken token)
    {
        if (log.Term == 0 && configurations.Latest.Configuration.IsOnly(options.Self.NodeId))
        {
            // A leader looks for a member that is away many times in this time, and a candidate
            // asks every member at least once.
            await Task.Delay(options.ElectionTimeoutMs * ObjectionTimeouts, token)
                .ConfigureAwait(false);
        }
    }

    /// <summary>This node was a member before, with another data_dir. The turn is asked for before
    /// this returns.</summary>
    public void Forgotten() => _ = ChangeAsync(membership.Forget);

    /// <summary>A node of the same cluster_id says that it belongs to another founding.</summary>
    public void HeardApart(Hello theirs)
    {
        if (IsSpeltOtherwise(theirs.ClusterIncarnation))
        {
            _ = TakeSpellingAsync(theirs.ClusterIncarnation);
            return;
        }

        // Any node can say hello: only members are worth a word.
        int nodeId = theirs.NodeId;
        if (!active.Members.Contains(nodeId)
            && !options.InitialCluster.Any(m => m.NodeId == nodeId))
        {
            return;
        }

        lock (_gate)
        {
            _apart[nodeId] = options.Clock.GetTimestamp();
        }

        if (_saying.IsDue())
        {
            LogApart(logger, nodeId, options.Self.NodeId);
        }
    }

    // The first release told lists apart by how hosts were spelt. A node founded under that release
    // from this node's exact text has that number.
    private bool IsSpeltOtherwise(long incarnation) =>
        log.Term == 0 && membership.MayLeaveFounding && membership.ClusterIncarnation != incarnation
        && incarnation == SettingsFounding.IdAsWritten(options.ClusterId, options.InitialCluster);

    private Task TakeSpellingAsync(long incarnation) => ChangeAsync(() =>
    {
        if (IsSpeltOtherwise(incarnation))
        {
            store.Replace(Configuration.Found(incarnation, options.InitialCluster));
        }
    });

    // Between two requests of other members, which may contradict it. When the node stops before,
    // its next start is told again.
    private Task ChangeAsync(Action change) => life.RunAsync(async () =>
    {
        await turn.ChangeAsync(async () =>
        {
            await DedicatedThread.SwitchTo();
            change();
        }).ConfigureAwait(false);

        // An engine that is about to start takes what counts by then.
        if (engine.IsKnown)
        {
            await keeper.SettleAsync(life.Stopping).ConfigureAwait(false);
        }
    });

    [LoggerMessage(130, LogLevel.Warning,
        "node {Other} and node {NodeId} created separate clusters from different settings; make "
        + "pgraft.initial_cluster the same on all members and restart them; if that does not help, "
        + "follow the advice in pgraft.settings_check")]
    private static partial void LogApart(ILogger logger, int other, int nodeId);
}
