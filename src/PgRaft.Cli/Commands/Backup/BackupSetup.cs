// pgraft backup setup: gives all servers a repository, and makes the first backup.
//
// A repository counts only when every server has worked with it (PlanTrial.cs), because an
// archive_command that fails fills the disk. Each step looks at what is there, so the command can
// be run again, also to change the plan.
// Threading: one thread, on any member's host. Failure: CommandException.
using System.Text.Json.Nodes;
using PgRaft.Cli.Client;
using PgRaft.Cli.Data;
using PgRaft.Cli.Host;
using PgRaft.Cli.Jobs;
using PgRaft.Cli.Steps;

namespace PgRaft.Cli.Commands;

/// <param name="server">This host's member.</param>
/// <param name="output">Receives the steps and the result.</param>
/// <param name="overflow">The new value of pgraft.archive_overflow, or null.</param>
internal sealed class BackupSetup(LocalServer server, Output output, string? overflow = null)
{
    /// <summary>The task's request is the sealed plan.</summary>
    public const string StoreTask = "store-plan";

    public const string UsualTimeout = "1min";

    private const string Overflow = "pgraft.archive_overflow";
    private const string Push = " archive-push %p";
    private const string Then = " && eval ";

    private static readonly TimeSpan StallLimit = TimeSpan.FromMinutes(2);

    // If the set-up is interrupted, the schedule makes the first backup after this time.
    private static readonly TimeSpan OwnTime = TimeSpan.FromMinutes(10);

    private readonly ClusterAccess _cluster = new(server, output);

    /// <param name="Plan">The plan that is to count.</param>
    /// <param name="Before">The present plan, or null.</param>
    /// <param name="Trials">The repositories that the servers must try.</param>
    /// <param name="Deletes">Whether the user was told of backups that are deleted.</param>
    /// <param name="PrimaryId">The node id of the present primary.</param>
    private sealed record Prepared(
        BackupPlan Plan, BackupPlan? Before, List<(RepositoryPlace Place, bool IsNew)> Trials,
        bool Deletes, string PrimaryId);

    public ExitCode Run(PlanChange change, bool isConfirmed)
    {
        if (overflow is not null && change.IsEmpty)
        {
            return ChooseOverflow();
        }

        var (plan, before, trials, deletes, primaryId) = Prepare(change, isConfirmed);
        var tool = PgBackRest.Of(server, plan.Program);
        var trial = new PlanTrial(server, output);
        Runner.Complete(
            output,
            new("Storing", () =>
            {
                trials.ForEach(each => trial.Run(plan.With(each.Place), each.IsNew));
                SendPlan(plan);
            }),
            new("Reaching", trials is [] ? Step.Nothing : () => RequireReach(trial, before))
            {
                Advice = () => "Correct that, and run the same command again.",
            },
            new("Expiring", deletes ? Expire : Step.Nothing),
            new("Reading", () => ReadBack(deletes)),
            new("Archiving", () => Archive(tool)),
            new("Restarting", () => Restart(primaryId)),
            new("Copying", BackUp),
            new("Cloning", () => SetCloneCommand(tool)));
        return new BackupList(_cluster, output).List(tool, isOwn: true);
    }

    /// <summary>The work of <see cref="StoreTask"/>, on the primary's host.</summary>
    public string Store(string request)
    {
        var (run, keys) = (new BackupRun(server), PlanKeys.In(server.Home));
        var plan = BackupPlan.Open(request, keys) ?? throw PlanTrial.NotSealed();
        using var exclusive = run.Lock();
        using var local = run.OpenOwn();
        CreateStanza(plan, local);
        var store = PlanStore.Of(local);
        store.Save(plan, keys);
        store.Note((PlanStore.NotBefore, $"{DateTimeOffset.UtcNow + OwnTime:O}"));
        return plan.Place.Name;
    }

    /// <summary>Opens the session in which the cluster's settings can be changed.</summary>
    public static Session OpenMember(ClusterAccess cluster, Session primary) =>
        cluster.OpenAsSuperuser(
            "this needs a superuser's login on a member that runs",
            $"Run it on such a host, as on {primary.Server.Host}. If the superuser needs a "
                + "password, give it in PGPASSWORD.");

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

    /// <summary>Returns pgBackRest's archive_command with another part of the user's.</summary>
    public static string WithOwnPart(string command, string own) => command.Split(Push)[0] + Push
        + (own is "" ? "" : $"{Then}'{own.Replace("'", @"'\''")}'");

    private static bool IsArchiving(Session local) => Setting(local, "archive_mode") != "off";

