// pgraft reinit: gives a standby a new copy of the database. It stays the same member, with its
// votes and its configuration; the cluster does not count on it until it has caught up.
//
// A move cannot finish with data that does not start. So this takes its place, and tells the
// cluster of the new address if the member's files have it already.
// Threading: one thread. Failure: CommandException; see Runner.
using System.Text.Json.Nodes;
using PgRaft.Cli.Client;
using PgRaft.Cli.Data;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;
using PgRaft.Cli.Steps;

namespace PgRaft.Cli.Commands;

internal sealed class Reinit(Journal journal, SetupOptions options, Output output)
    : Operation(journal, options, output)
{
    public const string Verb = "reinit";

    private const string Starting = "Starting";

    private JsonObject _database = [];

    public override IReadOnlyList<Step> Steps =>
    [
        new(Progress.Preparing, () => Data.SetAside(), () => Data.PutOldBack()),
        new(DataCopy.Copying, () => Data.Copy(Cluster, Options), () => Data.Discard()),
        new(DataCopy.Placing, () => Data.Place()),
        new(Starting, Start),
    ];

    private ClusterAccess Cluster => new(Server, Output);

    private DataCopy Data => new(Journal, Installation, Output) { KeepsOwnFiles = true };

    public static ExitCode Run(SetupOptions options, LocalServer server, Output output)
    {
        using var turn = OperationTable.NewCopy.Begin(server, output, options);
        var journal = Journal.Require(server);
        var progress = journal.Progress;
        if (progress is { Verb: Move.Verb, Stage: Move.Changing })
        {
            Turn.Refuse(Unfinished.On(server).First());
        }

        if (progress.IsDone || progress.Verb == Move.Verb
            || (progress.Stage == Starting && server.Major is null)
            || (progress.Stage == Progress.Preparing && !Directory.Exists(progress.Old?.Aside)))
        {
            journal = Begin(journal, options, output);
        }
        else
        {
            output.Step("Reinit", "continues an earlier, unfinished one");
        }

        var reinit = new Reinit(journal, options, output);
        new Runner(reinit).Complete();
        var result = reinit._database;
        result["old_data"] = reinit.Data.DisposeOfOld();
        output.Result(
            result,
            $"Node {journal.Membership.Member.NodeId} follows with a new copy. "
                + Admission.Outlook(result));
        return ExitCode.Done;
    }

    public override void Forget()
    {
        if (Progress.Moved is { } moved)
        {
            (Journal with { Progress = new() { Verb = Move.Verb, Moved = moved } })
                .Enter(Move.Starting);
        }
        else
        {
            Journal.Enter(Progress.Done);
        }
    }

    private static Journal Begin(Journal earlier, SetupOptions options, Output output)
    {
        var (server, membership, _) = earlier;
        var installation = Installation.Find(server, membership.Major);
        bool isRunning = server.Postmaster is not null;
        membership.Launch = membership.Launch.Refresh(server);
        new ServerControl(server, installation, membership.Launch).RequireRights();

        var cluster = new ClusterAccess(server, output);
        Sparing.Require(cluster, membership.Member.NodeId, output);
        using (var primary = cluster.OpenPrimary())
        {
            DataCopy.RequireRoom(server, primary);
            if (options.IsFromBackup)
            {
                _ = RepositoryCopy.Choose(primary, PlanKeys.In(server.Home), isMember: true);
            }
        }

        var old = DataCopy.FindOld(server, installation);
        var moved = earlier.Progress.IsDone ? null : earlier.Progress.Moved;
        if (moved is not null)
        {
            output.Step("Move", $"ends with this command, at {membership.Member.Server}");
        }

        output.Confirm(
            $"This stops the server, and sets the data in {server.Data} aside. Continue?",
            options.IsConfirmed);
        StandbyDrain.Run(server, output);

        // Roles may have changed while the question waited for its answer.
        Sparing.Require(cluster, membership.Member.NodeId, output);
        var journal = earlier with
        {
            Progress = new()
            {
                Verb = Verb,
                WasRunning = isRunning,
                Old = old,
                Moved = moved == membership.Member ? moved : null,
            },
        };
        journal.Save();
        return journal;
    }

    private void Start()
    {
        if (!Configuration.IsInstalled)
        {
            Control.Stop();
            Configuration.RemoveSettings();
            Configuration.Install(Configuration.Saved, Membership.Rules, Output);
            Output.Step(
                "Warning", "settings and rules are as at the setup: repeat your later changes");
        }

        // A rewind or a copy that the server had begun automatically concerned the old data, and is
        // dropped.
        if (Server.Postmaster is null)
        {
            Files.Delete($"{Server.RaftDirectory}/rejoin");
        }

        Control.Start();
        if (Progress.Moved is { } moved)
        {
            new Move(Journal, Options, Output).TellCluster(moved);
        }

        _database = new Admission(Cluster, Options.StallLimit, Output)
            .AwaitFollowing(Membership.Member.NodeId);
    }
}
