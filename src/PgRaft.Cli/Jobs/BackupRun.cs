// Makes one backup of the primary, and records how that has ended.
// Threading: one process on a host, by a lock. Failure: CommandException; pgBackRest continues or
// removes an unfinished backup at its next run.
using System.Text.Json.Nodes;
using PgRaft.Cli.Client;
using PgRaft.Cli.Data;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Jobs;

internal sealed class BackupRun(LocalServer server)
{
    /// <summary>The task's request is one of the next two words, or empty.</summary>
    public const string Task = "back-up";
    public const string Full = "full";
    public const string UnlessAny = "unless-any";

    // After a failed backup, the next attempt is due within ten minutes.
    private const string Due = """
        (SELECT coalesce(now() >= coalesce(last_backup_at + every, $1::timestamptz), true)
            AND coalesce(now() >= failed_at + least(every, '10 min'), true)
        FROM pgraft.backup_plan)
        """;

    private const string IsAllowed = """
        EXISTS (SELECT FROM pg_proc, aclexplode(proacl) acl
            WHERE oid = 'pg_catalog.pg_switch_wal()'::regprocedure
                AND acl.grantee = 'pgraft_replicator'::regrole)
        """;

    public static readonly TimeSpan Limit = TimeSpan.FromDays(3);

    // A chain is a full backup and the incremental ones after it. Its age is limited, because
    // retention removes only whole chains, and a restore has to read a chain from its start.
    private static readonly TimeSpan LongestChain = TimeSpan.FromDays(7);

    /// <summary>A superuser's session on this host's server, which must be the primary.</summary>
    public static Session OpenPrimary(LocalServer server) =>
        RequirePrimary(Session.OpenLocal(server, Session.Patient));

    /// <summary>Does a task on the primary's host, and returns its answer.</summary>
    /// <param name="cluster">The cluster of this host's server.</param>
    /// <param name="task">The name of a long task.</param>
    /// <param name="request">Its request.</param>
    /// <param name="work">The task's work, which runs in this process if this is that host.</param>
    public static string OnPrimary(
        ClusterAccess cluster, string task, string request, Func<string, string> work)
    {
        using (var primary = cluster.OpenPrimary())
        {
            if ((int?)primary.Value("current_setting('pgraft.node_id')::integer")
                != Journal.Read(cluster.Server)?.Membership.Member.NodeId)
            {
                return HostTask.RunLong(primary, task, request);
            }
        }

        return work(request);
    }

    /// <summary>Like <see cref="OpenPrimary"/>, but it needs no password of the user's.</summary>
    public Session OpenOwn() => RequirePrimary(HostLogin.Open(server));

    /// <summary>pgraft backup.</summary>
    public ExitCode Run(bool isFull, Output output)
    {
        var cluster = new ClusterAccess(server, output);
        using (var primary = cluster.OpenPrimary())
        {
            _ = BackupReport.Read(primary) ?? throw BackupPlan.NotSetUp();
        }

        output.Step("Backup", "of the primary; clients are not held up");
        var backup = JsonNode.Parse(OnPrimary(cluster, Task, isFull ? Full : "", Make))!;
        output.Result(
            backup,
            $"Backup {backup["label"]} is complete, at {TextTable.Time(backup["ended_at"])}.");
        return ExitCode.Done;
    }

    /// <summary>The work of <see cref="Task"/>. Returns the newest backup as JSON.</summary>
    public string Make(string request)
    {
        var backup = request == UnlessAny ? FindRecorded() : null;
        if (backup is null)
        {
            using var exclusive = request != UnlessAny ? Lock() : Wait.Get(
                new(isJson: false), Limit,
                () => TryLock() ?? throw new CommandException(
                    ExitCode.Unavailable, "a backup is running"));
            backup = (request == UnlessAny ? FindRecorded() : null)
                ?? MakeAndRecord(isFull: request != "").Backups[^1];
        }

        return BackupReport.JsonOf(backup, isUsable: true).ToJsonString();
    }

    /// <summary>Makes a backup if the schedule asks for one, and no other is running.</summary>
    public void MakeIfDue()
    {
        // The lock is not taken in vain, because a command that meets it is refused.
        using var exclusive = IsDue() ? TryLock() : null;
        if (exclusive is not null && IsDue())
        {
            MakeAndRecord(isFull: false);
        }
    }