    private void RequireFit(Session local)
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
            : overflow is not null && Setting(local, Overflow) == ""
                ? ("--archive-overflow needs the library of release 1.4", "Finish the upgrade.")
            : null;
        if (obstacle is var (problem, hint))
        {
            throw new CommandException(ExitCode.Refused, problem, hint);
        }
    }

    // A change of the times or the retention alone writes no trial, so that it can free a full
    // repository. A command that changes nothing continues an earlier one, or asks for a trial.
    private static bool NeedsTrial(RepositoryPlace place, BackupPlan plan, BackupPlan? before) =>
        before is null || plan == before || !before.Places.Contains(place)
        || (plan.Program, plan.IsTuned) != (before.Program, before.IsTuned)
        || (plan.Schedule is { } schedule && schedule.Zone != before.Schedule?.Zone);

    private static void RequireUsable(
        RepositoryPlace place, RepositoryView view, Session local, bool isMove)
    {
        if (isMove && PlanTable.Exists(local))
        {
            throw new CommandException(
                ExitCode.Refused,
                "hosts can try another place only with the extension's version 1.4",
                "Finish the upgrade, and run ALTER EXTENSION pgraft UPDATE.");
        }

        if (!view.IsNew)
        {
            OtherWriters.RequireFree(view.Tool, local);
        }
        else if (OptionsFile.IsVariable(place.Find("cipher-pass")))
        {
            // A repository that is already encrypted with such a text has to keep it.
            throw new CommandException(
                ExitCode.Usage, "pgBackRest replaces no variables in the passphrase",
                "Write the passphrase itself into the file.");
        }
    }

    private static string TextOf(BackupSchedule schedule) =>
        $"{schedule.Cron} in {schedule.Zone}; next at "
        + TextTable.Time(schedule.After(DateTimeOffset.UtcNow));

    private static string OutageOf(string choice) => "if unarchived WAL fills a disk, "
        + (choice == "gap"
            ? "it is dropped and the backups get a gap"
            : "writes pause; see --archive-overflow");

    // This needs no repository, because the choice is most pressing while that is down.
    private ExitCode ChooseOverflow()
    {
        using var primary = _cluster.OpenPrimary();
        using var local = OpenMember(_cluster, primary);
        RequireFit(local);
        BackupPlan.Require(server, local);
        output.Proceed();
        new Config(_cluster, output.WithoutResults()).Change([(Overflow, overflow)]);
        string choice = Setting(primary, Overflow);
        output.Result(
            new JsonObject { ["archive_overflow"] = choice }, $"From now on, {OutageOf(choice)}.");
        return ExitCode.Done;
    }

    // Only reads, and ends with the question.
    private Prepared Prepare(PlanChange change, bool isConfirmed)
    {
        using var primary = _cluster.OpenPrimary();
        using var local = OpenMember(_cluster, primary);
        RequireFit(local);
        var before = BackupPlan.Read(server, local);
        var plan = change.Apply(before, PgBackRest.Find(), PlanTable.Exists(local));
        var working = PgBackRest.IsIn(Setting(primary, "archive_command")) ? before : null;
        List<(RepositoryPlace, bool)> trials = [];
        bool deletes = false;
        foreach (var place in plan.Places)
        {
            output.Step("Plan", $"backups in {place.Location}, kept for {Days(plan.KeepDays)}");
            using var view = new RepositoryView(
                plan.With(place), server, local, output.IsRehearsal ? "preview" : "view");
            bool isKnown = before?.Places.Any(place.IsAt) == true;
            if (!isKnown)
            {
                RequireUsable(place, view, local, isMove: working is not null);
            }

            trials.AddRange(NeedsTrial(place, plan, working) ? [(place, view.IsNew)] : []);
            if (view.DescribeLoss() is { } loss && !plan.Place.KeepsAll
                && (!isKnown || change.KeepDays is not null || before!.Place.KeepsAll))
            {
                output.Step("Deletes", loss);
                deletes = true;
            }
        }

        if (output.IsRehearsal && plan.Schedule is { } schedule)
        {
            output.Step("Plan", $"a backup at {TextOf(schedule)}");
        }

        string question = (deletes ? "Those backups are deleted for good. "
                : plan.KeepDays < before?.KeepDays
                ? $"The retention falls from {Days(before.KeepDays)} to {Days(plan.KeepDays)}, "
                    + "which deletes no backup yet. "
                : "")
            + (IsArchiving(primary)
                ? ""
                : "To begin archiving, the servers restart in turn, with two switchovers. ");
        string primaryId = Setting(primary, "pgraft.node_id");
        output.Confirm($"{question}Continue?", isConfirmed || question == "");
        return new(plan, before, trials, deletes, primaryId);

        static string Days(int count) => BackupPeriod.TextOf(count * 86_400.0);
    }

    private void SendPlan(BackupPlan plan) =>
        BackupRun.OnPrimary(_cluster, StoreTask, plan.Seal(PlanKeys.In(server.Home)), Store);

    private void Expire() =>
        BackupRun.OnPrimary(_cluster, BackupRun.ExpireTask, "", new BackupRun(server).Expire);

    // Shows the plan that the cluster has stored, as pgBackRest understands it.
    private void ReadBack(bool hasExpired)
    {
        using var local = HostLogin.Open(server);
        var plan = BackupPlan.Require(server, local);
        plan.Configure(server, local);
        foreach (var place in plan.Places)
        {
            using var view = new RepositoryView(plan.With(place), server, local, "view");
            output.Step(place == plan.Place ? "Repo" : "Second", view.Describe());
            if (hasExpired && view.DescribeLoss() is not null)
            {
                output.Step("Warning", "older backups stay until a later backup deletes them");
            }
        }

        if (plan.Place.KeepsAll)
        {
            output.Step("Notice", "with expire-auto=n, no backup is deleted");
        }

        output.Step("Schedule", plan.Schedule is { } schedule
            ? TextOf(schedule)
            : "every " + BackupPeriod.TextOf(
                (double)local.Value("extract(epoch FROM $1::interval)::float8", plan.Every)!));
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
    }

    // With the extension's version 1.3, standbys can try only a plan that is stored. If that fails,
    // the earlier plan is stored again.
    private void RequireReach(PlanTrial trial, BackupPlan? before)
    {
        try
        {
            trial.RequireReach();
        }
        catch (CommandException e) when (before is not null)
        {
            using var local = HostLogin.Open(server);
            if (!PlanTable.Exists(local))
            {
                throw e.With(e.Code, "The new plan has passed its trial, and counts.");
            }

            SendPlan(before);
            before.Configure(server, local);
            throw e.With(e.Code, $"Backups continue in {before.Place.Location}.");
        }
    }

    // The user's own archive_command stays, and so does its restore_command: pgraft uses that to
    // see whether a file that was refused is in the archive. pgBackRest runs first, because it
    // accepts the same file again when the user's command has failed and PostgreSQL retries.
    private void Archive(PgBackRest tool)
    {
        using var primary = _cluster.OpenPrimary();
        string present = IsArchiving(primary)
            || PgBackRest.IsIn(Setting(primary, "archive_command"))
            ? Setting(primary, "archive_command")
            : "";
        string own = OwnPartOf(present);
        List<(string, string?)> changes =
            [("archive_command", WithOwnPart(tool.CommandOfServers, own))];
        changes.AddRange(IsArchiving(primary) ? [] : [("archive_mode", "on")]);
        changes.AddRange(
            Setting(primary, "archive_timeout") == "0" ? [("archive_timeout", UsualTimeout)] : []);
        changes.AddRange(
            own is "" ? [("restore_command", $"{tool.CommandOfServers} archive-get %f %p")] : []);
        output.Step("Archive", own is "" ? "WAL goes there" : "WAL goes there, and to your own");
        changes.AddRange(overflow is null ? [] : [(Overflow, overflow)]);
        new Config(_cluster, output.WithoutResults()).Change([.. changes]);
        if (Setting(primary, Overflow) is [_, ..] choice)
        {
            output.Step("Outage", OutageOf(choice));
        }
    }

    private void Restart(string primaryId)
    {
        string ownId;
        using (var local = Session.OpenLocal(server, Session.Patient))
        {
            ownId = Setting(local, "pgraft.node_id");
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
            throw e.With(ExitCode.Unfinished, "");
        }

        // The server that was the primary before becomes that again.
        Wait.For(output, StallLimit, () =>
        {
            using var primary = _cluster.OpenPrimary();
            return (string?)primary.Value(
                "(SELECT reason FROM pgraft.database WHERE takes_writes IS NOT TRUE OR NOT EXISTS ("
                    + "SELECT FROM pgraft.cluster WHERE node_id = $1::integer "
                    + "AND (role = 'primary' OR (role = 'standby' AND note IS NULL))))",
                primaryId);
        });
        new Orders(_cluster, quiet).Switchover(primaryId);

        // If this host's server has just handed over, it ends all sessions until it is a standby.
        Wait.For(output, StallLimit, () =>
        {
            if (ownId != primaryId && !Files.Exists($"{server.Data}/standby.signal"))
            {
                return $"node {ownId} becomes a standby";
            }

            _cluster.OpenPrimary().Dispose();
            return null;
        });
    }

    private void BackUp()
    {
        using (var primary = _cluster.OpenPrimary())
        {
            if (primary.IsTrue(BackupReport.HasNone))
            {
                output.Step("Backup", "the first one; clients are not held up");
            }
            else if (!PlanTable.Exists(primary) && PlanStore.Of(primary).ReadShown() is { } shown
                && shown["second_repository"] is { } second
                && shown["second_last_backup_at"] is null)
            {
                output.Step("Backup", $"the first one in {second}; clients are not held up");
            }
        }

        new BackupRun(server).Order(_cluster, BackupRun.UnlessAny, output);
    }

    private void SetCloneCommand(PgBackRest tool)
    {
        using var session = _cluster.OpenPrimary();
        if (PgBackRest.IsIn(Setting(session, "restore_command"))
            && Setting(session, "pgraft.clone_command") is var clone
            && (clone is "" || PgBackRest.IsIn(clone)))
        {
            // Newer versions would compare the backup with the highest timeline, perhaps a rival's.
            const string Restore = "--pg1-path=%p --target-timeline=current restore";
            new Config(_cluster, output.WithoutResults()).Change(
                [("pgraft.clone_command", $"{tool.CommandOfServers} {Restore}")]);
        }
    }
}
