// Nothing waits for a disk on the thread pool: it has one thread as a rule, and elections need it.
using PgRaft.Consensus.Tests.Cluster;
using PgRaft.Consensus.Tests.Storage;
using Xunit;

namespace PgRaft.Consensus.Tests.Guards;

public sealed class PoolGuardTests
{
    private const int ValueChars = 1024 * 1024;

    [Fact]
    public async Task Nothing_is_written_to_a_disk_by_a_thread_of_the_pool()
    {
        var disk = new WatchedIo();
        await using var cluster = new TestCluster();
        cluster.Runtime = cluster.Runtime with { SnapshotIntervalEntries = 100, MaxLogEntries = 0 };
        for (int id = 1; id <= 4; id++)
        {
            cluster.Add(id).Io = disk;
        }

        // One founds, two join by the log.
        cluster.Found([]);
        await Task.WhenAll(cluster.Nodes.Select(n => n.StartAsync(TestCluster.Limit)));
        await cluster[1].Node.BootstrapAsync(TestCluster.Limit);
        await cluster[1].Node.AddMemberAsync(cluster[2].Address, TestCluster.Limit);
        await cluster[1].Node.AddMemberAsync(cluster[3].Address, TestCluster.Limit);
        string value = new('x', 1000);
        for (int i = 0; i < 300; i++)
        {
            await cluster[1].PutAsync($"k{i}", value, TestCluster.Limit);
        }

        // One joins by a snapshot, another is removed, the leader goes and comes back.
        await cluster[1].Node.SnapshotAsync(TestCluster.Limit);
        await cluster[1].Node.AddMemberAsync(cluster[4].Address, TestCluster.Limit);
        Assert.True(cluster[4].Node.Status.SnapshotIndex > 0);
        await cluster[1].Node.RemoveMemberAsync(2, TestCluster.Limit);
        await cluster[1].Node.ProbeStorageAsync(TestCluster.Limit);
        var former = await cluster.LeaderAsync();
        await former.StopAsync();
        await cluster.LeaderAsync(otherThan: former);
        await former.StartAsync(TestCluster.Limit);
        await cluster[4].Node.WaitAppliedAsync(
            (await cluster.LeaderAsync()).Node.Status.CommitIndex, TestCluster.Limit);

        Assert.False(disk.FromPool.Any(), string.Join(Environment.NewLine, disk.FromPool));
    }

    // Heartbeats to the others go on whatever one that comes back lacks.
    [Fact]
    public async Task What_a_member_lacks_is_not_read_from_a_disk_by_a_thread_of_the_pool()
    {
        var disk = new WatchedIo();
        await using var cluster = new TestCluster();
        cluster.Add(1).Io = disk;
        cluster.Add(2);
        cluster.Found([]);
        await Task.WhenAll(cluster.Nodes.Select(n => n.StartAsync(TestCluster.Limit)));
        await cluster[1].Node.BootstrapAsync(TestCluster.Limit);
        await FillAsync(cluster[1]);

        disk.NotesReads = true;
        await cluster[1].Node.AddMemberAsync(cluster[2].Address, TestCluster.Limit);

        Assert.Equal(0, cluster[2].Node.Status.SnapshotIndex);
        Assert.False(disk.FromPool.Any(), string.Join(Environment.NewLine, disk.FromPool));
    }

    [Fact]
    public async Task The_pool_does_not_read_what_is_applied_after_a_start()
    {
        var disk = new WatchedIo();
        await using var cluster = new TestCluster();
        cluster.Add(1).Io = disk;
        await cluster.StartAllAsync();
        await FillAsync(cluster[1]);
        await cluster[1].StopAsync();

        disk.NotesReads = true;
        await cluster[1].StartAsync(TestCluster.Limit);
        await cluster.UntilAsync(() => cluster[1].Get("k") is not null, "what was written");

        Assert.False(disk.FromPool.Any(), string.Join(Environment.NewLine, disk.FromPool));
    }

    [Fact]
    public async Task An_entry_that_is_asked_for_is_not_read_from_a_disk_by_a_thread_of_the_pool()
    {
        var disk = new WatchedIo();
        await using var cluster = new TestCluster();
        cluster.Add(1).Io = disk;
        await cluster.StartAllAsync();

        long first = await FillAsync(cluster[1]);
        disk.NotesReads = true;
        var entry = await Task.Run(
            () => cluster[1].Node.ReadEntryAsync(first, TestCluster.Limit).AsTask());

        Assert.Equal(first, entry.Index);
        Assert.True(entry.Payload.Length > ValueChars);
        Assert.False(disk.FromPool.Any(), string.Join(Environment.NewLine, disk.FromPool));
    }

    // More than the log keeps in memory; the index of the first.
    private static async Task<long> FillAsync(TestNode node)
    {
        string value = new('x', ValueChars);
        long first = (await node.PutAsync("k", value, TestCluster.Limit)).Index;
        for (int i = 1; i <= 6; i++)
        {
            await node.PutAsync("k", value, TestCluster.Limit);
        }

        return first;
    }
}
