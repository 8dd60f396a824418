// What is shown of backups: a line of the status, findings and metrics.
// Threading: one thread. Failure: CommandException.
using System.Text.Json.Nodes;
using PgRaft.Cli.Client;
using PgRaft.Cli.Data;
using InspectionFile = PgRaft.Server.Database.InspectionFile;

namespace PgRaft.Cli.Jobs;

internal static class BackupReport
{
    /// <summary>An SQL condition that is true if no backup has been recorded.</summary>
    public const string HasNone = "(SELECT last_backup_at IS NULL FROM pgraft.backup_plan)";

    // Only the primary knows when it last archived WAL. A backup counts as overdue only after an
    // extra hour, because making it takes time too. While archive_mode is off, PostgreSQL shows the
    // command as "(disabled)". A read replica never archives, and cannot tell.
    private const string Query = $"""
        SELECT repository, extract(epoch FROM every)::float8 AS every_seconds,
            extract(epoch FROM keep)::float8 AS keep_seconds, last_backup_at, restorable_from,
            CASE WHEN NOT pg_is_in_recovery() THEN last_archived_time END AS archived_at,
            coalesce(now() > last_backup_at + 2 * every + '1 hour', false) AS is_overdue,
            failed_at, failure, verified_at, verify_failure,
            CASE WHEN NOT EXISTS (SELECT FROM pg_settings
                WHERE name = 'pgraft.replica_of' AND setting <> '') THEN
                strpos(current_setting('archive_command'), '--stanza={PgBackRest.Stanza}') > 0
            END AS is_archiving
        FROM pgraft.backup_plan, pg_stat_archiver
        """;

    // The columns have the names of the metrics (MetricList.cs). What is null is left out.
    private const string Figures = """
        SELECT ceil(extract(epoch FROM every))::bigint AS interval_seconds,
            extract(epoch FROM last_backup_at)::bigint AS last_time_seconds,
            extract(epoch FROM restorable_from)::bigint AS restorable_from_time_seconds,
            floor(extract(epoch FROM last_archived_time))::bigint AS archived_time_seconds,
            (SELECT greatest(extract(epoch FROM now() - min(modification))::bigint, 0)
                FROM pg_ls_archive_statusdir() WHERE name LIKE '%.ready') AS wal_wait_seconds,
            (failure IS NOT NULL)::integer AS failed,
            extract(epoch FROM verified_at)::bigint AS verified_time_seconds,
            CASE WHEN verified_at IS NOT NULL THEN (verify_failure IS NOT NULL)::integer END
                AS verify_failed
        FROM pgraft.backup_plan, pg_stat_archiver
        """;

    /// <summary>Returns the backup metrics as lines for the inspection's file. It needs a
    /// session on the primary.</summary>
    public static string FiguresOf(Session local) => string.Concat(
        from row in local.Rows(Figures)
        from figure in row!.AsObject()
        where figure.Value is not null
        select InspectionFile.LineOf($"pgraft_backup_{figure.Key}", (long)figure.Value!));

    /// <summary>Returns the state of the backups, or null if they are not set up, this user may
    /// not read the plan, or the worker does not run.</summary>
    public static JsonObject? Read(Session session) => session.IsTrue(
            "has_any_column_privilege(to_regclass('pgraft.backup_plan'), 'SELECT')")
        && session.IsTrue("(SELECT worker = 'RUNNING' FROM pgraft.health)")
        && session.Rows(Query) is [{ } row]
            ? row.DeepClone().AsObject()
            : null;

    public static string TextOf(JsonNode plan) => $"Backups in {plan["repository"]}: "
        + (plan["last_backup_at"] is { } last
            ? $"the last at {TextTable.Time(last)}. Restorable from "
                + $"{TextTable.Time(plan["restorable_from"])}; WAL was last archived "
                + (plan["archived_at"] is { } at
                    ? $"at {TextTable.Time(at)}."
                    : "at a time that this server does not know.")
            : "the first one since the setup, a restore or an upgrade is not complete yet.")
        + string.Concat(Problems(plan).Select(problem => $"\nWarning: {problem.Finding}"));

    /// <summary>Returns one server's findings about backups. "pgraft check" calls this for every
    /// server.</summary>
    public static IEnumerable<JsonNode> FindingsOf(int id, Session session)
    {
        if (Read(session) is not { } plan)
        {
            return [];
        }

        var problems = session.IsTrue("pg_is_in_recovery()") ? [] : Problems(plan);
        if (session.MayCall("pgraft.try_repository")
            && session.Value("pgraft.try_repository()") is { } cause)
        {
            problems.Add((
                $"this host does not reach the repository: {cause}",
                "It cannot archive as the primary. Correct that, or run \"pgraft backup setup\"."));
        }

        return problems.Select(p => FindingRow.Of(id, "warning", "backup", p.Finding, p.Advice));
    }

    public static JsonObject JsonOf(StoredBackup backup, bool isUsable) => new()
    {
        ["label"] = backup.Label,
        ["kind"] = backup.Kind,
        ["ended_at"] = backup.Ended,
        ["timeline"] = backup.Timeline,
        ["bytes"] = backup.Bytes,
        ["is_usable"] = isUsable,
    };

    private static List<(string Finding, string Advice)> Problems(JsonNode plan)
    {
        const string Again = "Correct the cause, and run \"pgraft backup\".";
        List<(string, string)> problems = [];
        if ((bool?)plan["is_archiving"] == false)
        {
            problems.Add((
                "no WAL goes to the repository. Unless one of them is still running, run \"pgraft "
                    + "backup setup\" or \"pgraft backup end\"",
                "One of them has not finished, or the archive's settings were changed."));
        }

        if (plan["failure"] is { } failure)
        {
            string at = TextTable.Time(plan["failed_at"]);
            problems.Add(($"the backup at {at} has failed: {failure}", Again));
        }
        else if ((bool)plan["is_overdue"]!)
        {
            problems.Add(
                ($"no backup was made since {TextTable.Time(plan["last_backup_at"])}", Again));
        }

        if (plan["verify_failure"] is { } cause)
        {
            string at = TextTable.Time(plan["verified_at"]);
            problems.Add((
                $"the test of a restore at {at} has failed: {cause}",
                "Correct the cause, make a backup with --full, and run \"pgraft backup verify\"."));
        }

        return problems;
    }
}
