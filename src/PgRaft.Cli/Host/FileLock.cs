// A lock between the processes of one host. It ends with its process.
// Threading: any thread. Failure: IOException.
namespace PgRaft.Cli.Host;

internal static class FileLock
{
    private const int WouldBlock = 11;

    /// <summary>Returns null if another process has locked the file.</summary>
    public static FileStream? TryTake(string path)
    {
        try
        {
            return new(path, new FileStreamOptions
            {
                Mode = FileMode.OpenOrCreate,
                Access = FileAccess.Write,
                Share = FileShare.None,
                UnixCreateMode = UnixFileMode.UserRead | UnixFileMode.UserWrite,
            });
        }
        catch (IOException e) when (e.HResult == WouldBlock)
        {
            return null;
        }
    }
}
