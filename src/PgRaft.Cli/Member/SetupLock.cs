// Creates the member's directory, and keeps a second set-up away from it. If nothing was begun in
// the directory, it is removed again.
// Threading: between processes; the lock ends with its process. Failure: CommandException.
using System.Text;
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Member;

internal sealed class SetupLock : IDisposable
{
    private const int LongestSocketPath = 107;

    private readonly LocalServer _server;
    private readonly FileStream _file;

    public SetupLock(LocalServer server)
    {
        _server = server;
        Files.CreateDirectory(server.Home);
        _file = FileLock.TryTake($"{server.Home}/{MemberFiles.Lock}")
            ?? throw new CommandException(
                ExitCode.Refused, "another pgraft is setting this server up", "Wait for its end.");
    }

    /// <summary>Checks the directory of a new member, which must neither inherit another's votes
    /// nor lose its own.</summary>
    public static void RequireFit(LocalServer server)
    {
        static bool IsInContainer(string path) =>
            new DriveInfo(Files.NearestExisting(path)).DriveFormat is "overlay" or "overlayfs";

        (string Problem, string Hint)? unfit =
            Encoding.UTF8.GetByteCount($"{server.RaftDirectory}/pgraft.sock") > LongestSocketPath
                ? ("is too long a path for the member's socket", "Use a shorter data directory.")
            : IsInContainer(server.Home) && !IsInContainer(server.Data)
                ? ("is not on a volume, so the member would forget its votes",
                    "Mount a volume there, or use a data directory below the top of its volume.")
            : Directory.Exists(server.RaftDirectory) && !File.Exists(Journal.PathOf(server))
                ? ("has the files of an earlier member", "If that was removed, delete them.")
            : null;
        if (unfit is var (problem, hint))
        {
            throw new CommandException(ExitCode.Refused, $"\"{server.Home}\" {problem}", hint);
        }
    }

    /// <summary>Deletes what the program and the member have put there, the journal last.</summary>
    public static void Clear(LocalServer server)
    {
        foreach (string name in MemberFiles.OfMembership)
        {
            Files.Delete($"{server.Home}/{name}");
        }

        Libc.SyncDirectory(server.Home);
    }

    /// <summary>Moves those files aside instead, and returns where they are. Another cluster may
    /// still need the votes.</summary>
    public static string SetAside(LocalServer server)
    {
        string aside = $"{server.Home}/{MemberFiles.Old}{DateTime.UtcNow:yyyyMMdd-HHmmss}";
        Files.CreateDirectory(aside);
        foreach (string name in MemberFiles.OfMembership
            .Where(name => Path.Exists($"{server.Home}/{name}")))
        {
            Files.Rename($"{server.Home}/{name}", $"{aside}/{name}");
        }

        return aside;
    }

    public void Dispose()
    {
        if (Files.List(_server.Home) is [_] && !Files.IsMountPoint(_server.Home)
            && new FileInfo(_server.Home).LinkTarget is null)
        {
            Files.Delete(_server.Home);
        }

        _file.Dispose();
    }
}
