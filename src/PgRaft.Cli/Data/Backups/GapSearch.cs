// Compares a repository with what a primary's own history needs: each backup's manifest, and each
// segment of WAL from the oldest backup to the present.
//
// A year of WAL is too much to list every minute. So one search lists only a few directories, and
// the others take turns. What is known to be missing is looked for each time, so a gap is neither
// forgotten nor kept after its repair. Only names and sizes are read; Drill.cs tests the content.
// Threading: one thread. Failure: that of the listing.
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Data;

/// <summary>The WAL of a primary. It must be read before the repository, so that a file which is
/// archived in between is seen on at least one side.</summary>
/// <param name="Timeline">The primary's timeline.</param>
/// <param name="Forks">The forks that lead to it.</param>
/// <param name="FlushedLsn">All segments that end before this position are complete.</param>
/// <param name="SegmentBytes">The size of a segment.</param>
/// <param name="IsOnItsWay">Whether a file may not have been archived yet.</param>
internal sealed record OwnWal(
    uint Timeline, Fork[] Forks, ulong FlushedLsn, ulong SegmentBytes,
    Func<string, bool> IsOnItsWay);

/// <param name="Missing">The newest missing backups, the newest missing segment, and the history
/// file. Older gaps do not change from when every moment can be restored.</param>
/// <param name="Lost">Those of them that the retention cannot have removed.</param>
/// <param name="First">The backup from whose end every moment can be restored, if any.</param>
/// <param name="Last">The newest backup that is whole, if any.</param>
internal sealed record Gaps(
    string[] Missing, string[] Lost, StoredBackup? First, StoredBackup? Last);

/// <param name="archive">The path of the WAL archive within the repository.</param>
/// <param name="wal">The primary's WAL.</param>
/// <param name="list">Returns the names in a directory of the repository.</param>
internal sealed class GapSearch(string archive, OwnWal wal, Func<string, IEnumerable<string>> list)
{
    /// <summary>So many directories have their turn in one search: of those that a restore of the
    /// present needs, and again of the older ones.</summary>
    public const int Share = 8;

    private const int MostNamedBackups = 3;
    private const int SegmentNameLength = 24;
    private const string Backups = $"backup/{PgBackRest.Stanza}";

    // A directory of the repository. It is a backup's, or has these segments, the newest first.
    private sealed record Part(string Path, bool IsRecent, IEnumerable<string> Segments);

    /// <summary>The directories that were listed, the latest last. A search updates it.</summary>
    public List<string> Turns { get; init; } = [];

    /// <summary>Whether a name of <see cref="Gaps.Missing"/> is a backup's label.</summary>
    public static bool IsBackup(string name) => Wal.TimelineOf(name) is null;

