// PostgreSQL with the shim, as far as a member can tell. It takes its time over starts, reloads and
// promotions; a standby gets WAL late, from its primary or from the archive; a rewind goes by
// history files alone, as pg_rewind does.
// Threading: one thread. Failure: ViolationException where real data would be damaged.
using PgRaft.Core.Failover;

namespace PgRaft.Core.Tests.Failover.Simulation;

/// <summary>A copy of a data directory.</summary>
internal sealed record DiskSnapshot(FakeWal Wal, bool IsStandby, RoleSettings Role);

internal sealed partial class FakePostgres(SimulatedCluster cluster, Node node)
{
    private const ulong ClusterId = 4711;
    private const int MostRejoinTries = 5;

    private readonly Clock _clock = cluster.Clock;
    private readonly List<FakePostgres> _standbys = [];

    // On disk.
    private bool _isStandby = node.Id != 1;
    private RoleSettings _role = new(0);
    private MemberOrder.Restart? _rejoin;
    private (int Timeline, ulong Lsn) _confirmed;

    // In memory.
    private RoleSettings _roleInForce = new(0);
    private IReadOnlyList<MemberToken> _tokens = [];
    private SyncQuorum? _quorum;
    private FakePostgres? _source;
    private ulong _committingLsn;
    private long _committingEpoch;
    private ulong _startedLsn;
    private ulong _token;
    private int _sessions;
    private int _life;
    private bool _hasSettingsError;

    public FakeWal Wal { get; private set; } = FakeWal.First;

    public ulong SystemId { get; set; } = ClusterId;

    /// <summary>Null while it is down.</summary>
    public ServerRole? Role { get; private set; }

    public Permit Permit { get; set; }

    public bool IsReceiving => _source is not null;

    public bool IsEnding { get; set; }

    public bool IsShuttingDown { get; set; }

    /// <summary>How long its shutdown checkpoint takes; 0 = as chance has it.</summary>
    public int CheckpointMs { get; set; }

    /// <summary>It writes no WAL.</summary>
    public bool IsIdle { get; set; }

    public bool IsRestored { get; set; }

    public bool IsRecovered { get; set; }

    public bool IsDelayed { get; set; }

    public int Unarchived { get; set; }

    public ArchiveState Archiver { get; set; }

    public bool IsWalDiskLow { get; set; }

    public ulong OldestLsn { get; set; }

    public long? StalledSinceMs { get; set; }

    public string? Problem { get; set; }

    /// <summary>It gets no WAL, whomever it follows.</summary>
    public bool IsDeaf { get; set; }

    /// <summary>Node id of a server that its pg_hba.conf lacks; 0 = none.</summary>
    public int RefusedId { get; set; }

    /// <summary>Its standbys stay connected, and get no WAL.</summary>
    public bool HasHangingSenders { get; set; }

    /// <summary>It takes no new connections.</summary>
    public bool IsClosed { get; set; }

    /// <summary>Where its replay is stuck; it takes no role with an upstream meanwhile.</summary>
    public ulong? StuckAtLsn { get; set; }

    /// <summary>The same for roles, and it says so from its next reload on.</summary>
    public bool HasTypo { get; set; }

    /// <summary>How much of its WAL a standby has not replayed.</summary>
    public ulong BacklogBytes { get; set; }

    /// <summary>Since when its postmaster hangs.</summary>
    public long? HangsSinceMs { get; set; }

    /// <summary>How long it takes to go by a role; 0 = as chance has it.</summary>
    public int ReloadMs { get; set; }

    /// <summary>How its data was last replaced.</summary>
    public JoinKind? Replaced { get; private set; }

    public SlotCount Slots { get; set; }

    /// <summary>Null = it runs release 1.2.</summary>
    public LoginState? Logins { get; set; }

    /// <summary>Null = its host was not inspected.</summary>
    public HostLack[]? Lacks { get; set; }

    public FakeSettings Settings { get; } = new();

    /// <summary>The read replicas that have a slot here.</summary>
    public IReadOnlyList<int> KeptReplicas => _role.Replicas;

    public bool IsRejoining => _rejoin is not null && node.IsOn;

    private int Id => node.Id;

    public bool Follows(FakePostgres primary) => _source == primary;

    public DiskSnapshot TakeSnapshot() => new(Wal, _isStandby, _role);

