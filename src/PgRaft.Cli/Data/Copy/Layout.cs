// Finds links and mounts with which a server's data cannot be replaced.
//
// The old data is renamed and later removed. A mount point cannot be renamed, and whatever lies
// within the data is removed with it. Both must be known before anything moves.
// Threading: one thread. Failure: what cannot be looked at is an obstacle too.
using System.Text;
using System.Text.RegularExpressions;
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Data;

internal sealed partial class Layout(string memberDirectory, Places places)
{
    private const string Mounts = "/proc/self/mounts";
    private const string Cannot = "so the data cannot be replaced";

    /// <summary>The postmaster's task uses this constructor.</summary>
    public Layout(TaskSettings settings, Places places)
        : this(settings.MemberDirectory, places)
    {
    }

    /// <summary>Finds a link among the data directory's entries. pg_wal is the only one that
    /// PostgreSQL's programs can copy and rewind.</summary>
    public static string? FindUnknownLink(string directory) => Files.Names(directory).Find(
        name => Exchange.IsData(name) && name != Wal.Directory
            && Files.IsLink($"{directory}/{name}"));

    /// <summary>Nothing can be renamed into or out of a mount point. The path must have no
    /// links.</summary>
    public static bool IsMountPoint(string path) =>
        Files.IsMountPoint(path) || MountPoints().Contains(path);

    /// <summary>Returns the obstacle together with its remedy, or null if there is none.</summary>
    public string? FindObstacle()
    {
        try
        {
            return FindObstacle(Libc.RealPath("."), places.Of("."));
        }
        catch (IOException e)
        {
            return $"the data directory cannot be read: {e.Message}";
        }
    }

    private string? FindObstacle(string data, List<Place> own)
    {
        bool IsReplaced(string path) => Exchange.IsData(EntryOf(data, path))
            || own.Any(place => places.IsOwnEntry(place, EntryOf(Libc.RealPath(place.Path), path)));

        return MountPoints().FirstOrDefault(IsReplaced) is { } mount
                ? $"{(EntryOf(data, mount) == "" ? mount : mount[(data.Length + 1)..])} in the "
                    + $"data directory is a mount point, {Cannot}; make it a link to a directory "
                    + "on that disk"
            : FindUnknownLink(".") is { } link
                ? $"{link} in the data directory is a link, {Cannot}; only pg_wal and tablespaces "
                    + "may lie elsewhere"
            : IsReplaced(Libc.RealPath(memberDirectory))
                ? $"pgraft.data_dir lies in one of PostgreSQL's own directories, {Cannot}; move it"
            : own.Find(place => IsReplaced(Libc.RealPath(place.Path))) is { } inside
                ? $"{inside.Link} leads into one of PostgreSQL's own directories, {Cannot}; "
                    + $"move {inside.Path}"
            : null;
    }

    // Returns the directory's entry that is the path or contains it, or "" if there is none.
    // Neither argument may have links.
    private static string EntryOf(string directory, string path)
    {
        string start = $"{directory.TrimEnd('/')}/";
        return path.StartsWith(start, StringComparison.Ordinal)
            ? path[start.Length..].Split('/')[0]
            : "";
    }

    // The kernel's list is read, because a bind mount can have the same device as its parent.
    public static IEnumerable<string> MountPoints() => (Files.TryRead(Mounts) ?? "").Split('\n')
        .Select(line => line.Split(' ')).Where(fields => fields.Length > 1)
        .Select(fields => Escape().Replace(
            fields[1], code => Encoding.ASCII.GetString([Convert.ToByte(code.Value[1..], 8)])));

    [GeneratedRegex(@"\\[01][0-7][0-7]")]
    private static partial Regex Escape();
}
