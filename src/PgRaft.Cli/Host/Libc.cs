// What .NET has no calls for: owners, users, and flushing a directory.
// Threading: one thread; the user database answers in static memory. Failure: IOException.
using System.Runtime.InteropServices;
using System.Text;

namespace PgRaft.Cli.Host;

internal sealed record User(string Name, uint Id, uint GroupId);

internal static class Libc
{
    private const int CurrentDirectory = -100;
    private const int CloseOnExec = 0x80000;
    private const uint BasicStats = 0x7ff;
    private const uint TypeMask = 0xf000;
    private const uint PlainFile = 0x8000;

    public static User? FindUser(uint id) => ReadUser(getpwuid(id));

    public static User? FindUser(string name) => ReadUser(getpwnam(Text(name)));

    /// <summary>struct statx is the same on every processor, unlike struct stat.</summary>
    public static (uint UserId, uint GroupId, (uint, uint) Device, bool IsPlainFile) Stat(
        string path)
    {
        uint[] words = new uint[64];
        Check(statx(CurrentDirectory, Text(path), 0, BasicStats, words), $"look at \"{path}\"");
        return (words[5], words[6], (words[34], words[35]), (words[7] & TypeMask) == PlainFile);
    }

    public static void TakeGroupsOf(User user)
    {
        Check(initgroups(Text(user.Name), user.GroupId), $"take the groups of {user.Name}");
        Check(setegid(user.GroupId), $"take the group of {user.Name}");
    }

    public static void ActAs(uint userId) => Check(seteuid(userId), $"act as user {userId}");

    /// <summary>With no way back to root.</summary>
    public static void Remain(User user)
    {
        ActAs(0);
        Check(setgid(user.GroupId), $"take the group of {user.Name}");
        Check(setuid(user.Id), $"become {user.Name}");
    }

    public static void GiveTo(string path, User user) =>
        Check(lchown(Text(path), user.Id, user.GroupId), $"give \"{path}\" to {user.Name}");

    public static bool TryGiveTo(SafeHandle file, uint userId, uint groupId) =>
        fchown((int)file.DangerousGetHandle(), userId, groupId) == 0;

    /// <summary>For native libraries only, once .NET has made its own copy of the environment.
    /// </summary>
    public static void SetVariable(string name, string value) =>
        Check(setenv(Text(name), Text(value), 1), $"set {name}");

    public static bool MayWrite(string path) => euidaccess(Text(path), 2) == 0;

    /// <summary>Without links, as far as it exists.</summary>
    public static string RealPath(string path)
    {
        byte[] real = new byte[4096];
        string full = Path.TrimEndingDirectorySeparator(Path.GetFullPath(path));
        return realpath(Text(full), real) != 0
            ? Encoding.UTF8.GetString(real, 0, Array.IndexOf(real, (byte)0))
            : Path.Combine(RealPath(Path.GetDirectoryName(full)!), Path.GetFileName(full));
    }

    public static void Rename(string from, string to) =>
        Check(rename(Text(from), Text(to)), $"rename \"{from}\" to \"{to}\"");

    public static void SyncDirectory(string path)
    {
        int directory = open(Text(path), CloseOnExec);
        Check(directory, $"open \"{path}\"");
        Check(fsync(directory), $"flush \"{path}\"");
        Check(close(directory), $"close \"{path}\"");
    }

    // struct passwd begins with two pointers.
    private static User? ReadUser(nint entry) => entry == 0 ? null : new(
        Marshal.PtrToStringUTF8(Marshal.ReadIntPtr(entry))!,
        (uint)Marshal.ReadInt32(entry, 2 * nint.Size),
        (uint)Marshal.ReadInt32(entry, (2 * nint.Size) + sizeof(uint)));

    private static byte[] Text(string text) => Encoding.UTF8.GetBytes(text + '\0');

    private static void Check(int result, string action)
    {
        if (result < 0)
        {
            throw new IOException($"could not {action}: {Marshal.GetLastPInvokeErrorMessage()}");
        }
    }

    [DllImport("libc", SetLastError = true)]
    private static extern nint getpwuid(uint id);

    [DllImport("libc", SetLastError = true)]
    private static extern nint getpwnam(byte[] name);

    [DllImport("libc", SetLastError = true)]
    private static extern int statx(int at, byte[] path, int flags, uint mask, [Out] uint[] found);

    [DllImport("libc", SetLastError = true)]
    private static extern int initgroups(byte[] user, uint group);

    [DllImport("libc", SetLastError = true)]
    private static extern int setegid(uint id);

    [DllImport("libc", SetLastError = true)]
    private static extern int seteuid(uint id);

    [DllImport("libc", SetLastError = true)]
    private static extern int setgid(uint id);

    [DllImport("libc", SetLastError = true)]
    private static extern int setuid(uint id);

    [DllImport("libc", SetLastError = true)]
    private static extern int lchown(byte[] path, uint user, uint group);

    [DllImport("libc", SetLastError = true)]
    private static extern int fchown(int file, uint user, uint group);

    [DllImport("libc", SetLastError = true)]
    private static extern int euidaccess(byte[] path, int mode);

    [DllImport("libc", SetLastError = true)]
    private static extern nint realpath(byte[] path, [Out] byte[] real);

    [DllImport("libc", SetLastError = true)]
    private static extern int rename(byte[] from, byte[] to);

    [DllImport("libc", SetLastError = true)]
    private static extern int open(byte[] path, int flags);

    [DllImport("libc", SetLastError = true)]
    private static extern int fsync(int file);

    [DllImport("libc", SetLastError = true)]
    private static extern int close(int file);

    [DllImport("libc", SetLastError = true)]
    private static extern int setenv(byte[] name, byte[] value, int overwrite);
}