    /// <summary>While it is down. The shim starts data that it knows to be old as a standby.
    /// </summary>
    /// <param name="snapshot">The data.</param>
    /// <param name="isNoticed">Whether the member's files tell that.</param>
    /// <param name="isArchived">Otherwise no segment was filled since, and the archive does not
    /// tell it either.</param>
    public void PutBack(DiskSnapshot snapshot, bool isNoticed, bool isArchived = false)
    {
        (Wal, _isStandby, _role) = snapshot;
        cluster.Archive = !isNoticed && !isArchived && IsBehindArchive ? Wal : cluster.Archive;
        (OldestLsn, _confirmed, IsNewlyPromoted) = (0, default, false);
        (_isStandby, IsRestored) = (_isStandby || isNoticed, IsRestored || isNoticed);
        cluster.Invariants.OnDataDestroyed();
    }

    /// <summary>While it is down, the program gives it other data.</summary>
    public void Replace(DiskSnapshot data)
    {
        (Wal, _isStandby, _role) = data;
        (_rejoin, OldestLsn, _confirmed, IsRestored) = (null, 0, default, false);
        IsNewlyPromoted = false;
    }

    public void Start()
    {
        if (_rejoin is not null)
        {
            Later(300, 2500, () => Rejoin(1));
            return;
        }

        _isStandby |= _role.Epoch != 0 && _role.Upstream != Id && !IsNewlyPromoted;
        if (!_isStandby && node.Record is not null && IsBehindArchive)
        {
            _isStandby = IsRestored = true;
        }

        (Role, _roleInForce, _token) = (ServerRole.Starting, _role, (ulong)cluster.NextNumber());
        Permit = _role.Epoch == 0 && node.Record is null ? Permit.NotNeeded : default;
        Settings.OnStart(_isStandby);
        node.StartWorker();
        Later(20, _clock.Chance(10) ? 4000 : 400, () =>
        {
            Role = ServerRole.Standby;
            if (!_isStandby)
            {
                BeginWriting();
            }
        });
    }

    public void Stop()
    {
        node.StopWorker();
        _life++;
        Idle = new();
        Disconnect();
        _standbys.ToList().ForEach(s => s.Disconnect());
        (Role, Permit, IsEnding, _quorum, _tokens) = (null, default, false, null, []);
        (_committingLsn, _sessions, IsShuttingDown, _isArchiveOpen) = (0, 0, false, false);
    }

    /// <summary>When its worker has ended: a primary writes a checkpoint, and sends it to the
    /// standbys that are still there.</summary>
    public void ShutDown()
    {
        node.StopWorker();
        if (Role != ServerRole.Primary || StalledSinceMs is not null || node.IsFrozen)
        {
            return;
        }

        Permit = new Permit(Permit.Epoch);
        _clock.Run(
            CheckpointMs != 0 ? CheckpointMs : _clock.Between(10, _clock.Chance(20) ? 3000 : 200),
            () => Role != ServerRole.Primary);
        if (Role == ServerRole.Primary)
        {
            Wal = Wal with { EndLsn = Wal.EndLsn + 1 };
            foreach (var standby in _standbys.Where(s => !HasHangingSenders
                && !cluster[s.Id].IsFrozen && SimulatedCluster.CanReach(node, cluster[s.Id])))
            {
                standby.Wal = Wal;
            }
        }
    }

    public void SetRole(RoleSettings role)
    {
        Invariants.Require(
            !IsEnding || _roleInForce.Upstream == node.Id || role.Upstream == 0
                || role.Upstream == node.Id,
            "a server that restarts is given an upstream");
        (_role, _quorum, _isArchiveOpen) = (role, role.Quorum, role.UsesArchive);
        Later(ReloadMs, ReloadMs + (_clock.Chance(3) ? 1500 : 30), () =>
        {
            _hasSettingsError = HasTypo;
            if ((HasTypo || StuckAtLsn is not null || WaitsForArchive) && Role == ServerRole.Standby
                && _role.Upstream != 0)
            {
                return;
            }

            if ((_role.Epoch, _role.Upstream) != (_roleInForce.Epoch, _roleInForce.Upstream)
                || _role.Connection != _roleInForce.Connection)
            {
                Disconnect();
            }

            _roleInForce = _role;
        });
    }

    public void SetTokens(IReadOnlyList<MemberToken> tokens) => _tokens = tokens;

    public FakeIdleSessions Idle { get; private set; } = new();

    public bool HasSessions => _sessions > 0;

