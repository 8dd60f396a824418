// A node that begins again from a backup: what it then has, what it refuses, and what a power
// failure in any step leaves of it.
using System.Globalization;
using PgRaft.Consensus.Storage;
using PgRaft.Consensus.Tests.Cluster;
using PgRaft.Consensus.Tests.Faults;
using PgRaft.Consensus.Tests.Guards;
using PgRaft.Consensus.Tests.Storage;
using PgRaft.Consensus.Transport;
using PgRaft.Core;
using Xunit;

namespace PgRaft.Consensus.Tests.Recovery;

[Collection(FaultCollection.Name)]
[Trait("Category", "slow")]
public sealed class RestoreTests : IDisposable
{
    private const int MaxSteps = 400;
    private const int Restored = 152;
    private readonly TemporaryDirectory _directory = new();

    [Fact]
    public async Task A_restored_node_leads_a_new_cluster_with_the_state_of_the_backup()
    {
        await using var old = await TestCluster.FoundAsync(3);
        var info = await BackupAsync(old, keys: 20);
        await old.PutAsync("after", "the backup");
        await using var cluster = await WaitingAsync(PhysicalIo.Instance);
        var node = cluster[1];

        Assert.Equal(info, await node.Node.RestoreAsync(BackupPath, TestCluster.Limit));

        await RequireRestoredAsync(cluster, info);
        Assert.Equal(
            [
                string.Create(
                    CultureInfo.InvariantCulture,
                    $"restored the backup of log index {info.Index} that node {info.NodeId} took "
                    + $"at {info.TakenAt}; node 1 is the only member of the new cluster"),
            ],
            cluster.Said(Restored));
        Assert.True(node.Node.Status.Term > info.CurrentTerm + 1000);
        Assert.Equal(info.Index + 1, node.Node.Status.FirstIndex);
        Assert.Null(node.Get("after"));
        await cluster.PutAsync("new", "it");

        await node.StopAsync();
        await node.StartAsync(TestCluster.Limit);
        await cluster.LeaderAsync();
        Assert.Equal("value 20", node.Get("key 20"));
        await cluster.UntilAsync(() => node.Get("new") == "it", "the log to be applied");
    }

    [Fact]
    public async Task A_node_that_was_invited_can_be_restored()
    {
        await using var old = await TestCluster.FoundAsync(1);
        var info = await BackupAsync(old, keys: 5);
        await using var cluster = await WaitingAsync(PhysicalIo.Instance);
        await using (var leader = FakePeer.Call(cluster[1].Address, 2))
        {
            Assert.True(await FakePeer.InviteAsync(leader, term: 4, lastIndex: 1000));
        }

        await cluster[1].Node.RestoreAsync(BackupPath, TestCluster.Limit);

        await RequireRestoredAsync(cluster, info);
        await cluster[1].StopAsync();
        await cluster[1].StartAsync(TestCluster.Limit);
        await cluster.LeaderAsync();
    }

    [Fact]
    public async Task A_node_that_is_being_restored_is_not_added()
    {
        await using var old = await TestCluster.FoundAsync(1);
        var info = await BackupAsync(old, keys: 5);
        using var disk = new GatedIo
        {
            Holds = (operation, path) => operation == IoOperation.Rename
                && path.EndsWith(".snap", StringComparison.Ordinal),
        };
        await using var cluster = await WaitingAsync(disk);
        await using var other = FakePeer.Call(cluster[1].Address, 2);
        disk.Close();
        var restore = cluster[1].Node.RestoreAsync(BackupPath, TestCluster.Limit);
        await disk.SyncWaits.WaitAsync(TestCluster.Limit);

        var invitation = FakePeer.InviteAsync(other, term: 9_000_000, lastIndex: 1_000_000);

        // What must not happen is given time to.
        await Task.WhenAny(invitation, Task.Delay(200, TestCluster.Limit));
        disk.Open();
        Assert.Equal(info, await restore);
        await Assert.ThrowsAsync<PeerUnavailableException>(() => invitation);
        await RequireRestoredAsync(cluster, info);
    }

    [Fact]
    public async Task A_restored_node_takes_new_members_and_none_of_the_old_cluster()
    {
        await using var old = await TestCluster.FoundAsync(3);
        await BackupAsync(old, keys: 5);
        await using var cluster = await WaitingAsync(PhysicalIo.Instance);
        await cluster[1].Node.RestoreAsync(BackupPath, TestCluster.Limit);

        var refused = await Assert.ThrowsAsync<PgraftException>(() => cluster[1].Node
            .AddMemberAsync(old[2].Address, new CancellationTokenSource(1000).Token));
        Assert.Contains("separate clusters", refused.Detail, StringComparison.Ordinal);
        var second = cluster.Add(
            cluster.Prepare(2, PhysicalIo.Instance, TimeProvider.System, founding: false));
        await second.StartAsync(TestCluster.Limit);
        await cluster[1].Node.AddMemberAsync(second.Address, TestCluster.Limit);

        await cluster.AgreeAsync();
        Assert.Equal("value 5", second.Get("key 5"));
    }

