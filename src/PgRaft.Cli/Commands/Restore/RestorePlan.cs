// Whether a new generation of the cluster may begin on this host.
//
// Two generations must never run at once: both would take writes, and archive into one repository.
// So either this server is the primary, and can remove the other members, or none of them answers.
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

internal sealed class RestorePlan(SetupOptions options, LocalServer server, Output output)
{
    private const string ByCopy = "To read old rows, or to test a backup, use --copy.";

    private static readonly TimeSpan AnswerLimit = TimeSpan.FromSeconds(2);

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
        if (earlier is not null && server.Postmaster is not null)
        {
            // This refuses on a server that was left behind, such as an old majority's primary.
            new ClusterAccess(server, output).Open().Dispose();
        }

        using var reader = new RepositoryReader(place, server);
        using var primary = earlier is null ? null : OpenIfPrimary();
        if (primary is not null)
        {
            ArchiveAll(primary, place, wish, earlier!.Progress.Verb == Restore.Verb);
        }

        var (catalog, recovery) = wish.In(reader.Tool, output);
        var origin = catalog.Usable.Last().Origin!;
        var installation = Installation.Find(server, catalog.Major);

        // A member may know of others that have joined since the backup.
        Endpoint[] members = primary is not null ? [] :
        [
            .. origin.Members,
            .. new ClusterAccess(server, output).SavedServers().Values,
        ];
        RequireSilence(members);
        CopyTablespaces.RequireRoom(server, catalog.Choose(recovery.Label, null).Bytes);
        var old = DataCopy.FindOld(server, installation);
        var membership = earlier is null
            ? PlanMembership(catalog, recovery.Label, old, installation)
            : KeepMembership(earlier.Membership, catalog);
        var control = new ServerControl(server, installation, membership.Launch);
        control.RequireRights();
        output.Step("Plan", $"{membership.Cluster} begins again here, from {recovery.Text}");
        output.Step("Plan", primary is null
            ? "none of its members answers. They must not start again with their old data"
            : "once the restore has succeeded, the other members are removed, and later commits "
                + "are only in the old data");
        if (primary is not null && UsersSlots.NamesOn(primary) is [_, ..] slots)
        {
            output.Step(
                "Warning",
                $"no backup has the slots {string.Join(", ", slots)}; their consumers have to "
                    + "begin again");
        }

        control.TellOfReboot(output);
        output.Confirm("Continue?", options.IsConfirmed);
        if (primary is null)
        {
            PgBackRest.Of(server).Configure(reader.Tool.Options!);
        }

        var journal = new Journal(server, membership, new()
        {
            Verb = Restore.Verb,
            WasRunning = server.Postmaster is not null,
            Old = old,
            OldServers = primary is null ? null : new ClusterAccess(server, output).SavedServers(),
            Restore = new(
                recovery, place?.Name, earlier is not null, primary is not null, members),
        });
        journal.Save();
        return journal;
    }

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

    private Session? OpenIfPrimary() =>
        server.Postmaster is null ? null : BackupRun.OpenPrimary(server);

    // A recovery reaches a time only if a later commit is in the archive.
    private void ArchiveAll(
        Session primary, RepositoryPlace? place, RecoveryWish wish, bool isRestored)
    {
        var plan = BackupPlan.Require(server, primary);
        if (wish is { Time: null, Point: null } || (place is not null && place != plan.Place))
        {
            throw new CommandException(
                ExitCode.Refused,
                "this cluster runs, so it can only go back in time, from its own repository",
                isRestored
                    ? "The last restore on this host has finished, and \"pgraft token\" prints how "
                        + "other hosts join. To go back in time, give --to, and no --repo."
                    : $"Give --to or --to-point, and no --repo. {ByCopy}");
        }

        if (output.IsRehearsal)
        {
            return;
        }

        primary.Execute(
            "BEGIN READ WRITE; SELECT pg_logical_emit_message(true, 'pgraft', ''); COMMIT");
        plan.Configure(server, primary).Run("check");
    }

    private Membership KeepMembership(Membership membership, Catalog catalog)
    {
        if (membership.SystemId != catalog.SystemId || membership.Member.IsReplica)
        {
            throw new CommandException(
                ExitCode.Refused, "this server is a read replica, or belongs to another database",
                "Restore on another host, or run \"pgraft remove --here\" first.");
        }

        membership.Launch = server.Postmaster is null ? membership.Launch : Launch.Of(server);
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
            Cluster = origin.Cluster,
            SystemId = catalog.SystemId,
            Major = catalog.Major,
            Member = member with { NodeId = origin.NodeId },
            Launch = Launch.Of(server),
            Rules = ReplicationLogin.RulesFor(options.Networks),
        };
    }
}
