// pgraft join: copies the database to this host and makes it a member. The vote comes last, so a
// join that is abandoned never changes the majority.
// Threading: one thread. Failure: CommandException; see Journal.
using PgRaft.Cli.Cluster;
using PgRaft.Cli.Host;
using PgRaft.Cli.Input;

namespace PgRaft.Cli.Setup;

internal sealed class Join(SetupOptions options, LocalServer server, Output output)
{
    private readonly JoinPlan _plan = new(options, server, output);

    /// <param name="contact">Any member.</param>
    /// <param name="token">Is not needed to continue.</param>
    public ExitCode Run(Endpoint contact, Func<JoinToken> token)
    {
        using var exclusive = new SetupLock(server);
        var journal = Journal.Read(server);
        if (journal is null || (journal.Stage == Stage.Done && !IsMember(journal, contact)))
        {
            journal = _plan.Begin(contact, Enrollment.Fetch(contact, token()), journal);
        }

        journal.RequireSame("join", options);
        var installation = Installation.Find(server, journal.Major);
        var copy = new DataCopy(server, installation, output);
        if (journal.Stage != Stage.Done)
        {
            journal.Contact = contact;
            journal.Complete(server, () =>
            {
                // The options of the old server would override the member's settings.
                var launch = journal.Launch with { Options = [] };
                RunStages(journal, installation, copy, launch);
                journal.Launch = launch;
            });
        }
        else if (server.Postmaster is null)
        {
            throw new CommandException(
                ExitCode.Unavailable, $"this server is node {journal.Member.NodeId}, and is down",
                "Start it. If its data is lost, run \"pgraft reinit\".");
        }

        File.Delete($"{server.Home}/{Enrollment.FileName}");
        int id = journal.Member.NodeId;
        var result = new Admission(Through(contact), options.StallLimit, output).AwaitFollowing(id);
        result["old_data"] = copy.DisposeOfOld(journal);
        output.Result(result, $"Node {id} has joined. {Admission.Outlook(result)}");
        return ExitCode.Done;
    }

    private ClusterAccess Through(Endpoint contact) => new(server, output) { Contacts = [contact] };

    // Another cluster does not take this server's password.
    private bool IsMember(Journal journal, Endpoint contact)
    {
        using var session = Through(contact).Ask().FirstOrDefault()?.Session;
        return session is not null && Admission.HasJoined(session, journal);
    }

    private void RunStages(Journal journal, Installation installation, DataCopy copy, Launch launch)
    {
        var enrollment = Enrollment.Read(server);
        new Secrets(server).Take(enrollment, journal.Member);
        var cluster = Through(journal.Contact!);
        copy.Run(journal, cluster, options.CloneCommand);
        var control = new ServerControl(server, installation, launch);
        if (journal.Stage == Stage.Adding)
        {
            // Without it there may be no majority to ask.
            control.Start();
        }

        using var primary = Wait.Get(output, options.StallLimit, cluster.OpenPrimary);
        if (Admission.HasJoined(primary, journal))
        {
            return;
        }

        int id = Admission.ReserveNodeId(primary, journal.Member.NodeId);
        var member = journal.Member with { NodeId = id };
        if (journal.Stage != Stage.Adding || member != journal.Member)
        {
            journal.Member = member;
            journal.Enter(Stage.Starting, server);
            control.Stop();
            _plan.Configure(journal, enrollment, new Configuration(server, installation, launch));
            Follow(primary.Server);
            control.Start();
        }

        string kind = member.IsReplica ? "a read replica" : $"Raft port {member.RaftPort}";
        output.Step("Server", $"node {id} at {member.Server}; {kind}");
        var admission = new Admission(cluster, options.StallLimit, output);
        if (journal.Stage != Stage.Adding)
        {
            admission.AwaitCatchUp(member, primary);
            journal.Enter(Stage.Adding, server);
        }

        admission.Add(member, primary);
    }

    // Until it is a member, and its worker names the primary.
    private void Follow(Endpoint primary)
    {
        string lines = ConfigText.Line("primary_slot_name", "") + ConfigText.Line(
            "primary_conninfo", ReplicationLogin.ConnInfo(server.PasswordFile, primary));
        Files.Edit(server.AutoConf, text => ConfigText.Append(
            ConfigText.Filter(text, n => n is not ("primary_conninfo" or "primary_slot_name")),
            Files.AsBytes(lines)));
    }
}
