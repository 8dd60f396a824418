// The rules of architecture.md that show only in a running server: where the core is loaded,
// which signals its threads take, how starts and stops are spaced and bounded, and that nothing the
// core says on its way out is lost.

using System.Diagnostics;
using System.Globalization;
using System.Text.RegularExpressions;
using PgRaft.Cluster.Tests.Harness;
using PgRaft.Cluster.Tests.Support;

namespace PgRaft.Cluster.Tests;

public sealed class HostRulesTests : ServerTest
{
    private const string Core = "pgraft_core.so";

    private static readonly TimeSpan RestartTime = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan FirstHold = TimeSpan.FromSeconds(4);
    private static readonly TimeSpan StopLimit = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan Slack = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(40);

    [Fact]
    public async Task The_core_is_loaded_in_the_worker_alone()
    {
        var cluster = await NewClusterAsync(1, Founding.AddNode);
        var server = cluster[1];
        await using var connection = await server.OpenAsync();
        Assert.True(await connection.ScalarAsync<bool>("SELECT pgraft_kv_put('k', 'v')"));
        Assert.True(await connection.ScalarAsync<bool>("SELECT pgraft_is_leader()"));
        var backend = await connection.ScalarAsync<int>("SELECT pg_backend_pid()");
        int[] others = [server.Postmaster, .. ServerProcesses.ChildrenOf(server.Postmaster)
            .Where(pid => pid != server.WorkerPid)];

        Assert.Contains(backend, others);
        Assert.Contains("pgraft.so", Mapped(backend), StringComparison.Ordinal);
        Assert.Contains(Core, Mapped(server.WorkerPid), StringComparison.Ordinal);
        Assert.All(
            others, pid => Assert.DoesNotContain(Core, Mapped(pid), StringComparison.Ordinal));
    }

    // The preloaded library aborts at its end where the core is, as one may that threads still use.
    [Fact]
    public async Task A_worker_leaves_without_the_destructors_of_its_libraries()
    {
        var preload = await Preload.CreateAsync();
        var server = (await NewClusterAsync(
            1, Founding.AddNode, s => s.BinDirectory = preload.BinDirectory))[1];
        await using var survivor = await server.OpenAsync();
        var started = await survivor.ServerStartAsync();
        var worker = server.WorkerPid;
        Assert.True(await Preload.IsInAsync(worker));

        await Command.RunAsync("kill", "-TERM", $"{worker}");
        await Poll.UntilAsync("the worker has ended", () => server.WorkerPid != worker);
        await server.WaitForStateAsync("RUNNING", Patience);

        Assert.Equal(started, await survivor.ServerStartAsync());
    }

    // A service begins with 1024 as a rule; clients and members may use that up.
    [Fact]
    public async Task The_worker_raises_its_limit_of_open_files_and_no_other_process_has_more()
    {
        var server = (await NewClusterAsync(1, Founding.AddNode))[1];
        await RestartWorkerWithAsync(server, "--nofile=512:");
        await server.WaitForStateAsync("RUNNING", Patience);

        var (soft, hard) = OpenFiles(server.WorkerPid);
        Assert.Equal(Math.Min(hard, 16_384), soft);
        await using var connection = await server.OpenAsync();
        Assert.Equal(
            512, OpenFiles(await connection.ScalarAsync<int>("SELECT pg_backend_pid()")).Soft);
    }

    // The runtime would abort, and that restarts every backend.
    [Fact]
    public async Task Without_address_space_the_worker_fails_and_nothing_else()
    {
        var server = (await NewClusterAsync(1, Founding.AddNode))[1];
        await using var survivor = await server.OpenAsync();
        var started = await survivor.ServerStartAsync();

        await RestartWorkerWithAsync(server, "--as=8000000000:");

        await server.WaitForStateAsync("ERROR", Patience);
        await server.WaitForLogAsync("cluster worker failed: .*17 GiB of address space");
        Assert.Equal(started, await survivor.ServerStartAsync());
    }

