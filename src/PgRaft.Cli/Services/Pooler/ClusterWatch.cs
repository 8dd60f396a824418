// What the pooler knows of the cluster, from a session on each server: where clients are to go,
// whether they are to wait, and which servers are lost. The file "servers" keeps the servers'
// addresses for the pooler's next start.
//
// Threading: the servers' threads call Take and Wake, and read the state and flags. All else
// belongs to the main thread. Failure: IOException if the file cannot be written.
using System.Net;
using System.Text.Json.Nodes;
using PgRaft.Cli.Client;
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Services;

/// <summary>If no standby is healthy, <paramref name="Standby"/> is the primary too.</summary>
internal sealed record Route(Target Primary, Target Standby, PoolerLogins Logins)
{
    /// <summary>All standbys that are fit for reads, or only the read replicas among them if there
    /// are any. It stays the same array while they are the same, so that routes compare
    /// equal.</summary>
    public Target[] Standbys { get; init; } = [];

    /// <summary>Clients are held, or were just now, for so long that PgBouncer's default limits
    /// would end their wait.</summary>
    public bool IsHeldLong { get; init; }
}

internal sealed class ClusterWatch(PoolerSettings settings, string home, Action wake)
{
    public const string FileName = "servers";

    // A primary that takes longer to answer may be lost, so the others are asked more often.
    private const int LateMs = 250;
    private const int LostMs = 3000;

    // How long clients wait for a silent server that was replaced, and for one that was not.
    private const int ReplacedMs = 500;
    private const int GiveUpMs = 15_000;

    // No server answers during a major upgrade, so that announces a longer change. This bounds it
    // if the server's clock is ahead.
    private const int AnnouncedMs = 3_605_000;

    // PgBouncer's limits are lifted after so long a hold, and until so long after its end.
    private const int LongHoldMs = 30_000;

    // Clients of standbys wait for the successor too, so not for long.
    private const int VacancyMs = 1000;

    // The clients that were held get the new primary to themselves for so long.
    private const int ResumingMs = 500;

    // The main thread waits only for PgBouncer, so its state does not count after this time.
    private const int StuckMs = 5000;

    private readonly Dictionary<Endpoint, ServerWatch> _watches = [];
    private Dictionary<int, Endpoint> _servers = ReadServers(home);
    private volatile Listed[]? _listed;
    private volatile PoolerLogins? _logins;
    private volatile PoolerState _state = new(PoolerStates.Starting, "it looks for the primary");
    private long _toldMs = Environment.TickCount64;
    private volatile bool _isHurried;
    private volatile bool _isResuming;
    private volatile bool _isLost;
    private volatile GenerationId? _generation;
    private long _wellMs = Environment.TickCount64;
    private long? _deposedMs;
    private long? _heldMs;
    private long? _heldLongMs;

    public Route? Route { get; private set; }

    /// <summary>The planned change for which clients must wait, or null if there is none.</summary>
    public long? Change { get; private set; }

    /// <summary>The primary is silent, and its epoch has just ended. No session on it survives
    /// that, and a successor is about to be promoted.</summary>
    public bool IsVacant { get; private set; }

    public PoolerLogins? Logins => _logins;

    /// <summary>The primary may change at any moment.</summary>
    public bool IsHurried => _isHurried;

    /// <summary>The pooler's own logins and lists would delay no client now.</summary>
    public bool IsCalm => !_isHurried && !_isResuming;

    /// <summary>No primary has answered for a while. The primary may be a server that is not
    /// listed.</summary>
    public bool IsLost => _isLost;

    public PoolerState State => Environment.TickCount64 - Volatile.Read(ref _toldMs) < StuckMs
        ? _state
        : new(PoolerStates.CannotAsk, "PgBouncer has not answered for several seconds");

    /// <summary>The state as the pooler reports it to the servers, for pgraft.poolers.</summary>
    public string Word => State.Word;

    public IEnumerable<ServerWatch> Watches => _watches.Values;

    public ServerWatch? Primary => Route is null ? null : _watches[Route.Primary.Server];

