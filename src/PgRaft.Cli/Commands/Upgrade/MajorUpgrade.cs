// pgraft upgrade --to: the primary runs pg_upgrade, and begins a new generation of the cluster.
//
// Until pg_upgrade has succeeded, everything can be undone without loss, and the other members get
// their votes again. An upgrade that was interrupted before that point begins again, because the
// old server may have started and taken writes meanwhile. After that point, the old server cannot
// start.
// Threading: one thread. Failure: CommandException; see Runner.
using System.Diagnostics;
using System.Text.Json.Nodes;
using PgRaft.Cli.Client;
using PgRaft.Cli.Host;
using PgRaft.Cli.Jobs;
using PgRaft.Cli.Member;
using PgRaft.Cli.Steps;

namespace PgRaft.Cli.Commands;

internal sealed class MajorUpgrade(Journal journal, SetupOptions options, Output output)
    : UpgradeOperation(journal, options, output)
{
    public const string Upgrading = "Upgrading";
    public const string Analyzing = "Analyzing";

    private const string Retiring = "Retiring";
    private const string Placing = "Placing";

    private readonly Stopwatch _pause = new();
    private TimeSpan _wait = PlannedChange.UsualLimit;
    private JsonObject _result = [];
    private FileStream? _noBackup;
    private Turn? _turn;

    public override IReadOnlyList<Step> Steps =>
    [
        new(Progress.Preparing, Prepare, () => StopUnit.Of(Plan.Old.Server)?.Add(Output))
        {
            UndoesOnFailure = true,
        },
        new(Upgrading, RunUpgrade, TakeBack) { UndoesOnFailure = true },
        new(Retiring, Retire),
        new(Placing, Place),
        new("Founding", Found) { Check = RequireNoRival },
        new("Inviting", Report),
        new(Analyzing, Analyze),
    ];

    protected override Side? Founder => Progress.Stage switch
    {
        Progress.Preparing or Upgrading or Retiring => Plan.Old,
        Analyzing or Progress.Done => null,
        _ => Plan.New,
    };

    private NewData Data => field ??= new(Sides, Options.StallLimit, Output);

    /// <summary>pgraft upgrade --check.</summary>
    public static ExitCode Check(
        SetupOptions options, LocalServer server, Output output, UpgradeWish wish)
    {
        using var turn = OperationTable.Upgrade.Begin(server, output, options);
        output.Result(
            new UpgradePlan(options, server, output, wish).Make().Summary,
            $"The cluster can be upgraded to PostgreSQL {wish.Major}. Nothing was changed.");
        return ExitCode.Done;
    }

    public static ExitCode Run(
        SetupOptions options, LocalServer server, Output output, UpgradeWish wish)
    {
        using var turn = OperationTable.Upgrade.Begin(server, output, options);
        var journal = Read(server);
        RequireSame(journal, UpgradeTask.Upgrade);
        if (journal is not null)
        {
            new MajorUpgrade(journal, options, output).RequireNoRival();
        }

        if (journal?.Progress.IsDone == false && new MajorUpgrade(journal, options, output) is
            var begun && new Runner(begun) is { CanUndo: true } runner)
        {
            output.Step("Upgrade", "the one that was cut is taken back, and begins again");
            runner.Undo();
            begun.BecomePrimary();
            journal = null;
        }

        bool continues = journal?.Progress.Upgrade is { Task: UpgradeTask.Upgrade } plan
            && plan.New.Major == wish.Major;
        using var noBackup = continues ? null : new BackupRun(server).Lock();
        JsonObject summary = [];
        if (!continues)
        {
            (journal, summary) = new UpgradePlan(options, server, output, wish).Make();
            output.Confirm("Continue?", options.IsConfirmed);
            Begin(journal);
        }

        var upgrade = new MajorUpgrade(journal!, options, output)
        {
            _wait = wish.Wait,
            _result = summary,
            _noBackup = noBackup,
            _turn = turn,
        };
        if (journal!.Progress.Stage is Analyzing or Progress.Done)
        {
            new Tokens(new(upgrade.Plan.New.Server, output), output).PrintForUpgrade([]);
        }

        new Runner(upgrade).Complete();
        return ExitCode.Done;
    }

    /// <summary>Once pg_upgrade has succeeded, the steps of the way back clear up.</summary>
    public override void GiveWay()
    {
        if (Progress.Stage is Progress.Preparing or Upgrading)
        {
            Data.Discard();
            Forget();
        }
        else if (Progress.Stage == Retiring)
        {
            Retire();
            Journal.Enter(Placing);
        }

        // Those steps look for the upgraded data in the data directory.
        if (Progress.Stage == Placing)
        {
            NewControl.Stop();
            Data.Place();
        }
    }

    // A standby may have taken over while this host was down.
    private void BecomePrimary()
    {
        OldControl.Start();
        var cluster = new ClusterAccess(Plan.Old.Server, Output);
        int id = Membership.Member.NodeId;
        using (var primary = Wait.Get(Output, Options.StallLimit, cluster.OpenPrimary))
        {
            if (primary.IsTrue("current_setting('pgraft.node_id') = $1", id))
            {
                return;
            }
        }

        Output.Step("Plan", "another server has become the primary, and hands over to this one");
        Output.Confirm("Continue?", Options.IsConfirmed);
        SwitchOverTo(Plan.Old.Server);
    }

    private void Prepare()
    {
        Sides.Debian?.DropUnused();
        KeepOldMember();
        Files.Delete($"{Plan.Old.Data}/{Difference.Name}");
        UpgradePlan.AskHosts(new(Plan.Old.Server, Output), Standbys, Plan.New.Major, saves: true);

        // The systemd unit that runs at a stop is removed, because it would try to switch over when
        // the upgrade stops the server.
        StopUnit.Of(Plan.Old.Server)?.Remove(Output);
    }

    private void RunUpgrade()
    {
        using (var local = BackupRun.OpenPrimary(Plan.Old.Server))
        {
            Data.Create(local, isTrial: false);

            // This checkpoint runs while clients still work, so that the later ones, during which
            // they wait, have little left to write.
            local.Seconds = CheckpointSeconds;
            local.Execute("CHECKPOINT");
            Options.Followers.Announce();
            var standstill = new Standstill(Plan.Old, local, Output);
            standstill.AwaitStandbys(Standbys, Options.StallLimit);

            // No standby may take over from a primary that has begun to stop.
            local.Value($"{local.Schema}.pgraft_maintenance('2 min'::interval)");
            standstill.HoldPoolers(_wait, (int)_result[UpgradePlan.Hold]!);
            _pause.Start();
            standstill.Reach(Standbys);
            if (Plan.Old.Major >= UpgradePlan.FirstThatKeepsSlots)
            {
                standstill.AwaitConsumers();
            }

            GenerationOn(Plan.Old).RemoveOthers(local);
            HostTrial.Save(Plan.Old.Server, local);
            OldControl.Stop();
        }

        Output.Step("Upgrade", "the server is stopped, and pg_upgrade runs");
        var taken = Data.Fill(Plan.Transfer!.Value, savesDifference: Plan.FindLinking() is [_, ..]);
        _result["pg_upgrade_seconds"] = Math.Round(taken.TotalSeconds, 1);
    }

    private void TakeBack()
    {
        RequireNoRival();
        Data.Discard();
        OldControl.Start();
        var cluster = new ClusterAccess(Plan.Old.Server, Output);
        using var primary = Wait.Get(Output, Options.StallLimit, cluster.OpenPrimary);
        foreach (var other in Plan.Others)
        {
            try
            {
                new Admission(cluster, Options.StallLimit, Output).Add(other, primary);
            }
            catch (CommandException e)
            {
                Output.Step(
                    "Warning",
                    $"node {other.NodeId} stays removed: {e.Message}. Have it join with --replace");
            }
        }

        Wait.Get(
            Output, Options.StallLimit,
            () => primary.Value($"{primary.Schema}.pgraft_maintenance()"));
    }

    private void Retire()
    {
        RetireOldMember();
        Sides.CopyOwnFiles();
        if (Sides.IsInPlace)
        {
            Sides.SetAside(Plan.Old, Sides.IsOfVersion);
        }
    }

    // After a reboot the new server may run already, but it has committed nothing.
    private void Place()
    {
        NewControl.Stop();
        Data.Place();
        PrepareGeneration(
            Plan.New, NewLaunch, $"PostgreSQL {Plan.Old.Major} is upgraded to {Plan.New.Major}");
    }

    private void Found()
    {
        StartGeneration(Plan.New, NewControl);
        _pause.Stop();
        using var local = Session.OpenLocal(Plan.New.Server, Session.Patient);
        foreach (int id in Files.Exists($"{Plan.New.Data}/{Difference.List}")
            ? Plan.FindLinking()
            : [])
        {
            if (!Difference.TryKeepWal(local, id, Plan.Others.Length))
            {
                Output.Step(
                    "Warning", $"node {id} must copy the database: no slot can keep its WAL");
            }
        }
    }

    private void Report()
    {
        _noBackup?.Dispose();
        StartGeneration(Plan.New, NewControl);
        double? seconds = _result.Count == 0 ? null : Math.Round(_pause.Elapsed.TotalSeconds, 1);
        (_result["from"], _result["to"]) = (Plan.Old.Major, Plan.New.Major);
        _result["pause_seconds"] = seconds;
        if (seconds is not null)
        {
            Output.Step("Upgrade", $"the new server has taken over after {seconds:0.0} s");
        }

        if ($"{Sides.Directory}/update_extensions.sql" is var script && Files.Exists(script))
        {
            Output.Step("Notice", $"extensions have newer versions; psql -f {script} updates them");
        }

        Invite(Plan.New, _result);
    }

    // This step can take long, so the command for the other hosts is printed before it. One of them
    // may therefore be the primary by now. That, or an index expression that fails during ANALYZE,
    // causes only a warning, because the upgrade is complete.
    private void Analyze()
    {
        _turn?.Finish(Plan.New.Server);
        Output.Step("Analyze", "the planner gets its statistics; other hosts can join meanwhile");
        try
        {
            using var local = BackupRun.OpenPrimary(Plan.New.Server);
            Plan.New.Installation.Run(AnalysisThrough(local));
            Output.Step("Analyze", "all statistics are there");
        }
        catch (CommandException e)
        {
            Output.Step(
                "Warning",
                $"statistics are missing: {e.Message}. {e.Detail}".TrimEnd()
                    + " Run \"vacuumdb --all --analyze-only\" on the primary");
        }
    }

    private Tool AnalysisThrough(Session local) => new(
        "vacuumdb",
        [
            "--all", "--analyze-in-stages", $"--host={local.Server.Host}",
            $"--port={local.Server.Port}", $"--username={local.Value("current_user")}",
            "--no-password",
            .. Plan.New.Major >= Rehearsal.FirstThatKeepsStatistics
                ? (string[])["--missing-stats-only"]
                : [],
        ])
    {
        Environment = OwnConnections.ToolVariables(Plan.New.Major),
    };
}
