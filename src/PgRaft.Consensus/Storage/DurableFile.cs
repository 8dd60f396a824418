// A small file for the layers above, replaced as a whole and on disk when the call returns.
// Threading: callers serialise writes to one name. Failure: PgraftException.
using PgRaft.Core;

namespace PgRaft.Consensus.Storage;

/// <summary>Reads and writes small files that outlive a power failure.</summary>
public static class DurableFile
{
    private const int MaxBytes = 1024 * 1024;

    /// <summary>Replaces a file's content.</summary>
    /// <exception cref="PgraftException">Disk full, I/O error.</exception>
    public static void Write(string path, ReadOnlySpan<byte> content) =>
        AtomicFile.Write(new PhysicalIo(), path, content);

    /// <summary>Creates a marker file unless it exists. Its mode follows the umask, because the
    /// group may have to read every file of PostgreSQL's data directory.</summary>
    /// <exception cref="PgraftException">Disk full, I/O error.</exception>
    public static void CreateEmpty(string path)
    {
        try
        {
            using var file = File.OpenHandle(path, FileMode.OpenOrCreate, FileAccess.Write);
            RandomAccess.FlushToDisk(file);
        }
        catch (Exception e) when (StorageErrors.IsExpected(e))
        {
            throw StorageErrors.FromException(e, "create", path);
        }

        AtomicFile.SyncName(new PhysicalIo(), path);
    }

    /// <summary>A file's content; null = there is none.</summary>
    /// <exception cref="PgraftException">I/O error, or it is longer than any such file.
    /// </exception>
    public static byte[]? Read(string path) =>
        Exists(path) ? AtomicFile.Read(new PhysicalIo(), path, MaxBytes) : null;

    /// <summary>Whether there is such a file.</summary>
    /// <exception cref="PgraftException">It cannot be looked at, which is not the same as missing.
    /// </exception>
    public static bool Exists(string path) => Libc.Exists(path);

    /// <summary>Removes a file if there is one, so that a power failure does not bring it back.
    /// </summary>
    /// <exception cref="PgraftException">I/O error.</exception>
    public static void Delete(string path)
    {
        if (Exists(path))
        {
            var io = new PhysicalIo();
            io.Delete(path);
            AtomicFile.SyncName(io, path);
        }
    }
}
