// pgraft join --witness. The replication password is used to add the witness, and is not kept. The
// vote comes last.
// Threading: one thread. Failure: CommandException; the same command continues.
using System.Globalization;
using PgRaft.Cli.Client;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;
using PgRaft.Cli.Steps;

namespace PgRaft.Cli.Commands;

internal sealed class WitnessJoin(SetupOptions options, LocalServer witness, Output output)
{
    private static readonly string[] OfServers =
        ["pgraft.data_dir", "pgraft.manage_replication", "pgraft.replication_conninfo"];

    private readonly WitnessSettings _settings = new(witness);

    public ExitCode Run(Endpoint contact, JoinToken token)
    {
        var enrollment = TokenLogin.Fetch(contact, token);
        RequireOwnDirectory(enrollment);
        using var turn = OperationTable.WitnessJoining.Begin(witness, output, options);
        var cluster = new ClusterAccess(witness, output)
        {
            Contacts = [contact],
            Login = ReplicationLogin.Parse(enrollment.Passfile),
        };
        turn.Reserve(cluster);
        using var primary = Wait.Get(output, options.StallLimit, cluster.OpenPrimary);
        var member = Files.Exists(_settings.OwnFile)
            ? Resume()
            : Begin(contact, enrollment, primary);
        string log = OwnService.Witness.IsRunning(witness)
            ? "its log"
            : OwnService.Witness.Start(witness, member.RaftPort, output);
        output.Step("Witness", $"node {member.NodeId} at {member.Address}:{member.RaftPort}");
        var admission = new Admission(cluster, options.StallLimit, output);
        try
        {
            admission.Add(member, primary);
        }
        catch (CommandException e)
        {
            throw e.With(ExitCode.Unfinished, $"See {log}, and run the same command again.");
        }

        var result = admission.AwaitFollowing(member.NodeId);
        output.Result(result, $"Node {member.NodeId} has joined. {Admission.Outlook(result)}");
        return ExitCode.Done;
    }

    // A join that has begun is recognized by the secret, which it writes first. A server's
    // directory has the secret too, but also a password file.
    private void RequireOwnDirectory(Enrollment enrollment)
    {
        bool isBegun = Files.Read($"{witness.Home}/{Secrets.Secret}") == enrollment.Secret
            && !Files.Exists(witness.PasswordFile);
        if (!isBegun && Files.List(witness.Home).Any(
                path => Path.GetFileName(path)
                    is not ("lock" or "secret.pgraft-new" or RunSocket.Name)))
        {
            throw new CommandException(
                ExitCode.Refused,
                $"\"{witness.Home}\" is not empty, and no witness of this cluster",
                "Name another directory with -D.");
        }
    }

    private LocalMember Resume()
    {
        var settings = _settings.ReadOwn();
        int Number(string name) => int.Parse(settings[name], CultureInfo.InvariantCulture);

        var member = new LocalMember(
            Number("pgraft.node_id"), settings["pgraft.address"], 0, Number("pgraft.port"),
            settings.GetValueOrDefault("pgraft.zone"), null, null, null);
        var asked = member with
        {
            Address = options.Address ?? member.Address,
            RaftPort = options.RaftPort ?? member.RaftPort,
            Zone = options.Zone ?? member.Zone,
        };
        return asked == member ? member : throw new CommandException(
            ExitCode.Refused, "this witness was set up with another address, port or zone",
            $"Its settings are in {_settings.OwnFile}.");
    }

    private LocalMember Begin(Endpoint contact, Enrollment enrollment, Session primary)
    {
        SetupLock.RequireFit(witness);
        var member = LocalMember.Plan(
        options, options.Address ?? Network.AddressTowards(contact), 0);
        Secrets.Check(member, enrollment);
        JoinPlan.RequireNewPlace(primary, member);
        member = member with { NodeId = Admission.ReserveNodeId(primary, member) };
        Files.Delete($"{witness.Home}/{Secrets.Certificate}");
        new Secrets(witness).Take(enrollment, member);
        string[] shared =
            enrollment.Settings.GetValueOrDefault("pgraft.shared_settings", "").Split(", ");
        var isShared = enrollment.Settings.Where(s => WitnessSettings.Matters(s.Key))
            .ToLookup(s => shared.Contains(s.Key));
        _settings.KeepOfCluster(isShared[true].Select(s => (s.Key, s.Value)));
        var settings = member.Settings(witness, enrollment.Cluster, hasTls: true)
            .Where(s => !OfServers.Contains(s.Key)).Concat(isShared[false]);
        Files.Write(
            _settings.OwnFile,
            string.Concat(settings.Select(s => ConfigText.Line(s.Key, s.Value))));
        return member;
    }
}
