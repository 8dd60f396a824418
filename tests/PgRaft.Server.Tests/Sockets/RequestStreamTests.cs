// A client's socket: nothing that arrives or leaves is missed, although the system says each thing
// once, and no thread wakes for nothing.
// Threading: each test has a poller of its own. Failure: a wait beyond its limit.
using System.Globalization;
using System.Net.Sockets;

using PgRaft.Server.Sockets;
using PgRaft.Server.Tests.Fakes;

using Xunit;

namespace PgRaft.Server.Tests.Sockets;

public sealed class RequestStreamTests : IDisposable
{
    private static readonly TimeSpan Limit = TimeSpan.FromSeconds(20);
    private readonly SocketPoller _poller = new();
    private readonly List<IDisposable> _open = [];

    public void Dispose()
    {
        _open.ForEach(each => each.Dispose());
        _poller.Dispose();
    }

    [Fact]
    public async Task What_finds_no_room_follows_when_there_is_some()
    {
        var (client, stream) = Connect();
        byte[] sent = new byte[8 * 1024 * 1024];
        new Random(1).NextBytes(sent);
        var writing = stream.WriteAsync(sent, TestContext.Current.CancellationToken).AsTask();
        Assert.False(writing.IsCompleted);

        byte[] received = new byte[sent.Length];
        await client.ReadExactlyAsync(received, TestContext.Current.CancellationToken)
            .AsTask().WaitAsync(Limit, TestContext.Current.CancellationToken);
        await writing.WaitAsync(Limit, TestContext.Current.CancellationToken);
        Assert.Equal(sent, received);
    }

    // Both are announced at once when the thread was busy.
    [Fact]
    public async Task The_end_behind_the_last_bytes_is_noticed()
    {
        var (client, stream) = Connect();
        var (other, busy) = Connect();
        var entered = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        using var release = new ManualResetEventSlim();
        var blocking = BlockAsync();
        await other.WriteAsync(new byte[1], TestContext.Current.CancellationToken);
        await entered.Task.WaitAsync(Limit, TestContext.Current.CancellationToken);

        var reading = ReadAsync(stream);
        await client.WriteAsync(new byte[3], TestContext.Current.CancellationToken);
        await client.DisposeAsync();
        release.Set();

        Assert.Equal(3, await reading);
        Assert.Equal(0, await ReadAsync(stream));
        Assert.Equal(0, await ReadAsync(stream));
        await blocking;

        async Task BlockAsync()
        {
            await busy.ReadAsync(new byte[10], TestContext.Current.CancellationToken)
                .ConfigureAwait(false);
            entered.SetResult();
            release.Wait(Limit, TestContext.Current.CancellationToken);
        }
    }

    [Fact]
    public async Task Whoever_waits_is_released_by_a_cancel_and_by_the_end()
    {
        var (_, stream) = Connect();
        using var cancel = new CancellationTokenSource();
        var reading = stream.ReadAsync(new byte[10], cancel.Token).AsTask();
        Assert.False(reading.IsCompleted);
        await cancel.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(
            () => reading.WaitAsync(Limit, TestContext.Current.CancellationToken));

        var next = stream.ReadAsync(new byte[10], CancellationToken.None).AsTask();
        Assert.False(next.IsCompleted);
        await stream.DisposeAsync();
        await Assert.ThrowsAsync<ObjectDisposedException>(
            () => next.WaitAsync(Limit, TestContext.Current.CancellationToken));
    }

    [Fact]
    public async Task A_client_that_takes_its_answer_wakes_nobody()
    {
        const int Answers = 500;
        var (client, stream) = Connect();
        var first = PollersThreadAsync(stream);
        await client.WriteAsync(new byte[1], TestContext.Current.CancellationToken);
        string thread = await first.WaitAsync(Limit, TestContext.Current.CancellationToken);

        // As a connection does, which waits for the next request meanwhile.
        var next = ReadAsync(stream);
        long before = WakeUps(thread);
        byte[] answer = new byte[29];
        for (int i = 0; i < Answers; i++)
        {
            // A thread that waits for a busy processor would be woken once for many answers.
            await Eventually.TrueAsync(() => IsAsleep(thread), "the poller's thread sleeps");
            await stream.WriteAsync(answer, TestContext.Current.CancellationToken);
            await client.ReadExactlyAsync(answer, TestContext.Current.CancellationToken);
        }

        Assert.InRange(WakeUps(thread) - before, 0, Answers / 10);
        await client.DisposeAsync();
        Assert.Equal(0, await next);
    }

    [Fact]
    public async Task The_thread_ends_with_its_poller()
    {
        var (client, stream) = Connect();
        var reading = PollersThreadAsync(stream);
        await client.WriteAsync(new byte[1], TestContext.Current.CancellationToken);
        string thread = await reading.WaitAsync(Limit, TestContext.Current.CancellationToken);
        Assert.True(Directory.Exists($"/proc/{thread}"));
        _poller.Dispose();
        await Eventually.TrueAsync(() => !Directory.Exists($"/proc/{thread}"), "the thread ends");
    }

    // Who waits for bytes goes on there when they come.
    private static async Task<string> PollersThreadAsync(RequestStream stream)
    {
        await stream.ReadAsync(new byte[10], TestContext.Current.CancellationToken)
            .ConfigureAwait(false);
        return new FileInfo("/proc/thread-self").LinkTarget!;
    }

    private static bool IsAsleep(string thread) => File
        .ReadLines($"/proc/{thread}/status")
        .Contains("State:\tS (sleeping)");

    private static long WakeUps(string thread) => File
        .ReadLines($"/proc/{thread}/status")
        .Where(line => line.StartsWith("voluntary_ctxt_switches", StringComparison.Ordinal))
        .Select(line => long.Parse(line.Split('\t')[1], CultureInfo.InvariantCulture))
        .Single();

    private static Task<int> ReadAsync(RequestStream stream) => stream
        .ReadAsync(new byte[10], TestContext.Current.CancellationToken).AsTask().WaitAsync(Limit);

    private (NetworkStream Client, RequestStream Stream) Connect()
    {
        string path = Path.Combine(Path.GetTempPath(), Path.GetRandomFileName());
        using var listener = new Socket(
            AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
        listener.Bind(new UnixDomainSocketEndPoint(path));
        listener.Listen();
        var socket = new Socket(AddressFamily.Unix, SocketType.Stream, ProtocolType.Unspecified);
        socket.Connect(new UnixDomainSocketEndPoint(path));
        File.Delete(path);
        var client = new NetworkStream(socket, ownsSocket: true);
        var stream = new RequestStream(listener.Accept(), _poller);
        _open.AddRange([client, stream]);
        return (client, stream);
    }
}
