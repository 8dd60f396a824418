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

    private static void Check(string action, ProgramResult result)
    {
        if (result.Status != 0)
        {
            throw new CommandException(
                ExitCode.Failed, $"the server did not {action}",
                detail: $"{result.Errors}\n{result.Output}".Trim());
        }
    }

    // The journal is the owner's to write, so root runs no other user's unit by its word.
    private ProgramResult Run(string action, params string[] options)
    {
        string? unit = launch.Unit is { } known && Systemd.IsOfOwner(known)
            ? known
            : Systemd.Servers().FirstOrDefault(s => s.Data == server.Data).Unit;
        if (launch.Unit is not null && server.DebianName is not null)
        {
            unit ??= $"postgresql@{server.DebianName.Replace('/', '-')}.service";
        }

        return unit is not null
            ? Programs.TryRun("systemctl", ["--no-ask-password", action, unit], asCaller: true)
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
