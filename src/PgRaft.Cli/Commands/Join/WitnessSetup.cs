// A witness's part of "join --witness" and "remove --here". The vote comes last. The replication
// password is used to add the witness, and is not kept, so a server has to take it out again.
// Threading: one thread. Failure: CommandException; the same command continues.
using System.Globalization;
using PgRaft.Cli.Client;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;
using PgRaft.Cli.Steps;

namespace PgRaft.Cli.Commands;

internal sealed class WitnessSetup(SetupOptions options, LocalServer witness, Output output)
{
    private static readonly string[] OfServers =
        ["pgraft.data_dir", "pgraft.manage_replication", "pgraft.replication_conninfo"];

    private readonly WitnessSettings _settings = new(witness);
    private readonly ServiceSteps _steps = new(OwnService.Witness, options, witness, output);

    public ExitCode Join(Endpoint contact, JoinToken token)
    {
        var enrollment = TokenLogin.Fetch(contact, token);

        // A join that has begun is recognized by the secret, which it writes first. A server's
        // directory has the secret too, but also a password file.
        if (Files.Read($"{witness.Home}/{Secrets.Secret}") != enrollment.Secret
            || Files.Exists(witness.PasswordFile))
        {
            _steps.RequireEmpty("witness of this cluster", "secret.pgraft-new", RunSocket.Name);
        }

        using var turn = OperationTable.WitnessJoining.Begin(witness, output, options);
        var cluster = new ClusterAccess(witness, output)
        {
            Contacts = [contact],
            Login = ReplicationLogin.Parse(enrollment.Passfile),
        };
        turn.Reserve(cluster);
        using var primary = Wait.Get(output, options.StallLimit, cluster.OpenPrimary);
        bool isNew = !Files.Exists(_settings.OwnFile);
        var member = isNew ? Plan(contact, enrollment, primary) : Resume();
        var admission = new Admission(cluster, options.StallLimit, output);
        _steps.Join(member.RaftPort, isNew ? () => Write(member, enrollment) : Step.Nothing, () =>
        {
            output.Step("Witness", $"node {member.NodeId} at {member.Address}:{member.RaftPort}");
            admission.Add(member, primary);
        });
        var result = admission.AwaitFollowing(member.NodeId);
        output.Result(result, $"Node {member.NodeId} has joined. {Admission.Outlook(result)}");
        return ExitCode.Done;
    }

    public ExitCode Remove()
    {
        var settings = _settings.ReadOwn();
        string id = settings.GetValueOrDefault("pgraft.node_id", "1");
        string advice = $"Run \"pgraft remove {id}\" on a server's host";
        using var turn = OperationTable.ServiceLeaving.Begin(witness, output, options);
        bool isRunning = OwnService.Witness.IsRunning(witness);
        bool? isMember = null;
        Wait.WhileRefused(output, () => isMember is null, () =>
        {
            if (isRunning && (isMember = CoreSocket.IsMember(witness.RaftDirectory)) is not false)
            {
                throw new CommandException(
                    ExitCode.Refused,
                    $"this witness is node {id}, and has not heard of its removal",
                    $"{advice} first. If the cluster is gone, stop the witness first.");
            }
        });

        if (!isRunning)
        {
            output.Step("Warning", $"the witness is down, and may still be a member. {advice}.");
        }

        output.Confirm($"Delete the witness in {witness.Home}?", options.IsConfirmed);
        return _steps.Remove(
            int.TryParse(id, out int number) ? number : null,
            settings.GetValueOrDefault("pgraft.port"), () => SetupLock.Clear(witness),
            "cluster.conf");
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

    private LocalMember Plan(Endpoint contact, Enrollment enrollment, Session primary)
    {
        SetupLock.RequireFit(witness);
        var member = LocalMember.Plan(
            options, options.Address ?? Network.AddressTowards(contact), 0);
        Secrets.Check(member, enrollment);
        JoinPlan.RequireNewPlace(primary, member);
        return member with { NodeId = Admission.ReserveNodeId(primary, member) };
    }

    private void Write(LocalMember member, Enrollment enrollment)
    {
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
    }
}
