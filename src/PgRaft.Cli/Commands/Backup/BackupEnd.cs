// pgraft backup end: takes back what "pgraft backup setup" has set, without a restart.
//
// The plan is deleted last, so the same command can continue after an interruption.
// Threading: one thread, on any member's host. Failure: CommandException.
using System.Text.Json.Nodes;
using PgRaft.Cli.Client;
using PgRaft.Cli.Data;
using PgRaft.Cli.Host;
using PgRaft.Cli.Jobs;
using PgRaft.Cli.Steps;

namespace PgRaft.Cli.Commands;

internal sealed class BackupEnd(LocalServer server, Output output)
{
    /// <summary>An archive_command that discards each file. With an empty command, PostgreSQL would
    /// keep all WAL until archive_mode is turned off.</summary>
    public const string NoArchive = "true # pgraft backup end";

    /// <summary>This task refuses while a backup runs.</summary>
    public const string IdleTask = "require-no-backup";

    public string RequireIdle(string request)
    {
        new BackupRun(server).Lock().Dispose();
        return "idle";
    }

    public ExitCode Run(bool isConfirmed)
    {
        var cluster = new ClusterAccess(server, output);
        using var primary = cluster.OpenPrimary();
        using var local = BackupSetup.OpenMember(cluster, primary);
        string place =
            (string?)BackupReport.Read(primary)?["repository"] ?? throw BackupPlan.NotSetUp();
        string places = PlanStore.Of(local).ReadShown()?["second_repository"] is { } second
            ? $"{place} and {second}"
            : place;
        BackupRun.OnPrimary(cluster, IdleTask, "", RequireIdle);
        output.Confirm($"No later commit can be restored from {places}. Continue?", isConfirmed);
        Runner.Complete(
            output,
            new("Unsetting", () => StopArchiving(cluster, primary, local)),
            new("Forgetting", () => PlanStore.Of(local).Delete()));
        output.Result(
            new JsonObject { ["ended"] = place },
            $"Backups have ended. Those in {places} stay until you delete them.");
        return ExitCode.Done;
    }

    private void StopArchiving(ClusterAccess cluster, Session primary, Session local)
    {
        List<(string, string?)> changes =
        [
            .. ((string[])["restore_command", "pgraft.clone_command"])
                .Where(name => PgBackRest.IsIn(BackupSetup.Setting(primary, name)))
                .Select(name => (name, (string?)null)),
        ];
        string command = BackupSetup.Setting(primary, "archive_command");
        if (PgBackRest.IsIn(command))
        {
            string own = BackupSetup.OwnPartOf(command);
            changes.Add(("archive_command", own is "" ? NoArchive : own));
            changes.AddRange(own is "" && local.IsTrue(
                "('archive_timeout', '1min') IN (SELECT name, value FROM pgraft.config)")
                ? [("archive_timeout", null)]
                : []);
        }

        if (changes is not [])
        {
            new Config(cluster, output.WithoutResults()).Change([.. changes]);
        }
    }
}