    public void ConnectToRead() => _sessions++;

    public void EndSessions() => Later(0, 20, () => (_sessions, _committingLsn) = (0, 0));

    /// <summary>The worker takes some more turns, until it has handed over Raft leadership.
    /// </summary>
    public void Restart(MemberOrder.Restart order)
    {
        if (IsEnding || _role != _roleInForce)
        {
            return;
        }

        if (order.Next is not null)
        {
            cluster.Invariants.OnRejoin(node);
            _rejoin = order;
        }

        (IsEnding, _isStandby) = (true, true);
        Later(5, _clock.Chance(20) ? 6000 : 200, () =>
        {
            Stop();
            Start();
        });
    }

    public ServerState GetState() => new()
    {
        SystemId = SystemId,
        Role = Role!.Value,
        EndLsn = Role == ServerRole.Starting ? 0 : Wal.EndLsn,
        ReplayedLsn = Role == ServerRole.Standby
            ? Math.Min(StuckAtLsn ?? ulong.MaxValue, Wal.EndLsn - BacklogBytes)
            : 0,
        LacksWholeRecord = LacksWholeRecord,
        HasSettingsError = _hasSettingsError && HasTypo,
        StartedLsn = _startedLsn,
        ConfirmedLsn = _confirmed.Timeline == Wal.Timeline ? _confirmed.Lsn : 0,
        OldestLsn = OldestLsn,
        Timeline = Wal.Timeline,
        Timelines = Wal.Timelines,
        RoleEpoch = _roleInForce.Epoch,
        RoleUpstream = _roleInForce.Upstream,
        IsReceiving = IsReceiving,
        HasCheckpoint = true,
        Committing = _committingLsn == 0 ? 0 : 1,
        Sessions = _sessions + Idle.Count,
        KeptSessions = Idle.Kept,
        IsEnding = IsEnding,
        IsShuttingDown = IsShuttingDown,
        StalledMs = node.NowMs - StalledSinceMs ?? 0,
        Standbys = _standbys.Count == 0 ? [] : [.. _standbys.Select(s => s.AsFollower())],
        Permit = Permit,
        Token = _token,
        Settings = Settings.State,
        Slots = Slots,
        Logins = Logins,
        Lacks = Lacks,
        HasLowLimits = Settings.IsTooLow,
        IsRestored = IsRestored,
        IsRecovered = IsRecovered,
        IsDelayed = IsDelayed,
        Unarchived = Unarchived,
        Archive = Archiver,
        IsWalDiskLow = IsWalDiskLow,
        Problem = Problem,
        Probe = node.Hardware.Look(),
        Poolers = node.Hardware.Poolers,
        UndrainedPoolers = node.Hardware.UndrainedPoolers,
    };

    /// <summary>What happens by itself, some twenty times a second.</summary>
    public void Tick()
    {
        if (Unarchived > 0 && Role is not null && !cluster.DoesArchiveHang && _clock.Chance(10))
        {
            Unarchived--;
        }

        if (Role == ServerRole.Standby)
        {
            Receive();
        }
        else if (Role == ServerRole.Primary && StalledSinceMs is null
            && !node.Hardware.StopsCommits)
        {
            Commit();
        }
    }

    private FollowingServer AsFollower() => new(node.Id, Wal.EndLsn, true);

    // Unless the server is down by then.
    private void Later(int leastMs, int mostMs, Action action)
    {
        int life = _life;
        node.After(_clock.Between(leastMs, mostMs), () =>
        {
            if (life == _life)
            {
                action();
            }
        });
    }

    private void BeginWriting()
    {
        (Role, _startedLsn) = (ServerRole.Primary, Wal.EndLsn);
        Wal = Wal.ContinuedBy(cluster.NextNumber());
    }

    // The two checks of the commit gate. Checkpoints and rollbacks write WAL without a permit.
    private void Commit()
    {
        if (_committingLsn != 0 && Permit.IsClosed)
        {
            _committingLsn = 0;
        }
        else if (_committingLsn != 0 && Permit.EndMs > node.NowMs && IsConfirmed(_committingLsn))
        {
            if (Permit.Epoch == _committingEpoch)
            {
                cluster.Invariants.OnAcknowledged(node, Wal.UpTo(_committingLsn));
                _confirmed = _quorum?.Needed > 0 ? (Wal.Timeline, _committingLsn) : _confirmed;
                Archive();
            }

            _committingLsn = 0;
        }

        bool commits =
            !IsIdle && _committingLsn == 0 && !Permit.IsOpen && Permit.Allows(node.NowMs);
        if (commits || (!IsIdle && _clock.Chance(5)))
        {
            Wal = Wal with { EndLsn = Wal.EndLsn + 1 };
        }

        if (commits)
        {
            (_committingLsn, _committingEpoch, _sessions) = (Wal.EndLsn, Permit.Epoch, 1);
        }
    }

