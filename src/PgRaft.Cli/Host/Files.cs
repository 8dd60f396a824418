// How the program reads files, and the one way in which it changes them: after a power failure a
// change is either complete or absent, and it is on disk when its call returns. A file that cannot
// be looked at or read is an error, and is never mistaken for a missing one. Disk.cs has the
// changes of whole trees.
// Threading: one thread. Failure: IOException, which names the file.
using System.Runtime.InteropServices;
using System.Text;
using static PgRaft.Cli.Host.Libc;
using static PgRaft.Cli.Host.RawText;

namespace PgRaft.Cli.Host;

internal static class Files
{
    public const int OwnerOnly = 0b110_000_000;

    private const int PrivateDirectory = 0b111_000_000;
    private const int ReadWrite = 0b110_110_110;

    // The offset of d_name in struct dirent.
    private const int NameOffset = 19;

    /// <summary>Does not follow a link. It returns null if the path does not exist.</summary>
    public static Entry? Find(string path) => TryStat(path, followsLink: false)
        ?? (Error is NoEntry or NoDirectory ? null : throw Failure("stat", path));

    public static bool Exists(string path) => Find(path) is not null;

    public static bool IsLink(string path) => Find(path) is { IsLink: true };

    /// <summary>Whether both paths lead to one file, through whatever links and mounts.</summary>
    public static bool IsSameFile(string one, string other) => one == other
        || (TryStat(one, followsLink: true) is { } a && TryStat(other, followsLink: true) is { } b
            && (a.Device, a.Inode) == (b.Device, b.Inode));

    public static bool IsMountPoint(string path) =>
        Stat(path).Device != Stat(ParentOf(path)).Device;

    public static string NearestExisting(string path) =>
        Path.Exists(path) ? path : NearestExisting(Path.GetDirectoryName(path)!);

    public static string ReadLink(string path)
    {
        byte[] target = new byte[PathBytes];
        nint length = readlink(Terminated(path), target, target.Length);
        return length < 0 ? throw Failure("read link", path) : Decode(target.AsSpan(..(int)length));
    }

    /// <summary>Returns the paths of a directory's entries, without lost+found.</summary>
    public static string[] List(string directory) =>
        [.. Names(directory).Where(n => n != "lost+found").Select(n => Path.Join(directory, n))];

    /// <summary>A directory that does not exist has no entries.</summary>
    public static List<string> Names(string path)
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

    /// <summary>Reads a file as UTF-8. The text is empty if there is no such file.</summary>
    public static string Read(string path) => Encoding.UTF8.GetString(TryReadBytes(path) ?? []);

    /// <summary>Reads a file and keeps every byte (see <see cref="RawText"/>). It returns null if
    /// there is no such file.</summary>
    public static string? TryRead(string path) =>
        TryReadBytes(path) is { } content ? Decode(content) : null;

    /// <summary>Reads a file that must exist.</summary>
    public static byte[] ReadBytes(string path)
    {
        byte[] content = [];
        WithFile(path, 0, 0, "open file", file => content = ReadRest(file, path));
        return content;
    }

    /// <summary>An existing file keeps its owner, its mode and the symbolic links to it. A new file
    /// is private.</summary>
    public static void Write(string path, string text) => WriteLike(path, path, text);

    /// <summary>Writes a file with the owner and the mode of another file.</summary>
    public static void WriteLike(string model, string path, string text) =>
        WriteLike(model, path, Encode(text));

    /// <summary>Replaces whatever has that name. The umask applies to the mode.</summary>
    public static void Write(string path, byte[] content, int mode) =>
        Replace(path, content, mode, model: null);

    /// <summary>Replaces a private file without waiting for the disk. A power failure may leave
    /// anything in it, so it must be written again before its next use.</summary>
    public static void WriteUnflushed(string path, byte[] content) =>
        Disk.Rename(WriteBeside(path, content, OwnerOnly, model: null, flushes: false), path);

    /// <summary>Makes the file private whatever its mode was, because it may contain a
    /// password.</summary>
    public static void WritePrivate(string path, string text) =>
        Write(path, Encode(text), OwnerOnly);

    /// <summary>Changes a user's file in any encoding. In the text, each character stands for one
    /// byte.</summary>
    public static void Edit(string path, Func<string, string> change)
    {
        string before = Encoding.Latin1.GetString(TryReadBytes(path) ?? []);
        string after = change(before);
        if (after != before)
        {
            WriteLike(path, path, Encoding.Latin1.GetBytes(after));
        }
    }

    /// <summary>Converts new text to the form that <see cref="Edit"/> works with.</summary>
    public static string AsBytes(string text) => Encoding.Latin1.GetString(Encode(text));

    /// <summary>Creates a directory that only the server's user may enter.</summary>
    public static void CreateDirectory(string path)
    {
        if (!Exists(ParentOf(path)))
        {
            CreateDirectory(ParentOf(path));
        }

        if (!MayWrite(path))
        {
            ChangeEntry(path, () =>
            {
                Disk.MakeDirectory(path, PrivateDirectory);
                if (Owner.Assumed is { } owner)
                {
                    GiveTo(path, owner);
                }
            });
        }

        Disk.SetMode(path, PrivateDirectory);
    }

    public static void Rename(string from, string to) =>
        ChangeEntry(to, () => Disk.Rename(from, to));

    /// <summary>Deletes a file, a link, or a directory with its content. The path need not exist,
    /// and no link is followed.</summary>
    public static void Delete(string path)
    {
        if (Find(path) is not { } entry)
        {
            // An earlier call may have been interrupted before it flushed the deletion.
            if (MayWrite(ParentOf(path)))
            {
                SyncDirectory(ParentOf(path));
            }

            return;
        }

        // The content is removed with the owner's rights, even if the entry itself needs root's.
        foreach (string name in entry.IsDirectory ? Names(path) : [])
        {
            Disk.Remove($"{path}/{name}");
        }

        ChangeEntry(path, () => Disk.RemoveEntry(path, entry));
    }

    private static byte[]? TryReadBytes(string path)
    {
        try
        {
            return ReadBytes(path);
        }
        catch (IOException e) when (e.HResult is NoEntry or NoDirectory)
        {
            return null;
        }
    }

    private static void WriteLike(string model, string path, byte[] content) =>
        Replace(RealPath(path), content, OwnerOnly, Find(RealPath(model)));

    private static void Replace(string path, byte[] content, int mode, Entry? model) =>
        Rename(WriteBeside(path, content, mode, model, flushes: true), path);

    private static string WriteBeside(
        string path, byte[] content, int mode, Entry? model, bool flushes)
    {
        // A temporary file that is left over is removed first, because it may have another mode.
        string fresh = $"{path}.pgraft-new";
        _ = unlink(Terminated(fresh));
        WithFile(fresh, WriteOnly | CreateNew, mode, "create file", file =>
        {
            WriteAll(file, content, fresh);
            if (model is not null)
            {
                Check(fchmod(file, model.Mode & ReadWrite), "change the permissions of", fresh);
                _ = Owner.AsCaller(() => fchown(file, model.UserId, model.GroupId));
            }

            if (flushes)
            {
                Check(fsync(file), "write file", fresh);
            }
        });
        return fresh;
    }

    private static void ChangeEntry(string path, Action change)
    {
        if (Owner.Assumed is not null)
        {
            Owner.ChangeIn(ParentOf(path), change);
            return;
        }

        change();
        SyncDirectory(ParentOf(path));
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
}
