// The timelines of a server's WAL, from the history files that PostgreSQL keeps beside it.
// Threading: any. Failure: InvalidDataException for a file that is none; IOException.
using System.Globalization;
using System.Text;

using PgRaft.Consensus.Storage;
using PgRaft.Core.Failover;

namespace PgRaft.Server.Database;

internal static class TimelineFiles
{
    private const int FirstWithPaddedLsn = 190000;

    // PGRAFT_STAND_IN of the shim.
    private static ReadOnlySpan<byte> StandIn =>
        "# pgraft: this timeline is not a part of the cluster's history\n"u8;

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
        string[] later = DurableFile.Exists(wal)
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

    /// <summary>Before a promotion: makes PostgreSQL skip the numbers that an archive may have.
    /// These are those of all registered timelines, and those that foreign_timelines.c has found.
    /// PostgreSQL would follow their real history files, so these lie beside stand-ins until it is
    /// promoted (new_timeline.c).</summary>
    /// <param name="databaseDirectory">PostgreSQL's data directory.</param>
    /// <param name="registered">The cluster's timelines.</param>
    /// <param name="own">The server's timeline. PostgreSQL takes the first free number above it.
    /// </param>
    /// <param name="version">PostgreSQL's server_version_num.</param>
    public static void ReserveNumbers(
        string databaseDirectory, TimelineHistory registered, int own, int version)
    {
        string SkippedOf(int number) => $"{PathOf(databaseDirectory, number)}.skipped";
        bool IsFree(int number) => !DurableFile.Exists(PathOf(databaseDirectory, number));

        var timelines = registered.Timelines;
        for (int i = 1; i < timelines.Count; i++)
        {
            if (timelines[i].Number > own && IsFree(timelines[i].Number))
            {
                DurableFile.Write(
                    SkippedOf(timelines[i].Number),
                    Encoding.Latin1.GetBytes(TextOf(databaseDirectory, timelines, i, version)));
            }
        }

        for (int number = own + 1;
            number <= registered.Newest.Number || DurableFile.Exists(SkippedOf(number)); number++)
        {
            if (IsFree(number))
            {
                DurableFile.Write(PathOf(databaseDirectory, number), StandIn);
            }
        }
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

    // Byte for byte as PostgreSQL has written it, for an archive compares the two.
    private static string TextOf(
        string databaseDirectory, IReadOnlyList<Timeline> timelines, int index, int version)
    {
        var (number, _, start) = timelines[index];
        string path = PathOf(databaseDirectory, number);
        if (DurableFile.Exists(path) && Read(databaseDirectory, number)
            .SequenceEqual(timelines.Take(index + 1).Select(t => t with { Origin = 0 })))
        {
            return File.ReadAllText(path, Encoding.Latin1);
        }

        if (index == 0)
        {
            return "";
        }

        string before = TextOf(databaseDirectory, timelines, index - 1, version);
        string low = ((uint)start).ToString(
            version >= FirstWithPaddedLsn ? "X8" : "X", CultureInfo.InvariantCulture);
        return string.Create(
            CultureInfo.InvariantCulture,
            $"{before}{(before.Length == 0 ? "" : "\n")}{timelines[index - 1].Number}\t"
                + $"{start >> 32:X}/{low}\tno recovery target specified\n");
    }

    private static string PathOf(string databaseDirectory, int timeline) =>
        Path.Combine(databaseDirectory, "pg_wal", $"{timeline:X8}.history");

    private static bool IsHistory(string path) => Path.GetExtension(path) == ".history";

    // Of a file in pg_wal; 0 = it has none.
    private static int TimelineOf(string path) => Path.GetFileName(path) is { Length: > 8 } name
        && int.TryParse(
            name.AsSpan(0, 8), NumberStyles.HexNumber, CultureInfo.InvariantCulture, out int number)
        ? number
        : 0;

    private static IEnumerable<string> LinesOf(string databaseDirectory, int timeline)
    {
        string path = PathOf(databaseDirectory, timeline);
        return timeline == 1 || !DurableFile.Exists(path)
            ? []
            : File.ReadLines(path).Where(l => l.Trim() is { Length: > 0 } text && text[0] != '#');
    }
}
