// pgraft witness: the core that the worker hosts, as a process of its own and without a database.
// Threading: the main thread writes the log, so that no thread of the core waits for that, and
// reloads at SIGHUP. Failure: it ends with the reason, for its supervisor to start it again.
using System.Collections.Concurrent;
using System.Reflection;
using System.Runtime.InteropServices;
using System.Text;
using Microsoft.Extensions.Logging;
using PgRaft.Cli.Host;
using PgRaft.Cli.Setup;
using PgRaft.Core;
using PgRaft.Server.Hosting;
using PgRaft.Server.Logging;
using PgRaft.Server.Settings;

namespace PgRaft.Cli.Witness;

internal sealed class WitnessService(LocalServer witness) : IStatusSink, ILogSink
{
    private const int MostLines = 1024;

    private static readonly TimeSpan StopLimit = TimeSpan.FromSeconds(5);
    private static readonly BlockingCollection<Action> Work = [];

    private string? _failure;
    private bool _isEnding;
    private int _dropped;

    public string SettingsFile => $"{witness.Home}/witness.conf";

    public bool IsRunning
    {
        get
        {
            using var file = SetupLock.TryLock(PidFile);
            return file is null;
        }
    }

    private string PidFile => $"{witness.Home}/witness.pid";

    public Dictionary<string, string> ReadSettings() => File.Exists(SettingsFile)
        ? ConfigText.Parse(File.ReadAllText(SettingsFile), SettingsFile)
        : throw new CommandException(
            ExitCode.Failed, $"there is no \"{SettingsFile}\"",
            "Check -D, or run \"pgraft join --witness\" first.");

    public ExitCode Run()
    {
        if (Owner.Assumed is { } owner)
        {
            Libc.Remain(owner);
        }

        var options = ReadOptions();
        Environment.CurrentDirectory = witness.Home;
        using var pid = SetupLock.TryLock(PidFile)
            ?? throw new CommandException(ExitCode.Refused, "this witness runs already");
        pid.SetLength(0);
        pid.Write(Encoding.ASCII.GetBytes($"{Environment.ProcessId}\n"));
        pid.Flush();
        InlineCompletions.Enable();
        var host = new NodeHost(options, NodeHost.CreateRaftNode, this, this);
        using var terminate = On(PosixSignal.SIGTERM, () => _isEnding = true);
        using var interrupt = On(PosixSignal.SIGINT, () => _isEnding = true);
        using var reload = On(PosixSignal.SIGHUP, () => Reload(host));
        _ = Task.Run(host.StartAsync);
        while (!_isEnding)
        {
            Work.Take()();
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
    }

    public void PublishRequests(long processed, int pending, bool isFull)
    {
        // It has no clients.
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

    private void Reload(NodeHost host)
    {
        try
        {
            host.Reload(ReadOptions());
        }
        catch (Exception e) when (e is CommandException or IOException or PgraftException
            or UnauthorizedAccessException)
        {
            Write(LogLevel.Warning, 3, "witness", $"the old settings stay: {e.Message}");
        }
    }

    private HostOptions ReadOptions()
    {
        var settings = new NodeSettings(ReadSettings());
        string version = typeof(WitnessService).Assembly
            .GetCustomAttribute<AssemblyInformationalVersionAttribute>()!.InformationalVersion;
        var options = settings.ToOptions(witness.RaftDirectory, version) with { IsWitness = true };
        return settings.Unused.FirstOrDefault() is { } name
            ? throw new CommandException(
                ExitCode.Failed, $"a witness has no setting {name}", $"Correct {SettingsFile}.")
            : options;
    }
}
