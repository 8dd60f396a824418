// Changes of files that a power failure leaves whole or undone.
// Threading: one thread. Failure: IOException, which names the file.
using System.Text;

namespace PgRaft.Cli.Host;

internal static class Files
{
    private const UnixFileMode Private = UnixFileMode.UserRead | UnixFileMode.UserWrite;
    private const UnixFileMode ReadWrite = (UnixFileMode)0b110_110_110;

    public static string NearestExisting(string path) =>
        Path.Exists(path) ? path : NearestExisting(Path.GetDirectoryName(path)!);

    /// <summary>Its text; empty if there is no such file.</summary>
    public static string Read(string path) => Encoding.UTF8.GetString(ReadBytes(path));

    public static void Write(string path, string text) =>
        Write(path, Encoding.UTF8.GetBytes(text), path);

    /// <summary>With the owner and the mode of another file.</summary>
    public static void WriteLike(string model, string path, string text) =>
        Write(path, Encoding.UTF8.GetBytes(text), model);

    /// <summary>Changes a user's file, whatever its encoding: a character stands for a byte.
    /// </summary>
    public static void Edit(string path, Func<string, string> change)
    {
        string before = Encoding.Latin1.GetString(ReadBytes(path));
        string after = change(before);
        if (after != before)
        {
            Write(path, Encoding.Latin1.GetBytes(after), path);
        }
    }

    /// <summary>New text for <see cref="Edit"/>.</summary>
    public static string AsBytes(string text) =>
        Encoding.Latin1.GetString(Encoding.UTF8.GetBytes(text));

    /// <summary>One that only the server's user may enter.</summary>
    public static void CreateDirectory(string path)
    {
        string parent = Path.GetDirectoryName(path)!;
        if (!Directory.Exists(parent))
        {
            CreateDirectory(parent);
        }

        if (!Libc.MayWrite(path))
        {
            Owner.ChangeIn(parent, () =>
            {
                Directory.CreateDirectory(path, Private | UnixFileMode.UserExecute);
                if (Owner.Assumed is { } owner)
                {
                    Libc.GiveTo(path, owner);
                }
            });
        }

        File.SetUnixFileMode(path, Private | UnixFileMode.UserExecute);
    }

    public static void Rename(string from, string to) =>
        Owner.ChangeIn(Path.GetDirectoryName(to)!, () => Libc.Rename(from, to));

    /// <summary>Its entries, without what a new file system has.</summary>
    public static string[] List(string directory) => Directory.Exists(directory)
        ? [.. Directory.GetFileSystemEntries(directory)
            .Where(path => Path.GetFileName(path) != "lost+found")]
        : [];

    /// <summary>Follows no link.</summary>
    public static void Delete(string path)
    {
        if (Directory.Exists(path) && new FileInfo(path).LinkTarget is null)
        {
            Array.ForEach(Directory.GetFileSystemEntries(path), Delete);
            Owner.ChangeIn(Path.GetDirectoryName(path)!, () => Directory.Delete(path));
        }
        else
        {
            File.Delete(path);
        }
    }

    public static bool IsMountPoint(string path) =>
        Libc.Stat(path).Device != Libc.Stat(Path.GetDirectoryName(path)!).Device;

    private static byte[] ReadBytes(string path)
    {
        try
        {
            return File.ReadAllBytes(path);
        }
        catch (IOException e) when (e is FileNotFoundException or DirectoryNotFoundException)
        {
            return [];
        }
    }

    private static void Write(string path, byte[] content, string model)
    {
        string target = Libc.RealPath(path);
        string fresh = $"{target}.pgraft-new";
        File.Delete(fresh);
        var options = new FileStreamOptions
        {
            Mode = FileMode.CreateNew,
            Access = FileAccess.Write,
            UnixCreateMode = Private,
        };
        using (var file = new FileStream(fresh, options))
        {
            file.Write(content);
            if (File.Exists(model))
            {
                var (user, group, _, _) = Libc.Stat(model);
                File.SetUnixFileMode(file.SafeFileHandle, File.GetUnixFileMode(model) & ReadWrite);
                Owner.AsCaller(() => Libc.TryGiveTo(file.SafeFileHandle, user, group));
            }

            file.Flush(flushToDisk: true);
        }

        Rename(fresh, target);
    }
}
