// Whether a server's data may be overwritten by a delta restore, and from which backup.
//
// A delta has no way back, so all that it relies on is checked first: that the data has nothing
// which the cluster lacks, that the backup lies on the primary's history, and that no WAL is
// missing between the two.
// Threading: one thread. Failure: IOException or CommandException with the reason; nothing is
// changed.
using System.Globalization;
using System.Text.Json.Nodes;
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Data;

/// <param name="Tool">pgBackRest.</param>
/// <param name="Label">The backup.</param>
/// <param name="Primary">The primary whose history it has.</param>
/// <param name="Tablespaces">The OID and the primary's location of each.</param>
/// <param name="History">The history file of the backup's timeline, which may be older than the
/// archive.</param>
internal sealed record DeltaPlan(
    PgBackRest Tool, string Label, Identity Primary, string[][] Tablespaces,
    (string Path, byte[] Content) History)
{
    /// <summary>Returns null if there is no repository, or if the data has to stay until a copy is
    /// complete.</summary>
    public static DeltaPlan? Make(
        TaskSettings settings, TaskRepository repository, Places places, Source source,
        bool isRewindable)
    {
        if (repository.Open(source) is not { } tool || source.ReadControl(".") is not { } control)
        {
            return null;
        }

        var own = Identity.OfData(control, ".");
        bool IsOnHistory(ulong lsn) =>
            BaseBackup.FindDifference(own, lsn, source.Identity, source.History) is null;

        // Data may end exactly where its timeline does. Behind a stub it is given up already, and
        // so is data that only a lack of room keeps from its rewind.
        bool isWhole = !Exchange.IsStub;
        bool isKept = isWhole && !isRewindable;
        bool isBehind = isKept && (IsOnHistory(control.Lsn) || IsOnHistory(control.Lsn - 1));
        if (isKept && !repository.IsOrdered && !(isBehind && WasFollowing(
            Files.TryRead(settings.Record), Files.Read($"{settings.MemberDirectory}/resumptions"),
            source.Identity)))
        {
            return null;
        }

        var catalog = Catalog.Read(tool);
        var backup = RepositoryCopy.Choose(
            catalog, $"{source.Identity.SystemId}", source.Identity.Timeline, source.History,
            isMember: true);

        // The replay would get stuck at the same place again, as at a damaged file of the archive.
        if (isBehind && backup.StartLsn <= control.Lsn)
        {
            throw new IOException($"backup {backup.Label} is not newer than this server's data");
        }

        string[][] tablespaces = CopyMaker.TablespacesOf(source);
        RepositoryCopy.RequireTablespaces(tool, backup, tablespaces.Select(row => row[0]));
        RequireWal(source, tool, catalog, backup, control.SegmentBytes);
        if (isWhole)
        {
            RequireRoom(places, backup);
        }

        string history = $"{Wal.Directory}/{backup.Timeline:X8}.history";
        return new(
            tool, backup.Label, source.Identity, tablespaces, (history, source.ReadFile(history)));
    }

    /// <summary>Whether the member has found all of its WAL in this primary's history. Positions
    /// alone do not show that, because a primary that restarts may write a part of its timeline
    /// again.</summary>
    /// <param name="record">The text of the member's record.</param>
    /// <param name="resumptions">The text of the file that lists such restarts.</param>
    /// <param name="primary">The primary.</param>
    public static bool WasFollowing(string? record, string resumptions, Identity primary) =>
        JsonNode.Parse(record ?? "{}") is { } member
        && member["following"] is JsonArray and [.., { } newest]
        && (uint?)newest["number"] == primary.Timeline
        && ((ulong?)newest["start_lsn"] ?? 0) == primary.ForkLsn
        && ((ulong?)member["restarted_lsn"] ?? 0) == 0
        && resumptions.Split('\n', StringSplitOptions.RemoveEmptyEntries).All(line =>
            long.TryParse(line.Split(' ')[0], CultureInfo.InvariantCulture, out long epoch)
            && epoch <= (long?)member["compared_epoch"]);

    // The primary is listed first, because it removes a segment only after it has archived it.
    private static void RequireWal(
        Source source, PgBackRest tool, Catalog catalog, StoredBackup backup, ulong segmentBytes)
    {
        ulong end = Wal.ParseLsn(
            string.Concat(source.Query("SELECT pg_catalog.pg_current_wal_flush_lsn()")))
            ?? throw new IOException("the primary has not said where its WAL ends");
        HashSet<string> names =
        [
            .. source.ListWal(),
            .. tool.Run("repo-ls", catalog.Archive, "--recurse").Split('\n')
                .Where(path => !path.EndsWith(".tmp", StringComparison.Ordinal))
                .Select(path => Path.GetFileName(path).Split('-')[0]),
        ];
        var line = CommonWal.LineOf(source.History, source.Identity.Timeline);
        if (CommonWal.SegmentsAlong(line, backup.StartLsn, end, segmentBytes)
            .FirstOrDefault(name => !names.Contains(name)) is { } missing)
        {
            throw new IOException($"the WAL since backup {backup.Label} lacks {missing}");
        }
    }

    // The catalog does not say on which disk the database has grown, so all count together.
    private static void RequireRoom(Places places, StoredBackup backup)
    {
        long growth = backup.Bytes - places.SizeOfTables();
        long free = places.Of(".").Where(place => !place.IsWal).Select(place => place.Path)
            .Append(places.Data).Sum(path => new DriveInfo(path).AvailableFreeSpace);
        if (growth > free)
        {
            throw new IOException(
                $"backup {backup.Label} is {TextTable.Size(growth)} larger than this server's "
                    + $"data, and {TextTable.Size(free)} are free");
        }
    }
}
