// Power failures of one host or of all, at any time or in the middle of pgraft's own work. After
// one, a server is started once and with its files as they are, as a boot would start it. Only a
// command of the program that was cut short is given again, as the manual says.
//
// Threading: one task. Failure: a server that does not start throws, as does a setting that was
// confirmed and is not in force.
using System.Diagnostics;
using PgRaft.Harness;

namespace PgRaft.Chaos.Database;

internal sealed partial class DatabaseFaults
{
    private const int WatchMs = 2;

    // A power failure comes at most so long after the step that it is meant for has begun.
    private const int StepMs = 400;

    private static readonly TimeSpan WorkLimit = TimeSpan.FromSeconds(30);

    // Each value that the run sets is a new one.
    private int _settingValue = 1000;

    private int[] AllNodes => [.. Enumerable.Range(1, hosts.Powered.Count)];

    // "pgraft backup setup" makes servers copy themselves from the backups.
    private string Copier => options.HasBackups ? "pgbackrest.real" : "pg_basebackup";

    public static bool IsOfPower(string kind) =>
        kind.StartsWith("power-", StringComparison.Ordinal);

    private PoweredHost HostOf(int nodeId) => hosts.Powered[nodeId - 1];

    // Null for the witness.
    private TestServer? ServerOf(int nodeId) =>
        cluster.Servers.Servers.Concat(Replicas).FirstOrDefault(s => s.NodeId == nodeId);

    private int[] OneOrAll(TestServer server) => _random.Next(3) == 0 ? AllNodes : [server.NodeId];

    private async Task CutPowerAsync(params int[] nodes)
    {
        await PoweredHost.CutAsync([.. nodes.Select(HostOf)], commitsJournal: _random.Next(2) == 0);
        Array.ForEach(nodes, id => ServerOf(id)?.ForgetPostmaster());
    }

    private Task BootAsync(params int[] nodes) => Task.WhenAll(nodes.Select(async id =>
    {
        await HostOf(id).PowerOnAsync();
        if (ServerOf(id) is not { } server)
        {
            await Witness!.StartAsync();
        }
        else if (await server.TryBootAsync() is { Status: not 0 } failed)
        {
            throw new InvalidOperationException(
                $"the server of node {id} does not start after a power failure: "
                    + failed.Output + string.Join('\n', server.Log().Split('\n').TakeLast(6)));
        }
    }));

    private async Task LosePowerAsync(params int[] nodes)
    {
        await (options.NoFsync ? StopFlushingAsync() : Task.CompletedTask);
        await CutPowerAsync(nodes);
        await Task.Delay(_random.Next(nodes.Length == 1 ? LongestMs : ShortestMs));
        await BootAsync(nodes);
    }

    private async Task LosePowerOfPrimaryAsync() =>
        await LosePowerAsync((await cluster.PrimaryAsync(StartLimit)).NodeId);

    // The control. It begins with everything on the disks, so that the servers can start again.
    private async Task StopFlushingAsync()
    {
        var primary = await cluster.SettledAsync(StartLimit);
        foreach (var server in cluster.Servers.Servers)
        {
            await hosts.FlushAsync(server.NodeId);
            server.Settings["fsync"] = "off";
            await server.ReloadAsync();
        }

        const string Rows = "SELECT count(*) FROM load";
        long before = await primary.ScalarAsync<long>(Rows);
        await Poll.UntilAsync(
            "commits without a flush", () => primary.ScalarAsync<long>(Rows),
            rows => rows > before + 100, StartLimit);
    }

    private Task LosePowerInPromotionAsync() => InterruptFailoverAsync(
        server => CutPowerAsync(server.NodeId),
        (primary, second) => BootAsync(primary.NodeId, second.NodeId));

    // Its program recovers the data and prepares, before pg_rewind runs.
    private Task LosePowerInRewindAsync() =>
        LosePowerInRejoinAsync(_random.Next(2) == 0 ? "pgraft" : "pg_rewind", isCopied: false);

    // A primary gets WAL that no standby has, and comes back after it was replaced.
    private async Task LosePowerInRejoinAsync(string program, bool isCopied)
    {
        var old = await WriteWalThatMembersLackAsync();
        await CutPowerAsync(old.NodeId);
        _hadNoEffect = !await AnotherWritesAsync();
        var host = HostOf(old.NodeId);
        await host.PowerOnAsync();

        // pg_rewind fails on a directory that it cannot read, and the server is copied instead.
        string obstacle = Path.Combine(old.DataDirectory, "unreadable");
        if (isCopied)
        {
            await archive.RescueFromAsync(old);
            Directory.CreateDirectory(obstacle, UnixFileMode.None);
        }

        var boot = old.TryBootAsync();
        _hadNoEffect |= !await WatchAsync(() => Runs(host, program));
        if (isCopied)
        {
            Directory.Delete(obstacle);
            await host.FlushAsync();
        }

        await Task.Delay(_random.Next(StepMs));
        await CutPowerAsync(old.NodeId);

        // Whatever has become of that start, its server is gone.
        await ((Task)boot).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        old.ForgetPostmaster();
        await BootAsync(old.NodeId);
    }

