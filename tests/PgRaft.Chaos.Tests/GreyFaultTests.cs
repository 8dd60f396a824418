// Disks and links that go bad while their host runs on, in a cluster with the default settings. The
// application writes through a pooler, and gives a statement up after three seconds. Each fault
// gets a new cluster, because changes of the primary for its health have a limit on their rate.
using System.Diagnostics;
using System.Text.RegularExpressions;
using PgRaft.Chaos.Database;
using PgRaft.Cluster.Tests.Harness;
using PgRaft.Harness;

namespace PgRaft.Chaos.Tests;

public sealed class GreyFaultTests
{
    // With it the table grows all the time, so that commits need the data's disk.
    private const string WidenRows = """
        ALTER TABLE load ADD filler text, ALTER filler SET STORAGE PLAIN,
            ALTER filler SET DEFAULT repeat('x', 1000)
        """;

    private static readonly TimeSpan PauseLimit = TimeSpan.FromSeconds(10);
    private static readonly TimeSpan Watch = TimeSpan.FromSeconds(20);
    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(2);

    public GreyFaultTests() => InsertLoad.RestsBetweenFaults = TestRun.SharesMachine;

    public static TheoryData<string> Kinds => [.. GreyFault.Kinds.Where(
        kind => Environment.GetEnvironmentVariable("PGRAFT_GREY_FAULTS")?.Split(',').Contains(kind)
            != false)];

    [Fact]
    [Trait("Category", "timed")]
    public Task A_primary_whose_data_disk_hangs_is_replaced_without_a_loss() =>
        RunAsync("data-hangs", HarmPrimaryAsync);

    [Theory]
    [MemberData(nameof(Kinds))]
    [Trait("Category", "long")]
    public Task A_fault_of_the_primary_alone_costs_ten_seconds_at_most_and_no_commit(string kind) =>
        RunAsync(kind, HarmPrimaryAsync);

    [Theory]
    [MemberData(nameof(Kinds))]
    [Trait("Category", "long")]
    public Task A_fault_of_all_servers_changes_nothing_and_is_named(string kind) =>
        RunAsync(kind, HarmAllAsync);

    private static async Task HarmPrimaryAsync(Scene scene)
    {
        var (kind, hosts, _, primary, load) = scene;
        long began = Stopwatch.GetTimestamp();
        await using (await GreyFault.BeginAsync(kind, hosts, [primary]))
        {
            // A primary that still commits may stay.
            bool mayStay = kind.Split('-')[1] is "slow" or "loses";
            await Poll.UntilAsync(
                "the application commits again",
                () => load.Inserts.Any(i => i.SentAt > began && (mayStay
                    ? Stopwatch.GetElapsedTime(began, i.SentAt) > Watch
                    : i.Server != primary.NodeId)),
                Patience);
            await load.GoesOnAsync(more: 4);
            string outcome = load.Inserts.Last().Server == primary.NodeId ? "stays" : "is replaced";
            TimeLimit.Check(
                $"{kind}: the primary {outcome}; longest pause", load.LongestPauseSince(began),
                PauseLimit);
            if (outcome == "stays")
            {
                await Poll.UntilAsync(
                    "the fault is named", () => ProgramSetup.TryRunAsync(primary, "status"),
                    status => Regex.IsMatch(status.Output, CauseOf(kind)));
            }
        }

        await RepairAsync(scene, [primary]);
    }

    private static async Task HarmAllAsync(Scene scene)
    {
        var (kind, hosts, cluster, primary, load) = scene;
        await using (await GreyFault.BeginAsync(kind, hosts, cluster.Servers.Servers))
        {
            long began = Stopwatch.GetTimestamp();
            await Poll.UntilAsync(
                "the fault has lasted", () => Stopwatch.GetElapsedTime(began) > Watch, Patience);

            // Between two outages of all links the status can be healthy (limits.md).
            var status = await Poll.UntilAsync(
                "the status", () => ProgramSetup.TryRunAsync(primary, "status"),
                each => kind != "link-flaps" || Regex.IsMatch(each.Output, CauseOf(kind)),
                Patience);
            TestContext.Current.TestOutputHelper!.WriteLine($"{kind}: {status.Output}");
            Assert.NotEqual(0, status.Status);

            // PostgreSQL ends when it cannot write WAL, so only its log can tell why.
            bool hasEnded = kind is "wal-fails" or "wal-read-only";
            Assert.Matches(CauseOf(kind), hasEnded ? primary.Log() : status.Output);
            Assert.DoesNotContain(load.Inserts, i => i.At > began && i.Server != primary.NodeId);
        }

        await RepairAsync(scene, cluster.Servers.Servers);

        // Servers that start again choose their primary anew.
        if (!GreyFault.NeedsRepair(kind))
        {
            Assert.Equal(primary.NodeId, (await cluster.SettledAsync(Patience)).NodeId);
        }
    }

    private static string CauseOf(string kind) => kind switch
    {
        "link-no-clients" => "no pooler",
        "link-deaf" or "link-mute" => "majority",
        "link-loses" => "link",
        "link-flaps" => "link|majority",
        _ => "disk|Input/output error|Read-only file system",
    };

    private static async Task RepairAsync(Scene scene, IReadOnlyList<TestServer> servers)
    {
        if (GreyFault.NeedsRepair(scene.Kind))
        {
            await Task.WhenAll(
                servers.Select(s => scene.Hosts.DisksOf(s).RepairAsync(scene.Kind, s)));
            Assert.All(
                await Task.WhenAll(servers.Select(s => s.TryBootAsync())),
                start => Assert.True(start.Status == 0, start.Output));
        }
    }

    private static async Task RunAsync(string kind, Func<Scene, Task> harm)
    {
        await DatabaseRunTests.RequireDisksAndNetworkAsync();
        using var hosts = await DatabaseHosts.CreateAsync(
            new ChaosOptions { Faults = GreyFault.Kinds }, _ => { });
        await using var cluster = await ManagedCluster.InitAsync(
            configure: server => server.Settings["fsync"] = "on", placeOf: hosts.PlaceOf,
            walDiskOf: hosts.WalDiskOf, hasDefaults: true);
        try
        {
            // A busy machine must not replace the primary during the set-up.
            await cluster.PauseFailoverAsync("'10 min'");
            await using var poolers = await ChaosPoolers.JoinAsync(cluster, 1);
            await using var load = await InsertLoad.StartAsync(cluster, clients: 2, poolers.All);
            await cluster.Servers[1].ExecuteAsync(WidenRows);
            await Task.WhenAll(cluster.Servers.Servers.Select(s => hosts.FlushAsync(s.NodeId)));
            await cluster.PauseFailoverAsync("NULL");

            // The primary now hands Raft leadership over. A fault that began meanwhile would meet
            // an election, which needs working disks and links.
            await harm(new(kind, hosts, cluster, await cluster.HandedOverAsync(Patience), load));

            await cluster.SettledAsync(Patience);
            await load.GoesOnAsync();
            await load.StopAsync();
            Assert.Empty(await Poll.UntilAsync(
                "the primary's rows",
                async () => await load.LostOnAsync(await cluster.PrimaryAsync()), _ => true,
                Patience));
            Assert.Empty(load.StaleReads);
            Assert.Empty(load.Overlaps());
        }
        catch
        {
            cluster.SaveLogs(Path.Combine(new ChaosOptions().Output, kind));
            throw;
        }
    }

    private sealed record Scene(
        string Kind, DatabaseHosts Hosts, ManagedCluster Cluster, TestServer Primary,
        InsertLoad Load);
}
