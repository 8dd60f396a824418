// A member's part in keeping the database available: it tells the leader what its server is like,
// gets the permit to commit, and does what MemberDecision says.
//
// Every turn looks at the server first and then takes the one step that is due. What PostgreSQL has
// not finished is seen by the next look, so a turn repeats nothing and waits for nothing, and the
// worker may end at any time.
//
// Why it is hard: the order of three things. The promise to leave an epoch is on disk before the
// leader hears of it; the gate is closed, or the WAL receiver gone, before the promise; and how
// much WAL there is is read after both.
//
// Threading: one loop; Reload and Status from any thread. Failure: a turn that fails is repeated;
// without turns the permit ends by itself.
using Microsoft.Extensions.Logging;

using PgRaft.Consensus;
using PgRaft.Core;
using PgRaft.Core.Failover;
using PgRaft.Server.Logging;

namespace PgRaft.Server.Database;

internal sealed partial class DatabaseMember : IAsyncDisposable
{
    // While PostgreSQL is at something that others wait for, and otherwise.
    private const int SoonMs = 10;
    private const int UsualMs = 250;

    // What others wait for is done by then, or waits for something itself.
    private const int BusyLimitMs = 30_000;

    // A role that a standby does not go by after so long is written again.
    private const int RoleLimitMs = 2000;

    private readonly IRaftNode _node;
    private readonly StateMachine _state;
    private readonly IDatabase _database;
    private readonly DatabaseLeader _leader;
    private readonly NodeOptions _nodeOptions;
    private readonly string _databaseDirectory;
    private readonly ILogger _logger;
    private readonly CancellationTokenSource _stopping = new();
    private readonly SemaphoreSlim _changed = new(0, 1);
    private readonly SemaphoreSlim _turn = new(1, 1);
    private volatile DatabaseOptions _options;
    private MemberRecord? _record;
    private FailoverState? _seenState;
    private int _seenLeaderId;
    private DatabaseAnswer _answer = new();
    private RoleSettings? _role;
    private long _roleSetMs;
    private long _promotedMs;
    private long _stateSinceMs;
    private ulong _drainedLsn;
    private SyncQuorum? _inForce;
    private string? _note;
    private readonly Trouble _trouble = new();
    private readonly ServerProblems _problems;
    private Task _running = Task.CompletedTask;

    public DatabaseMember(
        IRaftNode node, StateMachine state, IDatabase database, DatabaseLeader leader,
        NodeOptions nodeOptions, string databaseDirectory, DatabaseOptions options, ILogger logger)
    {
        _node = node;
        _state = state;
        _database = database;
        _leader = leader;
        _nodeOptions = nodeOptions;
        _databaseDirectory = databaseDirectory;
        _problems = new ServerProblems(databaseDirectory);
        _options = options;
        _logger = logger;
    }

    private int SelfId => _nodeOptions.Self.NodeId;

    public void Start()
    {
        _record = MemberRecordFile.Read(_nodeOptions.DataDirectory);
        LearnOfRestore();
        _node.StatusChanged += OnStatusChanged;
        _running = Task.Run(RunAsync);
    }

