// Gives a restored cluster its backups again. Only on a former member's host can it open the plan
// that it has inherited. Elsewhere it takes the schedule from that, and the repository that it was
// restored from. A separate cluster gets no plan.
//
// A database from release 1.3 has the plan in a table. Its extension is updated here, so that the
// keys never enter that table, and no publication can refuse the change.
// Threading: one thread. Failure: CommandException; it can be repeated.
using System.Text.Json.Nodes;
using PgRaft.Cli.Client;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Data;

/// <param name="server">The only member.</param>
/// <param name="tool">It is configured for the repository.</param>
internal sealed class RestoredPlan(LocalServer server, PgBackRest tool)
{
    // The next backup expires older ones, so a retention that is not known must delete nothing.
    private const int UnknownKeepDays = 3650;

    private const string Shown = """
        SELECT repository, every, ceil(extract(epoch FROM keep) / 86400)::integer AS keep_days
        FROM pgraft.backup_plan
        """;

    /// <summary>Lets the server archive from its start, before there is a cluster.</summary>
    public void Prepare() =>
        PgBackRest.Of(server, tool.Program).Configure(tool.Options!, $"pg1-path={server.Data}\n");

    /// <param name="restore">What was restored.</param>
    /// <param name="oldFiles">The directory with the old member's secret, if there was one.</param>
    /// <param name="limit">How long the new cluster may take to have records.</param>
    /// <param name="output">Receives what is waited for.</param>
    public void Resume(RestoreProgress restore, string oldFiles, TimeSpan limit, Output output) =>
        Wait.For(output, limit, () =>
        {
            using var local = Session.OpenLocal(server, Session.Patient);
            local.CommitLocallyIfAlone();
            var old = local.Rows(Shown).FirstOrDefault();
            bool isUpdating = PlanTable.Exists(local) && BeginUpdate(local, output);
            if (restore.IsSeparate)
            {
                PlanStore.Of(local).Delete();
                Records.Of(local)?.Set(OtherWriters.SeparateRecord, null, $"{restore.Place}");
            }
            else
            {
                old = local.Rows(Shown).FirstOrDefault() ?? old;
                Save(local, restore, old, PlanKeys.In(server.Home, oldFiles), output);
            }

            if (isUpdating)
            {
                local.Execute("COMMIT");
            }

            return null;
        });

    // The transaction stays open until the record exists, so that no interruption loses the plan.
    // The user's event triggers do not fire, as in the restored copy.
    private static bool BeginUpdate(Session local, Output output)
    {
        try
        {
            local.Execute("""
                BEGIN READ WRITE; SET LOCAL session_replication_role = replica;
                ALTER EXTENSION pgraft UPDATE
                """);
            return true;
        }
        catch (CommandException e) when (e.Code == ExitCode.Failed)
        {
            local.Execute("ROLLBACK");
            output.Step("Warning", $"ALTER EXTENSION pgraft UPDATE has failed: {e.Message}");
            return false;
        }
    }

    private void Save(
        Session local, RestoreProgress restore, JsonNode? old, PlanKeys keys, Output output)
    {
        if ((restore.Place ?? (string?)old?["repository"]) is not { } repository)
        {
            output.Step("Warning", "backups need \"pgraft backup setup --repo PLACE\" again");
            return;
        }

        var plan = new BackupPlan(
            new(repository, tool.Options!), tool.Program,
            (string?)old?["every"] ?? BackupPlan.UsualEvery,
            (int?)old?["keep_days"] ?? UnknownKeepDays);
        var store = PlanStore.Of(local);
        var shown = store.ReadShown();
        plan = store.Read(keys) is { } whole && whole.Place == plan.Place
            ? whole with { Program = plan.Program }
            : plan.WithScheduleOf(shown);
        store.Save(plan, keys);
        store.MakeDue();
        store.Note((OtherWriters.Result, null));
        var own = plan.Configure(server, local);
        if (restore.Recovery.HighestTimeline + 1 is { } timelineOfCopy)
        {
            Heartbeat.Claim(own, local, timelineOfCopy);
        }

        // From this heartbeat on, whoever else writes there is a rival.
        if (OtherWriters.TryBeat(own, server, local) is null)
        {
            _ = OtherWriters.Read(own, server, local);
        }

        if (plan.Second is null && shown?["second_repository"] is not null)
        {
            output.Step(
                "Warning",
                "only one repository is carried on; add the other with \"pgraft backup setup "
                    + "--second-repo PLACE\"");
        }

        if (old is null)
        {
            output.Step(
                "Warning",
                "the backups' schedule was not saved. They are made daily, and all are kept, until "
                    + "you run \"pgraft backup setup\" with --every and --keep");
        }
    }
}
