// Requests that share a connection: what one of them does to the others.
// Threading: one test at a time. Failure: as the test's own.
using PgRaft.Consensus.Engine;
using PgRaft.Consensus.Tests.Cluster;
using PgRaft.Consensus.Transport;
using Xunit;

namespace PgRaft.Consensus.Tests.Guards;

public class SharedConnectionGuardTests
{
    // More than a member works on at once: it reads no further before it has answered some.
    private const int Many = 300;

    // More than the buffers of both sides take in.
    private const int LargeBytes = 48 * 1024 * 1024;

    private static readonly TimeSpan Patience = TimeSpan.FromSeconds(20);

    // A leader that has its own removal forwarded goes on asking to read, is refused as a stranger
    // once it is removed, and must learn that the removal was done.
    [Fact]
    public async Task A_refusal_lets_the_answers_under_way_through()
    {
        var under = new TaskCompletionSource();
        var refused = new TaskCompletionSource();
        var done = new TaskCompletionSource();
        await using var peer = await FakePeer.StartAsync(
            (request, answer, _) => AnswerAsync(request, answer, under, refused, done.Task));
        await using var dialled = peer.Dial();
        var forwarded = ForwardAsync(dialled);
        await under.Task.WaitAsync(Patience, TestCluster.Limit);
        var read = Assert.ThrowsAsync<PeerUnavailableException>(() => ReadAsync(dialled));
        await refused.Task.WaitAsync(Patience, TestCluster.Limit);

        // As long as a connection takes to end that waits for nobody.
        await Task.WhenAny(read, Task.Delay(TimeSpan.FromMilliseconds(300), TestCluster.Limit));
        done.SetResult();

        var answer = new BodyReader(await forwarded);
        Assert.Equal(42, answer.Int64());
        await read;
    }

    [Fact]
    public async Task An_answer_that_does_not_come_does_not_hold_up_the_refusal()
    {
        var under = new TaskCompletionSource();
        var refused = new TaskCompletionSource();
        var never = new TaskCompletionSource();
        await using var peer = await FakePeer.StartAsync(
            (request, answer, token) => AnswerAsync(
                request, answer, under, refused, never.Task.WaitAsync(token)));
        await using var dialled = peer.Dial();
        var forwarded = Assert.ThrowsAsync<PeerUnavailableException>(() => ForwardAsync(dialled));
        await under.Task.WaitAsync(Patience, TestCluster.Limit);

        var ended = await Assert.ThrowsAsync<PeerUnavailableException>(() => ReadAsync(dialled));
        Assert.DoesNotContain("did not answer within", ended.Message, StringComparison.Ordinal);
        var lost = await forwarded;
        Assert.True(lost.RequestLeft);
    }

    [Fact]
    public async Task Who_goes_while_his_request_is_sent_leaves_the_others_theirs()
    {
        var released = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        await using var peer = await FakePeer.StartAsync(async (request, answer, token) =>
        {
            await released.Task.WaitAsync(token);
            answer.Int32(request.Body.Length);
        });
        await using var dialled = peer.Dial();
        var others = Enumerable.Range(0, Many)
            .Select(_ => ForwardAsync(dialled, 1, TestCluster.Limit)).ToArray();
        using var going = new CancellationTokenSource();
        var large = ForwardAsync(dialled, LargeBytes, going.Token);
        var behind = ForwardAsync(dialled, 2, TestCluster.Limit);

        await going.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => large);
        released.SetResult();

        Assert.All(await Task.WhenAll(others), a => Assert.Equal(1, new BodyReader(a).Int32()));
        Assert.Equal(2, new BodyReader(await behind).Int32());
        Assert.Null(dialled.LastError);
    }

    private static async ValueTask AnswerAsync(
        Frame request, FrameWriter answer, TaskCompletionSource under,
        TaskCompletionSource refused, Task done)
    {
        if (request.Type == MessageType.Forward)
        {
            under.SetResult();
            await done;
            answer.Int64(42);
            return;
        }

        refused.SetResult();
        throw new InvalidDataException("refused");
    }

    private static Task<ReadOnlyMemory<byte>> ForwardAsync(Peer peer) =>
        ForwardAsync(peer, 0, TestCluster.Limit);

    private static Task<ReadOnlyMemory<byte>> ForwardAsync(
        Peer peer, int bytes, CancellationToken token) => peer.Client.CallAsync(
        MessageType.Forward, new FrameWriter().Raw(new byte[bytes]), Patience, token);

    private static Task<ReadOnlyMemory<byte>> ReadAsync(Peer peer) => peer.Client.CallAsync(
        MessageType.ReadIndex, new FrameWriter(), Patience, TestCluster.Limit);
}
