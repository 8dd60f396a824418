// The process that the container is for: PostgreSQL, a witness or a pooler.
//
// Commands such as "pgraft join" and "pgraft reinit" have to start it too. They ask for that at a
// socket, as they would ask systemd, so that it always has the container's options, environment and
// log (RunSocket.cs).
// Threading: any thread; requests have one of their own. Failure: CommandException.
using System.Diagnostics;
using System.Net.Sockets;
using System.Text;
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Services;

/// <param name="server">The directories of the server, witness or pooler.</param>
/// <param name="start">Starts the process.</param>
/// <param name="onEnd">It is called when the process has ended.</param>
internal sealed class Service(LocalServer server, Func<Process> start, Action onEnd)
{
    public const int Hangup = 1;
    public const int Interrupt = 2;
    public const int Quit = 3;

    private const int StartPollMs = 20;

    private readonly Lock _gate = new();
    private volatile Process? _process;
    private bool _isClosed;

    public bool IsRunning => _process?.HasExited == false;

    /// <summary>The exit status of a process that has ended without <see cref="Stop"/>, and
    /// otherwise null.</summary>
    public int? Status => _process is { HasExited: true } ended ? ended.ExitCode : null;

    /// <summary>Refuses a volume that another container on this machine uses.</summary>
    public void Listen()
    {
        using var other = RunSocket.TryConnect(server);
        if (other is not null)
        {
            throw new CommandException(
                ExitCode.Refused, $"another \"pgraft run\" uses \"{server.Data}\"",
                "Give each container a volume of its own.");
        }

        Files.Delete(RunSocket.PathOf(server));
        var listener = new Socket(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
        listener.Bind(new UnixDomainSocketEndPoint(RunSocket.PathOf(server)));
        listener.Listen();
        Supervisor.InBackground(() => Answer(listener));
    }

    public void Start()
    {
        lock (_gate)
        {
            if (!IsRunning && !_isClosed)
            {
                var process = start();
                process.Exited += (_, _) => onEnd();
                process.EnableRaisingEvents = true;
                _process = process;
            }
        }
    }

    public void Signal(int signal)
    {
        if (_process is { HasExited: false } process)
        {
            _ = Libc.kill(process.Id, signal);
        }
    }

    /// <summary>Keeps every later call of <see cref="Start"/> from starting the process.</summary>
    public void Close()
    {
        lock (_gate)
        {
            _isClosed = true;
        }
    }

    /// <summary>Stops the process, and returns its exit status. For PostgreSQL this is a fast
    /// shutdown.</summary>
    public int Stop()
    {
        lock (_gate)
        {
            // The signal is repeated, because one is lost if it comes while the postmaster replaces
            // itself.
            do
            {
                Signal(Interrupt);
            }
            while (_process?.WaitForExit(TimeSpan.FromSeconds(5)) == false);

            int status = Status ?? 0;
            _process = null;
            return status;
        }
    }

    private void Answer(Socket listener)
    {
        while (true)
        {
            try
            {
                using var client = listener.Accept();
                if (client.Receive(new byte[1]) == 1)
                {
                    client.Send(Encoding.UTF8.GetBytes($"{StartAndWait()}\n"));
                }
            }
            catch (SocketException)
            {
                // The command that has asked was ended.
            }
        }
    }

    // This waits as pg_ctl does: postmaster.pid says when the server takes connections, or is a
    // standby.
    private string StartAndWait()
    {
        try
        {
            bool wasRunning = IsRunning;
            Start();
            while (_process is { } process && !process.WaitForExit(StartPollMs))
            {
                string[] lines = Files.Read($"{server.Data}/postmaster.pid").Split('\n');
                if (server.HasNoServer || (lines[0] == $"{process.Id}"
                    && lines.Any(line => line.Trim() is "ready" or "standby")))
                {
                    return "";
                }
            }

            // A server deletes postmaster.pid, for which pg_ctl waits, before its process ends.
            return wasRunning && Status == 0 ? StartAndWait()
                : Status is { } status ? $"it has ended with status {status}"
                : "it was stopped";
        }
        catch (Exception e)
        {
            return CommandException.From(e).Message;
        }
    }
}
