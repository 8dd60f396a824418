// Keeps an operation's record in the cluster, so that operations on other hosts wait for it.
//
// Each operation first writes its record, and then reads the others. So of two that begin together,
// at least the later one sees the earlier. Ages are differences between the leader's own times, and
// the hosts' clocks do not matter. Only the program reads these records: no failover waits for one.
// Threading: the command's thread, and a timer that renews the record, under one lock. Failure:
// CommandException from Take. A record that cannot be renewed or deleted runs out.
using System.Diagnostics;
using System.Security.Cryptography;
using PgRaft.Cli.Client;
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Steps;

internal sealed class Reservation(Holder holder, LocalServer server, Output output) : IDisposable
{
    private const int RenewalMs = 5000;

    private static readonly TimeSpan QueueRest = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan ReleaseLimit = TimeSpan.FromSeconds(5);

    private readonly string _name =
        Holder.Prefix + RandomNumberGenerator.GetHexString(16, lowercase: true);

    private readonly Lock _lock = new();
    private Holder _own = holder;
    private ClusterAccess? _others;
    private Timer? _timer;
    private long? _takenMs;

    /// <summary>This host's server, which an upgrade replaces.</summary>
    public LocalServer Server { get; set; } = server;

    /// <summary>The cluster to use instead of the one that this host's files name.</summary>
    public ClusterAccess? Joined { get; set; }

    /// <summary>Whether it was taken so recently that it cannot have run out.</summary>
    public bool IsFresh => Environment.TickCount64 - _takenMs < Holder.LeaseMs / 2;

    /// <summary>Waits for the operations that exclude this one, and returns the one that is still
    /// in the way at the limit. In a cluster that has no records yet, it returns null.</summary>
    /// <remarks>Some callers take a failure for a lost majority, and go on without waiting. But the
    /// operation in the way may just have restarted the server that was asked. So once a server has
    /// answered, this tries for as long as a request waits for a leader. Once it has seen another
    /// operation, it tries until that one's lease may have ended.</remarks>
    public Holder? Take(TimeSpan limit)
    {
        lock (_lock)
        {
            Holder? other = null;
            TimeSpan? giveUp = null;
            for (var clock = Stopwatch.StartNew(); ; Wait.Pause(QueueRest))
            {
                try
                {
                    using var session = Open(Access());
                    giveUp ??= clock.Elapsed + TimeSpan.FromSeconds(Session.Brief);
                    if (RecordsOf(session) is { } records)
                    {
                        other = FindEarlier(records);
                        giveUp = clock.Elapsed + TimeSpan.FromMilliseconds(Holder.LeaseMs);
                    }
                    else if (clock.Elapsed >= giveUp)
                    {
                        other = null;
                    }
                }
                catch (CommandException e) when (clock.Elapsed < giveUp
                    && (other is not null || e.Code != ExitCode.Refused))
                {
                    if (other is null)
                    {
                        continue;
                    }
                }

                if (other is null)
                {
                    _takenMs = Environment.TickCount64;
                    return null;
                }

                if (clock.Elapsed >= limit)
                {
                    return other;
                }

                output.Progress("Waiting", $"for {other.Text}");
            }
        }
    }

    /// <summary>Renews the record from now on, or writes it as soon as there is a
    /// majority.</summary>
    public void Keep()
    {
        lock (_lock)
        {
            _own = _own with { IsRunning = true };
            _timer ??= new(_ => Renew(), null, RenewalMs, Timeout.Infinite);
        }
    }

    /// <param name="outcome">The end of a sentence for the history, or null.</param>
    /// <param name="clearsAll">The records of other operations are deleted too.</param>
    public void Release(string? outcome, bool clearsAll)
    {
        Dispose();
        void Delete(Records records)
        {
            foreach (var other in clearsAll ? records.List(Holder.Prefix) : [])
            {
                records.Delete(other.Name, other.Revision);
            }

            records.Delete(_name, null, outcome is null ? null : $"{_own.Text} {outcome}");
        }

        // After a switchover the members need a moment.
        var clock = Stopwatch.StartNew();
        while ((_own.Ticket is not null || outcome is not null) && !Try(() => Use(Access(), Delete))
            && _own.Ticket is not null && clock.Elapsed < ReleaseLimit)
        {
            Wait.Pause(QueueRest / 4);
        }
    }

    public void Dispose()
    {
        lock (_lock)
        {
            _timer?.Dispose();
            _timer = null;
        }
    }

    private static Session Open(ClusterAccess cluster) =>
        cluster is { Contacts: not null, Login: null }
            ? throw new CommandException(ExitCode.Unavailable, "this host has no password yet")
            : cluster.Open();

    private static Records? RecordsOf(Session session)
    {
        session.Seconds = 2 * Session.Brief;
        session.Execute($"SET pgraft.request_timeout = '{Session.Brief}s'");
        return session.MayCall("pgraft.set_record") ? Records.Of(session) : null;
    }

    private static void Use(ClusterAccess cluster, Action<Records> use)
    {
        using var session = Open(cluster);
        if (RecordsOf(session) is { } records)
        {
            use(records);
        }
    }

    // No trouble with the record may end an operation that has begun, or hide its own error.
    private static bool Try(Action action)
    {
        try
        {
            action();
            return true;
        }
        catch (Exception)
        {
            return false;
        }
    }

    // Frees the reservations of holders that are gone, and takes this one unless it has to wait.
    private Holder? FindEarlier(Records records)
    {
        _own = _own with { IsRunning = false };
        Write(records);
        var all = records.List(Holder.Prefix, isLinearizable: true);
        long nowMs = all.FirstOrDefault(record => record.Name == _name)?.ChangedMs ?? 0;
        foreach (var record in all.Where(record => record.Name != _name))
        {
            var other = Holder.Of(record);
            bool isNews = other.IsRunning && !other.IsRehearsal && other.Text != _own.Text;
            bool isFreed = other.IsGone(nowMs - record.ChangedMs, _own.NodeId) && records.Delete(
                record.Name, record.Revision, isNews ? $"{other.Text} was interrupted" : null);
            if (!isFreed && _own.WaitsFor(other))
            {
                return other;
            }
        }

        _own = _own with { IsRunning = true };
        Write(records);
        return null;
    }

    private void Write(Records records)
    {
        long? revision = records.Set(_name, null, _own.ToJson());
        _own = _own with { Ticket = _own.Ticket ?? revision };
    }

    // The timer logs in over the network if it can, because the command's thread may be root for
    // a moment, and this host's files must not be read then.
    private void Renew()
    {
        lock (_lock)
        {
            _ = _timer is not null && Try(() =>
            {
                var own = Owner.AsOwner(Access);
                Use(Joined ?? _others ?? own, Write);
            });
            _timer?.Change(RenewalMs, Timeout.Infinite);
        }
    }

    // The password is read each time, because an operation may replace it. The last one is
    // remembered, because a removal deletes it.
    private ClusterAccess Access()
    {
        var own = new ClusterAccess(Server, output) { ExplainsSilence = false };
        if (own.Login is not null && own.SavedServers() is { Count: > 0 } servers)
        {
            _others = new(Server, output)
            {
                Contacts = [.. servers.Values],
                Expected = GenerationId.InServerList(own.ServerList),
            };
        }

        return Joined ?? (own.Login is null ? _others : null) ?? own;
    }
}
