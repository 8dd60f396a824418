// Starts and stops the server through whatever owns it: Debian's tools, a unit of systemd, or
// pg_ctl.
// Threading: blocks the caller. Failure: CommandException with the end of the server's log.
using System.Text;

namespace PgRaft.Cli.Host;

internal sealed class ServerControl(LocalServer server, Installation installation, Launch launch)
{
    // A checkpoint or a recovery takes what it takes.
    private const string Patience = "--timeout=86400";
    private const int LogBytes = 8192;
    private const int LogLines = 8;

    public void Start()
    {
        if (server.IsStopping)
        {
            Stop();
        }

        if (server.Postmaster is null)
        {
            var words = launch.Options.Select(o => $"'{o.Replace("'", @"'\''")}'");
            Check("start", Run(
                "start", "--log", launch.LogFile, "--options", string.Join(' ', words)));
        }
    }

    public void Stop()
    {
        if (server.Postmaster == 1)
        {
            throw new CommandException(
                ExitCode.Refused, "the server is process 1, and would take its container with it",
                "Use \"pgraft init --no-restart\", or run this before the server starts.");
        }

        if (server.Postmaster is not null && Run("stop", "--mode=fast") is var first
            && server is { Postmaster: not null, IsStopping: false })
        {
            Check("stop", first);
        }

        // Its owner may have given up waiting, and a unit stops no server that was started by hand.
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

    /// <summary>A member has to come back after a reboot; this says so if it may not.</summary>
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
        else if (!Systemd.IsRunning)
        {
            output.Step("Reboot", "there is no systemd; something else has to start this server");
        }
    }

    // The journal is the owner's to write, so root runs no other user's unit by its word. A Debian
    // cluster goes through its unit also while that is inactive, or it would run outside systemd.
    public string? FindUnit() => launch.Unit is { } known && Systemd.IsOfOwner(known)
        ? known
        : Systemd.Servers().FirstOrDefault(s => s.Data == server.Data).Unit
            ?? Systemd.UnitOfDebian(server);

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
        var result = Programs.TryRun(
            installation.PathOf("pg_ctl"),
            [action, "--silent", Patience, "--pgdata", server.Config, .. options],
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
