// pgraft recover on a read replica: it becomes the only member of a new generation, which begins
// from its copy of the cluster's state.
//
// It keeps its node id, its address and the cluster's secret. That is how the old members recognize
// it when they come back, and stop taking writes.
// Threading: one thread. Failure: CommandException; see Runner.
using PgRaft.Cli.Client;
using PgRaft.Cli.Host;
using PgRaft.Cli.Jobs;
using PgRaft.Cli.Member;
using PgRaft.Cli.Steps;

namespace PgRaft.Cli.Commands;

internal sealed class Promotion(Journal journal, SetupOptions options, Output output)
    : Operation(journal, options, output)
{
    public const string Verb = "recover";

    private const string OtherReplicas = """
        SELECT node_id FROM pgraft.cluster
        WHERE role = 'replica' AND node_id <> current_setting('pgraft.node_id')::integer
        """;

    public override IReadOnlyList<Step> Steps =>
    [
        new(Progress.Preparing, Step.Nothing, Step.Nothing),
        new("Converting", Convert),
        new("Founding", Found),
        new("Forgetting", ForgetReplicas),
    ];

    /// <summary>Returns when the copy of the state was last known to be current.</summary>
    public static DateTimeOffset RequireState(LocalServer server) =>
        new StateCopy(server).CurrentAt ?? throw new CommandException(
            ExitCode.Refused, "this read replica has no copy of the cluster's state",
            "It gets one only from a cluster of release 1.3 whose extension is updated. Use "
                + "another read replica, or \"pgraft restore\".");

    public static Journal Begin(Journal earlier, Dictionary<int, Endpoint> others, Output output)
    {
        var (server, membership, _) = earlier;
        membership.Launch = Launch.Of(server);
        new ServerControl(server, Installation.Find(server, membership.Major), membership.Launch)
            .RequireRights();
        output.Step("Server", "restarts as a member");
        var journal = earlier with
        {
            Progress = new() { Verb = Verb, WasRunning = true, OldServers = others },
        };
        journal.Save();
        return journal;
    }

    public override void Forget() => Journal.Enter(Progress.Done);

    // The Raft directory is deleted, because the replica's record there may have a later epoch than
    // the copy of the state, and the server would wait for that epoch.
    private void Convert()
    {
        Control.Stop();
        Files.Delete(Server.RaftDirectory);
        foreach (string file in
            (string[])[Configuration.OwnFile, $"{Server.Home}/{Configuration.FileName}"])
        {
            Files.Edit(file, text => ConfigText.Filter(
                text, name => name is not ("pgraft.replica_of" or "recovery_min_apply_delay")));
        }

        Membership.Member = Membership.Member with { ReplicaOf = null, DelayMs = null };
    }

    private void Found()
    {
        Control.Start();
        new Generation(Server, Options.StallLimit, Output).Found(new StateCopy(Server).Path);
    }

    // The other read replicas are removed. They know only the old members and will not find this
    // server, so it would keep WAL for them in vain.
    private void ForgetReplicas()
    {
        Control.Start();
        Wait.For(Output, Options.StallLimit, () =>
        {
            using var session = Session.OpenLocal(Server, Session.Patient);
            foreach (var row in session.Rows(OtherReplicas))
            {
                session.Value($"{session.Schema}.pgraft_remove_node($1::integer)", row!["node_id"]);
            }

            return null;
        });
        Files.Delete(new StateCopy(Server).Path);
        StopUnit.Of(Server)?.Add(Output);
    }
}
