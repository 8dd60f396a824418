// Starts and stops the server through whatever owns it: Debian's tools, a unit of systemd,
// "pgraft run", or pg_ctl.
// Threading: blocks the caller. Failure: CommandException with the end of the server's log.
using System.Text;

namespace PgRaft.Cli.Host;

internal sealed class ServerControl(LocalServer server, Installation installation, Launch launch)
{
    // In effect there is no limit, because a checkpoint or a recovery can take any time.
    private const int PatienceSeconds = 86400;
    private const int AppearanceMs = 3000;
    private const int FastShutdown = 2;
    private const int LogBytes = 8192;
    private const int LogLines = 8;

    public void Start()
    {
        if (server.IsStopping)
        {
            Stop();
        }

        if (server.Postmaster is null && !RunSocket.AskToStart(server))
        {
            var words = launch.Options.Select(o => $"'{o.Replace("'", @"'\''")}'");
            Check("start", Run(
                "start", "--log", launch.LogFile, "--options", string.Join(' ', words)));
        }
    }

    /// <summary>Returns as soon as the server's process is there. Debian's unit would wait five
    /// seconds for a server that admits no session which may write.</summary>
    public void StartWithoutWaiting()
    {
        if (server.Postmaster is null && FindUnit() is { } unit
            && Systemd.Order("start", unit, "--no-block").Status == 0)
        {
            long giveUpMs = Environment.TickCount64 + AppearanceMs;
            while (server.Postmaster is null && Environment.TickCount64 < giveUpMs)
            {
                Wait.Pause(TimeSpan.FromMilliseconds(20));
            }
        }

        // This reports why a server has not appeared.
        Start();
    }

    public void Stop()
    {
        if (server.Postmaster == 1)
        {
            throw new CommandException(
                ExitCode.Refused, "the server is process 1, and would take its container with it",
                "Use \"pgraft init --no-restart\", or run this before the server starts.");
        }

        if (server is { HasSingleUser: true, IsSingleUser: false, Postmaster: { } rewinding })
        {
            StopBySignal(rewinding);
        }

        // A server that was killed must not come back in the middle of the caller's work.
        if (server.Postmaster is null && FindUnit() is { } unit && Systemd.MayStartSoon(unit))
        {
            Check("stop", Systemd.Order("stop", unit));
        }

        using var watcher = server.Postmaster is { } pid ? StopWatcher.Begin(pid) : null;
        if (server.Postmaster is not null && Run("stop", "--mode=fast") is var first
            && server is { Postmaster: not null, IsStopping: false })
        {
            Check("stop", first);
        }

        // pg_ctl is the fallback: the service manager may have given up waiting, and a unit does
        // not stop a server that was started by hand.
        if (server.Postmaster is not null && RunPgCtl("stop", "--mode=fast") is var second
            && server.Postmaster is not null)
        {
            Check("stop", second);
        }
    }

    /// <summary>Refuses a caller who may not start and stop the server's unit.</summary>
    public void RequireRights()
    {
        if (Owner.Assumed is null && FindUnit() is { } unit && !Systemd.MayControl(unit))
        {
            throw new CommandException(
                ExitCode.Refused,
                $"{unit} runs this server, and {Environment.UserName} may not start or stop it",
                "Run pgraft with sudo.");
        }
    }

    /// <summary>Warns if the server will not start after a reboot, as a member should.</summary>
    public void TellOfReboot(Output output)
    {
        string? unit = FindUnit();
        string? remedy =
            !Systemd.IsRunning ? null
            : unit is null ? "no unit of systemd runs it. Give it one, and enable that"
            : Systemd.IsEnabled(unit) ? null
            : unit != Systemd.UnitOfDebian(server) ? $"run \"systemctl enable {unit}\""
            : !Files.Read($"{server.Config}/start.conf").Split('\n')
                .Any(line => line.Split('#')[0].Trim() == "auto")
                ? $"write \"auto\" into {server.Config}/start.conf"
            : Systemd.IsEnabled("postgresql.service") ? null
            : "run \"systemctl enable postgresql\"";
        if (remedy is not null)
        {
            output.Step("Warning", $"this server will not start after a reboot: {remedy}");
        }
        else if (!Systemd.IsRunning && !Files.Exists(RunSocket.PathOf(server)))
        {
            output.Step("Reboot", "there is no systemd; something else has to start this server");
        }
    }

    // The unit's name comes from a journal that the owner can write. So it is used only if the unit
    // runs as the owner; otherwise the owner could make root start any unit. A Debian cluster is
    // started through its unit even while that is inactive, or it would run outside systemd.
    public string? FindUnit() => launch.Unit is { } known && Systemd.IsOfOwner(known)
        ? known
        : Systemd.Servers().FirstOrDefault(s => s.Data == server.Data).Unit
            ?? Systemd.UnitOfDebian(server);

    // pg_ctl sends no signal while the single-user server of a rewind has the lock file. A server
    // that outlasts the limit is left to the caller, which reports it.
    private static void StopBySignal(int postmaster)
    {
        using var watcher = StopWatcher.Begin(postmaster);
        string? started = Processes.StartOf(postmaster);
        Libc.Check(Libc.kill(postmaster, FastShutdown), "signal", "the server");
        long giveUpMs = Environment.TickCount64 + (PatienceSeconds * 1000L);
        while (started is not null && Processes.StartOf(postmaster) == started
            && Environment.TickCount64 < giveUpMs)
        {
            Wait.Pause(Wait.Rest);
        }
    }

    private static void Check(string action, ProgramResult result)
    {
        if (result.Status != 0)
        {
            throw new CommandException(
                ExitCode.Failed, $"the server did not {action}",
                detail: $"{result.Errors}\n{result.Output}".Trim());
        }
    }

    private ProgramResult Run(string action, params string[] options)
    {
        return FindUnit() is { } unit
            ? Systemd.Order(action, unit)
            : server.DebianName is { } name
            ? Programs.TryRun("pg_ctlcluster", [.. name.Split('/'), action], asCaller: true)
            : RunPgCtl(action, options);
    }

    private ProgramResult RunPgCtl(string action, params string[] options)
    {
        string patience = $"--timeout={PatienceSeconds}";
        var result = Programs.TryRun(
            installation.PathOf("pg_ctl"),
            [action, "--silent", patience, "--pgdata", server.Config, .. options],
            environment: launch.Environment);
        return result.Status == 0 || !File.Exists(launch.LogFile)
            ? result
            : result with { Output = EndOfLog() };
    }

    private string EndOfLog()
    {
        using var log = File.OpenHandle(launch.LogFile);
        byte[] end = new byte[LogBytes];
        int length =
            RandomAccess.Read(log, end, Math.Max(0, RandomAccess.GetLength(log) - LogBytes));
        return string.Join(
            '\n', Encoding.UTF8.GetString(end, 0, length).Split('\n').TakeLast(LogLines));
    }
}
