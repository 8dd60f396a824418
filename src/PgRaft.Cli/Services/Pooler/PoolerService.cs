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
    public const string Serving = "serving";

    private const int CalmMs = 250;
    private const int HurriedMs = 50;
    private const int PausingMs = 2;

    // The time after a start or a change until memory is released: those read pages of code that an
    // idle pooler does not need.
    private const int SettledMs = 3000;

    // It is never disposed of, because the servers' threads use it until the process ends.
    private static readonly AutoResetEvent Alarm = new(initialState: false);

    private readonly PoolerDescription _description = new(settings);
    private volatile bool _isEnding;
    private volatile bool _wantsReload;
    private (PgBouncer Process, PgBouncerFiles Files, Route Route)? _running;
    private bool _isDrained;
    private long? _busyMs;
    private string? _lastUser;
    private Pooling? _pooling;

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
        (_running, _pooling) = (null, null);
    }

    private void Serve()
    {
        using var terminate = On(PosixSignal.SIGTERM, () => _isEnding = true);
        using var interrupt = On(PosixSignal.SIGINT, () => _isEnding = true);
        using var reload = On(PosixSignal.SIGHUP, () => _wantsReload = true);
        var cluster = new ClusterWatch(settings, pooler.Home, Wake);
        while (!_isEnding)
        {
            cluster.Update();
            if (cluster.Route is { } route)
            {
                Attempt(() => Turn(cluster, route));
            }

            GiveBackMemory(cluster.IsHurried);
            bool isPausing = _running?.Process.IsPaused == true && cluster.Change is not null;
            Alarm.WaitOne(isPausing && !_isDrained ? PausingMs
                : cluster.IsHurried ? HurriedMs
                : CalmMs);
        }

        Attempt(FinishTransactions);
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
        bool hasChanged = (route != before || _wantsReload) && (files.Write(route) | _wantsReload);
        (_running, _wantsReload) = ((process, files, route), false);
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

        cluster.Tell(cluster.Change is { } change ? Hold(process, route, change)
            : cluster.Unverifiable is { } server ? $"cannot verify {server}"
            : cluster.IsLost ? "no primary"
            : Serving);
    }

    // Pauses for a planned change, and returns the pooler's state. Queries on standbys do not delay
    // the change.
    private string Hold(PgBouncer process, Route route, long change)
    {
        if (!process.IsPaused)
        {
            process.Pause();
            _isDrained = false;
            PoolerLog.Tell("clients wait for a planned change");
        }

        _isDrained = _isDrained
            || !process.HasTransactions(name => !route.Logins.StandbyNames.ContainsKey(name));
        return _isDrained ? $"paused until {change}" : "waiting for transactions";
    }

    private (PgBouncer, PgBouncerFiles, Route) Start(Route route)
    {
        var files = new PgBouncerFiles(
            settings, pooler.Home, PgBouncer.VersionOf(settings.Program));
        files.Write(route);
        TellOf(route, null);
        return (new PgBouncer(settings, Wake), files, route);
    }

    private void TellOf(Route route, Route? before)
    {
        _busyMs = Environment.TickCount64;
        var (primary, standby) = (route.Primary.Server, route.Standby.Server);
        if ((primary, standby) != (before?.Primary.Server, before?.Standby.Server))
        {
            PoolerLog.Tell($"the primary is {primary}; DATABASE_standby leads to {standby}");
        }
    }

    private void GiveBackMemory(bool isBusy)
    {
        _busyMs = isBusy ? Environment.TickCount64 : _busyMs;
        if (Environment.TickCount64 - _busyMs > SettledMs)
        {
            MappedFiles.GiveBack();
            _busyMs = null;
        }
    }

    private void FinishTransactions()
    {
        if (_running?.Process is not { } process)
        {
            return;
        }

        if (!process.IsPaused)
        {
            process.Pause();
        }

        long giveUpMs = Environment.TickCount64 + (long)PlannedChange.UsualLimit.TotalMilliseconds;
        while (process.HasTransactions(_ => true) && Environment.TickCount64 < giveUpMs)
        {
            Wait.Pause(TimeSpan.FromMilliseconds(HurriedMs));
        }
    }
}
