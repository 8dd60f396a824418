// pgraft backup end: takes back what "pgraft backup setup" has set, without a restart.
//
// The row of pgraft.backup_plan is deleted last, so the same command can continue after an
// interruption.
// Threading: one thread; it keeps scheduled backups away meanwhile. Failure: CommandException.
using System.Text.Json.Nodes;
using PgRaft.Cli.Data;
using PgRaft.Cli.Host;
using PgRaft.Cli.Jobs;

namespace PgRaft.Cli.Commands;

internal sealed class BackupEnd(LocalServer server, Output output)
{
    /// <summary>An archive_command that discards each file. With an empty command, PostgreSQL would
    /// keep all WAL until archive_mode is turned off.</summary>
    public const string NoArchive = "true # pgraft backup end";

    public ExitCode Run(bool isConfirmed)
    {
        using var local = BackupRun.OpenPrimary(server);
        string place = BackupPlan.Require(server, local).Place.Name;
        using var exclusive = new BackupRun(server).Lock();
        output.Confirm($"No later commit can be restored from {place}. Continue?", isConfirmed);
        List<(string, string?)> changes =
        [
            .. ((string[])["restore_command", "pgraft.clone_command"])
                .Where(name => PgBackRest.IsIn(BackupSetup.Setting(local, name)))
                .Select(name => (name, (string?)null)),
        ];
        string command = BackupSetup.Setting(local, "archive_command");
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
            new Config(new(server, output), output.WithoutResults()).Change([.. changes]);
        }

        local.AllowWrites();
        local.Execute("DELETE FROM pgraft.backup_plan");
        output.Result(
            new JsonObject { ["ended"] = place },
            $"Backups have ended. Those in {place} stay until you delete them.");
        return ExitCode.Done;
    }
}
