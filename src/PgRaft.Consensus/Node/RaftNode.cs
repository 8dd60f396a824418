// One member of a cluster: opens its storage and its port, makes its parts (NodeParts), owns their
// order of starting and stopping, and hands on what callers ask.
//
// Start: storage -> parts -> port -> engine. Stop: the other way round.
// Threading: any thread. Failure: as IRaftNode says; what ends the node is told to NodeLifetime.
using Microsoft.Extensions.Logging;
using PgRaft.Consensus.Leadership;
using PgRaft.Consensus.Metrics;
using PgRaft.Consensus.Node;
using PgRaft.Consensus.Replication;
using PgRaft.Consensus.Transport;
using PgRaft.Consensus.Transport.Security;
using PgRaft.Core;
using PgRaft.Core.Failover;

namespace PgRaft.Consensus;

/// <inheritdoc cref="IRaftNode"/>
public sealed partial class RaftNode : IRaftNode
{
    private readonly NodeOptions _options;
    private readonly NodeSetup _setup;
    private readonly NodeLifetime _life;
    private readonly ILogger _logger;
    private PeerSecurity _security = PeerSecurity.None;
    private RuntimeOptions _runtime;
    private NodeStorage? _storage;
    private NodeParts? _parts;
    private PeerListener? _listener;
    private Task _reloading = Task.CompletedTask;
    private Task _keepingKey = Task.CompletedTask;
    private int _stopped;

    /// <summary>Prepares a node; nothing is opened before <see cref="StartAsync"/>.</summary>
    public RaftNode(NodeOptions options, StateMachine stateMachine, ILoggerFactory loggers)
    {
        _options = options = options with { Clock = new OrderedClock(options.Clock) };
        _runtime = options.Runtime;
        _logger = loggers.CreateLogger("raft");
        _life = new NodeLifetime(_logger);
        var replication = new ReplicationSettings(
            options.Clock.TimestampFrequency / 1000.0, options.HeartbeatIntervalMs,
            options.ElectionTimeoutMs);
        replication.SetBatchDelay(options.Runtime.MaxBatchDelayMs);
        _setup = new NodeSetup(
            options, () => Volatile.Read(ref _runtime), replication, stateMachine, _life,
            Meters, HandleForwardedAsync, _logger)
        {
            ReplicaHandler = () => ReplicaHandler,
        };
    }

    /// <inheritdoc/>
    public event Action? StatusChanged;

    /// <inheritdoc/>
    public Task<PgraftException> Failure => _life.Failure;

    /// <inheritdoc/>
    public ForwardHandler? ForwardHandler { get; set; }

    /// <inheritdoc/>
    public ForwardHandler? ReplicaHandler { get; set; }

    /// <inheritdoc/>
    public NodeMeters Meters { get; } = new();

    /// <inheritdoc/>
    public long Generation => _parts?.Member.Generations.Own ?? 0;

    /// <inheritdoc/>
    public string? GenerationId => _parts?.Member.Membership.ClusterIncarnation is { } id and not 0
        ? FormattableString.Invariant($"{Generation}-{id:x16}")
        : null;

    /// <inheritdoc/>
    public NewerGeneration? ReplacedBy => _parts?.Member.Generations.Newer;

    /// <inheritdoc/>
    public bool Leads => _parts?.Member.Loop.View.LeaderTerm is not null;

    /// <inheritdoc/>
    public NodeStatus Status => HasEngine ? Parts.Status.Get() : new NodeStatus();

    /// <inheritdoc/>
    public int LeaderId => HasEngine ? Parts.Member.Role.LeaderId : 0;

    /// <inheritdoc/>
    public int DataVersion => Parts.Member.Versions.Written;

    /// <summary>What the node consists of.</summary>
    internal NodeParts Parts =>
        _parts ?? throw new InvalidOperationException("The node is not started.");

    private NodeStorage Storage =>
        _storage ?? throw new InvalidOperationException("The node is not started.");

    private bool HasEngine => _parts is { Member.Engine.IsKnown: true };

    /// <inheritdoc/>
    public async Task StartAsync(CancellationToken token)
    {
        try
        {
            var startedAt = _options.Clock.GetUtcNow();
            await DedicatedThread.SwitchTo();
            _security = PeerSecurity.Load(
                _options.SecretFile, Volatile.Read(ref _runtime).Tls, _options.Self);
            _security.Watch(_logger, _options.Clock);
            var parts = Open(startedAt);
            var membership = parts.Member.Membership;
            membership.SayIfForgotten();
            int port = _options.ListenPort > 0 ? _options.ListenPort : _options.Self.Port;
            if (!_options.IsReplica)
            {
                await ListenAsync(parts, port, token).ConfigureAwait(false);
            }
            else if (membership.TakesEntries)
            {
                throw new PgraftException(
                    StatusCode.WrongState, "a member cannot be a read replica", null,
                    "Unset \"pgraft.replica_of\", and remove this member while it runs.");
            }

            await parts.Cluster.Conflicts.WaitForConflictingPeersAsync(token).ConfigureAwait(false);
            await parts.Cluster.Engines.StartAsync(token).ConfigureAwait(false);
            await parts.Member.Keeper.SettleAsync(token).ConfigureAwait(false);
            KeepKey(parts);
            if (_options.IsReplica)
            {
                return;
            }

            LogStarted(
                _logger, _setup.SelfId, _options.ListenAddress, port, _options.Self.Host,
                parts.Member.Log.Term, parts.Member.Log.Records.LastIndex);
            membership.SayIfRemoved();
            membership.CompareAddress(parts.Member.Active.Members);
        }
        catch
        {
            await StopAsync(CancellationToken.None).ConfigureAwait(false);
            throw;
        }
    }

