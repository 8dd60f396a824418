// Snapshots: those that are asked for, when one is due, and what follows from changed options.
using PgRaft.Consensus.Storage;
using PgRaft.Consensus.Tests.Cluster;
using PgRaft.Consensus.Tests.Storage;
using PgRaft.Core;
using Xunit;
using LogFixture = PgRaft.Consensus.Tests.Guards.LogFixture;

namespace PgRaft.Consensus.Tests.Recovery;

public sealed class SnapshotByHandTests
{
    private const int DamagedSnapshot = 103;
    private const int NotWritten = 303;

    [Fact]
    public async Task A_snapshot_covers_what_was_applied_and_is_taken_once()
    {
        await using var fixture = new LogFixture();
        await ApplyAsync(fixture, first: 1, last: 3);
        var snapshot = await fixture.Applier.SnapshotAsync(TestCluster.Limit);
        Assert.Equal(3, snapshot.Index);
        Assert.True(File.Exists(snapshot.Path));
        Assert.Same(snapshot, await fixture.Applier.SnapshotAsync(TestCluster.Limit));
        await ApplyAsync(fixture, first: 4, last: 4);
        Assert.Equal(4, (await fixture.Applier.SnapshotAsync(TestCluster.Limit)).Index);
    }

    [Fact]
    public async Task One_that_is_being_written_is_waited_for_and_counts_if_it_covers()
    {
        await using var fixture = new LogFixture();
        await ApplyAsync(fixture, first: 1, last: 3);
        fixture.SnapshotGate.Close();
        var first = fixture.Applier.SnapshotAsync(TestCluster.Limit);
        await fixture.SnapshotGate.SyncWaits;
        var same = fixture.Applier.SnapshotAsync(TestCluster.Limit);
        await ApplyAsync(fixture, first: 4, last: 4);
        var next = fixture.Applier.SnapshotAsync(TestCluster.Limit);
        Assert.False(first.IsCompleted || same.IsCompleted || next.IsCompleted);

        fixture.SnapshotGate.Open();

        Assert.Equal(3, (await first).Index);
        Assert.True((await same).Index >= 3);
        Assert.Equal(4, (await next).Index);
        Assert.Null(fixture.Failure);
    }

    [Fact]
    public async Task With_nothing_applied_there_is_none()
    {
        await using var fixture = new LogFixture();
        var error = await Assert.ThrowsAsync<PgraftException>(
            () => fixture.Applier.SnapshotAsync(TestCluster.Limit));
        Assert.Equal(StatusCode.WrongState, error.Code);
    }

    [Fact]
    public async Task Without_room_the_call_fails_and_the_node_goes_on()
    {
        var disk = new SimulatedDisk();
        await using var cluster = await OneAsync(disk);
        await FillAsync(cluster, keys: 60);
        long before = cluster[1].Node.Status.SnapshotIndex;
        disk.SpaceBytes = disk.UsedBytes + 1000;
        var error = await Assert.ThrowsAsync<PgraftException>(
            () => cluster[1].Node.SnapshotAsync(TestCluster.Limit));
        Assert.Equal(StatusCode.DiskFull, error.Code);
        Assert.Equal(before, cluster[1].Node.Status.SnapshotIndex);
        Assert.False(cluster[1].Node.Failure.IsCompleted);
        long applied = cluster[1].Node.Status.AppliedIndex;
        Assert.Equal(
            [
                $"no snapshot was written at log index {applied}, and the log keeps growing: "
                + error.Message,
            ],
            cluster.Said(NotWritten));

        disk.SpaceBytes = long.MaxValue;
        Assert.True(await cluster[1].Node.SnapshotAsync(TestCluster.Limit) >= applied);
    }

    // Before it has its name, want of room harms nobody. Afterwards nobody knows whether the name
    // is on disk, whatever the reason.
    [Theory]
    [InlineData("Rename", StatusCode.DiskFull, StatusCode.DiskFull)]
    [InlineData("SyncDirectory", StatusCode.DiskFull, StatusCode.IoError)]
    [InlineData("SyncDirectory", StatusCode.IoError, StatusCode.IoError)]
    public async Task One_whose_name_may_not_be_on_disk_ends_the_node(
        string operation, StatusCode thrown, StatusCode expected)
    {
        var disk = new NameTrouble(Enum.Parse<IoOperation>(operation), thrown);
        await using var cluster = new TestCluster();
        cluster.Add(cluster.Prepare(1, disk, TimeProvider.System, founding: true));
        await cluster.StartAllAsync();
        await cluster[1].PutAsync("k", "v", TestCluster.Limit);
        disk.Arm();

        var error = await Assert.ThrowsAsync<PgraftException>(
            () => cluster[1].Node.SnapshotAsync(TestCluster.Limit));

        Assert.Equal(expected, error.Code);
        bool isFinal = expected == StatusCode.IoError;
        Assert.Equal(isFinal, cluster[1].Node.Failure.IsCompleted);
        if (!isFinal)
        {
            Assert.True(await cluster[1].Node.SnapshotAsync(TestCluster.Limit) > 0);
        }
    }