    private bool IsConfirmed(ulong lsn)
    {
        int missing = _quorum?.Needed ?? 0;
        foreach (var standby in _standbys)
        {
            bool counts = _quorum?.Standbys.Contains(standby.Id) == true;
            missing -= counts && standby.Wal.EndLsn >= lsn ? 1 : 0;
        }

        return missing <= 0;
    }

    private void Receive()
    {
        if (IsDeaf || (_source is not null && cluster[_source.Id].Server.RefusedId == node.Id))
        {
            Disconnect();
        }
        else if (_source is not null && !SimulatedCluster.CanReach(node, cluster[_source.Id]))
        {
            if (_clock.Chance(cluster.ResetPercent))
            {
                Disconnect();
            }
        }
        else if (_source is not null)
        {
            Wal = _clock.Chance(60) && !_source.HasHangingSenders ? _source.Wal : Wal;
        }
        else if (!WaitsForArchive && !TryConnect() && _clock.Chance(2))
        {
            Restore();
        }
    }

    private bool TryConnect()
    {
        if (_roleInForce.Connection is null || !_clock.Chance(50))
        {
            return false;
        }

        var primary = cluster[_roleInForce.Connection.Value.Port].Server;
        bool isAdmitted = _roleInForce.FedFor is not null
            ? primary.Feeds(node, _roleInForce.Epoch, Wal)
            : primary is { Role: ServerRole.Primary, IsClosed: false }
            && SimulatedCluster.CanReach(node, cluster[primary.Id])
            && (primary.Permit.IsOpen || primary.Permit.Epoch == _roleInForce.Epoch)
            && (primary._tokens.Count == 0 || primary._tokens.Contains(new(Id, _token)))
            && Wal.EndLsn >= primary.OldestLsn;

        // The shim's check of a stream only knows the fork of a later timeline.
        if (!isAdmitted || (primary.Wal.Timeline != Wal.Timeline
            && Wal.ForkWith(primary.Wal) < Wal.EndLsn))
        {
            return false;
        }

        Invariants.Require(_roleInForce.Epoch >= node.PromisedEpoch, "a stream breaks a promise");
        Invariants.Require(primary.Wal.Contains(Wal), "a standby mixes two histories");
        (_source, Wal) = (primary, primary.Wal.UpTo(Wal.EndLsn));
        primary._standbys.Add(this);
        return true;
    }

    private bool Feeds(Node replica, long epoch, FakeWal wal) =>
        Role == ServerRole.Standby && !IsClosed && SimulatedCluster.CanReach(replica, node)
        && _roleInForce.Epoch == epoch && _roleInForce.Upstream != 0 && wal.EndLsn <= Wal.EndLsn;

    private void Disconnect()
    {
        _source?._standbys.Remove(this);
        _source = null;
    }

    private void Rejoin(int tries)
    {
        var order = _rejoin!;
        var source = cluster.Nodes.FirstOrDefault(n => n != node
            && SimulatedCluster.CanReach(node, n)
            && n.Server is { Role: ServerRole.Primary, IsClosed: false }
            && n.Server._role.Upstream == n.Id
            && n.Server._role.Epoch == order.Epoch)?.Server;
        if (source is null && tries < MostRejoinTries)
        {
            Later(1000, 1000, () => Rejoin(tries + 1));
            return;
        }

        // The shim checks that the source is on the timeline that the member was told of.
        if (source?.Wal.Timelines[^1] == order.Next!.History[^1] with { Origin = 0 })
        {
            Invariants.Require(
                order.How == JoinKind.Clone
                    || source.Wal.Contains(Wal.UpTo(Wal.ForkWith(source.Wal))),
                "a rewind leaves diverged data");
            (Wal, Replaced, OldestLsn, _confirmed) = (source.Wal, order.How, 0, default);
            node.Save(order.Next with { RestartedLsn = cluster[source.Id].Record!.RestartedLsn });
        }

        _rejoin = null;
        Start();
    }
}
