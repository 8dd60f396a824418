// A WAL archive in memory, written by imaginary primaries. Its segments have PostgreSQL's format,
// so the program's own reader finds the commits in them.
// Threading: one test. Failure: none.
using System.Security.Cryptography;
using System.Text;
using PgRaft.Cli.Data;
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Tests;

/// <summary>One primary, with all WAL that leads to it.</summary>
internal sealed record ModelTimeline(
    uint Number, string Generation, Fork[] Forks, List<byte> Bytes, List<TimedRecord> Commits);

internal sealed class ModelArchive
{
    public const int SegmentBytes = 1 << 20;

    private const int PageBytes = 8192;

    private readonly List<StoredBackup> _backups = [];
    private readonly HashSet<Heartbeat> _heartbeats = [];

    public List<ModelTimeline> Timelines { get; } =
        [new(1, "0-a", [], [.. new byte[SegmentBytes]], [])];

    public Dictionary<string, byte[]> Stored { get; } = [];

    public DateTimeOffset Now { get; set; } = new(2020, 1, 1, 0, 0, 0, TimeSpan.Zero);

    public int Fetches { get; private set; }

    public DateTimeOffset Tick() => Now += TimeSpan.FromSeconds(10);

    /// <summary>Writes a commit, and returns its time.</summary>
    public DateTimeOffset Commit(ModelTimeline on, int bytes = 40)
    {
        byte[] record = new byte[bytes];
        (record[17], record[24]) = (1, 255);
        long ticks = (Tick() - new DateTimeOffset(2000, 1, 1, 0, 0, 0, TimeSpan.Zero)).Ticks;
        BitConverter.GetBytes(ticks / TimeSpan.TicksPerMicrosecond).CopyTo(record, 26);
        on.Commits.Add(new(Append(on, record), Now, IsCommit: true));
        return Now;
    }

    /// <summary>Writes a record without a time.</summary>
    public void Load(ModelTimeline on, int bytes) => Append(on, new byte[bytes]);

    public void Switch(ModelTimeline on)
    {
        on.Bytes.AddRange(new byte[-on.Bytes.Count & (SegmentBytes - 1)]);
        ArchiveLast(on);
    }

    public void BackUp(ModelTimeline on)
    {
        ulong start = Append(on, new byte[32]);
        var origin = new Origin("shop", 1, []) { Generation = new(on.Generation) };
        _backups.Add(
            new($"b{_backups.Count}", "full", Tick(), on.Number, (ulong)on.Bytes.Count, 0, origin)
            {
                StartLsn = start,
                StartSegment = Wal.SegmentName(on.Number, start, SegmentBytes),
            });
        Switch(on);
    }

    /// <summary>Archives all WAL, and says so in a heartbeat.</summary>
    public void Beat(ModelTimeline on, bool isAsync = false)
    {
        Load(on, 32);
        Switch(on);
        _heartbeats.Add(new($"{on.Number}", on.Number, new(on.Generation), isAsync, default));
        Stored[$"{on.Number}"] = Encoding.ASCII.GetBytes(
            new HeartbeatContent(Tick(), Now, (ulong)on.Bytes.Count).ToJson());
    }

    /// <summary>Begins a timeline that lacks so many of its parent's last commits.</summary>
    public ModelTimeline Promote(ModelTimeline parent, string? generation = null, int lost = 0)
    {
        ulong at = lost == 0 ? (ulong)parent.Bytes.Count : parent.Commits[^lost].Lsn;
        Fork[] path = [.. parent.Forks, new(parent.Number, ulong.MaxValue)];
        Fork[] forks =
            [.. path.Where(f => f.Lsn < at), path.First(f => f.Lsn >= at) with { Lsn = at }];
        Timelines.Add(new(
            Timelines[^1].Number + 1, generation ?? parent.Generation, forks,
            parent.Bytes[..(int)at], parent.Commits[..^lost]));
        Stored[$"{Timelines[^1].Number:X8}.history"] = Encoding.ASCII.GetBytes(
            string.Concat(forks.Select(fork => $"{fork.Ended}\t{Wal.Format(fork.Lsn)}\t\n")));
        return Timelines[^1];
    }

    public ArchivedWal Read() => new(
        new([.. _backups], "1", 15, Timelines[^1].Number, Timelines[^1].Forks, null)
        {
            Archive = "15-1",
            Heartbeats = [.. _heartbeats],
        },
        Stored.Keys,
        path =>
        {
            Fetches++;
            return Stored[path];
        });

    private ulong Append(ModelTimeline on, byte[] record)
    {
        BitConverter.GetBytes(record.Length).CopyTo(record, 0);
        ulong lsn = 0;
        for (int done = 0; done < record.Length;)
        {
            if (on.Bytes.Count % PageBytes == 0)
            {
                byte[] header = new byte[WalRecords.LongHeaderBytes];
                header[2] = (byte)Math.Sign(done);
                BitConverter.GetBytes((long)on.Bytes.Count).CopyTo(header, 8);
                BitConverter.GetBytes(record.Length - done).CopyTo(header, 16);
                BitConverter.GetBytes(SegmentBytes).CopyTo(header, 32);
                BitConverter.GetBytes(PageBytes).CopyTo(header, 36);
                on.Bytes.AddRange(on.Bytes.Count % SegmentBytes == 0 ? header : header[..24]);
            }

            lsn = done == 0 ? (ulong)on.Bytes.Count : lsn;
            int here = Math.Min(record.Length - done, PageBytes - (on.Bytes.Count % PageBytes));
            on.Bytes.AddRange(record.AsSpan(done, here));
            on.Bytes.AddRange(new byte[-here & 7]);
            done += here;
            if (on.Bytes.Count % SegmentBytes == 0)
            {
                ArchiveLast(on);
            }
        }

        return lsn;
    }

    private void ArchiveLast(ModelTimeline on)
    {
        byte[] bytes = [.. on.Bytes[^SegmentBytes..]];
        string name = Wal.SegmentName(on.Number, (ulong)on.Bytes.Count - 1, SegmentBytes);
        using var checksum = IncrementalHash.CreateHash(HashAlgorithmName.SHA1);
        checksum.AppendData(bytes);
        string sum = Convert.ToHexStringLower(checksum.GetCurrentHash());
        Stored[$"{name[..16]}/{name}-{sum}"] = bytes;
    }
}