    /// <summary>What keeps clients from the primary, or null if nothing does.</summary>
    public PoolerState? Problem =>
        Watches.FirstOrDefault(w => w.Refusal is not null && IsPrimary(w)) is { } refusing
            ? new(
                _isLost ? PoolerStates.CannotLogIn : PoolerStates.CannotConnect,
                $"the primary takes no login: {refusing.Refusal}")
        : _isLost ? new(PoolerStates.NoPrimary, "no server answers as the primary")
        : Primary is { IsVerifiable: false } bad
            ? new(
                PoolerStates.CannotVerify, $"{bad.Server}: {bad.Trial?.CertificateProblem}",
                $" {bad.Server}")
        : null;

    public bool HasLostServer => _watches.Values.Any(IsGivenUp);

    public static Dictionary<int, Endpoint> ReadServers(string home) =>
        ClusterAccess.ParseServerList(Files.Read($"{home}/{FileName}"));

    /// <summary>Writes the file "servers" from rows of pgraft.cluster.</summary>
    public static void WriteServers(string home, JsonArray rows) =>
        WriteServers(home, Merge([.. rows.Select(Listed.Of)], ReadServers(home)));

    public void Wake() => wake();

    /// <summary>Of the servers that have lately answered as the primary, returns the last one of
    /// the newest generation. An old claim does not count, because a restore from an old backup may
    /// begin a generation with a lower number.</summary>
    public static Claim? Choose(Claim[] claims)
    {
        var last = claims.MaxBy(claim => claim.AskedMs);
        return claims.Where(claim => last!.AskedMs - claim.AskedMs < LostMs
                && claim.Generation?.Number > last.Generation?.Number)
            .MaxBy(claim => (claim.Generation!.Number, claim.AskedMs)) ?? last;
    }

    public void Take(JsonNode answer, GenerationId? generation)
    {
        // The lists of a primary that was left behind would lead the pooler back to it.
        if (generation?.Number < _generation?.Number)
        {
            return;
        }

        if (answer["servers"] is JsonArray rows)
        {
            _listed = [.. rows.Select(Listed.Of)];
        }

        if (answer["logins"] is { } logins)
        {
            _logins = PoolerLogins.Of((string)answer["digest"]!, logins);
        }

        if ((bool)answer["is_primary"]!)
        {
            wake();
        }
    }

    /// <summary>Each turn calls this. Without a state, the last one still holds.</summary>
    public void Tell(PoolerState? state)
    {
        Volatile.Write(ref _toldMs, Environment.TickCount64);
        (var before, _state) = (_state, state ?? _state);
        if (_state.Word != before.Word)
        {
            WakeServers();
            if (!PoolerStates.IsWell(_state.Name) || !PoolerStates.IsWell(before.Name))
            {
                PoolerLog.Tell($"the state is \"{_state.Name}\": {_state.Reason}");
            }
        }
    }

    public bool GetsReads(ServerWatch watch) => Route is { } route
        && route.Standbys.Append(route.Standby).Any(target => target.Server == watch.Server);

    public PooledServer[] Describe() =>
    [
        .. Watches.Select(watch => new PooledServer(
            $"{watch.Server}",
            !watch.IsConnected ? null : watch.Standby is null ? "primary" : "standby",
            GetsReads(watch), watch.IsConnected ? watch.Trial?.Target.Certificate.Expiry : null,
            watch.Failure ?? watch.Refusal ?? watch.Trial?.CertificateProblem
                ?? (watch.IsDraining ? "it is about to stop"
                    : watch.IsConnected && watch.LosesSettings ? "it still runs release 1.3"
                    : _listed?.Any(row => row.Server == watch.Server && !row.IsWell) == true
                        && watch.Standby is not null ? "the cluster's status has a note on it"
                    : null))),
    ];

    public bool IsLostAt(IPEndPoint place) =>
        _watches.Values.Any(watch => watch.IsAt(place) && IsGivenUp(watch));

