// Started as root, the program acts as the owner of the data directory: files get that owner, peer
// authentication sees that user, and nothing in the server's directories can steer root. It is root
// only for the service manager, and in the parent of a data directory that root has named and whose
// whole path is root's. No third user chooses who that owner is: as with Debian's tools, the
// configuration file and each link on the way must belong to root or to the owner.
// Threading: the user is the whole process's, so one thread only. Failure: CommandException.
namespace PgRaft.Cli.Host;

internal static class Owner
{
    // Linux follows no more.
    private const int MostLinks = 40;

    private static string? _parentOfRoot;

    /// <summary>Null unless the program was started as root.</summary>
    public static User? Assumed { get; private set; }

    /// <param name="dataDirectory">Without links.</param>
    /// <param name="isNamed">By the caller, and not by a link or a file of the owner's.</param>
    /// <param name="ways">The paths by which it was found, as they were written.</param>
    /// <param name="usual">The user of a directory that has none yet.</param>
    public static void Become(
        string dataDirectory, bool isNamed, string[] ways, string usual = "postgres")
    {
        string nearest = Files.NearestExisting(dataDirectory);
        uint id = Libc.Stat(nearest).UserId;
        var user = id == 0 ? Libc.FindUser(usual) : Libc.FindUser(id);
        if (Environment.IsPrivilegedProcess)
        {
            Assumed = user ?? throw new CommandException(
                ExitCode.Failed, $"\"{nearest}\" belongs to no user that can run PostgreSQL",
                "Give the data directory to the server's user.");
            Array.ForEach(ways, way => RequireNoStranger(way, user, dataDirectory));
            string parent = Path.GetDirectoryName(dataDirectory)!;
            _parentOfRoot = isNamed && IsOfRoot(parent) ? parent : null;
            Libc.TakeGroupsOf(user);
            Libc.ActAs(user.Id);
        }
        else if (!Libc.MayWrite(nearest))
        {
            throw new CommandException(
                ExitCode.Failed, $"{Environment.UserName} may not use \"{nearest}\"",
                $"Run pgraft with sudo, or as {user?.Name ?? "the server's user"}.");
        }
    }

    /// <summary>With the rights that the program was started with.</summary>
    public static T AsCaller<T>(Func<T> work)
    {
        if (Assumed is null)
        {
            return work();
        }

        Libc.ActAs(0);
        try
        {
            return work();
        }
        finally
        {
            Libc.ActAs(Assumed.Id);
        }
    }

    /// <summary>Changes a directory's entries durably.</summary>
    public static void ChangeIn(string directory, Action change)
    {
        bool Change()
        {
            change();
            Libc.SyncDirectory(directory);
            return true;
        }

        _ = Libc.MayWrite(directory) ? Change()
            : directory == _parentOfRoot ? AsCaller(Change)
            : throw new CommandException(
                ExitCode.Failed, $"{Environment.UserName} may not write to \"{directory}\"",
                "Allow that. For the parent of the data directory it is enough that root names the "
                    + "data directory with -D, without links.");
    }

    // Directories do not count: /etc/postgresql belongs to postgres, and has everybody's clusters.
    private static void RequireNoStranger(string way, User owner, string dataDirectory)
    {
        var left = new Stack<string>(way.Split('/').Reverse());
        string reached = "/";
        for (int links = 0; left.TryPop(out string? name) && links < MostLinks;)
        {
            string path = Path.GetFullPath(Path.Combine(reached, name));
            var entry = Files.Find(path);
            if (entry is { IsDirectory: false, UserId: not 0 } && entry.UserId != owner.Id)
            {
                string stranger = Libc.FindUser(entry.UserId)?.Name ?? $"user {entry.UserId}";
                throw new CommandException(
                    ExitCode.Refused,
                    $"\"{path}\" belongs to {stranger}, and leads to \"{dataDirectory}\", "
                        + $"which is for {owner.Name}",
                    "Give it to root or to the owner of the data directory.");
            }

            if (entry is not { IsLink: true })
            {
                reached = path;
                continue;
            }

            string target = Files.ReadLink(path);
            reached = target.StartsWith('/') ? "/" : reached;
            target.Split('/').Reverse().ToList().ForEach(left.Push);
            links++;
        }
    }

    private static bool IsOfRoot(string? path) => path is null
        || (Path.Exists(path) && Libc.Stat(path).UserId == 0
            && IsOfRoot(Path.GetDirectoryName(path)));
}
