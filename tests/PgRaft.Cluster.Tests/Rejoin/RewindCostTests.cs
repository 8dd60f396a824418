// A rewind fetches what has diverged, not the WAL that both servers have, and never more than a
// copy would or than fits on the disk.
using System.Diagnostics;
using System.Globalization;
using System.Text.RegularExpressions;
using PgRaft.Cluster.Tests.Harness;

namespace PgRaft.Cluster.Tests;

public sealed partial class RewindCostTests : ServerTest
{
    private const string Rejoined = "this server can follow the primary now";

    [Fact]
    [Trait("Category", "slow")]
    [Trait("Category", "versions")]
    [Trait("Category", "timed")]
    public async Task The_WAL_that_both_servers_have_is_not_fetched()
    {
        var cluster = await StartAsync();
        var old = cluster.Servers[1];
        await WriteSegmentsAsync(old, 20);
        await old.ExecuteAsync("CHECKPOINT");
        await WriteSegmentsAsync(old, 2);
        await cluster.FollowedAsync(old);
        await old.KillAsync();
        var primary = await cluster.PrimaryAsync();
        await primary.ExecuteAsync("INSERT INTO probe VALUES (7)");
        await AddUnusedFilesAsync(primary);
        await Command.RunAsync("sync", "--file-system", old.DataDirectory);

        long began = Stopwatch.GetTimestamp();
        await old.TryLaunchAsync();
        await AwaitRejoinAsync(cluster, old, primary);

        TimeLimit.Check("the rejoin", Stopwatch.GetElapsedTime(began), TimeSpan.FromSeconds(3));
        Assert.DoesNotContain("(clone)", old.Log(), StringComparison.Ordinal);
        string fetched = Fetched().Match(old.Log()).Groups[1].Value;
        Assert.InRange(int.Parse(fetched, CultureInfo.InvariantCulture), 16, 60);
        Assert.InRange(await old.ScalarAsync<long>("SELECT count(*) FROM pg_ls_waldir()"), 22, 40);
        await Poll.UntilAsync(
            "it has the new row",
            () => old.ScalarAsync<bool>("SELECT count(*) = 1 FROM probe WHERE i = 7"));
    }

    // The first copy fails at a file that a rewind does not look at.
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    [Trait("Category", "long")]
    [Trait("Segments", "default")]
    public async Task Data_is_copied_where_that_costs_less_and_works(bool copyFails)
    {
        var cluster = await StartAsync();
        var old = cluster.Servers[1];
        await old.KillAsync();
        var primary = await cluster.PrimaryAsync();
        await WriteSegmentsAsync(primary, 17);
        if (copyFails)
        {
            await Command.RunAsync(
                "install", "-m", "0", "/dev/null", $"{primary.DataDirectory}/unreadable");
        }

        await old.TryLaunchAsync();

        await AwaitRejoinAsync(cluster, old, primary);
        Assert.Contains("would fetch more than a copy", old.Log(), StringComparison.Ordinal);
        Assert.Equal(copyFails, old.Log().Contains("(aside)", StringComparison.Ordinal));
        Assert.Matches($"server is being {(copyFails ? "rewound" : "copied")}: 100 %", old.Log());
    }

    [Fact]
    [Trait("Category", "slow")]
    [Trait("Segments", "default")]
    public async Task A_rewind_whose_WAL_cannot_fit_is_not_begun()
    {
        await using var disk = await SmallDisks.MountAsync("144m");
        var (cluster, old, primary) = await FailOverAsync(disk);
        await WriteSegmentsAsync(primary, 10);

        await old.TryLaunchAsync();

        await AwaitRejoinAsync(cluster, old, primary);
        Assert.Matches("a rewind needs .* for the primary's WAL, and .* are free", old.Log());
        Assert.DoesNotMatch(@"\(aside\)|No space left", old.Log());
        Assert.Equal(await CountRowsAsync(primary), await CountRowsAsync(old));
    }

    // The primary writes its WAL after the check, while pg_serial cannot be set aside.
    [Fact]
    [Trait("Category", "slow")]
    [Trait("Segments", "default")]
    public async Task A_rewind_that_fills_the_disk_of_the_WAL_leaves_room_for_a_copy()
    {
        await using var disk = await SmallDisks.MountAsync("144m");
        var (cluster, old, primary) = await FailOverAsync(disk);
        await Command.RunAsync("chmod", "a-w", $"{old.DataDirectory}/pg_serial");
        await old.TryLaunchAsync();
        await old.WaitForLogAsync("could not rename .pg_serial", TimeSpan.FromMinutes(2));
        await WriteSegmentsAsync(primary, 10);

        await Command.RunAsync("chmod", "u+w", $"{old.DataDirectory}/pg_serial");

        await AwaitRejoinAsync(cluster, old, primary);
        Assert.Matches("pg_rewind: .*No space left", old.Log());
        Assert.Equal(await CountRowsAsync(primary), await CountRowsAsync(old));
    }

    private static Task<long> CountRowsAsync(TestServer server) =>
        server.ScalarAsync<long>("SELECT count(*) FROM probe");

    private static async Task AwaitRejoinAsync(
        ManagedCluster cluster, TestServer server, TestServer primary)
    {
        await Poll.UntilAsync(
            "its data is replaced", () => server.Log().Contains(Rejoined, StringComparison.Ordinal),
            TimeSpan.FromMinutes(2));
        await cluster.FollowedAsync(primary);
    }

    private static async Task WriteSegmentsAsync(TestServer primary, int count)
    {
        for (int segment = 0; segment < count; segment++)
        {
            await primary.ExecuteAsync("INSERT INTO probe VALUES (1); SELECT pg_switch_wal()");
        }
    }

    // 2 GB of segments that wait for their reuse, and a log as large. They take no room.
    private static async Task AddUnusedFilesAsync(TestServer primary)
    {
        string[] segments =
        [
            .. Enumerable.Range(1, 128)
                .Select(number => $"{primary.DataDirectory}/pg_wal/{2:X8}{9:X8}{number:X8}"),
        ];
        var made = await Command.TryRunAsServerUserAsync("truncate", ["--size=16M", .. segments]);
        var log = await Command.TryRunAsServerUserAsync(
            "truncate", "--size=2G", $"{primary.DataDirectory}/server.log");
        Assert.Equal((0, 0), (made.Status, log.Status));
    }

    [GeneratedRegex("this server is being rewound: 100 % of ([0-9]+) MB")]
    private static partial Regex Fetched();

    private async Task<(ManagedCluster Cluster, TestServer Old, TestServer Primary)> FailOverAsync(
        SmallDisk walDisk)
    {
        var cluster = await ManagedCluster.StartAsync(walDiskOf: id => id == 1 ? walDisk : null);
        Keep(cluster.Servers);
        await cluster.Servers[1].KillAsync();
        return (cluster, cluster.Servers[1], await cluster.PrimaryAsync());
    }

    private async Task<ManagedCluster> StartAsync()
    {
        var cluster = await ManagedCluster.StartAsync(
            configure: server => server.Settings["max_wal_size"] = "1GB");
        Keep(cluster.Servers);
        return cluster;
    }
}
