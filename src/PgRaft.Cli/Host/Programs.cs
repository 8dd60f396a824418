// Runs other programs, without a shell, and without the caller's settings for libpq.
// Threading: blocks the caller. Failure: CommandException with what the program has printed.
using System.ComponentModel;
using System.Diagnostics;

namespace PgRaft.Cli.Host;

internal sealed record ProgramResult(int Status, string Output, string Errors);

internal static class Programs
{
    // These variables, such as the caller's login, are not passed on. A server that is started and
    // a clone command keep the others, which they may need, such as PGBACKREST_STANZA.
    private static readonly string[] CallersVariables =
        ["PGRAFT_TOKEN", "PGDATA", "PGUSER", "PGPASSWORD", "PGSERVICE", "NOTIFY_SOCKET"];

    /// <summary>Looks in PATH, and then in the given directories. It returns null if the program is
    /// not installed.</summary>
    public static string? Find(string name, params string[] directories) =>
        $"{Environment.GetEnvironmentVariable("PATH")}".Split(':').Concat(directories)
            .Where(Path.IsPathRooted).Select(directory => $"{directory}/{name}")
            .FirstOrDefault(path => File.Exists(path) && Libc.MayRun(path));

    /// <summary>Starts a program. For a name without a path, .NET itself would prefer a file in the
    /// current directory, which anybody may have put there.</summary>
    public static Process Start(ProcessStartInfo start)
    {
        const int NoSuchFile = 2;
        string name = start.FileName;
        start.FileName = name.Contains('/') ? name
            : Find(name, $"{Path.GetDirectoryName(Environment.ProcessPath)}")
            ?? throw new Win32Exception(NoSuchFile, $"the program \"{name}\" is not in PATH");
        return Process.Start(start)!;
    }

    /// <summary>Runs a program as the server's user, and returns its standard output.</summary>
    public static string Run(string program, params string[] arguments) =>
        Checked(program, TryRun(program, arguments));

    /// <param name="program">A path, or a name in PATH.</param>
    /// <param name="arguments">Each one is passed as one word.</param>
    /// <param name="asCaller">Runs the program as root, if the caller is root.</param>
    /// <param name="isProgress">Gets each line of standard error, and returns true to drop
    /// it.</param>
    /// <param name="environment">NAME=VALUE entries that replace the caller's environment.</param>
    /// <param name="variables">NAME=VALUE entries to add. A NAME alone removes that
    /// variable.</param>
    public static ProgramResult TryRun(
        string program, string[] arguments, bool asCaller = false,
        Func<string, bool>? isProgress = null, string[]? environment = null,
        string[]? variables = null)
    {
        var start = new ProcessStartInfo(program, arguments)
        {
            RedirectStandardInput = true,
            RedirectStandardOutput = true,
            RedirectStandardError = true,
            WorkingDirectory = "/",
        };
        Inherit(start);
        if (!asCaller && Owner.Assumed is { } owner)
        {
            // Without HOME, libpq looks up the owner's home directory.
            start.Environment.Remove("HOME");
            start.UserName = start.Environment["USER"] = start.Environment["LOGNAME"] = owner.Name;
        }

        if (environment is [_, ..])
        {
            start.Environment.Clear();
        }

        foreach (string entry in (string[])[.. environment ?? [], .. variables ?? []])
        {
            string[] variable = entry.Split('=', 2);
            start.Environment.Remove(variable[0]);
            if (variable is [var name, var value])
            {
                start.Environment[name] = value;
            }
        }

        using var process = Owner.AsCaller(() => Start(start));
        process.StandardInput.Close();
        var output = process.StandardOutput.ReadToEndAsync();
        var errors = new List<string>();
        while (process.StandardError.ReadLine() is { } line)
        {
            if (isProgress?.Invoke(line) != true)
            {
                errors.Add(line);
            }
        }

        process.WaitForExit();
        return new(process.ExitCode, output.Result.TrimEnd('\n'), string.Join('\n', errors));
    }

    public static string Checked(string program, ProgramResult result) => result.Status == 0
        ? result.Output
        : throw new CommandException(
            ExitCode.Failed, $"{Path.GetFileName(program)} ended with status {result.Status}",
            detail: $"{result.Errors}\n{result.Output}".Trim());

    private static void Inherit(ProcessStartInfo start)
    {
        LentName.AddTo(start.Environment);
        foreach (var (name, value) in OwnConnections.TakeCertificateVariables())
        {
            start.Environment[name] = value;
        }

        foreach (string name in start.Environment.Keys.ToArray())
        {
            if (CallersVariables.Contains(name)
                || OwnConnections.IsAmong(OwnConnections.ForeignVariables, name))
            {
                start.Environment.Remove(name);
            }
        }

        // The programs' output is parsed, so it must be English. pg_ctl is exempt, because the
        // server that it starts would prefer LANGUAGE to its own lc_messages.
        if (Path.GetFileName(start.FileName) != "pg_ctl")
        {
            start.Environment["LANGUAGE"] = "en";
        }
    }
}
