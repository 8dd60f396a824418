// The WAL of one database in the repository: which segments and timelines are there, and what a
// segment says about time. A segment is fetched only when it is asked for.
// Threading: one thread. Failure: CommandException. A segment that cannot be read counts as missing
// from then on, and DamagedWalException tells the caller to start again.
using System.Security.Cryptography;
using System.Text;
using System.Text.RegularExpressions;
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Data;

internal sealed class DamagedWalException(string message) : Exception(message);

/// <summary>WAL without a missing segment, from Start to before End.</summary>
internal sealed record WalRun(ulong Start, ulong End);

internal sealed partial class ArchivedWal
{
    private readonly Func<string, byte[]> _fetch;
    private readonly Dictionary<string, string> _paths = [];
    private readonly HashSet<string> _damaged = [];
    private readonly Queue<(string Name, byte[] Bytes)> _recent = [];

    /// <param name="catalog">The database's catalog.</param>
    /// <param name="paths">All files below its archive.</param>
    /// <param name="fetch">Returns one of them as it is stored, but decrypted.</param>
    public ArchivedWal(Catalog catalog, IEnumerable<string> paths, Func<string, byte[]> fetch)
    {
        (Catalog, _fetch) = (catalog, fetch);
        foreach (string path in paths.OrderDescending(StringComparer.Ordinal))
        {
            if (SegmentPath().Match(path) is { Success: true, Groups: var parts })
            {
                // pgBackRest gives out no segment of which it has two files.
                _ = _paths.TryAdd(parts[1].Value, path) || _damaged.Add(parts[1].Value);
                LastSegments.TryAdd(Wal.TimelineOf(parts[1].Value)!.Value, parts[1].Value);
            }
            else if (Wal.TimelineOf(path) is { } timeline && WithHistoryFile.Add(timeline)
                && !Timelines.ContainsKey(timeline))
            {
                // A history file also tells the histories of all its ancestors.
                var forks = timeline == catalog.Timeline && catalog.History is [_, ..]
                    ? catalog.History
                    : Wal.ParseHistory(Encoding.Latin1.GetString(fetch(path)));
                Timelines[timeline] = forks;
                foreach (var (index, fork) in forks.Index())
                {
                    Timelines.TryAdd(fork.Ended, forks[..index]);
                }
            }
        }

        foreach (uint timeline in LastSegments.Keys)
        {
            Timelines.TryAdd(timeline, []);
        }
    }

    public Catalog Catalog { get; }

    /// <summary>Each timeline, with the forks that lead to it.</summary>
    public SortedDictionary<uint, Fork[]> Timelines { get; } = [];

    public HashSet<uint> WithHistoryFile { get; } = [];

    /// <summary>The name of each timeline's last segment, be it readable or not.</summary>
    public Dictionary<uint, string> LastSegments { get; } = [];

    public ulong SegmentBytes => field == 0 ? field = FindSegmentBytes() : field;

    public static ArchivedWal Read(PgBackRest tool, Catalog catalog, Output output)
    {
        const int MostFailures = 5;
        int failures = 0;
        string file = $"{tool.Directory}/fetched.{Environment.ProcessId}";
        return new(catalog, tool.Run("repo-ls", catalog.Archive, "--recurse").Split('\n'), path =>
        {
            try
            {
                tool.Get($"{catalog.Archive}/{path}", file);
                return Files.ReadBytes(file);
            }
            catch (CommandException e) when (++failures <= MostFailures)
            {
                // If the repository does not answer this either, the file is not to blame.
                tool.Run("repo-ls", catalog.Archive);
                output.Step("Warning", $"{Path.GetFileName(path)}: {e.Message}");
                return [];
            }
            catch (CommandException e)
            {
                throw e.With(
                    e.Code,
                    "Check that TMPDIR has room for a segment of WAL. With --generation, a restore "
                        + "reads no other generation's segments.");
            }
            finally
            {
                Files.Delete(file);
            }
        });
    }

    public HeartbeatContent? Read(Heartbeat heartbeat) =>
        HeartbeatContent.Parse(Encoding.Latin1.GetString(_fetch(Path.GetFileName(heartbeat.Path))));

