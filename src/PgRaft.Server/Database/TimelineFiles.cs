// The timelines of a server's WAL, from the history files that PostgreSQL keeps beside it.
// Threading: any. Failure: InvalidDataException for a file that is none; IOException.
using System.Globalization;

using PgRaft.Core.Failover;

namespace PgRaft.Server.Database;

internal static class TimelineFiles
{
    /// <summary>Without origins, which are not in the files.</summary>
    /// <param name="databaseDirectory">PostgreSQL's data directory.</param>
    /// <param name="timeline">The newest.</param>
    public static List<Timeline> Read(string databaseDirectory, int timeline)
    {
        var timelines = new List<Timeline>();
        ulong start = 0;
        foreach (string line in LinesOf(databaseDirectory, timeline))
        {
            string[] fields = line.Split('\t');
            if (fields.Length < 2 || !int.TryParse(
                fields[0], NumberStyles.None, CultureInfo.InvariantCulture, out int number))
            {
                throw new InvalidDataException($"a timeline history file has the line \"{line}\"");
            }

            timelines.Add(new Timeline(number, 0, start));
            start = ParseLsn(fields[1]);
        }

        timelines.Add(new Timeline(timeline, 0, start));
        return timelines;
    }

    /// <summary>Removes the files of timelines after a standby's own, if the newest of them is not
    /// the cluster's: PostgreSQL aims at that one.</summary>
    /// <param name="databaseDirectory">PostgreSQL's data directory.</param>
    /// <param name="line">The cluster's timelines.</param>
    /// <param name="endLsn">End of the WAL that the standby has or needs, all on the line.</param>
    /// <returns>Whether there were any. PostgreSQL forgets them only in a restart.</returns>
    public static bool RemoveAbandoned(string databaseDirectory, TimelineHistory line, ulong endLsn)
    {
        string wal = Path.Combine(databaseDirectory, "pg_wal");
        int own = line.Timelines.Last(t => t.StartLsn < endLsn).Number;
        string[] later = Directory.Exists(wal)
            ? [.. Directory.GetFiles(wal).Where(path => TimelineOf(path) > own)]
            : [];
        int newest = later.Where(IsHistory).Select(TimelineOf).DefaultIfEmpty().Max();
        if (newest == 0 || Read(databaseDirectory, newest)
            .All(t => line.Timelines.Any(known => known with { Origin = 0 } == t)))
        {
            return false;
        }

        // The newest history last, so that a removal that is cut short is repeated.
        foreach (string path in later.OrderBy(IsHistory).ThenBy(TimelineOf))
        {
            File.Delete(path);
        }

        return true;
    }

    /// <summary>Two hexadecimal numbers with a slash between, as PostgreSQL writes it.</summary>
    public static ulong ParseLsn(string text)
    {
        int slash = text.IndexOf('/', StringComparison.Ordinal);
        return slash > 0
            && uint.TryParse(
                text.AsSpan(0, slash), NumberStyles.HexNumber, CultureInfo.InvariantCulture,
                out uint high)
            && uint.TryParse(
                text.AsSpan(slash + 1), NumberStyles.HexNumber, CultureInfo.InvariantCulture,
                out uint low)
            ? ((ulong)high << 32) | low
            : throw new InvalidDataException($"\"{text}\" is not a position in the WAL");
    }

    private static bool IsHistory(string path) => Path.GetExtension(path) == ".history";

    // Of a file in pg_wal; 0 = it has none.
    private static int TimelineOf(string path) => Path.GetFileName(path) is { Length: > 8 } name
        && int.TryParse(
            name.AsSpan(0, 8), NumberStyles.HexNumber, CultureInfo.InvariantCulture, out int number)
        ? number
        : 0;

    private static IEnumerable<string> LinesOf(string databaseDirectory, int timeline)
    {
        string path = Path.Combine(databaseDirectory, "pg_wal", $"{timeline:X8}.history");
        return timeline == 1 || !File.Exists(path)
            ? []
            : File.ReadLines(path).Where(l => l.Trim() is { Length: > 0 } text && text[0] != '#');
    }
}