    // HUP, INT, QUIT, USR1, USR2, PIPE, ALRM, TERM, CHLD, URG are PostgreSQL's; the runtime needs
    // FPE, SEGV and the first real-time signal.
    [Fact]
    public async Task Threads_of_the_core_leave_PostgreSQLs_signals_alone_and_take_their_own()
    {
        int[] postgres = [1, 2, 3, 10, 12, 13, 14, 15, 17, 23];
        int[] runtime = [8, 11, 34];
        var cluster = await NewClusterAsync(1, Founding.AddNode);
        var worker = cluster[1].WorkerPid;
        var threads = ServerProcesses.OfThreads(worker, "SigBlk:")
            .ToDictionary(thread => thread.Key, thread => Convert.ToUInt64(thread.Value, 16));
        Assert.True(threads.Remove(worker, out ulong own));

        Assert.NotEmpty(threads);
        foreach (var (thread, blocked) in threads)
        {
            Assert.All(postgres, s => Assert.True(IsIn(blocked, s), $"{s} open in {thread}"));
            Assert.All(runtime, s => Assert.False(IsIn(blocked, s), $"{s} blocked in {thread}"));
        }

        // URG wakes a latch through a descriptor, and is blocked by PostgreSQL itself.
        Assert.All(
            postgres.Except([23]),
            s => Assert.False(IsIn(own, s), $"{s} blocked in the main thread"));
    }

    [Fact]
    public async Task Hooks_of_other_extensions_are_called()
    {
        string probe = await OtherExtension.BuildAsync("hook_probe");
        var server = await NewServerAsync();
        server.Settings["shared_preload_libraries"] = $"'{probe},pgraft'";

        await server.StartNewAsync("WAITING");

        Assert.Contains("hook probe: request", server.Log(), StringComparison.Ordinal);
        Assert.Contains("hook probe: startup", server.Log(), StringComparison.Ordinal);
        Assert.True(await server.ScalarAsync<bool>("SELECT pgraft_init()"));
    }

