// File operations for replacing a server's data. Nothing here follows a link while it removes, and
// what cannot be looked at is never taken for missing.
// Threading: one thread. Failure: IOException with the file and the reason.
using System.Runtime.InteropServices;
using static PgRaft.Cli.Rejoin.Posix;
using static PgRaft.Cli.Rejoin.RawText;

namespace PgRaft.Cli.Rejoin;

internal sealed record Entry(int Mode, ulong Inode, (uint, uint) Device)
{
    public bool IsDirectory => (Mode & 0xf000) == 0x4000;

    public bool IsLink => (Mode & 0xf000) == 0xa000;

    public int Permissions => Mode & 0b111_111_111;
}

internal static class Disk
{
    public const int OwnerOnly = 0b110_000_000;

    // The postmaster's umask takes the group's part away unless the data directory has it.
    public const int FileMode = 0b110_100_000;
    private const int DirectoryMode = 0b111_101_000;

    private const int NoFollow = 0x100;
    private const uint BasicStats = 0x7ff;
    private const uint ExchangeBoth = 2;
    private const int PathBytes = 4096;
    private const int ChunkBytes = 65536;

    // Of d_name in struct dirent.
    private const int NameOffset = 19;

    /// <summary>A link itself; null = there is nothing.</summary>
    public static Entry? Find(string path) => Stat(path, NoFollow)
        ?? (Error is NoEntry or NoDirectory ? null : throw Failure("stat", path));

    public static bool Exists(string path) => Find(path) is not null;

    public static bool IsLink(string path) => Find(path) is { IsLink: true };

    /// <summary>By whatever links and mounts the two are reached.</summary>
    public static bool IsSameFile(string one, string other) => one == other
        || (Stat(one, 0) is { } a && Stat(other, 0) is { } b
            && (a.Device, a.Inode) == (b.Device, b.Inode));

    public static string ReadLink(string path)
    {
        byte[] target = new byte[PathBytes];
        nint length = readlink(Terminated(path), target, target.Length);
        return length < 0 ? throw Failure("read link", path) : Decode(target.AsSpan(..(int)length));
    }

    /// <summary>Without links; as it is if it does not exist.</summary>
    public static string RealPath(string path)
    {
        byte[] real = new byte[PathBytes];
        return realpath(Terminated(path), real) == 0
            ? path
            : Decode(real.AsSpan(..Array.IndexOf(real, (byte)0)));
    }

    /// <summary>A directory that does not exist has no entries.</summary>
    public static List<string> List(string path)
    {
        nint directory = opendir(Terminated(path));
        if (directory == 0)
        {
            return Error == NoEntry ? [] : throw Failure("open directory", path);
        }

        try
        {
            var names = new List<string>();
            while (readdir(directory) is not 0 and var entry)
            {
                names.Add(NameOf(entry));
            }

            names.RemoveAll(name => name is "." or "..");
            return Error == 0 ? names : throw Failure("read directory", path);
        }
        finally
        {
            _ = closedir(directory);
        }
    }

    /// <summary>Null = there is no such file.</summary>
    public static string? ReadText(string path) => Exists(path) ? Decode(Read(path)) : null;

    public static byte[] Read(string path)
    {
        byte[] content = [];
        WithFile(path, 0, 0, "open file", file => content = ReadRest(file, path));
        return content;
    }

    public static byte[] ReadRest(int file, string name)
    {
        using var content = new MemoryStream();
        byte[] part = new byte[ChunkBytes];
        while (read(file, part, part.Length) is not 0 and var size)
        {
            content.Write(part, 0, size > 0 ? (int)size : throw Failure("read file", name));
        }

        return content.ToArray();
    }

    public static void WriteAll(int file, byte[] content, string name)
    {
        while (content.Length > 0)
        {
            nint size = write(file, content, content.Length);
            content = size >= 0 ? content[(int)size..] : throw Failure("write file", name);
        }
    }

