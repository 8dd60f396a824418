// Gathers the facts for a member, a read replica or a witness, and carries the decision out with
// the verbs that an administrator would use.
// Threading and failure: see Steward.
using System.Security.Cryptography;
using PgRaft.Cli.Client;
using PgRaft.Cli.Commands;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Services;

internal sealed class MemberSteward(Supervisor supervisor, Volume volume, Wishes wishes)
    : Steward(supervisor, volume, wishes)
{
    // A member that has not started yet looks for the cluster only briefly, because the others may
    // be waiting for its vote.
    private static readonly TimeSpan LimitBeforeStart = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan SurveyLimit = TimeSpan.FromSeconds(8);

    private readonly ServerState _state = new(volume.Server, supervisor.Service, supervisor.Probes);
    private readonly MajorChange _major = new(supervisor, volume.Server);

    private Statement[] _statements = [];
    private bool _wasRemoved;
    private RestoreWish? _restore;

    private Probes Probes => Supervisor.Probes;

    // The timeout is short, because the next turn may find a better contact.
    private string[] OwnOptions =>
    [
        "-D", Server.Data, "--address", Variables.Address, "--timeout", "30s",
        .. Option("--zone", Variables["ZONE"]), .. Option("--raft-port", Variables["PORT"]),
    ];

    public override void Run()
    {
        Supervisor.InBackground(_state.Watch);
        if (!Server.HasNoServer)
        {
            Probes.IsUpgrading = () => MajorChange.IsUnderWay(Server);
            Supervisor.InBackground(new Upkeep(Supervisor, Server, _state, () => Wishes).Run);
        }

        base.Run();
    }

    protected override void Turn()
    {
        if (!Service.IsRunning && Volume.IsLocked)
        {
            Say(isEmpty: false);
            return;
        }

        Volume.DiscardHalfCreated();
        var (contents, own) =
            _major.FindDue() is null ? Volume.Read() : (Contents.Unfinished, null);
        string? stray = contents == Contents.Empty ? Volume.FindStray() : null;
        Say(contents == Contents.Empty && stray is null);
        TellOfRestore(contents);
        if (contents == Contents.Member && Service.Status is { } status && !Volume.IsLocked)
        {
            Supervisor.End(status);
            return;
        }

        var (facts, survey) = Gather(
            new(Variables.Address, Wishes.Roster, contents) { Own = own, Stray = stray });
        var decision = Decision.Of(facts);
        Tell(decision.Deed == Deed.Wait ? "Waiting" : "Member", decision.Reason);
        if (IsStopping || (decision.Deed != Deed.Serve && Volume.IsLocked))
        {
            return;
        }

        // A removal is remembered across turns. Otherwise a removed member would serve its old data
        // again whenever the cluster does not answer in time.
        _wasRemoved = contents == Contents.Member
            && (facts.Cluster?.Seats is null ? _wasRemoved : decision.Deed == Deed.Wait);
        Act(decision, survey);
    }

    private static string[] Option(string name, string? value) =>
        value is null ? [] : [name, value];

    private void Say(bool isEmpty) => Probes.Statement = new(
        Variables.Address,
        isEmpty ? Probes.Statement?.EmptySpell ?? RandomNumberGenerator.GetHexString(16) : null,
        Wishes.Roster.Digest);

    private void TellOfRestore(Contents contents)
    {
        if (contents == Contents.Member && Wishes.Restore is { } wish && wish != _restore)
        {
            Supervisor.Output.Step(
                "Ignored",
                "\"restore\" counts only when a cluster begins, and this one exists. To go back in "
                    + "time, run \"pgraft restore --to TIME\" in the primary's container");
        }

        _restore = Wishes.Restore;
    }

    private (Facts, Survey?) Gather(Facts facts)
    {
        bool isMember = facts.Contents == Contents.Member;
        if (isMember && _state.Seats is { } seats)
        {
            facts = facts with { IsPrimary = true, Cluster = new(facts.Host, seats) };
            return (facts with { Latest = Probes.Ask(facts.Surplus.Select(s => s.Host!)) }, null);
        }

        // While writes pause for an upgrade, logins would only take processor time from it.
        if (Service.IsRunning && Probes.WhyNotReady is not null && (isMember
            ? Probes.Ask(Wishes.Roster.Members.Select(m => m.Host)).Any(said => said.IsUpgrading)
            : MajorChange.IsUnderWay(Server) && Volume.IsLocked))
        {
            return (facts, null);
        }

        var survey = (isMember && Probes.WhyNotReady is null) || ReadToken(facts) is not { } token
            ? null
            : Survey.Take(
                Server, Contacts, token,
                isMember && !Service.IsRunning && !_wasRemoved ? LimitBeforeStart : SurveyLimit,
                NoteAnswer);
        if (isMember && survey is { Sight.Seats: not null })
        {
            facts = facts with { Latest = Probes.Ask([survey.Contact.Host]) };
            return (facts with { Cluster = survey.Sight }, survey);
        }

        var earlier = _statements;
        _statements = facts.Contents is Contents.Empty or Contents.Unclaimed && survey is null
            && facts.Roster.Members[0].Host == facts.Host
                ? Probes.Ask(facts.Roster.Holders)
                : [];
        return (
            facts with { Cluster = survey?.Sight, Earlier = earlier, Latest = _statements },
            survey);
    }

    // A token that cannot be read is no error once the volume has a member or an unfinished
    // operation, because neither needs one.
    private JoinToken? ReadToken(Facts facts)
    {
        try
        {
            return Variables.ReadToken();
        }
        catch (Exception e) when (e is CommandException or IOException
            or UnauthorizedAccessException && facts.Contents >= Contents.Unfinished)
        {
            return null;
        }
    }

    private void Act(Decision decision, Survey? survey)
    {
        switch (decision.Deed)
        {
            case Deed.Serve when !_wasRemoved && !Service.IsRunning && Service.Status is null:
                Service.Start();
                break;
            case Deed.Wait:
                Service.Stop();
                break;
            case Deed.Begin:
                Say(isEmpty: false);
                Begin();
                break;
            case Deed.Join or Deed.JoinAgain:
                Say(isEmpty: false);
                Service.Stop();
                Join(survey!.Contact, replaces: decision.Deed == Deed.JoinAgain);
                break;
            case Deed.Follow:
                _major.Follow(survey!.Contact);
                break;
            case Deed.Continue when _major.FindDue() is { } upgrade:
                _major.Continue(upgrade, survey);
                break;

            // A person's command may have finished since the turn began.
            case Deed.Continue when Volume.Read().Contents == Contents.Unfinished:
                Continue(Journal.Read(Server)!, survey);
                break;
            case Deed.Remove:
                Remove(decision.NodeId, survey);
                break;
        }
    }

    private void Begin()
    {
        if (Variables.Kind != Kind.Member)
        {
            throw new CommandException(
                ExitCode.Usage, "the first of the members must have a database and a vote",
                "Name witnesses and read replicas among the other hosts.");
        }

        if (!Variables.HasSecret && Variables.ReadToken() is not null)
        {
            throw new CommandException(
                ExitCode.Refused, "there is a token, so a cluster has existed, and none begins",
                "If its data is lost, take the token away, or set PGRAFT_SECRET.");
        }

        var beginning = new Beginning(Wishes.Restore, Wishes.Backups);
        if (Server.Major is null)
        {
            beginning.RequireNoOtherBackups();
        }

        if (Wishes.Restore is { } restore)
        {
            string? mode = beginning.RestoreOption;
            string? name = mode == Beginning.Separate ? Variables["CLUSTER_ID"] : null;
            Invite(Supervisor.RunVerb(
                null,
                [
                    Restore.Verb, .. OwnOptions, "--repo", restore.Repo,
                    .. Option("--repo-options", restore.OptionsFile), .. Option("--to", restore.To),
                    .. mode is null ? [] : (string[])[mode],
                    .. Option("--name", name),
                ]));
            return;
        }

        SetupLock.RequireFit(Server);
        Volume.Create(Supervisor.CreateDatabase);

        // The server is started first, because "pgraft init" reads the options of the running
        // server.
        RunSocket.AskToStart(Server);
        InitCluster();
    }

    private void InitCluster() => Invite(Supervisor.RunVerb(
        null, [Init.Verb, .. OwnOptions, .. Option("--name", Variables["CLUSTER_ID"])]));

    // Without a secret, the others find a token on a volume that all share.
    private void Invite(string invitation)
    {
        if (!Variables.HasSecret && Variables["TOKEN_FILE"] is { } file)
        {
            Files.WritePrivate(file, invitation);
        }
    }

    private void Join(Endpoint contact, bool replaces)
    {
        if (Variables.Kind == Kind.Witness && replaces)
        {
            Volume.ClearService();
        }

        string[] kind = Variables.Kind switch
        {
            Kind.Witness => ["--witness"],
            Kind.Replica => ["--replica"],
            _ => [],
        };
        string result = Supervisor.RunVerb(
            Variables.ReadToken(),
            [
                Commands.Join.Verb, $"{contact}", .. OwnOptions, .. kind,
                .. replaces ? (string[])["--replace"] : [],
            ]);
        Supervisor.Output.Step("Member", result.Trim());
    }

    private void Continue(Journal journal, Survey? survey)
    {
        var progress = journal.Progress;
        switch (progress.IsDone ? Reinit.Verb : progress.Verb)
        {
            case Init.Verb:
                InitCluster();
                break;
            case Commands.Join.Verb:
                // The zone and the address are not given again, because the container may have
                // moved to another zone since the join began.
                Supervisor.RunVerb(
                    null,
                    [
                        Commands.Join.Verb, $"{survey?.Contact ?? progress.Contact}",
                        "--timeout=30s",
                        .. journal.Membership.Member.IsReplica ? (string[])["--replica"] : [],
                    ]);
                break;
            case Restore.Verb when !Unfinished.On(Server).First().CanUndo:
                Invite(Supervisor.RunVerb(null, Restore.Verb));
                break;
            case Restore.Verb:
                Supervisor.RunVerb(null, "undo");
                break;
            case var verb when verb is Reinit.Verb or Promotion.Verb or Move.Verb:
                Supervisor.RunVerb(null, verb);
                break;
            default:
                throw new CommandException(
                    ExitCode.Unfinished, $"\"{progress.Command}\" has not finished",
                    "Run it again in this container.");
        }
    }

    // The leader refuses the removal unless a majority of the others is up to date.
    private void Remove(int nodeId, Survey? survey)
    {
        using var session = survey is null
            ? Session.OpenLocal(Server, Session.Patient)
            : survey.Login!.Open(survey.Contact, Session.Patient);
        session.Value($"{session.Schema}.pgraft_remove_node($1::integer)", nodeId);
        Supervisor.Output.Step("Removed", $"node {nodeId}");
    }
}
