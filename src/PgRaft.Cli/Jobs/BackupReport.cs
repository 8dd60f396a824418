// What is shown of backups: lines of the status, findings and metrics. All three are made of the
// same record, in which the primary keeps what it has read back (RepositoryCheck.cs).
// Threading: one thread. Failure: CommandException.
using System.Text.Json.Nodes;
using PgRaft.Cli.Client;
using PgRaft.Cli.Data;
using PgRaft.Cli.Host;
using InspectionFile = PgRaft.Server.Database.InspectionFile;
using ReasonCodes = PgRaft.Core.Failover.ReasonCodes;

namespace PgRaft.Cli.Jobs;

/// <param name="Severity">It is critical if new commits cannot be counted on to be restorable.
/// </param>
/// <param name="Finding">What is wrong.</param>
/// <param name="Advice">What to do.</param>
internal sealed record BackupProblem(string Severity, string Finding, string Advice);

internal static class BackupReport
{
    /// <summary>An SQL condition that is true if no backup has been recorded.</summary>
    public const string HasNone = "(SELECT last_backup_at IS NULL FROM pgraft.backup_plan)";

    private const string Critical = "critical";
    private const string Warning = "warning";
    private const string Notice = "notice";
    private const string Again = "Correct the cause, and run \"pgraft backup\".";

    private const string WalWait = """
        (SELECT greatest(extract(epoch FROM now() - min(modification))::bigint, 0)
        FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready')
        """;

    /// <summary>Returns the backup metrics as lines for the inspection's file. It needs a
    /// session on the primary.</summary>
    public static string FiguresOf(Session local) => BackupState.Read(local) is { } state
        ? FiguresOf(
            state, (long)local.Lasting.Value(WalWait)! is 0 ? 0 : (long)local.Value(WalWait)!)
        : "";

    /// <summary>The figures of a host whose settings no longer name the repository. Unless backups
    /// were ended, the metrics must go on and say so.</summary>
    public static string FiguresWithoutArchive(LocalServer server)
    {
        using var local = HostLogin.Open(server);
        return local.IsTrue("pg_is_in_recovery()") ? "" : FiguresOf(local);
    }

    /// <summary>The names are those of MetricList.cs. What is not known is left out.</summary>
    public static string FiguresOf(BackupState s, long walWaitSeconds)
    {
        static long? Time(DateTimeOffset? time) => time?.ToUnixTimeSeconds();
        static long? Flag(bool? isSo) => isSo is null ? null : isSo.Value ? 1 : 0;
        bool isRead = s is { CheckedAt: not null, LastBackupAt: not null };
        (string Name, long? Value)[] figures =
        [
            ("interval_seconds", (long)Math.Ceiling(s.EverySeconds)),
            ("last_time_seconds", Time(s.LastBackupAt)),
            ("restorable_from_time_seconds", s.IsStale ? null : Time(s.RestorableFrom)),
            ("archived_time_seconds", Time(s.ArchivedAt)),
            ("wal_wait_seconds", walWaitSeconds),
            ("failed", Flag(s.Failure is not null)),
            ("verified_time_seconds", Time(s.VerifiedAt)),
            ("verify_failed", s.VerifiedAt is null ? null : Flag(s.VerifyFailure is not null)),
            ("verify_due_time_seconds", Time(s.VerifyDueAt)),
            ("verify_duration_seconds", (long?)s.ProofSeconds),
            ("archiving", Flag(s.IsArchiving)),
            ("checked_time_seconds", isRead ? Time(s.CheckedAt) : null),
            ("restorable", Flag(s.IsRestorable)),
            ("gap_time_seconds", Time(s.GapFoundAt)),
            ("damaged", isRead ? Flag(s.DamagedBackup is not null) : null),
            ("rival", s.Rival is not null ? 1 : isRead ? 0 : null),
            ("second_failed", s.SecondRepository is null || !isRead ? null
                : Flag((s.SecondFailure ?? s.SecondProblem) is not null || s.IsSecondOverdue)),
        ];
        return string.Concat(figures.Where(f => f.Value is not null)
            .Select(f => InspectionFile.LineOf($"pgraft_backup_{f.Name}", f.Value!.Value)));
    }

    /// <summary>Returns <see cref="BackupState"/> for a command's result.</summary>
    public static JsonObject? Read(Session session) => BackupState.Read(session)?.ToJson();

    public static string TextOf(JsonNode plan)
    {
        var s = BackupState.Of(plan);
        string from = $"Restorable from {TextTable.Time(s.RestorableFrom)}";
        string reach = s.IsRestorable switch
        {
            true => from,
            false => "The latest commits cannot be restored",
            null when s is { CheckedAt: null, CheckFailure: null, RestorableFrom: not null } =>
                $"{from}, as of that backup",
            null => "What can be restored is unknown",
        };
        return $"Backups in {s.Repository}: "
            + (s.LastBackupAt is { } last
                ? $"the last at {TextTable.Time(last)}. {reach}; WAL was last archived "
                    + (s.ArchivedAt is { } at
                        ? $"at {TextTable.Time(at)}."
                        : "at a time that this server does not know.")
                : "the first one since the setup, a restore or an upgrade is not complete yet.")
            + (s.SecondRepository is null ? "" : SecondLineOf(s)) + LinesOf(Problems(s));
    }

