// What Patroni leaves on a server that it has managed.
// Threading: one thread. Failure: IOException; the removal can be repeated.
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;
using PgRaft.Cli.Steps;

namespace PgRaft.Cli.Commands;

internal static class Patroni
{
    public const string Mark = "patroni.dynamic.json";

    public static bool HasManaged(LocalServer server) => Files.Exists($"{server.Data}/{Mark}");

    /// <summary>Patroni repeats settings of postgresql.conf on the command line, where they would
    /// override every later change. So only the option that names that file is kept.</summary>
    public static Launch LaunchOf(LocalServer server)
    {
        var launch = Launch.Of(server);
        return !HasManaged(server) ? launch : launch with
        {
            Options =
            [
                .. launch.Options.Where(
                    option => option.StartsWith("--config-file=", StringComparison.Ordinal)
                        && option != $"--config-file={server.Config}/postgresql.conf"),
            ],
        };
    }

    /// <summary>Removes Patroni's settings about the server's role, which pgraft decides
    /// now.</summary>
    public static void RemoveTraces(LocalServer server, Configuration configuration)
    {
        if (HasManaged(server))
        {
            Files.Edit(configuration.Current("config_file"), text => ConfigText.Filter(
                text,
                name => !NewMember.NamesPrimary(name) && name != "synchronous_standby_names"
                    && !name.StartsWith("recovery_target", StringComparison.Ordinal)));
            Files.Delete($"{server.Data}/{Mark}");
        }
    }
}
