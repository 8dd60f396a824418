// pgraft move: a member gets another address, with a certificate for it. It keeps its data and its
// vote. An unfinished move can be given another address, so the old one is its way back.
// Threading: one thread. Failure: CommandException; see Runner.
using PgRaft.Cli.Client;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;
using PgRaft.Cli.Steps;

namespace PgRaft.Cli.Commands;

internal sealed class Move(Journal journal, SetupOptions options, Output output)
    : Operation(journal, options, output)
{
    public const string Verb = "move";

    /// <summary>In this step the member's files may name both addresses.</summary>
    public const string Changing = "Changing";
    public const string Starting = "Starting";

    public override IReadOnlyList<Step> Steps =>
    [
        new(Progress.Preparing, Stop, () => Control.Start()),
        new(Changing, Change),
        new(Starting, Start)
        {
            Advice = () => "Run the same command again. If the others have no majority without "
                + "this member, give it its old address with --address.",
        },
    ];

    private ClusterAccess Cluster => new(Server, Output);

    public static ExitCode Run(SetupOptions options, LocalServer server, Output output)
    {
        using var turn = OperationTable.Moving.Begin(server, output, options);
        var move = new Move(Journal.Require(server, "troubleshooting.md"), options, output);
        var begun = move.Progress.IsDone ? null : move.Progress.Moved;
        var moved = Plan(
            options with { Address = options.Address ?? begun?.Address }, server,
            begun ?? move.Membership.Member);
        move = moved == begun ? move : new(move.Begin(moved), options, output);
        new Runner(move).Complete();
        output.Result(
            new Admission(move.Cluster, options.StallLimit, output).AwaitFollowing(moved.NodeId),
            $"Node {moved.NodeId} is at {moved.Server}. Change that in connection strings.");
        return ExitCode.Done;
    }

    public override void Forget() => Journal.Enter(Progress.Done);

    private static LocalMember Plan(SetupOptions options, LocalServer server, LocalMember before)
    {
        var moved = before with
        {
            Address = options.Address ?? throw new CommandException(
                ExitCode.Usage, "move needs the new address", "Give it with --address."),
            CertificateFile = options.CertificateFile ?? before.CertificateFile,
            KeyFile = options.KeyFile ?? before.KeyFile,
        };
        Network.RequireOwn(moved.Address);
        if ((moved.CertificateFile ?? moved.KeyFile) is not null)
        {
            Secrets.Check(
                moved, Files.Read(moved.AuthorityFile ?? $"{server.Home}/{Secrets.Authority}"));
        }

        return moved;
    }

    private Journal Begin(LocalMember moved)
    {
        Membership.Launch = Membership.Launch.Refresh(Server);
        Control.RequireRights();
        Output.Confirm("This restarts the server. Continue?", Options.IsConfirmed);
        RequireSpared();
        bool hasChanged = Progress is { IsDone: false, Stage: not Progress.Preparing };
        if (hasChanged)
        {
            // The files must name one address before they get the next.
            Change();
        }

        var next = Journal with { Progress = new() { Verb = Verb, Moved = moved } };
        next.Enter(hasChanged ? Changing : Progress.Preparing);
        return next;
    }

    // The cluster may have lost its majority before it has heard of the new address. The way back
    // to the old one then ends the outage, and must not wait for a leader.
    private void RequireSpared()
    {
        bool lacksMajority = Progress is { IsDone: false, Stage: not Progress.Preparing }
            && Cluster.Diagnose(any => any.ReadHealth().Quorum == false, precedesChange: true);
        if (!lacksMajority)
        {
            Sparing.Require(Cluster, Membership.Member.NodeId, Output);
        }
    }

    // A server that runs after an interruption may have become the primary.
    private void Stop()
    {
        if (Server is { Postmaster: not null, IsStopping: false })
        {
            StandbyDrain.Run(Server, Output);
            RequireSpared();
        }

        Control.Stop();
    }

    private void Change()
    {
        Stop();
        var moved = Progress.Moved!;
        if (moved.CertificateFile is null)
        {
            new Secrets(Server).Reissue(moved.Address);
        }

        Configure(Membership.Member, moved);
        Membership.Member = moved;
    }

    private void Start()
    {
        Control.Start();
        Output.Step("Server", $"node {Membership.Member.NodeId} at {Membership.Member.Server}");
        TellCluster(Membership.Member);
    }

    private void Configure(LocalMember before, LocalMember moved)
    {
        string listen = string.Join(',', Configuration.Current("listen_addresses").Split(',')
            .Select(address => address.Trim()).Where(address => address != before.Address));
        var (old, wanted) = (
            before.Settings(Server, "", hasTls: false), moved.Settings(Server, "", hasTls: false));
        wanted["listen_addresses"] = moved.AddTo(listen);
        foreach (string file in
            (string[])[Configuration.OwnFile, $"{Server.Home}/{Configuration.FileName}"])
        {
            var present = ConfigText.Parse(Files.Read(file), file);
            foreach (var (name, value) in wanted.Where(s => s.Value != old.GetValueOrDefault(s.Key)
                && (s.Key == "listen_addresses" || present.ContainsKey(s.Key))))
            {
                string line = Files.AsBytes(ConfigText.Line(name, value));
                Files.Edit(file, text => ConfigText.WithSetting(text, name, line));
            }
        }
    }

    /// <summary>Any server may pass the call on, and there need be no primary: while the moved
    /// member leads, no report reaches it, so it cannot appoint one. A read replica needs no call,
    /// because it has no vote, and sends its address with each report.</summary>
    public void TellCluster(LocalMember moved) => Wait.For(Output, Options.StallLimit, () =>
    {
        // This refuses on a host that was left behind.
        Cluster.Open().Dispose();
        var others = Cluster.SavedServers().Where(s => s.Key != moved.NodeId).Select(s => s.Value);
        Endpoint[] servers = moved.IsReplica ? [] : [.. others, moved.Server];
        string?[] problems = [.. servers.Select(s => Tell(s, moved)).TakeWhile(p => p is not null)];
        return servers is [] || problems.Length < servers.Length
            ? null
            : string.Join("; ", problems.Distinct());
    });

    private string? Tell(Endpoint server, LocalMember moved)
    {
        try
        {
            using var session = Cluster.Login!.Open(server, Session.Brief);
            session.Seconds = Session.Patient;
            if (Admission.NodeAt(session, moved) != moved.NodeId)
            {
                session.Value(
                    $"{session.Schema}.pgraft_update_node($1::integer, $2, $3::integer)",
                    moved.NodeId, moved.Address, moved.RaftPort);
            }

            // A member without a leader may know only an earlier address.
            return session.ReadHealth().Quorum == true ? null : "the cluster has no majority";
        }
        catch (CommandException e) when (e.Code != ExitCode.Usage)
        {
            // This server's worker may not listen yet, so the call is tried again.
            return e.Message;
        }
    }
}