    /// <summary>There as a whole or not at all, also after a power failure.</summary>
    public static void Write(string path, byte[] content, int mode)
    {
        // One that is left over may have another mode.
        string fresh = $"{path}.new";
        _ = unlink(Terminated(fresh));
        WithFile(fresh, WriteOnly | CreateNew, mode, "create file", file =>
        {
            WriteAll(file, content, fresh);
            Check(fsync(file), "write file", fresh);
        });
        RenameDurably(fresh, path);
    }

    /// <summary>For the owner alone: it may have a password.</summary>
    public static void WriteText(string path, string text) => Write(path, Encode(text), OwnerOnly);

    /// <summary>One that exists stays: it may be root's.</summary>
    public static void CreateEmpty(string path)
    {
        if (!Exists(path))
        {
            Write(path, [], FileMode);
        }
    }

    /// <summary>Not flushed.</summary>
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

    public static void MakeDirectory(string path, int mode = DirectoryMode)
    {
        if (mkdir(Terminated(path), mode) != 0 && Error != AlreadyThere)
        {
            throw Failure("create directory", path);
        }
    }

    /// <summary>In place of the link that is there, if any.</summary>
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

    public static void RenameDurably(string from, string to)
    {
        Rename(from, to);
        SyncParent(to);
    }

    /// <summary>In one step; false also where the file system cannot, as NFS.</summary>
    public static bool TryExchange(string one, string other) => renameat2(
        CurrentDirectory, Terminated(one), CurrentDirectory, Terminated(other), ExchangeBoth) == 0;

    /// <summary>A file, a link, or a directory with all in it; or nothing.</summary>
    public static void Remove(string path) => Walk(path, (name, entry) => Check(
        entry.IsDirectory ? rmdir(Terminated(name)) : unlink(Terminated(name)), "remove", name));

    public static void RemoveDurably(string path)
    {
        Remove(path);
        SyncParent(path);
    }

    public static void RemoveIfEmpty(string directory) => _ = rmdir(Terminated(directory));

    public static void SetMode(string path, int mode) =>
        Check(chmod(Terminated(path), mode), "change the permissions of", path);

    /// <summary>Of the directories of the server that works here, as PostgreSQL decides it.
    /// </summary>
    public static int OwnDirectoryMode() =>
        (Find(".")!.Permissions & DirectoryMode) == DirectoryMode ? DirectoryMode : 0b111_000_000;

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

    /// <summary>Not sync(), which also waits for an archive that does not answer, and reports
    /// nothing.</summary>
    public static void SyncFileSystem(string path)
    {
        const string Action = "synchronize the file system of";
        WithFile(path, 0, 0, Action, file => Check(syncfs(file), Action, path));
    }

    private static void SyncParent(string path)
    {
        string parent = Path.GetDirectoryName(path) is { Length: > 0 } named ? named : ".";
        WithFile(parent, 0, 0, "open directory", file => Check(fsync(file), "flush", parent));
    }

    // A directory comes after its entries.
    private static void Walk(string path, Action<string, Entry> visit)
    {
        if (Find(path) is not { } entry)
        {
            return;
        }

        foreach (string name in entry.IsDirectory ? List(path) : [])
        {
            Walk($"{path}/{name}", visit);
        }

        visit(path, entry);
    }

    private static void WithFile(string path, int flags, int mode, string action, Action<int> use)
    {
        int file = open(Terminated(path), flags | CloseOnExec, mode);
        Check(file, action, path);
        try
        {
            use(file);
        }
        catch (IOException)
        {
            _ = close(file);
            throw;
        }

        Check(close(file), "close", path);
    }

    private static Entry? Stat(string path, int flags)
    {
        uint[] words = new uint[64];
        return statx(CurrentDirectory, Terminated(path), flags, BasicStats, words) != 0
            ? null
            : new((int)(words[7] & 0xffff), ((ulong)words[9] << 32) | words[8],
                (words[34], words[35]));
    }

    private static string NameOf(nint entry)
    {
        var name = new List<byte>();
        while (Marshal.ReadByte(entry, NameOffset + name.Count) is not 0 and var next)
        {
            name.Add(next);
        }

        return Decode([.. name]);
    }

    private static void Check(long result, string action, string path)
    {
        if (result < 0)
        {
            throw Failure(action, path);
        }
    }
}