    // As a power failure leaves it that lost the deletion of the older one.
    [Fact]
    public async Task A_damaged_one_is_passed_over_for_an_older_one_and_the_log_says_so()
    {
        var disk = new SimulatedDisk();
        await using var cluster = await OneAsync(disk);
        await FillAsync(cluster, keys: 10);
        await cluster[1].Node.SnapshotAsync(TestCluster.Limit);
        string older = SnapshotOf(cluster[1], disk);
        byte[] content = disk.Content(older);
        await FillAsync(cluster, keys: 20);
        await cluster[1].Node.SnapshotAsync(TestCluster.Limit);
        string newer = SnapshotOf(cluster[1], disk);
        await cluster[1].StopAsync();
        using (var file = disk.Create(older))
        {
            file.Write(0, content);
        }

        disk.Cut(newer, content.Length / 2);
        await cluster[1].StartAsync(TestCluster.Limit);

        await cluster.LeaderAsync();
        await cluster.UntilAsync(() => cluster[1].Get("key 19") is not null, "the log's entries");
        string said = Assert.Single(cluster.Said(DamagedSnapshot));
        Assert.StartsWith(
            "skipped a damaged snapshot: ", said, StringComparison.Ordinal);
        Assert.Contains(newer, said, StringComparison.Ordinal);
    }

    // Nothing more comes that would notice.
    [Fact]
    public async Task A_snapshot_that_became_due_while_one_was_written_is_taken_next()
    {
        await using var fixture = new LogFixture();
        fixture.Runtime = fixture.Runtime with { SnapshotIntervalEntries = 5 };
        fixture.SnapshotGate.Close();
        await ApplyAsync(fixture, first: 1, last: 5);
        await fixture.SnapshotGate.SyncWaits;
        await ApplyAsync(fixture, first: 6, last: 15);
        fixture.SnapshotGate.Open();
        await TestCluster.UntilAsync(() => fixture.Snapshots.Current?.Index == 15);
    }

    // Where a leader is heard of, its rounds are an occasion: here there is none.
    [Fact]
    public async Task A_shorter_interval_takes_effect_at_once()
    {
        await using var cluster = await TestCluster.FoundAsync(2);
        var (leader, followers) = await cluster.RolesAsync();
        for (int i = 0; i < 60; i++)
        {
            await leader.PutAsync($"key {i}", "v", TestCluster.Limit);
        }

        await cluster.AgreeAsync();
        await leader.StopAsync();
        var node = followers[0].Node;
        await cluster.UntilAsync(() => node.Status.LeaderId == 0, "the leader to be missed");
        Assert.Equal(0, node.Status.SnapshotIndex);

        node.Reload(cluster.Runtime with { SnapshotIntervalEntries = 50 });

        await cluster.UntilAsync(
            () => node.Status.SnapshotIndex >= 60, "a snapshot without another entry");
    }

    [Fact]
    public async Task Fewer_entries_are_kept_at_once()
    {
        // About 60 entries fill a segment of 64 KiB.
        await using var cluster = await OneAsync(new SimulatedDisk());
        await FillAsync(cluster, keys: 400);
        await cluster[1].Node.SnapshotAsync(TestCluster.Limit);
        Assert.Equal(1, cluster[1].Node.Status.FirstIndex);
        cluster[1].Node.Reload(cluster.Runtime with { MaxLogEntries = 100 });
        await cluster.UntilAsync(() => cluster[1].Node.Status.FirstIndex > 1, "segments to go");
        long snapshot = cluster[1].Node.Status.SnapshotIndex;
        Assert.InRange(cluster[1].Node.Status.FirstIndex, snapshot - 100 - 70, snapshot - 100 + 1);
    }

    private static async Task<TestCluster> OneAsync(SimulatedDisk disk)
    {
        var cluster = new TestCluster { ElectionTimeout = 100 };
        cluster.Add(cluster.Prepare(1, disk, TimeProvider.System, founding: true));
        await cluster.StartAllAsync();
        return cluster;
    }

    private static string SnapshotOf(TestNode node, SimulatedDisk disk) => Path.Combine(
        node.DataDirectory,
        Assert.Single(disk.List(node.DataDirectory), SnapshotFormat.IsName));

    private static async Task FillAsync(TestCluster cluster, int keys)
    {
        for (int i = 0; i < keys; i++)
        {
            await cluster[1].PutAsync($"key {i}", new string('v', 1000), TestCluster.Limit);
        }
    }

    // As a follower: appended, committed, applied.
    private static async Task ApplyAsync(LogFixture fixture, long first, long last)
    {
        var records = new List<LogRecord>();
        for (long index = first; index <= last; index++)
        {
            records.Add(new LogRecord(index, 1, EntryKind.Empty, default));
        }

        fixture.Log.ObserveTerm(1);
        await fixture.ReceiveAsync([.. records]);
        await fixture.CommitAsync(last);
        await fixture.Applier.WaitAppliedAsync(last, TestCluster.Limit);
    }
}
