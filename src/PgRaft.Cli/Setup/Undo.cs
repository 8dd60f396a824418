// pgraft undo: takes back a set-up that has not made this server a member.
//
// The copy is deleted only while it is known to be one: the cluster's database, never promoted, of
// a server without a vote. It first moves back into its own directory, so this can be repeated too.
// Threading: one thread. Failure: CommandException; the journal goes last.
using System.Text.Json.Nodes;
using PgRaft.Cli.Cluster;
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Setup;

internal sealed class Undo(LocalServer server, Output output)
{
    public static bool IsTooLate(Journal journal) => journal.Stage >= journal.Verb switch
    {
        "init" => Stage.Adding,
        "reinit" => Stage.Placing,
        _ => Stage.Done,
    };

    public ExitCode Run()
    {
        using var exclusive = new SetupLock(server);
        var journal = Journal.Read(server);
        if (journal is not null && IsTooLate(journal))
        {
            throw IsMember(journal);
        }

        if (journal is not null)
        {
            TakeBack(journal, mayRestart: true);
        }

        output.Result(
            new JsonObject { ["undone"] = journal?.Verb },
            journal is null ? "There is nothing to undo." : $"The {journal.Verb} is taken back.");
        return ExitCode.Done;
    }

    public void TakeBack(Journal journal, bool mayRestart)
    {
        var installation = Installation.Find(server, journal.Major);
        var control = new ServerControl(server, installation, journal.Launch);
        var configuration = new Configuration(server, installation, journal.Launch);
        if (journal.Verb == "init")
        {
            configuration.Remove();
            bool hasLoaded = DropRoles();
            if (mayRestart && (hasLoaded || !journal.WasRunning))
            {
                control.Stop();
            }
        }
        else
        {
            RemoveCopy(journal, installation, control, configuration);
            PutOldDataBack(journal);
        }

        if (journal.WasRunning && mayRestart)
        {
            control.Start();
        }

        if (journal.Verb == "reinit")
        {
            journal.Enter(Stage.Done, server);
        }
        else
        {
            SetupLock.Clear(server);
        }
    }

    private static CommandException IsMember(Journal journal) => new(
        ExitCode.Refused, $"this server is node {journal.Member.NodeId} of {journal.Cluster}",
        journal.Stage == Stage.Done
            ? "\"pgraft remove\" takes a member out of its cluster."
            : $"Run \"pgraft {journal.Verb}\" again to finish.");

    // Returns whether the server has started with pgraft. It comes back whatever happens here.
    private bool DropRoles()
    {
        // The worker makes that directory, but may be slower than init.
        bool hasLoaded = Directory.Exists(server.RaftDirectory);
        try
        {
            using var session = Session.OpenLocal(server, Session.Patient);
            hasLoaded |= session.IsTrue(InitPlan.IsLoaded);
            ClusterRoles.Drop(session);
        }
        catch (CommandException e)
        {
            if (hasLoaded)
            {
                output.Step("Warning", $"pgraft's roles may be left: {e.Message}");
            }
        }

        return hasLoaded;
    }

    private void RemoveCopy(
        Journal journal, Installation installation, ServerControl control,
        Configuration configuration)
    {
        if (journal.Stage == Stage.Adding)
        {
            var cluster = new ClusterAccess(server, output) { Contacts = [journal.Contact!] };
            using var primary = cluster.OpenPrimary();
            if (Admission.HasJoined(primary, journal))
            {
                throw IsMember(journal);
            }
        }

        var data = new DataCopy(server, installation, output);
        string copy = $"{server.Data}/{journal.Copy}";
        if (journal.Stage >= Stage.Placing && server.Major is not null)
        {
            data.RequireCopy(journal);
            control.Stop();
            if (server.Config != server.Data)
            {
                configuration.Remove();
            }

            journal.Enter(Stage.Placing, server);
            Files.CreateDirectory(copy);
            Files.Rename($"{server.Data}/PG_VERSION", $"{copy}/PG_VERSION");
        }

        if (journal.Stage >= Stage.Placing)
        {
            foreach (string entry in
                Files.List(server.Data).Where(e => e != copy && Directory.Exists(copy)))
            {
                Files.Rename(entry, $"{copy}/{Path.GetFileName(entry)}");
            }

            configuration.RemoveSettings();
            journal.Enter(Stage.Copying, server);
        }

        data.RemoveUnfinished(journal);
    }

    private void PutOldDataBack(Journal journal)
    {
        if (journal.Old is not { } old || !Directory.Exists(old.Aside))
        {
            return;
        }

        if (old.WasMember && journal.Verb == "join")
        {
            output.Step("Old data", $"stays in {old.Aside}: it was a member's, and must not start");
            return;
        }

        Files.Rename(old.Aside, server.Data);
    }
}
