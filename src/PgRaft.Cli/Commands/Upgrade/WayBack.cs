// pgraft upgrade --back: the cluster begins again from this host's old data. Each other host then
// stops its upgraded server and sets its data aside with steps of this class, and joins.
//
// With links, an upgraded server has changed the very files of its old data. So the way back is one
// standby's data, which has every commit until the upgrade and none after it. The upgraded data is
// set aside. Two generations must never run at once: this host either becomes the primary and
// removes the others, or no server of the upgraded cluster may answer.
// Threading: one thread. Failure: CommandException; see Runner.
using System.Text.Json.Nodes;
using PgRaft.Cli.Client;
using PgRaft.Cli.Data;
using PgRaft.Cli.Host;
using PgRaft.Cli.Jobs;
using PgRaft.Cli.Member;
using PgRaft.Cli.Steps;

namespace PgRaft.Cli.Commands;

internal sealed class WayBack(Journal journal, SetupOptions options, Output output)
    : UpgradeOperation(journal, options, output)
{
    private const string SettingAside = "SettingAside";
    private const string Inviting = "Inviting";

    public override IReadOnlyList<Step> Steps => Plan.Task == UpgradeTask.FollowBack
        ? [new(Progress.Preparing, Stop), new(SettingAside, SetAside), new("Leaving", LeaveOld)]
        :
        [
            new(Progress.Preparing, EndUpgraded), new("Stopping", Stop),
            new(SettingAside, SetAside), new("Placing", Place), new(Inviting, FoundAndInvite),
        ];

    protected override Side? Founder => Progress.Stage == Inviting ? Plan.Old : null;

    // Whether this host has changed to the new version. It is false on a standby that still has its
    // old server.
    private bool HasFollowed => Plan.New.Major != Plan.Old.Major;

    private ClusterAccess Upgraded => new(Plan.New.Server, Output);

    private JsonObject Result =>
        new() { ["to"] = Plan.Old.Major, ["old_data"] = HasFollowed ? Plan.New.Aside : null };

    public static ExitCode Run(SetupOptions options, LocalServer server, Output output)
    {
        using var turn = OperationTable.UpgradeBack.Begin(server, output, options);
        var journal = Read(server);
        RequireRetired(journal, UpgradeTask.Back, options, output);
        if (journal?.Progress.Upgrade!.Task != UpgradeTask.Back)
        {
            var draft = Draft(journal, server, UpgradeTask.Back);
            journal = new WayBack(draft, options, output).Begin();
        }

        var back = new WayBack(journal, options, output);
        if (journal.Progress.IsDone)
        {
            new Tokens(new(back.Plan.Old.Server, output), output).PrintForUpgrade(back.Result);
        }

        new Runner(back).Complete();
        turn.Finish(back.Plan.Old.Server);
        back.Forget();
        return ExitCode.Done;
    }

    /// <summary>Makes sure that the old server has been retired, so that the old data is in one
    /// place. The upgrade need not have finished, because one that cannot finish is a reason to go
    /// back.</summary>
    public static void RequireRetired(
        Journal? journal, UpgradeTask task, SetupOptions options, Output output)
    {
        bool isRetired = journal?.Progress.Upgrade?.Task == UpgradeTask.Upgrade
            && journal.Progress.Stage is "Placing" or "Founding" or "Inviting"
                or MajorUpgrade.Analyzing;
        if (journal?.Progress is { IsDone: false, Upgrade.Task: UpgradeTask.Follow })
        {
            new Runner(new Follower(journal, options, output)).Complete();
        }
        else if (!isRetired)
        {
            RequireSame(journal, task);
        }
    }

    /// <summary>Begins the way back on a host that has the new version, after another host has
    /// taken the cluster back.</summary>
    public static Journal BeginToFollow(
        Journal done, Enrollment cluster, SetupOptions options, Output output)
    {
        var upgraded = done.Progress.Upgrade!.New;

        // The way back may have stopped the source of the former primary's rewind. That server then
        // tries to get a copy for ever, and cannot be asked.
        if (cluster.SystemId != done.Membership.SystemId
            || !Files.Exists($"{upgraded.Server.RaftDirectory}/rejoin"))
        {
            Follower.RequireLeftBehind(upgraded.Server, done.Membership, output);
        }

        var draft = Draft(done, upgraded.Server, UpgradeTask.FollowBack);
        var back = new WayBack(draft, options, output);
        back.NewControl.RequireRights();
        output.Step(
            "Plan",
            $"this server stops, and is copied in PostgreSQL {back.Plan.Old.Major}. Its present "
                + $"data goes to {upgraded.Aside}");
        output.Confirm("Continue?", options.IsConfirmed);
        return Begin(back.Journal);
    }

    private static Journal Draft(Journal? done, LocalServer server, UpgradeTask task)
    {
        var membership = done?.Membership ?? MemberOf(server);
        var own = done is null ? Sides.SideOf(server, membership.Major) : null;
        var plan = done?.Progress.Upgrade ?? new(task, own!, own!, null, []);

        // A journal that is done no longer stores the server's environment, so it is read again.
        membership.Launch =
            membership.Launch with { Environment = Launch.Of(plan.New.Server).Environment };
        return JournalOf(membership, plan with { Task = task });
    }

    private Journal Begin()
    {
        RequireOldData();
        NewControl.RequireRights();
        if (!HasPrimary())
        {
            RequireSilence();
            Output.Step(
                "Warning",
                "no upgraded server answers. None may start before it has followed, or there are "
                    + "two primaries");
        }

        Output.Step(
            "Plan",
            $"{Membership.Cluster} begins again here in PostgreSQL {Plan.Old.Major}, with the "
                + "commits until the primary stopped for the upgrade, which was "
                + $"after {TextTable.Time(new DateTimeOffset(
                    File.GetLastWriteTimeUtc(Sides.State)))}");
        Output.Step("Loss", "all later commits are only in the upgraded data, which is set aside");
        Output.Confirm("Continue?", Options.IsConfirmed);
        return Begin(Journal);
    }

    private void RequireOldData()
    {
        string data = HasFollowed ? Sides.OldData : Plan.Old.Data;
        bool isThere = Files.Exists($"{data}/{NewData.DisabledControl}")
            || Plan.Old.Installation.SystemId(data) == Membership.SystemId;
        string? problem = !Files.Exists(Sides.State) ? "this host keeps no way back"
            : Plan.Transfer == Transfer.Link
                ? "this host's old data shares its files with the upgraded server"
            : !isThere ? $"\"{data}\" no longer has the old data"
            : null;
        if (problem is not null)
        {
            throw new CommandException(
                ExitCode.Refused, problem,
                "Run this on a host that was a standby during the upgrade, and has kept its data. "
                    + "The one with the lowest node id does not link its files.");
        }

        if (!HasFollowed)
        {
            Follower.RequireLeftBehind(Plan.Old.Server, Membership, Output);
        }
    }

    // Whether this server is a member of an upgraded cluster that works.
    private bool HasPrimary()
    {
        if (!HasFollowed || Plan.New.Server.Postmaster is null
            || Journal.Read(Plan.New.Server) is not { Progress.IsDone: true })
        {
            return false;
        }

        try
        {
            // A server that was removed, or is part of an old majority, has no primary to ask.
            var cluster = Upgraded;
            cluster.Open(isDiagnosis: true).Dispose();
            using var primary =
                cluster.IsLeftBehind ? null : cluster.OpenPrimaryOrGiveUp(Session.Patient);
            return primary is not null;
        }
        catch (CommandException e) when (e.Code == ExitCode.Unavailable)
        {
            return false;
        }
    }

    private void RequireSilence()
    {
        var login = ReplicationLogin.Parse(
            Files.TryRead($"{Sides.OldMember}/{Secrets.Password}")
                ?? Files.Read(Plan.Old.Server.PasswordFile))!;
        var known = ClusterAccess.ParseServerList(Files.Read(Sides.ServersOf(Plan.Old.Server)))
            .Values.Union(Upgraded.SavedServers().Values).Except([Membership.Member.Server]);
        if (known.Where(other => Runs(other, login)).ToArray() is [_, ..] running)
        {
            throw new CommandException(
                ExitCode.Refused,
                $"the upgraded cluster still runs, at {string.Join(", ", running.AsEnumerable())}",
                "Stop those servers, and run this again. They must not start until they have "
                    + "followed, or there are two primaries.");
        }
    }

    // Whether an upgraded server runs there. A standby that was left behind accepts the old
    // password, and does no harm. A server that refuses the login counts as upgraded.
    private static bool Runs(Endpoint server, ReplicationLogin oldLogin)
    {
        try
        {
            using var session = oldLogin.Open(server, Session.Brief);
            return !session.IsTrue("pg_is_in_recovery()");
        }
        catch (CommandException e)
        {
            return e.SqlState is not null;
        }
    }

    private void EndUpgraded()
    {
        if (!HasFollowed)
        {
            KeepOldMember();
        }

        if (!HasPrimary())
        {
            RequireSilence();
            return;
        }

        Options.Followers.Announce();
        SwitchOverTo(Plan.New.Server);
        Wait.For(Output, Options.StallLimit, WhyNotAlone);
    }

    // A new primary hands Raft's leadership on. On busy hosts that can outlast its lease, and it
    // then ends all sessions. So the removal continues in a new one.
    private string? WhyNotAlone()
    {
        using var local = BackupRun.OpenPrimary(Plan.New.Server);
        try
        {
            GenerationOn(Plan.New).RemoveOthers(local);
            return null;
        }
        catch (CommandException e) when (local.IsLost)
        {
            return e.Message;
        }
    }

    private void Stop()
    {
        var server = Plan.New.Server;
        StopUnit.Of(server)?.Remove(Output);
        using var local = Plan.Task == UpgradeTask.Back && HasPrimary()
            ? BackupRun.OpenPrimary(server)
            : null;
        if (local is not null)
        {
            new Standstill(Plan.New, local, Output).HoldPoolers(PlannedChange.UsualLimit);
        }

        NewControl.Stop();
        SetupLock.SetAside(server);
    }

    // Sets the upgraded data aside. On the host that ran pg_upgrade in place, settings and logs
    // stay in the data directory, because the old data was set aside without them.
    private void SetAside()
    {
        if (HasFollowed)
        {
            // A reboot may have started the upgraded server again.
            NewControl.Stop();
            bool keepsOwnFiles =
                Sides.IsInPlace && Plan is { Task: UpgradeTask.Back, Transfer: not null };
            Sides.SetAside(Plan.New, name => !keepsOwnFiles || Sides.IsOfVersion(name));
            Sides.Debian?.TurnToOld();
            Output.Step("Old data", $"{Plan.New.Aside} has PostgreSQL {Plan.New.Major}; delete it "
                + "when you no longer need it");
        }
    }

    // Old data that shares its files with the upgraded data through hard links is of no use, and is
    // deleted. The join sets aside whatever else is in its way.
    private void LeaveOld()
    {
        SetupLock.Clear(Plan.Old.Server);
        if (Plan.Transfer == Transfer.Link)
        {
            Sides.DeleteOldData();
        }
        else if (Sides.IsInPlace)
        {
            Output.Step("Old data", $"{Sides.OldData}; delete it when you no longer need it");
        }
    }

    private void Place()
    {
        OldControl.Stop();
        if (HasFollowed && Sides.IsInPlace)
        {
            Directory.SetCurrentDirectory(Plan.Old.Data);
            Exchange.Move(Sides.OldData, Plan.Old.Data, _ => true);
            Files.Delete(Sides.OldData);
        }

        NewData.Enable(Plan.Old.Data);
        Sides.CopySettings(Membership.Launch, isBack: true);
        PrepareGeneration(
            Plan.Old, Membership.Launch, $"the cluster goes back to PostgreSQL {Plan.Old.Major}");
    }

    private void FoundAndInvite()
    {
        RequireNoRival();
        StartGeneration(Plan.Old, OldControl);
        Invite(Plan.Old, Result);
    }
}
