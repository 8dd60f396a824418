// pgraft upgrade HOST: this host joins the cluster's new generation, in whichever version that has.
//
// The old server is retired with its data, which is the way back unless this host links its files.
// The rest is an ordinary join, with the address, ports, zone and certificate that the member had.
// Threading: one thread. Failure: CommandException; see Runner.
using System.Globalization;
using PgRaft.Cli.Client;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;
using PgRaft.Cli.Steps;

namespace PgRaft.Cli.Commands;

internal sealed partial class Follower(Journal journal, SetupOptions options, Output output)
    : UpgradeOperation(journal, options, output)
{
    public override IReadOnlyList<Step> Steps =>
    [
        new(Progress.Preparing, Prepare), new("Retiring", Retire), new("Linking", KeepPlaceOfWal),
        new("Building", BuildLinks), new("Offering", OfferLinks),
    ];

    public static ExitCode Run(
        SetupOptions options, LocalServer server, Output output, Endpoint contact, JoinToken token,
        bool mayLink = true)
    {
        var cluster = FetchUnlessJoining(server, contact, token);
        var journal = LeaveOld(options, server, output, contact, cluster, mayLink);
        var plan = journal?.Progress.Upgrade;
        var member = (journal ?? Journal.Read(server)!).Membership.Member;
        bool isBack = plan?.Task == UpgradeTask.FollowBack;
        var target = plan is null ? server : TargetOf(plan);
        Installation.Recorded = plan?.Old.Programs;
        Join.Run(
            options.Replacing(member) with
            {
                // The user has already confirmed the upgrade's plan. But that plan does not cover
                // replacing a member that has joined there since, so the join then asks again.
                IsConfirmed = options.IsConfirmed
                    || (plan is not null && Journal.Read(target) is null),
            },
            target, output, contact, () => token);
        if (isBack)
        {
            new WayBack(journal!, options, output).Forget();
        }
        else if (plan is null)
        {
            Files.Delete(Sides.DirectoryOf(server));
        }
        else if (plan is { Task: UpgradeTask.Follow, Transfer: Transfer.Link })
        {
            Difference.ReleaseWal(new(target, output), output, member.NodeId);
        }

        return ExitCode.Done;
    }

    /// <summary>A witness has nothing to keep, so it is removed from its host and joins again.
    /// </summary>
    public static ExitCode RunWitness(
        SetupOptions options, LocalServer witness, Output output, Endpoint contact, JoinToken token)
    {
        var cluster = TokenLogin.Fetch(contact, token);
        var own = new WitnessSettings(witness).ReadOwn();
        RequireSameName(cluster, own["pgraft.cluster_id"]);
        string? Users(string name) => own.GetValueOrDefault(name) is { } file
            && Path.GetDirectoryName(file) != witness.Home ? file : null;

        options = options with
        {
            Address = own["pgraft.address"],
            RaftPort = int.Parse(own["pgraft.port"], CultureInfo.InvariantCulture),
            Zone = own.GetValueOrDefault("pgraft.zone") is [_, ..] zone ? zone : null,
            CertificateFile = Users("pgraft.tls_cert_file"),
            KeyFile = Users("pgraft.tls_key_file"),
        };
        if (Files.Read($"{witness.Home}/{Secrets.Secret}") != cluster.Secret)
        {
            new WitnessSetup(options, witness, output.WithoutResults()).Remove();
        }

        return new WitnessSetup(options, witness, output).Join(contact, token);
    }

    // Does all that precedes the join, and returns the upgrade's journal if this host has one.
    private static Journal? LeaveOld(
        SetupOptions options, LocalServer server, Output output, Endpoint contact,
        Enrollment? cluster, bool mayLink)
    {
        using var turn = OperationTable.UpgradeOfHost.Begin(server, output);
        if (cluster is null)
        {
            return Read(server);
        }

        var upgraded = new ClusterAccess(server, output)
        {
            Contacts = [contact],
            Login = ReplicationLogin.Parse(cluster.Passfile),
        };
        if (!mayLink && Read(server)?.Progress.Upgrade
            is { Task: UpgradeTask.Follow, Transfer: Transfer.Link })
        {
            output.Step("Warning", "this host has linked its files already, and is no way back");
        }

        var journal = Choose(options, server, output, cluster, mayLink ? upgraded : null);
        if (journal?.Progress is { IsDone: false, Upgrade: { Task: UpgradeTask.Follow } plan })
        {
            new Runner(
                new Follower(journal, options, output) { _upgraded = mayLink ? upgraded : null })
                .Complete();

            // A copy can take hours, and needs no WAL from before its start.
            if (plan.Transfer is null)
            {
                Difference.ReleaseWal(upgraded, output, journal.Membership.Member.NodeId);
            }
        }
        else if (journal is not null)
        {
            new Runner(Continue(journal, options, output)).Complete();
        }

        return journal;
    }

    // A join that has begun needs no token. That may have expired, or the primary may take none
    // because it has no majority without this server.
    private static Enrollment? FetchUnlessJoining(
        LocalServer server, Endpoint contact, JoinToken token)
    {
        bool isJoining = Read(server)?.Progress is { IsDone: true, Upgrade: { } plan }
            && Journal.Read(TargetOf(plan))?.Progress is { Verb: Join.Verb } join
            && join.Contact == contact;
        try
        {
            return TokenLogin.Fetch(contact, token);
        }
        catch (CommandException) when (isJoining)
        {
            return null;
        }
    }

    private static LocalServer TargetOf(UpgradeProgress plan) =>
        (plan.Task == UpgradeTask.FollowBack ? plan.Old : plan.New).Server;

    // Returns the journal of the task that this host has to do. Returns null if this host has the
    // cluster's version already, and keeps no journal of an upgrade.
    private static Journal? Choose(
        SetupOptions options, LocalServer server, Output output, Enrollment cluster,
        ClusterAccess? upgraded)
    {
        var journal = Read(server);
        var membership = (journal ?? Journal.Read(server))?.Membership ?? MemberOf(server);
        RequireSameName(cluster, membership.Cluster);
        if (journal is not null && Continue(journal, options, output) is var begun
            && begun.FindRivals().Running is [var rival, ..])
        {
            output.Step("Plan", $"the cluster has begun again at {rival}, so this host gives way");
            output.Confirm("Continue?", options.IsConfirmed);
            begun.GiveWay();
            journal = Read(server);
        }

        if (journal?.Progress.Upgrade is { } plan && cluster.Major == plan.Old.Major)
        {
            WayBack.RequireRetired(journal, UpgradeTask.FollowBack, options, output);
            return plan.Task == UpgradeTask.FollowBack ? journal
                : WayBack.BeginToFollow(journal, cluster, options, output);
        }

        RequireSame(journal, UpgradeTask.Follow);
        if (cluster.Major == (journal?.Progress.Upgrade!.New.Major ?? membership.Major))
        {
            return journal;
        }

        UpgradePlan.RequireNoEarlier(server);
        if (cluster.Major < membership.Major)
        {
            throw new CommandException(
                ExitCode.Refused,
                $"that cluster runs PostgreSQL {cluster.Major}, of which this host has no data",
                "Run \"pgraft remove --here\", and have this host join as a new one.");
        }

        RequireLeftBehind(server, membership, output);
        var sides = Sides.Plan(server, membership, cluster.Major);
        membership.Launch = membership.Launch.Refresh(server);
        new ServerControl(server, sides.Old.Installation, membership.Launch).RequireRights();
        sides.Debian?.TellPlan(output);
        bool links = FetchDifference(upgraded, membership.Member) is not null;
        output.Step(
            "Plan",
            links
                ? $"this server stops, and keeps its table files in PostgreSQL {cluster.Major}. "
                    + "It is then no way back, unless you give --transfer copy"
                : $"this server stops, and is copied in PostgreSQL {cluster.Major}. Its old data "
                    + $"stays in {sides.OldData} until \"pgraft upgrade --finish\"");
        output.Confirm("Continue?", options.IsConfirmed);
        return Begin(JournalOf(
            membership,
            new(UpgradeTask.Follow, sides.Old, sides.New, null, []) { MayLink = links }));
    }

    /// <summary>Refuses to stop a server that is still a member of a working cluster, because the
    /// token may be that of another cluster with the same name.</summary>
    public static void RequireLeftBehind(LocalServer server, Membership membership, Output output)
    {
        // A former primary that was removed during its rewind answers once it has given that up.
        using var local = server.Postmaster is null || membership.Member.IsReplica
            ? null
            : Wait.Get(output, Wait.Settling, () => Session.OpenLocal(server, Session.Patient));
        if (local?.IsTrue("(SELECT worker = 'RUNNING' AND quorum FROM pgraft.health)") == true)
        {
            throw new CommandException(
                ExitCode.Refused, "this server is a member of a cluster that runs",
                "Check the host and the token. If they are right, stop this server first.");
        }
    }

    private static void RequireSameName(Enrollment cluster, string name)
    {
        if (cluster.Cluster != name)
        {
            throw new CommandException(
                ExitCode.Refused,
                $"that token is for {cluster.Cluster}, and this host belongs to {name}",
                "Use the command that the upgrade of this cluster has printed.");
        }
    }

    private void Prepare()
    {
        AwaitLastRecord();
        Sides.Debian?.DropUnused();
        KeepOldMember();
        StopUnit.Of(Plan.Old.Server)?.Remove(Output);
    }

    private void Retire()
    {
        RetireOldMember();
        SetupLock.Clear(Plan.Old.Server);
        if (Sides.IsInPlace)
        {
            Sides.SetAside(Plan.Old, _ => true);
        }
    }

    // If pg_wal is a link, a join puts the new WAL beside the WAL of the data that it replaces. The
    // join does not see the old data here, so it gets a stand-in that has only that link and
    // PG_VERSION.
    private void KeepPlaceOfWal()
    {
        string link = $"{Sides.OldData}/{Wal.Directory}";
        if (Files.IsLink(link))
        {
            Disk.SetLink(
                $"{Plan.New.Data}/{Wal.Directory}",
                Path.GetFullPath(Files.ReadLink(link), Plan.Old.Data));
            Files.WritePrivate($"{Plan.New.Data}/PG_VERSION", $"{Plan.New.Major}\n");
        }
    }
}
