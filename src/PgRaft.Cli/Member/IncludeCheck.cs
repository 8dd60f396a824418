// Whether this host's server would have pgraft at its next start, for "pgraft check". It reads the
// files, because a server that has restarted without pgraft cannot report that.
// Threading: one thread. Failure: CommandException if PostgreSQL's programs are missing.
using System.Text.Json.Nodes;
using PgRaft.Cli.Host;
using PgRaft.Core.Failover;

namespace PgRaft.Cli.Member;

internal static class IncludeCheck
{
    private const string PutBack = $"Put the line include '{Configuration.FileName}' back at the "
        + "end of postgresql.conf, also in your template.";

    /// <summary>Returns null if all is well, or if the program has not set this server
    /// up.</summary>
    public static JsonObject? FindingOf(LocalServer server)
    {
        string own = $"{server.Config}/{Configuration.FileName}";
        if (!File.Exists($"{server.Home}/{Configuration.FileName}") || !File.Exists(own)
            || server.Major is not { } major)
        {
            return null;
        }

        var configuration = new Configuration(
            server, Installation.Find(server, major), Launch.Of(server) with { Options = [] });
        string main = configuration.MainFile;
        (string Severity, string Finding, string Advice)? found =
            configuration.Find("shared_preload_libraries") is not { } libraries ? null
            : configuration.Find("pgraft.data_dir") is null
                ? ("critical", $"{main} no longer includes it, so this server starts without it",
                    $"{PutBack} Then reload, or restart if the server has restarted meanwhile.")
            : !ClusterSettings.ListsPgraft(libraries) && !ConfigText.HasInclude(Files.Read(main))
                ? ("critical", "a later line takes pgraft out of shared_preload_libraries", PutBack)
            : configuration.SecondInclude is var (path, line) && !File.Exists(path)
                ? ("notice", $"a template that replaces {main} would take pgraft's settings away",
                    $"Create {path} with the line: {line}")
            : null;
        return found is not var (severity, finding, advice) ? null : FindingRow.Of(
            int.TryParse(
                ConfigText.Parse(Files.Read($"{server.Home}/{Configuration.FileName}"), own)
                    .GetValueOrDefault("pgraft.node_id"), out int id) ? id : null,
            severity, Configuration.FileName, finding, advice);
    }
}
