// Runs other programs, without a shell, and without the caller's settings for libpq.
// Threading: blocks the caller. Failure: CommandException with what the program has printed.
using System.Diagnostics;

namespace PgRaft.Cli.Host;

internal sealed record ProgramResult(int Status, string Output, string Errors);

internal static class Programs
{
    // A server that is started keeps what its archive_command needs, such as PGBACKREST_STANZA.
    private static readonly string[] HiddenVariables =
    [
        "PGRAFT_TOKEN", "PGDATA", "PGHOST", "PGHOSTADDR", "PGPORT", "PGUSER", "PGPASSWORD",
        "PGDATABASE", "PGSERVICE", "PGOPTIONS", "PGTARGETSESSIONATTRS", "PGSSLROOTCERT",
    ];

    /// <summary>As the server's user; returns its standard output.</summary>
    public static string Run(string program, params string[] arguments) =>
        Checked(program, TryRun(program, arguments));

    /// <param name="program">A path, or a name in PATH.</param>
    /// <param name="arguments">Each is one word.</param>
    /// <param name="asCaller">As root, if the caller is.</param>
    /// <param name="isProgress">Gets each line of standard error; true drops the line.</param>
    /// <param name="environment">NAME=VALUE, instead of the caller's.</param>
    /// <param name="variables">NAME=VALUE, in addition.</param>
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
        Array.ForEach(HiddenVariables, name => start.Environment.Remove(name));
        start.Environment["LANGUAGE"] = "en";
        if (!asCaller && Owner.Assumed is { } owner)
        {
            // libpq then finds the owner's home directory.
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
            start.Environment[variable[0]] = variable[^1];
        }

        using var process = Owner.AsCaller(() => Process.Start(start))!;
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
}
