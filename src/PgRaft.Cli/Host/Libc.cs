// The program's calls of the C library. The numbers are Linux's, and the same on x86-64 and arm64.
// Threading: one thread; the functions for the user database return static memory. Failure: the
// declarations fail as in C; all else throws IOException with errno as its HResult.
using System.Runtime.InteropServices;
using static PgRaft.Cli.Host.RawText;

namespace PgRaft.Cli.Host;

internal sealed record User(string Name, uint Id, uint GroupId);

/// <summary>What the file system says about a file.</summary>
internal sealed record Entry(
    int Mode, uint UserId, uint GroupId, ulong Inode, long Size, (uint, uint) Device)
{
    /// <summary>Times are Unix milliseconds.</summary>
    public long ModifiedMs { get; init; }

    /// <summary>It is null if the file system does not record when a file was made.</summary>
    public long? BornMs { get; init; }

    public bool IsPlainFile => (Mode & 0xf000) == 0x8000;

    public bool IsDirectory => (Mode & 0xf000) == 0x4000;

    public bool IsLink => (Mode & 0xf000) == 0xa000;

    public int Permissions => Mode & 0b111_111_111;
}

internal static class Libc
{
    public const int CurrentDirectory = -100;
    public const int WriteOnly = 1;
    public const int CreateNew = 0xc0;
    public const int CloseOnExec = 0x80000;
    public const int NoEntry = 2;
    public const int AlreadyThere = 17;
    public const int NoDirectory = 20;
    public const int PathBytes = 4096;

    private const int NoFollow = 0x100;
    private const uint BasicStats = 0x7ff;
    private const uint BirthTime = 0x800;

    public static int Error => Marshal.GetLastPInvokeError();

    public static IOException Failure(string action, string name) =>
        new($"could not {action} \"{name}\": {Marshal.GetLastPInvokeErrorMessage()}", Error);

    public static void Check(long result, string action, string name)
    {
        if (result < 0)
        {
            throw Failure(action, name);
        }
    }

    public static User? FindUser(uint id) => ReadUser(getpwuid(id));

    public static User? FindUser(string name) => ReadUser(getpwnam(Terminated(name)));

    public static Entry Stat(string path) =>
        TryStat(path, followsLink: true) ?? throw Failure("look at", path);

    /// <summary>Returns null on failure, with the cause in <see cref="Error"/>. It uses struct
    /// statx, which unlike struct stat is the same on every processor.</summary>
    public static Entry? TryStat(string path, bool followsLink)
    {
        uint[] words = new uint[64];
        ulong Wide(int index) => ((ulong)words[index + 1] << 32) | words[index];
        long TimeMs(int index) => ((long)Wide(index) * 1000) + (words[index + 2] / 1_000_000);

        int flags = followsLink ? 0 : NoFollow;
        return statx(CurrentDirectory, Terminated(path), flags, BasicStats | BirthTime, words) != 0
            ? null
            : new(
                (int)(words[7] & 0xffff), words[5], words[6], Wide(8), (long)Wide(10),
                (words[34], words[35]))
            {
                ModifiedMs = TimeMs(28),
                BornMs = (words[0] & BirthTime) == 0 ? null : TimeMs(20),
            };
    }

    public static void TakeGroupsOf(User user)
    {
        Check(initgroups(Terminated(user.Name), user.GroupId), "take the groups of", user.Name);
        Check(setegid(user.GroupId), "take the group of", user.Name);
    }

    public static void ActAs(uint userId) => Check(seteuid(userId), "act as user", $"{userId}");

    /// <summary>Becomes the user permanently, with no way back to root.</summary>
    public static void Remain(User user)
    {
        ActAs(0);
        Check(setgid(user.GroupId), "take the group of", user.Name);
        Check(setuid(user.Id), "become", user.Name);
    }

    public static void GiveTo(string path, User user) =>
        Check(lchown(Terminated(path), user.Id, user.GroupId), "change the owner of", path);

    /// <summary>Only native libraries see the variable, because .NET keeps its own copy of the
    /// environment.</summary>
    public static void SetVariable(string name, string value) =>
        Check(setenv(Terminated(name), Terminated(value), 1), "set", name);

