// Base of the tests that run the compiled program on real servers.
// Threading: classes run side by side. Failure: the servers' logs are shown.
using System.Text.Json.Nodes;

[assembly: AssemblyFixture(typeof(TestRun))]

namespace PgRaft.Cli.Tests;

public abstract class ProgramTest : IAsyncDisposable
{
    private protected Stack<IAsyncDisposable> Owned { get; } = [];

    /// <summary>Each new site gets a disk of its own; see <see cref="Site.Disk"/>.</summary>
    private protected bool HavePowerFailures { get; set; }

    public async ValueTask DisposeAsync()
    {
        foreach (var resource in Owned)
        {
            await resource.DisposeAsync();
        }

        GC.SuppressFinalize(this);
    }

    private protected async Task<Site> NewSiteAsync(ServerPlace? place = null)
    {
        var site = HavePowerFailures
            ? await NewSiteOnDiskAsync()
            : new Site(await TestRun.NewDirectoryAsync("s"), place ?? ServerPlace.Loopback);
        Owned.Push(site);
        return site;
    }

    private protected async Task<Site[]> NewHostsAsync()
    {
        var (network, reason) = await HostNetwork.TryCreateAsync(3);
        Assert.SkipWhen(network is null, reason);
        Owned.Push(network);
        return
        [
            await NewSiteAsync(network.PlaceOf(1)), await NewSiteAsync(network.PlaceOf(2)),
            await NewSiteAsync(network.PlaceOf(3)),
        ];
    }

    // A machine that runs several clusters keeps 3 s more easily than the default.
    private protected async Task<(Site Site, JsonNode Invitation)> NewClusterAsync(
        ServerPlace? place = null, params string[] options)
    {
        var first = await NewSiteAsync(place);
        await first.CreateDatabaseAsync();
        var invitation = await first.JsonAsync([.. first.Init, .. options]);
        await first.SqlAsync("SELECT pgraft_configure_failover(failover_after => '3 s')");
        return (first, invitation);
    }

    private protected async Task<Site> JoinAsync(JsonNode invitation, ServerPlace? place = null)
    {
        var site = await NewSiteAsync(place);
        await site.ExpectAsync(0, "has joined", site.Join(invitation));
        return site;
    }

    private protected async Task<Site> AddWitnessAsync(JsonNode invitation)
    {
        var witness = await NewSiteAsync();
        await witness.ExpectAsync(0, "has joined", [.. witness.Join(invitation), "--witness"]);
        return witness;
    }

    private static async Task<Site> NewSiteOnDiskAsync()
    {
        var (disk, reason) = await LoopDisk.TryCreateAsync(1024, prefersXfs: false);
        Assert.SkipWhen(disk is null, reason);
        var site = new Site($"{disk.Path}/host", ServerPlace.Loopback) { Disk = disk };
        await Command.TryRunAsServerUserAsync("mkdir", site.Root);
        return site;
    }
}