    /// <inheritdoc/>
    public void Reload(RuntimeOptions options)
    {
        Volatile.Write(ref _runtime, options);
        _setup.Replication.SetBatchDelay(options.MaxBatchDelayMs);
        _parts?.Member.Applier.OptionsChanged();
        _security.Key?.Review();
        _reloading = ReloadSecurityAsync(_reloading, options);
    }

    /// <inheritdoc/>
    public async Task StopAsync(CancellationToken token)
    {
        if (Interlocked.Exchange(ref _stopped, 1) != 0)
        {
            return;
        }

        _security.Dispose();
        await _life.StopAsync().ConfigureAwait(false);
        await _keepingKey.ConfigureAwait(false);
        if (_listener is not null)
        {
            await _listener.DisposeAsync().ConfigureAwait(false);
        }

        if (_parts is not null)
        {
            await _parts.DisposeAsync().ConfigureAwait(false);
        }

        if (_storage is not null)
        {
            // Waits for the disk.
            await DedicatedThread.SwitchTo();
            _storage.Dispose();
        }

        _life.Stopped();
    }

    /// <inheritdoc/>
    public async ValueTask DisposeAsync()
    {
        await StopAsync(CancellationToken.None).ConfigureAwait(false);
        _life.Dispose();
    }

    /// <inheritdoc/>
    public ValueTask<Proposal> ProposeAsync(
        ReadOnlyMemory<byte> command, long expectedTerm, CancellationToken token) =>
        Parts.Leader.Proposals.ProposeAsync(command, expectedTerm, token);

    /// <inheritdoc/>
    public ValueTask<long> ReadBarrierAsync(CancellationToken token) =>
        Parts.Leader.Reads.BarrierAsync(token);

    /// <inheritdoc/>
    public ValueTask<ReadOnlyMemory<byte>> ForwardToLeaderAsync(
        ReadOnlyMemory<byte> request, CancellationToken token) =>
        Parts.Member.Client.ForwardAsync(request, token);

    /// <inheritdoc/>
    public long CountPacketsLostTo(int nodeId) => Parts.Member.Client.CountPacketsLostTo(nodeId);

    /// <inheritdoc/>
    public void WatchForRecovery(IReadOnlyCollection<MemberAddress> replicas) =>
        Parts.Member.Generations.Watch(replicas, Parts.Member.Peers);

    /// <inheritdoc/>
    public ValueTask<ReadOnlyMemory<byte>> AskMemberAsync(
        MemberAddress member, ReadOnlyMemory<byte> request, CancellationToken token) =>
        Parts.Replica.AskAsync(member, request, token);

    /// <inheritdoc/>
    public ValueTask WaitCommittedAsync(long index, CancellationToken token) =>
        Parts.Member.Log.WaitCommittedAsync(index, token);

    /// <inheritdoc/>
    public ValueTask WaitAppliedAsync(long index, CancellationToken token) =>
        Parts.Member.Applier.WaitAppliedAsync(index, token);

    /// <inheritdoc/>
    public ValueTask<LogEntryView> ReadEntryAsync(long index, CancellationToken token) =>
        Storage.ReadEntryAsync(index);

    /// <inheritdoc/>
    public Task ProbeStorageAsync(CancellationToken token) => Storage.ProbeAsync(token);

    /// <inheritdoc/>
    public Task BootstrapAsync(CancellationToken token) =>
        Parts.Cluster.Founding.BootstrapAsync(token);

    /// <inheritdoc/>
    public Task AddMemberAsync(
        MemberAddress member, IProgress<JoinProgress>? progress, CancellationToken token) =>
        Parts.Leader.Changes.AddAsync(member, progress, token);

    /// <inheritdoc/>
    public Task RemoveMemberAsync(int nodeId, CancellationToken token) =>
        Parts.Leader.Changes.RemoveAsync(nodeId, token);

    /// <inheritdoc/>
    public Task UpdateMemberAsync(MemberAddress member, CancellationToken token) =>
        Parts.Leader.Changes.MoveAsync(member, token);

    /// <inheritdoc/>
    public Task TransferLeadershipAsync(int targetId, CancellationToken token) =>
        targetId == _setup.SelfId
            ? Parts.Leader.Reads.ConfirmLeadershipAsync(token)
            : Parts.Leader.Transfer.ToAsync(targetId, token);