    public static string ProofOf(BackupState s) =>
        ((s.ProvenAt ?? (s.VerifyFailure is null ? s.VerifiedAt : null)) is { } at
            ? $"A restore was last proven at {TextTable.Time(at)}" + s.ProofSeconds switch
            {
                null => ".",
                < 120 => $", in {s.ProofSeconds:0} s.",
                _ => $", in {s.ProofSeconds / 60:0} min.",
            }
            : "No restore has been proven yet.")
        + (s.VerifyDueAt is { } due ? $" The next test is due at {TextTable.Time(due)}." : "");

    /// <summary>Keeps a row of pgraft.database from calling all well while backups are not. The
    /// members' own state leaves them out, because restarts and upgrades wait for that.</summary>
    public static void Qualify(JsonObject database, BackupState? state)
    {
        if (state is null || (string?)database["state"] != "healthy")
        {
            return;
        }

        var problems = Problems(state);
        if (problems.Find(problem => problem.Severity == Critical) is { } worst)
        {
            (database["state"], database["reason_code"]) = ("degraded", ReasonCodes.Backups);
            database["reason"] = $"{database["reason"]}; backups: {worst.Finding}";
        }
        else if (problems.Exists(problem => problem.Severity == Warning))
        {
            database["reason"] = $"{database["reason"]}; the backups have a warning";
        }
    }

    /// <summary>Adds what pgBackRest has remarked on a backup that has just ended to its JSON, and
    /// returns that as further lines.</summary>
    public static string RemarksOn(JsonNode backup, ClusterAccess cluster)
    {
        try
        {
            using var primary = cluster.OpenPrimary();
            var state = BackupState.Read(primary) ?? throw BackupPlan.NotSetUp();
            backup["warnings"] = state.Warnings;
            return LinesOf(OfContent(state with
            {
                DamagedBackup = (bool?)backup["has_errors"] == true ? $"{backup["label"]}" : null,
            }));
        }
        catch (CommandException e)
        {
            return $"\nWarning: whether pgBackRest has warned of anything is unknown: {e.Message}";
        }
    }

    /// <summary>Returns one server's findings about backups. "pgraft check" calls this for every
    /// server.</summary>
    public static IEnumerable<JsonNode> FindingsOf(int id, Session session)
    {
        if (BackupState.Read(session) is not { } state)
        {
            return [];
        }

        bool isPrimary = !session.IsTrue("pg_is_in_recovery()");
        var problems = isPrimary ? Problems(state) : [];
        if (session.MayCall("pgraft.try_repository")
            && session.Value("pgraft.try_repository()") is { } cause)
        {
            problems.Add(new(
                Warning, $"this host does not reach the repository: {cause}",
                "It cannot archive as the primary. Correct that."));
        }

        if (isPrimary && state.VerifyEverySeconds is null && !PlanTable.Exists(session))
        {
            problems.Add(new(
                Notice, "no restore is tested on a schedule",
                "With \"pgraft backup setup --verify-every 30d\", a standby does that."));
        }

        return
        [
            .. problems.Select(p => FindingRow.Of(id, p.Severity, "backup", p.Finding, p.Advice)),
            .. isPrimary ? PlanFindings.Of(id, session) : [],
        ];
    }

    public static JsonObject JsonOf(StoredBackup backup, bool isUsable) => new()
    {
        ["label"] = backup.Label,
        ["kind"] = backup.Kind,
        ["ended_at"] = backup.Ended,
        ["timeline"] = backup.Timeline,
        ["bytes"] = backup.Bytes,
        ["is_usable"] = isUsable,
        ["has_errors"] = backup.HasErrors,
    };

    /// <summary>Completes a sentence whose subject is a repository.</summary>
    public static string LackOf(string? missing) => missing is null
        ? "has no backup of the cluster's present history"
        : "lacks " + string.Join(" and ", missing.Split(' ').Select(
            name => GapSearch.IsBackup(name) ? $"the backup {name}" : $"the WAL file {name}"));

    private static string SecondLineOf(BackupState s) => $"\nAlso in {s.SecondRepository}: "
        + (s.SecondLastBackupAt is null ? "the first one is not complete yet."
            : $"the last at {TextTable.Time(s.SecondLastBackupAt)}."
                + (s is { SecondRestorableFrom: { } from, SecondProblem: null, IsStale: false }
                    ? $" Restorable from {TextTable.Time(from)}."
                    : ""));