    /// <param name="backups">The backups on the primary's history, the oldest first.</param>
    /// <param name="known">What the last search has missed.</param>
    /// <param name="keptFrom">The retention may remove what only earlier times need.</param>
    public Gaps Run(StoredBackup[] backups, string[] known, DateTimeOffset keptFrom)
    {
        if (backups is [])
        {
            return new([], [], null, null);
        }

        // A directory that is gone as a whole shows in these two listings.
        HashSet<string> present =
        [
            .. list(archive).Select(name => $"{archive}/{name}"),
            .. list(Backups).Select(name => $"{Backups}/{name}"),
        ];
        var (oldest, newest) = (backups[0], backups[^1]);
        Part[] ofWal = [.. DirectoriesFrom(oldest.StartLsn, newest.StartLsn)];
        Part[] ofBackups = [.. Enumerable.Reverse(backups).Select(b => new Part(
            PathOf(b.Label), b == newest || newest.References.Contains(b.Label), []))];
        var listed = ListInTurn(
            [.. ofWal.Concat(ofBackups).Where(part => present.Contains(part.Path))],
            [.. ofWal.Take(2).Select(p => p.Path), ofBackups[0].Path, .. known.Select(PathOf)]);
        bool IsSeen(string path) => listed.ContainsKey(path) || !present.Contains(path);
        bool Lacks(string path, string name) =>
            IsSeen(path) && listed.GetValueOrDefault(path)?.Contains(name) != true;
        bool IsGone(string label) => Lacks(PathOf(label), "backup.manifest");

        string[] gone = [.. backups.Select(b => b.Label).Where(IsGone).TakeLast(MostNamedBackups)];
        string[] segment = [.. ofWal.Where(part => IsSeen(part.Path)).SelectMany(
            part => part.Segments.Where(s => Lacks(part.Path, s) && !wal.IsOnItsWay(s))).Take(1)];
        string file = $"{wal.Timeline:X8}.history";
        string[] history =
            wal.Forks is [] || present.Contains($"{archive}/{file}") || wal.IsOnItsWay(file)
                ? []
                : [file];

        ulong wholeFrom = segment is [] ? 0 : Wal.EndOfSegment(segment[0], wal.SegmentBytes)!.Value;
        var whole = Array.FindAll(backups, b => !b.References.Append(b.Label).Any(IsGone));
        var kept = backups.LastOrDefault(b => b.Kind == "full" && b.Ended < keptFrom) ?? oldest;
        return new(
            [.. gone, .. segment, .. history],
            [
                .. gone.Where(label => string.CompareOrdinal(label, kept.Label) >= 0),
                .. wholeFrom > kept.StartLsn ? segment : [], .. history,
            ],
            history is [] && whole.Contains(newest)
                ? whole.FirstOrDefault(b => b.StartLsn >= wholeFrom)
                : null,
            whole.LastOrDefault());
    }

    // pgBackRest adds a checksum to a segment's name. A ".partial" file does not replace it.
    private static string WithoutChecksum(string name) =>
        name.Length > SegmentNameLength && name[SegmentNameLength] == '-'
            ? name[..SegmentNameLength]
            : name;

    private string PathOf(string name) =>
        IsBackup(name) ? $"{Backups}/{name}" : $"{archive}/{name[..16]}";

    // A directory that was never listed comes first, and then the one that has waited longest.
    private Dictionary<string, HashSet<string>> ListInTurn(Part[] parts, HashSet<string> always)
    {
        var places = Turns.Distinct().Index().ToDictionary(turn => turn.Item, turn => turn.Index);
        var listed = parts.Where(part => !always.Contains(part.Path))
            .OrderBy(part => places.GetValueOrDefault(part.Path, -1))
            .GroupBy(part => part.IsRecent).SelectMany(group => group.Take(Share))
            .Concat(parts.Where(part => always.Contains(part.Path)))
            .ToDictionary(p => p.Path, p => list(p.Path).Select(WithoutChecksum).ToHashSet());
        var waiting = parts.Select(part => part.Path).Except(listed.Keys).ToHashSet();
        Turns.RemoveAll(path => !waiting.Contains(path));

        // The newest directories may still grow, so they count as new when others follow them.
        Turns.AddRange(listed.Keys.Except(always));
        return listed;
    }

    // Returns the newest first. The segment in which a timeline ends is needed only from the next
    // timeline, whose first segment begins with a copy of it.
    private IEnumerable<Part> DirectoriesFrom(ulong startLsn, ulong recentLsn)
    {
        ulong bytes = wal.SegmentBytes, end = wal.FlushedLsn / bytes;
        ulong perDirectory = (1UL << 32) / bytes;
        for (int i = wal.Forks.Length; i >= 0; i--)
        {
            uint timeline = i == wal.Forks.Length ? wal.Timeline : wal.Forks[i].Ended;
            ulong begin = Math.Max(startLsn, i == 0 ? 0 : wal.Forks[i - 1].Lsn) / bytes;
            while (end > begin)
            {
                ulong last = end - 1, first = Math.Max(begin, last - (last % perDirectory));
                var segments = Enumerable.Range(0, (int)(end - first))
                    .Select(back => Wal.SegmentName(timeline, (last - (ulong)back) * bytes, bytes));
                yield return new(
                    PathOf(Wal.SegmentName(timeline, last * bytes, bytes)),
                    end * bytes > recentLsn, segments);
                end = first;
            }
        }
    }
}
