// The directories that pg_wal and the links of tablespaces lead to.
//
// The administrator chose them, and may keep anything else in them: dumps, lost+found, the
// tablespace of another major version. Only the entries that PostgreSQL makes there are this
// server's, and only those are ever moved or removed.
//
// A copy goes into a directory "pgraft.NODE.N" there, beside the old data. pg_rewind would remove
// whatever the primary does not have, so while it runs this server's entries are in a directory of
// their own, to which the link then leads.
// Threading: one thread. Failure: as in Disk.
using System.Text.RegularExpressions;
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Data;

/// <param name="Link">"pg_wal" or "pg_tblspc/OID"; empty for a new place.</param>
/// <param name="Target">The link's target as it is written.</param>
/// <param name="Path">The target as an absolute path.</param>
/// <param name="IsWal">If it is false, the place holds a tablespace.</param>
internal sealed record Place(string Link, string Target, string Path, bool IsWal);

/// <param name="data">The data directory, in which the program works.</param>
/// <param name="number">It is part of the names of copies. No other server on this host has
/// it.</param>
/// <param name="isTablespaceEntry">Whether this PostgreSQL makes such an entry in a
/// tablespace.</param>
internal sealed partial class Places(
    string data, string number, Func<string, bool> isTablespaceEntry)
{
    private const int MostCopies = 100;

    /// <summary>The postmaster's task uses this constructor.</summary>
    public Places(TaskSettings settings)
        : this(settings.Data, settings.NodeId, name => name == settings.TablespaceEntry)
    {
    }

    public string Data => data;

    public static bool IsOfCopy(Place place) => CopyName().IsMatch(place.Path);

    public bool IsOwnCopy(Place place) => IsOfCopy(place)
        && Path.GetFileName(place.Path).StartsWith($"pgraft.{number}.", StringComparison.Ordinal);

    public bool IsOwnEntry(Place place, string name) =>
        place.IsWal ? Wal.IsEntry(name) : isTablespaceEntry(name);

    /// <summary>Returns the places that the data in a directory links to.</summary>
    public List<Place> Of(string directory) =>
    [
        .. Files.Names($"{directory}/pg_tblspc").Where(oid => oid.All(char.IsAsciiDigit))
            .Select(oid => $"pg_tblspc/{oid}").Append(Wal.Directory)
            .Where(link => Files.IsLink($"{directory}/{link}"))
            .Select(link => Resolve(link, Files.ReadLink($"{directory}/{link}"))),
    ];

    /// <summary>The bytes of the tables in the data directory and in its tablespaces.</summary>
    public long SizeOfTables() => Of(".").Where(place => !place.IsWal)
        .SelectMany(place => OwnEntries(place, place.Path).Select(name => $"{place.Path}/{name}"))
        .Append("base").Sum(Disk.SizeOf);

    /// <summary>Makes the data in a directory durable, wherever its parts lie.</summary>
    public void Flush(string directory)
    {
        Of(directory).ForEach(place => Disk.SyncFileSystem(place.Path));
        Disk.SyncFileSystem(directory);
    }

    /// <summary>Removes this server's entries, and keeps the directory.</summary>
    public void RemoveEntries(Place place)
    {
        foreach (string name in OwnEntries(place, place.Path))
        {
            Disk.Remove($"{place.Path}/{name}");
        }

        Disk.Remove(IsolationOf(place));
    }

    /// <summary>Removes this server's entries. The directory of a copy is removed too, unless it
    /// has other files.</summary>
    public void Empty(Place place)
    {
        RemoveEntries(place);
        if (IsOfCopy(place))
        {
            Disk.RemoveIfEmpty(place.Path);
        }
    }

    /// <summary>Empties the places of data that is no longer needed, except those that the data
    /// directory still links to.</summary>
    public void EmptyUnused(IEnumerable<Place> places)
    {
        var inUse = Of(".");
        foreach (var place in places.Where(place => !inUse.Any(
            other => other.IsWal == place.IsWal && Files.IsSameFile(other.Path, place.Path))))
        {
            Empty(place);
        }
    }

    /// <summary>Returns an empty place for a copy. The remains of an interrupted copy are
    /// removed.</summary>
    /// <param name="beside">A place of this server or of the primary.</param>
    /// <param name="isWal">If it is false, the place is for a tablespace.</param>
    /// <param name="taken">The places to avoid. The new one is added to them.</param>
    public string ChooseNew(string beside, bool isWal, List<Place> taken)
    {
        string start = $"{CopyName().Replace(beside, "")}/pgraft.{number}.";
        foreach (int count in Enumerable.Range(1, MostCopies))
        {
            var place = new Place("", "", $"{start}{count}", isWal);
            if (taken.Any(other => Files.IsSameFile(other.Path, place.Path)))
            {
                continue;
            }

            Empty(place);
            if (!Files.Exists(place.Path))
            {
                taken.Add(place);
                return place.Path;
            }
        }

        throw new IOException($"could not create directory \"{start}{MostCopies}\": File exists");
    }

    /// <summary>Before pg_rewind: moves this server's entries into a directory of their own, and
    /// points the link of the data that was set aside there.</summary>
    public void Isolate(string directory, Place place)
    {
        string isolation = IsolationOf(place);
        Disk.Remove(isolation);
        Disk.MakeDirectory(isolation);
        Move(place, place.Path, isolation);
        Disk.SetLink($"{directory}/{place.Link}", isolation);
    }

    /// <summary>Reverses Isolate after pg_rewind. That has removed the links of dropped
    /// tablespaces, and has copied the primary's other files in these places, which are
    /// discarded.</summary>
    public void Restore(string directory, Place place)
    {
        string link = $"{directory}/{place.Link}";
        Move(place, IsolationOf(place), place.Path);
        if (Files.IsLink(link))
        {
            Disk.SetLink(link, place.Target);
        }

        Disk.Remove(IsolationOf(place));
    }

    // A relative link is resolved as if it were in the data directory, even if it has been moved.
    private Place Resolve(string link, string target)
    {
        bool isWal = link == Wal.Directory;
        string path = target.StartsWith('/')
            ? target
            : Libc.RealPath($"{data}/{(isWal ? "" : "pg_tblspc/")}{target}");
        return new(link, target, $"/{path[1..].TrimEnd('/')}", isWal);
    }

    // WAL and a tablespace may share a place, so their directories have different names.
    private string IsolationOf(Place place) =>
        $"{place.Path}/pgraft.{number}.rewind{(place.IsWal ? "_wal" : "")}";

    private IEnumerable<string> OwnEntries(Place place, string directory) =>
        Files.Names(directory).Where(name => IsOwnEntry(place, name));

    private void Move(Place place, string from, string to)
    {
        foreach (string name in OwnEntries(place, from))
        {
            Disk.Rename($"{from}/{name}", $"{to}/{name}");
        }
    }

    [GeneratedRegex(@"/pgraft\.[0-9]+\.[0-9]+\z")]
    private static partial Regex CopyName();
}