    // Before a generation's first backup, the readings are still those of the one before.
    private static List<BackupProblem> Problems(BackupState s) => s.LastBackupAt is null
        ? [.. OfWriting(s)]
        : [.. OfWriting(s), .. OfReading(s), .. OfContent(s), .. OfSecond(s), .. OfTest(s)];

    private static string LinesOf(IEnumerable<BackupProblem> problems) => string.Concat(
        problems.Select(p => $"\n{(p.Severity == Notice ? "Note" : "Warning")}: {p.Finding}"));

    private static IEnumerable<BackupProblem> OfWriting(BackupState s)
    {
        if (s.IsArchiving == false)
        {
            yield return new(
                s.LastBackupAt is null ? Warning : Critical,
                "no WAL goes to the repository. Run \"pgraft backup setup\" or "
                    + "\"pgraft backup end\", unless one of them is still running",
                "One of them has not finished, or the archive's settings were changed.");
        }

        if (s.Rival is { } rival)
        {
            yield return new(
                Critical, rival,
                "Stop the cluster that does not count, or run \"pgraft backup end\" there. See "
                    + "\"Two clusters share a repository\" in restore.md.");
        }

        if (s.Failure is { } cause)
        {
            yield return new(
                s.LastBackupAt is null ? Critical : Warning,
                $"the backup at {TextTable.Time(s.FailedAt)} has failed: {cause}", Again);
        }

        if (s.IsOverdue)
        {
            yield return new(
                Critical, $"no backup was made since {TextTable.Time(s.LastBackupAt)}", Again);
        }
    }

    private static IEnumerable<BackupProblem> OfReading(BackupState s)
    {
        const string Cause = "Find out what has deleted or dropped it.";
        if (s.IsStale || s.CheckFailure is not null)
        {
            yield return new(
                s.IsStale ? Critical : Warning,
                s.CheckFailure is { } cause
                    ? $"the primary cannot read the repository: {cause}"
                    : $"the repository was last read at {TextTable.Time(s.CheckedAt)}",
                "The primary's job \"backup-check\" tries each minute. See check-backups.md.");
        }
        else if (s.IsRestorable == false)
        {
            yield return new(
                Critical, $"the repository {LackOf(s.Missing)}",
                $"A backup begins automatically, and makes new commits restorable. {Cause}");
        }
        else if (s.Missing is not null)
        {
            yield return new(
                Notice, $"the repository {LackOf(s.Missing)}, which the latest commits do not need",
                $"\"pgraft backup list\" shows the times that can be restored. {Cause}");
        }
    }

    private static IEnumerable<BackupProblem> OfContent(BackupState s)
    {
        if (s.DamagedBackup is { } label)
        {
            yield return new(
                Warning, $"the backup {label} has damaged pages, which it has read on the primary",
                "Act before the last sound backup expires. See \"Damaged pages\" in "
                    + "check-backups.md.");
        }

        if (s.Warnings is { } text)
        {
            yield return new(
                Notice, $"pgBackRest has warned during the last backup: {text}",
                "This ends with a backup that has no warning.");
        }
    }

    private static IEnumerable<BackupProblem> OfSecond(BackupState s)
    {
        string name = $"the second repository {s.SecondRepository}";
        if (s is { SecondRepository: not null, SecondFailure: { } cause })
        {
            yield return new(Warning, $"the backup to {name} has failed: {cause}", Again);
        }
        else if (s is { SecondRepository: not null, IsSecondOverdue: true })
        {
            string last = TextTable.Time(s.SecondLastBackupAt);
            yield return new(Warning, $"{name} has had no backup since {last}", Again);
        }

        if (s is { SecondRepository: not null, SecondProblem: { } problem })
        {
            yield return new(Warning, $"{name} {problem}", Again);
        }
        else if (s is { SecondRepository: not null, SecondMissing: { } missing })
        {
            yield return new(
                Notice, $"{name} {LackOf(missing)}, which the latest commits do not need",
                "Find out what has deleted or dropped it.");
        }
    }

    private static IEnumerable<BackupProblem> OfTest(BackupState s)
    {
        if (s.VerifyFailure is { } cause)
        {
            yield return new(
                Critical,
                $"the test of a restore at {TextTable.Time(s.VerifiedAt)} has failed: {cause}",
                "Correct the cause, make a backup with --full, and run \"pgraft backup verify\".");
        }

        if (s.IsVerifyOverdue || (s.AsOf >= s.VerifyDueAt && s.VerifyObstacle is not null))
        {
            yield return new(
                s.IsVerifyOverdue ? Warning : Notice,
                $"the test of a restore has been due since {TextTable.Time(s.VerifyDueAt)}"
                    + (s.VerifyObstacle is { } obstacle ? $", but {obstacle}" : ""),
                "It needs a standby with room for a copy of the database. Or run \"pgraft backup "
                    + "verify\" on a host of your choice.");
        }
    }
}
