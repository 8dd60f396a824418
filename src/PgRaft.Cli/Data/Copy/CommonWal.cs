// The WAL segments before the fork, which this server and the primary have in common.
//
// The primary hides them from pg_rewind (shim/rejoin/rewind_listing.c), so they are not fetched.
// But pg_rewind removes what the primary seems to lack, and recovery needs them from the last
// common checkpoint on. So this server's own segments are kept by hard links while pg_rewind runs.
// Threading: one thread. Failure: IOException; the data is copied then, which removes the links.
using System.Text.RegularExpressions;
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Data;

/// <param name="own">This server's timelines, as LineOf returns them.</param>
/// <param name="primary">The primary's timelines.</param>
/// <param name="segmentBytes">The size of a segment.</param>
internal sealed partial class CommonWal(Fork[] own, Fork[] primary, ulong segmentBytes)
{
    private const string Status = "archive_status";
    private const int TimelineDigits = 8;
    private const int NameDigits = 24;

    private readonly List<string> _kept = [];

    /// <summary>The name of the segment that contains the fork, without its timeline.</summary>
    public string FirstOther => Wal.SegmentName(0, ForkLsn, segmentBytes)[TimelineDigits..];

    /// <summary>Whether this server's present timeline has begun after the fork, so that it may
    /// have replayed discarded commits as a standby.</summary>
    public bool IsPromotedAfterFork => own is [.., var former, _] && former.Lsn > ForkLsn;

    // Where the two histories part. Two timelines with one number are the same only if they begin
    // at the same position.
    private ulong ForkLsn
    {
        get
        {
            ulong lsn = 0;
            foreach (var (ours, theirs) in own.Zip(primary)
                .TakeWhile(pair => pair.First.Ended == pair.Second.Ended))
            {
                lsn = Math.Min(ours.Lsn, theirs.Lsn);
                if (ours.Lsn != theirs.Lsn)
                {
                    break;
                }
            }

            return lsn == ulong.MaxValue ? 0 : lsn;
        }
    }

    /// <summary>Appends the present timeline, which has no end, to a history.</summary>
    public static Fork[] LineOf(Fork[] history, uint timeline) =>
        [.. history, new(timeline, ulong.MaxValue)];

    public static Fork[] LineOf(string data, ControlFile control) =>
        LineOf(Wal.ReadHistory(data, control.Timeline), control.Timeline);

    /// <summary>Names the files that a replay along these timelines reads, from a position to
    /// before another.</summary>
    public static IEnumerable<string> SegmentsAlong(Fork[] line, ulong from, ulong to, ulong size)
    {
        for (ulong start = from - (from % size); start < to; start += size)
        {
            yield return Wal.SegmentName(
                line.First(fork => start + size <= fork.Lsn).Ended, start, size);
        }
    }

    /// <summary>Whether a file is a segment before the fork, or its status. If a timeline ends
    /// within a segment, only the next timeline's file of that segment is complete, and only that
    /// file counts.</summary>
    public bool Has(string name)
    {
        if (Wal.EndOfSegment(name, segmentBytes) is not { } end || end > ForkLsn)
        {
            return false;
        }

        return Wal.TimelineOf(name[..NameDigits]) == primary.First(fork => end <= fork.Lsn).Ended;
    }

    /// <summary>The least by which a rewind enlarges pg_wal. It fetches the primary's segments from
    /// the fork on, and may remove those of this server that are not common.</summary>
    /// <param name="ownNames">The entries of this server's pg_wal.</param>
    /// <param name="primaryNames">The entries of the primary's.</param>
    /// <param name="primaryLsn">Its position. Later segments only wait for their reuse.</param>
    public long GrowthBytes(
        IEnumerable<string> ownNames, IEnumerable<string> primaryNames, ulong primaryLsn)
    {
        ulong? EndOf(string name) =>
            name.Length == NameDigits ? Wal.EndOfSegment(name, segmentBytes) : null;

        int fetched = primaryNames.Select(EndOf)
            .Count(end => end > ForkLsn && end - segmentBytes <= primaryLsn);
        int removed = ownNames.Count(name => EndOf(name) is not null && !Has(name));
        return (fetched - removed) * (long)segmentBytes;
    }

    /// <summary>Links the common segments into a shelter. It returns false if the file system has
    /// no hard links.</summary>
    /// <param name="wal">The directory pg_wal.</param>
    /// <param name="shelter">A directory on the same file system that pg_rewind does not
    /// see.</param>
    public bool TryKeep(string wal, string shelter)
    {
        Disk.MakeDirectory(shelter);
        Disk.MakeDirectory($"{shelter}/{Status}");
        _kept.AddRange(Files.Names(wal).Where(Has));
        _kept.AddRange(Files.Names($"{wal}/{Status}").Where(Has).Select(n => $"{Status}/{n}"));
        if (_kept.All(name => Disk.TryLink($"{wal}/{name}", $"{shelter}/{name}")))
        {
            return true;
        }

        Release(shelter);
        return false;
    }

    /// <summary>Moves the segments back after pg_rewind. A file that pg_rewind has left or fetched
    /// is not replaced.</summary>
    public void PutBack(string wal, string shelter)
    {
        foreach (string name in _kept.Where(name => !Files.Exists($"{wal}/{name}")))
        {
            Disk.Rename($"{shelter}/{name}", $"{wal}/{name}");
        }

        Release(shelter);
    }

    /// <summary>Whether recovery would begin in a common segment that this server has removed.
    /// pg_rewind notices a missing segment only from the checkpoint's record on.</summary>
    /// <param name="label">The backup_label that pg_rewind has written.</param>
    /// <param name="names">The entries of pg_wal.</param>
    public bool LacksStart(string label, IEnumerable<string> names)
    {
        string start = StartSegment().Match(label).Groups[1].Value;
        return string.CompareOrdinal(start, FirstOther) < 0 && !names.Any(
            name => name.Length == NameDigits && name.EndsWith(start, StringComparison.Ordinal));
    }

    private void Release(string shelter)
    {
        _kept.ForEach(name => Disk.Remove($"{shelter}/{name}"));
        _kept.Clear();
        Disk.RemoveIfEmpty($"{shelter}/{Status}");
    }

    [GeneratedRegex(@"^START WAL LOCATION: \S+ \(file [0-9A-F]{8}([0-9A-F]{16})\)")]
    private static partial Regex StartSegment();
}
