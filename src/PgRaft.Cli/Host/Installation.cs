// The programs of one major version of PostgreSQL, and what they tell of a server's files.
// Threading: blocks the caller. Failure: CommandException.
using System.Text.RegularExpressions;

namespace PgRaft.Cli.Host;

internal sealed partial record Installation(string BinDirectory)
{
    public static Installation Find(LocalServer server, int major)
    {
        string?[] places =
        [
            Path.GetDirectoryName(server.LinkOfPostmaster("exe")),
            Path.GetDirectoryName(Environment.ProcessPath),
            .. (Environment.GetEnvironmentVariable("PATH") ?? "").Split(':'),
            $"/usr/lib/postgresql/{major}/bin", $"/usr/pgsql-{major}/bin",
        ];
        return new(places.FirstOrDefault(
                place => Path.IsPathRooted(place) && File.Exists($"{place}/postgres")
                    && Number().Match(Programs.Run($"{place}/postgres", "-V")).Value == $"{major}")
            ?? throw new CommandException(
                ExitCode.Failed, $"the database needs PostgreSQL {major}, which was not found",
                "Install it with pgraft, or add the directory of its programs to PATH."));
    }

    public string PathOf(string program) => $"{BinDirectory}/{program}";

    /// <summary>The value that the next start with these options would have.</summary>
    public string Setting(LocalServer server, string name, params string[] options) =>
        Programs.Checked("postgres", TrySetting(server, name, options));

    public ProgramResult TrySetting(LocalServer server, string name, params string[] options) =>
        Programs.TryRun(PathOf("postgres"), ["-C", name, "-D", server.Config, .. options]);

    /// <summary>A line of pg_controldata; null = it cannot be read.</summary>
    public string? Control(string dataDirectory, string label) => Programs
        .TryRun(PathOf("pg_controldata"), [dataDirectory]).Output.Split('\n')
        .FirstOrDefault(line => line.StartsWith($"{label}:", StringComparison.Ordinal))
        ?[(label.Length + 1)..].Trim();

    public string? SystemId(string dataDirectory) =>
        Control(dataDirectory, "Database system identifier");

    [GeneratedRegex("[0-9]+")]
    private static partial Regex Number();
}
