// pgraft inventory look: what this host has of a cluster. It changes nothing, and prints no secret.
// Threading: one thread, which becomes the user of what it looks at. Failure: CommandException, and
// the host then counts as one that may have data.
using PgRaft.Cli.Client;
using PgRaft.Cli.Commands;
using PgRaft.Cli.Data;
using PgRaft.Cli.Host;
using PgRaft.Cli.Member;

namespace PgRaft.Cli.Services;

internal static class HostLook
{
    public static Holding AtServer(LocalServer server, Output output)
    {
        var (contents, _) = new Volume(server).Read();
        var membership = Journal.Read(server)?.Membership;
        string? pending = Unfinished.On(server).FirstOrDefault()?.Command
            ?? (contents == Contents.Unfinished ? $"pgraft {Reinit.Verb}" : null);
        contents = pending is not null ? Contents.Unfinished
            : contents == Contents.Unclaimed && IsUnused(server) ? Contents.Empty
            : contents;
        bool isRunning = server.Postmaster is not null;
        return new(Duty.Server, contents, server.Config)
        {
            Major = membership?.Major ?? server.Major,
            Port = membership?.Member.Port ?? server.Socket?.Port,
            IsRunning = isRunning,
            Own = membership?.Member is { } own
                ? new(own.NodeId, own.Address, false, own.IsReplica)
                : null,
            Zone = contents == Contents.Member && server.Major is { } major
                && Installation.Find(server, major).TrySetting(server, "pgraft.zone")
                    is { Status: 0 } zone ? zone.Output : membership?.Member.Zone,
            Pending = pending,
            Cluster = contents == Contents.Member && isRunning ? FindCluster(server, output) : null,
        };
    }

    /// <summary>A host that was installed again may have kept the disk with its data.</summary>
    public static Holding WithoutServer() => Files.List("/var/lib/postgresql")
        .Select(version => $"{version}/main")
        .FirstOrDefault(data => File.Exists($"{data}/PG_VERSION")) is { } stray
        ? new(Duty.Server, Contents.Unclaimed, stray)
        : new(Duty.Server, Contents.Empty);

    public static Holding AtService(Duty duty)
    {
        var service = ServiceOf(duty);
        if (OwnService.In(service.UsualDirectory) is null)
        {
            return new(duty, Contents.Empty);
        }

        var own = service.Find(null);
        var pooler = duty == Duty.Pooler ? PoolerSettings.Read(own.Home) : null;
        bool hasUnit = Systemd.IsEnabled(service.UsualUnit);
        return new(duty, hasUnit ? Contents.Member : Contents.Unfinished, own.Home)
        {
            IsRunning = service.IsRunning(own),
            Own = pooler is null ? new Volume(own).Read().Own : new(0, pooler.Address, false),
            Zone = pooler is null
                ? new WitnessSettings(own).ReadOwn().GetValueOrDefault("pgraft.zone")
                : null,
            PoolerName = pooler?.Name,
            PoolMode = pooler?.PoolMode,
        };
    }

    public static OwnService ServiceOf(Duty duty) =>
        duty == Duty.Witness ? OwnService.Witness : OwnService.Pooler;

    private static bool IsUnused(LocalServer server) =>
        !Files.Exists(server.RaftDirectory) && server.Major is { } major
        && new UnusedCluster(Installation.Find(server, major)).WhyUsed(server) is null;

    // The wait outlasts a failover.
    private static Listing? FindCluster(LocalServer server, Output output)
    {
        try
        {
            return Wait.Get(output, Wait.Settling, () => List(new(server, output)));
        }
        catch (CommandException e)
        {
            output.Step("Cluster", e.Message);
            return null;
        }
    }

    private static Listing List(ClusterAccess cluster)
    {
        using var primary = cluster.OpenPrimaryOrGiveUp(Session.Brief);

        // Only a leader with its majority knows that the list is the present one.
        primary.Value($"{primary.Schema}.pgraft_log_sync_with_leader()");
        var own = Journal.Require(cluster.Server).Membership;
        return new(
            $"{own.SystemId} {GenerationId.Ask(primary)}", own.Cluster, own.Major, primary.Server,
            Survey.ReadSeats(primary),
            [
                .. primary.ReadPoolers().Select(pooler => new ListedPooler(
                    pooler.Name, Endpoint.OfMember(pooler.Address)?.Host,
                    PoolerStates.IsUnknown(pooler.State))),
            ]);
    }
}
