// A row for each request: who answers it, and of what kind it is.
// Threading: immutable. Failure: a code without a row has no handler and no kind.
using PgRaft.Server.Protocol;

using static PgRaft.Server.Requests.RequestKind;

namespace PgRaft.Server.Requests;

internal delegate ValueTask RequestHandler(RequestContext context, ResponseBuilder response);

[Flags]
internal enum RequestKind
{
    None = 0,

    /// <summary>It may change replicated state, or leave a file, so that an answer that never came
    /// leaves its outcome unknown.</summary>
    Write = 1,

    /// <summary>It does no more than a little work in memory before it first waits, so it may run
    /// on the thread that read it.</summary>
    Quick = 2,

    /// <summary>Another member may pass it on to its leader.</summary>
    Forwardable = 4,
}

internal sealed record RequestRoutes(
    ClusterRequests Cluster, LogRequests Log, KvRequests Kv, RecoveryRequests Recovery,
    HealthRequests Health, DatabaseRequests Database, DatabaseOrders Orders,
    SettingsRequests Settings, LoginRequests Logins, ReplicaRequests Replicas,
    RecordRequests Records)
{
    private static readonly Dictionary<RequestCode, Route> Table = new()
    {
        [RequestCode.Init] = new(h => h.Cluster.InitAsync, Write),
        [RequestCode.AddNode] = new(h => h.Cluster.AddNodeAsync, Write | Forwardable),
        [RequestCode.RemoveNode] = new(h => h.Cluster.RemoveNodeAsync, Write | Forwardable),
        [RequestCode.GetNodes] = new(h => h.Cluster.GetNodesAsync),
        [RequestCode.Test] = new(h => h.Cluster.TestAsync),
        [RequestCode.SetDebug] = new(h => h.Cluster.SetDebugAsync),
        [RequestCode.TransferLeadership] = new(h => h.Cluster.TransferAsync, Write | Forwardable),
        [RequestCode.UpdateNode] = new(h => h.Cluster.UpdateNodeAsync, Write | Forwardable),
        [RequestCode.LogAppend] = new(h => h.Log.AppendAsync, Write | Quick | Forwardable),
        [RequestCode.LogWaitCommit] = new(h => h.Log.WaitCommitAsync),
        [RequestCode.LogWaitApply] = new(h => h.Log.WaitApplyAsync),
        [RequestCode.LogGetEntry] = new(h => h.Log.GetEntryAsync),
        [RequestCode.LogGetStats] = new(h => h.Log.GetStatsAsync),
        [RequestCode.LogGetReplication] = new(h => h.Log.GetReplicationAsync),
        [RequestCode.LogSync] = new(h => h.Log.SyncAsync),
        [RequestCode.EndpointStatus] = new(h => h.Log.EndpointStatusAsync),
        [RequestCode.History] = new(h => h.Cluster.GetHistoryAsync),
        [RequestCode.KvPut] = new(h => h.Kv.PutAsync, Write | Quick | Forwardable),
        [RequestCode.KvGet] = new(h => h.Kv.GetAsync, Quick),
        [RequestCode.KvDelete] = new(h => h.Kv.DeleteAsync, Write | Quick | Forwardable),
        [RequestCode.KvExists] = new(h => h.Kv.ExistsAsync, Quick),
        [RequestCode.KvListKeys] = new(h => h.Kv.ListKeysAsync),
        [RequestCode.KvGetStats] = new(h => h.Kv.GetStatsAsync),
        [RequestCode.KvCas] = new(h => h.Kv.CompareAndSetAsync, Write | Quick | Forwardable),
        [RequestCode.KvGetEntry] = new(h => h.Kv.GetEntryAsync, Quick),
        [RequestCode.Snapshot] = new(h => h.Recovery.SnapshotAsync),
        [RequestCode.Backup] = new(h => h.Recovery.BackupAsync, Write),
        [RequestCode.RecoverCluster] = new(h => h.Recovery.RecoverAsync, Write),
        [RequestCode.Restore] = new(h => h.Recovery.RestoreAsync, Write),
        [RequestCode.BackupInfo] = new(h => h.Recovery.BackupInfoAsync),
        [RequestCode.Health] = new(h => h.Health.GetHealthAsync),
        [RequestCode.Findings] = new(h => h.Health.GetFindingsAsync),
        [RequestCode.DatabaseReport] = new(h => h.Database.ReportAsync, Forwardable),
        [RequestCode.Database] = new(h => h.Database.GetAsync, Forwardable),
        [RequestCode.Switchover] = new(h => h.Orders.SwitchOverAsync, Write | Forwardable),
        [RequestCode.Failover] = new(h => h.Orders.FailOverAsync, Write | Forwardable),
        [RequestCode.Maintenance] = new(h => h.Orders.PauseAsync, Write | Forwardable),
        [RequestCode.SetFailover] = new(h => h.Orders.ConfigureAsync, Write | Forwardable),
        [RequestCode.Detach] = new(h => h.Orders.DetachAsync, Write),
        [RequestCode.GetFailover] = new(h => h.Database.GetFailoverAsync),
        [RequestCode.Upstreams] = new(h => h.Database.GetUpstreamsAsync),
        [RequestCode.UpstreamResults] = new(h => h.Database.TakeResultsAsync),
        [RequestCode.ReadInspection] = new(h => h.Database.ReadInspectionAsync),
        [RequestCode.DatabaseStatus] = new(h => h.Database.GetStatusAsync),
        [RequestCode.FailoverHistory] = new(h => h.Database.GetHistoryAsync),
        [RequestCode.WhyNeeded] = new(h => h.Database.GetWhyNeededAsync, Forwardable),
        [RequestCode.Zones] = new(h => h.Database.GetZonesAsync),
        [RequestCode.Generation] = new(h => h.Database.GetGenerationAsync),
        [RequestCode.Builds] = new(h => h.Database.GetBuildsAsync),
        [RequestCode.SetConfig] = new(h => h.Settings.SetAsync, Write | Forwardable),
        [RequestCode.Config] = new(h => h.Settings.GetAsync, Forwardable),
        [RequestCode.ConfigStatus] = new(h => h.Settings.GetStatusAsync, Forwardable),
        [RequestCode.BeginRestart] = new(h => h.Settings.BeginRestartAsync, Write | Forwardable),
        [RequestCode.Restart] = new(h => h.Settings.GetRestartAsync, Forwardable),
        [RequestCode.ChangeLoginRules] = new(h => h.Logins.ChangeAsync, Write),
        [RequestCode.SetLoginRules] = new(h => h.Logins.SetAsync, Write | Forwardable),
        [RequestCode.LoginRules] = new(h => h.Logins.GetAsync),
        [RequestCode.LoginRulesStatus] = new(h => h.Logins.GetStatusAsync, Forwardable),
        [RequestCode.AddReplica] = new(h => h.Replicas.AddAsync, Write | Forwardable),
        [RequestCode.Records] = new(h => h.Records.GetAsync),
        [RequestCode.SetRecord] = new(h => h.Records.SetAsync, Write | Forwardable),
    };

    public static bool Is(RequestCode code, RequestKind kind) =>
        Table.TryGetValue(code, out var route) && (route.Kind & kind) != 0;

    public Dictionary<RequestCode, RequestHandler> ToHandlers() =>
        Table.ToDictionary(row => row.Key, row => row.Value.Handler(this));

    private sealed record Route(Func<RequestRoutes, RequestHandler> Handler, RequestKind Kind = 0);
}
