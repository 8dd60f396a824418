// What a host does for backups besides making them: it keeps pgBackRest's configuration and the
// metrics, saves changed settings, and tests whether it reaches the repository.
// Threading: one thread. Failure: CommandException or IOException.
using PgRaft.Cli.Client;
using PgRaft.Cli.Data;
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Jobs;

internal sealed class BackupUpkeep(LocalServer server)
{
    public const string TryTask = "try-repository";

    public bool IsSetUp => PgBackRest.IsIn(Files.Read(server.AutoConf));

    public bool IsArchiving() => IsSetUp && !Files.Exists($"{server.Data}/standby.signal");

    /// <summary>Updates pgBackRest's configuration. Returns the figures for the metrics, which only
    /// a primary has.</summary>
    public string Follow()
    {
        if (!IsSetUp)
        {
            return "";
        }

        using var local = HostLogin.Open(server);
        BackupPlan.Require(server, local).Configure(server, local);
        return local.IsTrue("pg_is_in_recovery()") ? "" : BackupReport.FiguresOf(local);
    }

    /// <summary>Configures pgBackRest on a server that has just joined.</summary>
    public void Begin()
    {
        try
        {
            _ = Follow();
        }
        catch (CommandException)
        {
            // The background job tries again, and reports a failure that lasts.
        }
    }

    public void SaveSettings()
    {
        using var local = HostLogin.Open(server);
        LaterState.Keep(BackupPlan.Require(server, local).Configure(server, local), local);
    }

    /// <summary>Returns why this host does not reach the repository, or an empty text.</summary>
    public string TryRepository()
    {
        try
        {
            using var local = HostLogin.Open(server);
            var catalog = Catalog.Read(BackupPlan.Require(server, local).Configure(server, local));
            return local.IsTrue(
                "(SELECT system_identifier::text = $1 FROM pg_control_system())", catalog.SystemId)
                ? ""
                : "the repository that this host sees has another database";
        }
        catch (Exception e) when (e is CommandException or IOException)
        {
            return e.Message;
        }
    }
}
