// Gives a restored cluster its backups again. It has a new secret, so it cannot open the plan that
// it has inherited. It takes the schedule from that, and the repository that it was restored from.
//
// A database from release 1.3 has the plan in a table. Its extension is updated here, so that the
// keys never enter that table, and no publication can refuse the change.
// Threading: one thread. Failure: CommandException; it can be repeated.
using System.Text.Json.Nodes;
using PgRaft.Cli.Client;
using PgRaft.Cli.Host;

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
    public void Prepare() => tool.Configure(tool.Options!, $"pg1-path={server.Data}\n");

    /// <param name="name">The repository's name, or null to keep that of the plan.</param>
    /// <param name="limit">How long the new cluster may take to have records.</param>
    /// <param name="output">Receives what is waited for.</param>
    public void Resume(string? name, TimeSpan limit, Output output) => Wait.For(output, limit, () =>
    {
        using var local = Session.OpenLocal(server, Session.Patient);
        local.CommitLocallyIfAlone();
        var old = local.Rows(Shown).FirstOrDefault();
        if (PlanTable.Exists(local) && BeginUpdate(local, output))
        {
            Save(local, name, local.Rows(Shown).FirstOrDefault() ?? old, output);
            local.Execute("COMMIT");
        }
        else
        {
            Save(local, name, old, output);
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

    private void Save(Session local, string? name, JsonNode? old, Output output)
    {
        if ((name ?? (string?)old?["repository"]) is not { } repository)
        {
            output.Step("Warning", "backups need \"pgraft backup setup --repo PLACE\" again");
            return;
        }

        var plan = new BackupPlan(
            new(repository, tool.Options!), tool.Program,
            (string?)old?["every"] ?? BackupPlan.UsualEvery,
            (int?)old?["keep_days"] ?? UnknownKeepDays);
        var store = PlanStore.Of(local);
        store.Save(plan, PlanKeys.In(server.Home));
        store.MakeDue();
        plan.Configure(server, local);
        if (old is null)
        {
            output.Step(
                "Warning",
                "the backups' schedule was not saved. They are made daily, and all are kept, until "
                    + "you run \"pgraft backup setup\" with --every and --keep");
        }
    }
}
