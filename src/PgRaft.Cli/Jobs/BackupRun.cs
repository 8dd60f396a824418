// Makes one backup of the primary, and records how that has ended.
// Threading: one process on a host, by a lock. Failure: CommandException; pgBackRest continues or
// removes an unfinished backup at its next run.
using PgRaft.Cli.Client;
using PgRaft.Cli.Data;
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Jobs;

internal sealed class BackupRun(LocalServer server)
{
    // A chain is a full backup and the incremental ones after it. Its age is limited, because
    // retention removes only whole chains, and a restore has to read a chain from its start.
    private static readonly TimeSpan LongestChain = TimeSpan.FromDays(7);

    /// <summary>A superuser's session on this host's server, which must be the primary.</summary>
    public static Session OpenPrimary(LocalServer server)
    {
        var local = Session.OpenLocal(server, Session.Patient);
        if (local.IsTrue("pg_is_in_recovery()"))
        {
            local.Dispose();
            throw new CommandException(
                ExitCode.Refused, "this server is not the primary",
                "Run this on the primary's host, which \"pgraft status\" shows.");
        }

        return local;
    }

    /// <summary>pgraft backup.</summary>
    public ExitCode Run(bool isFull, Output output)
    {
        using (var local = OpenPrimary(server))
        {
            BackupPlan.Require(server, local);
        }

        using var exclusive = Lock();
        output.Step("Backup", "of this server; clients are not held up");
        var backup = MakeAndRecord(isFull).Backups[^1];
        output.Result(
            BackupReport.JsonOf(backup, isUsable: true),
            $"Backup {backup.Label} is complete, at {TextTable.Time(backup.Ended)}.");
        return ExitCode.Done;
    }

    /// <summary>Makes a backup if the schedule asks for one, and no other is running.</summary>
    public void MakeIfDue()
    {
        using var exclusive = TryLock();
        using (var local = OpenPrimary(server))
        {
            if (exclusive is null || BackupPlan.Read(server, local)?.IsDue != true)
            {
                return;
            }
        }

        MakeAndRecord(isFull: false);
    }

    /// <summary>Takes the lock that keeps other backups from starting on this host.</summary>
    public FileStream Lock() => TryLock() ?? throw new CommandException(
        ExitCode.Refused, "a backup or a restore is running on this host", "Wait for its end.");

    /// <summary>Makes a backup, and returns what the repository contains afterwards. The caller
    /// holds <see cref="Lock"/>.</summary>
    public Catalog MakeAndRecord(bool isFull)
    {
        var local = OpenPrimary(server);
        var files = new ClusterFiles(server.Data);
        try
        {
            var tool = BackupPlan.Require(server, local).Configure(server, local);
            var origin = Origin.Ask(local);
            var before = Catalog.Read(tool);
            uint? timeline =
                Wal.TimelineOf((string)local.Value("pg_walfile_name(pg_current_wal_lsn())")!);
            RequireOwnHistory(before, timeline);
            ArchiveHistory(before, timeline, tool);
            files.Write(local);
            local.Dispose();
            isFull = isFull || !before.Usable.Any(
                b => b.Kind == "full" && DateTimeOffset.UtcNow - b.Ended < LongestChain);

            tool.Run(["backup", $"--type={(isFull ? "full" : "incr")}", .. origin.Arguments]);
            var catalog = Catalog.Read(tool);
            Record(
                "last_backup_at = now(), restorable_from = $1::timestamptz, failed_at = NULL, "
                    + "failure = NULL",
                $"{catalog.Usable.First().Ended.AddSeconds(1):O}");
            return catalog;
        }
        catch (Exception e) when (e is CommandException or IOException)
        {
            TryRecordFailure(e.Message);
            throw;
        }
        finally
        {
            local.Dispose();
            Files.Delete(files.Directory);
        }
    }

    // A restore follows the highest timeline. If that is another generation's, this backup could
    // not be restored, and its retention would remove that generation's backups.
    private static void RequireOwnHistory(Catalog catalog, uint? own)
    {
        if (catalog.Timeline > own)
        {
            throw new CommandException(
                ExitCode.Refused,
                $"the repository continues on timeline {catalog.Timeline}, and this primary is on "
                    + $"{own}, so its latest commits cannot be restored",
                "The cluster was probably restored or recovered elsewhere. See \"Two clusters "
                    + "share a repository\" in restore.md.");
        }
    }

    // PostgreSQL archives a timeline's history file only when that timeline begins. A repository
    // that was set up later lacks it, and a restore cannot follow the timeline without it.
    private void ArchiveHistory(Catalog catalog, uint? own, PgBackRest tool)
    {
        string file = $"{server.Data}/{Wal.Directory}/{own:X8}.history";
        if ((catalog.Timeline != own || catalog.History is []) && Files.Exists(file))
        {
            tool.Run("archive-push", file);
        }
    }

    private FileStream? TryLock()
    {
        string directory = PgBackRest.DirectoryOf(server);
        Files.CreateDirectory(directory);
        return FileLock.TryTake($"{directory}/backup.lock");
    }

    // A server that is no longer the primary cannot record the failure. The new primary then finds
    // that the backup is still due.
    private void TryRecordFailure(string cause)
    {
        try
        {
            Record("failed_at = now(), failure = $1", cause);
        }
        catch (CommandException)
        {
            // The caller reports the failure of the backup, which matters more than this one.
        }
    }

    private void Record(string assignments, string argument)
    {
        using var local = OpenPrimary(server);
        local.AllowWrites();
        local.Execute($"UPDATE pgraft.backup_plan SET {assignments}", argument);
    }
}
