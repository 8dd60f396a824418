// pgraft init: makes a server the primary and only member of a new cluster.
//
// The server may be in production. So all checks come before the first change, and if it does not
// come up with pgraft, it gets its old configuration back at once.
// Threading: one thread. Failure: CommandException; see Journal.
using PgRaft.Cli.Cluster;
using PgRaft.Cli.Host;
using PgRaft.Cli.Input;

namespace PgRaft.Cli.Setup;

internal sealed class Init(SetupOptions options, LocalServer server, Output output)
{
    public ExitCode Run()
    {
        var installation = Installation.Find(server, server.Major ?? throw new CommandException(
            ExitCode.Failed, $"\"{server.Data}\" has no database",
            "Check -D, or create one with initdb, pg_createcluster or postgresql-setup."));
        using var exclusive = new SetupLock(server);
        var plan = new InitPlan(options, server, installation, output);
        var journal = Journal.Read(server) ?? plan.Begin();
        journal.RequireSame("init", options);
        if (installation.SystemId(server.Data) != journal.SystemId)
        {
            throw new CommandException(
                ExitCode.Refused, $"\"{server.Home}\" belongs to another database",
                "If that is gone, delete this directory.");
        }

        var control = new ServerControl(server, installation, journal.Launch);
        if (journal.Stage == Stage.Preparing)
        {
            PrepareOrUndo(journal, () => Prepare(journal, plan, installation, control));
        }

        if (journal.Stage != Stage.Done)
        {
            journal.Complete(server, () => CreateCluster(plan, control));
        }

        output.Step("Cluster", $"{journal.Cluster}; this server is node {journal.Member.NodeId}");
        return new Tokens(new ClusterAccess(server, output), output).Print(Tokens.UsualTime);
    }

    private void PrepareOrUndo(Journal journal, Func<bool> prepare)
    {
        bool isPrepared;
        try
        {
            isPrepared = prepare();
        }
        catch (Exception e)
        {
            var failure = CommandException.From(e);
            output.Step("Failed", failure.Message);
            new Undo(server, output).TakeBack(journal, !options.NoRestart);
            throw failure.With(ExitCode.Failed, "The server has its old configuration again.");
        }

        if (!isPrepared)
        {
            throw new CommandException(
                ExitCode.Unfinished, "the server needs a restart",
                "Restart it, and run the same command again.");
        }

        journal.Enter(Stage.Adding, server);
    }

    // False if the restart is left to the user.
    private bool Prepare(
        Journal journal, InitPlan plan, Installation installation, ServerControl control)
    {
        new Secrets(server).Create(journal);
        var configuration = new Configuration(server, installation, journal.Launch);
        if (!configuration.IsInstalled)
        {
            configuration.Install(
                Configuration.TextOf(plan.Settings(journal)), journal.Rules, output);
        }

        if (!HasPgraft(plan))
        {
            if (options.NoRestart)
            {
                return false;
            }

            control.Stop();
            control.Start();
            output.Step("Restart", "pgraft is loaded");
        }

        using var session = plan.Open();
        var login = new ClusterAccess(server, output).Login!;
        ClusterRoles.Create(session, login);

        // As the other members will: what fails here can still be taken back.
        using var own = login.Open(journal.Member.Server, Session.Patient);
        Wait.For(output, options.StallLimit, () => Member.WhyNotWaiting(own));
        return true;
    }

    private bool HasPgraft(InitPlan plan)
    {
        using var session = server.Postmaster is null || server.IsStopping ? null : plan.Open();
        return session?.IsTrue(InitPlan.IsLoaded) == true;
    }

    private void CreateCluster(InitPlan plan, ServerControl control)
    {
        control.Start();
        var cluster = new ClusterAccess(server, output);
        using var session = plan.Open();
        Wait.For(output, options.StallLimit, () => Member.WhyNotWaiting(session));
        session.Execute(
            $"SELECT {session.Schema}.pgraft_init() FROM pgraft.health WHERE worker = 'WAITING'");
        Wait.For(output, options.StallLimit, () =>
        {
            using var primary = cluster.OpenPrimary();
            return (string?)primary.Value(
                "(SELECT reason FROM pgraft.database WHERE takes_writes IS NOT TRUE)");
        });
    }
}
