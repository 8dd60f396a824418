// Hazard 15 and others: snapshots that come too late or take long, and those whose files have been
// damaged since.
using DotNext.Net.Cluster.Consensus.Raft;
using PgRaft.Consensus.Membership;
using PgRaft.Consensus.Tests.Cluster;
using PgRaft.Consensus.Tests.Storage;
using PgRaft.Core;
using PgRaft.Core.Commands;
using Xunit;

namespace PgRaft.Consensus.Tests.Guards;

public sealed class SnapshotGuardTests
{
    [Fact]
    public async Task A_snapshot_overtaken_by_a_newer_one_is_dropped_and_harms_nobody()
    {
        await using var fixture = new LogFixture();
        fixture.Machine.Apply(1, 1, CommandEncoder.KvPut("k"u8, "old"u8));
        var older = fixture.Machine.Capture();
        fixture.Machine.Apply(2, 1, CommandEncoder.KvPut("k"u8, "new"u8));
        fixture.Applier.WriteSnapshot(fixture.Machine.Capture());
        fixture.Applier.WriteSnapshot(older);
        Assert.Null(fixture.Failure);
        Assert.Equal(2, fixture.Snapshots.Current!.Index);
        var restored = new StateMachine();
        Assert.True(Apply.Applier.Restore(fixture.Snapshots, restored));
        Assert.Equal(2, restored.AppliedIndex);
    }

    [Fact]
    public async Task A_snapshot_being_written_does_not_hold_up_applying()
    {
        await using var fixture = new LogFixture();
        fixture.Runtime = fixture.Runtime with { SnapshotIntervalEntries = 5 };
        fixture.Log.ObserveTerm(1);
        fixture.SnapshotGate.Close();
        await fixture.ReceiveAsync(LogFixture.Records(1, 5));
        await fixture.CommitAsync(5);
        await fixture.SnapshotGate.SyncWaits.WaitAsync(TestCluster.Limit);

        await fixture.ReceiveAsync(LogFixture.Records(6, 20));
        await fixture.CommitAsync(20);
        using var soon = new CancellationTokenSource(TimeSpan.FromSeconds(5));
        await fixture.Applier.WaitAppliedAsync(20, soon.Token);

        Assert.Equal(20, fixture.Machine.AppliedIndex);
        Assert.Null(fixture.Snapshots.Current);
    }

    // Sent as it is it would be refused again and again, and nobody could join.
    [Fact]
    public async Task A_snapshot_that_has_been_damaged_since_is_written_anew_and_sent()
    {
        await using var cluster = new TestCluster();
        cluster.Runtime = cluster.Runtime with { MaxLogEntries = 0 };
        var leader = cluster.Add(1);
        leader.Io = new WatchedIo();
        await cluster.StartAllAsync();
        for (int i = 0; i < 300; i++)
        {
            await leader.PutAsync($"k{i}", new string('v', 1000), TestCluster.Limit);
        }

        long index = await leader.Node.SnapshotAsync(TestCluster.Limit);
        string path = Assert.Single(Directory.GetFiles(leader.DataDirectory, "snapshot-*"));
        using (var file = File.OpenWrite(path))
        {
            file.Position = file.Length / 2;
            file.WriteByte(0);
        }

        cluster.Add(2).InitialCluster = [];
        await cluster[2].StartAsync(TestCluster.Limit);
        await leader.Node.AddMemberAsync(cluster[2].Address, TestCluster.Limit);

        Assert.True(cluster[2].Node.Status.SnapshotIndex >= index);
        await cluster.AgreeAsync();
        Assert.Single(cluster.Said(307));
    }

    // Refused, the leader would look for the place where the logs part below its own log.
    [Fact]
    public async Task What_a_snapshot_covers_counts_as_matching()
    {
        await using var source = new LogFixture();
        await using var cluster = new TestCluster();
        var node = cluster.Add(1);
        await node.StartAsync(TestCluster.Limit);

        // As the only member, the node would elect itself and refuse the leader's old term.
        using var two = new AbsentMember(2);
        source.Configurations.Rebase(
            0, Configuration.Found(FakePeer.Founding, [node.Address, two.Address]));
        byte[] file = await source.SnapshotFileAsync(10);
        await using var leader = FakePeer.Call(node.Address, 2);
        Assert.True(await FakePeer.InviteAsync(leader));
        Assert.Equal(
            (byte)Replication.SnapshotAnswer.Accepted,
            await leader.SendSnapshotAsync(1, source.Snapshots.Current!, file));
        Assert.Equal(11, node.Node.Status.FirstIndex);

        var (_, result, lastIndex) = await leader.AppendAsync(1, 5, 1, LogFixture.Records(6, 12));
        Assert.NotEqual(HeartbeatResult.Rejected, result);
        Assert.Equal(12, lastIndex);
        Assert.Equal(12, node.Node.Status.LastIndex);
    }
}
