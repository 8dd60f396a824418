// A container's part in a major upgrade, which a person begins with "pgraft upgrade". The data says
// which of the image's versions runs, so no change of the image upgrades a database.
//
// The others follow with the verb that hosts use. They take no order as for --all, because a
// container can be replaced at any moment, and must find its way from the volume alone.
// Threading: any thread. Failure: CommandException; the steward tries again.
using PgRaft.Cli.Commands;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Services;

internal sealed class MajorChange(Supervisor supervisor, LocalServer server)
{
    /// <summary>Returns the program that can open the volume's data.</summary>
    public static string FindServer(LocalServer server)
    {
        int major = server.Major ?? Journal.Require(server).Membership.Major;
        try
        {
            return Installation.Find(server, major).PathOf("postgres");
        }
        catch (CommandException e)
        {
            throw new CommandException(
                e.Code, $"this image lacks PostgreSQL {major}, which the volume's data needs",
                "Go back to the former image. A major upgrade needs one with both versions; see "
                    + "kubernetes-upgrade.md.",
                e.Message);
        }
    }

    /// <summary>Whether this host is changing the cluster's version, and may still give the
    /// members that it has removed their votes back.</summary>
    public static bool IsUnderWay(LocalServer server) =>
        UpgradeOperation.ReadUnfinished(server)?.Progress is { } progress
        && progress.Stage != MajorUpgrade.Analyzing
        && progress.Upgrade?.Task is UpgradeTask.Upgrade or UpgradeTask.Back;

    /// <summary>Whether a cluster with another database than this member's has come from it by an
    /// upgrade, or by the way back.</summary>
    public static bool LeadsTo(LocalServer server, Membership own, Enrollment cluster) =>
        cluster.Cluster == own.Cluster && (cluster.Major > own.Major
            || cluster.SystemId == UpgradeOperation.Read(server)?.Membership.SystemId);

    /// <summary>Returns the unfinished command that is to run now, or null. Where that command
    /// expects a running server, the member is started first.</summary>
    public Unfinished? FindDue()
    {
        if (UpgradeOperation.Read(server)?.Progress is not { Upgrade: { } plan } progress)
        {
            return null;
        }

        var member = Journal.Read(server)?.Progress;
        bool needsServer = plan.Task switch
        {
            UpgradeTask.Upgrade => progress.Stage == MajorUpgrade.Analyzing,
            UpgradeTask.Back => progress.Stage is Progress.Preparing or Progress.Done,
            UpgradeTask.FollowBack => progress.IsDone && member?.IsDone == true,
            _ => plan.Task == UpgradeTask.Finish,
        };
        return needsServer && supervisor.Probes.WhyNotReady is not null
            ? null
            : UpgradeOperation.FindUnfinished(server, member);
    }

    /// <summary>An upgrade is taken back while that is possible, because a person has chosen the
    /// time for its pause.</summary>
    public void Continue(Unfinished begun, Survey? survey)
    {
        supervisor.Output.Step("Upgrade", $"\"{begun.Command}\" was cut short");

        // A server without a primary may be of the version that the cluster has left.
        var primary = survey?.Sight.Seats is null ? null : survey.Contact;
        if (begun.Command == UpgradeProgress.FollowCommand
            || (primary is not null && IsOvertaken(begun)))
        {
            Follow(primary ?? FindContactOfJoin());
        }
        else
        {
            supervisor.RunVerb(null, begun.CanUndo ? ["undo"] : begun.Command.Split(' ')[1..]);
        }
    }

    public void Follow(Endpoint primary) => supervisor.Output.Step(
        "Member",
        supervisor.RunVerb(supervisor.Variables.ReadToken(), UpgradeOperation.Verb, $"{primary}")
            .Trim());

    private bool IsOvertaken(Unfinished begun) => begun.Journal is { } journal
        && UpgradeOperation.Continue(journal, null!, supervisor.Output).FindRivals().Running
            is [_, ..];

    // The primary may have no majority without the server that has begun to join.
    private Endpoint FindContactOfJoin() =>
        Journal.Read(server)?.Progress is { IsDone: false, Contact: { } contact }
            ? contact
            : throw new CommandException(
                ExitCode.Unavailable, "no primary answers that this server could follow",
                "Start it. If it is lost, see \"Go back\" in kubernetes-upgrade.md.");
}
