// What a report reads from a host's files, which needs no running server. Another host does this as
// a task, and so sends only what may be in the report.
// Threading: a thread for each part, because a disk may hang. Failure: each part fails alone.
using System.Runtime.InteropServices;
using System.Text.Json.Nodes;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;
using PgRaft.Server.Hosting;

namespace PgRaft.Cli.Commands;

internal static class ReportedHost
{
    public const string Task = "report";

    public const string NameTheLog = "name the log with --log on that host";

    private static readonly TimeSpan TaskLimit = TimeSpan.FromSeconds(40);

    // The control file also has the nonce from which the member key is made.
    private static readonly string[] ControlFields =
    [
        "Database system identifier", "Database cluster state", "Latest checkpoint location",
        "Latest checkpoint's TimeLineID", "Minimum recovery ending location",
        "Min recovery ending loc's timeline", "Data page checksum version",
    ];

    public static string Build => BuildName.Of(typeof(ReportedHost));

    /// <summary>The request is the server's config_file.</summary>
    public static string Answer(LocalServer server, string request)
    {
        var parts = new ReportParts(TaskLimit);
        AddTo(parts, "", server with { Config = Libc.ParentOf(request) }, log: null);
        return parts.ToAnswer(Redaction.Of(server));
    }

    public static void AddTo(ReportParts parts, string folder, LocalServer server, string? log)
    {
        parts.StartFile($"{folder}host.json", () => Describe(server));
        parts.StartFile($"{folder}configuration.txt", () => ConfigurationOf(server));
        parts.StartFile($"{folder}log.txt", () => log ?? LogOf(server, parts, folder));
        if (!server.HasNoServer)
        {
            parts.StartFile($"{folder}control.txt", () => ControlOf(server));
        }
    }

    private static JsonObject Describe(LocalServer server) => new()
    {
        ["name"] = Environment.MachineName,
        ["time"] = DateTimeOffset.UtcNow,
        ["installed_build"] = Build,
        ["postgres_major"] = server.Major,
        ["system"] = $"{RuntimeInformation.OSDescription}, {RuntimeInformation.OSArchitecture}",
        ["kernel"] = Files.Read("/proc/sys/kernel/osrelease").Trim(),
        ["has_systemd"] = Systemd.IsRunning,
        ["processors"] = Environment.ProcessorCount,
        ["load"] = Files.Read("/proc/loadavg").Trim(),
        ["free_bytes"] = new DriveInfo(Files.NearestExisting(server.Data)).AvailableFreeSpace,
    };

    private static string ControlOf(LocalServer server) => server.Major is { } major
        && ControlFile.Read(Installation.Find(server, major), server.Data) is { } control
            ? string.Join('\n', ControlFields.Select(label => $"{label}: {control.Field(label)}"))
            : throw new IOException("the data or its control file is missing or damaged");

    private static string ConfigurationOf(LocalServer server) => string.Join(
        '\n',
        from directory in new[] { server.Config, server.Data, server.Home }.Distinct()
        from name in new[]
        {
            "postgresql.conf", Configuration.FileName, "postgresql.auto.conf", "witness.conf",
            "cluster.conf", "pooler.conf",
        }
        from line in ReportedSettings.LinesOf(Files.Read($"{directory}/{name}"))
        select $"{directory}/{name}:{line}");

    private static string LogOf(LocalServer server, ReportParts parts, string folder)
    {
        var (lines, unread) = ReportedLog.ReadEnd(LogsOf(server), server.HasNoServer);
        if (unread > 0)
        {
            parts.Miss(
                $"{folder}log.txt, older lines", $"{unread >> 20} MB were not read; {NameTheLog}");
        }

        return lines != ""
            ? lines
            : throw new IOException($"no log with lines of pgraft was found; {NameTheLog}");
    }

    private static IEnumerable<string> LogsOf(LocalServer server)
    {
        string?[] places =
        [
            server.LinkOfPostmaster("fd/2"), RecordedLog(server), $"{server.Home}/server.log",
            $"{server.Home}/witness.log", $"{server.Home}/pooler.log", .. CollectedLogs(server),
            server.DebianName is { } name
                ? $"/var/log/postgresql/postgresql-{name.Replace('/', '-')}.log"
                : null,
        ];
        return places.OfType<string>().Where(Path.IsPathRooted)
            .SelectMany(path => new[] { $"{path}.1", path }).Where(File.Exists)
            .Select(Libc.RealPath).Distinct().Where(path => Libc.Stat(path).IsPlainFile)
            .OrderBy(File.GetLastWriteTimeUtc);
    }

    private static string? RecordedLog(LocalServer server)
    {
        try
        {
            return server.HasNoServer ? null : Journal.Read(server)?.Membership.Launch.LogFile;
        }
        catch (CommandException)
        {
            // The status tells of a damaged journal.
            return null;
        }
    }

    // The collector begins a new file at each start, and so after a crash. A directory outside the
    // data directory may have the files of other servers too.
    private static IEnumerable<string> CollectedLogs(LocalServer server) =>
        Files.Read($"{server.Data}/current_logfiles").Split('\n')[0].Split(' ', 2)
            is not [_, var current] ? []
        : Path.IsPathRooted(current) ? [current]
        : Files.List(Libc.ParentOf($"{server.Data}/{current}"))
            .Where(path => Path.GetExtension(path) == Path.GetExtension(current));
}
