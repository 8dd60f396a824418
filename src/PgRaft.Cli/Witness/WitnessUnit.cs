// Where a witness lives, as which user, and what starts it: a unit of systemd where root joins,
// and otherwise a process of its own.
// Threading: one thread. Failure: CommandException.
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Witness;

internal static class WitnessUnit
{
    private const string UsualDirectory = "/var/lib/pgraft-witness";
    private const string OwnUser = "pgraft";

    private static string User => Libc.FindUser("postgres")?.Name ?? OwnUser;

    /// <summary>From here on the program acts as the directory's user.</summary>
    public static LocalServer Find(string? given)
    {
        given = Path.GetFullPath(string.IsNullOrEmpty(given) ? UsualDirectory : given);
        string directory = Libc.RealPath(given);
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

        [Service]
        User={user}
        ExecStart={Quote(program)} witness -D {Quote(directory).Replace("$", "$$")}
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

        string unit = $"pgraft-witness{(witness.Home == UsualDirectory ? "" : $"-{port}")}.service";
        Owner.AsCaller(() =>
        {
            Files.Write(
                $"/etc/systemd/system/{unit}",
                RawText.Encode(TextOf(program, witness.Home, owner.Name)), 0b110_100_100);
            return true;
        });
        Programs.Checked(
            "systemctl", Programs.TryRun("systemctl", ["enable", "--now", unit], asCaller: true));
        output.Step("Service", unit);
        return $"journalctl -u {unit}";
    }

    private static string Quote(string word) => $"\"{word.Replace(@"\", @"\\")
        .Replace("\"", "\\\"").Replace("\n", @"\n").Replace("%", "%%")}\"";
}
