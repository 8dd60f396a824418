// pgraft run: process 1 of a container. It starts the server, has its membership looked after, and
// turns a stop signal into a switchover and a fast shutdown.
//
// PostgreSQL must not be process 1, because it takes the end of any orphan for a crash. As process
// 1, .NET's runtime reaps every child that it does not know.
// Threading: the main thread waits for a signal or for the end of the server, so that no work of
// the other threads delays a stop. Failure: before the start, CommandException. Later, the status
// is the server's, and whatever runs the container starts it again.
using System.Diagnostics;
using System.Net;
using System.Net.Sockets;
using System.Runtime.InteropServices;
using PgRaft.Cli.Client;
using PgRaft.Cli.Commands;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Services;

internal sealed class Supervisor(Variables variables, string[] options, Output output)
{
    /// <summary>Set when the server has ended, so that the next turn comes at once.</summary>
    public static readonly AutoResetEvent Alarm = new(initialState: false);

    private readonly Dictionary<string, string> _environment = variables.Inherited;

    // The result is the server's exit status, or null if a signal asks for the stop.
    private readonly TaskCompletionSource<int?> _end = new();
    private volatile Service? _service;
    private volatile Process? _command;
    private Steward? _steward;

    public Variables Variables => variables;

    public Output Output => output;

    public Probes Probes { get; } = new(variables.ProbePort);

    public Service Service => _service!;

    public static ExitCode Run(string[] command, string? directory, Output output)
    {
        command = WholeCommand(command);
        if (!IsServer(command))
        {
            throw Libc.Execute(command);
        }

        var variables = Variables.OfProcess();
        if (variables.OfServices.ToArray() is [_, ..] passedOver)
        {
            output.Step(
                "Ignored", $"what Kubernetes says of a service: {string.Join(' ', passedOver)}");
        }

        string data = (directory ?? Environment.GetEnvironmentVariable("PGDATA")) is [_, ..] given
            ? Libc.RealPath(given)
            : throw new CommandException(
                ExitCode.Usage, "there is no data directory", "Set PGDATA, or give -D.");
        return (ExitCode)new Supervisor(variables, command[1..], output).Run(new(data, data)
        {
            HasNoServer = variables.IsManaged && variables.Kind > Kind.Replica,
        });
    }

    /// <summary>Puts "postgres" before a command that is empty or begins with an option, as
    /// PostgreSQL's official image does.</summary>
    public static string[] WholeCommand(string[] command) =>
        command is [] or [['-', ..], ..] ? ["postgres", .. command] : command;

    public static bool IsServer(string[] command) => command is ["postgres", ..]
        and not [_, "-?" or "-V" or "--help" or "--version" or "--describe-config", ..];

    public static void InBackground(Action work) =>
        new Thread(() => work()) { IsBackground = true }.Start();

    public void End(int status) => _end.TrySetResult(status);

    /// <summary>Runs a verb of this program, which can be cut short at any moment. Returns its
    /// result, which may have a token, and so stays out of the log.</summary>
    public string RunVerb(JoinToken? token, params string[] arguments)
    {
        var start = StartOf(Environment.ProcessPath!, [.. arguments, "--yes"]);
        start.RedirectStandardOutput = true;
        start.Environment["PGRAFT_TOKEN"] = token?.ToString();
        return Complete(start, $"\"pgraft {arguments[0]}\"");
    }

    /// <summary>Creates the database with the official image's script, so that the image's
    /// variables keep their meaning. The user's options come later, so from PostgreSQL 18 on
    /// they can decline the checksums.</summary>
    public void CreateDatabase()
    {
        const string Arguments = "POSTGRES_INITDB_ARGS";
        var start = StartOf("docker-ensure-initdb.sh", options);

        // The script refuses a variable beside its file.
        if (!start.Environment.ContainsKey($"{Arguments}_FILE"))
        {
            _ = start.Environment.TryGetValue(Arguments, out string? given);
            start.Environment[Arguments] = $"--data-checksums {given}";
        }

        Complete(start, "the creation of the database");
    }

    private static PosixSignalRegistration On(PosixSignal signal, Action action) =>
        PosixSignalRegistration.Create(signal, context =>
        {
            context.Cancel = true;
            action();
        });