    /// <summary>Returns the WAL that a recovery along a timeline finds before a position.</summary>
    public List<WalRun> RunsAlong(uint timeline, ulong limit, bool withDamaged = false)
    {
        var ends = Timelines[timeline].Append(new(timeline, limit)).DistinctBy(fork => fork.Ended)
            .ToDictionary(fork => $"{fork.Ended:X8}", fork => Math.Min(fork.Lsn, limit));
        List<WalRun> runs = [];
        foreach (var piece in
            from name in _paths.Keys
            let end = Wal.EndOfSegment(name, SegmentBytes)!.Value
            let last = Math.Min(end, ends.GetValueOrDefault(name[..8]))
            where end - SegmentBytes < last && (withDamaged || !_damaged.Contains(name))
            orderby last
            select new WalRun(end - SegmentBytes, last))
        {
            if (runs is [.., var run] && piece.Start <= run.End)
            {
                runs[^1] = run with { End = piece.End };
            }
            else
            {
                runs.Add(piece);
            }
        }

        return runs;
    }

    /// <summary>Returns the records of one segment that lie within a run.</summary>
    /// <param name="timeline">The timeline along which the run lies.</param>
    /// <param name="run">A run, or a part of one.</param>
    /// <param name="segment">The segment's position, divided by its size.</param>
    public List<TimedRecord> RecordsOf(uint timeline, WalRun run, ulong segment)
    {
        string name = "";

        // PostgreSQL too takes the file of the newest timeline that has one.
        byte[] SegmentAt(ulong start) => Load(name = Timelines[timeline]
            .Select(fork => fork.Ended).Append(timeline)
            .Select(each => Wal.SegmentName(each, start, SegmentBytes))
            .Last(each => _paths.ContainsKey(each) && !_damaged.Contains(each)));

        try
        {
            return WalRecords.Read(SegmentAt, segment * SegmentBytes, run.End)
                .FindAll(record => record.Lsn >= run.Start);
        }
        catch (InvalidDataException e)
        {
            _damaged.Add(name);
            throw new DamagedWalException($"{name} counts as missing: {e.Message}");
        }
    }

    private byte[] Load(string name)
    {
        const int Kept = 3;
        if (!_recent.Any(each => each.Name == name))
        {
            string path = _paths[name];
            byte[]? bytes =
                Compression.Unpack(_fetch(path), Path.GetExtension(path), (int)SegmentBytes);

            // pgBackRest puts this checksum into the name. It guards against accidents only.
            using var checksum = IncrementalHash.CreateHash(HashAlgorithmName.SHA1);
            checksum.AppendData(bytes ?? []);
            _recent.Enqueue(bytes is not null
                && path.Contains(Convert.ToHexStringLower(checksum.GetCurrentHash()))
                    ? (name, bytes)
                    : throw new InvalidDataException("it cannot be read, or is damaged"));
        }

        _ = _recent.Count > Kept && _recent.TryDequeue(out _);
        return _recent.First(each => each.Name == name).Bytes;
    }

    // A backup gives its start as a position and as a name, which nearly always tells the size.
    private ulong FindSegmentBytes()
    {
        const ulong Usual = 16 << 20;
        ulong[] sizes =
        [
            .. Enumerable.Range(20, 11).Select(bits => 1UL << bits).Where(size => Catalog.Backups
                .All(b => b.StartSegment?[8..] == Wal.SegmentName(0, b.StartLsn, size)[8..])),
        ];
        return sizes is [var only] ? only : (
            from path in _paths.Values.Take(3)
            let packed = _fetch(path)
            from size in sizes
            where Compression.Unpack(packed, Path.GetExtension(path), (int)size) is not null
            select size).FirstOrDefault(Usual);
    }

    [GeneratedRegex(@"^[0-9A-F]{16}/([0-9A-F]{24})-[0-9a-f]{40}(?:\.(?:gz|lz4|zst|bz2))?\z")]
    private static partial Regex SegmentPath();
}
