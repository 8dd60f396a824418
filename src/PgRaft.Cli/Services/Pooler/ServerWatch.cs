// The pooler's session on one server. It reports the pooler's state there, and learns whether the
// server is the primary, and whether a change is planned.
//
// Why it is hard: a primary that was replaced may not know it. But this is an ordinary client's
// session, so a primary runs its statements only while it holds a permit, and permits never
// overlap. So of all servers that have answered as the primary, the one that was asked last is the
// true primary, unless a recovery has made another generation beside it (ClusterWatch.Choose).
// While nothing changes, the heartbeats of a LongCall stand in for the statements.
// Threading: a thread of its own, so that a server that hangs delays no other. It publishes
// immutable values. Failure: it logs each new reason, and connects again.
using System.Net;
using System.Text.Json.Nodes;
using Npgsql;
using PgRaft.Cli.Client;

namespace PgRaft.Cli.Services;

internal sealed record Target(Endpoint Server, ServerCertificate Certificate);

/// <summary>An answer in which a server has said that it is the primary.</summary>
/// <param name="Target">The server.</param>
/// <param name="AskedMs">When the question was sent.</param>
/// <param name="Change">When the planned change expires, which also identifies it. It is null if no
/// change is planned.</param>
/// <param name="Epoch">The epoch in which it was the primary, or null if it has not said.</param>
internal sealed record Claim(Target Target, long AskedMs, long? Change, long? Epoch)
{
    /// <summary>Null if the server has not said.</summary>
    public GenerationId? Generation { get; init; }
}

internal sealed class ServerWatch(Endpoint server, PoolerSettings settings, ClusterWatch cluster)
{
    private const int CalmMs = 500;
    private const int HurriedMs = 10;
    private const int ListsMs = 1000;

    // A planned change counts this much longer after its announcement has gone. A primary that
    // hands over ends all sessions, and may end the announcing session before this one.
    private const int ChangeGoneMs = 100;

    private readonly object _alarm = new();
    private bool _isWoken;
    private volatile bool _isEnded;
    private volatile Claim? _claim;
    private volatile Target? _standby;
    private volatile bool _isConnected;
    private volatile bool _isDraining;
    private volatile bool _isDrained;
    private volatile bool _reportsSettings;
    private volatile LoginTrial? _trial;
    private volatile CommandException? _failure;
    private volatile IPAddress[] _addresses = [];
    private long _waitingSinceMs;
    private long _epoch;
    private long _listedMs;

    public Endpoint Server => server;

    /// <summary>The server's last claim, however old, or null if it has made none.</summary>
    public Claim? Claim => _claim;

    /// <summary>It is null unless the server is connected and is a standby.</summary>
    public Target? Standby => _standby;

    /// <summary>The latest epoch that the server knows of. It is 0 if the server has not said, or
    /// is not connected.</summary>
    public long Epoch => Volatile.Read(ref _epoch);

    public bool IsConnected => _isConnected;

    public bool IsVerifiable => _trial?.CertificateProblem is null;

    /// <summary>It is null until the server has been reached.</summary>
    public LoginTrial? Trial => _trial;

    /// <summary>Why the pooler has no session on the server, or null if it has one.</summary>
    public string? Failure => _failure?.Message.Replace($"{server}: ", "");

    /// <summary>Why a server that is there takes no new login, or null if it does.</summary>
    public string? Refusal => _isConnected ? _trial?.Refusal
        : _failure?.SqlState is PostgresErrorCodes.InvalidPassword
            or PostgresErrorCodes.InvalidAuthorizationSpecification
            or PostgresErrorCodes.InsufficientPrivilege or PostgresErrorCodes.TooManyConnections
            ? Failure
            : null;

    /// <summary>The server is a standby that is about to stop.</summary>
    public bool IsDraining => _isDraining;

    /// <summary>A server that still runs the library of 1.3 reports no tracked setting, so
    /// PgBouncer would drop a client's demand for current reads there.</summary>
    public bool LosesSettings => !_reportsSettings && cluster.Logins?.Renewal is not null;

    /// <summary>How long the server has left a question without any answer, even an
    /// error.</summary>
    public long SilentMs =>
        Volatile.Read(ref _waitingSinceMs) is > 0 and var since ? NowMs - since : 0;

    private static long NowMs => Environment.TickCount64;

    private string Word =>
        _isDraining && _isDrained && !cluster.IsLost ? PoolerStates.Drained : cluster.Word;

    public bool IsAt(IPEndPoint place) =>
        place.Port == server.Port && _addresses.Contains(place.Address);

    public void Start() => new Thread(Run) { IsBackground = true }.Start();

    public void End() => _isEnded = true;

    public void TellDrained(bool isDrained)
    {
        if (isDrained != _isDrained)
        {
            _isDrained = isDrained;
            Wake();
        }
    }

    public void Wake()
    {
        lock (_alarm)
        {
            _isWoken = true;
            Monitor.Pulse(_alarm);
        }
    }

    private void Run()
    {
        while (!_isEnded)
        {
            try
            {
                BeginWaiting();
                _addresses = Dns.GetHostAddresses(server.Host);
                using var session = settings.Open(server, Session.Brief);
                Watch(session);
            }
            catch (Exception e)
            {
                Wait.Pause(Fail(CommandException.From(e)));
            }
        }
    }

