// What happens to the data of a server while its member keeps its files: it is put back from a disk
// snapshot, made anew, or restored beside the cluster. The others have every acknowledged commit
// first, so none may be lost.
//
// Threading: one task. Failure: a step that does not succeed in time throws, as does a copy that is
// taken for a member.
using System.Globalization;
using PgRaft.Harness;

namespace PgRaft.Chaos.Database;

internal sealed partial class DatabaseFaults
{
    private static readonly TimeSpan QuorumLimit = TimeSpan.FromSeconds(10);

    // By node, for later: by then it is of another epoch, and maybe of another role.
    private readonly Dictionary<int, string> _snapshots = [];

    private async Task PutBackAsync(TestServer server)
    {
        var pause = TimeSpan.FromMilliseconds(_random.Next(ShortestMs, LongestMs));
        bool keepsOne = _random.Next(2) == 0;
        int downMs = _random.Next(2) * _random.Next(LongestMs);
        if (!_snapshots.Remove(server.NodeId, out string? snapshot))
        {
            snapshot = await NewSnapshotPathAsync();
            await TakeSnapshotAsync(server, snapshot);
            if (keepsOne)
            {
                _snapshots[server.NodeId] = await NewSnapshotPathAsync();
                await Command.RunAsync("cp", "-a", snapshot, _snapshots[server.NodeId]);
            }

            await Task.Delay(pause);
        }

        await UntilAnyCanBeLostAsync();
        await server.KillAsync();
        await archive.RescueFromAsync(server);
        await EmptyAsync(server);
        await Command.RunAsync("mv", snapshot, server.DataDirectory);
        await UseWalDiskAsync(server);
        await Task.Delay(downMs);
        await StartAsync(server);
    }

    private async Task MakeAnewAsync(TestServer server)
    {
        await UntilAnyCanBeLostAsync();
        await server.KillAsync();
        _hadNoEffect = !await AnotherWritesAsync();
        if (!_hadNoEffect)
        {
            await archive.RescueFromAsync(server);
            await Poll.UntilAsync(
                $"a base backup for node {server.NodeId}",
                async () =>
                {
                    await EmptyAsync(server);
                    return await Command.TryRunPostgresAsync(
                        TestRun.BinDirectory, "pg_basebackup", "-N", "-R", "-c", "fast",
                        "-d", Standby.ConnectionTo(await cluster.PrimaryAsync()),
                        "-D", server.DataDirectory);
                },
                result => result.Status == 0, StartLimit);
            await UseWalDiskAsync(server);
        }

        await StartAsync(server);
    }

    // With its standby's primary_conninfo. If that standby is down, name and slot are free.
    private async Task StartCopyAsync(TestServer server)
    {
        bool isAlone = _random.Next(2) == 0;
        bool hasPgraft = _random.Next(2) == 0;
        var primary = await cluster.SettledAsync(StartLimit);
        var standby = server != primary ? server : cluster.Servers.Servers.First(s => s != primary);
        await using var copy = await TestServer.CreateEmptyAsync(standby.NodeId);
        await TakeSnapshotAsync(standby, copy.DataDirectory);

        // These take the place of its standby's, whose ports and files are taken.
        copy.SettingsFile = Path.GetFileName(standby.MemberSettingsFile);
        copy.Settings["wal_level"] = standby.Settings.GetValueOrDefault("wal_level", "replica");
        copy.Settings["shared_preload_libraries"] = hasPgraft ? "'pgraft'" : "''";
        copy.Settings["pgraft.data_dir"] = $"'{copy.DirectoryBeside}'";
        if (isAlone)
        {
            await ShutDownAsync(standby);
        }

        var began = DateTime.UtcNow;
        _hadNoEffect = (await copy.TryLaunchAsync()).Status != 0;
        await PauseAsync();
        if (isAlone)
        {
            bool isTaken = await StreamsToAsync(primary, standby.NodeId, began);
            await StartAsync(standby);
            if (isTaken)
            {
                throw new InvalidOperationException(
                    $"node {primary.NodeId} has taken a copy for node {standby.NodeId}");
            }
        }
    }

    private static async Task<bool> StreamsToAsync(TestServer primary, int nodeId, DateTime since)
    {
        try
        {
            return await primary.ScalarAsync<bool>(
                """
                SELECT EXISTS (SELECT FROM pg_stat_replication WHERE backend_start > $2
                    AND application_name LIKE 'pgraft\_' || $1 || '\_%' AND flush_lsn IS NOT NULL)
                """,
                nodeId, since);
        }
        catch (Exception e) when (e is Npgsql.NpgsqlException or TimeoutException)
        {
            return false;
        }
    }

    // A primary that was alone until a moment ago is the only one known to have its commits. Only
    // the leader's log shows when that is over, and a leader that is replaced may not have said it.
    private async Task UntilAnyCanBeLostAsync()
    {
        await cluster.SettledAsync(StartLimit);
        var waited = System.Diagnostics.Stopwatch.StartNew();
        while (waited.Elapsed < QuorumLimit
            && string.CompareOrdinal(LastLogged("[2065]"), LastLogged("[2069]")) > 0)
        {
            await Task.Delay(500);
        }

        await cluster.SettledAsync(StartLimit);
    }

    // A line begins with its time.
    private string? LastLogged(string text) => cluster.Servers.Servers
        .Select(s => s.LogFile).Append(Witness?.LogFile).OfType<string>()
        .Select(file => File.ReadLines(file)
            .LastOrDefault(line => line.Contains(text, StringComparison.Ordinal)))
        .Max(StringComparer.Ordinal);

    private static async Task<string> NewSnapshotPathAsync() =>
        Path.Combine(await TestRun.NewDirectoryAsync("snapshot"), "data");

    // Of data and WAL at one moment: the server stands still meanwhile. A restore_command does not,
    // and may take a file away.
    private async Task TakeSnapshotAsync(TestServer server, string path)
    {
        static string Text(int pid) => pid.ToString(CultureInfo.InvariantCulture);

        await Poll.UntilAsync(
            $"a snapshot of node {server.NodeId}",
            async () =>
            {
                await cluster.SettledAsync(StartLimit);
                await Command.RunAsync("rm", "-rf", path);
                await Command.TryRunAsync("kill", "-STOP", Text(server.Postmaster));
                ServerProcesses.TryUntilStopped([server.Postmaster], StepLimit);
                int[] all = [server.Postmaster, .. ChildrenOf(server)];
                try
                {
                    await Command.TryRunAsync("kill", ["-STOP", .. all.Select(Text)]);
                    return ServerProcesses.TryUntilStopped(all, StepLimit)
                        && (await Command.TryRunAsync("cp", "-aL", server.DataDirectory, path))
                            .Status == 0;
                }
                finally
                {
                    await Command.TryRunAsync("kill", ["-CONT", .. all.Select(Text)]);
                }
            },
            StartLimit);
        File.Delete(Path.Combine(path, "postmaster.pid"));
    }

    private async Task EmptyAsync(TestServer server)
    {
        await Command.RunAsync("rm", "-rf", server.DataDirectory);
        if (hosts.WalDiskOf(server.NodeId) is { } disk)
        {
            await Command.RunAsync("find", disk.Path, "-mindepth", "1", "-delete");
        }
    }

    // Nothing has flushed the new data yet.
    private async Task UseWalDiskAsync(TestServer server)
    {
        await (hosts.WalDiskOf(server.NodeId)?.TakeWalOfAsync(server) ?? Task.CompletedTask);
        await hosts.FlushAsync(server.NodeId);
    }
}
