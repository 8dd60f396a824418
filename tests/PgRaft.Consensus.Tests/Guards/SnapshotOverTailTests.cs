// A snapshot from the leader that ends within what is in the log's memory only.
//
// Threading: one log a test, whose syncs wait. Failure: the deadline of a wait.
using DotNext.IO.Log;
using DotNext.Net.Cluster.Consensus.Raft;
using PgRaft.Consensus.Engine;
using PgRaft.Consensus.Tests.Cluster;
using PgRaft.Core;
using Xunit;

namespace PgRaft.Consensus.Tests.Guards;

public sealed class SnapshotOverTailTests
{
    [Fact]
    public async Task A_snapshot_that_ends_within_what_is_not_on_disk_yet_takes_its_place()
    {
        await using var fixture = new LogFixture();
        fixture.Log.ObserveTerm(1);
        await fixture.ReceiveAsync(LogFixture.Records(1, 2));
        fixture.Gate.Close();
        var received = fixture.ReceiveAsync(LogFixture.Records(3, 6)).AsTask();
        await fixture.Gate.SyncWaits.WaitAsync(TestCluster.Limit);

        await InstallAsync(fixture, 4);

        Assert.Null(fixture.Failure);
        Assert.Equal((4, 4), (fixture.Log.CommitIndex, fixture.Applier.AppliedIndex));
        Assert.Equal(
            (5, 4, 4),
            (fixture.Log.Records.FirstIndex, fixture.Log.Records.LastIndex,
                fixture.Log.Records.DurableIndex));

        // What followed was never acknowledged, and is not now.
        var error = await Assert.ThrowsAsync<PgraftException>(() => received);
        Assert.Equal(StatusCode.NotDone, error.Code);
        fixture.Gate.Open();
        await fixture.ReceiveAsync(LogFixture.Records(5, 6));
        Assert.Equal(6, fixture.Log.Records.DurableIndex);
    }

    [Fact]
    public async Task A_snapshot_that_ends_within_what_is_on_disk_leaves_what_follows()
    {
        await using var fixture = new LogFixture();
        fixture.Log.ObserveTerm(1);
        await fixture.ReceiveAsync(LogFixture.Records(1, 6));

        await InstallAsync(fixture, 4);

        Assert.Null(fixture.Failure);
        Assert.Equal(4, fixture.Log.CommitIndex);
        Assert.Equal(6, fixture.Log.Records.LastIndex);
    }

    private static async Task InstallAsync(LogFixture fixture, int index)
    {
        await using var source = new LogFixture();
        byte[] file = await source.SnapshotFileAsync(index);
        using var receiver = fixture.Snapshots.ReceiveWriter(index, 1, file.Length);
        receiver.Write(0, file);
        await ((IAuditTrail<IRaftLogEntry>)fixture.Log).AppendAsync(
            new IncomingSnapshot(index, 1, receiver), index, TestCluster.Limit)
            .AsTask().WaitAsync(TestCluster.Limit);
    }
}
