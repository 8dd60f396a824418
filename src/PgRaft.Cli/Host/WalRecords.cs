// Finds the records of WAL that have a time: the ends of transactions, and restore points.
//
// pg_waldump would do this too, but only that of the WAL's own major version, and a repository is
// also listed on hosts that lack it. The headers that are read here are the same in PostgreSQL 14
// to 19 (xlogrecord.h, xlog_internal.h and xact.h), and HistoryTests compares the result with
// pg_waldump's.
// Threading: pure. Failure: InvalidDataException for bytes that are no such segment.
using System.Runtime.InteropServices;

namespace PgRaft.Cli.Host;

/// <param name="Lsn">Where the record begins.</param>
/// <param name="Time">The time of the server that wrote it.</param>
/// <param name="IsCommit">False for an abort, a PREPARE TRANSACTION and a restore point.</param>
internal sealed record TimedRecord(ulong Lsn, DateTimeOffset Time, bool IsCommit);

internal static class WalRecords
{
    public const int LongHeaderBytes = 40;

    private const int ShortHeaderBytes = 24;
    private const int RecordHeaderBytes = 24;

    // The time lies within so many bytes from the start of its record.
    private const int HeadBytes = 64;

    /// <summary>Whether a segment begins with the rest of a record of the previous one.</summary>
    public static bool BeginsWithRest(byte[] segment) => Continues(segment, 0);

    /// <summary>Returns the records that begin in one segment, and are complete at "end".</summary>
    /// <param name="segmentAt">Returns the segment that begins at a position. It is asked for the
    /// next one only if a record that may have a time continues there.</param>
    /// <param name="start">Where the segment begins.</param>
    /// <param name="end">Nothing is read from this position on.</param>
    public static List<TimedRecord> Read(Func<ulong, byte[]> segmentAt, ulong start, ulong end)
    {
        byte[] bytes = segmentAt(start);
        ulong size = (ulong)bytes.Length;
        int pageBytes = PageBytesOf(bytes, start);
        var (found, head, begun) = (new List<TimedRecord>(), new List<byte>(), 0UL);
        for (ulong page = start; page < end; page += (ulong)pageBytes)
        {
            if (page >= start + size && (head is [] || !MayHaveTime(head)))
            {
                break;
            }

            int offset = (int)(page % size);
            bytes = offset == 0 && page != start ? segmentAt(page) : bytes;

            // After pg_switch_wal() the remaining pages are empty.
            if (BitConverter.ToUInt64(bytes, offset + 8) != page)
            {
                break;
            }

            int at = offset == 0 ? LongHeaderBytes : ShortHeaderBytes;
            for (bool isRest = Continues(bytes, offset); at < pageBytes; isRest = false)
            {
                uint length = BitConverter.ToUInt32(bytes, offset + (isRest ? 16 : at));
                int here = (int)Math.Min(length, pageBytes - at);
                if (length == 0 || page + (ulong)(at + here) > end
                    || (!isRest && page >= start + size))
                {
                    return found;
                }

                // This also drops a record that a crash has cut off at the end of a page.
                if (!isRest)
                {
                    head.Clear();
                    begun = page + (ulong)at;
                }

                int wanted = isRest && head is [] ? 0 : HeadBytes - head.Count;
                head.AddRange(bytes.AsSpan(offset + at, Math.Min(here, wanted)));
                if (here == length)
                {
                    AddIfTimed(found, begun, head);
                    head.Clear();
                }

                at += (here + 7) & ~7;
            }
        }

        return found;
    }

    private static bool Continues(byte[] segment, int page) => (segment[page + 2] & 1) != 0;

    private static int PageBytesOf(byte[] segment, ulong start) =>
        segment.Length >= LongHeaderBytes && BitConverter.ToUInt64(segment, 8) == start
        && BitConverter.ToInt32(segment, 32) == segment.Length
        && BitConverter.ToInt32(segment, 36) is var bytes and >= 1024 && int.IsPow2(bytes)
        && segment.Length % bytes == 0
            ? bytes
            : throw new InvalidDataException($"it is not the WAL segment at {Wal.Format(start)}");

    private static bool MayHaveTime(List<byte> head) =>
        head.Count < RecordHeaderBytes || KindOf(head) is not null;

    // The header names the resource manager, where 0 is XLOG and 1 is Transaction, and its
    // operation.
    private static (int TimeOffset, bool IsCommit)? KindOf(List<byte> head) =>
        (head[17], head[16] & (head[17] == 0 ? 0xF0 : 0x70)) switch
        {
            (1, 0x00 or 0x30) => (0, true),
            (1, 0x20 or 0x40) or (0, 0x70) => (0, false),
            (1, 0x10) => (16, false),
            _ => null,
        };

    private static void AddIfTimed(List<TimedRecord> found, ulong lsn, List<byte> head)
    {
        const long MostMicroseconds = 1L << 55;
        if (head.Count <= RecordHeaderBytes || KindOf(head) is not var (timeOffset, isCommit))
        {
            return;
        }

        // A replication origin (253) and a top-level transaction (252) may precede the data, whose
        // length has one byte (255) or four.
        int at = RecordHeaderBytes;
        at += head[at] == 253 ? 3 : 0;
        at += head.ElementAtOrDefault(at) == 252 ? 5 : 0;
        at += (head.ElementAtOrDefault(at) == 255 ? 2 : 5) + timeOffset;
        long time = at + sizeof(long) <= head.Count
            ? BitConverter.ToInt64(CollectionsMarshal.AsSpan(head)[at..])
            : long.MaxValue;
        var epoch = new DateTimeOffset(2000, 1, 1, 0, 0, 0, TimeSpan.Zero);
        found.Add(time is > -MostMicroseconds and < MostMicroseconds
            ? new(lsn, epoch.AddTicks(time * TimeSpan.TicksPerMicrosecond), isCommit)
            : throw new InvalidDataException($"the record at {Wal.Format(lsn)} has no time"));
    }
}
