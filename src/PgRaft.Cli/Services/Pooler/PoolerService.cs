// pgraft pooler: runs PgBouncer, points it to the primary, and pauses it for planned changes.
//
// Each turn compares what the cluster wants with what PgBouncer has, so no event can be missed. The
// cluster never depends on a pooler: one that is dead or stuck only fails its own clients.
// Threading: the main thread owns PgBouncer and its files. Failure: a PgBouncer that ends or hangs
// is replaced. After any other failure the service ends, and PgBouncer with it.
using System.Net.Sockets;
using System.Runtime.InteropServices;
using PgRaft.Cli.Client;
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Services;

internal sealed class PoolerService(LocalServer pooler, PoolerSettings settings) : IDisposable
{
    public const string Serving = PoolerStates.Serving;

    private const int CalmMs = 250;
    private const int HurriedMs = 50;
    private const int PausingMs = 2;

    // The time after a start or a change until memory is released: those read pages of code that an
    // idle pooler does not need.
    private const int SettledMs = 3000;

    // At a stop, running transactions get so long while all clients go on. Those that have begun
    // meanwhile then get the second time, in which new ones are held back.
    private const int StoppingMs = 25_000;
    private const int LastMs = 5000;

    // Clients that wait so long may be waiting for a server that takes no new connection.
    private const int DoubtSeconds = 2;

    // It is never disposed of, because the servers' threads use it until the process ends.
    private static readonly AutoResetEvent Alarm = new(initialState: false);

    private readonly PoolerDescription _description = new(settings);
    private readonly OwnSettings _own = new(settings.Program, pooler.Home);
    private volatile bool _isEnding;
    private volatile bool _wantsReload;
    private (PgBouncer Process, PgBouncerFiles Files, Route Route)? _running;
    private bool _isDrained;
    private long? _busyMs;
    private string? _lastUser;
    private Pooling? _pooling;
    private ClientSide? _clientSide;
    private int _starts;
    private volatile PoolerPicture _picture = new(settings.Name, $"{settings.Endpoint}", "", "");

    public static ExitCode Run(LocalServer pooler)
    {
        var settings = PoolerSettings.Read(pooler.Home);
        using var pid = OwnService.Pooler.Enter(pooler);
        using var service = new PoolerService(pooler, settings);
        service.Serve();
        return ExitCode.Done;
    }

    public void Dispose()
    {
        _running?.Process.Dispose();
        (_running, _pooling, _clientSide) = (null, null, null);
    }

    private void Serve()
    {
        using var terminate = On(PosixSignal.SIGTERM, () => _isEnding = true);
        using var interrupt = On(PosixSignal.SIGINT, () => _isEnding = true);
        using var reload = On(PosixSignal.SIGHUP, () => _wantsReload = true);
        var cluster = new ClusterWatch(settings, pooler.Home, Wake);
        PoolerStatus.Serve(settings.Metrics, () => PictureWith(cluster.State));
        Follow(cluster, () => _isEnding);
        Attempt(() => FinishTransactions(cluster));
    }

    private PoolerPicture PictureWith(PoolerState state) => _picture with
    {
        IsForReads = settings.IsForReads,
        State = state.Name,
        Reason = state.Reason,
        Load = state.Name == PoolerStates.CannotAsk ? null : _picture.Load,
    };

    private void Follow(ClusterWatch cluster, Func<bool> isDone)
    {
        while (!isDone())
        {
            cluster.Update();
            if (cluster.Route is { } route)
            {
                Attempt(() => Turn(cluster, route));
            }
            else
            {
                cluster.Tell(cluster.Problem);
            }

            Attempt(() => TellDrained(cluster));
            _picture = _picture with
            {
                PoolMode = _pooling?.Mode,
                CertificateExpires = _clientSide?.Expiry,
                PgbouncerStarts = _starts,
                SettingsProblem = _own.Problem,
                Warnings = _clientSide?.Warnings ?? [],
                Load = _clientSide?.Load,
                Servers = cluster.Describe(),
            };
            GiveBackMemory(cluster.IsHurried);
            bool isPausing = _running?.Process.IsPaused == true && cluster.Change is not null;
            Alarm.WaitOne(isPausing && !_isDrained ? PausingMs
                : cluster.IsHurried ? HurriedMs
                : CalmMs);
        }
    }

    private static void Wake() => Alarm.Set();

    private static PosixSignalRegistration On(PosixSignal signal, Action action) =>
        PosixSignalRegistration.Create(signal, context =>
        {
            context.Cancel = true;
            action();
            Wake();
        });

    private void Attempt(Action work)
    {
        try
        {
            work();
        }
        catch (Exception e) when (e is IOException or SocketException && _running is not null)
        {
            PoolerLog.Warn($"PgBouncer is stopped after a failure: {e.Message}");
            Dispose();
        }
    }

