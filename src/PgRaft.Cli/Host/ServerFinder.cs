// Which server is meant: -D, then PGDATA, then the only one that Debian or Red Hat knows here.
// Threading: one thread. Failure: CommandException; with several servers it never guesses.
using System.Text.RegularExpressions;

namespace PgRaft.Cli.Host;

internal static partial class ServerFinder
{
    /// <summary>From here on the program acts as that server's user.</summary>
    public static LocalServer Find(string? given)
    {
        given ??= Environment.GetEnvironmentVariable("PGDATA");
        if (File.Exists($"{given}/witness.conf"))
        {
            throw new CommandException(
                ExitCode.Usage, "this is a witness, which cannot log in to the database",
                "Run this on a server's host, or name a server's data directory with -D.");
        }

        var server = string.IsNullOrEmpty(given) ? TheOnly() : At(Libc.RealPath(given));
        if (server.Data == "/" || server.Data.Any(char.IsControl))
        {
            throw new CommandException(
                ExitCode.Usage, $"\"{server.Data}\" cannot be a data directory", "Check -D.");
        }

        Owner.Become(
            server.Data,
            !string.IsNullOrEmpty(given) && Path.GetFullPath(given).TrimEnd('/') == server.Data);
        return server;
    }

    private static LocalServer At(string directory) =>
        OfDebian().FirstOrDefault(s => directory == s.Data || directory == s.Config)
        ?? new LocalServer(
            File.Exists(Path.Combine(directory, "PG_VERSION"))
                ? directory
                : DataDirectoryOf(directory) ?? directory,
            directory);

    private static LocalServer TheOnly()
    {
        LocalServer[] found = [.. OfDebian()];
        found = found.Length > 0 ? found : [.. OfRedHat().Select(Libc.RealPath).Select(At)];
        return found.Length == 1 ? found[0] : throw new CommandException(
            ExitCode.Usage,
            found.Length == 0 ? "no server was found here" : "this host has several servers",
            "Name the data directory with -D.",
            found.Length == 0 ? null : string.Join(", ", found.Select(s => s.Data)));
    }

    // As pg_lsclusters, which alone takes longer than "pgraft status" may.
    private static IEnumerable<LocalServer> OfDebian() =>
        from version in Below(
            Environment.GetEnvironmentVariable("PG_CLUSTER_CONF_ROOT") ?? "/etc/postgresql")
        from config in Below(version)
        let data = DataDirectoryOf(config)
        where data is not null
        select new LocalServer(data, Libc.RealPath(config))
        {
            DebianName = $"{Path.GetFileName(version)}/{Path.GetFileName(config)}",
        };

    private static IEnumerable<string> OfRedHat() => Systemd.Servers() is [_, ..] units
        ? units.Select(unit => unit.Data)
        : Below("/var/lib/pgsql").Append("/var/lib/pgsql").Select(home => $"{home}/data")
            .Where(Directory.Exists);

    private static IEnumerable<string> Below(string directory) => Directory.Exists(directory)
        ? Directory.GetDirectories(directory, "*", new EnumerationOptions()).Order()
        : [];

    private static string? DataDirectoryOf(string config)
    {
        try
        {
            return DataDirectoryLine().Matches(Files.Read($"{config}/postgresql.conf"))
                .Select(line => Libc.RealPath(line.Groups[1].Value.Replace("''", "'")))
                .LastOrDefault();
        }
        catch (UnauthorizedAccessException)
        {
            // It is another user's.
            return null;
        }
    }

    [GeneratedRegex(@"^[ \t]*data_directory[ \t=]+'((?:[^'\n]|'')+)'", RegexOptions.Multiline)]
    private static partial Regex DataDirectoryLine();
}
