// Three PostgreSQL servers as the core sees them: a primary writes WAL, those that follow it have
// it at once, and each does what it is told. What takes PostgreSQL time takes none here. Threading:
// any thread; one lock for all. Failure: a rewind or a clone is not played.
using System.Globalization;

using PgRaft.Core;
using PgRaft.Core.Failover;
using PgRaft.Server.Database;

namespace PgRaft.Server.Tests.Fakes;

internal sealed class FakeServers
{
    public const ulong SystemId = 4711;
    private readonly Lock _gate = new();
    private readonly FakeDatabase[] _servers;

    public FakeServers()
    {
        _servers = [.. Enumerable.Range(1, 3).Select(id => new FakeDatabase(this, _gate, id))];
        _servers[0].Role = ServerRole.Primary;
        foreach (var standby in _servers.Skip(1))
        {
            standby.Upstream = 1;
        }
    }

    public FakeDatabase this[int id] => _servers[id - 1];

    public IEnumerable<FakeDatabase> Followers(FakeDatabase primary) =>
        _servers.Where(s => s.IsConnected && s.Upstream == primary.Id);
}

internal sealed class FakeDatabase(FakeServers servers, Lock gate, int id) : IDatabase
{
    public int Id => id;

    /// <summary>With its timeline history files.</summary>
    public string Directory { get; set; } = "";

    public ServerRole Role { get; set; } = ServerRole.Standby;

    public ulong EndLsn { get; set; } = 0x1000000;

    public int Timeline { get; set; } = 1;

    public int Upstream { get; set; }

    public long RoleEpoch { get; set; }

    /// <summary>The machine runs.</summary>
    public bool IsUp { get; set; } = true;

    /// <summary>It gets no WAL, whomever it follows.</summary>
    public bool IsDeaf { get; set; }

    /// <summary>Bytes that it has and has not replayed.</summary>
    public ulong ReplayedBehind { get; set; }

    /// <summary>Its data needs more WAL.</summary>
    public bool IsIncomplete { get; set; }

    /// <summary>How long it takes to follow another server, or none.</summary>
    public TimeSpan RoleDelay { get; set; }

    /// <summary>Called when it has begun to follow another server, with the lock.</summary>
    public Action? Followed { get; set; }

    /// <summary>What its parser says of the login rules; null = it accepts them.</summary>
    public PgraftException? LoginComplaint { get; set; }

    public bool IsConnected => IsUp && !IsDeaf && Role == ServerRole.Standby && Upstream != 0
        && servers[Upstream] is { IsUp: true, Role: ServerRole.Primary };

    public long NowMs => Environment.TickCount64;

    public Permit Permit
    {
        get
        {
            lock (gate)
            {
                return field;
            }
        }

        set
        {
            lock (gate)
            {
                field = value;
            }
        }
    } = Permit.NotNeeded;

    public bool MayCommit => Permit.Allows(NowMs);

    public void Write(ulong bytes)
    {
        lock (gate)
        {
            EndLsn += bytes;
            Replicate();
        }
    }

    public Task<ServerState> GetStateAsync() => DoAsync(() => { });

    public Task<ServerState> EndSessionsAsync() => GetStateAsync();

    public Task<ServerState> KeepSessionsAsync() => GetStateAsync();

    public Task<ServerState> EndKeptSessionsAsync(int most) => GetStateAsync();

    public Task<ServerState> ApplySettingsAsync(long revision, bool isForPromotion) =>
        GetStateAsync();

    public Task<ServerState> TryLoginRulesAsync() =>
        LoginComplaint is null ? GetStateAsync() : Task.FromException<ServerState>(LoginComplaint);

    public Task<ServerState> ReloadAsync() => GetStateAsync();

    public Task<ServerState> DrainAsync() => GetStateAsync();

    public Task<ServerState> CheckUpstreamsAsync() => GetStateAsync();

    public Task<ServerState> SetTokensAsync(IReadOnlyList<MemberToken> tokens) => GetStateAsync();

    public async Task<ServerState> SetRoleAsync(RoleSettings role, string connInfo)
    {
        await Task.Delay(RoleDelay);
        return await DoAsync(() =>
        {
            bool isNew = role.Upstream != 0 && role.Upstream != Upstream;
            (RoleEpoch, Upstream) = (role.Epoch, role.Upstream);
            if (isNew && IsConnected)
            {
                servers[Upstream].Replicate();
                Followed?.Invoke();
            }
        });
    }

    public Task<ServerState> PromoteAsync() => DoAsync(() =>
    {
        Role = ServerRole.Primary;
        string wal = Path.Combine(Directory, "pg_wal");
        System.IO.Directory.CreateDirectory(wal);
        string before = Path.Combine(wal, HistoryName(Timeline));
        string line = string.Create(
            CultureInfo.InvariantCulture, $"{Timeline}\t{EndLsn >> 32:X}/{(uint)EndLsn:X}\tfake\n");
        File.WriteAllText(
            Path.Combine(wal, HistoryName(++Timeline)),
            (File.Exists(before) ? File.ReadAllText(before) : "") + line);
    });

    public Task<ServerState> JoinAsync(JoinKind how, long epoch, string source)
    {
        return how != JoinKind.Follow
            ? throw new NotSupportedException($"{how} of server {id}")
            : DoAsync(() => (Role, Upstream) = (ServerRole.Standby, 0));
    }

    private static string HistoryName(int timeline) =>
        timeline.ToString("X8", CultureInfo.InvariantCulture) + ".history";

    // With the lock.
    private void Replicate()
    {
        foreach (var follower in servers.Followers(this))
        {
            (follower.EndLsn, follower.Timeline) = (EndLsn, Timeline);
            string history = Path.Combine(Directory, "pg_wal", HistoryName(Timeline));
            if (File.Exists(history))
            {
                string wal = Path.Combine(follower.Directory, "pg_wal");
                System.IO.Directory.CreateDirectory(wal);
                File.Copy(history, Path.Combine(wal, HistoryName(Timeline)), overwrite: true);
            }
        }
    }

    private Task<ServerState> DoAsync(Action change)
    {
        lock (gate)
        {
            if (!IsUp)
            {
                throw new PgraftException(StatusCode.IoError, $"server {id} is down");
            }

            change();
            return Task.FromResult(new ServerState
            {
                SystemId = FakeServers.SystemId,
                Role = Role,
                EndLsn = EndLsn,
                ReplayedLsn = EndLsn - ReplayedBehind,
                Timeline = Timeline,
                RoleEpoch = RoleEpoch,
                RoleUpstream = Role == ServerRole.Standby ? Upstream : 0,
                IsReceiving = IsConnected,
                HasCheckpoint = true,
                IsIncomplete = IsIncomplete,
                Port = 5000 + id,
                Standbys =
                [
                    .. servers.Followers(this)
                        .Select(s => new FollowingServer(s.Id, s.EndLsn, true)),
                ],
            });
        }
    }
}