    /// <summary>Replaces this process, with the environment that it began with. Returns only why
    /// that has failed.</summary>
    public static IOException Execute(string[] command)
    {
        static nint[] List(string[] words) => [.. words.Select(Marshal.StringToCoTaskMemUTF8), 0];

        // .NET ignores SIGPIPE.
        _ = signal(13, 0);
        nint[] environment = List(Words(Decode(Files.ReadBytes("/proc/self/environ"))));
        _ = execvpe(Terminated(command[0]), List(command), environment);
        return Failure("run", command[0]);
    }

    /// <summary>No program that this process starts inherits a file but the standard ones.
    /// </summary>
    public static void KeepFilesFromChildren()
    {
        const nuint SetCloseOnExec = 0x5451;
        foreach (string name in Files.Names("/proc/self/fd").Except(["0", "1", "2"]))
        {
            // The listing's own descriptor is closed by now, so a failure means nothing.
            _ = ioctl(int.Parse(name, null), SetCloseOnExec);
        }
    }

    public static bool MayWrite(string path) => euidaccess(Terminated(path), 2) == 0;

    public static bool MayRun(string path) => euidaccess(Terminated(path), 1) == 0;

    /// <summary>Returns the absolute path. Links are resolved in the part of it that
    /// exists.</summary>
    public static string RealPath(string path)
    {
        byte[] real = new byte[PathBytes];
        if (realpath(Terminated(path), real) != 0)
        {
            return Decode(real.AsSpan(..Array.IndexOf(real, (byte)0)));
        }

        string name = path.TrimEnd('/');
        return name is "" or "."
            ? throw Failure("look at", path)
            : Path.GetFullPath(Path.Join(RealPath(ParentOf(name)), Path.GetFileName(name)));
    }

    public static string ParentOf(string path) =>
        Path.GetDirectoryName(path) is { Length: > 0 } parent ? parent : ".";

    public static void SyncDirectory(string path) =>
        WithFile(path, 0, 0, "open directory", file => Check(fsync(file), "flush", path));

    public static void WithFile(string path, int flags, int mode, string action, Action<int> use)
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

