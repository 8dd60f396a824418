// pgraft backup setup: gives all servers a repository, and makes the first backup.
//
// Nothing is archived until every server has shown that it reaches the repository, because an
// archive_command that fails fills the disk. Each part looks at what is there, so the command can
// be run again, also to change the schedule.
// Threading: one thread; it keeps scheduled backups away meanwhile. Failure: CommandException.
using System.Text.Json.Nodes;
using PgRaft.Cli.Client;
using PgRaft.Cli.Data;
using PgRaft.Cli.Host;
using PgRaft.Cli.Jobs;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Commands;

internal sealed class BackupSetup(LocalServer server, Output output)
{
    private const string Push = " archive-push %p";
    private const string Then = " && eval ";
    private const int UsualKeepDays = 14;

    // What was recorded of another repository, or by another cluster, says nothing of this one.
    private const string Forget =
        "DELETE FROM pgraft.backup_plan WHERE repository <> $1 OR cluster_mark <> $2";

    private const string Save = """
        INSERT INTO pgraft.backup_plan AS old
            (repository, options, program, keep, every, cluster_mark)
        VALUES ($1, $2, $3, $4::integer * interval '1 day', coalesce($5::interval, '1 day'), $6)
        ON CONFLICT ((true)) DO UPDATE SET options = $2, program = $3, keep = excluded.keep,
            every = coalesce($5::interval, old.every)
        """;

    private static readonly TimeSpan StallLimit = TimeSpan.FromMinutes(2);

    private readonly ClusterAccess _cluster = new(server, output);

    /// <summary>An argument that is null keeps its present value, or gets the default if backups
    /// are not set up yet.</summary>
    public ExitCode Run(RepositoryPlace? place, TimeSpan? every, TimeSpan? keep, bool isConfirmed)
    {
        _cluster.OpenPrimary().Dispose();
        var run = new BackupRun(server);
        using var exclusive = run.Lock();
        using (var local = BackupRun.OpenPrimary(server))
        {
            RequireFit(local);
            var before = place is null
                ? BackupPlan.Require(server, local)
                : BackupPlan.Read(server, local);
            var plan = new BackupPlan(
                place ?? before!.Place, PgBackRest.Find(),
                keep is { } time ? (int)Math.Ceiling(time.TotalDays)
                    : before?.KeepDays ?? UsualKeepDays,
                IsDue: true);
            output.Confirm(
                "To begin archiving, the servers restart in turn, with two switchovers. Continue?",
                isConfirmed || IsArchiving(local));
            CreateStanza(plan, local);
            Store(plan, every, local);
            RequireReach(local);
            Archive(PgBackRest.Of(server, plan.Program), local);
        }

        Restart();
        return BackUp(run);
    }

    // This reads reset_val, because PostgreSQL shows archive_command as "(disabled)" while
    // archive_mode is off.
    public static string Setting(Session local, string name) => (string?)local.Value(
        "(SELECT reset_val FROM pg_settings WHERE name = $1)", name) ?? "";

    /// <summary>Returns the user's own part of an archive_command, or an empty string if it has
    /// none.</summary>
    public static string OwnPartOf(string command) =>
        !PgBackRest.IsIn(command) ? (command.Trim() is "" or BackupEnd.NoArchive ? "" : command)
        : command.Split(Push + Then, 2) is [_, ['\'', .. var own, '\'']] ? own.Replace(@"'\''", "'")
        : command.Split(Push, 2) is [_, var added] && added.Trim() != "" ? $"true{added}"
        : "";

    private static bool IsArchiving(Session local) => Setting(local, "archive_mode") != "off";

    private static void RequireFit(Session local)
    {
        (string Problem, string Hint)? obstacle =
            !BackupPlan.CanExist(local)
                ? ("backups need the extension's version 1.3",
                    "Finish the upgrade, and run ALTER EXTENSION pgraft UPDATE.")
            : local.Server.Host[0] != '/'
                ? ("pgBackRest needs a socket in a directory",
                    "Put one first in unix_socket_directories on every server.")
            : Setting(local, "archive_library") != ""
                ? ("PostgreSQL cannot use an archive_library and a command together",
                    "Keep your own backups, or archive by a command.")
            : null;
        if (obstacle is var (problem, hint))
        {
            throw new CommandException(ExitCode.Refused, problem, hint);
        }
    }

    // This uses a temporary configuration, so that a mistake does not disturb an archive that
    // works.
    private void CreateStanza(BackupPlan plan, Session local)
    {
        string trial = $"{PgBackRest.DirectoryOf(server)}/trial";
        try
        {
            plan.Configure(server, local, trial).Run("stanza-create");
        }
        finally
        {
            Files.Delete(trial);
        }

        output.Step("Repo", $"{plan.Place.Name}, for {plan.KeepDays} days");
    }

    private void Store(BackupPlan plan, TimeSpan? every, Session local)
    {
        string mark = BackupPlan.MarkOf(server);
        local.Execute("""
            BEGIN READ WRITE; SET LOCAL synchronous_commit = on;
            SET LOCAL log_parameter_max_length = 0; SET LOCAL log_parameter_max_length_on_error = 0
            """);
        local.Execute(Forget, plan.Place.Name, mark);
        local.Execute(
            Save, plan.Place.Name, plan.Place.Options, plan.Program, plan.KeepDays,
            every is { } time ? Duration.ToSql(time) : null, mark);
        local.Execute("COMMIT");
    }

