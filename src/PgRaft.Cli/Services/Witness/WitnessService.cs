// pgraft witness: the core that the worker hosts, as a process of its own and without a database.
// Threading: the main thread writes the log, so that no thread of the core waits for that, and
// reloads at SIGHUP and when the cluster's settings change. Failure: it ends with the reason, for
// its supervisor to start it again.
using System.Collections.Concurrent;
using System.Runtime.InteropServices;
using Microsoft.Extensions.Logging;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;
using PgRaft.Core;
using PgRaft.Server.Hosting;
using PgRaft.Server.Logging;

namespace PgRaft.Cli.Services;

internal sealed class WitnessService(LocalServer witness) : IStatusSink, ILogSink
{
    private const int MostLines = 1024;

    private static readonly TimeSpan StopLimit = TimeSpan.FromSeconds(5);
    private static readonly BlockingCollection<Action> Work = [];

    // Memory is released when no work has come for this long. A start, an election and a new
    // connection each write a log line, which counts as work.
    private static readonly TimeSpan Settled = TimeSpan.FromSeconds(3);

    private readonly WitnessSettings _settings = new(witness);

    private StateMachine? _state;
    private Action<HostOptions>? _reload;
    private (int ElectionMs, int HeartbeatMs) _timeouts;
    private long _revision = -1;
    private string? _failure;
    private bool _isEnding;
    private int _dropped;

    public ExitCode Run()
    {
        var options = _settings.ReadOptions(Warn);
        _timeouts = (options.Node.ElectionTimeoutMs, options.Node.HeartbeatIntervalMs);
        using var pid = OwnService.Witness.Enter(witness);
        InlineCompletions.Enable();
        var host = new NodeHost(options, NodeHost.CreateRaftNode, this, this);
        (_state, _reload) = (host.StateMachine, host.Reload);
        using var terminate = On(PosixSignal.SIGTERM, () => _isEnding = true);
        using var interrupt = On(PosixSignal.SIGINT, () => _isEnding = true);
        using var reload = On(PosixSignal.SIGHUP, () => Attempt(Reload));
        _ = Task.Run(host.StartAsync);
        while (!_isEnding)
        {
            if (!Work.TryTake(out var next, Settled))
            {
                MappedFiles.GiveBack();
                next = Work.Take();
            }

            next();
        }

        Task.Run(host.StopAsync).Wait(StopLimit);
        Array.ForEach([.. Work], left => left());
        return _failure is null
            ? ExitCode.Done
            : throw new CommandException(ExitCode.Failed, $"the witness has failed: {_failure}");
    }

    public void Publish(in HostStatus status)
    {
        if (status is { State: WorkerState.Error, ErrorText: var reason })
        {
            Work.Add(() => (_failure, _isEnding) = (reason, true));
        }

        if (_state?.Failover?.Settings.Revision is { } revision
            && Interlocked.Exchange(ref _revision, revision) != revision)
        {
            Work.Add(FollowCluster);
        }
    }

    public void PublishRequests(long processed, int pending, bool isFull)
    {
        // A witness has no clients.
    }

    public void Write(LogLevel level, int eventId, string category, string text)
    {
        if (Work.Count >= MostLines)
        {
            Interlocked.Increment(ref _dropped);
            return;
        }

        int dropped = Interlocked.Exchange(ref _dropped, 0);
        string line = $"{DateTime.UtcNow:yyyy-MM-dd HH:mm:ss.fff} UTC "
            + $"{(level >= LogLevel.Warning ? "WARNING" : "LOG")}: [{eventId}] {category}: {text}"
            + (dropped == 0 ? "" : $" ({dropped} lines before this were dropped)");
        Work.Add(() => Console.Error.WriteLine(Output.Printable(line)));
    }

    private static PosixSignalRegistration On(PosixSignal signal, Action action) =>
        PosixSignalRegistration.Create(signal, context =>
        {
            context.Cancel = true;
            Work.Add(action);
        });

    private void FollowCluster() => Attempt(() =>
    {
        if (_settings.KeepOfCluster(
            _state!.Failover!.Settings.All.Select(s => (s.Name, s.Value))))
        {
            Write(LogLevel.Information, 10, "witness", "cluster.conf has the cluster's settings");
            Reload();
        }
    });

    private void Reload()
    {
        var options = _settings.ReadOptions(Warn);
        _reload!(options);
        if ((options.Node.ElectionTimeoutMs, options.Node.HeartbeatIntervalMs) != _timeouts)
        {
            Warn("its new election timeout or heartbeat interval needs a restart");
        }
    }

    private void Attempt(Action change)
    {
        try
        {
            change();
        }
        catch (Exception e) when (e is CommandException or IOException or PgraftException
            or UnauthorizedAccessException)
        {
            Warn($"the old settings stay: {e.Message}");
        }
    }

    private void Warn(string text) => Write(LogLevel.Warning, 3, "witness", text);
}
