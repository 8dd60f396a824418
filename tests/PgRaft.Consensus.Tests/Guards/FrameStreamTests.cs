// A follower's log keeps entries in the frames that they came in, so no later frame may change one.
// Threading: none. Failure: asserts.
using PgRaft.Consensus.Metrics;
using PgRaft.Consensus.Tests.Cluster;
using PgRaft.Consensus.Transport;
using Xunit;

namespace PgRaft.Consensus.Tests.Guards;

[Trait("Category", "slow")]
public sealed class FrameStreamTests
{
    // Several frames in one read, and one frame in several.
    [Theory]
    [InlineData(1000)]
    [InlineData(100_000)]
    public async Task The_body_of_a_frame_is_not_changed_by_later_frames(int bytes)
    {
        byte[][] sent =
            [.. Enumerable.Range(1, 50).Select(i => Enumerable.Repeat((byte)i, bytes).ToArray())];
        using var stream = new MemoryStream();
        foreach (byte[] body in sent)
        {
            stream.Write(new FrameWriter().Raw(body).Finish(MessageType.Append, 1).Span);
        }

        stream.Position = 0;
        await using var frames = new FrameStream(stream, new NodeMeters());
        var received = new List<ReadOnlyMemory<byte>>();
        while (await frames.ReadAsync(bytes, TestCluster.Limit) is { } frame)
        {
            received.Add(frame.Body);
        }

        Assert.Equal(sent, received.Select(body => body.ToArray()));
    }
}
