// A server loses its power before and after each flush that a restart for new settings makes
// (Support/cut_restart.c). It is only started again, and the commands are given once more.
using PgRaft.Cluster.Tests.Harness;

namespace PgRaft.Cluster.Tests;

public sealed class RestartCutTests : ServerTest
{
    private const string Setting = "max_files_per_process";

    private static readonly TimeSpan Patience = TimeSpan.FromMinutes(2);

    // Node 2 loses its power, as a standby and as the primary.
    [Theory]
    [InlineData(1)]
    [InlineData(2)]
    [Trait("Category", "long")]
    public async Task A_power_failure_at_each_flush_needs_at_most_the_same_commands_again(
        int primary)
    {
        // Each of the many timelines leaves a segment of WAL.
        var (made, reason) = await LoopDisk.TryCreateAsync(megabytes: 4096, prefersXfs: false);
        Assert.SkipWhen(made is null, reason);
        using var disk = made;
        var cluster = await ManagedCluster.InitAsync(
            configure: server => server.Settings["fsync"] = server.NodeId == 2 ? "on" : "off",
            placeOf: id => ServerPlace.Loopback with { Volume = id == 2 ? disk.Path : null });
        Keep(cluster.Servers);
        var server = cluster.Servers[2];
        string control = await TestRun.NewDirectoryAsync("control");
        await server.StopAsync();
        await disk.FlushAsync();
        server.BinDirectory = await CuttingAsync(control);
        await server.StartAsync();

        List<string> cuts = [];
        while (true)
        {
            await MakePrimaryAsync(cluster, primary);
            if (await ChangeAsync(cluster, disk, control, cuts.Count + 1) is not { } cut)
            {
                break;
            }

            cuts.Add(cut);
        }

        await server.StopAsync();
        Note($"{cuts.Count} cuts:\n{string.Concat(cuts)}");
        Assert.Contains("before the name of settings.pending\n", cuts);
        Assert.Contains("after the content of settings.before.tmp\n", cuts);
        Assert.Contains("after the name of postgresql.auto.conf\n", cuts);
    }

    private static Task MakePrimaryAsync(ManagedCluster cluster, int id) => Poll.UntilAsync(
        $"node {id} is the primary",
        async () =>
        {
            var primary = await cluster.SettledAsync(Patience);
            if (primary.NodeId != id)
            {
                await primary.ExecuteAsync($"SELECT pgraft_switchover({id})");
            }

            return primary.NodeId == id;
        },
        Patience);

    // Returns where the power has failed, or null if a restart has fewer moments than that.
    private static async Task<string?> ChangeAsync(
        ManagedCluster cluster, LoopDisk disk, string control, int moment)
    {
        var server = cluster.Servers[2];
        string value = $"{1000 + moment}";
        string change = $"SELECT pgraft_set_config('{Setting}', '{value}')";
        File.Delete($"{control}/moments");
        File.Delete($"{control}/reached");
        await File.WriteAllTextAsync($"{control}/at", $"{moment}");
        foreach (string order in (string[])[change, "SELECT pgraft_begin_restart()"])
        {
            await Poll.UntilAsync(
                order,
                async () =>
                    CutOf(control) is not null || await cluster.Servers[1].ScalarAsync<bool>(order),
                Patience);
        }

        await Poll.UntilAsync(
            "the moment, or the end of the restart",
            async () => CutOf(control) is not null || await HasEndedAsync(cluster), Patience);
        string? cut = CutOf(control);
        File.Delete($"{control}/at");
        if (cut is not null)
        {
            disk.ShutDown();
            await server.KillAsync();
            await disk.RemountAsync();
            await server.TryLaunchAsync();
            await Poll.UntilAsync("the first restart ends", () => HasEndedAsync(cluster), Patience);
            await (await cluster.SettledAsync(Patience)).ExecuteAsync(change);
            Assert.Equal((cut, "finished"), (cut, await cluster.RestartAsync(Patience)));
        }

        foreach (var each in cluster.Servers.Servers)
        {
            Assert.Equal((cut, value), (cut, await each.ScalarAsync<string>($"SHOW {Setting}")));
        }

        return cut;
    }

    private static Task<bool> HasEndedAsync(ManagedCluster cluster) => cluster.Servers[1]
        .ScalarAsync<bool>("SELECT count(*) = 0 FROM pgraft.restart WHERE state = 'running'");

    private static string? CutOf(string control) =>
        File.Exists($"{control}/reached") && File.ReadAllText($"{control}/reached") is [_, ..] cut
            ? cut
            : null;

    // A directory with a pg_ctl that starts its server with the library.
    private static async Task<string> CuttingAsync(string control)
    {
        string directory = await TestRun.NewDirectoryAsync("cut");
        await Command.RunAsync(
            "gcc", "-Wall", "-Werror", "-shared", "-fPIC", "-o", $"{directory}/cut.so",
            $"{TestRun.Top}/tests/PgRaft.Cluster.Tests/Support/cut_restart.c", "-ldl");
        await File.WriteAllTextAsync(
            $"{directory}/pg_ctl",
            $"""
            #!/bin/sh
            export CUT_DIRECTORY='{control}'
            LD_PRELOAD='{directory}/cut.so' exec '{TestRun.BinDirectory}/pg_ctl' "$@"

            """);
        await Command.RunAsync("chmod", "a+rx", $"{directory}/pg_ctl");
        return directory;
    }
}
