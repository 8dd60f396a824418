// Writes one block to each file system of the server, about once a second. PostgreSQL's own work
// would not tell: an idle server writes nothing, and the error of a session is recorded nowhere.
// DiskJudge draws the conclusions.
//
// Threading: a thread of its own, which may hang for ever; Look from any thread, and it reads only
// /proc and /sys. Failure: an error that does not come from the disk leaves its state unknown.
using System.Globalization;

using PgRaft.Core.Failover;

namespace PgRaft.Server.Database;

/// <param name="databaseDirectory">PostgreSQL's data directory.</param>
/// <param name="ownDirectory">pgraft.data_dir.</param>
/// <param name="nowMs">The member's clock.</param>
/// <param name="noteFlush">Gets the time of each flush on the disk of pgraft.data_dir.</param>
internal sealed class DiskProbe(
    string databaseDirectory, string ownDirectory, Func<long> nowMs, Action<TimeSpan> noteFlush)
    : IDisposable
{
    private const string Data = "the data directory";
    private const string Wal = "pg_wal";
    private const int CompletedWritesField = 4;

    // The pauses differ, so that the rounds do not fall into step with a periodic fault.
    private static readonly int[] PausesMs = [1150, 600, 1250, 750, 1200, 500];

    // EIO, ENXIO, ENODEV, EROFS, EBADMSG, ENOTCONN, ESHUTDOWN, ETIMEDOUT, ESTALE and EUCLEAN.
    private static readonly int[] ErrnosOfDisk = [5, 6, 19, 30, 74, 107, 108, 110, 116, 117];

    private readonly object _gate = new();
    private readonly Dictionary<string, ProbeFile> _files = [];
    private volatile ProbeState _state = new();
    private volatile string? _device;
    private volatile string? _threadStatus;
    private long _writes;
    private bool _isStarted;
    private bool _isWanted;
    private bool _isDisposed;

    /// <summary>A server with fsync off waits for no flush, so neither does its probe.</summary>
    public bool Flushes { get; set; } = true;

    /// <summary>The present state. The thread writes only as long as this is called.</summary>
    /// <param name="isUrgent">Something else seems to hang, so the next round begins now.</param>
    public ProbeState Look(bool isUrgent)
    {
        var state = _state;
        lock (_gate)
        {
            (_isWanted, _isStarted) = (true, _isStarted || TryStart());
            if (isUrgent)
            {
                Monitor.Pulse(_gate);
            }
        }

        return state.Awaited == 0 ? state
            : Read(_threadStatus).Contains("\nState:\tR", StringComparison.Ordinal)
                ? state with { Awaited = 0 }
            : state with { DeviceWrites = CompletedWrites() };
    }

    /// <summary>Does not wait for the thread.</summary>
    public void Dispose()
    {
        lock (_gate)
        {
            _isDisposed = true;
            Monitor.Pulse(_gate);
        }
    }

    private static string Read(string? path)
    {
        try
        {
            return Path.Exists(path) ? File.ReadAllText(path) : "";
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            return "";
        }
    }

    private long CompletedWrites() => long.TryParse(
        Read($"/sys/dev/block/{_device}/stat").Split(' ', StringSplitOptions.RemoveEmptyEntries)
            .ElementAtOrDefault(CompletedWritesField),
        CultureInfo.InvariantCulture, out long count) ? count : 0;

    private bool TryStart()
    {
        try
        {
            new Thread(Run) { Name = "pgraft disks", IsBackground = true }.UnsafeStart();
            return true;
        }
        catch (Exception e) when (e is OutOfMemoryException or ThreadStartException)
        {
            return false;
        }
    }

    private void Run()
    {
        _threadStatus = $"/proc/{new FileInfo("/proc/thread-self").LinkTarget}/status";
        for (long round = 0; Rest(round == 0 ? 0 : PausesMs[round % PausesMs.Length]); round++)
        {
            _state = TryAll();
        }

        CloseAllBut([]);
    }

    // Returns whether another round follows.
    private bool Rest(int pauseMs)
    {
        lock (_gate)
        {
            while (!_isDisposed)
            {
                Monitor.Wait(_gate, pauseMs);
                if (_isWanted)
                {
                    break;
                }
            }

            _isWanted = false;
            return !_isDisposed;
        }
    }

    private ProbeState TryAll()
    {
        var result = new ProbeState { ProvenMs = nowMs() };
        HashSet<string> written = [];
        void Try(string disk, string directory, Action? more = null)
        {
            try
            {
                Write(disk, directory, written);
                more?.Invoke();
            }
            catch (Exception e) when (e is IOException or UnauthorizedAccessException)
            {
                result = new ProbeState
                {
                    Failure = result.Failure
                        ?? (ErrnosOfDisk.Contains(e.HResult) ? (disk, e.Message) : null),
                };
            }
        }

        string[] tablespaces = [];
        Try(Data, databaseDirectory, () =>
            tablespaces = Directory.GetFileSystemEntries($"{databaseDirectory}/pg_tblspc"));
        Try(Wal, $"{databaseDirectory}/{Wal}");
        Try("pgraft.data_dir", ownDirectory, () =>
        {
            if (_files[_device!].FlushTime is { } time)
            {
                noteFlush(time);
            }
        });
        foreach (string link in tablespaces)
        {
            Try($"the tablespace with OID {Path.GetFileName(link)}", link);
        }

        CloseAllBut(written);
        return result;
    }

    private void Write(string disk, string directory, HashSet<string> written)
    {
        _device = null;
        _state = _state with { Disk = disk, Awaited = ++_writes };
        string device = _device = ProbeFile.DeviceOf(directory);
        if (!written.Contains(device))
        {
            if (!_files.TryGetValue(device, out var file))
            {
                _files[device] = file = new ProbeFile();
            }

            file.Write(directory, Flushes);
            written.Add(device);
        }
    }

    // An open file would keep a disk that has failed, or is no longer used, from being unmounted.
    private void CloseAllBut(HashSet<string> written)
    {
        foreach (var (device, file) in _files)
        {
            if (!written.Contains(device))
            {
                file.Dispose();
                _files.Remove(device);
            }
        }
    }
}
