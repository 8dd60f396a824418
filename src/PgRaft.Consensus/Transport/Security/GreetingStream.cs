// Below TLS: while the two ends greet each other, what follows a read runs on a thread of its own.
//
// Why it is hard: signing and checking certificates takes milliseconds, and what arrives on a
// socket is worked off by the thread that serves all of them, heartbeats included.
//
// It can also look at a caller's first bytes, which tell how that caller authenticates.
// Threading: as the stream below. Failure: as the stream below.
namespace PgRaft.Consensus.Transport.Security;

/// <summary>Passes everything on.</summary>
internal sealed class GreetingStream(Stream below) : Stream
{
    private volatile bool _hasGreeted;
    private ReadOnlyMemory<byte> _peeked;

    public override bool CanRead => true;

    public override bool CanSeek => false;

    public override bool CanWrite => true;

    public override long Length => throw new NotSupportedException();

    public override long Position
    {
        get => throw new NotSupportedException();
        set => throw new NotSupportedException();
    }

    /// <summary>From now on reads go on where they end.</summary>
    public void HasGreeted() => _hasGreeted = true;

    /// <summary>Returns the first bytes, which asynchronous reads then get again.</summary>
    /// <exception cref="EndOfStreamException">The peer has sent fewer.</exception>
    public async ValueTask<byte[]> PeekAsync(int count, CancellationToken token)
    {
        byte[] first = new byte[count];
        await below.ReadExactlyAsync(first, token).ConfigureAwait(false);
        _peeked = first;
        return first;
    }

    public override ValueTask<int> ReadAsync(Memory<byte> buffer, CancellationToken token = default)
        => !_peeked.IsEmpty ? new(TakePeeked(buffer))
            : _hasGreeted ? below.ReadAsync(buffer, token)
            : ReadApartAsync(buffer, token);

    public override ValueTask WriteAsync(
        ReadOnlyMemory<byte> buffer, CancellationToken token = default) =>
        below.WriteAsync(buffer, token);

    public override Task<int> ReadAsync(
        byte[] buffer, int offset, int count, CancellationToken token) =>
        ReadAsync(buffer.AsMemory(offset, count), token).AsTask();

    public override Task WriteAsync(
        byte[] buffer, int offset, int count, CancellationToken token) =>
        below.WriteAsync(buffer, offset, count, token);

    public override Task FlushAsync(CancellationToken token) => below.FlushAsync(token);

    public override int Read(byte[] buffer, int offset, int count) =>
        below.Read(buffer, offset, count);

    public override void Write(byte[] buffer, int offset, int count) =>
        below.Write(buffer, offset, count);

    public override void Flush() => below.Flush();

    public override long Seek(long offset, SeekOrigin origin) => throw new NotSupportedException();

    public override void SetLength(long value) => throw new NotSupportedException();

    public override async ValueTask DisposeAsync()
    {
        await below.DisposeAsync().ConfigureAwait(false);
        await base.DisposeAsync().ConfigureAwait(false);
    }

    protected override void Dispose(bool disposing)
    {
        if (disposing)
        {
            below.Dispose();
        }

        base.Dispose(disposing);
    }

    private int TakePeeked(Memory<byte> buffer)
    {
        int count = Math.Min(buffer.Length, _peeked.Length);
        _peeked[..count].CopyTo(buffer);
        _peeked = _peeked[count..];
        return count;
    }

    private async ValueTask<int> ReadApartAsync(Memory<byte> buffer, CancellationToken token)
    {
        int read = await below.ReadAsync(buffer, token).ConfigureAwait(false);
        await DedicatedThread.SwitchTo();
        return read;
    }
}
