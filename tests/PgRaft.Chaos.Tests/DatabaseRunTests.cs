// A managed database under faults, for a short while. With the faults of servers, the seeds are of
// runs that have found defects.
using PgRaft.Chaos.Database;

namespace PgRaft.Chaos.Tests;

public sealed class DatabaseRunTests
{
    private const string OfServers =
        "kill-server,kill-postmaster,kill-worker,kill-backend,kill-all,kill-twice,stop,"
        + "freeze-server,freeze-worker,freeze-replication,promote-by-hand,kill-in-failover,"
        + "hang-disk,fill-disk,pause-replay,switchover,cancel,terminate,cut-off";

    private const string OfMembers =
        "one-way-cut,slow-replication,transfer,replace-member,flip-log";

    // Beside other tests, clients commit some hundred times a second. They go at full speed in the
    // runs before a release, and in those of `make chaos`.
    public DatabaseRunTests() => Harness.InsertLoad.RestsBetweenFaults =
        Harness.TestRun.SharesMachine
        && TestContext.Current.Test?.Traits.GetValueOrDefault("Category")?.Contains("release")
            != true;

    [Theory]
    [InlineData("sync", "1", OfServers)]
    [InlineData("async", "10", OfServers, Traits = ["Category", "release"])]
    [InlineData("strict", "2", OfMembers, Traits = ["Category", "release"])]
    public async Task No_more_is_lost_than_the_mode_allows_and_every_server_comes_back(
        string mode, string seed, string faults)
    {
        var (status, report) = await RunAsync(
            "--seconds", "15", "--seed", seed, "--faults", faults, "--database", mode);

        Assert.True(status == 0, report);
        Assert.Matches("inserts acknowledged: [1-9]", report);
        Assert.Matches("sums of the accounts read: [1-9]", report);
        Assert.Matches("called itself read-write: [1-9]", report);
        Assert.Contains("the archive restore all rows", report, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Read_replicas_that_were_ahead_come_back_and_give_no_stale_read()
    {
        var (status, report) = await RunAsync(
            "--seconds", "1", "--seed", "1", "--faults", "replicas-ahead", "--database", "sync",
            "--replicas", "2");

        Assert.True(status == 0, report);
        Assert.Matches("current reads: [1-9]", report);
    }

    [Fact]
    [Trait("Category", "release")]
    public async Task Poolers_that_are_killed_and_frozen_lose_nothing_and_give_no_stale_read()
    {
        var (status, report) = await RunAsync(
            "--seconds", "40", "--seed", "1", "--database", "sync", "--poolers", "2", "--faults",
            "pooler-switchover,pooler-killed,pooler-pgbouncer-killed,pooler-frozen,"
                + "pooler-pgbouncer-frozen,pooler-both-frozen,pooler-misses-failover,"
                + "pooler-abandoned");

        Assert.True(status == 0, report);
        Assert.Matches("reads through 2 poolers: [1-9]", report);
    }

    // With this seed the one fault hits the primary.
    [Fact]
    public async Task The_controls_show_a_stale_read_and_a_hole_in_the_archive()
    {
        var (status, report) = await RunAsync(
            "--seconds", "1", "--seed", "1", "--faults", "worker-stays-frozen",
            "--database", "sync", "--stale-reads", "--archive-hole",
            "--output", Path.Combine(Harness.TestRun.Directory, "controls"));

        Assert.True(status == 1, report);
        Assert.Matches("a stale read: node 1 .* called itself read-write", report);
        Assert.Contains("was asked for a current read", report, StringComparison.Ordinal);
        Assert.Contains("the archive does not restore", report, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Power_failures_lose_no_commit_and_every_server_comes_back_without_help()
    {
        var (status, report) = await RunWithPowerAsync(
            "--seconds", "25", "--seed", "1",
            "--faults", "power-all,power-in-rewind,power-in-promotion,power-in-config-set");

        Assert.True(status == 0, report);
        Assert.Matches("inserts acknowledged: [1-9][0-9]*, of them lost: 0", report);
        Assert.Matches("unflushed files that power failures have lost: [1-9]", report);
    }

    // A run does not flush the disks of a witness and of replicas, so they keep only the files that
    // their join has flushed. A replica's postgresql.conf is not covered: the harness rewrites it.
    [Fact]
    [Trait("Category", "release")]
    public async Task A_witness_and_replicas_that_have_just_joined_survive_a_power_failure()
    {
        var (status, report) = await RunWithPowerAsync(
            "--seconds", "1", "--seed", "1", "--faults", "power-all", "--witness",
            "--replicas", "2");

        Assert.True(status == 0, report);
        Assert.Matches("unflushed files that power failures have lost: [1-9]", report);
    }

    [Fact]
    public async Task The_control_without_flushes_loses_commits_in_a_power_failure()
    {
        var (status, report) = await RunWithPowerAsync(
            "--seconds", "1", "--seed", "1", "--faults", "power-all", "--no-fsync",
            "--output", Path.Combine(Harness.TestRun.Directory, "no-fsync"));

        Assert.True(status == 1, report);
        Assert.Matches("lacks [1-9][0-9]* acknowledged rows", report);
    }

    [Fact]
    [Trait("Category", "long")]
    public async Task Bad_disks_and_links_lose_no_commit_and_every_server_comes_back()
    {
        await RequireDisksAndNetworkAsync();
        var (status, report) = await RunAsync(
            "--seconds", "600", "--faults", "grey", "--database", "sync", "--poolers", "1");

        Assert.True(status == 0, report);
    }

    internal static async Task RequireDisksAndNetworkAsync()
    {
        var (disk, reason) = await Harness.LoopDisk.TryCreateAsync(16, prefersXfs: false);
        disk?.Dispose();
        var (network, other) = await Network.NodeNetwork.TryCreateAsync(1);
        network?.Dispose();
        Assert.SkipWhen(disk is null || network is null, $"{reason} {other}");
    }

    private static async Task<(int Status, string Report)> RunWithPowerAsync(
        params string[] arguments)
    {
        await RequireDisksAndNetworkAsync();
        return await RunAsync([.. arguments, "--database", "sync"]);
    }

    private static async Task<(int Status, string Report)> RunAsync(params string[] arguments)
    {
        var lines = new List<string>();
        int status = await DatabaseRun.RunAsync(ChaosOptions.Parse(arguments), lines.Add);
        return (status, string.Join('\n', lines));
    }
}