    public static byte[] ReadRest(int file, string name)
    {
        using var content = new MemoryStream();
        byte[] part = new byte[65536];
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

    [DllImport("libc", SetLastError = true)]
    public static extern int open(byte[] path, int flags, int mode);

    [DllImport("libc", SetLastError = true)]
    public static extern nint read(int file, [Out] byte[] bytes, nint count);

    [DllImport("libc", SetLastError = true)]
    public static extern nint write(int file, byte[] bytes, nint count);

    [DllImport("libc", SetLastError = true)]
    public static extern long lseek(int file, long offset, int whence);

    [DllImport("libc", SetLastError = true)]
    public static extern int fsync(int file);

    [DllImport("libc", SetLastError = true)]
    public static extern int syncfs(int file);

    [DllImport("libc", SetLastError = true)]
    public static extern int close(int file);

    [DllImport("libc", SetLastError = true)]
    public static extern nint opendir(byte[] path);

    [DllImport("libc", SetLastError = true)]
    public static extern nint readdir(nint directory);

    [DllImport("libc", SetLastError = true)]
    public static extern int closedir(nint directory);

    [DllImport("libc", SetLastError = true)]
    public static extern nint readlink(byte[] path, [Out] byte[] target, nint size);

    [DllImport("libc", SetLastError = true)]
    public static extern int symlink(byte[] target, byte[] path);

    [DllImport("libc", SetLastError = true)]
    public static extern int link(byte[] from, byte[] to);

    [DllImport("libc", SetLastError = true)]
    public static extern int mkdir(byte[] path, int mode);

    [DllImport("libc", SetLastError = true)]
    public static extern int rmdir(byte[] path);

    [DllImport("libc", SetLastError = true)]
    public static extern int unlink(byte[] path);

    [DllImport("libc", SetLastError = true)]
    public static extern int chmod(byte[] path, int mode);

    [DllImport("libc", SetLastError = true)]
    public static extern int rename(byte[] from, byte[] to);

    [DllImport("libc", SetLastError = true)]
    public static extern int renameat2(int fromAt, byte[] from, int toAt, byte[] to, uint flags);

    [DllImport("libc", SetLastError = true)]
    public static extern int memfd_create(byte[] name, int flags);

    [DllImport("libc", SetLastError = true)]
    public static extern int pipe2([Out] int[] ends, int flags);

    [DllImport("libc", SetLastError = true)]
    public static extern int poll([In, Out] int[] files, nuint count, int timeoutMs);

    [DllImport("libc", SetLastError = true)]
    public static extern int waitpid(int process, out int status, int options);

    [DllImport("libc", SetLastError = true)]
    public static extern int kill(int process, int signal);

    [DllImport("libc", SetLastError = true)]
    public static extern int setsid();

    [DllImport("libc")]
    public static extern uint geteuid();

    [DllImport("libc")]
    public static extern uint getegid();

    [DllImport("libc")]
    public static extern int getpgid(int process);

    [DllImport("libc")]
    public static extern int sigpending([Out] ulong[] signals);

    [DllImport("libc")]
    public static extern int sigprocmask(int how, ulong[] signals, nint before);

    [DllImport("libc")]
    public static extern int posix_spawn(
        out int process, byte[] path, ulong[] actions, ulong[] attributes, nint[] arguments,
        nint[] environment);

    [DllImport("libc")]
    public static extern int posix_spawn_file_actions_init([Out] ulong[] actions);

    [DllImport("libc")]
    public static extern int posix_spawn_file_actions_adddup2(
        [In, Out] ulong[] actions, int file, int number);

    [DllImport("libc")]
    public static extern int posix_spawn_file_actions_destroy([In, Out] ulong[] actions);

    [DllImport("libc")]
    public static extern int posix_spawnattr_init([Out] ulong[] attributes);

    [DllImport("libc")]
    public static extern int posix_spawnattr_setflags([In, Out] ulong[] attributes, short flags);

    [DllImport("libc")]
    public static extern int posix_spawnattr_setsigdefault(
        [In, Out] ulong[] attributes, ulong[] signals);

    [DllImport("libc", SetLastError = true)]
    public static extern int fchmod(int file, int mode);

    [DllImport("libc", SetLastError = true)]
    public static extern int fchown(int file, uint user, uint group);

    // The ids in struct passwd follow two pointers.
    private static User? ReadUser(nint entry) => entry == 0 ? null : new(
        Marshal.PtrToStringUTF8(Marshal.ReadIntPtr(entry))!,
        (uint)Marshal.ReadInt32(entry, 2 * nint.Size),
        (uint)Marshal.ReadInt32(entry, (2 * nint.Size) + sizeof(uint)));

    [DllImport("libc", SetLastError = true)]
    private static extern int statx(int at, byte[] path, int flags, uint mask, [Out] uint[] found);

    [DllImport("libc", SetLastError = true)]
    private static extern nint realpath(byte[] path, [Out] byte[] real);

    [DllImport("libc", SetLastError = true)]
    private static extern nint getpwuid(uint id);

    [DllImport("libc", SetLastError = true)]
    private static extern nint getpwnam(byte[] name);

    [DllImport("libc", SetLastError = true)]
    private static extern int execvpe(byte[] file, nint[] arguments, nint[] environment);

    [DllImport("libc")]
    public static extern nint signal(int number, nint handler);

    [DllImport("libc", SetLastError = true)]
    private static extern int initgroups(byte[] user, uint group);

    [DllImport("libc", SetLastError = true)]
    private static extern int setegid(uint id);

    [DllImport("libc")]
    private static extern int ioctl(int file, nuint request);

    [DllImport("libc", SetLastError = true)]
    private static extern int seteuid(uint id);

    [DllImport("libc", SetLastError = true)]
    private static extern int setgid(uint id);

    [DllImport("libc", SetLastError = true)]
    private static extern int setuid(uint id);

    [DllImport("libc", SetLastError = true)]
    private static extern int lchown(byte[] path, uint user, uint group);

    [DllImport("libc", SetLastError = true)]
    private static extern int euidaccess(byte[] path, int mode);

    [DllImport("libc", SetLastError = true)]
    private static extern int setenv(byte[] name, byte[] value, int overwrite);
}
