// The loop that runs MemberState: it reads the server's state, executes the orders, and asks the
// leader. It decides nothing.
//
// Threading: one loop; Reload and View from any thread. Failure: an order that fails is told to the
// state machine; a turn that fails is repeated. Without turns the permit ends by itself.
using Microsoft.Extensions.Logging;

using PgRaft.Consensus;
using PgRaft.Core;
using PgRaft.Core.Failover;
using PgRaft.Server.Logging;

namespace PgRaft.Server.Database;

internal sealed class DatabaseMember(
    IRaftNode node, IDatabase database, DatabaseLeader leader,
    NodeOptions nodeOptions, string databaseDirectory, DatabaseOptions options, ILogger logger)
    : IAsyncDisposable
{
    private const int RetryMs = 80;
    private const int LeaveLimitMs = 2000;

    private static readonly TimeSpan BlockedAfter = TimeSpan.FromMilliseconds(300);

    private readonly DiskProbe _probe =
        new(databaseDirectory, nodeOptions.DataDirectory, () => database.NowMs, node.NoteFlush);

    private readonly LocalServer _server = new(
        database, nodeOptions.Self.NodeId, nodeOptions.DataDirectory, databaseDirectory, logger);

    private readonly CancellationTokenSource _stopping = new();
    private readonly Alarm _alarm = new();
    private readonly PostmasterWatch _postmaster = new();
    private readonly string _hostName = Environment.MachineName;
    private readonly UpstreamChecks _checks = new(nodeOptions.Self.NodeId);
    private readonly SemaphoreSlim _turn = new(1, 1);
    private readonly RepeatedError _error = new(logger);
    private readonly StatusLog _statusLog = new(logger);
    private readonly ServerListFile _serverList = new(nodeOptions.DataDirectory, logger);
    private readonly SettingsFile _settings = new(node, database, nodeOptions);
    private readonly InspectionFile _inspection = new(nodeOptions.DataDirectory);
    private volatile MemberState _member = new(nodeOptions.Self.NodeId, leader.Kind);
    private volatile DatabaseOptions _options = options;
    private volatile FailoverState? _seenState;
    private volatile int _seenLeaderId;
    private volatile ServerState? _shown;
    private volatile bool _hasReportedDisabled;
    private bool _isWatching;
    private long _answeredMs = long.MinValue / 2;
    private HistoryLog? _history;
    private Task _running = Task.CompletedTask;
    private Task _excusing = Task.CompletedTask;
    private volatile int _askedId;
    private volatile string? _diskFault;

    /// <summary>How to connect to each of the other servers that are up, to follow it.</summary>
    public IEnumerable<(int NodeId, string ConnInfo)> Upstreams => _options.IsManaged
        ? _checks.Targets.Select(m => (m.NodeId, _options.TrialOf(m.Address!)))
        : [];

    /// <summary>What is to be shown of the database; null = replication is not managed.</summary>
    public DatabaseView? View => _shown is { } server && leader.State is { } failover
        ? new DatabaseView(
            SelfId, failover, server with { Permit = database.Permit },
            _member.Answer, Volatile.Read(ref _answeredMs), database.NowMs)
        {
            HostFindings = _inspection.Last.Findings,
            Backups = _inspection.Last.Backups,
            Jobs = _inspection.Jobs,
            DiskFault = _diskFault,
        }
        : null;

    /// <summary>This server's login rules.</summary>
    public LoginFiles Logins { get; } =
        new(node, database, nodeOptions.DataDirectory, options, logger);

    private int SelfId => nodeOptions.Self.NodeId;

    // Not managed, and the leader knows it.
    private bool IsIdle => !_options.IsManaged && (_hasReportedDisabled || _server.Record is null);

    public void Start()
    {
        _server.Open();
        _serverList.Open();
        _history = new HistoryLog(
            logger, TimeProvider.System.GetUtcNow().ToUnixTimeMilliseconds(),
            _server.Record?.Epoch ?? long.MaxValue);
        node.StatusChanged += OnStatusChanged;
        _running = Task.Run(RunAsync);
    }

    public void Reload(DatabaseOptions changed)
    {
        if (changed.ConnInfo != _options.ConnInfo)
        {
            _checks.Repeat();
        }

        _options = changed;
        Logins.Reload(changed);
        _alarm.Ring();
    }

    /// <summary>What a process has found that tried the <see cref="Upstreams"/>.</summary>
    public void OnChecked(IEnumerable<(int NodeId, Reach Reach, string? Text)> found)
    {
        _checks.OnResults(found, database.NowMs);
        _alarm.Ring();
    }

    /// <summary>Tells the leader without delay what the host lacks.</summary>
    public async Task ReadInspectionAsync()
    {
        await _inspection.ReadAsync().ConfigureAwait(false);
        _alarm.Ring();
    }

    /// <summary>Before the server stops: lets the others know, and waits until one of them need not
    /// wait for this server any more. The only member has no others to wait for.</summary>
    public async Task LeaveAsync()
    {
        _alarm.Ring();
        long giveUpMs = database.NowMs + LeaveLimitMs;
        while (database.NowMs < giveUpMs && _options.IsManaged && _server.Record is not null
            && node.GetMembers().Count > 1 && _member.IsAwaited(leader.State))
        {
            await Task.Delay(MemberState.BusyPauseMs).ConfigureAwait(false); // between two turns
        }
    }

    /// <summary>Takes this server out of replication management, and lets it commit without a
    /// permit.</summary>
    /// <exception cref="PgraftException">It takes part.</exception>
    public async Task DetachAsync()
    {
        if (_options.IsManaged)
        {
            throw new PgraftException(
                StatusCode.WrongState,
                "this server is managed",
                "If it were detached now, it could commit alongside another primary.",
                "Set \"pgraft.manage_replication\" to off on this server first, and make sure that "
                    + "no other server takes writes.");
        }

        await _turn.WaitAsync(_stopping.Token).ConfigureAwait(false);
        try
        {
            await _server.DetachAsync().ConfigureAwait(false);
            _member = new MemberState(SelfId, leader.Kind);
        }
        finally
        {
            _turn.Release();
        }
    }

    public async ValueTask DisposeAsync()
    {
        node.StatusChanged -= OnStatusChanged;
        await _stopping.CancelAsync().ConfigureAwait(false);
        await _running.ConfigureAwait(false);
        await _serverList.Written.ConfigureAwait(false);
        await _excusing.ConfigureAwait(false);
        _probe.Dispose();
        _stopping.Dispose();
        _alarm.Dispose();
        _postmaster.Dispose();
        _turn.Dispose();
    }

    // Comes with every batch that is applied.
    private void OnStatusChanged()
    {
        if (!IsIdle
            && (!ReferenceEquals(leader.State, _seenState) || node.LeaderId != _seenLeaderId))
        {
            _alarm.Ring();
        }
    }

    private async Task RunAsync()
    {
        try
        {
            while (true)
            {
                int pauseMs = await TakeTurnAsync().ConfigureAwait(false);
                await _alarm.WaitAsync(pauseMs, _stopping.Token).ConfigureAwait(false);
            }
        }
        catch (OperationCanceledException)
        {
            // The node stops.
        }
    }

    // Returns how long until the next one.
    private async Task<int> TakeTurnAsync()
    {
        await _turn.WaitAsync(_stopping.Token).ConfigureAwait(false);
        try
        {
            bool isManaged = _options.IsManaged;
            await (isManaged ? WatchAsync(StepAsync()) : ReportDisabledAsync())
                .ConfigureAwait(false);
            _error.End();

            // A read replica gets a new state with the answer.
            return !isManaged ? MemberState.UsualPauseMs
                : leader.IsReplica && !ReferenceEquals(leader.State, _seenState) ? 0
                : _member.PauseMs;
        }
        catch (Exception e) when (e is not OutOfMemoryException)
        {
            // The next turn may go better; without any this server would lose its permit.
            _stopping.Token.ThrowIfCancellationRequested();
            _error.Log(ErrorText.Of(e));
            return Math.Clamp(_member.PauseMs, RetryMs, MemberState.UsualPauseMs);
        }
        finally
        {
            _turn.Release();
        }
    }

    // A turn can wait for a disk, here or in the worker's main thread. The member then gets no
    // permit, and is replaced like any silent one; this only tells the leader why. A leader of
    // release 1.3 would take that for a whole report.
    private async Task WatchAsync(Task turn)
    {
        long awaited = 0;
        while (!turn.IsCompleted)
        {
            await turn.WaitAsync(BlockedAfter)
                .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            if (turn.IsCompleted)
            {
                break;
            }

            _ = CountLostPackets();
            var probe = _probe.Look(isUrgent: true);
            if (awaited != 0 && awaited == probe.Awaited)
            {
                _diskFault ??= $"it waits for its disk for {probe.Disk}";
            }

            awaited = probe.Awaited;
            if (awaited != 0 && _excusing.IsCompleted && !leader.IsReplica
                && node.DataVersion >= DataVersions.WithRecords)
            {
                _excusing = ExcuseAsync(probe.Disk);
            }
        }

        await turn.ConfigureAwait(false);
    }

    private async Task ExcuseAsync(string disk)
    {
        Task asking =
            leader.AskAsync(new() { NodeId = SelfId, BlockedBy = disk }, _stopping.Token).AsTask();
        await asking.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
    }

    // The member may give its leader up while it waits, so the count is that of the one it asked.
    private long CountLostPackets() => leader.IsReplica ? 0 : node.CountPacketsLostTo(_askedId);

    private async ValueTask<DatabaseAnswer> AskAsync(DatabaseReport report)
    {
        _askedId = node.LeaderId;
        var (askedMs, lost) = (database.NowMs, CountLostPackets());
        DatabaseAnswer? answer = null;
        try
        {
            return answer = await leader.AskAsync(report, _stopping.Token).ConfigureAwait(false);
        }
        finally
        {
            long nowMs = database.NowMs;
            bool hasLost = CountLostPackets() > lost;
            _member.OnExchange(new(_askedId, nowMs - askedMs, answer is not null, hasLost), nowMs);
            if (_askedId == SelfId && _seenState?.Primary is { } primaryId)
            {
                _member.OnLostToPrimary(primaryId, node.CountPacketsLostTo(primaryId), nowMs);
            }
        }
    }

    private async Task StepAsync()
    {
        if (_seenState?.Restart?.NodeId != leader.State?.Restart?.NodeId)
        {
            _checks.Repeat();
        }

        (_hasReportedDisabled, _seenLeaderId, _seenState) = (false, node.LeaderId, leader.State);
        _history!.Write(_seenState);
        WatchSilentReplicas();
        while (true)
        {
            var input = await ReadInputAsync(_seenState).ConfigureAwait(false);
            var order = _member.Step(input, database.NowMs);
            if (order is not MemberOrder.Ask ask)
            {
                await ExecuteAsync(order).ConfigureAwait(false);
                continue;
            }

            (_shown, _diskFault) = (input.Server, ask.Report.Work?.DiskFault);
            var report = leader.IsReplica
                ? ask.Report with { RaftPort = nodeOptions.Self.Port }
                : ask.Report;
            var answer = await AskAsync(report).ConfigureAwait(false);
            foreach (var last in _member.OnAnswer(answer, leader.State))
            {
                await ExecuteAsync(last).ConfigureAwait(false);
            }

            Volatile.Write(ref _answeredMs, database.NowMs);
            _statusLog.Write(answer.Status, ask.Report, database.NowMs);
            _serverList.Update(answer, database.NowMs);
            if (_seenState is { IsSteady: true } && !input.Server.IsEnding
                && _checks.Begin(
                    answer.Members ?? [], input.Server, database.NowMs, answer.WantedCheck))
            {
                await database.CheckUpstreamsAsync().ConfigureAwait(false);
            }

            if (_seenState is { IsSteady: true } steady && steady.Revision == answer.Revision)
            {
                Logins.Follow(steady, input.Server);
                await _settings.FollowAsync(steady, input.Server).ConfigureAwait(false);
            }

            return;
        }
    }

    // A recovery may have made one of them the primary of a new generation.
    private void WatchSilentReplicas()
    {
        if (!leader.IsReplica && (_serverList.Replicas is [_, ..] || _isWatching))
        {
            var rows = View?.Members ?? [];
            MemberAddress[] silent =
            [
                .. _serverList.Replicas.Where(
                    r => !rows.Any(row => row.NodeId == r.NodeId && row.Address is not null)),
            ];
            _isWatching = silent is [_, ..];
            node.WatchForRecovery(silent);
        }
    }

    // A primary on which management is switched off is the operator's, and is not replaced because
    // it is silent.
    private async Task ReportDisabledAsync()
    {
        if (!IsIdle)
        {
            var input = await ReadInputAsync(leader.State).ConfigureAwait(false);
            var report = MemberReport.Of(SelfId, input) with { IsOff = true };
            await leader.AskAsync(report, _stopping.Token).ConfigureAwait(false);
            _hasReportedDisabled = true;
        }
    }

    private async Task<MemberInput> ReadInputAsync(FailoverState? failover)
    {
        var server = _settings.Complete(await _server.GetStateAsync().ConfigureAwait(false));
        _inspection.Follow(database.NowMs);
        server = server with { Logins = Logins.State, Lacks = _inspection.Last.Lacks };
        _probe.Flushes = _options.Flushes;
        server = server with { Probe = _probe.Look(isUrgent: server.StalledMs > 0) };
        long answeredCheck = _checks.Answered;
        var current = _options;
        return new MemberInput(
            failover, server, _server.Record, [.. node.GetMembers().Select(m => m.Address.NodeId)],
            new MemberSettings(
                current.Priority, current.HostOr(nodeOptions.Self.Host), server.Port,
                current.ConnInfo, current.Zone.Length == 0 ? null : current.Zone, _hostName),
            _checks.Results, _postmaster.HangsMs(database.NowMs))
        {
            Generation = node.Generation,
            Met = node.ReplacedBy,
            AnsweredCheck = answeredCheck,
        };
    }

    private async Task ExecuteAsync(MemberOrder order)
    {
        if (await _server.ExecuteAsync(order, _options, _seenState, _member.Answer)
            .ConfigureAwait(false) is { } failure)
        {
            _member.OnFailure(failure);
        }
    }
}
