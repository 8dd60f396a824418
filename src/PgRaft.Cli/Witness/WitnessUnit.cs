// Where a witness lives, as which user, and what starts it: a unit of systemd where root joins,
// and otherwise a process of its own.
// Threading: one thread. Failure: CommandException.
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Witness;

internal static class WitnessUnit
{
    private const string UsualDirectory = "/var/lib/pgraft-witness";
    private const string Units = "/etc/systemd/system";
    private const string OwnUser = "pgraft";

    private static string User => Libc.FindUser("postgres")?.Name ?? OwnUser;

    /// <summary>Whether a verb that works on a member has a witness before it. Without -D that is
    /// so if the host has one, and no server that is a member: its package brings an idle one.
    /// </summary>
    public static bool IsMeant(string? given) =>
        (given ?? Environment.GetEnvironmentVariable("PGDATA")) is { Length: > 0 } named
            ? File.Exists($"{named}/witness.conf")
            : File.Exists($"{UsualDirectory}/witness.conf")
                && !ServerFinder.All().Any(server => Directory.Exists(server.Home));

    /// <summary>From here on the program acts as the directory's user.</summary>
    public static LocalServer Find(string? given)
    {
        given = Path.GetFullPath(string.IsNullOrEmpty(given) ? UsualDirectory : given);
        string directory = Libc.RealPath(given);
        if (directory.Any(char.IsControl))
        {
            throw new CommandException(
                ExitCode.Usage, $"\"{directory}\" cannot be a witness's directory", "Check -D.");
        }

        Owner.Become(directory, given.TrimEnd('/') == directory, [given], User);
        return new LocalServer(directory, directory) { IsWitness = true };
    }

    /// <summary>The same for a join. A host without PostgreSQL gets a user.</summary>
    public static LocalServer Prepare(string? given)
    {
        if (Environment.IsPrivilegedProcess && Libc.FindUser(User) is null)
        {
            Programs.Run("/usr/sbin/useradd", "--system", "--shell", "/usr/sbin/nologin", OwnUser);
        }

        return Find(given);
    }

    public static string TextOf(string program, string directory, string user) => $"""
        [Unit]
        Description=Witness of a pgraft cluster
        Wants=network-online.target
        After=network-online.target
        StartLimitIntervalSec=0
        ConditionPathExists={directory.Replace("%", "%%")}/witness.conf

        [Service]
        User={user}
        ExecStart={Quote(program)} {ArgumentsOf(directory)}
        ExecReload=/bin/kill -HUP $MAINPID
        Restart=always
        RestartSec=2
        NoNewPrivileges=yes

        [Install]
        WantedBy=multi-user.target

        """;

    /// <summary>Returns where its log is.</summary>
    public static string Start(LocalServer witness, int port, Output output)
    {
        string program = Environment.ProcessPath!;
        if (!Systemd.IsRunning || Owner.Assumed is not { } owner)
        {
            string log = $"{witness.Home}/witness.log";
            Programs.Run(
                "sh", "-c", "exec setsid -f \"$0\" witness -D \"$1\" >>\"$2\" 2>&1", program,
                witness.Home, log);
            output.Step("Warning", $"after a reboot, start \"pgraft witness -D {witness.Home}\"");
            return log;
        }

        string unit = NameOf(witness, $"{port}");
        Owner.AsCaller(() =>
        {
            Files.Write(
                $"{Units}/{unit}",
                RawText.Encode(TextOf(program, witness.Home, owner.Name)), 0b110_100_100);
            return true;
        });
        Programs.Checked(
            "systemctl", Programs.TryRun("systemctl", ["enable", "--now", unit], asCaller: true));
        output.Step("Service", unit);
        return $"journalctl -u {unit}";
    }

    /// <summary>Stops and deletes the unit, if there is one for this very directory.</summary>
    public static void Remove(LocalServer witness, string? port, Output output)
    {
        string unit = NameOf(witness, port);
        if (unit.Contains('/') || !Files.Read($"{Units}/{unit}")
            .Contains($" {ArgumentsOf(witness.Home)}\n", StringComparison.Ordinal))
        {
            return;
        }

        if (Owner.Assumed is null)
        {
            throw new CommandException(
                ExitCode.Refused, $"only root can remove {unit}", "Run pgraft with sudo.");
        }

        Programs.Checked(
            "systemctl", Programs.TryRun("systemctl", ["disable", "--now", unit], asCaller: true));
        Owner.AsCaller(() =>
        {
            Files.Delete($"{Units}/{unit}");
            return true;
        });
        Programs.TryRun("systemctl", ["daemon-reload"], asCaller: true);
        output.Step("Service", $"{unit} is stopped and deleted");
    }

    private static string NameOf(LocalServer witness, string? port) =>
        $"pgraft-witness{(witness.Home == UsualDirectory ? "" : $"-{port}")}.service";

    private static string ArgumentsOf(string directory) =>
        $"witness -D {Quote(directory).Replace("$", "$$")}";

    private static string Quote(string word) => $"\"{word.Replace(@"\", @"\\")
        .Replace("\"", "\\\"").Replace("%", "%%")}\"";
}