    // Returns how long to wait before the next try. A refused login waits longer, so that a pooler
    // that was removed does not fill the server's log.
    private TimeSpan Fail(CommandException failure)
    {
        (_isConnected, _standby, _isDraining) = (false, null, false);
        Volatile.Write(ref _epoch, 0);
        if (failure.SqlState is not null)
        {
            Volatile.Write(ref _waitingSinceMs, 0);
        }

        cluster.Wake();
        if (failure.Message != _failure?.Message)
        {
            _failure = failure;
            PoolerLog.Warn($"no session on {server}: {Failure} {failure.Detail}");
        }

        return TimeSpan.FromMilliseconds(
            failure.SqlState is PostgresErrorCodes.InvalidPassword
                or PostgresErrorCodes.InsufficientPrivilege ? 5000
            : cluster.IsHurried ? 250
            : 500);
    }

    private void Watch(Session session)
    {
        session.Execute("SET idle_session_timeout = '1min'; SET default_transaction_read_only = 0");
        _trial = new(new(server, new(server.Host, session.Certificates)), settings);
        var (isListening, change, goneMs) = (false, (long?)null, (long?)null);
        GenerationId? generation = null;
        while (!_isEnded)
        {
            var (askedMs, word) = (NowMs, Word);
            var answer = Ask(session, word, isListening);
            bool isPrimary = (bool)answer["is_primary"]!;
            _isDraining = (bool?)answer["is_draining"] == true;
            _reportsSettings = answer["wait_ms"] is not null;
            _standby = isPrimary ? null : _trial.Target;
            if (isPrimary && !isListening)
            {
                // The question is asked again: the last one may have begun before the promotion,
                // and so without a permit.
                session.Execute("LISTEN pgraft_poolers");
                isListening = true;
                continue;
            }

            goneMs = answer["change"] is null ? goneMs ?? NowMs : null;
            change = (long?)answer["change"] ?? (askedMs - goneMs < ChangeGoneMs ? change : null);
            long? epoch = (long?)answer["epoch"];
            if (isPrimary)
            {
                // A recovery begins a new epoch, so one question in each is enough.
                generation = generation is null || epoch != _claim?.Epoch
                    ? GenerationId.Ask(session)
                    : generation;
                _claim = new(_trial.Target, askedMs, change, epoch) { Generation = generation };
            }

            (_isConnected, _failure) = (true, null);
            if (Interlocked.Exchange(ref _epoch, epoch ?? 0) < epoch || _isDraining)
            {
                cluster.Wake();
            }

            cluster.Take(answer, generation);
            bool isHurried = change is not null || cluster.IsHurried;
            KeepTrial(answer, mayLogIn: change is null && cluster.IsCalm);
            if (!isHurried && (long?)answer["wait_ms"] is { } waitMs && Holds(answer))
            {
                AwaitNews(session, answer, word, askedMs + waitMs);
            }
            else
            {
                Rest(isPrimary ? session.AwaitNotification : null, isHurried);
            }
        }
    }

    // Whether the pooler has all that it needs of this server, so that it can wait for news. The
    // logins in force may have come from another primary meanwhile.
    private bool Holds(JsonNode answer) => (bool)answer["is_primary"]!
        ? answer["servers"] is not null && (string?)answer["digest"] == cluster.Logins?.Digest
        : answer["servers"] is not null || !cluster.IsLost;

    // Each heartbeat counts as the same answer to a new question.
    private void AwaitNews(Session session, JsonNode answer, string word, long untilMs)
    {
        bool isPrimary = (bool)answer["is_primary"]!;
        BeginWaiting();
        var call = new LongCall(session.Tls!, session.Seconds * 1000);
        while (true)
        {
            Volatile.Write(ref _waitingSinceMs, 0);
            Rest(isPrimary ? call.Rest : null, cluster.IsHurried);
            long askedMs = NowMs;
            BeginWaiting();
            if (_isEnded || word != Word || askedMs > untilMs || !Holds(answer) || !call.Beat())
            {
                break;
            }

            KeepTrial(answer, mayLogIn: cluster.IsCalm);
            if (isPrimary)
            {
                _claim = _claim! with { Target = _trial!.Target, AskedMs = askedMs };
                cluster.Wake();
            }
            else
            {
                _standby = _trial!.Target;
            }
        }

        // The news may be a planned change, which must not wait for the lists.
        call.End();
        _listedMs = isPrimary ? NowMs - ListsMs + (CalmMs / 2) : _listedMs;
    }

    // The lists of servers and logins take longer to get, so they are left out while the primary
    // changes.
    private JsonNode Ask(Session session, string word, bool isPrimary)
    {
        bool wantsLists = NowMs - _listedMs >= ListsMs
            && (isPrimary ? cluster.IsCalm || cluster.Logins is null : cluster.IsLost);
        _listedMs = wantsLists ? NowMs : _listedMs;
        BeginWaiting();
        var answer = session.Value(
            "pgraft.pooler_poll($1, $2)", word, wantsLists ? cluster.Logins?.Digest ?? "" : null)!;
        Volatile.Write(ref _waitingSinceMs, 0);
        return answer;
    }

    private void BeginWaiting() => Interlocked.CompareExchange(ref _waitingSinceMs, NowMs, 0);

    private void KeepTrial(JsonNode answer, bool mayLogIn)
    {
        if (cluster.Logins is { } logins)
        {
            _trial!.Keep((string?)answer["loaded"], logins.Authority, mayLogIn);
        }
    }

    // The primary's thread listens for a planned change, and the others for the main thread.
    private void Rest(Action<int>? listen, bool isHurried)
    {
        if (listen is not null && !isHurried)
        {
            // The pause limits the rate: any user can send notifications, and must not keep this
            // thread busy.
            Wait.Pause(TimeSpan.FromMilliseconds(HurriedMs));
            listen(CalmMs);
            return;
        }

        lock (_alarm)
        {
            _ = _isWoken || Monitor.Wait(_alarm, isHurried ? HurriedMs : CalmMs);
            _isWoken = false;
        }
    }
}
