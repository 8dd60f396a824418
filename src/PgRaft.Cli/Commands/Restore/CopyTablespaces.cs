// Keeps the tablespaces of a restored copy away from those of every other server on this host.
//
// Those that the backup has get new directories. But the WAL names a later one by its path, and
// replaying that would link the copy to the running server's files. So pg_tblspc is read-only
// during the recovery: PostgreSQL cannot make the link, and stops before it opens a file there.
// Threading: one thread. Failure: CommandException.
using System.Text.RegularExpressions;
using PgRaft.Cli.Data;
using PgRaft.Cli.Host;
using PgRaft.Cli.Steps;

namespace PgRaft.Cli.Commands;

/// <param name="directory">The copy's data directory.</param>
/// <param name="places">The places of the member whose data the copy will become: each tablespace
/// then stays on its disk. If it is null, they all lie within the copy's directory.</param>
internal sealed partial class CopyTablespaces(string directory, Places? places)
{
    private const string Within = "pgraft.tablespaces";
    private const int ReadOnly = 0b101_000_000;

    private string Links => $"{directory}/pg_tblspc";

    // pgBackRest restores no tablespace into a data directory, so they arrive beside it.
    private string Arriving => $"{directory}.tablespaces";

    /// <summary>Checks each disk on which a restore puts new data beside a member's.</summary>
    /// <param name="member">The present sizes of its tablespaces stand in for those in the
    /// backup.</param>
    /// <param name="bytes">The size of the whole backup.</param>
    public static void RequireRoom(LocalServer member, long bytes)
    {
        var parts = Files.List($"{member.Data}/pg_tblspc").Where(Directory.Exists)
            .SelectMany(link => Directory.GetDirectories(link, $"PG_{member.Major}_*"))
            .Select(path => (Path: Libc.RealPath(path), Bytes: Disk.SizeOf(path))).ToList();
        parts.Insert(0, (member.Data, bytes - parts.Sum(part => part.Bytes)));
        foreach (var disk in parts.GroupBy(p => Libc.Stat(Files.NearestExisting(p.Path)).Device))
        {
            DataCopy.RequireRoom(
                disk.First().Path, Math.Min(bytes, disk.Sum(part => part.Bytes)),
                disk.Count() == parts.Count ? "the database" : "this disk's part of the database");
        }
    }

    /// <summary>Returns the options with which pgBackRest restores them elsewhere.</summary>
    public string[] Map(PgBackRest tool, string label)
    {
        var saved = NewTablespaces.SavedIn(tool, label);
        if (places is null && saved is [_, ..])
        {
            Files.CreateDirectory(Arriving);
        }

        var taken = places?.Of(places.Data) ?? [];
        string PlaceOf(string oid, string former) => places?.ChooseNew(
            taken.Find(place => place.Link == $"pg_tblspc/{oid}")?.Path
                ?? Path.GetFullPath(former, $"{places.Data}/pg_tblspc"),
            isWal: false, taken) ?? $"{Arriving}/{oid}";

        return
        [
            .. saved.Select(each => $"--tablespace-map={each!["oid"]}="
                + PlaceOf($"{each["oid"]}", (string)each["destination"]!)),
        ];
    }

    /// <summary>It must be called between the fetch and the first start.</summary>
    public void Fence()
    {
        // The links are relative, so that the copy can be renamed.
        foreach (string oid in Files.Names(Arriving))
        {
            Files.CreateDirectory($"{directory}/{Within}");
            Files.Rename($"{Arriving}/{oid}", $"{directory}/{Within}/{oid}");
            Disk.SetLink($"{Links}/{oid}", $"../{Within}/{oid}");
        }

        Files.Delete(Arriving);
        Disk.SetMode(Links, ReadOnly);
        Libc.SyncDirectory(Links);
    }

    /// <summary>After a recovery has failed: if it has stopped at a new tablespace, this either
    /// refuses, or returns true and lets the recovery make the link.</summary>
    public bool AdmitNew(string log, LocalServer? member, Installation installation)
    {
        if (Creation().Match(log) is not { Success: true, Groups: [_, { Value: var path }] }
            || (Libc.Stat(Links).Permissions & Files.OwnerOnly) == Files.OwnerOnly)
        {
            return false;
        }

        string entries = $"PG_{new LocalServer(directory, directory).Major}_*";
        bool hasFiles = Directory.Exists(path)
            && Directory.GetDirectories(path, entries).Any(entry => Files.Names(entry) is [_, ..]);
        if (hasFiles || member is not null || IsBesideServer(installation))
        {
            throw new CommandException(
                ExitCode.Refused,
                $"the tablespace in \"{path}\" is newer than the backup, so a recovery on this "
                    + "host would write into another server's directory",
                "Choose a target before its creation, or after the next backup, which \"pgraft "
                    + "backup\" makes now. For any other, restore on a host that has no server of "
                    + "this database, and where that directory is empty.");
        }

        Unfence();
        return true;
    }

    /// <summary>After the recovery: removes the links of dropped tablespaces, which PostgreSQL
    /// could not.</summary>
    public void Release()
    {
        Unfence();
        foreach (string link in Files.List(Links).Where(link => Files.Names(link) is []))
        {
            Files.Delete(link);
        }
    }

    /// <summary>Removes what <see cref="Map"/> has put outside the copy's directory.</summary>
    public void Remove()
    {
        Unfence();
        places?.Of(directory).Where(places.IsOwnCopy).ToList().ForEach(places.Empty);
        Files.Delete(Arriving);
    }

    private void Unfence()
    {
        if (Files.Exists(Links))
        {
            Disk.SetMode(Links, Libc.Stat(directory).Permissions);
        }
    }

    private bool IsBesideServer(Installation installation)
    {
        string? systemId = installation.SystemId(directory);
        return Processes.All().Select(Processes.DirectoryOf)
            .Concat(ServerFinder.All().Select(s => s.Data))
            .Where(data => File.Exists($"{data}/{ControlFile.Name}")).DistinctBy(Libc.RealPath)
            .Any(data => !Files.IsSameFile(data, directory)
                && installation.SystemId(data) == systemId);
    }

    [GeneratedRegex("for Tablespace/CREATE: [0-9]+ \"(.*)\"")]
    private static partial Regex Creation();
}
