// pgraft restore: a new generation of the cluster begins on this host, from a backup.
//
// The backup is restored and recovered first, while the old data stays in use: a target that is not
// reached costs nothing, and the later steps are tried there (RestoreRehearsal.cs). Only then are
// the old members removed, and the new timeline is archived.
// The generation gets a new secret and a new replication password, so no old member can reach it.
// Threading: one thread. Failure: CommandException; see Runner.
using System.Net;
using System.Text;
using System.Text.Json.Nodes;
using PgRaft.Cli.Client;
using PgRaft.Cli.Data;
using PgRaft.Cli.Host;
using PgRaft.Cli.Jobs;
using PgRaft.Cli.Member;
using PgRaft.Cli.Steps;

namespace PgRaft.Cli.Commands;

internal sealed class Restore(Journal journal, SetupOptions options, Output output)
    : Operation(journal, options, output)
{
    public const string Verb = "restore";
    public const string Replaying = "Replaying";

    private JsonObject _end = [];

    public override IReadOnlyList<Step> Steps =>
    [
        new(Progress.Preparing, Fetch, Discard),
        new(Replaying, Replay, Step.Nothing),
        new("Removing", RemoveOthers, ForgetState) { Check = RequireNoRival },
        new("Stopping", StopOldMember),
        new("Archiving", Archive),
        new("SettingAside", SetAside),
        new(DataCopy.Placing, Place),
        new("Starting", Start),
        new("Founding", Found),
        new("Inviting", Invite),
    ];

    private RestoreProgress Plan => Progress.Restore!;

    private DataCopy Data => new(Journal, Installation, Output) { KeepsOwnFiles = Plan.WasMember };

    private Generation Generation => new(Server, Options.StallLimit, Output);

    private PgBackRest Tool => field ??= PgBackRest.Of(Server);

    private RestoredCopy Copy => new(CopyDirectory, Tool, Installation, Output)
    {
        Beside = Plan.WasMember || Progress.Old?.SystemId == Membership.SystemId ? Server : null,
        Places = Data.Places,
    };

    private string CopyDirectory => $"{Server.Data}/{DataNames.Unsaved}{Progress.Copy}";

    // This directory receives the old member's files. Its name is unique to this restore, so a
    // later restore does not find them in its way.
    private string OldFiles => $"{Server.Home}/{MemberFiles.Old}{Progress.Copy}";

    // The first steps save the cluster's state and settings here, and the last steps read them.
    private ClusterFiles Kept => new(OldFiles);

    /// <param name="options">What the user has chosen.</param>
    /// <param name="server">It may have no data directory yet.</param>
    /// <param name="output">Receives the progress and the result.</param>
    /// <param name="place">The repository, or null for the one that the member uses.</param>
    /// <param name="wish">The backup and the target.</param>
    public static ExitCode Run(
        SetupOptions options, LocalServer server, Output output, RepositoryPlace? place,
        RecoveryWish wish)
    {
        using var turn = OperationTable.Restoring.Begin(server, output, options);
        var journal = Journal.Read(server);

        // An interrupted restore is undone while that is possible, because the user may now be
        // trying another target. The old data is still in use until then.
        if (journal?.Progress is { Verb: Verb, IsDone: false }
            && new Runner(new Restore(journal, options, output)) is { CanUndo: true } begun)
        {
            wish = wish.AsConfirmed(journal.Progress.Restore!.Recovery);
            begun.Undo();
            output.Step("Restore", "the interrupted one is taken back");
            journal = Journal.Read(server);
        }

        // A move cannot finish without its cluster.
        if (journal?.Progress is { Verb: Move.Verb, Stage: not Move.Changing })
        {
            journal.Progress.Stage = Progress.Done;
        }

        using var noBackup = journal?.Progress.IsDone == true ? new BackupRun(server).Lock() : null;
        if (journal is null or { Progress.IsDone: true })
        {
            journal = new RestorePlan(options, server, output).Begin(journal, place, wish);
        }
        else
        {
            journal.RequireSame(Verb, options);
            wish.RequireSame(journal.Progress.Restore!.Recovery);
            new Restore(journal, options, output).RequireNoSuccessor();
            output.Step("Restore", $"continues with {journal.Progress.Restore!.Recovery.Text}");
        }

        new Runner(new Restore(journal, options, output)).Complete();
        return ExitCode.Done;
    }

    public override void Forget()
    {
        if (Plan.WasMember)
        {
            Journal.Enter(Progress.Done);
        }
        else
        {
            base.Forget();
        }
    }

    private void Fetch()
    {
        Discard();
        Data.NameCopy();
        Copy.Fetch(Plan.Recovery);
        if (!Plan.WasMember)
        {
            RequireAdmitted(Copy.ClusterFiles.ReadSettings());
        }
    }

    private void Discard()
    {
        if (Progress.Copy is not null)
        {
            Copy.Remove();
        }
    }

    // The login rules in the backup admit members only from certain networks, and this host may be
    // outside them.
    private void RequireAdmitted(Enrollment saved)
    {
        string[] networks =
        [
            .. saved.ReadRules().Select(rule => rule.Split(' '))
                .Where(words => words is ["hostssl", _, ReplicationLogin.Role, _, ..])
                .Select(words => words[3]),
        ];
        var own = IPAddress.Parse(Network.AddressTowards(Membership.Member.Server));
        if (Options.Networks is [] && networks.All(
            n => IPNetwork.TryParse(n, out var network) && !network.Contains(own)))
        {
            throw new CommandException(
                ExitCode.Usage,
                $"the cluster admits members only from {string.Join(", ", networks)}",
                "Name the networks of the new hosts with --allow.");
        }
    }

    private void Replay()
    {
        var copy = Copy;
        try
        {
            _end = copy.Replay(Plan.Recovery, keepsWal: true);
            new RestoreRehearsal(Journal, copy, Configuration).Run();
            Data.RehearseSetAside();
        }
        finally
        {
            copy.Control.Stop();
        }
    }

    // If there was a failover since the restore began, the copy's new timeline would have the same
    // number as the new primary's.
    private void RequireNoRival()
    {
        RestorePlan.RequireSilence(Plan.Lost);
        using var primary = Plan.WasPrimary ? BackupRun.OpenPrimary(Server) : null;
        if (primary?.IsTrue(
            "starts_with(pg_walfile_name(pg_current_wal_lsn()), $1)",
            $"{Plan.Recovery.Timeline:X8}") == false)
        {
            throw new CommandException(ExitCode.Refused, "the primary has changed meanwhile");
        }
    }

    // Since the interruption the old members may have returned, or another host may have restored.
    private void RequireNoSuccessor()
    {
        var own = Membership.Member;
        var cluster = new ClusterAccess(Server, Output);
        if (Progress.Stage != "Inviting")
        {
            RestorePlan.RequireSilence(Plan.Lost.Where(lost => lost.Host != own.Address));
            Rivals.Ask(
                (Progress.OldServers ?? []).Where(s => s.Key != own.NodeId).Select(s => s.Value),
                cluster, [ReplicationLogin.Parse(Files.Read($"{OldFiles}/{Secrets.Password}"))])
                .RequireNone(Output, "pgraft join HOST --token TOKEN --replace");
        }
    }

    private void RemoveOthers()
    {
        Files.CreateDirectory(OldFiles);
        if (!Plan.WasPrimary)
        {
            Files.CreateDirectory(Kept.Directory);
            Copy.ClusterFiles.CopyTo(Kept);
            return;
        }

        // The state is saved twice: the first time shows that it can be, while all members remain.
        using var primary = BackupRun.OpenPrimary(Server);
        Kept.Write(primary);
        Generation.RemoveOthers(primary);
        Kept.Write(primary);
        RequireNoRival();
    }

    private void ForgetState()
    {
        Files.Delete(OldFiles);
        if (Plan.WasPrimary)
        {
            Output.Step("Warning", "removed members stay removed until they join again");
        }
    }

    private void StopOldMember()
    {
        Control.Stop();
        Generation.SetMemberAside(OldFiles);
    }

    private void Archive()
    {
        new Secrets(Server).Create(Membership.Member);
        Copy.Archive(session =>
        {
            ClusterRoles.TakeOver(session, new ClusterAccess(Server, Output).Login!);
        });
    }

    private void SetAside()
    {
        Copy.PutConfigurationBack();
        Files.Delete(Copy.ClusterFiles.Directory);
        Data.SetAside();
    }

    private void Place()
    {
        if (Files.Exists(CopyDirectory))
        {
            Data.Take(CopyDirectory);
        }

        Data.Place();
    }

    private void Start()
    {
        if (!Plan.WasMember)
        {
            // A boot may have started the data without pgraft's settings.
            Control.Stop();
            Membership.Launch = Membership.Launch with { Options = [] };
            var saved = Kept.ReadSettings();
            string rules = Encoding.Latin1.GetString(saved.Hba);
            new JoinPlan(Options, Server, Output).Configure(
                Membership,
                Options.Networks is [] ? saved : saved with
                {
                    Hba = Encoding.Latin1.GetBytes(ConfigText.WithBlock(rules, Membership.Rules)),
                },
                Configuration);
        }
        else if (!Configuration.IsInstalled)
        {
            Control.Stop();
            Configuration.RemoveSettings();
            Configuration.Install(Configuration.Saved, Membership.Rules, Output);
            Output.Step("Warning", "pgraft.conf is as at the setup: repeat your later changes");
        }

        new RestoredPlan(Server, Tool).Prepare();
        Control.Start();
    }

    // The restored data does not continue the WAL that the cluster's state has recorded, so the
    // leader has to be told to accept it.
    private void Found()
    {
        Control.Start();
        Generation.Found(Kept.State);
        new RestoredPlan(Server, Tool).Resume(Plan.Place, Options.StallLimit, Output);
        Wait.For(Output, Options.StallLimit, () =>
        {
            // The deletion of a record that does not exist only adds the event to the history.
            using var session = Session.OpenLocal(Server, Session.Patient);
            Records.Of(session)?.Delete(Verb, null, $"restored from {Plan.Recovery.Text}");
            return null;
        });
    }

    private void Invite()
    {
        StopUnit.Of(Server)?.Add(Output);
        new HostNeeds(Server).Warn(Output);
        _end["old_data"] = Data.DisposeOfOld();
        Output.Step(
            "Cluster",
            $"{Membership.Cluster} runs with this server alone, and has "
                + RestoredCopy.TextOf(_end));
        new Tokens(new ClusterAccess(Server, Output), Output).PrintForOldHosts(_end);
    }
}
