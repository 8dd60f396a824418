// The file through which one file system is tried. It has no name, so no backup, rewind or listing
// meets it, and the kernel removes it with the process. It stays open, because overwriting a block
// needs no commit of the file system's journal. Where files without a name are not supported, as on
// NFS, it exists for the moment of each write, under a name that PostgreSQL's tools skip.
// Threading: the probe's thread; any call may wait for ever. Failure: IOException with the errno as
// its HResult.
using System.Diagnostics;
using System.Runtime.InteropServices;
using System.Text;

using Microsoft.Win32.SafeHandles;

namespace PgRaft.Server.Database;

internal sealed class ProbeFile : IDisposable
{
    private const string Name = "pgsql_tmp.pgraft-probe";
    private const int WriteAndCloseOnExec = 0x80001;
    private const int CreateExclusive = 0xC0;
    private const int Mode0600 = 0x180;
    private const int CurrentDirectory = -100;
    private const int ErrnoNotSupported = 95;

    // The size of struct statx, and where it has the numbers of the device.
    private const int StatusBytes = 256;
    private const int MajorOffset = 136;
    private const int MinorOffset = 140;

    // O_TMPFILE includes O_DIRECTORY, which differs between processors.
    private static readonly int Nameless =
        RuntimeInformation.ProcessArchitecture == Architecture.X64 ? 0x410000 : 0x404000;

    private static readonly byte[] Block = new byte[4096];

    private SafeFileHandle? _file;

    /// <summary>How long the last flush took, or null if the last write had none.</summary>
    public TimeSpan? FlushTime { get; private set; }

    /// <summary>The device of a directory, as /sys/dev/block names it.</summary>
    public static string DeviceOf(string directory)
    {
        byte[] status = new byte[StatusBytes];
        Check(statx(CurrentDirectory, PathOf(directory), 0, 0, status));
        return $"{BitConverter.ToUInt32(status, MajorOffset)}:"
            + $"{BitConverter.ToUInt32(status, MinorOffset)}";
    }

    /// <summary>Writes one block, and may flush it.</summary>
    public void Write(string directory, bool flushes)
    {
        try
        {
            WriteBlock(_file ??= Open(PathOf(directory), Nameless), flushes);
        }
        catch (IOException e) when (e.HResult == ErrnoNotSupported)
        {
            byte[] path = PathOf(Path.Combine(directory, Name));
            try
            {
                using var named = Open(path, CreateExclusive);
                WriteBlock(named, flushes);
            }
            finally
            {
                _ = unlink(path);
            }
        }
    }

    public void Dispose() => _file?.Dispose();

    private static byte[] PathOf(string path) => Encoding.UTF8.GetBytes(path + '\0');

    private static SafeFileHandle Open(byte[] path, int flags) =>
        new(Check(open(path, flags | WriteAndCloseOnExec, Mode0600)), ownsHandle: true);

    private void WriteBlock(SafeFileHandle file, bool flushes)
    {
        Check(pwrite(file, Block, Block.Length, 0));
        long began = Stopwatch.GetTimestamp();
        Check(flushes ? fdatasync(file) : 0);
        FlushTime = flushes ? Stopwatch.GetElapsedTime(began) : null;
    }

    private static nint Check(nint result) => result >= 0
        ? result
        : throw ErrorOf(Marshal.GetLastPInvokeError());

    private static IOException ErrorOf(int errno) =>
        new(Marshal.GetPInvokeErrorMessage(errno), errno);

#pragma warning disable IDE1006, SYSLIB1054, CA5392 // C names; generated code is unsafe
    [DllImport("libc", SetLastError = true)]
    private static extern int open(byte[] path, int flags, int mode);

    [DllImport("libc", SetLastError = true)]
    private static extern nint pwrite(SafeHandle descriptor, byte[] bytes, nint count, long offset);

    [DllImport("libc", SetLastError = true)]
    private static extern int fdatasync(SafeHandle descriptor);

    [DllImport("libc", SetLastError = true)]
    private static extern int unlink(byte[] path);

    [DllImport("libc", SetLastError = true)]
    private static extern int statx(
        int directory, byte[] path, int flags, uint mask, [Out] byte[] status);
#pragma warning restore IDE1006, SYSLIB1054, CA5392
}