    // The file has its name already, and the next start would find it.
    [Fact]
    public async Task When_it_may_be_on_disk_the_outcome_is_unknown_and_the_node_ends()
    {
        await using var old = await TestCluster.FoundAsync(1);
        var info = await BackupAsync(old, keys: 5);
        var disk = new NameTrouble(IoOperation.SyncDirectory, StatusCode.IoError);
        await using var cluster = await WaitingAsync(disk);
        disk.Arm();

        var error = await Assert.ThrowsAsync<PgraftException>(
            () => cluster[1].Node.RestoreAsync(BackupPath, TestCluster.Limit));

        Assert.Equal(StatusCode.OutcomeUnknown, error.Code);
        Assert.Equal(StatusCode.IoError, (await cluster[1].Node.Failure).Code);
        await cluster[1].StopAsync();
        await cluster[1].StartAsync(TestCluster.Limit);
        await RequireRestoredAsync(cluster, info);
    }

    // The log that was there cannot begin anew after the snapshot.
    [Fact]
    public async Task When_it_is_on_disk_and_the_log_has_no_room_the_outcome_is_unknown()
    {
        await using var old = await TestCluster.FoundAsync(1);
        var info = await BackupAsync(old, keys: 5);
        var disk = new NoNewSegments();
        await using var cluster = await WaitingAsync(disk);
        disk.IsFull = true;

        var error = await Assert.ThrowsAsync<PgraftException>(
            () => cluster[1].Node.RestoreAsync(BackupPath, TestCluster.Limit));

        Assert.Equal(StatusCode.OutcomeUnknown, error.Code);
        await cluster[1].Node.Failure.WaitAsync(TestCluster.Limit);
        await cluster[1].StopAsync();
        disk.IsFull = false;
        await cluster[1].StartAsync(TestCluster.Limit);
        await RequireRestoredAsync(cluster, info);
    }

    [Fact]
    public async Task A_backup_of_another_cluster_is_refused_and_nothing_changes()
    {
        await using var cluster = await WaitingAsync(PhysicalIo.Instance);
        Backups.Write(PhysicalIo.Instance, Backups.State(3), BackupPath, clusterId: "another");
        await RefusedAsync(cluster, "belongs to cluster \"another\"");
    }

    [Fact]
    public async Task A_damaged_backup_is_refused_and_nothing_changes()
    {
        await using var cluster = await WaitingAsync(PhysicalIo.Instance);
        Backups.Write(PhysicalIo.Instance, Backups.State(3), BackupPath);
        byte[] content = await File.ReadAllBytesAsync(BackupPath, TestCluster.Limit);
        content[content.Length / 2] ^= 1;
        await File.WriteAllBytesAsync(BackupPath, content, TestCluster.Limit);
        await RefusedAsync(cluster, "is damaged at offset");
    }

    [Fact]
    public async Task A_node_that_belongs_to_a_cluster_is_not_overwritten()
    {
        await using var cluster = await TestCluster.FoundAsync(1);
        await cluster.PutAsync("k", "v");
        Backups.Write(PhysicalIo.Instance, Backups.State(3), BackupPath);
        var error = await Assert.ThrowsAsync<PgraftException>(
            () => cluster[1].Node.RestoreAsync(BackupPath, TestCluster.Limit));
        Assert.Equal(StatusCode.WrongState, error.Code);
        Assert.Equal("v", cluster[1].Get("k"));
    }

    [Fact]
    public async Task Without_room_the_node_goes_on_waiting()
    {
        var disk = new SimulatedDisk();
        await using var cluster = await WaitingAsync(disk);
        Backups.Write(disk, Backups.State(keys: 50, valueBytes: 10_000));
        disk.SpaceBytes = disk.UsedBytes + 100_000;
        var error = await Assert.ThrowsAsync<PgraftException>(
            () => cluster[1].Node.RestoreAsync(Backups.Path, TestCluster.Limit));
        Assert.Equal(StatusCode.DiskFull, error.Code);
        Assert.Equal(NodeRole.Waiting, cluster[1].Node.Status.Role);
        Assert.Equal(0, cluster[1].Node.Status.Term);

        disk.SpaceBytes = long.MaxValue;
        await cluster[1].Node.RestoreAsync(Backups.Path, TestCluster.Limit);
        Assert.Equal(NodeRole.Leader, cluster[1].Node.Status.Role);
    }

