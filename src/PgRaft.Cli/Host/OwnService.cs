// A service of the program without a server: a witness or a pooler. This class knows its directory,
// its user, and how it is started: by a systemd unit if root runs the join, and otherwise as a
// detached process.
// Threading: one thread. Failure: CommandException.
using System.Text;

namespace PgRaft.Cli.Host;

/// <param name="verb">The command that runs it, which also names its files and its unit.</param>
/// <param name="users">The service runs as the first of these users that exists. If none does, the
/// last one is created.</param>
internal sealed class OwnService(string verb, params string[] users)
{
    public static readonly OwnService Witness = new("witness", "postgres", "pgraft");

    // A pooler has its own user: as PostgreSQL's user it could read a member's secrets, and log in
    // as the superuser.
    public static readonly OwnService Pooler = new("pooler", "pgraft-pooler");

    private static readonly OwnService[] All = [Witness, Pooler];

    public string Verb => verb;

    public string UsualDirectory => $"/var/lib/pgraft-{verb}";

    public string UsualUnit => $"pgraft-{verb}.service";

    private string User => users.FirstOrDefault(u => Libc.FindUser(u) is not null) ?? users[^1];

    /// <summary>Returns the service that lives in a directory, or null if there is none.</summary>
    public static OwnService? In(string? directory) =>
        All.FirstOrDefault(service => File.Exists($"{directory}/{service.Verb}.conf"));

    /// <summary>Returns the service that a command is meant for, or null if it is meant for a
    /// server. Without -D it is the host's service, unless the host also has a server that is a
    /// member. A server that is not a member does not count, because PostgreSQL's package brings an
    /// idle one.</summary>
    public static OwnService? Meant(string? given) =>
        (given ?? Environment.GetEnvironmentVariable("PGDATA")) is { Length: > 0 } named
            ? In(named)
            : All.FirstOrDefault(service => In(service.UsualDirectory) == service) is { } found
                && !ServerFinder.All().Any(server => Directory.Exists(server.Home))
                ? found
                : null;

    public CommandException NoServer() => new(
        ExitCode.Usage,
        $"this is a {verb}, which cannot "
            + $"{(this == Witness ? "log in to" : "operate")} the database",
        "Run this on a server's host, or name a server's data directory with -D. If "
            + $"\"pgraft join --{verb}\" or another command was interrupted here, run it again.");

    /// <summary>After this call the program acts as the directory's user.</summary>
    public LocalServer Find(string? given)
    {
        given = Path.GetFullPath(string.IsNullOrEmpty(given) ? UsualDirectory : given);
        string directory = Libc.RealPath(given);
        if (directory.Any(char.IsControl))
        {
            throw new CommandException(
                ExitCode.Usage, $"\"{directory}\" cannot be a {verb}'s directory", "Check -D.");
        }

        Owner.Become(directory, given.TrimEnd('/') == directory, [given], User);
        return new LocalServer(directory, directory) { HasNoServer = true };
    }

    /// <summary>Works like Find, but first creates the user if the host lacks it. A join uses
    /// this.</summary>
    public LocalServer Prepare(string? given)
    {
        string nearest = Files.NearestExisting(Libc.RealPath(
            Path.GetFullPath(string.IsNullOrEmpty(given) ? UsualDirectory : given)));
        if (Environment.IsPrivilegedProcess && Libc.FindUser(User) is null
            && Libc.Stat(nearest).UserId == 0)
        {
            Programs.Run("/usr/sbin/useradd", "--system", "--shell", "/usr/sbin/nologin", User);
        }

        return Find(given);
    }

    public bool IsRunning(LocalServer own)
    {
        using var file = FileLock.TryTake(PidFile(own));
        return file is null;
    }

    /// <summary>Makes this process the service, until the result is disposed of.</summary>
    public FileStream Enter(LocalServer own)
    {
        Owner.Remain();
        Terminal.HearHangups();
        Environment.CurrentDirectory = own.Home;
        var pid = FileLock.TryTake(PidFile(own))
            ?? throw new CommandException(ExitCode.Refused, $"this {verb} runs already");
        pid.SetLength(0);
        pid.Write(Encoding.ASCII.GetBytes($"{Environment.ProcessId}\n"));
        pid.Flush();
        return pid;
    }

    // With KillMode=mixed, systemd signals only the pooler, which ends its PgBouncer itself.
    public string TextOf(string program, string directory, string user) => $"""
        [Unit]
        Description={char.ToUpperInvariant(verb[0])}{verb[1..]} of a pgraft cluster
        Wants=network-online.target
        After=network-online.target
        StartLimitIntervalSec=0
        ConditionPathExists={directory.Replace("%", "%%")}/{verb}.conf

        [Service]
        User={user}
        ExecStart={Systemd.Quote(program)} {ArgumentsOf(directory)}
        ExecReload=/bin/kill -HUP $MAINPID
        KillMode=mixed
        TimeoutStopSec=60
        Restart=always
        RestartSec=1
        {RestartPolicy.GrowingPause}
        NoNewPrivileges=yes

        [Install]
        WantedBy=multi-user.target

        """;

    /// <summary>Starts the service, and returns where its log is.</summary>
    public string Start(LocalServer own, int port, Output output)
    {
        if (RunSocket.AskToStart(own))
        {
            return "the container's log";
        }

        string program = Environment.ProcessPath!;
        if (!Systemd.IsRunning || Owner.Assumed is not { } owner)
        {
            string log = $"{own.Home}/{verb}.log";
            Programs.Run(
                "sh", "-c", $"exec setsid -f \"$0\" {verb} -D \"$1\" >>\"$2\" 2>&1", program,
                own.Home, log);
            output.Step("Warning", $"after a reboot, start \"pgraft {verb} -D {own.Home}\"");
            return log;
        }

        string unit = NameOf(own, $"{port}");
        Systemd.Add(unit, TextOf(program, own.Home, owner.Name));
        output.Step("Service", unit);
        return $"journalctl -u {unit}";
    }

    /// <summary>Stops the service, and deletes its unit if there is one for this very
    /// directory.</summary>
    public void Remove(LocalServer own, string? port, TimeSpan stallLimit, Output output)
    {
        string unit = NameOf(own, port);
        if (!unit.Contains('/') && Files.Read(Systemd.FileOf(unit))
            .Contains($" {ArgumentsOf(own.Home)}\n", StringComparison.Ordinal))
        {
            RemoveUnit(unit, output);
        }

        if (IsRunning(own))
        {
            // The process id is current, because the process that has written this file still holds
            // its lock.
            Programs.Run("sh", "-c", "kill \"$0\"", Files.Read(PidFile(own)).Trim());
            Wait.For(output, stallLimit, () => IsRunning(own) ? "it is stopping" : null);
        }
    }

    private static void RemoveUnit(string unit, Output output)
    {
        if (Owner.Assumed is null)
        {
            throw new CommandException(
                ExitCode.Refused, $"only root can remove {unit}", "Run pgraft with sudo.");
        }

        Systemd.Remove(unit, stops: true);
        output.Step("Service", $"{unit} is stopped and deleted");
    }

    private string PidFile(LocalServer own) => $"{own.Home}/{verb}.pid";

    private string NameOf(LocalServer own, string? port) =>
        own.Home == UsualDirectory ? UsualUnit : $"pgraft-{verb}-{port}.service";

    private string ArgumentsOf(string directory) =>
        $"{verb} -D {Systemd.QuoteArgument(directory)}";
}
