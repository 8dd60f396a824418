// pgraft move: a member gets another address, with a certificate for it. It keeps its data and its
// vote. The journal gets the address last, so the same command continues after an interruption.
// Threading: one thread. Failure: CommandException.
using PgRaft.Cli.Client;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;
using PgRaft.Cli.Steps;

namespace PgRaft.Cli.Commands;

internal sealed class Move(SetupOptions options, LocalServer server, Output output)
{
    private readonly ClusterAccess _cluster = new(server, output);

    public ExitCode Run()
    {
        using var exclusive = new SetupLock(server);
        var journal = Journal.Require(server, "troubleshooting.md");
        journal.RequireSame(
            "move", options with { Address = null, CertificateFile = null, KeyFile = null });
        var membership = journal.Membership;
        var (before, moved) = (membership.Member, Plan(membership.Member));
        var installation = Installation.Find(server, membership.Major);
        var launch = server.Postmaster is null ? membership.Launch : Launch.Of(server);
        var control = new ServerControl(server, installation, launch);
        control.RequireRights();
        output.Confirm("This restarts the server. Continue?", options.IsConfirmed);
        Sparing.Require(_cluster, before.NodeId, output);

        control.Stop();
        if (moved.CertificateFile is null)
        {
            new Secrets(server).Reissue(moved.Address);
        }

        Configure(new(server, installation, launch), before, moved);
        control.Start();
        output.Step("Server", $"node {moved.NodeId} at {moved.Server}");
        TellCluster(moved);
        membership.Member = moved;
        journal.Save();
        var result =
            new Admission(_cluster, options.StallLimit, output).AwaitFollowing(moved.NodeId);
        output.Result(
            result,
            $"Node {moved.NodeId} is at {moved.Server}. Change that in connection strings.");
        return ExitCode.Done;
    }

    private LocalMember Plan(LocalMember before)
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

    private void Configure(Configuration configuration, LocalMember before, LocalMember moved)
    {
        string listen = string.Join(',', configuration.Current("listen_addresses").Split(',')
            .Select(address => address.Trim()).Where(address => address != before.Address));
        var (old, wanted) = (
            before.Settings(server, "", hasTls: false), moved.Settings(server, "", hasTls: false));
        wanted["listen_addresses"] = moved.AddTo(listen);
        foreach (string file in
            (string[])[configuration.OwnFile, $"{server.Home}/{Configuration.FileName}"])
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

    // A read replica needs no call: it has no vote, and sends its address with each report.
    private void TellCluster(LocalMember moved) => Wait.For(output, options.StallLimit, () =>
    {
        using var primary = _cluster.OpenPrimary();
        try
        {
            if (!moved.IsReplica && Admission.NodeAt(primary, moved) != moved.NodeId)
            {
                primary.Value(
                    $"{primary.Schema}.pgraft_update_node($1::integer, $2, $3::integer)",
                    moved.NodeId, moved.Address, moved.RaftPort);
            }

            return null;
        }
        catch (CommandException e) when (e.Code is ExitCode.Refused or ExitCode.Failed)
        {
            // This server's worker may not listen yet, so the call is tried again.
            return e.Message;
        }
    });
}
