// The calls of the C library with which data is replaced. The numbers are Linux's, and the same on
// x86-64 and arm64.
// Threading: one thread. Failure: as in C; Failure() has the reason.
using System.Runtime.InteropServices;

namespace PgRaft.Cli.Rejoin;

internal static class Posix
{
    public const int CurrentDirectory = -100;
    public const int WriteOnly = 1;
    public const int CreateNew = 0xc0;
    public const int CloseOnExec = 0x80000;
    public const int NoEntry = 2;
    public const int AlreadyThere = 17;
    public const int NoDirectory = 20;

    public static int Error => Marshal.GetLastPInvokeError();

    public static IOException Failure(string action, string path) =>
        new($"could not {action} \"{path}\": {Marshal.GetLastPInvokeErrorMessage()}");

    [DllImport("libc", SetLastError = true)]
    public static extern int statx(int at, byte[] path, int flags, uint mask, [Out] uint[] found);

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
    public static extern nint realpath(byte[] path, [Out] byte[] real);

    [DllImport("libc", SetLastError = true)]
    public static extern int symlink(byte[] target, byte[] path);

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

    [DllImport("libc")]
    public static extern int getpgid(int process);

    [DllImport("libc")]
    public static extern int sigpending([Out] ulong[] signals);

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
}