    private async Task LosePowerInReinitAsync()
    {
        var server = cluster.Servers.Servers.First(s => hosts.WalDiskOf(s.NodeId) is null);
        var host = HostOf(server.NodeId);
        await MakeStandbyAsync(server);
        await UntilAnyCanBeLostAsync();
        await archive.RescueFromAsync(server);
        string[] reinit = ["reinit", "--yes"];
        var command = ProgramSetup.TryRunAsync(server, reinit);
        await WatchAsync(() => command.IsCompleted || Runs(host, "pg_basebackup"));
        await RunOnAsync(command, _random.Next(StepMs * 5));
        await CutPowerAsync(server.NodeId);
        await command;

        // The boot's start fails where the data is set aside, or is not complete.
        await host.PowerOnAsync();
        await server.TryBootAsync();
        await RepeatAsync(server, reinit);
        server.FindPostmaster();
        foreach (string old in Directory.GetDirectories(host.Place.Volume!, "data.old.*"))
        {
            Directory.Delete(old, recursive: true);
        }
    }

    private async Task LosePowerInSwitchoverAsync(TestServer server)
    {
        var primary = await cluster.SettledAsync(StartLimit);
        var command = ProgramSetup.TryRunAsync(primary, "switchover");
        await InterruptAsync(command, OneOrAll(server));
    }

    private async Task LosePowerInConfigSetAsync(TestServer server)
    {
        await cluster.SettledAsync(StartLimit);
        int value = ++_settingValue;
        var command = ProgramSetup.TryRunAsync(server, "config", "set", $"work_mem={value}kB");
        if (await InterruptAsync(command, OneOrAll(server)))
        {
            await AwaitSettingAsync("work_mem", value);
        }
    }

    // When it is this server's turn, and it tries the new value.
    private async Task LosePowerInRestartAsync(TestServer server)
    {
        const string Setting = "max_files_per_process";
        string[] restart = ["restart", "--pending", "--yes"];
        var primary = await cluster.SettledAsync(StartLimit);
        int value = ++_settingValue;
        await RepeatAsync(primary, "config", "set", $"{Setting}={value}");
        int checkpointer = ChildrenOf(server).FirstOrDefault(
            pid => TitleOf(pid).Contains("checkpointer", StringComparison.Ordinal));
        var command = ProgramSetup.TryRunAsync(primary, restart);
        await WatchAsync(() => command.IsCompleted || !ServerProcesses.Exists(checkpointer));
        _hadNoEffect = command.IsCompleted;
        await Task.Delay(_random.Next(StepMs));
        int[] nodes = OneOrAll(server);
        await CutPowerAsync(nodes);
        await BootAsync(nodes);
        await ((Task)command).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        await RepeatAsync(await cluster.SettledAsync(StartLimit), restart);
        await AwaitSettingAsync(Setting, value);
    }

    private static async Task RunOnAsync(Task command, int atMostMs) =>
        await command.WaitAsync(TimeSpan.FromMilliseconds(atMostMs))
            .ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);

    // At some moment of a command, or just after its end. Returns whether it has succeeded.
    private async Task<bool> InterruptAsync(Task<CommandResult> command, int[] nodes)
    {
        await RunOnAsync(command, _random.Next(StepMs << _random.Next(4)));
        await CutPowerAsync(nodes);
        await BootAsync(nodes);
        await ((Task)command).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        return command is { IsCompletedSuccessfully: true, Result.Status: 0 };
    }

    // It may be refused while the cluster is not yet whole. 6 says that it was done even so.
    private static Task<CommandResult> RepeatAsync(TestServer server, params string[] arguments) =>
        Poll.UntilAsync(
            $"\"pgraft {string.Join(' ', arguments)}\" on node {server.NodeId}",
            () => ProgramSetup.TryRunAsync(server, arguments), result => result.Status is 0 or 6,
            StartLimit);

    private Task<int[]> AwaitSettingAsync(string name, int value) => Task.WhenAll(
        cluster.Servers.Servers.Concat(Replicas).Select(server => Poll.UntilAsync(
            $"node {server.NodeId} has the confirmed {name} = {value}",
            () => server.ScalarAsync<int>(
                "SELECT setting::int FROM pg_settings WHERE name = $1", name),
            setting => setting == value, StartLimit)));

    private static bool Runs(PoweredHost host, string program) =>
        host.Processes.Any(pid => ServerProcesses.NameOf(pid) == program);

    // More often than Poll, for steps that take some milliseconds. False if it does not happen.
    private static async Task<bool> WatchAsync(Func<bool> hasHappened)
    {
        for (var waited = Stopwatch.StartNew(); waited.Elapsed < WorkLimit;)
        {
            if (hasHappened())
            {
                return true;
            }

            await Task.Delay(WatchMs);
        }

        return false;
    }
}
