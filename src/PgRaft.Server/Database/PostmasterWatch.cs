// For how long the postmaster has hung. Sessions go on meanwhile, and no new one begins.
//
// Why /proc: a trial connection would make the postmaster fork several times a second. A postmaster
// hangs while it is stopped or waits for the kernel, as for a disk, and has not run since the last
// look. One that waits for a processor on a busy machine, or refuses clients because all
// connections are taken, does not. The other members' checks find other causes, more slowly.
// Threading: the member's loop; reading /proc waits for no disk. Failure: without /proc no
// postmaster hangs.
using System.Buffers.Text;

using Microsoft.Win32.SafeHandles;

namespace PgRaft.Server.Database;

/// <param name="processId">The postmaster; 0 = the parent of this process.</param>
internal sealed class PostmasterWatch(long processId = 0) : IDisposable
{
    private const int LookMs = 200;

    // If the worker itself has stood still, it knows nothing of that time.
    private const int LongestStepMs = 500;

    private const int StatusBytes = 8192;

    private readonly SafeFileHandle? _status = Open(processId);
    private long _lookedMs = long.MinValue / 2;
    private long? _switches;
    private long _hangsMs;

    /// <summary>0 = it does not hang.</summary>
    public long HangsMs(long nowMs)
    {
        if (_status is null || nowMs - _lookedMs < LookMs)
        {
            return _hangsMs;
        }

        var text = Read(_status, stackalloc byte[StatusBytes]);
        long? switches = Field(text, "\nState:\t"u8) is [(byte)'T' or (byte)'t' or (byte)'D', ..]
            ? Number(text, "\nvoluntary_ctxt_switches:\t"u8)
            : null;
        _hangsMs = switches is not null && switches == _switches
            ? _hangsMs + Math.Min(nowMs - _lookedMs, LongestStepMs)
            : 0;
        (_switches, _lookedMs) = (switches, nowMs);
        return _hangsMs;
    }

    public void Dispose() => _status?.Dispose();

    private static SafeFileHandle? Open(long processId)
    {
        try
        {
            long? id = processId != 0
                ? processId
                : Number(File.ReadAllBytes("/proc/self/status"), "\nPPid:\t"u8);
            return id is null ? null : File.OpenHandle($"/proc/{id}/status");
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return null;
        }
    }

    private static Span<byte> Read(SafeFileHandle file, Span<byte> buffer)
    {
        try
        {
            return buffer[..RandomAccess.Read(file, buffer, 0)];
        }
        catch (IOException)
        {
            // The postmaster is gone, which the shim tells.
            return [];
        }
    }

    private static ReadOnlySpan<byte> Field(ReadOnlySpan<byte> text, ReadOnlySpan<byte> name) =>
        text.IndexOf(name) is >= 0 and var at ? text[(at + name.Length)..] : [];

    private static long? Number(ReadOnlySpan<byte> text, ReadOnlySpan<byte> name) =>
        Utf8Parser.TryParse(Field(text, name), out long value, out _) ? value : null;
}