    [Fact]
    [Trait("Category", "timed")]
    public async Task Failed_starts_are_spaced_out_and_a_reload_tries_at_once()
    {
        var bin = await OtherCore.MakeAsync(core => Task.CompletedTask);
        var server = await NewServerAsync(binDirectory: bin);
        await server.StartAsync();

        // The second start comes with the worker, the third is held, and so would be the fourth.
        var failures = await FailuresAsync(server, 3);
        IsAbout(failures[1] - failures[0], RestartTime);
        IsAbout(failures[2] - failures[1], FirstHold + RestartTime);

        await Poll.UntilAsync("the fourth worker waits", async () =>
        {
            await WakePostmasterAsync(server);
            return server.WorkerPid != 0;
        });
        await server.ReloadAsync();
        failures = await FailuresAsync(server, 4);
        IsNotHeld(failures[3] - failures[2]);

        // A reload while there is no worker counts for the next one.
        await Poll.UntilAsync("the worker is gone", () => server.WorkerPid == 0);
        await server.ReloadAsync();
        failures = await FailuresAsync(server, 5);
        IsNotHeld(failures[4] - failures[3]);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task The_last_words_of_a_core_are_in_the_log(bool fails)
    {
        var server = await HostileServerAsync();

        if (fails)
        {
            await server.PutAsync("fail", "");
            await server.WaitForLogAsync("the cluster worker failed: the log cannot be written");
        }
        else
        {
            await server.StopAsync();
        }

        Assert.Contains("pgraft: hostile: last words", server.Log(), StringComparison.Ordinal);
    }

    // What the main thread makes of them, by level and text: see babble[] in hostile_core.c.
    [Fact]
    public async Task Records_of_every_kind_are_one_line_each_and_no_error_ends_the_worker()
    {
        var server = await HostileServerAsync();
        var worker = server.WorkerPid;

        await server.PutAsync("babble", "");

        await server.WaitForLogAsync("pgraft: \\[10\\]");
        Assert.Equal(
            [
                "LOG:  pgraft: [111] hostile: information",
                "LOG:  pgraft: hostile: no event",
                "LOG:  pgraft: hostile: less than an event",
                "WARNING:  pgraft: [2147483647] hostile: a warning",
                "ERROR:  pgraft: [2015] hostile: an error",
                "LOG:  pgraft: [302] debug: hostile: details",
                "LOG:  pgraft: [7] hos tile: %s%n",
                "LOG:  pgraft: [8] hostile: one LOG:  pgraft: [9] two  [2J  three",
                "LOG:  pgraft: [8] hostile: a?b?(c???d€e???",
                $"LOG:  pgraft: [10] {new string('c', 63)}: {new string('t', 1023)}",
            ],
            server.Log().Split('\n')
                .Where(line => line.Contains($"[{worker}]", StringComparison.Ordinal))
                .Select(line => line[(line.IndexOf("worker ", StringComparison.Ordinal) + 7)..]));
        Assert.Equal(worker, server.WorkerPid);
        Assert.Equal("RUNNING", await server.WorkerStateAsync());
    }

    [Fact]
    [Trait("Category", "timed")]
    public async Task A_core_that_does_not_stop_is_left_after_five_seconds()
    {
        var server = await HostileServerAsync();
        await server.PutAsync("hang", "");

        var clock = Stopwatch.StartNew();
        await server.StopAsync();

        Assert.True(clock.Elapsed >= StopLimit, $"{clock.Elapsed}");
        TimeLimit.Check("the stop", clock.Elapsed, StopLimit + Slack);
        Assert.Contains(
            "the core did not stop within 5000 ms", server.Log(), StringComparison.Ordinal);
    }

    // tests/abi/hostile_core.c
    private async Task<TestServer> HostileServerAsync()
    {
        var bin = await OtherCore.FromSourceAsync("hostile_core.c");
        var server = await NewServerAsync(binDirectory: bin);
        await server.StartNewAsync("RUNNING");
        return server;
    }

    private static void IsAbout(TimeSpan pause, TimeSpan expected)
    {
        Assert.True(pause >= expected - (RestartTime / 2), $"{pause}");
        TimeLimit.Check("between two starts", pause, expected + Slack);
    }

    // Each hold is twice the one before.
    private static void IsNotHeld(TimeSpan pause)
    {
        Assert.True(pause < 2 * FirstHold, $"{pause}");
        TimeLimit.Check("between two starts", pause, RestartTime + Slack);
    }

    // When the worker failed, by the log's own times.
    private static async Task<TimeSpan[]> FailuresAsync(TestServer server, int count)
    {
        var found = await Poll.UntilAsync(
            $"{count} failed starts",
            async () =>
            {
                await WakePostmasterAsync(server);
                return Regex.Matches(
                    server.Log(),
                    @"^\S+ (\S+) .*FATAL: .*the cluster worker failed", RegexOptions.Multiline);
            },
            failures => failures.Count >= count,
            Patience);
        return [.. found.Select(
            f => TimeSpan.Parse(f.Groups[1].Value, CultureInfo.InvariantCulture))];
    }

    // Before 16, a postmaster can sleep through the time to start a worker again, until a client
    // connects (architecture.md).
    private static Task WakePostmasterAsync(TestServer server) => server.ExecuteAsync("SELECT 1");

    // A worker inherits the postmaster's limits.
    private static async Task RestartWorkerWithAsync(TestServer server, string limit)
    {
        var worker = server.WorkerPid;
        var limited = await Command.TryRunAsServerUserAsync(
            "prlimit", "--pid", $"{server.Postmaster}", limit);
        Assert.True(limited.Status == 0, limited.Output);
        await Command.RunAsync("kill", "-TERM", $"{worker}");
        await Poll.UntilAsync("the worker has ended", () => server.WorkerPid != worker);
    }

    private static (int Soft, int Hard) OpenFiles(int pid)
    {
        string[] words = ServerProcesses.LimitOf(pid, "Max open files");
        Assert.True(words.Length > 0, $"Process {pid} is gone.");
        return (
            int.Parse(words[0], CultureInfo.InvariantCulture),
            int.Parse(words[1], CultureInfo.InvariantCulture));
    }

    // Empty for a process that has ended, as an autovacuum worker may have.
    private static string Mapped(int pid) => ServerProcesses.MappingsOf(pid);

    private static bool IsIn(ulong signals, int signal) => (signals >> (signal - 1) & 1) != 0;
}