    private int Run(LocalServer server)
    {
        using var terminate = On(PosixSignal.SIGTERM, () => _end.TrySetResult(null));
        using var interrupt = On(PosixSignal.SIGINT, () => _end.TrySetResult(null));
        using var reload = On(PosixSignal.SIGHUP, () => _service?.Signal(Service.Hangup));
        using var quit = On(PosixSignal.SIGQUIT, () => _service?.Signal(Service.Quit));
        if (variables.IsManaged)
        {
            StartManaged(server);
        }
        else
        {
            StartPlain(server);
        }

        int? status = _end.Task.Result;
        Probes.Stopping = Standing.Leaving;
        Service.Close();
        _command?.Kill(entireProcessTree: true);
        if (status is null && _steward is not null)
        {
            new Departure(this, _steward.Wishes.Roster).Run();
            _command?.Kill(entireProcessTree: true);
        }

        if (status is null && variables.IsManaged && Service.IsRunning && !server.HasNoServer
            && !Files.Exists($"{server.Data}/standby.signal"))
        {
            new BeforeStop(new(server, output), output).Run(PlannedChange.UsualLimit);
        }
        else if (status is null && variables.IsManaged && !server.HasNoServer)
        {
            StandbyDrain.Run(server, output);
        }

        int stopped = Service.Stop();
        return status ?? stopped;
    }

    private void StartPlain(LocalServer server)
    {
        string[] arguments =
        [
            "postgres", "-c", "shared_preload_libraries=pgraft",
            .. variables.Settings(isSetUp: true), .. options,
        ];
        _environment["PGDATA"] = server.Data;
        Volume.RemoveStaleLocks(server);
        _service = new(
            server, () => Programs.Start(StartOf("docker-entrypoint.sh", arguments)),
            () => Alarm.Set());
        Service.Start();
        InBackground(() =>
        {
            Alarm.WaitOne();
            End(Service.Status ?? 0);
        });
    }

    private void StartManaged(LocalServer server)
    {
        // A mistake in the variables or in the cluster's file ends the container now. If the file
        // gets one later, its last good contents stay in use.
        var wishes = Wishes.Read(variables);
        _ = (variables.Address, variables.StopWait);
        var volume = new Volume(server);
        volume.Prepare(_environment);
        _ = variables.HasSecret ? variables.ReadToken() : null;
        _service = new(server, () => Programs.Start(StartOfService(server)), () => Alarm.Set());
        Service.Listen();
        Volume.RemoveStaleLocks(server);
        Probes.Listen(output);
        _steward = variables.Kind >= Kind.Pooler
            ? new PoolerSteward(this, volume, wishes)
            : new MemberSteward(this, volume, wishes);
        InBackground(_steward.Run);
    }

    private ProcessStartInfo StartOfService(LocalServer server) => server.HasNoServer
        ? StartOf(
            Environment.ProcessPath!,
            [variables.Kind == Kind.Witness ? "witness" : "pooler", "-D", server.Home])
        : StartOf(
            MajorChange.FindServer(server),
            [
                .. ListenOption(),
                .. variables.Settings(Journal.Read(server)?.Progress.IsDone == true), .. options,
            ]);

    // Under podman a host's own name also stands for a link-local address, which is not usable yet.
    private string[] ListenOption()
    {
        try
        {
            return Dns.GetHostAddresses(variables.Address).Any(address => address.IsIPv6LinkLocal)
                ? ["-c", $"pgraft.listen_address={Network.RequireOwn(variables.Address)}"]
                : [];
        }
        catch (Exception e) when (e is SocketException or CommandException)
        {
            return [];
        }
    }

    private ProcessStartInfo StartOf(string program, string[] arguments)
    {
        var start = new ProcessStartInfo(program, arguments);
        start.Environment.Clear();
        foreach (var (name, value) in _environment)
        {
            start.Environment[name] = value;
        }

        LentName.AddTo(start.Environment);
        return start;
    }

    private string Complete(ProcessStartInfo start, string what)
    {
        var process = _command = Programs.Start(start);
        string result = start.RedirectStandardOutput ? process.StandardOutput.ReadToEnd() : "";
        process.WaitForExit();
        _command = null;
        return process.ExitCode == 0 ? result : throw new CommandException(
            ExitCode.Failed, $"{what} has ended with status {process.ExitCode}");
    }
}
