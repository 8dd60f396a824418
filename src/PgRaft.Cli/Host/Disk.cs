// Changes files within a tree of PostgreSQL's data, which has too many files to flush each one. No
// change is durable before SyncFileSystem, so the caller flushes before it records that the tree is
// complete. A removal never follows a link.
// Threading: one thread. Failure: IOException with the file and the reason.
using static PgRaft.Cli.Host.Libc;
using static PgRaft.Cli.Host.RawText;

namespace PgRaft.Cli.Host;

internal static class Disk
{
    // The postmaster's umask removes the group's rights, unless the data directory grants them.
    public const int FileMode = 0b110_100_000;
    private const int DirectoryMode = 0b111_101_000;

    private const uint ExchangeBoth = 2;
    private const int ChunkBytes = 65536;

    public static void Create(string path, byte[] content) => WithFile(
        path, WriteOnly | CreateNew, FileMode, "create file",
        file => WriteAll(file, content, path));

    public static void ZeroFrom(string path, long offset, long size) =>
        WithFile(path, WriteOnly, 0, "open file", file =>
        {
            Check(lseek(file, offset, 0), "write file", path);
            for (; offset < size; offset += ChunkBytes)
            {
                WriteAll(file, new byte[Math.Min(ChunkBytes, size - offset)], path);
            }
        });

    /// <summary>Overwrites the start of an existing file with one write. It is for information that
    /// may be lost.</summary>
    public static void TryOverwrite(string path, byte[] content)
    {
        if (open(Terminated(path), WriteOnly | CloseOnExec, 0) is >= 0 and var file)
        {
            _ = write(file, content, content.Length);
            _ = close(file);
        }
    }

    /// <summary>Makes a hard link. It returns false also if the file system has no hard
    /// links.</summary>
    public static bool TryLink(string from, string to) =>
        link(Terminated(from), Terminated(to)) == 0;

    /// <summary>The total size of the files in a tree.</summary>
    public static long SizeOf(string path)
    {
        long bytes = 0;
        Walk(path, (_, entry) => bytes += entry.Size);
        return bytes;
    }

    /// <summary>Returns the free bytes of a directory's file system if they are too few, and
    /// otherwise null. ZFS and Btrfs always pass, because with compression they may need less
    /// room.</summary>
    public static long? FreeBytesIfBelow(string directory, long neededBytes)
    {
        var drive = new DriveInfo(directory);
        long free = drive.AvailableFreeSpace;
        return free < neededBytes && drive.DriveFormat is not ("zfs" or "btrfs") ? free : null;
    }

    public static void MakeDirectory(string path, int mode = DirectoryMode)
    {
        if (mkdir(Terminated(path), mode) != 0 && Error != AlreadyThere)
        {
            throw Failure("create directory", path);
        }
    }

    /// <summary>Creates a symbolic link, and replaces the one that is there.</summary>
    public static void SetLink(string path, string target)
    {
        if ((unlink(Terminated(path)) != 0 && Error != NoEntry)
            || symlink(Terminated(target), Terminated(path)) != 0)
        {
            throw Failure("create link", path);
        }
    }

    public static void Rename(string from, string to) =>
        Check(rename(Terminated(from), Terminated(to)), $"rename \"{from}\" to", to);

    /// <summary>Swaps two entries atomically. It returns false also if the file system cannot, as
    /// with NFS.</summary>
    public static bool TryExchange(string one, string other) => renameat2(
        CurrentDirectory, Terminated(one), CurrentDirectory, Terminated(other), ExchangeBoth) == 0;

    /// <summary>Removes a file, a link, or a directory with its content. The path need not
    /// exist.</summary>
    public static void Remove(string path) => Walk(path, RemoveEntry);

    /// <summary>Removes a file, a link, or an empty directory.</summary>
    public static void RemoveEntry(string path, Entry entry) => Check(
        entry.IsDirectory ? rmdir(Terminated(path)) : unlink(Terminated(path)), "remove", path);

    public static void RemoveIfEmpty(string directory) => _ = rmdir(Terminated(directory));

    public static void SetMode(string path, int mode) =>
        Check(chmod(Terminated(path), mode), "change the permissions of", path);

    /// <summary>The mode that PostgreSQL gives its directories. The working directory must be the
    /// data directory.</summary>
    public static int OwnDirectoryMode() =>
        (Stat(".").Permissions & DirectoryMode) == DirectoryMode ? DirectoryMode : 0b111_000_000;

    /// <summary>Gives the group the access that it has to the data directory, and no more.
    /// </summary>
    public static void SetOwnModes(string path)
    {
        int ofDirectory = OwnDirectoryMode();
        Walk(path, (name, entry) =>
        {
            int mode = entry.IsDirectory ? ofDirectory : ofDirectory & FileMode;
            if (!entry.IsLink && entry.Permissions != mode)
            {
                SetMode(name, mode);
            }
        });
    }

    /// <summary>sync() is not used: it also waits for an archive's mount that hangs, and it reports
    /// no errors.</summary>
    public static void SyncFileSystem(string path)
    {
        const string Action = "synchronize the file system of";
        WithFile(path, 0, 0, Action, file => Check(syncfs(file), Action, path));
    }

    // A directory is visited after its entries.
    private static void Walk(string path, Action<string, Entry> visit)
    {
        if (Files.Find(path) is not { } entry)
        {
            return;
        }

        foreach (string name in entry.IsDirectory ? Files.Names(path) : [])
        {
            Walk($"{path}/{name}", visit);
        }

        visit(path, entry);
    }
}
