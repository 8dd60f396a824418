// What a server does for backups without being asked. The worker runs the program regularly to
// inspect the host (HostNeeds.cs), so that run also keeps pgBackRest's configuration, and on the
// primary starts a backup that is due. The schedule thus needs neither a timer nor root.
//
// A backup can take hours, so it gets a process of its own, and the inspection does not wait for
// it. That process exits only with 0 or 1: a postmaster that is process 1 inherits it, and would
// treat any other status as a crash.
// Threading: one thread. Failure: a line in the server's log, and the next run tries again.
using System.Diagnostics;
using PgRaft.Cli.Client;
using PgRaft.Cli.Data;
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Jobs;

internal sealed class BackupUpkeep(LocalServer server)
{
    public const string BackUpTask = "back-up";
    public const string TryTask = "try-repository";

    /// <summary>Updates pgBackRest's configuration, and starts a backup that is due. Returns the
    /// figures for the metrics, which only a primary has.</summary>
    /// <param name="mayBackUp">False for a server that is only being set up.</param>
    public string Keep(bool mayBackUp)
    {
        // Most clusters do not use pgraft's backups, and this test spares them a login.
        if (!PgBackRest.IsIn(Files.Read(server.AutoConf)))
        {
            return "";
        }

        string figures = "";
        try
        {
            using var local = Session.OpenLocal(server, Session.Patient);
            var plan = BackupPlan.Read(server, local);
            plan?.Configure(server, local);
            if (!mayBackUp || plan is null || local.IsTrue("pg_is_in_recovery()"))
            {
                return "";
            }

            figures = BackupReport.FiguresOf(local);
            if (plan.IsDue)
            {
                Process.Start(
                    Environment.ProcessPath!,
                    [TaskSettings.Verb, "1", BackUpTask, $"data_directory={server.Data}"])
                    .Dispose();
            }

            ServerLog.Try(() => LaterState.Keep(server, local));
        }
        catch (CommandException)
        {
            // The inspection tells why the server cannot be asked.
        }

        return figures;
    }

    public ExitCode BackUp()
    {
        new BackupRun(server).MakeIfDue();
        return ExitCode.Done;
    }

    /// <summary>Tests whether this host reaches the repository, and writes the answer to a file
    /// that pgraft.try_repository() reads.</summary>
    public ExitCode TryRepository()
    {
        string directory = PgBackRest.DirectoryOf(server);
        Files.CreateDirectory(directory);
        Files.WritePrivate($"{directory}/problem", FindProblem());
        return ExitCode.Done;
    }

    private string FindProblem()
    {
        try
        {
            using var local = Session.OpenLocal(server, Session.Patient);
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
