// Work that an event has begun has no caller, so a stop does not wait for it. It must change
// nothing once the directory's lock is free, because the directory is then deleted or used anew.
//
// Threading: one cluster a test. Failure: asserts.
using PgRaft.Consensus.Tests.Cluster;
using PgRaft.Consensus.Tests.Storage;
using PgRaft.Core;
using Xunit;

namespace PgRaft.Consensus.Tests.Guards;

public sealed class StoppedNodeTests
{
    private const long Later = 1000;

    [Theory]
    [InlineData("membership")]
    [InlineData("term")]
    public async Task Work_that_outlives_a_stop_changes_no_file(string file)
    {
        await using var cluster = await TestCluster.FoundAsync(1);
        var node = await cluster.LeaderAsync();
        var member = node.Node.Parts.Member;
        await node.StopAsync();
        string[] before = FilesOf(node);

        var error = await Record.ExceptionAsync(() => file == "term"
            ? member.Log.ObserveTermAsync(Later).AsTask()
            : member.Membership.LearnRemovalAsync(Later, teller: 2));

        Assert.Equal(before, FilesOf(node));
        Assert.Equal(StatusCode.Stopping, Assert.IsType<PgraftException>(error).Code);
    }

    [Fact]
    public async Task A_stop_waits_for_a_file_that_is_being_replaced()
    {
        using var io = new GatedIo
        {
            Holds = (operation, path) =>
                operation == IoOperation.Rename && Path.GetFileName(path) == "membership",
        };
        await using var cluster = await TestCluster.FoundAsync(1);
        var node = cluster[1];
        await node.StopAsync();
        node.Io = io;
        await node.StartAsync(TestCluster.Limit);
        io.Close();
        var learning = node.Node.Parts.Member.Membership.LearnRemovalAsync(Later, teller: 2);
        await io.SyncWaits.WaitAsync(TestCluster.Limit);

        var stopping = node.StopAsync();

        await cluster.NeverAsync(() => stopping.IsCompleted, "the node has stopped");
        io.Open();
        await Task.WhenAll(learning, stopping).WaitAsync(TestCluster.Limit);
        Assert.True(File.Exists(Path.Combine(node.DataDirectory, "membership")));
    }

    private static string[] FilesOf(TestNode node) =>
    [
        .. Directory.GetFiles(node.DataDirectory).Order(StringComparer.Ordinal).Select(
            path => $"{Path.GetFileName(path)} {Convert.ToHexString(File.ReadAllBytes(path))}"),
    ];
}