    /// <inheritdoc/>
    public Task<int> YieldLeadershipAsync(CancellationToken token) =>
        Parts.Leader.Yield.YieldAsync(token);

    /// <inheritdoc/>
    public Task PrepareToStopAsync() =>
        Failure.IsCompleted ? Task.CompletedTask : Parts.Leader.Transfer.BeforeStopAsync();

    /// <inheritdoc/>
    public async Task<long> SnapshotAsync(CancellationToken token) =>
        (await Parts.Member.Applier.SnapshotAsync(token).ConfigureAwait(false)).Index;

    /// <inheritdoc/>
    public Task<BackupInfo> BackupAsync(string path, CancellationToken token) =>
        Parts.Cluster.Backups.WriteAsync(path, token);

    /// <inheritdoc/>
    public Task<BackupInfo> ReadBackupAsync(string path, CancellationToken token) =>
        Parts.Cluster.Backups.ReadAsync(path, token);

    /// <inheritdoc/>
    public Task<BackupInfo> RestoreAsync(string path, CancellationToken token) =>
        Parts.Cluster.Restoration.RestoreAsync(path, token);

    /// <inheritdoc/>
    public Task<RecoveryResult> RecoverAloneAsync(CancellationToken token) =>
        Parts.Cluster.Recovery.RecoverAsync(token);

    /// <inheritdoc/>
    public IReadOnlyList<LeadershipChange> GetHistory() =>
        _parts?.Member.History.ToArray() ?? [];

    /// <inheritdoc/>
    public IReadOnlyList<MemberView> GetMembers() => Parts.Members.GetMembers();

    /// <inheritdoc/>
    public IReadOnlyList<FollowerProgress> GetReplication() =>
        _parts?.Members.GetReplication() ?? [];

    /// <inheritdoc/>
    public NodeFacts GetFacts() => Parts.Facts.Get();

    /// <inheritdoc/>
    public void NoteFlush(TimeSpan time) => _storage?.Log.SyncTimes.NoteOtherFlush(time);

    /// <inheritdoc/>
    public string? FindLostAddress() => _listener?.FindLostAddress()?.ToString();

    private ValueTask<ReadOnlyMemory<byte>> HandleForwardedAsync(
        int senderId, ReadOnlyMemory<byte> request, CancellationToken token)
    {
        var handler = ForwardHandler
            ?? throw new InvalidDataException("This node takes no forwarded requests.");
        return handler(senderId, request, token);
    }

    private NodeParts Open(DateTimeOffset startedAt)
    {
        _storage = NodeStorage.Open(_options, _setup.StateMachine);
        foreach (string rejected in _storage.Snapshots.Rejected)
        {
            LogDamagedSnapshot(_logger, rejected);
        }

        _security = _security == PeerSecurity.None ? ByMemberKey() : _security;
        _security.AlsoAccept(Volatile.Read(ref _runtime).PreviousSecurity, ByMemberKey);
        _parts = new NodeParts(_setup, _storage, _security, startedAt);
        _parts.Changed += () => StatusChanged?.Invoke();
        _parts.Member.Applier.Start();
        return _parts;
    }

    private PeerSecurity ByMemberKey() =>
        _options.Database is { } database && _storage?.Configurations is { } configurations
            ? PeerSecurity.Of(new MemberKey(
                _options, database, _setup.Runtime,
                () => configurations.Latest.Configuration.Addresses.Select(a => a.NodeId)))
            : PeerSecurity.None;

    private void KeepKey(NodeParts parts)
    {
        if (_security.Key is { } key)
        {
            parts.Member.Keeper.Settled += key.Review;
            parts.Cluster.Engines.Started += key.Review;
            _keepingKey = _life.RunAsync(() => key.KeepAsync(
                id => _ = parts.Member.Others.Find(id)?.GreetAsync(), _logger, _life.Stopping));
        }
    }

    private Task ListenAsync(NodeParts parts, int port, CancellationToken token)
    {
        _listener = new PeerListener(parts.Requests, _logger)
        {
            Meters = Meters,
            OwnId = _setup.SelfId,
            Security = _security,
        };
        return _listener.StartAsync(_options.ListenAddress, port, token);
    }

    private async Task ReloadSecurityAsync(Task before, RuntimeOptions options)
    {
        await DedicatedThread.SwitchTo();
        await before.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        _security.Reload(options.Tls, _logger);
        if (_parts is not null)
        {
            _security.AlsoAccept(options.PreviousSecurity, ByMemberKey);
        }
    }

    [LoggerMessage(101, LogLevel.Information,
        "node {NodeId} started, listening on {ListenAddress}:{Port} for peers that connect to "
        + "{Host}, term {Term}, log up to index {LastIndex}")]
    private static partial void LogStarted(
        ILogger logger, int nodeId, string listenAddress, int port, string host, long term,
        long lastIndex);

    [LoggerMessage(103, LogLevel.Warning, "skipped a damaged snapshot: {What}")]
    private static partial void LogDamagedSnapshot(ILogger logger, string what);
}
