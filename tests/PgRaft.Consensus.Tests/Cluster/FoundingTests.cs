// Founding by a call that ends before the node leads: the founding is on disk and goes on, so the
// call must not say that nothing was changed.
using PgRaft.Consensus.Storage;
using PgRaft.Consensus.Tests.Storage;
using PgRaft.Core;
using Xunit;

namespace PgRaft.Consensus.Tests.Cluster;

public sealed class FoundingTests
{
    [Fact]
    public async Task A_founding_whose_time_runs_out_is_not_called_undone()
    {
        await using var cluster = new TestCluster();
        var node = cluster.Add(1);
        using var caller = new CancellationTokenSource();
        node.Io = new FoundingDisk(caller.Cancel)
        {
            // A later term before the founder's first entry is on disk: it cannot lead in its own.
            FirstEntryWritten = () => node.Node.Log.ObserveTerm(100),
        };
        await node.StartAsync(TestCluster.Limit);

        var error = await Assert.ThrowsAsync<PgraftException>(
            () => node.Node.BootstrapAsync(caller.Token));
        await node.StopAsync();
        node.Io = PhysicalIo.Instance;
        await node.StartAsync(TestCluster.Limit);

        Assert.Equal(StatusCode.OutcomeUnknown, error.Code);
        Assert.Contains("was created", error.Message, StringComparison.Ordinal);
        Assert.Contains("do not create it again", error.Hint, StringComparison.Ordinal);
        Assert.Same(node, await cluster.LeaderAsync());
        var again = await Assert.ThrowsAsync<PgraftException>(
            () => node.Node.BootstrapAsync(TestCluster.Limit));
        Assert.Equal(StatusCode.WrongState, again.Code);
    }

    [Fact]
    public async Task A_founding_that_may_be_on_disk_is_not_called_undone()
    {
        await using var cluster = new TestCluster();
        var node = cluster.Add(1);
        node.Io = new FoundingDisk(
            () => throw new PgraftException(StatusCode.IoError, "cannot sync the directory"));
        await node.StartAsync(TestCluster.Limit);

        var error = await Assert.ThrowsAsync<PgraftException>(
            () => node.Node.BootstrapAsync(TestCluster.Limit));
        await node.StopAsync();
        node.Io = PhysicalIo.Instance;
        await node.StartAsync(TestCluster.Limit);

        Assert.Equal(StatusCode.OutcomeUnknown, error.Code);
        Assert.Contains("may have been created", error.Message, StringComparison.Ordinal);
        Assert.Same(node, await cluster.LeaderAsync());
    }

    // A sync that failed is not made good by another one: only what a new start reads counts.
    [Theory]
    [InlineData(StatusCode.IoError)]
    [InlineData(StatusCode.DiskFull)]
    public async Task A_founding_whose_name_may_not_be_on_disk_ends_the_node(StatusCode code)
    {
        await using var cluster = new TestCluster();
        var node = cluster.Add(1);
        bool isNamed = false;
        int syncs = 0;
        node.Io = new FoundingDisk(() => isNamed = true)
        {
            DirectorySynced = () =>
            {
                if (isNamed && ++syncs == 1)
                {
                    throw new PgraftException(code, "cannot sync the directory");
                }
            },
        };
        await node.StartAsync(TestCluster.Limit);

        var error = await Assert.ThrowsAsync<PgraftException>(
            () => node.Node.BootstrapAsync(TestCluster.Limit));
        Assert.Equal(StatusCode.OutcomeUnknown, error.Code);
        Assert.True(node.Node.Failure.IsCompleted);
        Assert.Contains(
            "cannot sync", (await node.Node.Failure).Message, StringComparison.Ordinal);

        var again = await Assert.ThrowsAsync<PgraftException>(
            () => node.Node.BootstrapAsync(TestCluster.Limit));
        Assert.Equal(StatusCode.Stopping, again.Code);
        Assert.Equal(1, syncs);
    }

    // Something happens when the founding has got its name, and before the first entry is on disk.
    private sealed class FoundingDisk(Action founded) : HookedIo
    {
        private int _logSyncs;

        public Action? FirstEntryWritten { get; init; }

        public Action? DirectorySynced { get; init; }

        protected override void Before(IoOperation operation, string path)
        {
            if (operation == IoOperation.SyncDirectory)
            {
                DirectorySynced?.Invoke();
            }

            bool isSegment = Path.GetFileName(Path.GetDirectoryName(path)) == "log"
                && !SegmentFiles.IsTemporaryName(Path.GetFileName(path));
            if (operation == IoOperation.Sync && isSegment
                && Interlocked.Increment(ref _logSyncs) == 1)
            {
                FirstEntryWritten?.Invoke();
            }
        }

        protected override void Renamed(string path)
        {
            if (Path.GetFileName(path) == "founding")
            {
                founded();
            }
        }
    }
}