    // Checks that every server reaches the repository. Read replicas are left out, because they
    // never archive, and may be delayed by hours.
    private void RequireReach(Session local)
    {
        string lsn = (string)local.Value("pg_current_wal_lsn()")!;
        foreach (var member in _cluster.Members(local)
            .Where(m => (string?)m!["role"] is not ("witness" or "replica")))
        {
            string? problem = Wait.Get(output, StallLimit, () =>
            {
                using var session = _cluster.Login!.Open(
                    Endpoint.OfMember((string?)member!["address"]) ?? throw Lags(member),
                    Session.Patient);
                return session.IsTrue(
                    "pg_is_in_recovery() AND pg_last_wal_replay_lsn() < $1::pg_lsn", lsn)
                    ? throw Lags(member)
                    : (string?)session.Value("pgraft.try_repository()");
            });
            output.Step("Repo", problem is null
                ? $"node {member!["node_id"]} reaches it"
                : throw new CommandException(
                    ExitCode.Unfinished, $"node {member!["node_id"]} does not reach the repository",
                    "Every server's host needs pgBackRest, and the same repository: a directory "
                        + "must be shared. Correct that, and run the same command again.",
                    problem));
        }

        static CommandException Lags(JsonNode? member) =>
            new(ExitCode.Unavailable, $"node {member!["node_id"]} has not caught up");
    }

    // The user's own archive_command stays, and so does its restore_command: pgraft uses that to
    // see whether a file that was refused is in the archive. pgBackRest runs first, because it
    // accepts the same file again when the user's command has failed and PostgreSQL retries.
    private void Archive(PgBackRest tool, Session local)
    {
        string present = IsArchiving(local) || PgBackRest.IsIn(Setting(local, "archive_command"))
            ? Setting(local, "archive_command")
            : "";
        string own = OwnPartOf(present);
        string rest = own is "" ? "" : $"{Then}'{own.Replace("'", @"'\''")}'";
        List<(string, string?)> changes =
            [("archive_command", tool.CommandOfServers + Push + rest)];
        changes.AddRange(IsArchiving(local) ? [] : [("archive_mode", "on")]);
        changes.AddRange(
            Setting(local, "archive_timeout") == "0" ? [("archive_timeout", "1min")] : []);
        changes.AddRange(
            rest is "" ? [("restore_command", $"{tool.CommandOfServers} archive-get %f %p")] : []);
        output.Step("Archive", rest is "" ? "WAL goes there" : "WAL goes there, and to your own");
        new Config(_cluster, output.WithoutResults()).Change([.. changes]);
    }

    private void Restart()
    {
        using (var local = Session.OpenLocal(server, Session.Patient))
        {
            if (IsArchiving(local) && !local.IsTrue(
                "EXISTS (SELECT FROM pgraft.config_status WHERE pending_restart ~ 'archive_mode')"))
            {
                return;
            }
        }

        var quiet = output.WithoutResults();
        output.Step("Restart", "of the servers, one after another");
        try
        {
            new Config(_cluster, quiet).Restart(
                isPendingOnly: true, isConfirmed: true, PlannedChange.UsualLimit);
        }
        catch (CommandException e)
        {
            throw e.With(ExitCode.Unfinished, "Then run the same command again.");
        }

        // The first backup is made on this host, so its server has to be the primary again.
        string own = $"{Journal.Read(server)!.Membership.Member.NodeId}";
        Wait.For(output, StallLimit, () =>
        {
            using var primary = _cluster.OpenPrimary();
            return (string?)primary.Value(
                "(SELECT reason FROM pgraft.database WHERE takes_writes IS NOT TRUE OR NOT EXISTS ("
                    + "SELECT FROM pgraft.cluster WHERE node_id = $1::integer "
                    + "AND (role = 'primary' OR (role = 'standby' AND note IS NULL))))",
                own);
        });
        new Orders(_cluster, quiet).Switchover(own);
    }

    private ExitCode BackUp(BackupRun run)
    {
        using var local = BackupRun.OpenPrimary(server);
        var plan = BackupPlan.Require(server, local);
        var tool = plan.Configure(server, local);
        var catalog = local.IsTrue(BackupReport.HasNone) ? null : Catalog.Read(tool);
        if (catalog?.Usable.Any() != true)
        {
            output.Step("Backup", "the first one; clients are not held up");
            catalog = run.MakeAndRecord(isFull: true);
        }

        using var session = BackupRun.OpenPrimary(server);
        if (PgBackRest.IsIn(Setting(session, "restore_command"))
            && Setting(session, "pgraft.clone_command") is var clone
            && (clone is "" || PgBackRest.IsIn(clone)))
        {
            new Config(_cluster, output.WithoutResults()).Change(
                [("pgraft.clone_command", $"{tool.CommandOfServers} --pg1-path=%p restore")]);
        }

        return new BackupReport(_cluster, output).List(catalog, isOwn: true);
    }
}
