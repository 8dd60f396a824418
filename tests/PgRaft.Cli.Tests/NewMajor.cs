// The newest major version that tests/versions/run.sh has staged with pgraft. Tests upgrade to it
// from the version of PGRAFT_BINDIR, and run only where they are asked for.
// Threading: no state. Failure: without such a version it throws, with what to run.
using System.Globalization;
using System.Text.Json.Nodes;

namespace PgRaft.Cli.Tests;

internal static class NewMajor
{
    public static bool IsStaged => Environment.GetEnvironmentVariable("PGRAFT_BINDIRS") is not null;

    public static string Version => Newest[0];

    public static string[] Upgrade => ["upgrade", "--to", Version];

    private static string[] Newest =>
        Environment.GetEnvironmentVariable("PGRAFT_BINDIRS")?
            .Split(' ', StringSplitOptions.RemoveEmptyEntries).Select(entry => entry.Split('=', 2))
            .MaxBy(entry => int.Parse(entry[0], CultureInfo.InvariantCulture))
        ?? throw new InvalidOperationException("Run tests/versions/run.sh, for two versions.");

    /// <summary>The program finds it from now on, and so do the servers that it starts.</summary>
    public static Site InstallOn(Site site)
    {
        string path = site.Variables is [var own, ..]
            ? own
            : $"PATH={Environment.GetEnvironmentVariable("PATH")}";
        site.Variables = [$"{path}:{Newest[1]}", .. site.Variables.Skip(1)];
        return site;
    }

    /// <summary>The directory of the programs that can start a data directory.</summary>
    public static string ProgramsFor(string data) =>
        IsStaged && File.Exists($"{data}/PG_VERSION")
        && File.ReadAllText($"{data}/PG_VERSION").Trim() == Version
            ? Newest[1]
            : TestRun.BinDirectory;

    /// <summary>The arguments of the command for the other hosts, with any token.</summary>
    public static string[] Follow(JsonNode invitation) =>
        ((string)invitation["command"]!).Replace("pgraft join", "pgraft upgrade").Split(' ')[1..];

    public static Task<string> RunningOn(Site site) =>
        site.SqlAsync("SELECT current_setting('server_version_num')::integer / 10000");
}
