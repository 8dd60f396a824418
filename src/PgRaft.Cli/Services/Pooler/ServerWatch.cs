// The pooler's session on one server. It reports the pooler's state there, and learns whether the
// server is the primary, and whether a change is planned.
//
// Why it is hard: a primary that was replaced may not know it. But this is an ordinary client's
// session, so a primary runs its statements only while it holds a permit, and permits never
// overlap. So of all servers that have answered as the primary, the one that was asked last is the
// true primary, unless a recovery has made another generation beside it (ClusterWatch.Choose).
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
    private volatile string? _certificateProblem;
    private volatile IPAddress[] _addresses = [];
    private long _waitingSinceMs;
    private long _epoch;
    private long _listedMs;
    private string? _failure;

    public Endpoint Server => server;

    /// <summary>The server's last claim, however old, or null if it has made none.</summary>
    public Claim? Claim => _claim;

    /// <summary>It is null unless the server is connected and is a standby.</summary>
    public Target? Standby => _standby;

    /// <summary>The latest epoch that the server knows of. It is 0 if the server has not said, or
    /// is not connected.</summary>
    public long Epoch => Volatile.Read(ref _epoch);

    public bool IsConnected => _isConnected;

    public bool IsVerifiable => _certificateProblem is null;

    /// <summary>How long the server has left a question without any answer, even an
    /// error.</summary>
    public long SilentMs =>
        Volatile.Read(ref _waitingSinceMs) is > 0 and var since ? NowMs - since : 0;

    private static long NowMs => Environment.TickCount64;

    public bool IsAt(IPEndPoint place) =>
        place.Port == server.Port && _addresses.Contains(place.Address);

    public void Start() => new Thread(Run) { IsBackground = true }.Start();

    public void End() => _isEnded = true;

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
        (_isConnected, _standby) = (false, null);
        Volatile.Write(ref _epoch, 0);
        if (failure.SqlState is not null)
        {
            Volatile.Write(ref _waitingSinceMs, 0);
        }

        cluster.Wake();
        if (failure.Message != _failure)
        {
            _failure = failure.Message;
            PoolerLog.Warn(
                $"no session on {server}: {_failure.Replace($"{server}: ", "")} {failure.Detail}");
        }

        return TimeSpan.FromMilliseconds(
            failure.SqlState is PostgresErrorCodes.InvalidPassword
                or PostgresErrorCodes.InsufficientPrivilege ? 5000
            : cluster.IsHurried ? 250
            : 500);
    }

    // Returns when the server may have a new certificate, because only a new session would show it.
    private void Watch(Session session)
    {
        session.Execute("SET idle_session_timeout = '1min'; SET default_transaction_read_only = 0");
        var target = new Target(server, new(server.Host, session.Certificates));
        var (isListening, change, goneMs) = (false, (long?)null, (long?)null);
        var (loaded, authority) = ((string?)null, (string?)null);
        GenerationId? generation = null;
        while (!_isEnded)
        {
            long askedMs = NowMs;
            var answer = Ask(session, isListening);
            bool isPrimary = (bool)answer["is_primary"]!;
            _standby = isPrimary ? null : target;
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
                _claim = new(target, askedMs, change, epoch) { Generation = generation };
            }

            (_isConnected, _failure) = (true, null);
            if (Interlocked.Exchange(ref _epoch, epoch ?? 0) < epoch)
            {
                cluster.Wake();
            }

            cluster.Take(answer, generation);
            if (authority is not null && authority != cluster.Logins?.Authority)
            {
                return;
            }

            authority = Verify(target.Certificate, authority);
            loaded ??= (string?)answer["loaded"];
            if (target.Certificate.Pinned != "" && loaded != (string?)answer["loaded"]
                && change is null && !cluster.IsHurried)
            {
                return;
            }

            Rest(session, isPrimary && change is null, change is not null || cluster.IsHurried);
        }
    }

    // The lists of servers and logins take longer to get, so they are left out while the primary
    // changes.
    private JsonNode Ask(Session session, bool isPrimary)
    {
        bool wantsLists = NowMs - _listedMs >= ListsMs
            && (isPrimary ? !cluster.IsHurried || cluster.Logins is null : cluster.IsLost);
        _listedMs = wantsLists ? NowMs : _listedMs;
        BeginWaiting();
        var answer = session.Value(
            "pgraft.pooler_poll($1, $2)", cluster.State,
            wantsLists ? cluster.Logins?.Digest ?? "" : null)!;
        Volatile.Write(ref _waitingSinceMs, 0);
        return answer;
    }

    private void BeginWaiting() => Interlocked.CompareExchange(ref _waitingSinceMs, NowMs, 0);

    // Checks the certificate whenever the authority has changed, and returns that authority.
    private string? Verify(ServerCertificate certificate, string? checkedWith)
    {
        string? authority = cluster.Logins?.Authority;
        if (authority is not null && authority != checkedWith
            && (_certificateProblem = certificate.FindProblem(authority, settings.UsersAuthorities))
                is { } problem)
        {
            PoolerLog.Warn($"PgBouncer cannot verify {server}: {problem}");
        }

        return authority;
    }

    private void Rest(Session session, bool listens, bool isHurried)
    {
        if (listens && !isHurried)
        {
            // The pause limits the rate: any user can send notifications, and must not keep this
            // thread busy.
            Wait.Pause(TimeSpan.FromMilliseconds(HurriedMs));
            session.AwaitNotification(CalmMs);
            return;
        }

        lock (_alarm)
        {
            _ = _isWoken || Monitor.Wait(_alarm, isHurried ? HurriedMs : CalmMs);
            _isWoken = false;
        }
    }
}