    private void Turn(ClusterWatch cluster, Route route)
    {
        if (_running?.Process.HasEnded == true)
        {
            PoolerLog.Warn("PgBouncer has ended, and is started again");
            Dispose();
        }

        var (process, files, before) = _running ??= Start(route);
        bool isAsked = Interlocked.Exchange(ref _wantsReload, false);
        if (isAsked)
        {
            files.ReadAgain();
        }

        bool hasChanged = (route != before || isAsked) && (files.Write(route) | isAsked);
        _running = (process, files, route);
        if (process.IsPaused && cluster is { Change: null, IsVacant: false })
        {
            process.Resume();
            PoolerLog.Tell("clients continue");
        }
        else if (hasChanged)
        {
            process.Reload(sparesLogins: route.Primary.Server == before.Primary.Server);
        }

        if (files.LastUser != _lastUser)
        {
            process.RequireUsers(_lastUser = files.LastUser);
            _own.TellWhatIsInForce(process);
        }

        if (!process.IsPaused && cluster.HasLostServer)
        {
            process.DropClientsOf(cluster.IsLostAt);
        }

        // The pause lets the dropped clients log in again during the promotion, instead of after
        // it.
        if (!process.IsPaused && cluster.IsVacant)
        {
            process.Pause(sparesLogins: false);
            _isDrained = false;
            PoolerLog.Tell("clients wait for the successor of the primary");
        }

        if (route != before)
        {
            TellOf(route, before);
        }

        // A reload or the end of a pause may bring new settings. Reading them must delay no change.
        _pooling = hasChanged || process.IsPaused ? null : _pooling;
        if (cluster is { IsHurried: false, IsLost: false })
        {
            _description.Keep(_pooling ??= process.ReadPooling(), route);
        }

        cluster.Tell(cluster.Change is { } change
            ? Hold(cluster, process, route, change)
            : Judge(cluster, process, route, hasChanged));
    }

    // The state is what a client would get now.
    private PoolerState Judge(ClusterWatch cluster, PgBouncer process, Route route, bool hasChanged)
    {
        _starts += _clientSide is null ? 1 : 0;
        _clientSide ??= new(process, settings);
        if (hasChanged || process.IsPaused)
        {
            _clientSide.NoteReload();
        }

        _clientSide.Look(route, isCalm: cluster.IsCalm && !process.IsPaused);
        if (_clientSide.Load?.LongestWaitSeconds >= DoubtSeconds)
        {
            cluster.Primary?.Trial?.Doubt();
        }

        PoolerState state = _isEnding && !cluster.IsLost
            ? new(PoolerStates.Stopping, "it waits for its clients' transactions")
            : cluster.Problem ?? _clientSide.Problem
                ?? new(Serving, settings.IsForReads
                    ? "its clients can read"
                    : $"clients get to the primary at {route.Primary.Server}");
        return settings.IsForReads && PoolerStates.Works(state.Name)
            ? state with { Suffix = PoolerStates.ForReads }
            : state;
    }

    // PgBouncer has the present route by now, so no new transaction goes to such a standby.
    private void TellDrained(ClusterWatch cluster)
    {
        foreach (var watch in cluster.Watches)
        {
            watch.TellDrained(watch.IsDraining && !cluster.GetsReads(watch)
                && !(_running?.Process is { } own && RunningTransactions.AreOn(watch, own)));
        }
    }

    // Pauses for a planned change, and returns the pooler's state. Queries on standbys do not delay
    // the change, but the name for reads may lead to the primary.
    private PoolerState Hold(ClusterWatch cluster, PgBouncer process, Route route, long change)
    {
        if (!process.IsPaused)
        {
            process.Pause();
            _isDrained = false;
            PoolerLog.Tell("clients wait for a planned change");
        }

        _clientSide?.NoteReload();
        _isDrained = _isDrained
            || (!process.HasTransactions(name => !route.Logins.StandbyNames.ContainsKey(name))
                && !RunningTransactions.AreOn(cluster.Primary!, process));
        return _isDrained
            ? new(PoolerStates.Paused, "clients wait for a planned change", $" until {change}")
            : new(PoolerStates.Waiting, "a planned change waits for running transactions");
    }

    private (PgBouncer, PgBouncerFiles, Route) Start(Route route)
    {
        var files = new PgBouncerFiles(
            settings, pooler.Home, PgBouncer.VersionOf(settings.Program), _own);
        files.Write(route);
        TellOf(route, null);
        return (new PgBouncer(settings, Wake), files, route);
    }

    private void TellOf(Route route, Route? before)
    {
        _busyMs = Environment.TickCount64;
        static string TextOf(Route way) => $"the primary is {way.Primary.Server}; fit for reads: "
            + string.Join(", ", way.Standbys.DefaultIfEmpty(way.Standby).Select(to => to.Server));

        if (before is null || TextOf(route) != TextOf(before))
        {
            PoolerLog.Tell(TextOf(route));
        }
    }

    private void GiveBackMemory(bool isBusy)
    {
        _busyMs = isBusy ? Environment.TickCount64 : _busyMs;
        if (Environment.TickCount64 - _busyMs > SettledMs)
        {
            // Only this mode returns the heap's free pages to the kernel.
            GC.Collect(GC.MaxGeneration, GCCollectionMode.Aggressive, true, compacting: true);
            MappedFiles.GiveBack();
            _busyMs = null;
        }
    }

    private void FinishTransactions(ClusterWatch cluster)
    {
        if (_running?.Process is not { HasEnded: false } process)
        {
            return;
        }

        var ended = RunningTransactions.AwaitAsync(cluster, process, settings, alsoLater: false);
        long giveUpMs = Environment.TickCount64 + StoppingMs;
        Follow(cluster, () => ended.IsCompleted || Environment.TickCount64 > giveUpMs);
        if (_running?.Process != process)
        {
            return;
        }

        if (!process.IsPaused)
        {
            process.Pause();
        }

        ended = RunningTransactions.AwaitAsync(cluster, process, settings, alsoLater: true);
        giveUpMs = Environment.TickCount64 + LastMs;
        while (process.HasTransactions(_ => true) || !ended.IsCompleted)
        {
            if (Environment.TickCount64 > giveUpMs)
            {
                PoolerLog.Warn("the pooler stops, and ends transactions that still run");
                return;
            }

            cluster.Tell(new(PoolerStates.Stopping, "it holds new transactions back"));
            Wait.Pause(TimeSpan.FromMilliseconds(PausingMs));
        }
    }
}
