// Whether a new generation of the cluster may begin on this host.
//
// Two generations must never run at once: both would take writes, and archive into one repository.
// So either this server is the primary, and can remove the other members, or none of them answers
// and nothing arrives in the repository (RepositoryWatch.cs). A separate cluster needs neither.
// Threading: one thread; the members are asked at the same time. Failure: CommandException, before
// anything is changed.
using System.Net.Sockets;
using PgRaft.Cli.Client;
using PgRaft.Cli.Data;
using PgRaft.Cli.Host;
using PgRaft.Cli.Jobs;
using PgRaft.Cli.Member;
using PgRaft.Cli.Steps;

namespace PgRaft.Cli.Commands;

internal sealed class RestorePlan(
    SetupOptions options, LocalServer server, Output output, RestorePurpose purpose) : IDisposable
{
    private const string ByCopy =
        "To read old rows, use --copy. For staging or a rehearsal, use --separate on another host.";

    private static readonly TimeSpan AnswerLimit = TimeSpan.FromSeconds(2);

    private RepositoryReader? _reader;

    /// <summary>It runs from <see cref="Begin"/> on, if nothing else tells whether the cluster is
    /// gone.</summary>
    public RepositoryWatch? Watch { get; private set; }

    private bool IsSeparate => purpose == RestorePurpose.Separate;

    /// <summary>Refuses if any of the old members answers. This must be called before a new
    /// generation archives anything.</summary>
    public static void RequireSilence(IEnumerable<Endpoint> members)
    {
        (Endpoint Member, Task<bool> Answers)[] asked =
            [.. members.Select(member => (member, AnswersAsync(member)))];
        if (asked.Where(a => a.Answers.Result).Select(a => a.Member).ToArray() is [_, ..] alive)
        {
            throw new CommandException(
                ExitCode.Refused,
                $"members of that cluster still run, at {string.Join(", ", alive.AsEnumerable())}",
                "To take it back in time, run this on the host of its primary. If it is beyond "
                    + $"repair, stop and disable them all first. {ByCopy}");
        }
    }

    /// <param name="earlier">The journal of this host's member, or null if the host has
    /// none.</param>
    /// <param name="place">The repository, or null for the one that the member uses.</param>
    /// <param name="wish">Which backup is restored, and up to which target.</param>
    public Journal Begin(Journal? earlier, RepositoryPlace? place, RecoveryWish wish)
    {
        RequireFitHost(earlier);
        using var primary = earlier is null ? null : OpenIfPrimary();
        var second = primary is null ? null : BackupPlan.Read(server, primary)?.Second;
        bool isSecond = second is not null && place?.Name == second.Name
            && place != BackupPlan.Read(server, primary!)?.Place;
        var reader = _reader = new RepositoryReader(isSecond ? second : place, server);
        place = isSecond ? null : place;
        if (primary is not null)
        {
            ArchiveAll(primary, place, wish, earlier!.Progress.Verb == Restore.Verb);
        }

        uint? timeline =
            Wal.TimelineOf($"{primary?.Value("pg_walfile_name(pg_current_wal_lsn())")}");
        var (catalog, recovery) = wish.In(reader.Tool, output);
        var kept = earlier is null ? null : KeepMembership(earlier.Membership, catalog);
        var installation = Installation.Find(server, catalog.Major);

        // A member may know of others that have joined since the backup.
        Endpoint[] members = primary is not null || IsSeparate ? [] :
        [
            .. catalog.Usable.TakeLast(1).Concat(Catalog.Read(reader.Tool).Usable.TakeLast(1))
                .SelectMany(backup => backup.Origin!.Members).Distinct(),
            .. new ClusterAccess(server, output).SavedServers().Values,
        ];
        RequireSilence(members);
        CopyTablespaces.RequireRoom(server, catalog.Choose(recovery.Label, null).Bytes);
        var old = DataCopy.FindOld(server, installation);
        var membership = kept ?? PlanMembership(catalog, recovery.Label, old, installation);
        var control = new ServerControl(server, installation, membership.Launch);
        control.RequireRights();
        Watch = primary is null && purpose == RestorePurpose.Unsaid
            ? RepositoryWatch.Begin(reader.Tool)
            : null;
        output.Step("Plan", $"{membership.Cluster} begins again here, from {recovery.Text}");
        TellConsequences(primary, isMember: earlier is not null);
        control.TellOfReboot(output);
        output.Confirm("Continue?", options.IsConfirmed);
        Files.Delete(Restore.SourceOf(server));
        if (primary is null && (place is not null || earlier is null))
        {
            Files.CreateDirectory(PgBackRest.DirectoryOf(server));
            new PgBackRest(reader.Tool.Program, Restore.SourceOf(server))
                .Configure(reader.Tool.Options!);
        }

        var journal = new Journal(server, membership, new()
        {
            Verb = Restore.Verb,
            WasRunning = server.Postmaster is not null,
            Old = old,
            OldServers = primary is null ? null : new ClusterAccess(server, output).SavedServers(),
            Restore = new(
                recovery, place?.Name, earlier is not null, primary is not null, members)
            {
                IsSeparate = IsSeparate,
                IsFromSecond = isSecond,
                IsEarlierDatabase = !catalog.IsCurrent,
                PrimaryTimeline = timeline,
            },
        });
        journal.Save();
        return journal;
    }

    /// <summary>Refuses another purpose than that of a restore which can only be finished.
    /// </summary>
    public void RequireSame(RestoreProgress begun)
    {
        if (purpose != RestorePurpose.Unsaid && IsSeparate != begun.IsSeparate)
        {
            throw new CommandException(
                ExitCode.Refused,
                "a restore has not finished, which "
                    + (begun.IsSeparate ? "makes a separate cluster" : "carries the backups on"),
                "It has come too far to change that. \"pgraft restore\" finishes it.");
        }
    }

    public void Dispose() => _reader?.Dispose();

    private static async Task<bool> AnswersAsync(Endpoint member)
    {
        using var limit = new CancellationTokenSource(AnswerLimit);
        using var client = new TcpClient();
        try
        {
            await client.ConnectAsync(member.Host, member.Port, limit.Token).ConfigureAwait(false);
            return true;
        }
        catch (Exception e) when (e is SocketException or OperationCanceledException)
        {
            return false;
        }
    }

    private void RequireFitHost(Journal? earlier)
    {
        if (earlier is not null && IsSeparate)
        {
            throw new CommandException(
                ExitCode.Refused, "a separate cluster cannot take the place of a member",
                "Use another host, or another directory with -D. To give this member up, run "
                    + "\"pgraft remove --here\" first, and add --replace.");
        }

        if (earlier is not null && server.Postmaster is not null)
        {
            // This refuses on a server that was left behind, such as an old majority's primary.
            new ClusterAccess(server, output).Open().Dispose();
        }
    }

    private void TellConsequences(Session? primary, bool isMember)
    {
        output.Step("Plan", IsSeparate
            ? "it is a separate cluster, and only reads the repository"
            : primary is null
            ? "none of its members answers. They must not start again with their old data"
            : "once the restore has succeeded, the other members are removed, and later commits "
                + "leave the database");
        if (primary is null && !IsSeparate)
        {
            output.Step("Plan", "it writes to the repository, and carries the backups on"
                + (Watch is null ? ""
                    : $", if nothing arrives there for {RepositoryWatch.Silence.TotalSeconds} s. "
                        + $"Otherwise it {(isMember ? "stops" : "only reads")}"));
        }

        if (primary is not null && UsersSlots.NamesOn(primary) is [_, ..] slots)
        {
            output.Step(
                "Warning",
                $"no backup has the slots {string.Join(", ", slots)}; their consumers have to "
                    + "begin again");
        }
    }

    private Session? OpenIfPrimary() =>
        server.Postmaster is null ? null : BackupRun.OpenPrimary(server);

    // A recovery reaches a time only if a later commit is in the archive.
    private void ArchiveAll(
        Session primary, RepositoryPlace? place, RecoveryWish wish, bool isRestored)
    {
        var plan = BackupPlan.Require(server, primary);
        if (!wish.HasTarget || (place is not null && place != plan.Place))
        {
            throw new CommandException(
                ExitCode.Refused,
                "this cluster runs, so it can only go back in time, from its own repository",
                isRestored
                    ? "The last restore on this host has finished, and \"pgraft token\" prints how "
                        + "other hosts join. To go back in time, give --to, and no --repo."
                    : $"Give --to, --to-point, --generation or --back, and no --repo. {ByCopy}");
        }

        if (output.IsRehearsal)
        {
            return;
        }

        output.Progress("Waiting", "up to a minute until the primary has archived its latest WAL");
        primary.Execute(
            "BEGIN READ WRITE; SELECT pg_logical_emit_message(true, 'pgraft', ''); COMMIT");
        try
        {
            plan.Configure(server, primary).Run("check");
        }
        catch (CommandException e)
        {
            throw new CommandException(
                e.Code, "the primary cannot archive its latest WAL, so nothing was restored",
                "Repair the repository, or keep only the other one with \"pgraft backup setup "
                    + $"--repo PLACE --second-repo none\". {ByCopy}",
                e.Message);
        }
    }

    private Membership KeepMembership(Membership membership, Catalog catalog)
    {
        if (!catalog.IsCurrent && catalog.SystemId != membership.SystemId)
        {
            throw new CommandException(
                ExitCode.Refused,
                $"that data is of PostgreSQL {catalog.Major}, and a major upgrade lies between it "
                    + "and this member",
                "Stop and disable all servers. Then restore with --repo into a new directory, "
                    + $"which you name with -D. {ByCopy}");
        }

        if (membership.SystemId != catalog.SystemId || membership.Member.IsReplica)
        {
            throw new CommandException(
                ExitCode.Refused, "this server is a read replica, or belongs to another database",
                "Restore on another host, or run \"pgraft remove --here\" first.");
        }

        membership.Launch = membership.Launch.Refresh(server);
        return membership;
    }

    private Membership PlanMembership(
        Catalog catalog, string label, OldData? old, Installation installation)
    {
        var origin = catalog.Choose(label, null).Origin!;
        SetupLock.RequireFit(server);
        var asJoin = new JoinPlan(options, server, output);
        asJoin.RequireReplaceable(old, null, catalog.Major, catalog.SystemId, installation);
        var member = asJoin.PlanPorts(
            options.Address ?? Network.OwnAddress(), $"{Endpoint.UsualPort}", installation);
        new InitPlan(options, server, installation, output).CheckAccess(member);
        return new()
        {
            Cluster = options.Name ?? origin.Cluster,
            SystemId = catalog.SystemId,
            Major = catalog.Major,
            Member = member with { NodeId = origin.NodeId },
            Launch = Launch.Of(server),
            Rules = ReplicationLogin.RulesFor(options.Networks),
        };
    }
}