    /// <summary>Takes the lock that keeps other backups from starting on this host.</summary>
    public FileStream Lock() => TryLock() ?? throw new CommandException(
        ExitCode.Refused, "a backup or a restore is running", "Wait for its end.");

    private static Session RequirePrimary(Session local)
    {
        if (!local.IsTrue("pg_is_in_recovery()"))
        {
            return local;
        }

        using (local)
        {
            throw new CommandException(
                ExitCode.Refused, "this server is not the primary",
                FindPrimary(local) is { } primary
                    ? $"Run this on the primary's host, {primary.Host}."
                    : "Run this on the primary's host, which \"pgraft status\" shows.");
        }
    }

    private static Endpoint? FindPrimary(Session local)
    {
        try
        {
            return Endpoint.OfMember((string?)local.Value(
                "(SELECT min(address) FROM pgraft.cluster WHERE role = 'primary')"));
        }
        catch (CommandException)
        {
            return null;
        }
    }

    private static bool HasGrants(Session local) =>
        local.IsTrue(IsAllowed) && local.MayCall("pgraft.allow_backup");

    // The members' role has the functions that pgBackRest calls only during a backup.
    private static void AllowBackup(Session local, bool isAllowed)
    {
        if (isAllowed ? !HostLogin.IsSuperuser(local) : HasGrants(local))
        {
            local.Execute("BEGIN READ WRITE; SET LOCAL synchronous_commit = local");
            local.Value("pgraft.allow_backup($1::boolean)", isAllowed);
            local.Execute("COMMIT");
        }
    }

    private bool IsDue()
    {
        using var local = OpenOwn();
        BackupPlan.Require(server, local);
        RevokeLeftovers(local);
        return local.IsTrue(Due, PlanStore.Of(local).ReadNotBefore());
    }

    // A backup that was killed leaves its grants, and so does the restore of a backup.
    private void RevokeLeftovers(Session local)
    {
        using var idle = HasGrants(local) ? TryLock() : null;
        if (idle is not null)
        {
            AllowBackup(local, false);
        }
    }

    private StoredBackup? FindRecorded()
    {
        using var local = OpenOwn();
        var tool = BackupPlan.Require(server, local).Configure(server, local);
        return local.IsTrue(BackupReport.HasNone)
            ? null
            : Catalog.Read(tool).Usable.LastOrDefault();
    }

    // Returns what the repository contains afterwards. The caller holds the lock.
    private Catalog MakeAndRecord(bool isFull)
    {
        var local = OpenOwn();
        var files = new ClusterFiles(server.Data);
        string? password = HostLogin.IsSuperuser(local) ? null : Files.Read(server.PasswordFile);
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
            AllowBackup(local, true);
            local.Dispose();
            isFull = isFull || !before.Usable.Any(
                b => b.Kind == "full" && DateTimeOffset.UtcNow - b.Ended < LongestChain);

            tool.Run(["backup", $"--type={(isFull ? "full" : "incr")}", .. origin.Arguments]);
            var catalog = Catalog.Read(tool);
            Record(
                ("last_backup_at", PlanStore.Now), ("failed_at", null), ("failure", null),
                ("restorable_from", $"{catalog.Usable.First().Ended.AddSeconds(1):O}"));
            return catalog;
        }
        catch (CommandException e)
            when (password is not null && password != Files.Read(server.PasswordFile))
        {
            string cause = $"\"pgraft rotate\" has ended the backup's login: {e.Message}";
            TryRecordFailure(cause);
            throw new CommandException(e.Code, cause, "Run \"pgraft backup\" after the rotation.");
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

    // A server that is no longer the primary does not record the failure. The new primary then
    // finds that the backup is still due.
    private void TryRecordFailure(string cause)
    {
        try
        {
            Record(("failed_at", PlanStore.Now), ("failure", cause));
        }
        catch (CommandException)
        {
            // The caller reports the failure of the backup, which matters more than this one.
        }
    }

    private void Record(params (string, string?)[] results)
    {
        using var local = OpenOwn();
        PlanStore.Of(local).Note([.. results, (PlanStore.NotBefore, null)]);
        AllowBackup(local, false);
    }
}