    [Theory]
    [InlineData(Survival.Nothing)]
    [InlineData(Survival.Everything)]
    [InlineData(Survival.Random)]
    internal async Task A_power_failure_leaves_nothing_or_all(Survival survival)
    {
        bool[] seen = [false, false];
        for (int step = 1; step < MaxSteps; step++)
        {
            var disk = new SimulatedDisk();
            await using var cluster = await WaitingAsync(disk);
            var info = Backups.Write(disk, Backups.State(keys: 5));
            disk.PowerOffAtStep = disk.Steps + step;
            bool restored = await UntilPowerFails.RunAsync(
                cluster[1], disk, n => n.RestoreAsync(Backups.Path, TestCluster.Limit));
            bool finished = !disk.IsOff;
            await cluster[1].StopAsync();
            cluster[1].Io = disk.Reboot(survival, new Random(step));
            await cluster[1].StartAsync(TestCluster.Limit);

            bool isThere = cluster[1].Node.Status.Role != NodeRole.Waiting;
            Assert.True(isThere || !restored, $"step {step}: it is gone");
            seen[isThere ? 1 : 0] = true;
            await RequireNothingOrAllAsync(cluster, isThere, info);
            if (finished)
            {
                Assert.Equal([true, true], seen);
                return;
            }
        }

        Assert.Fail("restoring never ended");
    }

    public void Dispose() => _directory.Dispose();

    private string BackupPath => _directory["backup"];

    private static async Task RequireNothingOrAllAsync(
        TestCluster cluster, bool isThere, BackupInfo info)
    {
        if (isThere)
        {
            await RequireRestoredAsync(cluster, info);
            return;
        }

        var status = cluster[1].Node.Status;
        Assert.Equal((0, 0), (status.LastIndex, status.SnapshotIndex));
        Assert.Equal(0, cluster[1].Node.ClusterIncarnation);
        await cluster[1].Node.RestoreAsync(Backups.Path, TestCluster.Limit);
        await RequireRestoredAsync(cluster, info);
    }

    private static async Task RequireRestoredAsync(TestCluster cluster, BackupInfo info)
    {
        await cluster.LeaderAsync();
        var node = cluster[1];
        Assert.Equal(info.Index, node.Node.Status.SnapshotIndex);
        Assert.Equal(info.StateHash, node.Hash());
        Assert.Equal(info.Revision, node.StateMachine.Kv.Revision);
        Assert.Equal([node.Address], node.Node.GetMembers().Select(m => m.Address));
    }

    private static async Task<TestCluster> WaitingAsync(IStorageIo io)
    {
        var cluster = new TestCluster { ElectionTimeout = 100 };
        cluster.Add(cluster.Prepare(1, io, TimeProvider.System, founding: false));
        await cluster[1].StartAsync(TestCluster.Limit);
        return cluster;
    }

    private async Task<BackupInfo> BackupAsync(TestCluster cluster, int keys)
    {
        for (int i = 1; i <= keys; i++)
        {
            await cluster.PutAsync($"key {i}", $"value {i}");
        }

        var leader = await cluster.LeaderAsync();
        await leader.Node.ReadBarrierAsync(TestCluster.Limit);
        return await leader.Node.BackupAsync(BackupPath, TestCluster.Limit);
    }

    private async Task RefusedAsync(TestCluster cluster, string reason)
    {
        string[] before = Contents(cluster[1].DataDirectory);
        var error = await Assert.ThrowsAsync<PgraftException>(
            () => cluster[1].Node.RestoreAsync(BackupPath, TestCluster.Limit));
        Assert.Equal(StatusCode.BadArgument, error.Code);
        Assert.Contains(reason, error.Message, StringComparison.Ordinal);
        Assert.Equal(NodeRole.Waiting, cluster[1].Node.Status.Role);
        Assert.Equal(before, Contents(cluster[1].DataDirectory));
    }

    private static string[] Contents(string directory) =>
        [.. Directory.EnumerateFiles(directory, "*", SearchOption.AllDirectories).Order()];

    private sealed class NoNewSegments : HookedIo
    {
        public volatile bool IsFull;

        protected override void Before(IoOperation operation, string path)
        {
            if (IsFull && operation == IoOperation.Create
                && Path.GetFileName(path).StartsWith("segment", StringComparison.Ordinal))
            {
                throw new PgraftException(StatusCode.DiskFull, $"no room for \"{path}\"");
            }
        }
    }
}