    public void Reload(DatabaseOptions options)
    {
        _options = options;
        Wake();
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
            MemberRecordFile.Delete(_nodeOptions.DataDirectory);
            _record = null;
            ForgetRestore();
            if ((await _database.LookAsync().ConfigureAwait(false)).Role == ServerRole.Primary)
            {
                // Its commits would go on waiting for standbys, and the next start be closed.
                await _database.SetRoleAsync(new RoleSettings(0)).ConfigureAwait(false);
                _role = null;
            }

            _database.Open();
            _logger.DatabaseDetached();
        }
        finally
        {
            _turn.Release();
        }
    }

    public async ValueTask DisposeAsync()
    {
        _node.StatusChanged -= OnStatusChanged;
        await _stopping.CancelAsync().ConfigureAwait(false);
        await _running.ConfigureAwait(false);
        _stopping.Dispose();
        _changed.Dispose();
        _turn.Dispose();
    }

    // Comes with every batch that is applied.
    private void OnStatusChanged()
    {
        if (!IsIdle && (!ReferenceEquals(_state.Failover, Volatile.Read(ref _seenState))
            || _node.LeaderId != Volatile.Read(ref _seenLeaderId)))
        {
            Wake();
        }
    }

    private void Wake()
    {
        try
        {
            if (_changed.CurrentCount == 0)
            {
                _changed.Release();
            }
        }
        catch (Exception e) when (e is SemaphoreFullException or ObjectDisposedException)
        {
            // Somebody else has woken it, or it has ended.
        }
    }

    private async Task RunAsync()
    {
        while (!_stopping.IsCancellationRequested)
        {
            bool isSoon = false;
            try
            {
                isSoon = await TakeTurnAsync().ConfigureAwait(false);
                _trouble.End();
            }
            catch (OperationCanceledException) when (_stopping.IsCancellationRequested)
            {
                return;
            }
            catch (Exception e) when (e is not OutOfMemoryException)
            {
                // The next turn may go better; without any this server would lose its permit.
                _note = ErrorText.Of(e);
                _trouble.Say(_logger, _note);
            }

            try
            {
                await _changed.WaitAsync(isSoon ? SoonMs : UsualMs, _stopping.Token)
                    .ConfigureAwait(false);
            }
            catch (OperationCanceledException)
            {
                return;
            }
        }
    }

    private async Task<bool> TakeTurnAsync()
    {
        await _turn.WaitAsync(_stopping.Token).ConfigureAwait(false);
        try
        {
            if (_options.IsManaged)
            {
                _hasSaidOff = false;
                return await TurnAsync().ConfigureAwait(false);
            }

            await SayOffAsync().ConfigureAwait(false);
            return false;
        }
        finally
        {
            _turn.Release();
        }
    }

    // Whether the next one is due at once.
    private async Task<bool> TurnAsync()
    {
        var state = _state.Failover;
        Volatile.Write(ref _seenLeaderId, _node.LeaderId);
        if (!ReferenceEquals(state, _seenState))
        {
            Volatile.Write(ref _seenState, state);
            _stateSinceMs = _database.NowMs;
        }

        var seen = await _database.LookAsync().ConfigureAwait(false);
        bool isSoon = false;
        _wantsToLeave = false;
        await FenceAsync(state).ConfigureAwait(false);
        _note = WhyLeftAlone(state, seen);
        if (state is not null && _note is null && seen.Role != ServerRole.Starting
            && !IsOnlyEnding(state, seen))
        {
            isSoon = await StepAsync(state, seen).ConfigureAwait(false);
            seen = await _database.LookAsync().ConfigureAwait(false);
        }

        await AskAsync(state, seen).ConfigureAwait(false);
        return seen.IsEnding || (isSoon && _database.NowMs - _stateSinceMs < BusyLimitMs);
    }

    // After the order to restart there are some more turns. The server must come back without an
    // upstream, and a rewind replaces the record, with any promise in it. Only the cluster's
    // primary has something left to do: the others wait for its report.
    private bool IsOnlyEnding(FailoverState? state, ServerState seen) =>
        seen.IsEnding && state?.Primary != SelfId;

    // A server that was never one of the cluster's may hold anything.
    private string? WhyLeftAlone(FailoverState? state, ServerState seen)
    {
        if (state is null)
        {
            return null;
        }

        if (seen.SystemId != state.SystemId)
        {
            return "its data belongs to another database cluster (system identifier)";
        }

        if (_record is null && seen.Role == ServerRole.Primary && state.Primary != SelfId)
        {
            return "it is an independent primary, and was never a standby of this cluster";
        }

        return null;
    }

    private async Task<bool> StepAsync(FailoverState state, ServerState seen)
    {
        // One that was started before replication was managed.
        if (state.Primary != SelfId && _database.IsOpen)
        {
            _database.SetPermit(state.Epoch, 0, isHeld: false);
        }

        if (_record is null)
        {
            // A member that joins what it follows already: its timelines are those of the cluster.
            Keep(new MemberRecord { SystemId = state.SystemId, Line = state.Line.Timelines });
        }
        else if (seen.Role == ServerRole.Primary && state.Primary != SelfId
            && _record.Following.Count > 0)
        {
            // One that was promoted by hand has its own timeline, whatever its number.
            Keep(_record with { Following = [] });
        }

        var history = HistoryOf(seen);
        var step = MemberDecision.Next(state, new ServerObservation
        {
            NodeId = SelfId,
            Epoch = _record!.Epoch,
            ReportedEpoch = _record.ReportedEpoch,
            IsPrimary = seen.Role == ServerRole.Primary,
            Upstream = seen.Role == ServerRole.Standby && seen.RoleEpoch == _record.Epoch
                ? seen.RoleUpstream
                : 0,
            History = history,
            EndLsn = seen.EndLsn,
            StoppedAtLsn = seen.IsReceiving ? 0 : seen.ReplayedLsn,
            NeededLsn = seen.NeededLsn,
            PrimaryTimeline = _answer.PrimaryTimeline,
            InForce = _inForce,
        });
        LearnLine(state, seen, history);
        WatchCatchUp(state, seen, history);
        if (step is MemberStep.Wait or MemberStep.Follow && IsTooFarBehind(state, seen))
        {
            step = MemberStep.Clone;
        }

        switch (step)
        {
            case MemberStep.Report:
                return await PromiseAsync(state, seen).ConfigureAwait(false);
            case MemberStep.Promote when !_isRestored || _record.ReportedEpoch == state.Epoch:
                return await PromoteAsync(state, seen).ConfigureAwait(false);
            case MemberStep.Register:
                KeepEpoch(state, history);
                return true;
            case MemberStep.ApplyQuorum:
                KeepEpoch(state, history);
                await SetRoleAsync(PrimaryRole(state, state.Quorums[^1])).ConfigureAwait(false);
                _inForce = state.Quorums[^1];
                return false;
            case MemberStep.Follow or MemberStep.Rewind or MemberStep.Clone:
                return await JoinAsync(state, seen, step).ConfigureAwait(false);
            default:
                return state.Phase != EpochPhase.Running
                    || (state.Primary == SelfId && state.Successor != 0);
        }
    }

    private TimelineHistory HistoryOf(ServerState seen)
    {
        IReadOnlyList<Timeline> known = _record is null ? []
            : seen.Role == ServerRole.Primary ? _record.Line
            : [.. _record.Line, .. _record.Following];
        int newest = Math.Max(Math.Max(seen.Timeline, seen.NeededTimeline), 1);
        return TimelineFiles.Read(_databaseDirectory, newest, known, SelfId);
    }

    // Whoever has had WAL of the registered timeline from its primary has that timeline.
    private void LearnLine(FailoverState state, ServerState seen, TimelineHistory history)
    {
        bool follows = state.Phase == EpochPhase.Running && _record!.Epoch == state.Epoch
            && seen.Role == ServerRole.Standby && seen.IsReceiving
            && seen.RoleEpoch == state.Epoch && seen.RoleUpstream == state.Primary
            && history.Newest.Number == state.Line.Newest.Number;
        if (follows && !_record!.Line.SequenceEqual(state.Line.Timelines))
        {
            Keep(_record with { Line = state.Line.Timelines });
        }
    }

    private void Keep(MemberRecord record)
    {
        record.Write(_nodeOptions.DataDirectory);
        _record = record;
    }

    // Of the primary: a timeline that it has begun itself comes from this epoch.
    private void KeepEpoch(FailoverState state, TimelineHistory history)
    {
        bool isNew = state.Phase == EpochPhase.Promoting
            && !_record!.Line.Contains(history.Newest);
        if (isNew || _record!.Epoch != state.Epoch)
        {
            Keep(_record! with
            {
                Epoch = state.Epoch,
                Line = isNew
                    ?
                    [
                        .. history.Timelines.SkipLast(1),
                        history.Newest with { Origin = state.Epoch },
                    ]
                    : _record.Line,
            });
        }
    }

    // The primary closes its gate, a standby lets go of its primary; then what there is is read.
    private async Task<bool> PromiseAsync(FailoverState state, ServerState seen)
    {
        if (seen.Role == ServerRole.Primary)
        {
            _database.SetPermit(state.Epoch, 0, isHeld: false);
            seen = await _database.EndSessionsAsync().ConfigureAwait(false);
        }
        else if (!await HasLetGoAsync(state.Epoch, seen).ConfigureAwait(false))
        {
            return true;
        }

        var history = HistoryOf(seen);
        ulong agreed = state.Line.AgreesUpTo(history, seen.EndLsn);
        bool hasHandedOver = seen.Role == ServerRole.Primary && _drainedLsn != 0;
        Keep(_record! with
        {
            Line =
            [
                .. _record.Line,
                .. _record.Following.Where(
                    t => history.Timelines.Contains(t) && !_record.Line.Contains(t)),
            ],
            Following = [],
            Epoch = state.Epoch,
            ReportedEpoch = state.Epoch,
            ReportedLsn = hasHandedOver ? Math.Min(agreed, _drainedLsn) : agreed,
        });
        _inForce = null;
        return true;
    }

    private async Task<bool> HasLetGoAsync(long epoch, ServerState seen)
    {
        if (seen.RoleEpoch == epoch && seen is { RoleUpstream: 0, IsReceiving: false, EndLsn: > 0 })
        {
            return true;
        }

        await SetRoleAsync(new RoleSettings(epoch)).ConfigureAwait(false);
        return false;
    }

    private async Task<bool> PromoteAsync(FailoverState state, ServerState seen)
    {
        // Standbys of this epoch may connect from now on.
        _database.SetPermit(state.Epoch, 0, isHeld: false);
        if (!await SetRoleAsync(PrimaryRole(state, state.Next)).ConfigureAwait(false))
        {
            return true;
        }

        _inForce = state.Next;

        // With that role it has its archive again, which knows what timelines there are.
        bool isInForce = seen.RoleEpoch == state.Epoch && seen.RoleUpstream == SelfId;
        if (isInForce && _database.NowMs - _promotedMs > RoleLimitMs)
        {
            _promotedMs = _database.NowMs;
            await _database.PromoteAsync().ConfigureAwait(false);
        }

        return true;
    }

    private RoleSettings PrimaryRole(FailoverState state, SyncQuorum? quorum) =>
        new(state.Epoch, SelfId, Quorum: quorum)
        {
            Members = [.. _node.GetMembers().Select(m => m.Address.NodeId).Except([SelfId])],
        };

    // True if it was set before.
    private async Task<bool> SetRoleAsync(RoleSettings role)
    {
        bool isSet = _role is not null && role with { Members = _role.Members } == _role
            && role.Members.SequenceEqual(_role.Members)
            && _database.NowMs - _roleSetMs < RoleLimitMs;
        if (!isSet)
        {
            await _database.SetRoleAsync(role).ConfigureAwait(false);
            _role = role;
            _roleSetMs = _database.NowMs;
        }

        return isSet;
    }
}