    /// <summary>Updates the route and the flags from what the servers' threads have
    /// learnt.</summary>
    public void Update()
    {
        KeepWatches();
        long nowMs = Environment.TickCount64;
        var claim = Choose([.. _watches.Values.Select(watch => watch.Claim).OfType<Claim>()]);
        _generation = claim?.Generation;
        bool isAnnounced = claim?.Change > DateTimeOffset.UtcNow.ToUnixTimeMilliseconds();
        Change = nowMs - claim?.AskedMs < (isAnnounced ? AnnouncedMs : GiveUpMs)
            ? claim!.Change
            : null;
        _heldMs = Change is null ? _heldMs : nowMs;
        _isResuming = Change is null && nowMs - _heldMs < ResumingMs;
        _heldLongMs =
            Change is not null && nowMs - claim!.AskedMs > LongHoldMs ? nowMs : _heldLongMs;
        if (claim is not null && _logins is { } logins)
        {
            var fit = FitStandbys();
            var standby = fit.OrderBy(target => target.Server != Route?.Standby.Server)
                .ThenBy(_ => Random.Shared.Next()).FirstOrDefault();
            Route = new(claim.Target, standby ?? claim.Target, logins)
            {
                Standbys = Route?.Standbys is { } old && old.SequenceEqual(fit) ? old : fit,
                IsHeldLong = nowMs - _heldLongMs < LongHoldMs,
            };
        }

        bool isDeposed = claim is not null && _watches[claim.Target.Server].SilentMs > ReplacedMs
            && _watches.Values.Any(watch => watch.Epoch > claim.Epoch);
        _deposedMs = isDeposed ? _deposedMs ?? nowMs : null;
        IsVacant = nowMs - _deposedMs < VacancyMs;

        bool isWell = claim is not null
            && _watches[claim.Target.Server] is
            { IsConnected: true, Standby: null, SilentMs: < LateMs };
        _wellMs = isWell ? nowMs : _wellMs;
        _isLost = nowMs - _wellMs > LostMs;
        bool wasHurried = _isHurried;
        _isHurried = (!isWell || Change is not null) && nowMs - _wellMs < GiveUpMs;
        if (_isHurried && !wasHurried)
        {
            WakeServers();
        }
    }

    // A server that is silent has no address in the rows, and keeps the one that it had.
    private static Dictionary<int, Endpoint> Merge(Listed[] rows, Dictionary<int, Endpoint> old) =>
        rows.Where(row => row.Role != "witness")
            .Select(row => (row.NodeId, Server: row.Server ?? old.GetValueOrDefault(row.NodeId)))
            .Where(row => row.Server is not null)
            .ToDictionary(row => row.NodeId, row => row.Server!);

    private static void WriteServers(string home, Dictionary<int, Endpoint> servers) => Files.Write(
        $"{home}/{FileName}",
        string.Concat(servers.Select(s => $"{s.Key} {s.Value.Host}:{s.Value.Port}\n")));

    // A pooler that has lost the primary goes by what the standbys say of it.
    private bool IsPrimary(ServerWatch watch) => _isLost
        ? _listed?.Any(row => row.Role == "primary" && row.Server == watch.Server) ?? true
        : watch == Primary;

    private void WakeServers() => _watches.Values.ToList().ForEach(watch => watch.Wake());

    private void KeepWatches()
    {
        if (_listed is { } rows && Merge(rows, _servers) is { Count: > 0 } servers
            && !servers.SequenceEqual(_servers))
        {
            WriteServers(home, _servers = servers);
        }

        foreach (var server in _servers.Values.Where(server => !_watches.ContainsKey(server)))
        {
            (_watches[server] = new ServerWatch(server, settings, this)).Start();
        }

        foreach (var (server, watch) in _watches)
        {
            if (!_servers.ContainsValue(server) && server != Route?.Primary.Server)
            {
                watch.End();
                _watches.Remove(server);
            }
        }
    }

    private Target[] FitStandbys() => (
        from row in _listed ?? []
        where row is { Role: "standby" or "replica", IsWell: true, Server: not null }
        let watch = _watches.GetValueOrDefault(row.Server!)
        where watch is { SilentMs: < LostMs, IsVerifiable: true, IsDraining: false, Refusal: null }
            && !watch.LosesSettings
        let standby = watch!.Standby
        where standby is not null
        orderby row.Role != "replica", row.NodeId
        group standby by row.Role).FirstOrDefault()?.ToArray() ?? [];

    private bool IsGivenUp(ServerWatch watch) =>
        watch.Server == Route?.Primary.Server || watch.Server == Route?.Standby.Server
            ? watch is { IsConnected: false, SilentMs: > GiveUpMs }
                || (IsVacant && watch.Server == Route.Primary.Server)
            : watch.SilentMs > ReplacedMs && (watch.Standby is null || watch.SilentMs > LostMs);

    private sealed record Listed(int NodeId, Endpoint? Server, string? Role, bool IsWell)
    {
        public static Listed Of(JsonNode? row) => new(
            (int)row!["node_id"]!, Endpoint.OfMember((string?)row["address"]), (string?)row["role"],
            (bool?)row["is_well"] == true);
    }
}
