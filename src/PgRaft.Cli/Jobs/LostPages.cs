// Finds pages that a standby has lost without a trace: a file is too short, or replay has made it
// again and filled it with empty pages. PostgreSQL reads both without an error.
//
// Why it is hard: a sound file has empty pages too, and is short until replay gets there. So an
// empty place is only a question, which the primary's file answers. If the page there was last
// changed before this standby's last restartpoint, the standby must have it on its disk.
// Threading: one thread. Failure: IOException; without the primary, nothing is decided.
using System.Diagnostics;
using PgRaft.Cli.Client;
using PgRaft.Cli.Host;

namespace PgRaft.Cli.Jobs;

/// <param name="Database">The database's oid.</param>
/// <param name="Relation">The relation's oid.</param>
/// <param name="Place">The database, in words.</param>
/// <param name="First">The path of the relation's first file.</param>
/// <param name="Number">Which of its files this is, from 0.</param>
internal sealed record Segment(long Database, long Relation, string Place, string First, int Number)
{
    public string Path => Number == 0 ? First : $"{First}.{Number}";
}

internal sealed class LostPages(LocalServer server, int pageBytes, long segmentPages)
{
    private const int MostFiles = 150;
    private const int PagesOfFile = 8;
    private const int HeaderBytes = 24;

    // No WAL lies below this. A GiST index that is being built has such positions.
    private const ulong LeastLsn = 1 << 20;

    // The positions of a standby that does not stream may be of another history.
    private const string Restartpoint = """
        (SELECT redo_lsn FROM pg_control_checkpoint(), pg_stat_wal_receiver
        WHERE status = 'streaming')
        """;

    private const string Locked = """
        ARRAY(SELECT coalesce(relation, objid)::bigint FROM pg_locks
            WHERE mode = 'AccessExclusiveLock')
        """;

    private const string Headers = """
        ARRAY(SELECT encode(pg_read_binary_file(
                split_part(page, ' ', 1), split_part(page, ' ', 2)::bigint, 8, true), 'hex')
            FROM string_to_table($1::text, ',') page)
        """;

    private static readonly TimeSpan ReadLimit = TimeSpan.FromSeconds(2);

    // A file that replay has made again is among the newest. All others get their turn by chance.
    private readonly PriorityQueue<(Segment File, long Pages), long> _newest = new();
    private readonly PriorityQueue<(Segment File, long Pages), long> _drawn = new();
    private readonly PriorityQueue<(Segment File, long Page), long> _ends = new();

    /// <summary>Whether a standby with that restartpoint has written a page with this
    /// header.</summary>
    public static bool IsSettled(byte[] header, ulong restartpoint) => header.Length >= 8
        && (((ulong)BitConverter.ToUInt32(header) << 32) | BitConverter.ToUInt32(header, 4))
            is >= LeastLsn and var lsn
        && lsn < restartpoint;

    /// <param name="file">A file that exists.</param>
    /// <param name="entry">Its size and age.</param>
    /// <param name="isLast">Whether it is the last file of its relation.</param>
    /// <param name="estimate">The relation's pages, as last counted for the planner.</param>
    public void Add(Segment file, Entry entry, bool isLast, long estimate)
    {
        long pages = entry.Size / pageBytes;
        if (pages > 0)
        {
            Keep(_newest, (file, pages), entry.BornMs ?? entry.ModifiedMs);
            Keep(_drawn, (file, pages), Random.Shared.NextInt64());
        }

        if (pages < segmentPages && (!isLast || (file.Number * segmentPages) + pages < estimate))
        {
            Keep(_ends, (file, pages), Random.Shared.NextInt64());
        }
        else if (pages == segmentPages && isLast)
        {
            Keep(_ends, (file with { Number = file.Number + 1 }, 0), Random.Shared.NextInt64());
        }
    }

    // The order matters: first the restartpoint, then this server's page, then the primary's.
    public Damage[] Find(Session local)
    {
        if (Wal.ParseLsn($"{local.Value(Restartpoint)}") is not { } restartpoint)
        {
            return [];
        }

        var clock = Stopwatch.StartNew();
        var samples = InOrder(_newest).Concat(InOrder(_drawn)).Distinct().SelectMany(Sample);
        (Segment File, long Page)[] empty =
        [
            .. InOrder(_ends).Concat(samples).TakeWhile(_ => clock.Elapsed < ReadLimit)
                .Where(IsEmpty),
        ];
        return
        [
            .. Confirm(empty, restartpoint).Select(page => page.File).Distinct().Select(
                file => new Damage(
                    file.Database, Path.GetFileName(file.First), file.Place,
                    $"the file {file.Path} lacks pages that the primary has of relation "
                        + $"{file.Relation}")),
        ];
    }

    private static void Keep(
        PriorityQueue<(Segment, long), long> best, (Segment, long) item, long rank)
    {
        best.Enqueue(item, rank);
        if (best.Count > MostFiles)
        {
            best.Dequeue();
        }
    }

    private static IEnumerable<(Segment, long)> InOrder(
        PriorityQueue<(Segment, long), long> best) =>
        best.UnorderedItems.OrderByDescending(each => each.Priority).Select(each => each.Element);

    private static IEnumerable<(Segment, long)> Sample((Segment File, long Pages) of) =>
        Enumerable.Range(0, PagesOfFile)
            .Select(i => i == 0 ? 0 : (i * of.Pages) + Random.Shared.NextInt64(of.Pages))
            .Select(place => (of.File, place / PagesOfFile)).Distinct();

    private bool IsEmpty((Segment File, long Page) page)
    {
        string path = $"{server.Data}/{page.File.Path}";
        byte[] header = new byte[HeaderBytes];
        try
        {
            Libc.WithFile(path, 0, 0, "open", file =>
            {
                Libc.Check(Libc.lseek(file, page.Page * pageBytes, 0), "seek in", path);
                Libc.Check(Libc.read(file, header, header.Length), "read", path);
            });
        }
        catch (IOException) when (!Files.Exists(path))
        {
            // Without its first file, the relation has been dropped.
            return Files.Exists($"{server.Data}/{page.File.First}");
        }

        return header.All(value => value == 0);
    }

    // A standby can drop or truncate a file before the primary does, whose commit may wait for
    // another standby. The primary holds an exclusive lock on the relation or its database
    // until it has. So the locks are read before the pages.
    private (Segment File, long Page)[] Confirm((Segment File, long Page)[] empty, ulong lsn)
    {
        var cluster = new ClusterAccess(server, new(isJson: false));
        try
        {
            using var primary =
                empty is [] || cluster.Login is null ? null
                : cluster.OpenPrimaryOrGiveUp(Session.Brief);
            if (primary is null)
            {
                return [];
            }

            var busy = primary.Value(Locked)!.AsArray().Select(oid => (long?)oid).ToHashSet();
            var headers = primary.Value(
                Headers,
                string.Join(',', empty.Select(p => $"{p.File.Path} {p.Page * pageBytes}")))!;
            return
            [
                .. empty.Where((page, i) => !busy.Contains(page.File.Database)
                    && !busy.Contains(page.File.Relation)
                    && IsSettled(Convert.FromHexString($"{headers[i]}"), lsn)),
            ];
        }
        catch (CommandException)
        {
            return [];
        }
    }
}
